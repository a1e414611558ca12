//! Why an operation failed, one enum per operation. The variant says who must act:
//!
//! ```text
//! SlowDown      nobody: the same request succeeds later
//! Unavailable   the operator: disks or servers are missing
//! Full          the operator: the disks have no room
//! Damaged       the operator: the stored bytes are not the written ones
//! Refused       the developers: the cluster rejects this gateway's request as wrong
//! all others    the caller
//! ```

use crate::budget::BudgetExhausted;
use messages::metadata::{ExceededQuota, MetadataError, ObjectVersion, WallTime};
use types::size::ByteCount;

/// What an operation had to wait for in vain. All of these causes pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SlowDownCause {
    /// The memory budget is used up.
    #[error(transparent)]
    Memory(#[from] BudgetExhausted),
    /// The metadata service does not answer, or refuses a session, lease or wrap that expired during the upload.
    #[error("metadata")]
    Metadata(#[source] MetadataError),
    /// No group stored a chunk on enough disks.
    #[error(
        "no group stored a chunk on {min_quorum} disks or more; the best had {durable} shards durable"
    )]
    Disks {
        /// How many shards were durable in the best group. Empty shards count.
        durable: usize,
        /// The minimum quorum: with fewer durable shards, nothing is acknowledged.
        min_quorum: usize,
    },
    /// This gateway is shutting down.
    #[error("this gateway is shutting down")]
    Stopping,
    /// The cluster has no open group for the bucket's profile.
    #[error("no open group has the profile {0}")]
    Groups(types::Profile),
}

impl SlowDownCause {
    /// Of two groups that did not store a chunk, keeps the one that lacked fewer shards.
    pub(crate) fn or_better(self, durable: usize, min_quorum: usize) -> Self {
        match self {
            Self::Disks {
                durable: most,
                min_quorum: needed,
            } if needed.saturating_sub(most) <= min_quorum.saturating_sub(durable) => self,
            _ => Self::Disks {
                durable,
                min_quorum,
            },
        }
    }
}

/// Why an object cannot be read or written with the keys at hand. Nobody but the caller can change that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyRefusal {
    /// The object needs the key of a customer, and none was sent.
    #[error("the object needs a key of the customer")]
    CustomerKeyMissing,
    /// Another key was sent than the one that the object needs.
    #[error("the object needs another key of the customer")]
    CustomerKeyWrong,
    /// A key was sent for an object that needs none.
    #[error("the object needs no key of the customer")]
    CustomerKeyNotNeeded,
    /// The bucket can use no named key with that name.
    #[error("no such named key")]
    NoNamedKey,
    #[error("the named key is disabled")]
    NamedKeyDisabled,
    /// The named key will be removed.
    #[error("the named key will be removed")]
    NamedKeyPendingRemoval,
}

/// Why an object, a part, a copy or tags were not stored. Nothing is visible then, except that after `OutcomeUnknown`
/// everything may be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PutError {
    /// Try again later.
    #[error("try again later")]
    SlowDown(#[from] SlowDownCause),
    /// The bucket is gone.
    #[error("no such bucket")]
    NoSuchBucket,
    /// The object to copy, to tag, or whose ETag has to match does not exist.
    #[error("no such object")]
    NoSuchObject,
    /// The version is a delete marker, and has no tags. If no version was named, the object is deleted.
    #[error("the version is a delete marker")]
    DeleteMarker {
        /// The marker.
        version: ObjectVersion,
        /// When it was created.
        modified: WallTime,
    },
    /// No version of the object has that name.
    #[error("no such version")]
    NoSuchVersion,
    /// The object's current version does not meet the condition.
    #[error("the object's current version does not meet the condition")]
    ConditionFailed,
    /// The upload never existed, was completed or aborted, or has expired.
    #[error("no such upload")]
    NoSuchUpload,
    /// A quota leaves no room. That does not change by itself.
    #[error("{0} is exceeded")]
    QuotaExceeded(ExceededQuota),
    /// Every group that was tried has too many full disks. That lasts until disks are added or objects are deleted.
    #[error("the disks are full")]
    Full,
    /// The storage class needs disks of this class, and no group has them.
    #[error("the cluster has no groups on {0} disks")]
    NoDisks(types::profile::DiskClass),
    /// A selected part was uploaded again, or is missing. List the parts again.
    #[error("a part was uploaded again or is missing; list the parts again")]
    PartChanged,
    /// The version to copy is no longer the current one. Look the object up again.
    #[error("the copied version is not the current one")]
    SourceChanged,
    /// The bytes may not be shared by reference. Read them, and put them as a new object.
    #[error("the bytes may not be shared by reference")]
    NotShareable,
    /// The client sent more or fewer bytes than it declared.
    #[error("{declared} bytes were declared, {received} came")]
    Length {
        /// As declared.
        declared: ByteCount,
        /// As counted. Counting stops as soon as there are too many.
        received: ByteCount,
    },
    /// A write was cancelled half-way. Its bytes are lost, and with them the upload.
    #[error("the upload was abandoned in the middle of a write")]
    Abandoned,
    /// The metadata service stopped answering during the commit. Either everything was committed or nothing; it is safe
    /// to repeat the request.
    #[error("whether the change was committed is unknown; it is safe to repeat it: {0}")]
    OutcomeUnknown(String),
    /// The cluster rejects the request as wrong.
    #[error("the commit was refused")]
    Refused(#[source] MetadataError),
}

/// Why an object, or its next bytes, could not be read. No wrong byte was returned before.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GetError {
    #[error("no such bucket")]
    NoSuchBucket,
    /// No such object. In the middle of a body: the version was replaced, and its bytes were reclaimed.
    #[error("no such object")]
    NoSuchObject,
    /// The version is a delete marker, and has no data. If no version was named, the object is deleted.
    #[error("the version is a delete marker")]
    DeleteMarker {
        /// The marker.
        version: ObjectVersion,
        /// When it was created.
        modified: WallTime,
    },
    /// No version of the object has that name.
    #[error("no such version")]
    NoSuchVersion,
    /// The object has no part with that number.
    #[error("the object has {parts} parts")]
    NoSuchPart {
        /// How many it has.
        parts: u32,
    },
    /// The upload never existed, was completed or aborted, or has expired.
    #[error("no such upload")]
    NoSuchUpload,
    /// The object needs another key.
    #[error(transparent)]
    Key(#[from] KeyRefusal),
    /// The range begins at or after the end of the object.
    #[error("the range lies outside the object's {length}")]
    RangeNotSatisfiable {
        /// The object's length.
        length: ByteCount,
    },
    /// Try again later.
    #[error("try again later")]
    SlowDown(#[from] SlowDownCause),
    /// Too few shards of a chunk can be read. The bytes are not lost: they can be read again when the disks are back.
    #[error("{available} shards of a chunk can be read, but {needed} are needed")]
    Unavailable {
        /// How many can be read.
        available: usize,
        /// k.
        needed: usize,
    },
    /// Neither the stored segment nor the one rebuilt from other disks can be decrypted.
    #[error("segment {segment} of a blob does not open")]
    Damaged {
        /// Counted from the blob's first segment.
        segment: u64,
    },
    /// The cluster rejects the request as wrong, or its answer contradicts itself.
    #[error("the lookup failed")]
    Refused(#[source] MetadataError),
}

/// Why an object was not deleted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DeleteError {
    #[error("no such bucket")]
    NoSuchBucket,
    /// The condition requires a version, and there is none.
    #[error("no such object")]
    NoSuchObject,
    /// The object's current version does not meet the condition.
    #[error("the object's current version does not meet the condition")]
    ConditionFailed,
    /// The bucket keeps versions, or kept some. Nothing was deleted. Look the bucket up again, and delete a version.
    #[error("the bucket keeps versions now")]
    VersioningChanged,
    /// Try again later. The object may be deleted by then.
    #[error("try again later")]
    SlowDown(#[from] SlowDownCause),
    /// The cluster rejects the request as wrong.
    #[error("the deletion was refused")]
    Refused(#[source] MetadataError),
}

/// Why a bucket was not listed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ListError {
    #[error("no such bucket")]
    NoSuchBucket,
    /// Try again later.
    #[error("try again later")]
    SlowDown(#[from] SlowDownCause),
    /// The cluster rejects the request as wrong.
    #[error("the listing was refused")]
    Refused(#[source] MetadataError),
}

/// Why a bucket was not created, found, tagged or deleted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BucketError {
    #[error("no such bucket")]
    NoSuchBucket,
    /// The name is taken.
    #[error("the bucket exists, owned by {owner}")]
    Exists {
        /// The id of its owner.
        owner: String,
    },
    /// The bucket holds objects.
    #[error("the bucket is not empty")]
    NotEmpty,
    /// Try again later. The change may have been made by then.
    #[error("try again later")]
    SlowDown(#[from] SlowDownCause),
    /// The cluster rejects the request as wrong.
    #[error("the request was refused")]
    Refused(#[source] MetadataError),
}

/// Whether the same request succeeds later: the service does not answer, or this gateway's session, lease or wrap has
/// expired.
fn is_transient(error: &MetadataError) -> bool {
    matches!(
        error,
        MetadataError::Unavailable(_)
            | MetadataError::SessionExpired
            | MetadataError::LeaseInvalid
            | MetadataError::WrapInvalid
            | MetadataError::TooFewRemain
            | MetadataError::ClockContradicted
    )
}

impl From<MetadataError> for PutError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::NoSuchBucket => Self::NoSuchBucket,
            MetadataError::NoSuchObject => Self::NoSuchObject,
            MetadataError::DeleteMarker { version, modified } => {
                Self::DeleteMarker { version, modified }
            }
            MetadataError::NoSuchVersion => Self::NoSuchVersion,
            MetadataError::ConditionFailed => Self::ConditionFailed,
            MetadataError::NoSuchUpload => Self::NoSuchUpload,
            MetadataError::QuotaExceeded(exceeded) => Self::QuotaExceeded(exceeded),
            MetadataError::PartChanged => Self::PartChanged,
            MetadataError::SourceChanged => Self::SourceChanged,
            MetadataError::NotShareable => Self::NotShareable,
            error if is_transient(&error) => Self::SlowDown(SlowDownCause::Metadata(error)),
            error => Self::Refused(error),
        }
    }
}

impl From<MetadataError> for GetError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::NoSuchBucket => Self::NoSuchBucket,
            MetadataError::NoSuchObject => Self::NoSuchObject,
            MetadataError::DeleteMarker { version, modified } => {
                Self::DeleteMarker { version, modified }
            }
            MetadataError::NoSuchVersion => Self::NoSuchVersion,
            MetadataError::NoSuchPart { parts } => Self::NoSuchPart { parts },
            MetadataError::NoSuchUpload => Self::NoSuchUpload,
            MetadataError::RangeNotSatisfiable { length } => Self::RangeNotSatisfiable {
                length: ByteCount::new(length),
            },
            error if is_transient(&error) => Self::SlowDown(SlowDownCause::Metadata(error)),
            error => Self::Refused(error),
        }
    }
}

impl From<MetadataError> for DeleteError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::NoSuchBucket => Self::NoSuchBucket,
            MetadataError::NoSuchObject => Self::NoSuchObject,
            MetadataError::ConditionFailed => Self::ConditionFailed,
            MetadataError::VersioningChanged => Self::VersioningChanged,
            error if is_transient(&error) => Self::SlowDown(SlowDownCause::Metadata(error)),
            error => Self::Refused(error),
        }
    }
}

impl From<MetadataError> for ListError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::NoSuchBucket => Self::NoSuchBucket,
            error if is_transient(&error) => Self::SlowDown(SlowDownCause::Metadata(error)),
            error => Self::Refused(error),
        }
    }
}

impl From<MetadataError> for BucketError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::NoSuchBucket => Self::NoSuchBucket,
            MetadataError::BucketExists { owner } => Self::Exists { owner },
            MetadataError::BucketNotEmpty => Self::NotEmpty,
            error if is_transient(&error) => Self::SlowDown(SlowDownCause::Metadata(error)),
            error => Self::Refused(error),
        }
    }
}

impl From<BudgetExhausted> for PutError {
    fn from(exhausted: BudgetExhausted) -> Self {
        Self::SlowDown(SlowDownCause::Memory(exhausted))
    }
}

impl From<BudgetExhausted> for GetError {
    fn from(exhausted: BudgetExhausted) -> Self {
        Self::SlowDown(SlowDownCause::Memory(exhausted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The client hears whether a new attempt can succeed. One of these cases is a run whose slots were closed before
    /// its commit (docs/design/placement.md, "Refused commits").
    #[test]
    fn passing_errors_ask_for_another_attempt() {
        for passing in [
            MetadataError::Unavailable("no leader".into()),
            MetadataError::SessionExpired,
            MetadataError::LeaseInvalid,
            MetadataError::WrapInvalid,
            MetadataError::TooFewRemain,
            MetadataError::ClockContradicted,
        ] {
            let expected = PutError::SlowDown(SlowDownCause::Metadata(passing.clone()));
            assert_eq!(PutError::from(passing), expected);
        }
        for lasting in [
            MetadataError::RunOverlaps,
            MetadataError::VersionExists,
            MetadataError::RowDamaged,
        ] {
            let expected = PutError::Refused(lasting.clone());
            assert_eq!(PutError::from(lasting), expected);
        }
    }
}
