//! What is compared with the marks of erased records, and what that finds.

use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};

/// What is known about the bytes of an object.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentDigests {
    pub length: u64,
    /// Of a rewritten shard, also the earlier ones.
    pub etags: Vec<String>,
    pub checksums: Vec<Checksum>,
    /// The members that are erased from it.
    pub erased_ranges: Vec<(u64, u64)>,
}

/// A mark that an object matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkMatch {
    pub destruction: u64,
    /// When that destruction was approved, in seconds since 1970.
    pub approved: u64,
    /// If not, key and length are equal, and the two have no kind of digest in common.
    pub is_certain: bool,
}

impl ContentDigests {
    pub fn of(length: u64, attributes: &Attributes) -> Self {
        let whole = |algorithm, text: &String| {
            Some(Checksum {
                algorithm,
                kind: ChecksumKind::FullObject,
                value: hex::decode(text).ok()?,
            })
        };
        let mut checksums = attributes.checksums.clone();
        // An import may have carried another store's ETag over, which need not be an MD5.
        if attributes.encryption.is_none() && attributes.source_stamp.is_none() {
            let md5 = whole(ChecksumAlgorithm::Md5, &attributes.etag);
            checksums.extend(md5.filter(|md5| md5.value.len() == 16));
        }
        if let Some(sha256) = &attributes.declared_sha256 {
            checksums.extend(whole(ChecksumAlgorithm::Sha256, sha256));
        }
        if let Some(check) = &attributes.mark_check {
            checksums.extend_from_slice(&check.checksums);
        }
        let etags = attributes.former_etags().iter().chain([&attributes.etag]);
        let erasure = attributes.erased.as_ref();
        Self {
            length,
            etags: etags.cloned().collect(),
            checksums,
            erased_ranges: erasure.map_or_else(Vec::new, |it| it.ranges.clone()),
        }
    }
}

/// Digests reveal something about their bytes, so they are never printed.
impl fmt::Debug for ContentDigests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ContentDigests(..)")
    }
}
