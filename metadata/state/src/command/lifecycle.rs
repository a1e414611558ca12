//! What the leader removes or moves by the lifecycle rules of a bucket.

use crate::tables::LifecycleWalk;
use serde::{Deserialize, Serialize};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::{Profile, StorageClass};

/// Removes what has expired. Each version is named, so what was replaced or deleted meanwhile is left out, as is what is
/// locked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expire {
    pub bucket: BucketId,
    /// The revision of the rules. With other rules by now, nothing changes.
    pub rules: u64,
    /// What has expired, at most [`crate::apply::MAX_EXPIRED`].
    pub expired: Vec<ExpiredVersion>,
    /// How far the walk is after this.
    pub walk: LifecycleWalk,
}

/// Something that has expired.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredVersion {
    pub key: ObjectKey,
    /// The version or upload.
    pub version: VersionId,
    /// What it was when it was found. If it is something else by now, it stays.
    pub kind: ExpiredKind,
    /// The digest of its tags as they are stored, if they were decisive. With other tags by now, it stays.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
    pub tags: Option<[u8; 32]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpiredKind {
    /// The current version. It is deleted, or hidden if its bucket keeps versions.
    Current {
        /// The id of the delete marker that hides it, which was never used before.
        marker: VersionId,
    },
    /// An old version or delete marker. It is deleted for good.
    Old,
    /// A delete marker that hides nothing. It is removed.
    LoneMarker,
    /// An upload under way. It is aborted.
    Upload,
    /// A version that gets another storage class. Needs level 8.
    Transition {
        /// Whether it is an old version.
        old: bool,
        to: StorageClass,
        /// For its data, if that is not on spinning disks yet.
        profile: Profile,
    },
}

/// Never prints a name.
impl std::fmt::Debug for ExpiredVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ExpiredVersion({:?})", self.kind)
    }
}
