//! Rows about disks that are away, and about maintenance.

use super::{ReadKey, TableKey};
use messages::checkup::Part;
use messages::healing::MaintenanceScope;
use serde::{Deserialize, Serialize};
use types::id::{DiskId, NodeId};

/// A disk that the leader does not hear from. The row lets a new leader go on counting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbsenceRow {
    /// Cluster time at which the leader noticed it, which is after the disk went away.
    pub since_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceRow {
    pub scope: MaintenanceScope,
    /// Cluster time at which it ends.
    pub until_ms: u64,
}

/// The history of a part has at most so many interruptions. Each further one replaces the oldest.
pub const KEPT_INTERRUPTIONS: usize = 128;

/// A time for which a part was away, in cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interruption {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl TableKey for Part {
    fn write(&self, out: &mut Vec<u8>) {
        let (kind, id) = match self {
            Self::Disk(disk) => (1, disk.get()),
            Self::Server(node) => (2, node.get()),
        };
        out.push(kind);
        id.write(out);
    }
}

impl ReadKey for Part {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        match bytes.split_off_first()? {
            1 => DiskId::read(bytes).map(Self::Disk),
            2 => NodeId::read(bytes).map(Self::Server),
            _ => None,
        }
    }
}
