//! What the planners of moves know about a cluster.

use crate::placement::disk_weights::DiskWeights;
use crate::placement::racks::Racks;
use std::collections::{BTreeMap, BTreeSet};
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Group};

/// Disks and groups as they are, and where slots should go.
#[derive(Clone, Copy, Debug)]
pub struct SlotLayout<'a> {
    /// All admitted disks.
    pub disks: &'a [Disk],
    /// Disks that may get slots.
    pub takers: &'a BTreeSet<DiskId>,
    /// Disks that have to give up all slots.
    pub drained: &'a BTreeSet<DiskId>,
    /// Disks that should not hold more for their size than others of their class.
    pub balanced: &'a BTreeSet<DiskId>,
    pub weights: &'a DiskWeights,
    /// The racks of the servers.
    pub racks: &'a Racks,
    /// All groups, by id.
    pub groups: &'a BTreeMap<GroupId, Group>,
}
