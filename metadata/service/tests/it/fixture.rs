//! A state machine with disks, groups and a bucket, and commands for the tests.

use bytes::Bytes;
use messages::metadata::{CreateBucket, WriteLease, WrittenRun};
use strongroom_metadata::command::{
    ClusterCommand, Command, Commit, CommittedLocation, Delete, GroupSummary, MakeBucket,
    NamespaceCommand, RaiseLevel,
};
use strongroom_metadata::disk_weights::DiskWeights;
use strongroom_metadata::feature_level::KNOWN;
use strongroom_metadata::racks::Racks;
use strongroom_metadata::tables::{CLUSTER_LEVEL, NAMESPACE_LEVEL};
use strongroom_metadata::{Reply, group_planner};
use types::Label;
use types::block::{SEAL_OVERHEAD, SEGMENT_BYTES};
use types::id::{
    BlobId, BucketId, GroupId, LeaseId, NodeId, RequestId, SessionId, TenantId, VersionId,
};
use types::name::{BucketName, ObjectKey};
use types::placement::{Disk, Epoch, GroupMember, Slot};
use types::profile::{DiskClass, Profile};
use types::size::ByteCount;

pub(crate) use memory_log::{Machine, MemoryLog, Outage};

/// A server that was started on a [`MemoryLog`].
pub(crate) trait OverMemoryLog {
    fn memory_log(&self) -> &MemoryLog;
}

impl OverMemoryLog for strongroom_metadata::MetadataServer {
    fn memory_log(&self) -> &MemoryLog {
        self.core.log_as().expect("its log is in memory")
    }
}

/// Makes rows as an old release did: lowers the level for `make`, and raises it again. No service on this thread runs
/// meanwhile.
pub(crate) fn at_old_level<T>(machine: &Machine, level: u32, make: impl FnOnce() -> T) -> T {
    machine.write(|txn| {
        CLUSTER_LEVEL.put(txn, &(), &level);
        NAMESPACE_LEVEL.put(txn, &(), &level);
    });
    let made = make();
    let raise = Command::Raise(RaiseLevel { level: KNOWN });
    assert_eq!(machine.apply(raise), Reply::Done);
    made
}

/// A machine with six disks, 4+2 groups on them, a session with a lease, and a bucket.
pub(crate) struct World {
    pub(crate) machine: Machine,
    pub(crate) session: SessionId,
    pub(crate) lease: WriteLease,
    pub(crate) bucket: BucketId,
    pub(crate) groups: Vec<GroupId>,
    pub(crate) sequence: u64,
    pub(crate) drawn: u64,
    pub(crate) used_chunks: u64,
}

pub(crate) fn profile() -> Profile {
    "4+2".parse().unwrap()
}

/// The groups on these disks, which are of one size and in no racks.
pub(crate) fn planned_groups(disks: &[Disk]) -> Vec<Vec<GroupMember>> {
    let (weights, racks) = (DiskWeights::default(), Racks::default());
    group_planner::plan_groups(disks, profile(), &weights, &racks).unwrap()
}

pub(crate) fn chunk_bytes() -> u64 {
    (profile().segments_per_chunk() * SEGMENT_BYTES) as u64
}

pub(crate) fn key(text: &str) -> ObjectKey {
    text.to_owned().try_into().unwrap()
}

pub(crate) fn bucket_name(text: &str) -> BucketName {
    text.to_owned().try_into().unwrap()
}

impl World {
    pub(crate) fn new() -> Self {
        let machine = Machine::raised();
        let kept = machine.namespace(NamespaceCommand::KeepUsage);
        assert_eq!(kept, Reply::Done);
        Self::over(machine)
    }

    /// A world from before usage was kept.
    pub(crate) fn older() -> Self {
        Self::over(Machine::raised())
    }

    /// A world at an earlier feature level, for tests of `apply`.
    pub(crate) fn of_level(level: u32) -> Self {
        Self::over(Machine::raised_to(level))
    }

    fn over(machine: Machine) -> Self {
        let groups = make_groups(&machine);
        let session = open_session(&machine);
        let mut world = Self {
            lease: open_lease(&machine, session),
            machine,
            session,
            bucket: BucketId::new(0),
            groups,
            sequence: 0,
            drawn: 0,
            used_chunks: 0,
        };
        world.bucket = world.make_bucket("bucket");
        world
    }

    pub(crate) fn request(&mut self) -> RequestId {
        self.sequence += 1;
        RequestId {
            session: self.session,
            sequence: self.sequence,
            answered_below: self.sequence,
        }
    }

    pub(crate) fn new_session(&mut self) {
        self.session = open_session(&self.machine);
        self.lease = open_lease(&self.machine, self.session);
        self.sequence = 0;
        self.used_chunks = 0;
    }

    pub(crate) fn reserve_bucket_id(&self) -> BucketId {
        match self.machine.namespace(NamespaceCommand::ReserveBucketId) {
            Reply::Ids { first, .. } => BucketId::new(first),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn try_to_make_bucket(&mut self, name: &str, bucket: BucketId) -> Reply {
        self.try_to_make_labelled(name, bucket, Label::default())
    }

    fn try_to_make_labelled(&mut self, name: &str, bucket: BucketId, label: Label) -> Reply {
        let make = MakeBucket {
            request: CreateBucket {
                request: self.request(),
                tenant: TenantId::new(1),
                owner: "steward".to_owned(),
                name: bucket_name(name),
                label,
                profile: None,
            },
            bucket,
            default_profile: profile(),
            kek_version: 1,
            locked: false,
        };
        self.machine.namespace(NamespaceCommand::MakeBucket(make))
    }

    pub(crate) fn make_bucket(&mut self, name: &str) -> BucketId {
        let bucket = self.reserve_bucket_id();
        let reply = self.try_to_make_bucket(name, bucket);
        assert!(matches!(reply, Reply::Bucket(_)), "{reply:?}");
        bucket
    }

    pub(crate) fn make_labelled(&mut self, name: &str, label: Label) -> BucketId {
        let bucket = self.reserve_bucket_id();
        let reply = self.try_to_make_labelled(name, bucket, label);
        assert!(matches!(reply, Reply::Bucket(_)), "{reply:?}");
        bucket
    }

    pub(crate) fn fresh_blob(&self) -> BlobId {
        let command = NamespaceCommand::ReserveBlobIds { count: 1 };
        match self.machine.namespace(command) {
            Reply::Ids { first, .. } => BlobId::new(first),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn fresh_version(&mut self) -> VersionId {
        self.drawn += 1;
        VersionId::new(u128::from(self.drawn).to_be_bytes())
    }

    /// A valid commit with `length` bytes inline.
    pub(crate) fn inline(&mut self, name: &str, length: u64) -> Commit {
        let sealed = vec![7; usize::try_from(length).unwrap() + SEAL_OVERHEAD];
        Commit {
            request: self.request(),
            bucket: self.bucket,
            key: key(name),
            version: self.fresh_version(),
            length: ByteCount::new(length),
            kek_version: 1,
            attributes: Bytes::from_static(b"sealed attributes"),
            blob: self.fresh_blob(),
            wrap: Bytes::from_static(b"wrap"),
            wrap_expires_ms: u64::MAX,
            place: CommittedLocation::Inline {
                sealed: sealed.into(),
            },
            tags: None,
            expected: None,
            lock: Default::default(),
            copied_from: None,
            fence: None,
            storage_class: Default::default(),
        }
    }

    /// A valid commit with `chunks` full chunks in the first group.
    pub(crate) fn chunked(&mut self, name: &str, chunks: u32) -> Commit {
        let mut commit = self.inline(name, 0);
        commit.length = ByteCount::new(u64::from(chunks) * chunk_bytes());
        let first_chunk = self.lease.first.plus(self.used_chunks);
        self.used_chunks += u64::from(chunks);
        let run = WrittenRun {
            lease: self.lease.id,
            group: self.groups[0],
            epoch: Epoch(1),
            first_chunk,
            chunks,
            first_index: 0,
            missing: Vec::new(),
        };
        commit.place = CommittedLocation::Runs {
            profile: profile(),
            runs: vec![run],
        };
        commit
    }

    pub(crate) fn commit(&self, commit: &Commit) -> Reply {
        let command = NamespaceCommand::Commit(commit.clone());
        self.machine.namespace(command)
    }

    pub(crate) fn delete(&mut self, name: &str) -> Reply {
        let delete = Delete {
            request: self.request(),
            bucket: self.bucket,
            key: key(name),
            expected: None,
        };
        self.machine
            .namespace(NamespaceCommand::DeleteObject(delete))
    }

    pub(crate) fn raise_epoch(&self, epoch: u64, slots: &[u8]) -> Reply {
        self.machine.namespace(NamespaceCommand::RaiseEpoch {
            group: self.groups[0],
            epoch: Epoch(epoch),
            slots: slots.iter().copied().map(Slot).collect(),
        })
    }
}

/// The only run of a commit.
pub(crate) fn run_of(commit: &mut Commit) -> &mut WrittenRun {
    match &mut commit.place {
        CommittedLocation::Runs { runs, .. } => &mut runs[0],
        other => panic!("{other:?}"),
    }
}

pub(crate) fn open_session(machine: &Machine) -> SessionId {
    let gateway = NodeId::new(1);
    match machine.namespace(NamespaceCommand::OpenSession { gateway }) {
        Reply::Session(session) => session.id,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn open_lease(machine: &Machine, session: SessionId) -> WriteLease {
    match machine.namespace(NamespaceCommand::OpenLease { session }) {
        Reply::Lease(lease) => lease,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn close_lease(machine: &Machine, session: SessionId, lease: LeaseId) -> Reply {
    machine.namespace(NamespaceCommand::CloseLease { session, lease })
}

/// Admits a server and six disks, and creates 4+2 groups on them.
fn make_groups(machine: &Machine) -> Vec<GroupId> {
    let Reply::Node(node) = machine.cluster(ClusterCommand::AdmitNode) else {
        panic!()
    };
    let mut disks = Vec::new();
    for _ in 0..6 {
        let Reply::Disk(id) = machine.cluster(ClusterCommand::ReserveDiskId) else {
            panic!()
        };
        let class = DiskClass::Flash;
        let disk = Disk { id, node, class };
        let admit = ClusterCommand::AdmitDisk { disk: disk.clone() };
        assert_eq!(machine.cluster(admit), Reply::Done);
        disks.push(disk);
    }
    let planned = planned_groups(&disks);
    let count = u32::try_from(planned.len()).unwrap();
    let reserve = ClusterCommand::ReserveGroupIds { count };
    let Reply::Ids { first, .. } = machine.cluster(reserve) else {
        panic!()
    };
    let groups: Vec<_> = (first..)
        .zip(planned)
        .map(|(id, members)| group_planner::group(GroupId::new(id), profile(), members))
        .collect();
    let create = ClusterCommand::CreateGroups {
        groups: groups.clone(),
        completes: Some(profile()),
    };
    assert_eq!(machine.cluster(create), Reply::Done);
    let learn = |group: &types::placement::Group| GroupSummary {
        group: group.id,
        epoch: group.epoch,
        profile: group.profile,
    };
    let learnt = NamespaceCommand::LearnGroups {
        groups: groups.iter().map(learn).collect(),
    };
    assert_eq!(machine.namespace(learnt), Reply::Done);
    groups.iter().map(|group| group.id).collect()
}
