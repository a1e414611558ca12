//! Objects: how they are committed, copied, tagged and deleted.

use super::{BucketFence, ObjectLock, WallTime};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::acl::Acl;
use types::attributes::{Attributes, Checksum};
use types::id::{BlobId, BucketId, ChunkId, GroupId, LeaseId, RequestId, VersionId};
use types::name::ObjectKey;
use types::placement::{Epoch, Slot};
use types::profile::Profile;
use types::size::{ByteCount, ByteOffset};

/// A run, as a gateway commits it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenRun {
    /// The lease of its chunk ids.
    pub lease: LeaseId,
    pub group: GroupId,
    /// The group's epoch in which its shards were acknowledged.
    pub epoch: Epoch,
    pub first_chunk: ChunkId,
    /// The number of chunks.
    pub chunks: u32,
    /// The index of the first chunk in the blob.
    pub first_index: u64,
    /// Slots in which a shard of the run was not acknowledged. An empty shard is never missing.
    pub missing: Vec<Slot>,
}

/// Where a gateway has written a blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WrittenLocation {
    /// Nowhere: it is encrypted as one segment, and will be stored in a metadata row.
    Inline {
        /// nonce ‖ ciphertext ‖ tag.
        sealed: Bytes,
    },
    /// In chunks on disks.
    Runs {
        /// The profile of the blob.
        profile: Profile,
        /// Sorted by `first_index`, without gaps.
        runs: Vec<WrittenRun>,
    },
}

/// Makes an object version visible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitObject {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The id of the version. The gateway chooses it at random.
    pub version: VersionId,
    pub attributes: Attributes,
    /// The issued blob with its bytes.
    pub blob: BlobId,
    /// The wrap of the issued blob.
    pub wrap: Bytes,
    /// The `expires_ms` of the issued blob.
    pub wrap_expires_ms: u64,
    /// The length of the plaintext.
    pub length: ByteCount,
    /// Where the bytes are.
    pub place: WrittenLocation,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub tags: Tags,
    /// The condition that the replaced version must meet.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub condition: WriteCondition,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: ObjectLock,
    /// The version whose bytes were read for it, if it is a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopySource>,
    /// The state of the bucket with which the gateway has decided, if it has not looked the bucket up for this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<BucketFence>,
}

/// Deletes an object. That also succeeds if the object does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteObject {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The condition that the deleted version must meet.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub condition: WriteCondition,
}

/// Sets the tags of an object's current version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTags {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// All its tags.
    pub tags: Tags,
}

/// Sets the access control list of a version of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetObjectAcl {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The list. `None`: nobody but its owner has a permission by a list.
    pub acl: Option<Acl>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopySource {
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The version that the gateway has looked up. `SourceChanged` if the bucket does not have it any more.
    pub version: VersionId,
}

/// Copies an object by reference: no byte is moved, and the new version refers to the same blobs, with key wraps of its
/// own. `NotShareable` if that is not allowed, because the labels differ, an extent is shorter than 1 MiB, or there are
/// too many extents. The gateway then reads the bytes and writes them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyObject {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    /// The source, of which everything is copied.
    pub source: CopySource,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The id of the new version. The gateway chooses it at random.
    pub version: VersionId,
    pub attributes: Attributes,
    pub tags: Tags,
    /// The condition that the replaced version must meet.
    pub condition: WriteCondition,
    /// Its lock. The source's is not copied.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: ObjectLock,
}

/// Copies a range of an object by reference, as a part of an upload. `NotShareable` as for [`CopyObject`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyPart {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub source: CopySource,
    /// Where the range begins in the source.
    pub first: ByteOffset,
    /// The length of the range. It must lie inside the source.
    pub length: ByteCount,
    /// The upload's bucket.
    pub bucket: BucketId,
    /// The upload's key.
    pub key: ObjectKey,
    pub upload: VersionId,
    /// The part's number, 1 to 10 000.
    pub number: u32,
    /// The part's ETag, without quotes.
    pub etag: String,
    /// Its checksums, if they are known without reading the bytes.
    pub checksums: Vec<Checksum>,
}

/// The tags of an object or a bucket: names and values, in their original order. They are stored encrypted.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tags(pub Vec<(String, String)>);

/// Tags may be classified, so they are never printed.
impl fmt::Debug for Tags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tags({})", self.0.len())
    }
}

/// What must be true of the current version of an object for a write to happen. All fields must hold at the moment of
/// the write, so that of several writers that require the same version only one succeeds. The default always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteCondition {
    /// If-Match: there is a version with such an ETag. Without any version, the answer is `NoSuchObject`.
    pub matches: Option<EtagMatch>,
    /// If-None-Match: there is no version with such an ETag.
    pub differs: Option<EtagMatch>,
    /// The version was committed in this second. Milliseconds are not compared.
    pub modified: Option<WallTime>,
    /// The version has this length.
    pub length: Option<ByteCount>,
    /// It is this very version. Another one may have the same bytes, and so the same ETag, but other attributes.
    #[serde(skip_serializing_if = "types::codec::is_default")]
    pub version: Option<VersionId>,
}

/// The ETags of a condition.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtagMatch {
    /// `*`
    Any,
    /// One of these, without quotes.
    OneOf(Vec<String>),
}

impl WriteCondition {
    /// Whether it always holds.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

impl EtagMatch {
    /// Whether an ETag (without quotes) is one of them.
    pub fn includes(&self, etag: &str) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(tags) => tags.iter().any(|tag| tag == etag),
        }
    }
}

/// ETags are stored encrypted, so they are never printed by accident.
impl fmt::Debug for EtagMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Any => "Any",
            Self::OneOf(_) => "OneOf(..)",
        })
    }
}
