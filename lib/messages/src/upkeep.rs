//! Repairs, moves and deletes: the tasks that storage servers get from the metadata service, and what they report to
//! it.
//!
//! A task concerns one slot of one run. It may be handed out and executed twice. It contains the group's epoch in which
//! it was decided, and is refused if the group has changed since (docs/design/placement.md, "Epochs and fencing").
//! Nothing here contains names of objects or keys.

use super::checkup::Checkup;
use super::healing::{DiskProgress, HealingStatus, RepairOrders};
use super::recovery::RecoveryStatus;
use super::redundancy::{DiskContent, DiskLoss};
use super::scrub::ScrubNews;
use super::service::service;
use super::trouble::{DiskWriteTime, Vitals};
use super::upkeep_news::{SlotSizes, UpkeepNews};
use crate::sites::SitesHealth;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use types::id::{ChunkId, DiskId, GroupId, NodeId};
use types::placement::{Disk, Epoch, GroupTable, Slot};
use types::profile::Profile;
use types::shard::ShardKey;
use types::size::ByteCount;

/// The most tasks in one answer, and the most reports in one request.
pub const MAX_TASKS: u32 = 256;
/// The most runs in one [`ChunkCoverage`].
pub const MAX_COVERED_RUNS: u32 = 1024;

/// Who has access to the cluster, encrypted for metadata servers. Storage servers keep a copy for them, and cannot read
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedAccess {
    /// The version. It differs whenever access was granted or withdrawn since.
    pub version: u64,
    /// The encrypted list.
    pub sealed: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunSlot {
    pub group: GroupId,
    pub first_chunk: ChunkId,
    pub slot: Slot,
}

/// A task to remove shards of a deleted blob from a disk. Shards that the disk does not have count as removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteTask {
    pub at: RunSlot,
    /// The number of chunks in the run.
    pub chunks: u32,
    /// The group's epoch in which this was decided. The disk refuses the task if it took over the slot later.
    pub epoch: Epoch,
}

/// A task to check the shards of a run on a disk, and to rebuild those that are missing or damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairTask {
    pub at: RunSlot,
    /// The number of chunks in the run.
    pub chunks: u32,
    /// The profile of its chunks.
    pub profile: Profile,
    /// The group's epoch in which this was decided. The report contains it.
    pub epoch: Epoch,
    /// Whether its chunks may have no shard to spare.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_urgent: bool,
}

/// A report that every shard of a run is intact and durable on the slot's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompletedRepair {
    pub at: RunSlot,
    /// The epoch of the task. The report is refused if the slot was closed or moved since.
    pub epoch: Epoch,
}

/// A task to take over a slot: the disk copies the slot's shards, and keeps them until the task is withdrawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveTask {
    pub group: GroupId,
    pub slot: Slot,
    /// The epoch in which the group was closed for the move. The report contains it.
    pub epoch: Epoch,
}

/// A storage server's report on a readable disk. The leader keeps it in memory, and distributes slots by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCapacityReport {
    pub disk: DiskId,
    /// Its capacity in bytes, including used ones. `None` if it accepts no writes.
    pub capacity: Option<ByteCount>,
    /// For how many seconds it has accepted no writes, or failed repeatedly. `None` if it is sound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_seconds: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<DiskContent>,
    /// Whether it has no room for more shards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// For how long it has been open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_seconds: Option<u64>,
}

/// Consecutive chunk ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChunkRange {
    pub first: ChunkId,
    pub last: ChunkId,
}

/// Which chunk ids of a group are in use. Leases are read no later than runs, so that no chunk id is missing from both
/// while it is committed (docs/design/repair.md, "Orphans").
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkCoverage {
    /// The group's epoch.
    pub epoch: Epoch,
    /// Runs that end at or after the requested chunk, in order. Deleted ones are included. At most
    /// [`MAX_COVERED_RUNS`].
    pub runs: Vec<CoveredRun>,
    /// The last chunk that this answer covers. `None` if it covers all.
    pub up_to: Option<ChunkId>,
    /// Leased ranges of chunk ids. Chunks in them may still be committed.
    pub leased: Vec<ChunkRange>,
    /// The first chunk id that was never leased. A shard with this id or a higher one is damaged, and not an orphan.
    pub unissued: ChunkId,
}

impl ChunkCoverage {
    /// Whether all chunk ids count as leased, because no data is deleted since a restore.
    pub fn deletions_held(&self) -> bool {
        let mut leased = self.leased.iter();
        leased.any(|range| range.last == ChunkId::new(u64::MAX))
    }
}

/// A run of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveredRun {
    pub chunks: ChunkRange,
    /// The number of segments in its last chunk. The other chunks are full. A short chunk has empty data shards, which
    /// are on no disk. An even chunk counts one for each data shard with bytes, which leaves the same shards empty.
    pub last_segments: u32,
    /// Whether its blob is deleted and disks have delete tasks for it. Its shards may be gone.
    pub condemned: bool,
    /// Whether its blob is deleted, so that its shards are not repaired any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dead: bool,
    /// Slots in which shards of it are known to be missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Slot>,
}

/// How safe the data is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHealth {
    /// How many further disks may fail while all data remains readable. A negative number says how many shards some run
    /// lacks. `None` while no shard is stored.
    pub tolerates: Option<i32>,
    /// The same for racks. `None` while no rack is named or no shard is stored, and up to version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub racks: Option<super::redundancy::RackTolerance>,
    /// Whether objects are stored though no shard is: small ones lie in the metadata.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_small_objects: bool,
    /// The remaining repairs, for each disk that lacks shards.
    pub repairs: Vec<RepairBacklog>,
    /// The repairs are too many to count in time. `tolerates` and `repairs` follow from the last count, and decide nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recounting: bool,
    /// How many delete tasks remain.
    pub deletes: u64,
    /// Deleted blobs that are not reclaimed yet, usually because the reclaim delay is not over.
    pub waiting: u64,
    /// Present while the oldest of them is overdue. It assumes that all of them are due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaiming: Option<super::usage::WalkProgress>,
    /// Whether the metadata could be restored. `None` from servers that write no backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub sites: SitesHealth,
    /// The profile of new buckets, if the cluster has that setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<types::Profile>,
    /// The profile of new data on each class of disks that has groups, flash first. Empty without groups on spinning
    /// disks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub class_profiles: Vec<Profile>,
    /// `None` while no disk is away, nothing is moved or repaired, and operators have set nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healing: Option<HealingStatus>,
    /// Each disk that the caller has named as unavailable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<DiskLoss>,
    /// Voters and readers among the metadata servers that do not answer the leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_members: Vec<NodeId>,
    /// Metadata servers whose rows have outgrown their engine, or are not verified yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub row_caches: Vec<(NodeId, super::row_cache::RowCacheState)>,
}

/// The remaining repairs of one disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairBacklog {
    pub disk: DiskId,
    /// Repair tasks.
    pub runs: u64,
    /// Shards in them.
    pub shards: u64,
}

service! {
    /// Gives tasks to storage servers, and receives their reports. Also admits disks.
    pub trait UpkeepService at "/upkeep/" in upkeep_calls {
        /// The group table, unless its version is still `known`.
        #[call(ReadOnly, by: Metadata | Gateway | Storage, audit: Routine, scope: none)]
        fn table(known: u64) -> Option<GroupTable>;
        /// The changes of the group table since version `known`, and whether tasks wait.
        #[call(ReadOnly, by: Metadata | Gateway | Storage, audit: Routine, scope: none)]
        fn news(known: u64) -> UpkeepNews;
        /// Reports the sizes of slots that have changed, for at most [`MAX_TASKS`] disks. To be repeated from time to
        /// time, also without any. When the answer changes, the leader has forgotten all earlier reports.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_slot_sizes(disks))]
        fn note_slot_sizes(disks: Vec<SlotSizes>) -> u64;
        /// The delete tasks of a disk that follow the task `after`, group by group. At most [`MAX_TASKS`].
        #[call(ReadOnly, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn deletes(disk: DiskId, after: Option<RunSlot>) -> Vec<DeleteTask>;
        /// Reports that these shards were removed durably. A report may be repeated.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn deleted(disk: DiskId, done: Vec<RunSlot>) -> ();
        /// The repair tasks of a disk after `after`, in order. At most [`MAX_TASKS`].
        // Not `ReadOnly`, like `health`: only the leader has counted the tasks.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn repairs(disk: DiskId, after: Option<RunSlot>) -> Vec<RepairTask>;
        /// Reports completed repairs. If a report is refused, the task is handed out again.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn repaired(disk: DiskId, done: Vec<CompletedRepair>) -> ();
        /// The slots that a disk should take over, the most urgent first, if it has `room` for that many more. It then calls
        /// [`Self::covered`] to get their runs; runs that are committed later are recorded as missing on it. A disk
        /// must call this from time to time. Otherwise it gets no slots, and its unfinished moves are withdrawn.
        // Not `ReadOnly`: the leader remembers this, `moved` and `note_disks` in memory.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn moves(disk: DiskId, room: u32) -> Vec<MoveTask>;
        /// Reports that all shards of a slot are intact and durable on the disk. The disk then gets the slot, unless
        /// the move was withdrawn meanwhile. To be repeated until the group table shows the result.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn moved(disk: DiskId, done: MoveTask) -> ();
        /// Reports the capacity of a node's disks, and which accept no writes. To be repeated from time to time. At
        /// most [`MAX_TASKS`] reports.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_reports(notes))]
        fn note_disks(notes: Vec<DiskCapacityReport>) -> ();
        /// Reports what moves and repairs do on a node's disks, and returns how they should go on. To be repeated from
        /// time to time. At most [`MAX_TASKS`] reports.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_progress(disks))]
        fn note_progress(disks: Vec<DiskProgress>) -> RepairOrders;
        /// Reports shards that are missing or damaged on a disk, so that their runs become repair tasks. Shards of
        /// deleted runs and of slots that the disk does not have are ignored. At most [`MAX_TASKS`].
        ///
        /// A disk must wait for the answer to a report of a repair before it reports the same shard as bad, and the
        /// other way round. If the task exists already, this report changes nothing, and an older report of a repair
        /// that arrives later would end the task.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn report_bad(disk: DiskId, shards: Vec<ShardKey>) -> ();
        /// Which chunk ids of a group are in use, from `from` on. Linearizable.
        #[call(ReadOnly, by: Metadata | Storage, audit: Routine, scope: none)]
        fn covered(group: GroupId, from: ChunkId) -> ChunkCoverage;
        /// How safe the data is while these disks are unavailable. In a large cluster the answer may be some seconds
        /// old.
        #[call(Idempotent, by: Metadata | Gateway | Storage, audit: Routine, scope: none)]
        fn health(away: Vec<DiskId>) -> ClusterHealth;
        /// Has every gateway write and read, unless it did within `max_age_ms`, and asks every metadata server how far it
        /// is. Takes up to three seconds.
        #[call(Idempotent, by: Metadata | Gateway | Storage, audit: Routine, scope: none)]
        fn checkup(max_age_ms: u64) -> Checkup;
        /// Reports what a storage server notices in its own work. To be repeated every few seconds.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_id(server))]
        fn note_vitals(server: NodeId, vitals: Vitals, disks: Vec<DiskWriteTime>) -> ();
        /// Reports what the scrub of a disk has found, for the log of events.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn note_scrub(disk: DiskId, news: ScrubNews) -> ();
        /// Allocates an id for a disk. It is written on the disk before the disk is admitted.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: none)]
        fn reserve_disk_id() -> DiskId;
        /// Admits a disk with the id that is written on it. Groups that are created later may use it. A second call
        /// changes nothing.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_new_disk(disk))]
        fn admit_disk(disk: Disk) -> ();
        /// Admits a disk as the replacement of a lost one. It gets the slots of the lost disk, and all their shards
        /// become repair tasks. If the call fails, it has to be repeated with the same disks.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: replaceable(lost, new))]
        fn replace_disk(lost: DiskId, new: Disk) -> ();
        /// The cluster's setting `admit_empty_disks`.
        #[call(ReadOnly, by: Metadata | Storage, audit: Routine, scope: none)]
        fn admits_empty_disks() -> bool;
        /// Reports that a storage server has admitted a disk without an operator, perhaps in the place of another one.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: own_disk(disk))]
        fn note_found_disk(disk: DiskId, replaced: Option<DiskId>) -> ();
        /// The replacement of a lost disk. It may not have all slots yet.
        #[call(ReadOnly, by: Metadata | Storage, audit: Routine, scope: instead own_successor)]
        fn successor(lost: DiskId) -> Option<DiskId>;
        /// Who has access to the cluster, to be stored beside the group table, unless its version is still `known`.
        // Not `ReadOnly`: the versions of each leader are its own.
        #[call(Idempotent, by: Metadata | Storage, audit: Routine, scope: none)]
        fn access(known: Option<u64>) -> Option<SealedAccess>;
    }
}
