//! Deletes and locks in buckets that keep versions.

use super::ExpectedVersion;
use messages::metadata::{LockChange, ObjectVersion};
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BucketId, RequestId, VersionId};
use types::name::ObjectKey;

/// Deletes a version, or hides the object behind a delete marker. Deleting a version that does not exist succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteVersion {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The version. `None`: a delete marker becomes the current version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<ObjectVersion>,
    /// The id of the delete marker, which was never used before.
    pub marker: VersionId,
    /// The version that the key must show. `None`: any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub expected: Option<ExpectedVersion>,
    /// Whether it deletes a version that is retained in governance mode.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub bypass: bool,
}

/// Changes the lock of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetObjectLock {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub version: VersionId,
    /// The change, as the request asks for it.
    pub change: LockChange,
    /// The [running time](crate::tables::ClockRow::running_ms) at which a new retention ends. The proposer has
    /// converted its date.
    pub until_ms: u64,
    /// Whether a retention in governance mode may be shortened or removed.
    pub bypass: bool,
}
