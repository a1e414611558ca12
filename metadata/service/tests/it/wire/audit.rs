//! What the audit records of calls over the network, and who gets which report.

use super::cleared::{gateway, level};
use super::downtime::operator;
use super::{CLUSTER, IDS, World, credentials, eventually, real_disks};
use bytes::Bytes;
use ca::{Identity, Role};
use client::{Client, KnownBucket, NewBucket, RemoteMetadata};
use messages::all_calls;
use messages::calls::{CERTIFICATES_PATH, VersionedAllowlist};
use messages::certificates::CertificateRole;
use messages::commit_batches::{COMMITS_PATH, CommitAnswers, CommitBatch};
use messages::destruction::DestructionTarget;
use messages::labels::Relabel;
use messages::metadata::{
    Bucket, EtagMatch, LookupRange, MetadataError, Tags, WallTime, WriteCondition,
};
use messages::origin::RequestOrigin;
use messages::trail::{
    AuditFilter, AuditRow, BucketReport, RefusedRequest, TrailPage, TrailQuery, WantedRecords,
};
use messages::{
    AccountService, AdminService, AuditTrails, Destructions, LabelNames, MetadataService,
};
use rpc::{AddressResolver, Channel};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind::NotFound;
use std::sync::Arc;
use strongroom_metadata::raft::NodeConfig;
use strongroom_metadata::trail::{StoreFuture, StoredFiles, TrailStore};
use strongroom_metadata::{RecordSelection, ServerConfig, TrailReading};
use types::cluster_settings::{Setting, SettingValue};
use types::reason::Reason;
use types::{
    Attributes, ByteCount, ByteOffset, Label, LabelCatalogue, NodeId, ObjectKey, TenantId, codec,
};

pub(super) fn audited_service() -> ServerConfig {
    let mut service = ServerConfig::new(crate::fixture::profile());
    (service.other_settings).set(Setting::AUDIT, SettingValue::Flag(true));
    service
}

pub(super) fn audited() -> World {
    // Files become compact while reports are read.
    let small_files = |raft: &mut NodeConfig| raft.log_file = ByteCount::new(1 << 20);
    let world = World::start_all(audited_service(), &real_disks(), small_files, true);
    world.until_level(&operator(&world, None));
    world
}

/// A store that has no files, and takes none.
struct EmptyStore;

impl StoredFiles for EmptyStore {
    fn list<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
        _: usize,
    ) -> StoreFuture<'a, Vec<(String, ByteCount)>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn read<'a>(&'a self, _: &'a str, _: ByteOffset, _: ByteCount) -> StoreFuture<'a, Bytes> {
        Box::pin(async { Err(NotFound.into()) })
    }
}

impl TrailStore for EmptyStore {
    fn put<'a>(&'a self, _: &'a str, _: Bytes, _: WallTime) -> StoreFuture<'a, ()> {
        Box::pin(async { Err(NotFound.into()) })
    }

    fn locked_until<'a>(&'a self, _: &'a str) -> StoreFuture<'a, Option<WallTime>> {
        Box::pin(async { Err(NotFound.into()) })
    }

    fn lock<'a>(&'a self, _: &'a str, _: WallTime) -> StoreFuture<'a, ()> {
        Box::pin(async { Err(NotFound.into()) })
    }
}

/// Gives every server a store, and waits until the rows have the keys of their trails.
pub(super) fn keep_trail_keys(world: &World) {
    for host in &world.hosts {
        let running = host.supervised.running().unwrap();
        host.block_on(async {
            running
                .server()
                .audit
                .move_audit_files(Arc::new(EmptyStore))
        });
    }
    let first = operator(world, None);
    eventually("the keys of the trails are kept", || {
        let anchors = world.outside.block_on(first.trail_anchors()).unwrap();
        anchors.iter().filter(|anchor| anchor.is_stored).count() == IDS.len()
    });
}

/// Asserts that a server can open the key of each trail.
pub(super) fn assert_trail_keys_open(world: &World) {
    let first = operator(world, None);
    for former in IDS {
        let query = TrailQuery {
            wanted: WantedRecords::After(0),
            ends: Vec::new(),
            awaited: BTreeMap::new(),
            former: Some(former),
        };
        assert!(
            world
                .outside
                .block_on(first.search_trail(None, query))
                .unwrap()
                .on
        );
    }
}

pub(super) async fn bucket(client: &Client, name: &str, at: u16) -> Bucket {
    let new = NewBucket {
        tenant: TenantId::new(1),
        owner: "owner".into(),
        name: name.to_owned().try_into().unwrap(),
        label: level(at),
        profile: None,
    };
    client.create_bucket(new).await.unwrap()
}

/// An item of a batch that a gateway has refused.
fn refused(user: &str, label: Option<Label>, bucket: &str, object: &str) -> RefusedRequest {
    RefusedRequest {
        origin: RequestOrigin {
            request: "1".into(),
            operation: "BatchGetObjects".into(),
            user: user.into(),
            label,
            ..RequestOrigin::default()
        },
        bucket: bucket.into(),
        object: object.into(),
        why: "AccessDenied".into(),
        ..RefusedRequest::default()
    }
}

/// Calls one server with a certificate. Returns the status and the answer.
pub(super) fn call(world: &World, role: Role, server: NodeId, path: &str) -> (u16, Vec<u8>) {
    let nothing = codec::encode(&BTreeMap::<String, u8>::new());
    call_with(world, role, server, path, nothing)
}

pub(super) fn call_with(
    world: &World,
    role: Role,
    server: NodeId,
    path: &str,
    body: Vec<u8>,
) -> (u16, Vec<u8>) {
    let own = credentials(&world.authority, role, NodeId::new(7));
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let server = Identity::server(CLUSTER, Role::Metadata, server);
    let _inside = world.outside.enter();
    let channel = Channel::new(&own, server, addresses).unwrap();
    let body = rpc::full_body(body);
    let (status, answer) = world.outside.block_on(channel.call(path, body)).unwrap();
    (status.as_u16(), answer.to_vec())
}

/// The report that an operator gets. Without the name of a bucket it is about all.
pub(super) fn report(
    world: &World,
    bucket: &str,
    object: Option<&str>,
    user: Option<&str>,
) -> Vec<AuditRow> {
    let filter = AuditFilter {
        buckets: Vec::from_iter((!bucket.is_empty()).then(|| bucket.into())),
        object: object.map(Into::into),
        user: user.map(Into::into),
        ..AuditFilter::default()
    };
    let mut reading = TrailReading::new(&IDS, &[], &[], &BTreeMap::new());
    let mut found = RecordSelection::default();
    for server in IDS {
        let (_, page) = call(world, Role::Operator, server, "/members/trails/trail");
        let page: Result<TrailPage, MetadataError> = codec::decode(&page).unwrap();
        let mut take = |server, record| found.add(server, record, |it| filter.wants(it));
        for piece in page.unwrap().pieces {
            reading.read(server, &piece, &mut take).unwrap();
        }
    }
    found.into_rows(&LabelCatalogue::default())
}

fn first_page(bucket: &Bucket, at: u16) -> BucketReport {
    BucketReport {
        bucket: bucket.id,
        label: level(at),
        filter: AuditFilter::default(),
        after: None,
    }
}

/// The rows that the owner gets with a key at a level, and the number of pages.
pub(super) async fn owners(
    remote: &RemoteMetadata,
    bucket: &Bucket,
    at: u16,
) -> (Vec<AuditRow>, usize) {
    let (mut rows, mut pages, mut request) = (Vec::new(), 0, first_page(bucket, at));
    loop {
        let page = remote.bucket_report(request.clone()).await.unwrap();
        assert_eq!(page.not_covered, []);
        rows.extend(page.rows);
        (pages, request.after) = (pages + 1, page.next);
        if request.after.is_none() {
            return (rows, pages);
        }
    }
}

/// Refused items are in every report on their object, data set and user. The owner gets those whose reader its key
/// dominates, page by page, and only through a gateway that serves the key's label.
/// Method: thousands of items of a data set version, by name; readers at two levels and one without a label; another
/// bucket with the same name.
#[test]
fn owners_get_the_readers_that_their_key_dominates() {
    let world = audited();
    let (remote, client) = gateway(&world, 8, None);
    let (bound, _) = gateway(&world, 9, Some(level(1)));
    world.outside.block_on(async {
        let (low, high) = (
            bucket(&client, "corpus", 1).await,
            bucket(&client, "corpus", 3).await,
        );
        client.name_dataset(&low, 1, None, None).await.unwrap();
        for part in 0..4 {
            let keys = (0..3000).map(|item| format!("{part}/{item}"));
            let items = keys.map(|key| refused("ada", Some(level(1)), "corpus--v1", &key));
            remote.note_refused(items.collect(), 0).await.unwrap();
        }
        let of = |bucket: &Bucket, request| RefusedRequest {
            bucket_id: Some(bucket.id),
            ..request
        };
        let others = vec![
            of(&low, refused("spy", Some(level(3)), "corpus", "a")),
            of(&low, refused("unlabelled", None, "corpus", "a")),
            of(&high, refused("elsewhere", Some(level(3)), "corpus", "a")),
            refused("ambiguous", Some(level(3)), "corpus", "a"),
        ];
        remote.note_refused(others, 0).await.unwrap();

        let users = |rows: &[AuditRow]| {
            rows.iter()
                .map(|row| row.user.clone())
                .collect::<BTreeSet<_>>()
        };
        let (rows, pages) = owners(&bound, &low, 1).await;
        let objects: BTreeSet<&str> = rows.iter().map(|row| &*row.object).collect();
        assert_eq!(
            (rows.len(), objects.len(), pages > 1),
            (12_000, 12_000, true)
        );
        assert_eq!(users(&rows), ["ada".into()].into());
        let (rows, _) = owners(&remote, &low, 3).await;
        assert_eq!(users(&rows), ["ada".into(), "spy".into()].into());

        let above = bound.bucket_report(first_page(&low, 3)).await;
        assert!(
            matches!(above, Err(MetadataError::Malformed(_))),
            "{above:?}"
        );
        for gateway in [&bound, &remote] {
            let hidden = gateway.bucket_report(first_page(&high, 1)).await;
            assert_eq!(hidden, Err(MetadataError::NoSuchBucket));
        }
        let after = remote
            .bucket_report(first_page(&low, 3))
            .await
            .unwrap()
            .next;
        assert!(after.is_some());
        let request = BucketReport {
            after,
            ..first_page(&high, 3)
        };
        let foreign = remote.bucket_report(request).await;
        assert!(
            matches!(foreign, Err(MetadataError::Malformed(_))),
            "{foreign:?}"
        );
    });
    let [row] = &report(&world, "corpus", Some("2/17"), Some("ada"))[..] else {
        panic!("an item has one row");
    };
    let facts = [&row.bucket, &row.result, &row.label, &row.access];
    assert_eq!(facts, ["corpus--v1", "AccessDenied", "level 1", "read"]);
}

/// A server hands over a trail of several pages, and answers nothing afterwards that would be missing from it.
/// Method: 18 MB of records at a follower; the owner's report after its removal.
#[test]
fn long_trails_are_handed_over() {
    #[derive(serde::Serialize)]
    struct Refusals {
        requests: Vec<RefusedRequest>,
        more: u64,
    }
    let world = audited();
    let (remote, client) = gateway(&world, 8, None);
    let corpus = world.outside.block_on(bucket(&client, "corpus", 0));
    let follower = IDS[(world.leader() + 1) % 3];
    let note = |part: u32| {
        let keys = (0..1000).map(|item| format!("{part}/{item:01000}"));
        let requests = keys
            .map(|key| refused("ada", Some(level(0)), "corpus", &key))
            .collect();
        let body = codec::encode(&Refusals { requests, more: 0 });
        call_with(
            &world,
            Role::Gateway,
            follower,
            "/accounts/note_refused",
            body,
        )
        .0
    };
    for part in 0..16 {
        assert_eq!(note(part), 200);
    }
    // These servers did not join with tokens, so only its anchor says that it was one of them.
    let first = operator(&world, None);
    eventually("its trail is anchored", || {
        let anchors = world.outside.block_on(first.trail_anchors()).unwrap();
        anchors.iter().any(|anchor| anchor.node == follower)
    });
    eventually("it is removed", || {
        match world.outside.block_on(first.remove_member(follower)) {
            Err(MetadataError::MembersUnchanged(text))
                if Reason::HandoverUnderWay.is_in_text(&text) =>
            {
                false
            }
            removed => removed.map(|()| true).unwrap(),
        }
    });
    assert_eq!(note(16), 421);
    let (rows, _) = world.outside.block_on(owners(&remote, &corpus, 0));
    let objects: BTreeSet<&str> = rows.iter().map(|row| &*row.object).collect();
    assert_eq!((rows.len(), objects.len()), (16_000, 16_000));
    assert!(rows.iter().all(|row| row.server == follower.get()));
}

/// The report on an object has its new labels, the data set versions that name it, and its destruction, in plain words.
/// What one operator has asked for is not done.
#[test]
fn reports_on_data_have_labels_versions_and_destructions() {
    let world = audited();
    let (_, client) = gateway(&world, 8, None);
    let operators = [operator(&world, Some(1)), operator(&world, Some(2))];
    let identity = world.outside.block_on(async {
        let corpus = bucket(&client, "corpus", 2).await;
        for (number, prefix) in [(1, "train/"), (2, "test/")] {
            let prefix = prefix.to_owned().try_into().unwrap();
            client
                .name_dataset(&corpus, number, Some(&prefix), None)
                .await
                .unwrap();
        }
        let identity = client.datasets(corpus.id).await.unwrap()[0]
            .identity
            .unwrap();
        for operator in &operators {
            let change = Relabel {
                bucket: corpus.id,
                from: level(2),
                to: level(1),
                reason: "released".into(),
            };
            operator.relabel(change).await.unwrap();
        }
        for operator in &operators {
            let (id, name) = (corpus.id, corpus.name.clone());
            let targets = vec![DestructionTarget::Bucket { id, name }];
            operator.destroy("ended".into(), 0, targets).await.unwrap();
        }
        identity
    });
    let shown = |bucket| {
        let rows = report(&world, bucket, Some("train/a"), None).into_iter();
        rows.map(|row| format!("{}: {}", row.detail, row.result))
            .collect::<Vec<_>>()
    };
    eventually("the bucket is deleted", || shown("corpus").len() >= 6);
    let done = world.outside.block_on(operators[0].destructions()).unwrap();
    let expected = [
        &format!("names the data set version v1; identity {identity}: done"),
        "changes the label from level 2 to level 1; reason: released: waits for a second operator",
        "changes the label from level 2 to level 1; reason: released: done",
        "destruction after 0 d; reason: ended: waits for a second operator",
        "destruction after 0 d; reason: ended: done",
        &format!("destruction {} has deleted it: done", done[0].number),
    ];
    assert_eq!(shown("corpus"), expected);
    assert_eq!(shown("corpus--v1"), expected);
}

/// A lookup or commit with an outdated bucket has no effect and no record. Buckets above a gateway's label do not outdate
/// what it has seen.
#[test]
fn outdated_requests_are_not_recorded() {
    let world = audited();
    let (_, other) = gateway(&world, 8, None);
    let (_, client) = gateway(&world, 9, Some(level(1)));
    let key: ObjectKey = "key".to_owned().try_into().unwrap();
    world.outside.block_on(async {
        let own = bucket(&other, "corpus", 1).await;
        client.buckets_named(&own.name).await.unwrap();
        let put_and_head = async || {
            let recall = || client.recall_buckets(&own.name).unwrap();
            let upload = client.put(&own, key.clone(), None).await.unwrap();
            let upload = upload.fenced_by(Some(Arc::new(recall())));
            let put = upload.finish(
                Attributes::default(),
                Tags::default(),
                WriteCondition::default(),
            );
            let put = put.await.err();
            let known = KnownBucket {
                bucket: &own,
                recalled: Some(&recall()),
            };
            let head = client.head_version(known, &key, None, LookupRange::Nothing);
            (put, head.await.err())
        };
        bucket(&other, "corpus", 2).await;
        assert_eq!(put_and_head().await, (None, None));
        bucket(&other, "corpus", 0).await;
        let changed = MetadataError::BucketChanged;
        assert_eq!(
            put_and_head().await,
            (Some(changed.clone().into()), Some(changed.into()))
        );
    });
    let rows = report(&world, "corpus", Some("key"), None);
    assert_eq!(rows.len(), 2, "{rows:?}");
}

/// Commits that share calls each have their own outcome and their own record. Method: of many uploads that end at once,
/// every third one has a condition that fails.
#[test]
fn commits_that_share_calls_stay_apart() {
    let world = audited();
    let (_, client) = gateway(&world, 8, None);
    let keys: Vec<String> = (10..40).map(|number| format!("key{number}")).collect();
    let stored = world.outside.block_on(async {
        let corpus = bucket(&client, "corpus", 0).await;
        let mut commits = Vec::new();
        for (at, key) in keys.iter().enumerate() {
            let key: ObjectKey = key.clone().try_into().unwrap();
            let upload = client.put(&corpus, key, None).await.unwrap();
            let condition = WriteCondition {
                matches: at.is_multiple_of(3).then_some(EtagMatch::Any),
                ..WriteCondition::default()
            };
            commits.push(upload.finish(Attributes::default(), Tags::default(), condition));
        }
        futures::future::join_all(commits).await
    });
    for (at, (key, stored)) in keys.iter().zip(stored).enumerate() {
        assert_eq!(stored.is_err(), at.is_multiple_of(3), "{key}: {stored:?}");
        // The record of an outcome may still be on its way, but that of the commit is not.
        let rows = report(&world, "corpus", Some(key.as_str()), None);
        assert!(rows.iter().any(|row| row.call == "commit_object"), "{key}");
    }
}

/// A batch is for those who may commit, has a limit, and each of its commits is refused as a call of its own would be.
#[test]
fn batches_of_commits_are_checked() {
    let world = World::start(&real_disks(), |_| {});
    let leader = world.leader();
    let send = |role, server: usize, count| {
        let commits = vec![Bytes::from_static(b"no commit"); count];
        let body = codec::encode(&CommitBatch { commits });
        call_with(&world, role, IDS[server], COMMITS_PATH, body)
    };
    assert_eq!(send(Role::Storage, leader, 1).0, 403);
    assert_eq!(send(Role::Gateway, leader, 33).0, 400);
    for (server, expected) in [(leader, 400), ((leader + 1) % IDS.len(), 421)] {
        let (_, answers) = send(Role::Gateway, server, 32);
        let answers = codec::decode::<CommitAnswers>(&answers).unwrap().unwrap();
        let statuses: Vec<u16> = answers.iter().map(|answer| answer.status).collect();
        assert_eq!(statuses, [expected; 32]);
    }
}

/// An auditor reads trails, and what is needed to verify them. Gateways of earlier builds never hear of auditors.
/// Method: every call that there is.
#[test]
fn auditors_only_read() {
    let world = audited();
    let leader = IDS[world.leader()];
    let paths = all_calls().map(|call| call.path);
    let open = paths.filter(|path| call(&world, Role::Auditor, leader, path).0 != 403);
    let expected = [
        "/members/members",
        "/members/servers",
        "/members/server_names",
        "/members/labels/labels",
        "/members/trails/trail",
        "/members/trails/search_trail",
        "/members/trails/trail_anchors",
        "/members/directories/approved_directories",
    ];
    assert_eq!(open.collect::<Vec<_>>(), expected);
    let rows = report(&world, "", None, None);
    let removal = rows.iter().find(|row| row.call == "remove_server").unwrap();
    assert!(removal.user.starts_with("auditor"), "{removal:?}");
    assert_eq!(removal.result, "the certificate does not allow it");

    let first = operator(&world, None);
    let withdrawn = first.withdraw_operator(CertificateRole::Auditor, 3);
    world.outside.block_on(withdrawn).unwrap();
    let (_, told) = call(&world, Role::Gateway, leader, CERTIFICATES_PATH);
    let told: VersionedAllowlist = codec::decode(&told).unwrap();
    let known = world.hosts[world.leader()].trust.current();
    for (list, is_told) in [(known, true), (told, false)] {
        let mut roles = list.admitted.holders.iter().map(|holder| holder.role);
        assert_eq!(roles.any(|role| role == CertificateRole::Auditor), is_told);
    }
}
