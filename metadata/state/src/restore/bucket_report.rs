//! What a restore tells the operator about the buckets that are not as in the backup.

use std::collections::BTreeSet;
use types::id::BucketId;
use types::name::BucketName;

/// A bucket that a restore has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredBucket {
    pub id: BucketId,
    /// Its name from now on.
    pub name: BucketName,
    /// Its name in the backup, if another bucket has that name at its label now.
    pub renamed_from: Option<BucketName>,
    /// What else the restore has done.
    pub changes: BTreeSet<BucketChange>,
    /// Why it is open to its owner alone. Empty: it is not.
    pub closed: BTreeSet<ClosedBecause>,
}

/// What a restore has done about a change after the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketChange {
    /// It has a higher label than in the backup.
    LabelRaised,
    /// Its label stays above the one that it had last, since the backup may have objects that were deleted before the
    /// label was lowered.
    LabelNotLowered,
    /// It has the settings that it had last.
    Settings,
    /// It has no lifecycle rules. The earlier ones were withdrawn, and the later ones may be why it is restored.
    LifecycleRemoved,
    /// It has the object lock, retentions and legal holds that it got since.
    Locks,
}

/// Why a bucket is open to its owner alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosedBecause {
    /// Nothing is known about the time after the backup.
    NothingKnown,
    /// It was closed in the backup or afterwards.
    NotReleased,
    /// It was deleted.
    Deleted,
    /// One of its data set versions was deleted.
    DatasetDeleted,
    /// Access control lists or tags of objects were changed.
    ObjectAccess,
    /// Objects were deleted or replaced, and it was shared differently after that.
    SharedAfterRemoval,
    /// A setting was changed, and its document is not known. The bucket no longer has that setting.
    SettingLost,
    /// Locks were changed, and are not known.
    LocksLost,
    /// Records were erased. The backup may have them, and lacks their marks.
    ErasureLost,
    /// No label covers both the one in the backup and the one that it had last.
    NoCommonLabel,
    /// It has another name, and no policy, since that named the bucket.
    Renamed,
}

impl RestoredBucket {
    pub(super) fn unchanged(id: BucketId, name: BucketName) -> Self {
        Self {
            id,
            name,
            renamed_from: None,
            changes: BTreeSet::new(),
            closed: BTreeSet::new(),
        }
    }
}
