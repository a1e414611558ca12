//! Records that two operators have erased. The data set versions that had them stay, with a note in their place.

use crate::id::VersionId;
use crate::name::ObjectKey;
use serde::{Deserialize, Serialize};

/// The note in the attributes of an object. The object keeps its key, its length and its ETag, so that indexes and the
/// order of samples stay valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// The number of the last destruction that has erased something here, at the site that did.
    pub destruction: u64,
    /// When that destruction was approved, in seconds since 1970.
    pub approved: u64,
    /// The first byte and the end of each erased member of a tar. Empty: all of the object is erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<(u64, u64)>,
}

impl Erasure {
    /// The most ranges of one object.
    pub const MAX_RANGES: usize = 500;

    pub fn is_whole(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Whether a read of these bytes wants nothing but what was erased.
    pub fn covers(&self, wanted: &std::ops::Range<u64>) -> bool {
        let is_inside = |(first, end): &(u64, u64)| *first <= wanted.start && wanted.end <= *end;
        self.is_whole() || !wanted.is_empty() && self.ranges.iter().any(is_inside)
    }
}

/// What a site has erased, as it tells the next one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedRecord {
    pub key: ObjectKey,
    pub member: Option<String>,
    pub destruction: u64,
}

/// A version of a shard that still may have a member which is due to be erased.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRewrite {
    pub member: String,
    pub version: VersionId,
    /// The number of a data set version that shows it. `None`: the bucket has it.
    pub dataset: Option<u32>,
}

/// A member's name may be classified, so it is never printed.
impl std::fmt::Debug for PendingRewrite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PendingRewrite({})", self.version)
    }
}
