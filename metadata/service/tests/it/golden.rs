//! Everything that was ever stored stays readable.
//!
//! `tests/golden/{command,reply,row,asked}/` contain a sample of every command, reply, row and request digest, in a
//! file each. To add a variant, a field or a table, add a sample under a *new* name, and run these tests with
//! `STRONGROOM_GOLDEN=add`. This adds files, and never changes one.

mod approvals;
mod audit_trails;
mod backup_hold;
mod closings;
mod cluster_settings;
mod datasets;
mod destruction;
mod directories;
mod disk_classes;
mod downtime;
mod events;
mod exact_erasures;
mod healing;
mod joining;
mod label_names;
mod lifecycle;
mod named_keys;
mod object_lock;
mod policies;
mod recoding;
mod recovery;
mod rekey;
mod relabel;
mod shares;
mod transfers;
mod upkeep;
mod uploads;
mod usage;
mod versions;

use crate::fixture::{World, bucket_name, key, profile};
use bytes::Bytes;
use messages::accounts::{AccessKeyInfo, AccessKeyState, User};
use messages::metadata::{
    Bucket, CreateBucket, DeleteBucket, Session, WallTime, WriteLease, WrittenRun,
};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::PathBuf;
use strongroom_metadata::command::{
    ClusterCommand, Commit, CommittedLocation, CopiedManifest, CopiedVersion, CopyObject, CopyPart,
    Delete, ExpectedVersion, GroupSummary, MakeBucket, NamespaceCommand, RaiseLevel, SealedTags,
    SetBucketTags, SetTags, Tick,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Command, Proposal, Refusal, Reply, RequestDigest, group_planner};
use types::Label;
use types::codec::{decode, encode};
use types::id::{
    BlobId, BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, RequestId, SessionId, TenantId,
    VersionId,
};
use types::manifest::ChunkRun;
use types::placement::{Disk, Epoch, Group, GroupMember, Slot};
use types::profile::DiskClass;
use types::size::{ByteCount, ByteOffset};

/// A folder of samples, one file each.
struct Samples {
    folder: &'static str,
    seen: BTreeSet<String>,
}

impl Samples {
    fn of(folder: &'static str) -> Self {
        Self {
            folder,
            seen: BTreeSet::new(),
        }
    }

    /// Compares one sample with its file, and returns the file's content.
    fn compare(&mut self, name: &str, today: &[u8]) -> Vec<u8> {
        let name = name.replace(' ', "-");
        let path = format!("{}/{name}", self.folder);
        assert!(self.seen.insert(name), "{path} has two samples");
        golden::check(env!("CARGO_MANIFEST_DIR"), &path, today)
    }

    fn check<T>(&mut self, name: &str, value: &T)
    where
        T: Serialize + DeserializeOwned + PartialEq + Debug,
    {
        let stored = self.compare(&format!("{name}.mp"), &encode(value));
        let read: T = decode(&stored).unwrap();
        assert_eq!(read, *value, "{name}");
    }

    /// The file of a row contains its key and its value in hex, each on a line.
    fn check_row<K: TableKey, V>(&mut self, name: &str, table: &Table<K, V>, row_key: &K, value: &V)
    where
        V: Serialize + DeserializeOwned + PartialEq + Debug,
    {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = strongroom_metadata::Store::open(folder.path()).unwrap();
        let mut txn = store.begin();
        table.put(&mut txn, row_key, value);
        let changes = txn.into_changes();
        let (key, encoded) = changes.iter().next().unwrap();
        let today = format!("{}\n{}\n", hex::encode(key), hex::encode(encoded.unwrap()));
        let stored = self.compare(&format!("{name}.hex"), today.as_bytes());
        let stored = String::from_utf8(stored).unwrap();
        let read: V = decode(&hex::decode(stored.lines().nth(1).unwrap()).unwrap()).unwrap();
        assert_eq!(read, *value, "{name}");
    }

    /// Checks that every file was compared, so that no old one is forgotten.
    fn finish(self) {
        assert_eq!(files(self.folder), self.seen);
    }
}

/// The names of the files in a folder.
fn files(folder: &str) -> BTreeSet<String> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(folder);
    let names = std::fs::read_dir(folder).unwrap();
    let names = names.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.collect()
}

fn request() -> RequestId {
    RequestId {
        session: SessionId::new(21),
        sequence: 22,
        answered_below: 20,
    }
}

fn label() -> Label {
    Label {
        level: 2,
        compartments: [3, 5].into(),
        releasability: [7].into(),
    }
}

fn disk() -> Disk {
    Disk {
        id: DiskId::new(4),
        node: NodeId::new(1),
        class: DiskClass::Flash,
    }
}

fn group() -> Group {
    let member = |disk| GroupMember {
        disk: DiskId::new(disk),
        joined: Epoch(1),
    };
    group_planner::group(GroupId::new(11), profile(), (1..=6).map(member).collect())
}

fn written_run() -> WrittenRun {
    WrittenRun {
        lease: LeaseId::new(31),
        group: GroupId::new(11),
        epoch: Epoch(3),
        first_chunk: ChunkId::new(0x1_0001),
        chunks: 2,
        first_index: 0,
        missing: vec![Slot(4)],
    }
}

fn commit(place: CommittedLocation) -> Commit {
    Commit {
        request: request(),
        bucket: BucketId::new(41),
        key: key("a\0key/ä"),
        version: VersionId::new([0x51; 16]),
        length: ByteCount::new(5_000_000),
        kek_version: 1,
        attributes: Bytes::from_static(b"sealed"),
        blob: BlobId::new(61),
        wrap: Bytes::from_static(b"wrap"),
        wrap_expires_ms: 70_000,
        place,
        tags: None,
        expected: None,
        lock: Default::default(),
        copied_from: None,
        fence: None,
        storage_class: Default::default(),
    }
}

/// The file has the digest of a bucket, so it also shows if the digest is computed in another way.
fn fenced_commit() -> Command {
    let mut fence = messages::metadata::BucketFence::around(&[bucket()]);
    fence.up_to = Some(Box::new(label()));
    let sealed = Bytes::from_static(b"sealed");
    Command::Namespace(NamespaceCommand::Commit(Commit {
        fence: Some(fence),
        ..commit(CommittedLocation::Inline { sealed })
    }))
}

fn sealed_tags() -> SealedTags {
    SealedTags {
        count: 2,
        sealed: Bytes::from_static(b"sealed tags"),
    }
}

fn copied() -> CopiedVersion {
    CopiedVersion {
        bucket: BucketId::new(42),
        key: key("source"),
        version: VersionId::new([0x52; 16]),
    }
}

fn copy_object(manifest: Option<CopiedManifest>) -> CopyObject {
    CopyObject {
        request: request(),
        source: copied(),
        bucket: BucketId::new(41),
        key: key("a\0key/ä"),
        version: VersionId::new([0x51; 16]),
        kek_version: 1,
        attributes: Bytes::from_static(b"sealed"),
        tags: None,
        expected: None,
        wraps: vec![Bytes::from_static(b"wrap")],
        manifest,
        lock: Default::default(),
        storage_class: Default::default(),
    }
}

fn copy_part() -> CopyPart {
    CopyPart {
        request: request(),
        source: copied(),
        first: ByteOffset::new(7),
        length: ByteCount::new(5_000_000),
        bucket: BucketId::new(41),
        key: key("a\0key/ä"),
        upload: VersionId::new([0x51; 16]),
        number: 3,
        kek_version: 1,
        sealed: Bytes::from_static(b"sealed part"),
        wraps: vec![Bytes::from_static(b"wrap"); 2],
    }
}

/// Conditional writes, tags and copies.
fn later_commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let (bucket, version) = (BucketId::new(41), VersionId::new([0x51; 16]));
    let sealed = Bytes::from_static(b"sealed segment");
    let mut tagged = commit(CommittedLocation::Inline { sealed });
    tagged.tags = Some(sealed_tags());
    tagged.expected = Some(ExpectedVersion::Absent);
    let delete = Delete {
        request: request(),
        bucket,
        key: key("a\0key/ä"),
        expected: Some(ExpectedVersion::Version(version)),
    };
    let set_tags = SetTags {
        request: request(),
        bucket,
        key: key("a\0key/ä"),
        version,
        kek_version: 1,
        tags: Some(sealed_tags()),
    };
    let set_bucket_tags = SetBucketTags {
        request: request(),
        bucket,
        kek_version: 1,
        sealed: Some(Bytes::from_static(b"sealed tags")),
    };
    let mut tagged_copy = copy_object(None);
    tagged_copy.tags = Some(sealed_tags());
    tagged_copy.expected = Some(ExpectedVersion::Version(version));
    let parts = CopiedManifest {
        parts: vec![Bytes::from_static(b"sealed part"); 2],
        macs: vec![Bytes::from_static(b"mac")],
    };
    vec![
        ("commit tagged if absent", N::Commit(tagged)),
        ("delete object if version", N::DeleteObject(delete)),
        ("set tags", N::SetTags(set_tags)),
        ("set bucket tags", N::SetBucketTags(set_bucket_tags)),
        ("copy object", N::CopyObject(copy_object(None))),
        ("copy object tagged", N::CopyObject(tagged_copy)),
        (
            "copy object of parts",
            N::CopyObject(copy_object(Some(parts))),
        ),
        ("copy part", N::CopyPart(copy_part())),
    ]
}

fn bucket() -> Bucket {
    Bucket {
        id: BucketId::new(41),
        tenant: TenantId::new(1),
        owner: "owner".to_owned(),
        name: bucket_name("bucket"),
        label: label(),
        profile: profile(),
        created: WallTime(1_700_000_000_000),
        versioning: Default::default(),
        settings: Vec::new(),
        lock: None,
        dataset: None,
        owner_only: false,
        has_marks: false,
    }
}

fn make_bucket() -> MakeBucket {
    MakeBucket {
        request: CreateBucket {
            request: request(),
            tenant: TenantId::new(1),
            owner: "owner".to_owned(),
            name: bucket_name("bucket"),
            label: label(),
            profile: Some(profile()),
        },
        bucket: BucketId::new(41),
        default_profile: profile(),
        kek_version: 1,
        locked: false,
    }
}

fn cluster_commands() -> Vec<(&'static str, ClusterCommand)> {
    use ClusterCommand as C;
    let (bucket, wrapped) = (BucketId::new(41), Bytes::from_static(b"kek"));
    let groups = vec![group()];
    vec![
        ("admit node", C::AdmitNode),
        ("reserve disk id", C::ReserveDiskId),
        ("admit disk", C::AdmitDisk { disk: disk() }),
        ("reserve group ids", C::ReserveGroupIds { count: 102 }),
        (
            "create groups",
            C::CreateGroups {
                groups,
                completes: Some(profile()),
            },
        ),
        ("destroy keks", C::DestroyKeks { bucket }),
        (
            "install kek",
            C::InstallKek {
                bucket,
                version: 1,
                wrapped,
            },
        ),
    ]
}

fn key_info() -> AccessKeyInfo {
    AccessKeyInfo {
        id: "SRGOLDEN".to_owned(),
        user: "user".to_owned(),
        label: label(),
        state: AccessKeyState::Active,
        created: WallTime(1_700_000_000_000),
    }
}

fn user() -> User {
    User {
        name: "user".to_owned(),
        id: "ab".repeat(32),
        tenant: TenantId::new(1),
        created: WallTime(1_700_000_000_000),
    }
}

fn account_commands() -> Vec<(&'static str, ClusterCommand)> {
    use ClusterCommand as C;
    let (
        User {
            name, id, tenant, ..
        },
        key,
    ) = (user(), key_info());
    let (user, user_id) = (name.clone(), id.clone());
    let secret = Bytes::from_static(b"sealed secret");
    let state = |state| C::SetKeyState {
        id: key_info().id,
        state,
    };
    vec![
        (
            "add user",
            C::AddUser {
                name: name.clone(),
                id: id.clone(),
                tenant,
            },
        ),
        (
            "remove user",
            C::RemoveUser {
                name,
                id,
                unchecked_from: None,
            },
        ),
        ("enable key", state(AccessKeyState::Active)),
        ("disable key", state(AccessKeyState::Disabled)),
        ("remove key", C::RemoveKey { id: key.id.clone() }),
        (
            "learn key",
            C::LearnKey {
                id: key.id.clone(),
                gateway: NodeId::new(3),
            },
        ),
        (
            "add key",
            C::AddKey {
                id: key.id,
                user,
                user_id,
                label: key.label,
                secret,
            },
        ),
    ]
}

fn namespace_commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let (session, lease) = (SessionId::new(21), LeaseId::new(31));
    let (group, epoch, slots) = (GroupId::new(11), Epoch(3), vec![Slot(0), Slot(5)]);
    let bucket = BucketId::new(41);
    let sealed = Bytes::from_static(b"sealed segment");
    let runs = CommittedLocation::Runs {
        profile: profile(),
        runs: vec![written_run()],
    };
    let delete = Delete {
        request: request(),
        bucket,
        key: key("a\0key/ä"),
        expected: None,
    };
    let learnt = GroupSummary {
        group,
        epoch,
        profile: profile(),
    };
    vec![
        (
            "open session",
            N::OpenSession {
                gateway: NodeId::new(1),
            },
        ),
        ("renew session", N::RenewSession { session }),
        ("open lease", N::OpenLease { session }),
        ("close lease", N::CloseLease { session, lease }),
        ("reserve blob ids", N::ReserveBlobIds { count: 4096 }),
        ("reserve bucket id", N::ReserveBucketId),
        ("retire bucket id", N::RetireBucketId { bucket }),
        ("forget bucket id", N::ForgetBucketId { bucket }),
        (
            "learn groups",
            N::LearnGroups {
                groups: vec![learnt],
            },
        ),
        (
            "raise epoch",
            N::RaiseEpoch {
                group,
                epoch,
                slots,
            },
        ),
        ("make bucket", N::MakeBucket(make_bucket())),
        (
            "delete bucket",
            N::DeleteBucket(DeleteBucket {
                request: request(),
                bucket,
            }),
        ),
        (
            "change owner",
            N::ChangeOwner {
                bucket,
                from: "from".to_owned(),
                to: "to".to_owned(),
            },
        ),
        (
            "commit inline",
            N::Commit(commit(CommittedLocation::Inline { sealed })),
        ),
        ("commit runs", N::Commit(commit(runs))),
        ("delete object", N::DeleteObject(delete)),
    ]
}

#[test]
fn commands_are_readable_for_ever() {
    let mut golden = Samples::of("command");
    let mut check = |name: &str, command| {
        let wall = WallTime(1_700_000_000_000);
        golden.check(name, &Proposal { wall, command });
    };
    let (from_ms, elapsed_ms) = (1000, 1001);
    check(
        "tick",
        Command::Tick(Tick {
            from_ms,
            elapsed_ms,
        }),
    );
    check("raise", Command::Raise(RaiseLevel { level: 2 }));
    check("audit", Command::Audit);
    let batched = strongroom_metadata::command::BatchedCommand {
        wall: WallTime(1_700_000_000_001),
        command: NamespaceCommand::ReleaseDeletions,
    };
    check("batch", Command::Batch(vec![batched]));
    check(
        "release deletions",
        Command::Namespace(NamespaceCommand::ReleaseDeletions),
    );
    let of_cluster = cluster_commands().into_iter().chain(account_commands());
    let of_cluster = of_cluster.chain(joining::commands());
    let of_cluster = of_cluster.chain(policies::commands());
    for (name, command) in of_cluster
        .chain(approvals::commands())
        .chain(label_names::commands())
        .chain(destruction::commands())
        .chain(recovery::commands())
        .chain(recovery::later_commands())
        .chain(cluster_settings::commands())
        .chain(shares::commands())
        .chain(healing::commands())
        .chain(events::commands())
        .chain(directories::commands())
        .chain(audit_trails::commands())
        .chain(named_keys::commands())
    {
        check(name, Command::Cluster(command));
    }
    for (name, command) in namespace_commands().into_iter().chain(later_commands()) {
        check(name, Command::Namespace(command));
    }
    let later = uploads::commands().into_iter().chain(usage::commands());
    let later = later.chain(lifecycle::commands());
    let later = later
        .chain(disk_classes::commands())
        .chain(recovery::namespace_commands());
    let later = later.chain(object_lock::commands());
    let later = later.chain(datasets::commands());
    let later = later.chain(recoding::commands());
    let later = later.chain(backup_hold::commands());
    for (name, command) in later.chain(versions::commands()) {
        check(name, Command::Namespace(command));
    }
    let later = upkeep::commands().into_iter().chain(downtime::commands());
    for (name, command) in later
        .chain(rekey::commands())
        .chain(relabel::commands())
        .chain([destruction::deletion(), closings::release()])
        .chain([(
            "remove groups",
            Command::RemoveGroups(vec![types::GroupId::new(7)]),
        )])
        .chain(destruction::copies())
        .chain(transfers::commands())
        .chain(exact_erasures::commands())
        .chain([("commit fenced", fenced_commit())])
    {
        check(name, command);
    }
    golden.finish();
}

fn replies() -> Vec<(&'static str, Reply)> {
    let session = Session {
        id: SessionId::new(21),
        ttl_ms: 60_000,
    };
    let lease = WriteLease {
        id: LeaseId::new(31),
        first: ChunkId::new(0x1_0001),
        count: 65_536,
        opens_for_ms: 600_000,
        ttl_ms: 60_000,
    };
    vec![
        ("done", Reply::Done),
        ("batch", Reply::Batch(vec![Reply::Done])),
        ("time", Reply::Time { now_ms: 2001 }),
        ("node", Reply::Node(NodeId::new(1))),
        ("disk", Reply::Disk(DiskId::new(4))),
        ("ids", Reply::Ids { first: 7, count: 3 }),
        ("session", Reply::Session(session)),
        ("lease", Reply::Lease(lease)),
        ("bucket", Reply::Bucket(bucket())),
        ("user", Reply::User(user())),
        ("key", Reply::Key(key_info())),
        (
            "committed",
            Reply::Committed {
                modified: WallTime(5),
            },
        ),
    ]
}

fn refusals() -> Vec<(&'static str, Refusal)> {
    use Refusal as R;
    let current = Epoch(3);
    vec![
        ("time moved", R::TimeMoved { now_ms: 2001 }),
        ("id not reserved", R::IdNotReserved),
        ("bad group", R::BadGroup),
        ("kek exists", R::KekExists),
        ("ids exhausted", R::IdsExhausted),
        ("too large", R::TooLarge),
        ("session expired", R::SessionExpired),
        ("answer forgotten", R::AnswerForgotten),
        ("too many unanswered", R::TooManyUnanswered),
        ("number used", R::NumberUsed),
        ("no such bucket", R::NoSuchBucket),
        (
            "bucket exists",
            R::BucketExists {
                owner: "owner".to_owned(),
            },
        ),
        ("bucket not empty", R::BucketNotEmpty),
        ("too many leases", R::TooManyLeases),
        ("lease invalid", R::LeaseInvalid),
        ("run overlaps", R::RunOverlaps),
        ("bad runs", R::BadRuns),
        ("unknown group", R::UnknownGroup),
        ("epoch ahead", R::EpochAhead { current }),
        ("too few remain", R::TooFewRemain),
        ("epoch not raised", R::EpochNotRaised { current }),
        ("wrap expired", R::WrapExpired),
        ("kek retired", R::KekRetired),
        ("version exists", R::VersionExists),
        ("blob not fresh", R::BlobNotFresh),
        ("bad inline", R::BadInline),
        ("user exists", R::UserExists),
        ("no such user", R::NoSuchUser),
        ("user in use", R::UserInUse),
        ("key exists", R::KeyExists),
        ("no such key", R::NoSuchKey),
        ("owner changed", R::OwnerChanged),
        ("head moved", R::HeadMoved),
        ("no such object", R::NoSuchObject),
        ("source changed", R::SourceChanged),
        ("not shareable", R::NotShareable),
        ("bad copy", R::BadCopy),
        ("level too low", R::LevelTooLow),
        ("deletions held", R::DeletionsHeld),
    ]
}

#[test]
fn replies_are_readable_for_ever() {
    let mut golden = Samples::of("reply");
    for (name, reply) in replies() {
        golden.check(name, &reply);
    }
    golden.check("walked", &upkeep::walked());
    let later = joining::replies().into_iter().chain(usage::replies());
    let later = later.chain(datasets::replies());
    for (name, reply) in later.chain(versions::replies()) {
        golden.check(name, &reply);
    }
    let later = uploads::refusals().into_iter().chain(upkeep::refusals());
    let later = later.chain(downtime::refusals()).chain(rekey::refusals());
    let later = later.chain(relabel::refusals());
    let later = later
        .chain(approvals::refusals())
        .chain(label_names::refusals())
        .chain(destruction::refusals())
        .chain(recovery::refusals())
        .chain([("bad cluster setting", Refusal::BadClusterSetting)])
        .chain([("bad server name", Refusal::BadServerName)])
        .chain([("bad share", Refusal::BadShare)])
        .chain([("bucket changed", Refusal::BucketChanged)])
        .chain(policies::refusals());
    let later = later.chain(named_keys::refusals());
    let later = later.chain(versions::refusals());
    let later = later.chain(lifecycle::refusals());
    let later = later.chain(object_lock::refusals());
    let later = later.chain(datasets::refusals());
    let later = later
        .chain(transfers::refusals())
        .chain(exact_erasures::refusals());
    for (name, refusal) in refusals().into_iter().chain(later) {
        let name = format!("refused {name}");
        golden.check(&name, &Reply::Refused(refusal));
    }
    golden.finish();
}

/// A request that is repeated after an upgrade is still recognized.
#[test]
fn digests_of_requests_stay_the_same() {
    let mut golden = Samples::of("asked");
    let sealed = Bytes::from_static(b"sealed segment");
    let bucket = BucketId::new(41);
    let delete_bucket = DeleteBucket {
        request: request(),
        bucket,
    };
    let delete_object = Delete {
        request: request(),
        bucket,
        key: key("a\0key/ä"),
        expected: None,
    };
    for (name, asked) in [
        (
            "create bucket",
            RequestDigest::create_bucket(&make_bucket().request),
        ),
        (
            "delete bucket",
            RequestDigest::delete_bucket(&delete_bucket),
        ),
        (
            "commit",
            RequestDigest::commit(&commit(CommittedLocation::Inline { sealed })),
        ),
        (
            "delete object",
            RequestDigest::delete_object(&delete_object),
        ),
        (
            "set tags",
            RequestDigest::set_tags(bucket, &key("a\0key/ä")),
        ),
        ("set bucket tags", RequestDigest::set_bucket_tags(bucket)),
        (
            "copy object",
            RequestDigest::copy_object(
                &copied(),
                bucket,
                &key("a\0key/ä"),
                VersionId::new([0x51; 16]),
            ),
        ),
        ("copy part", RequestDigest::copy_part(&copy_part())),
    ] {
        golden.compare(&format!("{name}.bin"), asked.as_bytes());
    }
    let later = uploads::asked().into_iter().chain(object_lock::asked());
    let later = later.chain(datasets::asked());
    for (name, asked) in later.chain(versions::asked()) {
        golden.compare(&format!("{name}.bin"), asked.as_bytes());
    }
    golden.finish();
}

#[test]
fn rows_are_readable_for_ever() {
    let mut golden = Samples::of("row");
    let (session, blob, bucket_id) = (SessionId::new(21), BlobId::new(61), BucketId::new(41));
    let (group_id, chunk, epoch) = (GroupId::new(11), ChunkId::new(0x1_0001), Epoch(3));
    let version = VersionId::new([0x51; 16]);
    let g = &mut golden;
    g.check_row(
        "cluster counter",
        &CLUSTER_COUNTERS,
        &ClusterIdKind::Node,
        &2,
    );
    g.check_row(
        "cluster counter disk",
        &CLUSTER_COUNTERS,
        &ClusterIdKind::Disk,
        &2,
    );
    g.check_row(
        "cluster counter group",
        &CLUSTER_COUNTERS,
        &ClusterIdKind::Group,
        &2,
    );
    let node = NodeRow {
        admitted: WallTime(1_700_000_000_000),
        role: None,
        address: None,
        removed: None,
        held: false,
        label: None,
        rack: None,
        reader: false,
    };
    g.check_row("node", &NODES, &NodeId::new(1), &node);
    g.check_row("disk", &DISKS, &DiskId::new(4), &disk());
    g.check_row("group", &GROUPS, &group_id, &group());
    g.check_row("group table version", &GROUP_TABLE_VERSION, &(), &7);
    let completed = WallTime(1_700_000_000_000);
    g.check_row("layout", &LAYOUTS, &profile(), &LayoutRow { completed });
    let wrapped = Bytes::from_static(b"kek");
    g.check_row("kek", &KEKS, &(bucket_id, 1), &KekRow { wrapped });
    let name = user().name;
    g.check_row("user", &USERS, &name, &UserRow { user: user() });
    let key_id = key_info().id;
    let held = AccessKeyRow::Held {
        key: key_info(),
        secret: Bytes::from_static(b"sealed secret"),
    };
    g.check_row("access key", &ACCESS_KEYS, &key_id, &held);
    let at = WallTime(1_700_000_000_000);
    let removed = AccessKeyRow::Removed { at };
    g.check_row("access key removed", &ACCESS_KEYS, &key_id, &removed);
    g.check_row("user key", &USER_KEYS, &(name, key_id.clone()), &key_id);
    let learnt = (key_id, NodeId::new(3));
    g.check_row("learnt key", &DISCLOSED_KEYS, &learnt, &());

    let clock = ClockRow {
        now_ms: 2001,
        ..ClockRow::default()
    };
    g.check_row("clock", &CLOCK, &(), &clock);
    for (name, id) in [
        ("session", NamespaceIdKind::Session),
        ("lease", NamespaceIdKind::Lease),
        ("chunk", NamespaceIdKind::Chunk),
        ("blob", NamespaceIdKind::Blob),
        ("bucket", NamespaceIdKind::Bucket),
    ] {
        g.check_row(
            &format!("namespace counter {name}"),
            &NAMESPACE_COUNTERS,
            &id,
            &300,
        );
    }
    g.check_row("revision", &REVISION, &(), &9);
    let row = SessionRow {
        gateway: NodeId::new(1),
        expires_ms: 62_001,
        answered_below: 20,
        forgotten_below: 0,
    };
    g.check_row("session", &SESSIONS, &session, &row);
    let forgot = SessionRow {
        forgotten_below: 19,
        ..row
    };
    g.check_row("session that forgot", &SESSIONS, &session, &forgot);
    g.check_row(
        "session expiry",
        &SESSION_EXPIRY,
        &(62_001, session),
        &session,
    );
    let gateway = (NodeId::new(1), session);
    g.check_row("gateway session", &GATEWAY_SESSIONS, &gateway, &session);
    let row = ReplyRow {
        asked: RequestDigest::new([0x71; 32]),
        reply: Reply::Done,
    };
    g.check_row("reply", &REPLIES, &(session, 22), &row);
    let row = LeaseRow {
        first: chunk,
        count: 65_536,
        opened_ms: 2001,
        longest_run: 0,
    };
    let at = (session, LeaseId::new(31));
    g.check_row("lease", &LEASES, &at, &row);
    let longest_run = 3;
    g.check_row(
        "lease with its longest run",
        &LEASES,
        &at,
        &LeaseRow { longest_run, ..row },
    );
    let row = BucketRow {
        bucket: bucket(),
        kek_version: 1,
        live_keks: vec![1],
        rotated_ms: 0,
        born: 9,
        named: 0,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    g.check_row("bucket", &BUCKETS, &bucket_id, &row);
    let row = BucketRow {
        is_mirror: true,
        ..row
    };
    g.check_row("bucket that is a mirror", &BUCKETS, &bucket_id, &row);
    let reserved = BucketIdRow::Reserved { since_ms: 2001 };
    g.check_row("bucket id reserved", &BUCKET_IDS, &bucket_id, &reserved);
    let retired = BucketIdRow::Retired;
    g.check_row("bucket id retired", &BUCKET_IDS, &bucket_id, &retired);
    let name = (bucket_name("bucket"), label().digest());
    g.check_row("bucket name", &BUCKET_NAMES, &name, &bucket_id);
    let extent = ExtentRow {
        blob,
        offset: ByteOffset::ZERO,
        length: ByteCount::new(5_000_000),
        part: 0,
        wrap: Bytes::from_static(b"wrap"),
    };
    let row = HeadRow {
        version,
        born: 9,
        modified: WallTime(1_700_000_000_000),
        length: ByteCount::new(5_000_000),
        attributes: Bytes::from_static(b"sealed"),
        extents: vec![extent],
        manifest: None,
        tag_count: 0,
        shows_id: false,
        lock: Default::default(),
        since: None,
        storage_class: Default::default(),
    };
    g.check_row("head", &HEADS, &(bucket_id, key("a\0key/ä")), &row);
    let row = HeadRow {
        tag_count: 2,
        ..row
    };
    g.check_row("head tagged", &HEADS, &(bucket_id, key("a\0key/ä")), &row);
    let tags = Bytes::from_static(b"sealed tags");
    g.check_row("tags", &TAGS, &version, &tags);
    g.check_row("bucket tags", &BUCKET_TAGS, &bucket_id, &tags);
    let row = VersionRow {
        born: 9,
        superseded: Some(10),
        ..VersionRow::default()
    };
    g.check_row("version", &VERSION_IDS, &version, &row);
    let run = ChunkRun {
        group: group_id,
        first_chunk: chunk,
        chunks: 2,
        first_index: 0,
        missing: vec![Slot(4)],
        profile: None,
    };
    let recoded = ChunkRun {
        profile: profile().with_shard_counts(2, 2),
        ..run.clone()
    };
    let in_runs = |run| BlobRowLocation::Runs {
        profile: profile(),
        runs: vec![run],
    };
    for (name, place) in [
        ("blob inline", BlobRowLocation::Inline),
        ("blob runs", in_runs(run)),
        ("blob runs recoded", in_runs(recoded)),
    ] {
        let row = BlobRow {
            length: ByteCount::new(5_000_000),
            references: 1,
            generation: 1,
            place,
            condemned: None,
            born: 0,
        };
        g.check_row(name, &BLOBS, &blob, &row);
    }
    g.check_row(
        "inline",
        &INLINE_BLOBS,
        &blob,
        &Bytes::from_static(b"sealed segment"),
    );
    let row = GroupRunRow {
        first: chunk,
        blob,
        condemned: false,
        queued_as: None,
    };
    g.check_row("group run", &GROUP_RUNS, &(group_id, chunk.plus(1)), &row);
    let row = GroupEpochRow {
        epoch,
        profile: profile(),
        changed: vec![epoch; 6],
    };
    g.check_row("group epoch", &GROUP_EPOCHS, &group_id, &row);
    let row = RepairRow {
        chunks: 2,
        blob,
        born: 9,
    };
    g.check_row("repair", &REPAIRS, &(group_id, chunk, Slot(4)), &row);
    g.check_row(
        "reclaim",
        &DEAD_BLOBS,
        &(2001, blob),
        &DeadBlobRow { born: 10 },
    );
    g.check_row("level", &CLUSTER_LEVEL, &(), &2);
    g.check_row("namespace level", &NAMESPACE_LEVEL, &(), &2);
    g.check_row("incarnation", &INCARNATION, &(), &1);
    g.check_row("namespace incarnation", &NAMESPACE_INCARNATION, &(), &1);
    let since = WallTime(1_700_000_000_000);
    g.check_row(
        "hold",
        &DELETION_HOLD,
        &(),
        &DeletionHoldRow { since, entry: 12 },
    );
    uploads::rows(&mut golden);
    upkeep::rows(&mut golden);
    joining::rows(&mut golden);
    approvals::rows(&mut golden);
    label_names::rows(&mut golden);
    destruction::rows(&mut golden);
    recovery::rows(&mut golden);
    cluster_settings::rows(&mut golden);
    shares::rows(&mut golden);
    healing::rows(&mut golden);
    recoding::rows(&mut golden);
    backup_hold::rows(&mut golden);
    events::rows(&mut golden);
    directories::rows(&mut golden);
    audit_trails::rows(&mut golden);
    named_keys::rows(&mut golden);
    policies::rows(&mut golden);
    downtime::rows(&mut golden);
    relabel::rows(&mut golden);
    rekey::rows(&mut golden);
    usage::rows(&mut golden);
    versions::rows(&mut golden);
    lifecycle::rows(&mut golden);
    disk_classes::rows(&mut golden);
    object_lock::rows(&mut golden);
    datasets::rows(&mut golden);
    closings::rows(&mut golden);
    transfers::rows(&mut golden);
    exact_erasures::rows(&mut golden);
    golden.finish();
}

/// Every table that a running cluster fills has a golden row.
#[test]
fn no_table_is_without_a_golden_row() {
    let mut world = World::new();
    world.machine.tick(5);
    let mut chunked = world.chunked("chunked", 1);
    crate::fixture::run_of(&mut chunked).missing = vec![Slot(0)];
    let mut inline = world.inline("chunked", 1);
    inline.tags = Some(sealed_tags());
    for commit in [chunked, inline] {
        assert!(matches!(world.commit(&commit), Reply::Committed { .. }));
    }
    let install = ClusterCommand::InstallKek {
        bucket: world.bucket,
        version: 1,
        wrapped: Bytes::new(),
    };
    world.machine.cluster(install);
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/row");
    let table_of = |file| std::fs::read_to_string(folder.join(file)).unwrap()[..2].to_owned();
    let prefixes: BTreeSet<String> = files("row").into_iter().map(table_of).collect();
    for row in world.machine.store.rows() {
        let table = hex::encode(&row.unwrap().0[..1]);
        assert!(prefixes.contains(&table), "table {table}");
    }
}
