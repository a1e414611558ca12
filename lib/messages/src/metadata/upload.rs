//! Multipart uploads.
//!
//! The id of an upload is also the id of the version that it becomes. So the data key of a part is wrapped only once,
//! and completing an upload neither moves data nor wraps keys. Parts are ordinary blobs.

use super::{CopySource, ObjectLock, Tags, WallTime, WriteCondition, WrittenLocation};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};
use types::id::{BlobId, BucketId, RequestId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;

/// Begins an upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateUpload {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The id of the upload. The gateway chooses it at random.
    pub upload: VersionId,
    /// The user who begins it.
    pub owner: String,
    /// Content headers and user metadata of the object. There is no ETag yet.
    pub attributes: Attributes,
    /// The checksum that every part must have, and how the parts' checksums become the object's.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// The object's tags.
    pub tags: Tags,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: ObjectLock,
}

/// An unfinished upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    pub id: VersionId,
    pub key: ObjectKey,
    /// When it began.
    pub initiated: WallTime,
    /// Who began it.
    pub owner: String,
    /// As it was created.
    pub attributes: Attributes,
    /// As it was created.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
}

/// Makes a blob a part of an upload. It replaces an earlier part with its number.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitPart {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub upload: VersionId,
    /// 1 to 10 000.
    pub number: u32,
    /// The part's ETag, without quotes: the hex MD5 of its bytes.
    pub etag: String,
    /// Checksums over its bytes.
    pub checksums: Vec<Checksum>,
    /// The blob that was issued.
    pub blob: BlobId,
    /// Its wrap, as issued.
    pub wrap: Bytes,
    /// The `expires_ms` that the wrap was issued with.
    pub wrap_expires_ms: u64,
    /// Plaintext length.
    pub length: ByteCount,
    /// Where its bytes are.
    pub place: WrittenLocation,
    /// The version whose bytes were read for it, if it is a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopySource>,
}

/// ETags are stored encrypted, so they are never printed by accident.
impl fmt::Debug for CommitPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommitPart")
            .field("request", &self.request)
            .field("upload", &self.upload)
            .field("number", &self.number)
            .field("blob", &self.blob)
            .field("length", &self.length)
            .finish_non_exhaustive()
    }
}

/// Lists the parts of an upload, or of the object that it has become.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListParts {
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The upload, or the current version of the object. Otherwise the answer is `NoSuchUpload`.
    pub upload: VersionId,
    /// Only parts with a higher number.
    pub after: u32,
    /// The most parts. 0 to 10 000.
    pub limit: u32,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadedPart {
    pub number: u32,
    pub length: ByteCount,
    /// When it was committed.
    pub modified: WallTime,
    /// Its ETag, without quotes.
    pub etag: String,
    pub checksums: Vec<Checksum>,
    /// The revision in which it was committed. A part that is uploaded again gets another one.
    pub born: u64,
}

/// ETags are stored encrypted, so they are never printed by accident.
impl fmt::Debug for UploadedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Part")
            .field("number", &self.number)
            .field("length", &self.length)
            .field("born", &self.born)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartPage {
    /// The upload. `None` if it has become an object.
    pub upload: Option<Upload>,
    /// In the order of their numbers. For an object, only the parts that it consists of.
    pub parts: Vec<UploadedPart>,
    /// Whether there are more.
    pub truncated: bool,
}

/// Makes an object of the parts of an upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompleteUpload {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub upload: VersionId,
    /// The parts of the object, in ascending order of their numbers. 1 to 10 000. All others are deleted.
    pub parts: Vec<SelectedPart>,
    /// The attributes of the upload, with ETag and checksums.
    pub attributes: Attributes,
    /// The condition that the replaced version must meet.
    pub condition: WriteCondition,
}

/// A part as the gateway has listed it. `PartChanged` if it was uploaded again since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelectedPart {
    pub number: u32,
    /// Its revision.
    pub born: u64,
}

/// Aborts an upload, and deletes its parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortUpload {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub upload: VersionId,
}

/// Lists the unfinished uploads of a bucket, in the order of their keys, and for one key in the order in which they
/// began.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListUploads {
    pub bucket: BucketId,
    /// Only keys that begin with this.
    pub prefix: String,
    /// As in [`super::ListObjects`].
    pub delimiter: Option<String>,
    /// Only uploads after all those of this key, or after this common prefix.
    pub after: Option<String>,
    /// With `after`: also the uploads of that key that come after this one.
    pub after_upload: Option<VersionId>,
    /// With `after_upload`: the [`UploadPage::position`] of the page that it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_position: Option<Bytes>,
    /// The most entries. 0 to 1000.
    pub limit: u32,
}

/// Beginnings of keys are never printed, like keys.
impl fmt::Debug for ListUploads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListUploads")
            .field("bucket", &self.bucket)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

/// One entry of a listing of uploads.
#[allow(clippy::large_enum_variant, reason = "nearly all entries are uploads")]
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadEntry {
    Upload(Upload),
    /// All keys that begin with this.
    CommonPrefix(String),
}

/// Beginnings of keys are never printed, like keys.
impl fmt::Debug for UploadEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upload(upload) => write!(f, "Upload({})", upload.id),
            Self::CommonPrefix(_) => f.write_str("CommonPrefix(..)"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadPage {
    /// In order.
    pub entries: Vec<UploadEntry>,
    /// Whether there are more.
    pub truncated: bool,
    /// If an upload ends a truncated page: its sealed position. The next page begins there even if the upload is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Bytes>,
}
