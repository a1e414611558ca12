//! "May I stop these servers now?": the question and the answer of [`AdminService::may_stop`](super::AdminService).

use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{DiskId, NodeId};
use types::profile::Profile;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopQuestion {
    pub servers: Vec<NodeId>,
    /// Disks that cannot be read, or may lack shards. The caller has just looked; the leader would notice later.
    pub unreadable: Vec<DiskId>,
    /// Disks that can be read, but take no shards.
    pub unwritable: Vec<DiskId>,
    /// Whether other servers and racks that are in maintenance count as stopped, though they may still run.
    pub counts_maintenance: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopAnswer {
    /// Empty if the servers may stop.
    pub obstacles: Vec<StopObstacle>,
    /// How many more disks could fail afterwards. `None` while no shard is stored.
    pub tolerates: Option<i32>,
    /// The other servers that were counted as stopped, because they are in maintenance.
    pub in_maintenance: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopObstacle {
    pub harm: StopHarm,
    /// The cluster cannot do without this one server even if all else is sound. So waiting would not help.
    pub unavoidable: bool,
}

/// What clients would notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopHarm {
    /// Some objects would lack so many shards to be read.
    Unreadable {
        lacking: u32,
    },
    UploadsRefused {
        profile: Profile,
    },
    NoQuorum {
        left: u32,
        needed: u32,
    },
    NoGateway,
}

impl fmt::Display for StopHarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable { lacking } => {
                write!(
                    f,
                    "some objects could not be read: the disks would be {lacking} too few"
                )
            }
            Self::UploadsRefused { profile } => {
                write!(
                    f,
                    "uploads at {profile} would be refused: no group would have enough disks"
                )
            }
            Self::NoQuorum { left, needed } => write!(
                f,
                "all requests would fail: {left} metadata servers would be sound, and a quorum is {needed}"
            ),
            Self::NoGateway => f.write_str("no working gateway would be left"),
        }
    }
}
