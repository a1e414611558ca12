//! How far the rows of a bucket are sealed under its current key.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The last walk over a bucket's rows since its key was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealWalkRow {
    /// The current version of the key.
    pub kek_version: u32,
    /// The first walk is 1.
    pub pass: u32,
    /// Where it goes on. `None`: it has ended. That names an object, so it is sealed under the current key, which a
    /// destruction replaces.
    pub position: Option<Bytes>,
    /// Versions and delete markers that it has passed.
    pub versions: u64,
    /// Rows that it has found under an old key.
    pub stale: u64,
    /// Those of them that do not open.
    pub unreadable: u64,
    /// Cluster time at its beginning.
    pub began_ms: u64,
    /// Cluster time at which it had come so far.
    pub at_ms: u64,
}
