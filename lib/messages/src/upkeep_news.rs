//! What a storage server asks for every second, and the sizes of slots that it reports.

use serde::{Deserialize, Serialize};
use types::id::{DiskId, GroupId};
use types::placement::TableUpdate;
use types::size::ByteCount;

/// The most slots in one [`SlotSizes`]. A disk has about a hundred for each profile.
pub const MAX_SLOT_SIZES: usize = 4096;

/// What a server has to know to keep up with the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpkeepNews {
    /// `None` if the caller has the newest group table.
    pub table: Option<TableUpdate>,
    pub waiting: WaitingTasks,
}

/// Which kinds of tasks any disk of the cluster may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingTasks {
    pub deletes: bool,
    pub repairs: bool,
}

/// The bytes in the slots of a disk, when it was last compared with the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotSizes {
    pub disk: DiskId,
    /// Empty slots are left out.
    pub slots: Vec<(GroupId, ByteCount)>,
}
