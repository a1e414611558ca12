//! The content of sealed values in the rows of uploads and parts.
//!
//! It is encoded by `types::codec`, then sealed under the bucket's key for one upload or part. It is stored for ever,
//! so a field may be added (with `#[serde(default)]`), and none may change.

use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};
use types::size::ByteCount;

/// The sealed facts about an upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadFacts {
    /// The user who began it.
    pub owner: String,
    /// Attributes of the future object, without an ETag.
    pub attributes: Attributes,
    /// The checksum that every part must have, and how the parts' checksums are combined.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
}

/// The sealed facts about a part.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartFacts {
    /// Its ETag, without quotes.
    pub etag: String,
    pub checksums: Vec<Checksum>,
    /// Its length, which the row has to repeat.
    pub length: ByteCount,
}

/// Never prints an ETag.
impl fmt::Debug for PartFacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartFacts")
            .field("length", &self.length)
            .finish_non_exhaustive()
    }
}
