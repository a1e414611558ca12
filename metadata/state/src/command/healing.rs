//! Commands about healing, and about the pace of moves and repairs.

use crate::tables::Interruption;
use messages::checkup::Part;
use messages::healing::MaintenanceScope;
use serde::{Deserialize, Serialize};
use types::{ByteCount, DiskId};

/// Needs level 8. Times are cluster time as the proposer has read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HealingCommand {
    /// Records that the leader no longer hears from at most [`crate::apply::MAX_ABSENCES`] disks.
    Away {
        disks: Vec<DiskId>,
        now_ms: u64,
    },
    /// Forgets the absence of as many disks: they are back, or were removed.
    Back {
        disks: Vec<DiskId>,
    },
    /// Begins a maintenance, or changes its end. It ends now if `until_ms` is not in the future.
    Maintenance {
        scope: MaintenanceScope,
        now_ms: u64,
        until_ms: u64,
    },
    Pause {
        paused: bool,
    },
    /// Sets or removes the most bytes that moves and repairs write to one disk in a second.
    Limit {
        limit: Option<ByteCount>,
    },
    /// Forgets the histories of some parts, and adds to those of others: at most [`crate::apply::MAX_ABSENCES`] in all.
    /// Needs level 9.
    Interruptions {
        forgotten: Vec<Part>,
        ended: Vec<(Part, Interruption)>,
    },
}
