//! Rows that tell a restore what has changed in a bucket since its backup.

use super::LockRow;
use serde::{Deserialize, Serialize};
use types::Label;
use types::codec::is_default;
use types::id::{BucketId, VersionId};

/// What has happened to a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketChangesRow {
    /// The changes that a restore cannot repeat.
    #[serde(default, skip_serializing_if = "is_default")]
    pub marks: ChangeMarks,
    /// The last revision that deleted or replaced an object.
    #[serde(default, skip_serializing_if = "is_default")]
    pub removed: u64,
    /// Only for a deleted bucket that was ever relabelled: the label that it had last.
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_label: Option<Label>,
}

/// Revisions of changes that a restore cannot repeat. 0: there was none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMarks {
    /// The last change of an object's access control list or tags.
    #[serde(default, skip_serializing_if = "is_default")]
    pub object_access: u64,
    /// The last object that was deleted or replaced before the last change of how the bucket is shared. Whoever has
    /// gained access by that change must not read the object when it comes back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub removed_before_sharing: u64,
    /// The last change of a lock that table `lock changes` no longer has.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forgotten_lock: u64,
    /// The last mark of an erased record. An earlier backup lacks the mark, and may have the record.
    #[serde(default, skip_serializing_if = "is_default")]
    pub erasure: u64,
}

impl ChangeMarks {
    /// The later revision of each kind.
    pub(crate) fn latest(self, other: Self) -> Self {
        Self {
            object_access: self.object_access.max(other.object_access),
            removed_before_sharing: (self.removed_before_sharing).max(other.removed_before_sharing),
            forgotten_lock: self.forgotten_lock.max(other.forgotten_lock),
            erasure: self.erasure.max(other.erasure),
        }
    }
}

/// A change of a version's lock. It has no name of an object, so it may outlast the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockChangeRow {
    /// The revision that made it.
    pub revision: u64,
    pub bucket: BucketId,
    pub version: VersionId,
    /// The lock afterwards.
    pub lock: LockRow,
}
