//! Commands of multipart uploads.

use super::{CommittedLocation, CopiedVersion, ExpectedVersion, SealedTags};
use crate::tables::LockRow;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use types::ObjectKey;
use types::StorageClass;
use types::codec;
use types::id::{BlobId, BucketId, RequestId, VersionId};
use types::size::ByteCount;

/// Begins a multipart upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateUpload {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The id of the upload, never used before by an upload or a version.
    pub upload: VersionId,
    /// The version of the bucket's key under which everything here is sealed.
    pub kek_version: u32,
    /// Owner, attributes and choice of checksum, sealed for this bucket, key and upload.
    pub sealed: Bytes,
    /// The future object's tags, if any.
    pub tags: Option<SealedTags>,
    /// The future object's lock, as far as the request names one.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub lock: LockRow,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub storage_class: StorageClass,
}

/// Makes a blob a part of an upload. It replaces the part with the same number, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitPart {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub upload: VersionId,
    /// The part's number, from 1.
    pub number: u32,
    /// Plaintext length of the part.
    pub length: ByteCount,
    /// The version of the bucket's key that `sealed` and `wrap` are sealed under.
    pub kek_version: u32,
    /// ETag and checksums, sealed for this bucket, key, upload and number.
    pub sealed: Bytes,
    /// The blob with the part's bytes.
    pub blob: BlobId,
    /// The blob's data key, wrapped for this reference.
    pub wrap: Bytes,
    /// Cluster time from which on the wrap that the gateway showed is refused.
    pub wrap_expires_ms: u64,
    /// Where the blob's bytes are stored.
    pub place: CommittedLocation,
    /// The version whose bytes were read for it, if it is a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopiedVersion>,
}

/// Makes an object of an upload's parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompleteUpload {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub upload: VersionId,
    /// The version of the bucket's key that seals `attributes` and makes `macs`.
    pub kek_version: u32,
    /// `types::Attributes`, sealed for this bucket, key and version.
    pub attributes: Bytes,
    /// Number and revision of each part, by rising number. Pairs without field names, so that 10 000 of them fit into a
    /// command.
    pub parts: Vec<(u32, u64)>,
    /// The MAC of each manifest row. The proposer draws up the same rows from the same parts.
    pub macs: Vec<Bytes>,
    /// The version that it must replace. `None`: any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub expected: Option<ExpectedVersion>,
}
