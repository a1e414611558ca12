//! Marks of erased records. They have no name, length or digest of a record, only tags of those (`seal::mark`).

use super::HashedObject;
use serde::{Deserialize, Serialize};
use types::id::VersionId;

/// The bucket with the tag of the record's key, and the version that was erased.
pub type MarkPlace = (HashedObject, VersionId);

/// The first 8 bytes of a tag that also covers the bucket and the key.
pub type ShortTag = u64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkRow {
    pub destruction: u64,
    pub length: ShortTag,
    pub digests: Vec<MarkedDigest>,
    /// The ranges of an erased member. Empty: all of the object was erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<ShortTag>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkedDigest {
    /// The same bytes always have the same value of one kind. `None`: an ETag, which proves nothing by differing.
    pub kind: Option<ShortTag>,
    pub value: ShortTag,
}

/// A mark on its way into its table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewMark {
    pub place: MarkPlace,
    /// The record's place in its destruction.
    pub index: u32,
    pub row: MarkRow,
}
