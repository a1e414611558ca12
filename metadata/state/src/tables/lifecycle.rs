//! How far the lifecycle rules of a bucket are carried out.

use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};
use types::codec;
use types::name::ObjectKey;

/// A bucket with lifecycle rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecycleRow {
    /// The last walk over the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub walk: Option<LifecycleWalk>,
    /// When a walk last came to the end, for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<WallTime>,
    /// How many objects, versions, delete markers and uploads were removed or hidden since the bucket has rules.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub removed: u64,
    /// Bytes of the objects and versions that were deleted for good.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub bytes: u64,
    /// The date of cluster time 0, by the clock when the rules were set. From feature level 10 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<WallTime>,
}

/// A walk over the bucket, which finds what has expired.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecycleWalk {
    /// The day for which it was begun, counted by the leader's wall clock since 1970.
    pub day: u64,
    /// Cluster time at its beginning.
    pub began_ms: u64,
    /// Where it goes on.
    pub next: LifecyclePosition,
    /// From feature level 8 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<WalkCounts>,
}

/// For the progress of a walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalkCounts {
    /// Versions, delete markers and uploads that it has read.
    pub read: u64,
    /// Versions and delete markers at its beginning.
    pub all: u64,
}

/// Where a walk goes on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LifecyclePosition {
    /// At the bucket's uploads, which come first.
    Uploads,
    /// At the first version.
    Versions,
    /// At the versions of this key, or after it.
    Key(ObjectKey),
    /// All that has expired is removed, and transitions are left. They may wait for days, so no name is stored: a new
    /// leader looks at all versions again.
    Transitions,
    /// It is finished.
    End,
}

/// Never prints a name.
impl std::fmt::Debug for LifecycleWalk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LifecycleWalk")
            .field("day", &self.day)
            .field("began_ms", &self.began_ms)
            .field("ended", &(self.next == LifecyclePosition::End))
            .finish_non_exhaustive()
    }
}
