//! The command that gives a bucket another label.

use messages::labels::Relabel;
use serde::{Deserialize, Serialize};

/// Gives a bucket another label, together with a new key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelabelBucket {
    /// The operator's number.
    pub by: u64,
    /// What the operator wants.
    pub change: Relabel,
    /// The version of the bucket's key that is used from now on. It is installed, and new.
    pub kek_version: u32,
}
