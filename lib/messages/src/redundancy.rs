//! What disks hold, what is lost with those that are away, and what that means for the data.
//!
//! [`ClusterHealth::redundancy`] is the one judgement of the data. The status, the console, the metrics and the log of
//! events all show its result.

use super::upkeep::ClusterHealth;
use serde::{Deserialize, Serialize};
use types::id::DiskId;
use types::size::ByteCount;

/// The live shards of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskContent {
    pub shards: u64,
    pub bytes: ByteCount,
}

impl DiskContent {
    /// The content of two disks.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            shards: self.shards.saturating_add(other.shards),
            bytes: ByteCount::new(self.bytes.get().saturating_add(other.bytes.get())),
        }
    }
}

/// A disk that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLoss {
    pub disk: DiskId,
    /// The slots that it still has. Without a slot, no data depends on it.
    pub slots: u64,
    /// What these slots held when it last reported. Shards that were written since are repair tasks. `None`: no disk has
    /// reported its content.
    pub content: Option<DiskContent>,
}

/// What the loss of whole racks would do. A server without a named rack counts as a rack of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RackTolerance {
    /// How many further racks may fail while all data remains readable, and the metadata servers keep their quorum.
    pub spare: u32,
    /// Whether some data cannot be read without one rack, although the cluster has enough racks to avoid that.
    pub is_crowded: bool,
}

/// How much of the data's redundancy is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redundancy {
    /// No shard is missing, and every slot is on a disk that can be read.
    Full,
    /// Something is missing. This many more disks may fail; `None` while nothing is stored.
    Reduced(Option<u32>),
    /// All data can be read, but no further disk may fail.
    Exhausted,
    /// Some objects cannot be read until at least this many disks are back.
    Unreadable(u32),
}

impl ClusterHealth {
    /// Judges the data. `away` are the disks that this health was asked for.
    pub fn redundancy(&self, away: &[DiskId]) -> Redundancy {
        let is_reduced = self.repair_shards() > 0 || away.iter().any(|disk| self.needs(*disk));
        match self.tolerates {
            Some(lacking @ ..0) => Redundancy::Unreadable(lacking.unsigned_abs()),
            Some(0) => Redundancy::Exhausted,
            spare if is_reduced => Redundancy::Reduced(spare.map(i32::unsigned_abs)),
            _ => Redundancy::Full,
        }
    }

    /// Whether a disk that is away has slots. A disk that is not listed counts as having some.
    pub fn needs(&self, disk: DiskId) -> bool {
        let listed = self.away.iter().find(|away| away.disk == disk);
        listed.is_none_or(|away| away.slots > 0)
    }

    /// The shards in all repair tasks.
    pub fn repair_shards(&self) -> u64 {
        self.repairs.iter().map(|backlog| backlog.shards).sum()
    }

    /// What is out of reach on these disks. `None` if that is unknown for one of them.
    pub fn content_of(&self, disks: &[DiskId]) -> Option<DiskContent> {
        disks.iter().try_fold(DiskContent::default(), |sum, disk| {
            let away = self.away.iter().find(|away| away.disk == *disk)?;
            Some(sum.plus(away.content?))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::upkeep::RepairBacklog;

    /// Redundancy is full only if nothing is missing, however many disks may still fail.
    #[test]
    fn anything_missing_reduces_redundancy() {
        let disk = DiskId::new(4);
        // Slots of the disk, if the answer lists it; whether it is away; shards to repair; spare disks.
        for (slots, is_away, shards, tolerates, expected) in [
            (None, false, 0, Some(2), Redundancy::Full),
            (None, false, 0, None, Redundancy::Full),
            (Some(0), true, 0, Some(2), Redundancy::Full),
            (Some(9), true, 0, Some(2), Redundancy::Reduced(Some(2))),
            (None, true, 0, Some(1), Redundancy::Reduced(Some(1))),
            (Some(9), true, 0, None, Redundancy::Reduced(None)),
            (None, false, 1, Some(1), Redundancy::Reduced(Some(1))),
            (Some(9), true, 0, Some(0), Redundancy::Exhausted),
            (Some(9), true, 0, Some(-2), Redundancy::Unreadable(2)),
        ] {
            let content = None;
            let listed = slots.map(|slots| DiskLoss {
                disk,
                slots,
                content,
            });
            let runs = shards;
            let health = ClusterHealth {
                tolerates,
                repairs: vec![RepairBacklog { disk, runs, shards }],
                away: listed.into_iter().collect(),
                ..ClusterHealth::default()
            };
            let away = Vec::from_iter(is_away.then_some(disk));
            assert_eq!(health.redundancy(&away), expected, "{health:?}");
        }
    }
}
