//! Takedown lists: the records of a destruction that are too many for one command.
//!
//! A list is a sorted set, so its digest does not depend on how its file was saved.

use crate::destruction::DestructionTarget;
use crate::records::TargetOutcome;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use types::codec::{self, is_default};
use types::id::BucketId;
use types::name::{BucketName, ObjectKey};

/// Of the encoded entries. The receipt repeats them, and has to fit into one response.
pub const MAX_LIST_BYTES: u64 = 28 << 20;
/// Most entries of one call or command.
pub const PAGE_ENTRIES: usize = 500;
/// A page ends with the entry that reaches this length.
pub const PAGE_BYTES: usize = 64 << 10;

/// Records are sorted first, so a record's place in the list is its place in the destruction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ListEntry {
    Record(DestructionTarget),
    /// It erases nothing. The objects that had it are listed as records, and it is searched again afterwards.
    Sum(ListedSum),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListedSum {
    /// An MD5 or a SHA-256, in lower-case hex.
    pub sum: String,
    /// Where it is searched. `None`: in all buckets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bucket: Option<BucketId>,
}

impl ListedSum {
    pub fn is_sum(text: &str) -> bool {
        [32, 64].contains(&text.len())
            && text
                .bytes()
                .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
    }
}

/// A sum reveals something about its bytes, so it is never printed.
impl fmt::Debug for ListedSum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ListedSum(..)")
    }
}

/// What operators approve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSummary {
    /// For each entry in turn: the SHA-256 of the digest so far and the encoded entry, in hex.
    pub digest: String,
    pub records: u32,
    pub sums: u32,
    pub bytes: u64,
}

impl ListSummary {
    /// With these entries at its end.
    #[must_use]
    pub fn and(mut self, entries: &[ListEntry]) -> Self {
        for entry in entries {
            let encoded = codec::encode(entry);
            self.bytes = self.bytes.saturating_add(encoded.len() as u64);
            self.digest = hex::encode(Sha256::digest([self.digest.as_bytes(), &encoded].concat()));
            let count = match entry {
                ListEntry::Record(_) => &mut self.records,
                ListEntry::Sum(_) => &mut self.sums,
            };
            *count = count.saturating_add(1);
        }
        self
    }

    pub fn entries(&self) -> u32 {
        self.records.saturating_add(self.sums)
    }
}

impl fmt::Display for ListSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "list {:.32} (records: {})", self.digest, self.records)
    }
}

/// The parts in which a list is sent.
pub fn pages<T: Serialize>(mut left: &[T]) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let (mut count, mut bytes) = (0, 0);
        while count < left.len().min(PAGE_ENTRIES) && bytes < PAGE_BYTES {
            bytes += codec::encode(&left[count]).len();
            count += 1;
        }
        left.split_off(..count).filter(|page| !page.is_empty())
    })
}

/// What a search has found after the erasures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SumFinding {
    pub target: ListedSum,
    pub outcome: TargetOutcome,
    /// The name of the sum's bucket. Receipts from below feature level 11 lack it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: Option<BucketName>,
}

/// What the erasure under way needs from the users of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingShards {
    /// These have to be rewritten now.
    pub keys: Vec<ObjectKey>,
    /// The destruction names members in this bucket whose erasure has not ended.
    pub has_more: bool,
}
