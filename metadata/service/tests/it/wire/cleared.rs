//! What a gateway sees if its certificate has a label.

use super::downtime::operator;
use super::{CLUSTER, IDS, NoShards, World, real_disks};
use bytes::Bytes;
use ca::{Identity, Role};
use client::{Client, ClientConfig, MetadataRouter, NewBucket, RemoteMetadata};
use futures::TryStreamExt;
use messages::accounts::{AccessKeySecret, AccessKeyState, NewAccessKey};
use messages::calls::RemoteServices;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::{
    AbortUpload, Bucket, BucketSetting, CopyObject, CopySource, DeleteBucket, DeleteObject,
    ListBuckets, ListChanges, ListObjects, ListParts, ListUploads, ListVersions, Lookup,
    LookupRange, MetadataError, MirrorChange, MirrorStage, Session, SetBucketSetting,
    SetBucketTags, SetTags, SetVersioning, Tags, Versioning, WantedExport, WriteCondition,
};
use messages::metadata::{DatasetIdentity, Declaration, Input, Relation};
use messages::resolution::{Purpose, ResolveStep};
use messages::usage::QuotaCheck;
use messages::{AccountService, AdminService, LabelNames, MetadataService, UsageService};
use rpc::AddressResolver;
use std::fmt::Debug;
use std::sync::Arc;
use strongroom_metadata::apply::MAX_SESSIONS;
use types::attributes::Attributes;
use types::id::{BucketId, RequestId, VersionId};
use types::{ByteCount, Label, NodeId, ObjectKey, TenantId};

const NOBODYS: BucketId = BucketId::new(999);
const TENANT: TenantId = TenantId::new(1);

pub(super) fn level(level: u16) -> Label {
    Label {
        level,
        ..Label::default()
    }
}

fn key() -> ObjectKey {
    "object".to_owned().try_into().unwrap()
}

pub(super) fn gateway(
    world: &World,
    node: u64,
    label: Option<Label>,
) -> (Arc<RemoteMetadata>, Arc<Client>) {
    let node = NodeId::new(node);
    let identity = Identity::server(CLUSTER, Role::Gateway, node).with_label(label);
    let credentials = world.authority.credentials(&identity, &[]).unwrap();
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    let servers = MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap();
    let remote = Arc::new(RemoteServices(servers));
    let metadata = Arc::clone(&remote);
    let client = Client::start(ClientConfig::new(node), metadata, Arc::new(NoShards));
    (remote, client)
}

/// A bucket at this level, an object that says so, and an access key at the same level.
async fn fill(remote: &RemoteMetadata, client: &Client, at: u16) -> (Bucket, String) {
    let new = NewBucket {
        tenant: TENANT,
        owner: "owner".into(),
        name: "bucket".to_owned().try_into().unwrap(),
        label: level(at),
        profile: None,
    };
    let bucket = client.create_bucket(new).await.unwrap();
    let mut upload = client.put(&bucket, key(), None).await.unwrap();
    upload.write(at.to_string().into()).await.unwrap();
    let tags = Tags(vec![("level".into(), at.to_string())]);
    let finished = upload.finish(Attributes::default(), tags, WriteCondition::default());
    finished.await.unwrap();
    let made = remote.add_key(NewAccessKey {
        user: "steward".into(),
        label: level(at),
        given: None,
    });
    (bucket, made.await.unwrap().key.id)
}

async fn read(client: &Client, bucket: &Bucket) -> Option<Bytes> {
    let download = client.get(bucket, &key(), LookupRange::All).await.ok()?;
    let body: Vec<Bytes> = download.body.try_collect().await.unwrap();
    Some(body.concat().into())
}

/// The answers to a gateway about a bucket, for every call that can concern one.
async fn all_about(
    remote: &RemoteMetadata,
    session: &Session,
    first: u64,
    bucket: BucketId,
    own: &Bucket,
) -> Vec<String> {
    fn told<T: Debug>(answer: Result<T, MetadataError>) -> String {
        format!("{answer:?}")
    }
    let key = key();
    let request = |number| RequestId {
        session: session.id,
        sequence: first + number,
        answered_below: 1,
    };
    let upload = VersionId::new([7; 16]);
    let lookup = Lookup {
        bucket,
        key: key.clone(),
        wanted: LookupRange::All,
        version: None,
        fence: None,
        with_fillers: false,
        purpose: Default::default(),
    };
    let fits = QuotaCheck {
        bucket,
        key: key.clone(),
        length: ByteCount::new(1 << 40),
        part: None,
    };
    let list = ListObjects {
        bucket,
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 10,
    };
    let parts = ListParts {
        bucket,
        key: key.clone(),
        upload,
        after: 0,
        limit: 10,
    };
    let uploads = ListUploads {
        bucket,
        prefix: String::new(),
        delimiter: None,
        after: None,
        after_upload: None,
        after_position: None,
        limit: 10,
    };
    let set_tags = SetTags {
        request: request(0),
        bucket,
        key: key.clone(),
        tags: Tags::default(),
    };
    let set_bucket_tags = SetBucketTags {
        request: request(1),
        bucket,
        tags: None,
    };
    let abort = AbortUpload {
        request: request(2),
        bucket,
        key: key.clone(),
        upload,
    };
    let delete_object = DeleteObject {
        request: request(3),
        bucket,
        key: key.clone(),
        condition: WriteCondition::default(),
    };
    let delete_bucket = DeleteBucket {
        request: request(4),
        bucket,
    };
    let copy = CopyObject {
        request: request(5),
        source: CopySource {
            bucket,
            key: key.clone(),
            version: upload,
        },
        bucket: own.id,
        key: key.clone(),
        version: VersionId::new([8; 16]),
        attributes: Attributes::default(),
        tags: Tags::default(),
        condition: WriteCondition::default(),
        lock: Default::default(),
    };
    let versions = ListVersions {
        bucket,
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 10,
    };
    let set_versioning = SetVersioning {
        request: request(6),
        bucket,
        versioning: Versioning::Enabled,
    };
    let set_setting = SetBucketSetting {
        request: request(9),
        bucket,
        kind: BucketSetting::Policy,
        document: None,
        if_policy: None,
        with: None,
    };
    let tag_version = SetTags {
        request: request(7),
        ..set_tags.clone()
    };
    let delete_version = DeleteObject {
        request: request(8),
        ..delete_object.clone()
    };
    let changes = ListChanges {
        bucket,
        since: None,
        after: None,
        limit: 10,
        scope: None,
    };
    let wanted = WantedExport::Version {
        number: 1,
        since: None,
    };
    let (settling, complete) = (MirrorStage::Settling { after: None }, MirrorStage::Complete);
    let begin = ResolveStep::Begin(Purpose::Select {
        after_ms: 0,
        with_related: false,
    });
    let preview = remote.preview_takedown(bucket, Label::default(), Vec::new(), begin);
    let input = Input {
        identity: DatasetIdentity([1; 16]),
        digest: None,
        how: Declaration::Copied,
    };
    let removal = remote.change_mirror(bucket, key.clone(), 1, MirrorChange::Remove);
    vec![
        told(remote.lookup_version(lookup.clone(), None).await),
        told(
            remote
                .lookup_versions(vec![lookup.clone()], vec![None])
                .await,
        ),
        told(remote.list_versions(versions).await),
        told(remote.version_tags(bucket, key.clone(), None).await),
        told(remote.object_guards(bucket, key.clone(), None).await),
        told(remote.set_versioning(set_versioning).await),
        told(remote.release_bucket(bucket).await),
        told(remote.selected_datasets(bucket, vec![bucket]).await),
        told(remote.run_records(bucket, String::new()).await),
        told(remote.note_input(bucket, None, input).await),
        told(
            remote
                .relatives(bucket, Label::default(), Relation::Descendants)
                .await,
        ),
        told(remote.stage_dataset(bucket).await),
        told(remote.unstage_dataset(bucket).await),
        told(remote.dataset_staging(bucket).await),
        told(remote.list_changes(changes).await),
        told(remote.hold_dataset(bucket).await),
        told(remote.begin_export(bucket, "north".into(), wanted).await),
        told(remote.export_source(bucket, 1).await),
        told(remote.confirm_export(bucket, "receipt".into()).await),
        told(remote.bucket_transfers(bucket).await),
        told(remote.open_import(bucket, "header".into()).await),
        told(remote.mirror_work(bucket).await),
        told(remote.note_mirror(bucket, 1, settling, complete).await),
        told(removal.await),
        told(remote.promote_mirror(bucket).await),
        told(remote.demote_bucket(bucket).await),
        told(remote.pending_rewrite(bucket, key.clone(), None).await),
        told(remote.next_rewrite(bucket, key.clone(), None).await),
        told(remote.waiting_shards(bucket).await),
        told(remote.erasure_count(bucket).await),
        told(preview.await),
        told(remote.key_histories(bucket, Vec::new()).await),
        told(remote.exchange_letters(bucket, Vec::new()).await),
        told(remote.leave_out(bucket, 1, Vec::new()).await),
        told(remote.open_older_import(bucket, "header".into()).await),
        told(
            remote
                .recall_state(bucket, messages::metadata::WallTime(0))
                .await,
        ),
        told(remote.set_version_tags(tag_version, None).await),
        told(remote.delete_version(delete_version, None, upload).await),
        told(remote.lookup(lookup.clone()).await),
        told(remote.lookups(vec![lookup]).await),
        told(remote.list(list).await),
        told(remote.tags(bucket, key).await),
        told(remote.bucket_tags(bucket).await),
        told(remote.bucket_setting(bucket, BucketSetting::Policy).await),
        told(remote.set_bucket_setting(set_setting).await),
        told(remote.issue_blobs(session.id, bucket, 1).await),
        told(remote.list_parts(parts).await),
        told(remote.list_uploads(uploads).await),
        told(remote.fits(fits).await),
        told(remote.copy_object(copy).await),
        told(remote.abort_upload(abort).await),
        told(remote.set_tags(set_tags).await),
        told(remote.set_bucket_tags(set_bucket_tags).await),
        told(remote.delete_object(delete_object).await),
        told(remote.delete_bucket(delete_bucket).await),
    ]
}

/// A gateway limited to level 1 gets everything at levels 0 and 1. It gets no data key, no name and no access key at
/// level 2, and every call about them is answered as if they did not exist.
/// Method: each call about a bucket at level 2, and about a missing one.
#[test]
fn above_its_label_a_gateway_is_told_nothing() {
    let world = World::start(&real_disks(), |_| {});
    let (all, writer) = gateway(&world, 101, None);
    let (bound, reader) = gateway(&world, 102, Some(level(1)));
    let operator = operator(&world, None);
    world.until_level(&operator);
    world.outside.block_on(async {
        all.add_user("steward".into(), TENANT).await.unwrap();
        let mut made = Vec::new();
        for at in 0..3 {
            made.push(fill(&all, &writer, at).await);
        }
        let [(low, low_key), (own, own_key), (secret, secret_key)] = &made[..] else {
            unreachable!("there are three levels")
        };
        for (bucket, level) in [(low, "0"), (own, "1")] {
            assert_eq!(read(&reader, bucket).await, Some(level.into()));
        }
        assert_eq!(read(&writer, secret).await, Some("2".into()));
        assert_eq!(read(&reader, secret).await, None);

        let session = bound.open_session(NodeId::new(102)).await.unwrap();
        let hidden = all_about(&bound, &session, 1, secret.id, own).await;
        let absent = all_about(&bound, &session, 101, NOBODYS, own).await;
        assert_eq!(hidden, absent);
        assert_eq!(read(&writer, secret).await, Some("2".into()), "it is there");

        let seen = [low.clone(), own.clone()];
        let mut named = bound.buckets_named(own.name.clone()).await.unwrap();
        named.sort_by_key(|bucket| bucket.id);
        assert_eq!(named, seen);
        assert_eq!(bound.buckets().await.unwrap().len(), 2);
        let page_at = |at| ListBuckets {
            tenant: TENANT,
            owner: own.owner.clone(),
            label: level(at),
            prefix: String::new(),
            after: None,
            limit: 10,
        };
        assert_eq!(bound.list_buckets(page_at(1)).await, bound.buckets().await);
        assert!(bound.list_buckets(page_at(2)).await.is_err());
        assert!(seen.contains(&bound.bucket(own.name.clone()).await.unwrap()));
        assert_eq!(bound.bucket_usages(None).await.unwrap().len(), 2);

        for (id, told) in [(low_key, true), (own_key, true), (secret_key, false)] {
            let credential = bound.credential(id.clone()).await.unwrap();
            assert_eq!(credential.is_some(), told, "{id}");
            let keys = bound.keys(None, None).await.unwrap();
            assert_eq!(keys.iter().any(|key| key.id == *id), told, "{id}");
        }
        for id in [secret_key.as_str(), "nobodys"] {
            let gone = Err(MetadataError::NoSuchKey);
            let disabled = bound
                .set_key_state(id.into(), AccessKeyState::Disabled)
                .await;
            assert_eq!(disabled, gone);
            assert_eq!(bound.remove_key(id.into()).await, gone);
        }
        refuses_what_is_over_all_labels(&bound, secret_key).await;
        assert_eq!(all.keys(None, None).await.unwrap().len(), 3);
        assert_eq!(operator.tenant_usages(None).await.unwrap().len(), 1);
    });
}

/// A gateway cannot end or use the session of another gateway.
/// Method: one gateway opens more sessions in the other's name than a gateway may have, and makes each kind of call in
/// the other's session. That session goes on.
#[test]
fn a_session_is_its_gateways_own() {
    let world = World::start(&real_disks(), |_| {});
    let (owner, writer) = gateway(&world, 101, None);
    let (other, _client) = gateway(&world, 102, None);
    world.outside.block_on(async {
        owner.add_user("steward".into(), TENANT).await.unwrap();
        let (bucket, _) = fill(&owner, &writer, 0).await;
        let session = owner.open_session(NodeId::new(101)).await.unwrap().id;
        let lease = owner.open_lease(session).await.unwrap().id;
        for _ in 0..2 * MAX_SESSIONS {
            other.open_session(NodeId::new(101)).await.unwrap();
        }
        let delete = |sequence| DeleteObject {
            request: RequestId {
                session,
                sequence,
                answered_below: 1,
            },
            bucket: bucket.id,
            key: key(),
            condition: WriteCondition::default(),
        };
        let refused = MetadataError::SessionExpired;
        assert_eq!(other.renew_session(session).await, Err(refused.clone()));
        assert_eq!(other.open_lease(session).await, Err(refused.clone()));
        let closed = other.close_lease(session, lease).await;
        assert_eq!(closed, Err(refused.clone()));
        let issued = other.issue_blobs(session, bucket.id, 1).await;
        assert_eq!(issued.err(), Some(refused.clone()));
        assert_eq!(other.delete_object(delete(1)).await, Err(refused));

        assert_eq!(read(&writer, &bucket).await, Some("0".into()));
        owner.renew_session(session).await.unwrap();
        owner.close_lease(session, lease).await.unwrap();
        owner.delete_object(delete(1)).await.unwrap();
        assert_eq!(read(&writer, &bucket).await, None);
    });
}

/// A gateway with a label loses sight of a bucket as soon as it gets a higher label, whichever server answers.
#[test]
fn a_raised_bucket_is_out_of_sight() {
    let world = World::start(&real_disks(), |_| {});
    let (all, writer) = gateway(&world, 101, None);
    let (below, reader) = gateway(&world, 102, Some(level(1)));
    let operator = operator(&world, None);
    world.until_level(&operator);
    world.outside.block_on(async {
        all.add_user("steward".into(), TENANT).await.unwrap();
        let (bucket, _) = fill(&all, &writer, 1).await;
        assert_eq!(read(&reader, &bucket).await, Some("1".into()));
        let change = Relabel {
            bucket: bucket.id,
            from: level(1),
            to: level(2),
            reason: String::new(),
        };
        assert_eq!(operator.relabel(change).await, Ok(Relabelled::Done));
        assert_eq!(read(&reader, &bucket).await, None);
        assert_eq!(below.buckets().await, Ok(Vec::new()));
        assert_eq!(read(&writer, &bucket).await, Some("1".into()));
    });
}

/// Operators see exactly the access keys that a gateway has learnt, in whatever way, until the keys are removed.
/// Method: one key is created through a gateway, and another is used there. Of a third the gateway only asks for the
/// name.
#[test]
fn what_a_gateway_learns_is_known() {
    let world = World::start(&real_disks(), |_| {});
    let (maker, _client) = gateway(&world, 101, None);
    let (user, _other_client) = gateway(&world, 102, None);
    let operator = operator(&world, None);
    world.until_level(&operator);
    world.outside.block_on(async {
        maker.add_user("steward".into(), TENANT).await.unwrap();
        let mut made = Vec::new();
        for _ in 0..3 {
            let new = NewAccessKey {
                user: "steward".into(),
                label: level(0),
                given: None,
            };
            made.push(maker.add_key(new).await.unwrap().key);
        }
        made.sort_by(|one, other| one.id.cmp(&other.id));
        for _ in 0..2 {
            let used = user.credential(made[0].id.clone()).await.unwrap();
            assert_eq!(used.unwrap().key, made[0]);
        }
        user.keys(None, None).await.unwrap();
        let learnt = async |gateway| operator.learnt_keys(NodeId::new(gateway)).await.unwrap();
        assert_eq!(learnt(101).await, made);
        assert_eq!(learnt(102).await, made[..1]);
        maker.remove_key(made[0].id.clone()).await.unwrap();
        assert_eq!(learnt(101).await, made[1..]);
        assert_eq!(learnt(102).await, []);
    });
}

/// Calls whose answers would reveal what exists above the caller's label.
async fn refuses_what_is_over_all_labels(bound: &RemoteMetadata, taken: &str) {
    fn refused<T: Debug>(answer: Result<T, MetadataError>) {
        let said = format!("{answer:?}");
        assert!(said.contains("up to level 1 only"), "{said}");
    }
    let new = |label, given| NewAccessKey {
        user: "steward".into(),
        label,
        given,
    };
    let given = (taken.to_owned(), AccessKeySecret::new("x".repeat(20)));
    refused(bound.add_key(new(level(2), None)).await);
    refused(bound.add_key(new(level(1), Some(given))).await);
    refused(bound.remove_user("steward".into()).await);
    refused(bound.shares(10).await);
}
