//! Rows about disks that are away, and about maintenance.

use serde::{Deserialize, Serialize};
use types::wire::healing::MaintenanceScope;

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
