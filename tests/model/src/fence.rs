//! The rules that protect the data path ("fences"). A test can remove each of them.
//!
//! `tests/it/data_path.rs` lists them with what happens without each. The model only asks [`Fences::hold`] and does
//! not know otherwise that rules can be missing.

/// A rule that prevents a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Fence {
    /// A commit needs enough durable shards.
    AckRule,
    /// A commit records its missing shards, with their repair tasks.
    ShortIsRecorded,
    /// A commit contains the epoch in which its shards were acknowledged. `apply` records the shards in all slots that
    /// were closed since as missing.
    CommitCarriesEpoch,
    /// If the shards were sent in several epochs, the commit contains the lowest one.
    LeastEpochCounts,
    /// Closing a group raises its epoch in the namespace, where commits see it.
    CloseRaisesNamespace,
    /// The runs to be moved are listed after that.
    ListAfterRaise,
    /// `apply` refuses a run if fewer than k slots would hold it.
    EnoughRemain,
    /// A repair report contains its epoch, and is refused if the slot was closed since.
    ReportCarriesEpoch,
    /// A storage server refuses a different record under an existing shard key.
    NodeWritesOnce,
    /// `apply` accepts a run only while its lease is live.
    LeaseLive,
    /// The lease must belong to the gateway that proposes the commit.
    LeaseOwned,
    /// The lease must contain the chunk ids of the run.
    RunInsideLease,
    /// `apply` refuses a run that overlaps another run of its group.
    RunsDisjoint,
    /// This includes reclaimed runs, as long as their lease lives.
    RunsOutliveReclaim,
    /// A reference count never rises from zero.
    RefsNeverRise,
    /// Disks are told to delete only what is committed as dead.
    DeadBeforeTold,
    /// They are told only after no read can still use an earlier lookup.
    ReclaimDelay,
    /// Dead runs are moved, too, until they are reclaimed.
    DeadStillMoves,
    /// A delete names its disk. Other disks ignore it.
    DeleteNamesDisk,
    /// A delete names its slot. It removes no shard of another slot.
    DeleteNamesSlot,
    /// A storage server refuses a delete that is older than its joining of the slot.
    DeleteAfterJoining,
    /// A storage server joins a slot before it gets the first copy, with the epoch that the move will commit. Joining
    /// after the commit is too late.
    JoinBeforeCopy,
    /// A shard without a run is an orphan only after its lease has expired.
    OrphanLeaseExpired,
    /// The metadata is read after the disk's inventory.
    OrphanReadAfterInventory,
    /// The leases are read no later than the runs.
    LeaseReadBeforeRuns,
    /// A shard whose id was never issued is not an orphan. It is reported as damage.
    UnissuedSpared,
    /// A shard that a move left behind is deleted only after the new disk has verified its copy.
    LeftoverVerified,
    /// A copy is verified before the slot changes disks.
    CopyVerified,
    /// Changing the disk of a slot is a compare-and-set.
    SwapCompares,
    /// It expects the epoch in which its own move closed the group.
    SwapExpectsItsClose,
    /// Giving up a move raises the epoch of the group.
    GiveUpRaisesEpoch,
    /// The source deletes its shards only after that change is committed.
    DeleteAfterSwap,
    /// The slot of a lost disk is closed in the namespace before the runs of its group are listed.
    LossClosesFirst,
    /// Every run is recorded as missing in the slot of a lost disk before another disk takes the slot.
    LossRecordsFirst,
    /// That is a compare-and-set on the epoch of the group when the listing began.
    LossSwapCompares,
    /// A repair task contains the epoch of the group table. The namespace may have a newer one.
    TaskNamesTableEpoch,
    /// The reports of a disk about one shard arrive in order.
    ReportsInOrder,
    /// A slot stays with a disk that is away while one of its runs cannot be rebuilt.
    HealingRebuildsAll,
    /// A disk that has lost its slot deletes a shard only after all disks of the group have answered with theirs.
    ReturnedDiskAsks,
    /// It does not if the group has changed since, or the slot is moving back.
    DiscardNamesEpoch,
}

/// The rules that apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fences {
    removed: u64,
}

impl Fences {
    /// All rules.
    pub const ALL: Fences = Fences { removed: 0 };

    /// All rules except these.
    pub fn without(removed: &[Fence]) -> Fences {
        Fences {
            removed: removed.iter().fold(0, |bits, fence| bits | fence.bit()),
        }
    }

    /// Whether a rule applies.
    pub fn hold(self, fence: Fence) -> bool {
        self.removed & fence.bit() == 0
    }
}

impl Fence {
    /// All rules, in the order in which the design lists them.
    pub const ALL: [Fence; 40] = [
        Fence::AckRule,
        Fence::ShortIsRecorded,
        Fence::CommitCarriesEpoch,
        Fence::LeastEpochCounts,
        Fence::CloseRaisesNamespace,
        Fence::ListAfterRaise,
        Fence::EnoughRemain,
        Fence::ReportCarriesEpoch,
        Fence::NodeWritesOnce,
        Fence::LeaseLive,
        Fence::LeaseOwned,
        Fence::RunInsideLease,
        Fence::RunsDisjoint,
        Fence::RunsOutliveReclaim,
        Fence::RefsNeverRise,
        Fence::DeadBeforeTold,
        Fence::ReclaimDelay,
        Fence::DeadStillMoves,
        Fence::DeleteNamesDisk,
        Fence::DeleteNamesSlot,
        Fence::DeleteAfterJoining,
        Fence::JoinBeforeCopy,
        Fence::OrphanLeaseExpired,
        Fence::OrphanReadAfterInventory,
        Fence::LeaseReadBeforeRuns,
        Fence::UnissuedSpared,
        Fence::LeftoverVerified,
        Fence::CopyVerified,
        Fence::SwapCompares,
        Fence::SwapExpectsItsClose,
        Fence::GiveUpRaisesEpoch,
        Fence::DeleteAfterSwap,
        Fence::LossClosesFirst,
        Fence::LossRecordsFirst,
        Fence::LossSwapCompares,
        Fence::TaskNamesTableEpoch,
        Fence::ReportsInOrder,
        Fence::HealingRebuildsAll,
        Fence::ReturnedDiskAsks,
        Fence::DiscardNamesEpoch,
    ];

    const fn bit(self) -> u64 {
        1 << self as u8
    }
}
