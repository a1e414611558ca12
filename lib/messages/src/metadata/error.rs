//! Why a call to the metadata service failed.

use crate::policies::PolicyRefusal;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Why a request had no effect. All errors except `Unavailable` are final: the same request gets the same error again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MetadataError {
    /// There is no leader or no quorum, or the server shuts down or is too slow. A write may have taken effect or not.
    /// The request may be sent again with the same number.
    #[error("the metadata service is unavailable: {0}")]
    Unavailable(String),
    /// The bucket does not exist.
    #[error("no such bucket")]
    NoSuchBucket,
    /// The name is taken.
    #[error("the bucket exists, owned by {owner}")]
    BucketExists {
        /// The id of its owner.
        owner: String,
    },
    /// The bucket holds objects.
    #[error("the bucket is not empty")]
    BucketNotEmpty,
    /// The object does not exist.
    #[error("no such object")]
    NoSuchObject,
    /// The version is a delete marker. If no version was named, the object is deleted.
    #[error("the version is a delete marker")]
    DeleteMarker {
        /// The marker.
        version: super::ObjectVersion,
        /// When it was created.
        modified: super::WallTime,
    },
    /// No version of the object has that name.
    #[error("no such version")]
    NoSuchVersion,
    /// The bucket keeps versions since the request was prepared. Look the bucket up again.
    #[error("the bucket keeps versions now")]
    VersioningChanged,
    /// The bucket is not as the request's [`BucketFence`](super::BucketFence) says. The audit has no record of the
    /// request. Look the bucket up, and decide again.
    #[error("the bucket has changed since the gateway saw it")]
    BucketChanged,
    /// The range begins at or after the end of the object.
    #[error("the range lies outside the object's {length} bytes")]
    RangeNotSatisfiable {
        /// The object's length.
        length: u64,
    },
    /// The object's current version does not meet the condition of the write.
    #[error("the object's current version does not meet the condition")]
    ConditionFailed,
    /// The upload never existed, was completed or aborted, or has expired.
    #[error("no such upload")]
    NoSuchUpload,
    /// The object has no part with that number.
    #[error("the object has {parts} parts")]
    NoSuchPart {
        /// How many it has.
        parts: u32,
    },
    /// A part was uploaded again, or is missing. List the parts again.
    #[error("a part was uploaded again or is missing; list the parts again")]
    PartChanged,
    /// The bucket does not have the version to copy any more. Look the object up again.
    #[error("the copied version is not the current one")]
    SourceChanged,
    /// The bytes may not be shared by reference. Read them and write them again.
    #[error("the bytes may not be shared by reference")]
    NotShareable,
    /// A quota leaves no room. Delete something, or raise the quota.
    #[error("{0} is exceeded")]
    QuotaExceeded(ExceededQuota),
    /// The tenant has no users, buckets or quota.
    #[error("no such tenant")]
    NoSuchTenant,
    /// The session has expired. Open another one. Chunks that were written in it but not committed are lost.
    #[error("the session has expired")]
    SessionExpired,
    /// The lease has ended, belongs to another gateway, or does not cover the run.
    #[error("the write lease does not cover the run")]
    LeaseInvalid,
    /// Chunk ids of the run are already committed.
    #[error("the run overlaps one that is committed")]
    RunOverlaps,
    /// Too many slots were closed or moved since the run was acknowledged. Nothing was committed. Upload the object
    /// again.
    #[error("too few of the run's shards are where they were acknowledged")]
    TooFewRemain,
    /// The wrap of the data key has expired, was issued for something else, or uses a retired key.
    #[error("the data key's wrap is not valid any more")]
    WrapInvalid,
    /// The version id is in use.
    #[error("the version id is in use")]
    VersionExists,
    /// The user name is taken.
    #[error("the user exists")]
    UserExists,
    #[error("no such user")]
    NoSuchUser,
    /// The user has access keys, or owns buckets.
    #[error("the user has access keys, or owns buckets")]
    UserInUse,
    /// The id of the access key is or was in use.
    #[error("the access key's id is in use, or was")]
    KeyExists,
    /// No such access key.
    #[error("no such access key")]
    NoSuchKey,
    /// The name of the named key is or was in use.
    #[error("the named key exists, or a removed one had its name")]
    NamedKeyExists,
    #[error("no such named key")]
    NoSuchNamedKey,
    /// The token was used by another server, was removed, or has expired.
    #[error("the token is not valid: it was used, was withdrawn, or has expired; ask for another")]
    TokenInvalid,
    /// No server has this id, or it was removed from the cluster.
    #[error("no such server")]
    NoSuchServer,
    /// An operator's request was refused, because it is not safe or not possible now.
    #[error("refused: {0}")]
    MembersUnchanged(String),
    /// A change of the disks was refused, because it would not be safe now.
    #[error("the disks are left as they are: {0}")]
    DisksUnchanged(String),
    /// A change of cluster time was refused.
    #[error("cluster time is left as it is: {0}")]
    TimeUnchanged(String),
    /// The request is not well-formed. This is a fault of the caller's software.
    #[error("malformed request: {0}")]
    Malformed(String),
    /// The server runs a build that does not know the call. It did nothing.
    #[error("the metadata server is of an older build, which does not know this call")]
    NoSuchCall,
    /// A stored row cannot be decrypted, because it was damaged or forged. Nothing of it is returned.
    #[error("a stored row does not open")]
    RowDamaged,
    /// The request needs this feature level, and the cluster has a lower one.
    #[error("the cluster has not reached feature level {0}: `strongroom metadata raise`")]
    LevelTooLow(u32),
    /// Two operators have to approve this first. The text says how.
    #[error("{0}")]
    NotApproved(String),
    /// The bucket has no object lock, so its versions cannot be locked.
    #[error("the bucket has no object lock")]
    BucketNotLockable,
    /// Object lock and versions belong together: the one cannot be enabled without the other, nor the other suspended.
    #[error("a bucket with an object lock keeps versions")]
    LockNeedsVersions,
    /// The version is retained or held. It stays, and its retention can only be extended.
    #[error("the version is locked")]
    VersionLocked,
    /// The clock of the leader contradicts those of the other metadata servers, so it cannot convert a date. Another
    /// server leads soon, or its clock is corrected.
    #[error(
        "the leader's clock shows another time than those of the other metadata servers, so no date can be set now"
    )]
    ClockContradicted,
    /// The bucket has versions of data sets, which need it.
    #[error("the bucket has versions of data sets: remove them first")]
    BucketHasDatasets,
    /// A bucket has as many data set versions as it may.
    #[error("the bucket has {0} versions of data sets, and cannot have more: remove some first")]
    TooManyDatasets(u32),
    /// Only versions of data sets may have such a name, and the version must not make it too long.
    #[error("names that end with --v and a number are those of versions of data sets")]
    NameReserved,
    /// A change of groups or policies was refused.
    #[error(transparent)]
    PolicyRefused(PolicyRefusal),
    /// A step of a transfer or an erasure was refused, or a write to a mirror. The text says why, and what to do.
    #[error("{0}")]
    TransferRefused(String),
    /// The requested bytes were erased by the destruction with this number.
    #[error("it was erased by destruction {0}")]
    Erased(u64),
    /// Nobody was signed in with a directory.
    #[error(transparent)]
    SignInRefused(crate::sign_in::SignInRefusal),
    /// The proof of this `DIRECTORY:PERSON` was right, and no rule fits. The name is for the audit alone.
    #[error("{}", crate::sign_in::SignInRefusal::NoRule)]
    NoRuleFor(String),
    /// The new object matches the mark of an erased record.
    #[error("it matches a record that destruction {} has erased", .0.destruction)]
    RecordErased(super::MarkMatch),
}

/// The quota that would be exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExceededQuota {
    BucketBytes,
    BucketObjects,
    TenantBytes,
    TenantObjects,
}

impl fmt::Display for ExceededQuota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BucketBytes => "the bucket's quota of bytes",
            Self::BucketObjects => "the bucket's quota of objects",
            Self::TenantBytes => "the tenant's quota of bytes",
            Self::TenantObjects => "the tenant's quota of objects",
        })
    }
}
