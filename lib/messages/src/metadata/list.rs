//! Listings of objects.

use super::WallTime;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::{ChecksumAlgorithm, ChecksumKind};
use types::id::BucketId;
use types::name::ObjectKey;
use types::size::ByteCount;
use types::storage_class::StorageClass;

/// Lists the objects of a bucket, in the byte order of their keys.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListObjects {
    pub bucket: BucketId,
    /// Only keys that begin with this.
    pub prefix: String,
    /// Keys that are equal up to and including the first delimiter after `prefix` are one entry.
    pub delimiter: Option<String>,
    /// Only entries after this key or common prefix. A common prefix skips all its keys.
    pub after: Option<String>,
    /// The most entries: objects and common prefixes together. 0 to 1000.
    pub limit: u32,
}

/// Beginnings of keys are never printed, like keys.
impl fmt::Debug for ListObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("List")
            .field("bucket", &self.bucket)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListEntry {
    Object {
        key: ObjectKey,
        length: ByteCount,
        /// When it was committed.
        modified: WallTime,
        /// Its ETag, without quotes.
        etag: String,
        /// Of a shard that was rewritten without a member: the ETag that it had at first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        first_etag: Option<String>,
        /// The checksums that it is stored with.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        checksums: Vec<(ChecksumAlgorithm, ChecksumKind)>,
        /// As in [`Attributes::owner`](types::Attributes::owner).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(default, skip_serializing_if = "types::codec::is_default")]
        storage_class: StorageClass,
    },
    /// All keys that begin with this.
    CommonPrefix(String),
}

/// Beginnings of keys are never printed, like keys. ETags are stored encrypted, so they are not printed either.
impl fmt::Debug for ListEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object { length, .. } => f
                .debug_struct("Object")
                .field("length", length)
                .finish_non_exhaustive(),
            Self::CommonPrefix(_) => f.write_str("CommonPrefix(..)"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPage {
    /// In byte order.
    pub entries: Vec<ListEntry>,
    /// Whether there are more. To continue, set `after` to the key or prefix of the last entry.
    pub truncated: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Listings contain no name when they are printed, because names may be classified higher than the readers of a
    /// log.
    #[test]
    fn listings_print_no_name() {
        let planted = || "planted".to_owned();
        let list = ListObjects {
            bucket: BucketId::new(1),
            prefix: planted(),
            delimiter: Some(planted()),
            after: Some(planted()),
            limit: 7,
        };
        let object = ListEntry::Object {
            key: planted().try_into().unwrap(),
            length: ByteCount::new(5),
            modified: WallTime(0),
            etag: planted(),
            first_etag: Some(planted()),
            checksums: Vec::new(),
            owner: None,
            storage_class: Default::default(),
        };
        let page = ListPage {
            entries: vec![object, ListEntry::CommonPrefix(planted())],
            truncated: false,
        };
        for text in [format!("{list:?}"), format!("{page:?}")] {
            assert!(!text.contains("planted"), "{text}");
        }
    }
}
