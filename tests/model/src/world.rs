//! The state: everything that metadata, gateways and disks remember, and all messages.
//!
//! It consists of fixed arrays of bytes. So a state is copied and hashed in a hundred nanoseconds, and equal worlds
//! have equal bytes. Codes with k = 1 are sufficient: each shard is then the whole chunk, and what a wrong delete loses
//! does not depend on k.
//!
//! Messages are never removed. A write or delete that was sent once may arrive at any later time, any number of times,
//! or never. So the state only records what was sent, and the search covers every delay, loss, duplicate and
//! reordering.

use crate::scene::Scene;

/// Index of a group, a slot, a disk, a chunk id or an upload in the arrays of the world.
pub type Index = u8;

/// The epoch of a group. The first is 1.
pub type Epoch = u8;

/// A set of slots, uploads or epochs, with a bit for each.
pub type Bits = u8;

/// Number of shards that a read needs (k).
pub const NEEDED: usize = 1;
/// With fewer intact shards than this, one more lost disk loses the chunk (k + 1).
pub const SAFE: usize = 2;

pub(crate) const GROUPS: usize = 2;
pub(crate) const SLOTS: usize = 3;
pub(crate) const DISKS: usize = 5;
pub(crate) const CHUNKS: usize = 3;
pub(crate) const UPLOADS: usize = 3;
pub(crate) const LEASES: usize = 2;

/// The record of a disk under one shard key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Record {
    /// No record.
    #[default]
    None,
    /// The right shard.
    Good,
    /// Another upload's shard under the same chunk id.
    Foreign,
    /// A damaged copy.
    Torn,
}

/// The state of a write lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Lease {
    /// Not issued yet. Nobody knows its ids.
    #[default]
    Unissued,
    /// Issued to its gateway.
    Live,
    Expired,
}

/// The progress of an upload, and then of its blob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Phase {
    /// Not started.
    #[default]
    Unused,
    /// Its shards are being written.
    Writing,
    /// Its commit was refused.
    Refused,
    /// Committed, with references.
    Live,
    /// Without references.
    Dead,
    /// Disks were told to delete it.
    Gone,
}

/// An upload of one chunk, and its blob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Upload {
    /// The progress.
    pub phase: Phase,
    /// The acknowledged epoch in its commit.
    pub epoch: Epoch,
    /// The group's epoch when its shards were last sent.
    pub sent: Epoch,
    /// For each slot, the disk to which the shard was last sent.
    pub targets: [Index; SLOTS],
    /// Slots that have acknowledged their shard.
    pub acks: Bits,
    /// Slots that are recorded as missing, each with a repair task.
    pub missing: Bits,
    /// Number of references to the blob.
    pub refs: u8,
    /// Whether the object was copied.
    pub shared: bool,
    /// For each slot, the epoch of a pending repair report. 0 means none.
    pub reports: [Epoch; SLOTS],
    /// Slots with a damaged shard that is not reported yet.
    pub rotten: Bits,
}

/// A placement group in the cluster's tables and in the namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Group {
    /// In the cluster's tables: the current epoch.
    pub epoch: Epoch,
    /// In the cluster's tables: the disk of each slot.
    pub members: [Index; SLOTS],
    /// In the cluster's tables: whether new runs may begin here.
    pub open: bool,
    /// In the namespace (`group_epochs`): the epoch in which each slot was last closed.
    pub closed: [Epoch; SLOTS],
}

/// The state of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Disk {
    pub records: [[Record; SLOTS]; CHUNKS],
    /// For each group and slot, the epoch in which this disk last joined it. 0 means never.
    pub joined: [[Epoch; SLOTS]; GROUPS],
    /// For each chunk and slot, the epochs of all deletes that were sent here.
    pub deletes: [[Bits; SLOTS]; CHUNKS],
}

/// The current move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Move {
    pub group: Index,
    pub slot: Index,
    /// Its disk when the move began.
    pub source: Index,
    /// The new disk.
    pub target: Index,
    /// The group's epoch when the move began. The swap expects it.
    pub epoch: Epoch,
    /// Whether the namespace knows that the group is closed.
    pub raised: bool,
    /// Uploads to be copied, after they were listed.
    pub listed: Option<Bits>,
    /// Uploads whose copy counts as verified.
    pub verified: Bits,
    /// Whether the swap is committed.
    pub swapped: bool,
    /// Whether the source was told to delete too early.
    pub told: bool,
}

/// A swap in the log that is not applied yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Swap {
    pub group: Index,
    pub slot: Index,
    /// The new disk.
    pub target: Index,
    /// The epoch that it expects.
    pub expects: Epoch,
}

/// A slot of a lost disk that another disk takes over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Replacement {
    /// The lost disk.
    pub lost: Index,
    /// The new disk.
    pub new: Index,
    /// The current walk over the group's runs.
    pub walk: Option<Walk>,
}

/// A walk over the runs of a group, in the order of their chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Walk {
    /// The group's epoch in the cluster's tables when the walk began. The swap expects it.
    pub expects: Epoch,
    /// The next chunk.
    pub next: Index,
}

/// A disk has found a chunk whole without the shard that it has kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Checked {
    pub disk: Index,
    /// The group's epoch at that time.
    pub epoch: Epoch,
}

/// The current round of the orphan collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Sweep {
    /// No round.
    #[default]
    Idle,
    /// A disk has reported its inventory.
    Inventoried {
        disk: Index,
        /// Its slots, for each chunk.
        held: [Bits; CHUNKS],
        /// With the wrong order: chunks without a run, which were read before the leases.
        bare: Option<Bits>,
    },
    /// A disk has decided itself which shards are orphans, and deletes them next.
    Judged {
        disk: Index,
        /// The slots that it will delete, for each chunk.
        doomed: [Bits; CHUNKS],
        /// The groups' epochs when it read the metadata.
        epochs: [Epoch; GROUPS],
    },
    /// With the wrong order: the metadata was read before any inventory.
    ReadFirst {
        /// Chunks without a run and without a live lease.
        free: Bits,
        /// For each chunk, the slots whose disk had the shard.
        kept: [Bits; CHUNKS],
        /// The groups' epochs at that time.
        epochs: [Epoch; GROUPS],
        /// The groups' disks at that time.
        members: [[Index; SLOTS]; GROUPS],
    },
}

/// One state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct World {
    /// For each gateway.
    pub leases: [Lease; LEASES],
    /// All uploads.
    pub uploads: [Upload; UPLOADS],
    /// All groups.
    pub groups: [Group; GROUPS],
    /// All disks.
    pub disks: [Disk; DISKS],
    /// The current move.
    pub task: Option<Move>,
    /// Number of moves that may still begin.
    pub moves: u8,
    /// The swap that is in the log.
    pub swap: Option<Swap>,
    /// The current round of the orphan collection.
    pub sweep: Sweep,
    /// Number of rounds that may still begin.
    pub sweeps: u8,
    /// The upload that a reader has looked up and still reads.
    pub reading: Option<Index>,
    /// Number of reads that may still begin.
    pub reads: u8,
    /// For each replaceable slot of the scene, the replacement once it has begun.
    pub replacements: [Option<Replacement>; 2],
    /// Disks that have failed.
    pub failed: Bits,
    /// Number of failed disks and damaged shards.
    pub faults: u8,
    /// Disks that do not answer, but keep their records.
    pub away: Bits,
    /// How often a disk may still go away.
    pub outages: u8,
    pub checked: Option<Checked>,
}

impl World {
    /// Empty disks, no leases, and every slot joined in epoch 1.
    pub fn new(scene: &Scene) -> World {
        let mut disks = [Disk::default(); DISKS];
        let mut groups = [Group::default(); GROUPS];
        for (g, group) in groups.iter_mut().enumerate() {
            *group = Group {
                epoch: 1,
                members: scene.members[g],
                open: true,
                closed: [0; SLOTS],
            };
            for (slot, &member) in group.members[..usize::from(scene.slots)].iter().enumerate() {
                disks[usize::from(member)].joined[g][slot] = 1;
            }
        }
        World {
            leases: [Lease::Unissued; LEASES],
            uploads: [Upload::default(); UPLOADS],
            groups,
            disks,
            task: None,
            moves: scene.moves,
            swap: None,
            sweep: Sweep::Idle,
            sweeps: scene.sweeps,
            reading: None,
            reads: scene.reads,
            replacements: [None; 2],
            failed: 0,
            faults: 0,
            away: 0,
            outages: scene.outages,
            checked: None,
        }
    }
}

/// The set with this element.
pub fn bit(index: Index) -> Bits {
    1 << index
}

/// Whether a set contains an element.
pub fn has(set: Bits, index: Index) -> bool {
    set & bit(index) != 0
}
