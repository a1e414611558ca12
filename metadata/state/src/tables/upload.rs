//! Rows of multipart uploads, and of objects with several pieces.
//!
//! ```text
//! upload --parts arrive, in any order--> completed: the part rows stay, head and manifest are written
//!    |                                      `-- replaced or deleted --> swept, after a while
//!    `-- aborted, expired, or its bucket deleted ---------------------> swept
//! ```
//!
//! A part row has the upload's id, which becomes the id of the object version. So completing an upload rewrites no part
//! row. A manifest row contains exactly what its MAC covers (`seal::manifest`), and nothing in it is secret. Names and
//! what an ETag is made of are sealed.

use super::{LockRow, decode_object_key};
use bytes::Bytes;
use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};
use types::StorageClass;
use types::id::{BlobId, BucketId, VersionId};
use types::name::ObjectKey;
use types::size::{ByteCount, ByteOffset};

/// A multipart upload under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadRow {
    pub upload: VersionId,
    /// When it began. Lifecycle rules count the following midnight from it.
    pub initiated: WallTime,
    /// Cluster time at which it began, in milliseconds.
    pub began_ms: u64,
    /// Owner, attributes and choice of checksum, sealed.
    pub sealed: Bytes,
    /// The object's tags, sealed as the object will keep them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<SealedTags>,
    /// The object's lock, if the request named one.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: LockRow,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub storage_class: StorageClass,
}

/// The uploads of a bucket that began under an earlier label. Nobody sees them, and the leader aborts them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedUploadsRow {
    /// The revision at which the bucket got its label.
    pub before: u64,
    /// The row key in table `uploads` from which on some of them may be left.
    pub next: Bytes,
}

/// A part of an upload, or of the object that it has become.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartRow {
    /// The revision that made it.
    pub born: u64,
    /// When it was committed, for display.
    pub modified: WallTime,
    /// Total length of its pieces.
    pub length: ByteCount,
    /// ETag and checksums, sealed.
    pub sealed: Bytes,
    /// Its pieces, in order: one if it was uploaded, up to 256 if it was copied. A piece is empty only if the whole
    /// part is.
    pub pieces: Vec<PieceRow>,
}

/// A piece of a blob that a part refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PieceRow {
    pub blob: BlobId,
    /// Where in the blob it begins.
    pub offset: ByteOffset,
    /// How long it is.
    pub length: ByteCount,
    /// The blob's key, wrapped for this reference: for version, part number and length.
    pub wrap: Bytes,
}

/// What a head says about its manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestHead {
    /// How many parts the object has.
    pub parts: u32,
}

/// Some consecutive pieces of an object. The row's key says where the last one ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestRow {
    /// Where in the object the first piece begins.
    pub first: ByteOffset,
    /// The MAC of `seal::manifest`.
    pub mac: Bytes,
    /// The pieces, in order: 1 to 256.
    pub entries: Vec<ManifestEntry>,
}

/// A piece in a manifest row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestEntry {
    /// Number of its part. All pieces of a part have the same number.
    pub part: u32,
    pub blob: BlobId,
    /// Where in the blob it begins.
    pub offset: ByteOffset,
    /// Where in the object it ends.
    pub end: ByteOffset,
}

/// Parts to sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepRow {
    /// The revision of their death.
    pub born: u64,
    /// Their numbers, in rising order. `None`: all parts of the version, and its manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Vec<u32>>,
}

/// Tags of an object version, at least one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedTags {
    /// How many.
    pub count: u32,
    /// `messages::metadata::Tags`, sealed for bucket, key and version.
    pub sealed: Bytes,
}

/// Decodes the key of an upload, as [`super::UPLOADS`] has it. `None` when the bytes are no such key.
pub fn decode_upload_key(row_key: &[u8]) -> Option<(BucketId, ObjectKey, u64)> {
    let (bucket, rest) = row_key.split_first_chunk()?;
    let (escaped, began) = rest.split_last_chunk()?;
    Some((
        BucketId::new(u64::from_be_bytes(*bucket)),
        decode_object_key(escaped)?,
        u64::from_be_bytes(*began),
    ))
}
