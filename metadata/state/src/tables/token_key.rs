//! Keys that seal the tokens of sessions.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A token key. The row's key is the version of the ring key that was in use when it was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenKeyRow {
    /// The key, sealed under a ring key.
    pub secret: Bytes,
    /// How many restores the cluster had gone through when it was made.
    pub incarnation: u8,
    /// Cluster time at which the last of its sessions is over. `None`: there is no later key yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_ms: Option<u64>,
}

impl TokenKeyRow {
    /// Stands where policies have the id of their holder, when a key is sealed.
    pub const OWNER: &str = "token key";
}
