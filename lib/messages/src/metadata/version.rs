//! Versions of objects, as S3 names them.

use super::{LocatedObject, Tags, WallTime};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::{ChecksumAlgorithm, ChecksumKind};
use types::id::{BucketId, RequestId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;
use types::storage_class::StorageClass;

/// Whether a bucket keeps versions that are replaced or deleted.
///
/// ```text
/// unversioned --> enabled <--> suspended
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Versioning {
    /// It never did.
    #[default]
    Unversioned,
    /// It keeps every version.
    Enabled,
    /// It keeps the versions that it has. A new one is the null version and replaces the null version before it.
    Suspended,
}

/// A version as S3 names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectVersion {
    /// `null`: the version that was written while the bucket kept none. A key has at most one.
    Null,
    /// Any other version. In a request it also finds a null version by its id.
    Id(VersionId),
}

/// Sets whether a bucket keeps versions. It never becomes unversioned again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetVersioning {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    /// `Enabled` or `Suspended`.
    pub versioning: Versioning,
}

/// The answer to a lookup of a version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LocatedVersion {
    /// The object as of that version.
    pub object: LocatedObject,
    /// The version's name. `None`: the bucket is unversioned.
    pub version: Option<ObjectVersion>,
}

/// What a delete has done in a bucket that keeps versions, or kept some.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedObject {
    /// The version that was deleted, or the delete marker that was created. `None`: nothing was there, and nothing was
    /// created.
    pub version: Option<ObjectVersion>,
    /// Whether `version` is a delete marker.
    pub marker: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionTags {
    /// The version. `None`: the bucket is unversioned.
    pub version: Option<ObjectVersion>,
    pub tags: Tags,
}

/// Lists the versions and delete markers of a bucket: by key in byte order, and the newest of a key first.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListVersions {
    pub bucket: BucketId,
    /// Only keys with this prefix.
    pub prefix: String,
    /// Keys that are equal up to the first delimiter after the prefix are one entry.
    pub delimiter: Option<String>,
    /// Only entries after this one.
    pub after: Option<VersionPosition>,
    /// The most entries, 0 to 1000.
    pub limit: u32,
}

/// A position in a listing of versions.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPosition {
    /// A key or common prefix. A common prefix skips all keys with it.
    pub key: String,
    /// A version of the key, by its name or by the id in [`VersionPage::last`]. `None`: after all its versions.
    pub version: Option<ObjectVersion>,
}

/// An entry of a listing of versions.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum VersionEntry {
    /// A version with data.
    Object {
        key: ObjectKey,
        /// Its name.
        version: ObjectVersion,
        current: bool,
        length: ByteCount,
        /// When it was committed.
        modified: WallTime,
        /// Its ETag, without quotes.
        etag: String,
        checksums: Vec<(ChecksumAlgorithm, ChecksumKind)>,
        /// As in [`Attributes::owner`](types::Attributes::owner).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(default, skip_serializing_if = "types::codec::is_default")]
        storage_class: StorageClass,
    },
    DeleteMarker {
        key: ObjectKey,
        /// Its name.
        version: ObjectVersion,
        /// Whether it is the current version: the object is deleted.
        current: bool,
        /// When it was created.
        modified: WallTime,
    },
    /// All keys with this prefix.
    CommonPrefix(String),
}

/// A page of a listing of versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPage {
    /// The entries, in order.
    pub entries: Vec<VersionEntry>,
    /// Whether more follow the last one.
    pub truncated: bool,
    /// The id of the last entry, unless that is a common prefix. Null versions have one too, and only the id still says
    /// where the next page begins after the version was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<VersionId>,
}

/// Names and ETags may be classified, so they are never printed.
impl fmt::Debug for ListVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListVersions")
            .field("bucket", &self.bucket)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

/// As above.
impl fmt::Debug for VersionPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VersionPosition")
            .field("version", &self.version)
            .finish_non_exhaustive()
    }
}

/// As above.
impl fmt::Debug for VersionEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object { version, .. } => f
                .debug_tuple("Object")
                .field(version)
                .finish_non_exhaustive(),
            Self::DeleteMarker { version, .. } => f
                .debug_tuple("DeleteMarker")
                .field(version)
                .finish_non_exhaustive(),
            Self::CommonPrefix(_) => f.write_str("CommonPrefix(..)"),
        }
    }
}
