//! What a takedown comes to: every name that goes, and every one that stays.
//!
//! The leader resolves it for stewards and operators alike. A list is too long for one call:
//!
//! ```text
//! Begin --> Add, for each page of lines --> Read, until the page with the outcome
//! ```

use crate::metadata::{ErasureObstacle, WallTime};
use crate::takedown::{ListEntry, ListSummary};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::codec::is_default;
use types::{BucketId, BucketName, Label, ObjectKey, VersionId};

/// Most lines of a list, and most records that its keys and folders come to.
pub const MAX_LINES: usize = 100_000;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResolveStep {
    Begin(Purpose),
    /// `first` lines were added before.
    Add {
        search: u64,
        first: u32,
        lines: Vec<ListLine>,
    },
    /// Asks for the results from the `first` on.
    Read {
        search: u64,
        first: u32,
    },
}

/// The lines have names and sums, so they are never printed.
impl fmt::Debug for ResolveStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResolveStep(..)")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Selects what the lines name. Locks count if they outlast `after_ms`.
    Select {
        after_ms: u64,
        /// Also selects what would otherwise be [related](Fate::is_related).
        with_related: bool,
    },
    /// Selects nothing more than an operator has asked for: the stored list, or else the lines.
    Review {
        after_ms: u64,
        list: Option<ListSummary>,
    },
    /// Finds where the keys have gone, for at most this long.
    Locate { patience_ms: Option<u64> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListLine {
    /// In its file. 0: it is from the command line.
    pub number: u32,
    pub names: Names,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Names {
    /// Without versions, a key that ends in `/` is a folder.
    Key {
        bucket: NamedBucket,
        key: ObjectKey,
        member: Option<String>,
        /// Empty: all that the key has.
        versions: Vec<VersionId>,
    },
    Sums {
        /// `None`: all buckets.
        bucket: Option<NamedBucket>,
        sums: Vec<String>,
        /// The key that stands beside them. It may be the name of a file somewhere else.
        beside: Option<(NamedBucket, ObjectKey)>,
    },
}

/// Buckets of several labels may have one name. Operators tell them apart by id, and stewards by label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedBucket {
    pub name: BucketName,
    pub id: Option<BucketId>,
    pub label: Option<Label>,
}

/// A further bucket whose names a steward may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListableBucket {
    pub bucket: BucketId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedPage {
    pub search: u64,
    pub items: Vec<Resolved>,
    /// Only on the last page.
    pub outcome: Option<ResolvedOutcome>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resolved {
    Name(ResolvedName),
    /// For operators: what they approve, sorted.
    Entry(ListEntry),
    /// For a steward: the list to hand to the operators.
    Line(ListLine),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedOutcome {
    /// Why operators cannot approve it.
    pub refusal: Option<String>,
    /// Object versions that could not be compared with the sums.
    pub not_checked: u64,
    /// The patience has ended, or there were more names than fit.
    pub is_cut_short: bool,
}

/// An object version, or a line that has led to none. Receipts have these too, so fields are only added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedName {
    pub fate: Fate,
    /// The first line that has led to it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub line: u32,
    /// For operators: the place of the entry that has led to it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub entry: Option<u32>,
    /// `None`: a sum was searched in all buckets.
    pub bucket: Option<BucketName>,
    /// Only for operators: ids would tell a steward how many buckets are hidden.
    #[serde(default, skip_serializing_if = "is_default")]
    pub id: Option<BucketId>,
    /// `None`: it is a sum, or the reader may not list the bucket.
    pub key: Option<ObjectKey>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub member: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub sum: Option<String>,
    /// At most one.
    #[serde(default, skip_serializing_if = "is_default")]
    #[serde(with = "crate::records::version_texts")]
    pub versions: Vec<VersionId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub stored: Option<StoredVersion>,
    /// Why an erasure could not take it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub obstacle: Option<ErasureObstacle>,
}

impl ResolvedName {
    /// With nothing known but its fate.
    pub fn new(fate: Fate) -> Self {
        Self {
            fate,
            line: 0,
            entry: None,
            bucket: None,
            id: None,
            key: None,
            member: None,
            sum: None,
            versions: Vec::new(),
            stored: None,
            obstacle: None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVersion {
    pub length: u64,
    pub modified: WallTime,
    pub is_in_bucket: bool,
    /// The numbers of the data set versions that show it: the first and the last of each run.
    pub datasets: Vec<(u32, u32)>,
    /// Of a locked version. `None`: a legal hold has no end.
    pub locked_until: Option<WallTime>,
}

/// In the order in which names are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    Listed,
    InFolder,
    HasSum,
    /// It was related, and was added.
    Added,
    Copy,

    Locked,
    /// An erasure has tried to take it.
    Outstanding,
    /// A record was copied from it, as in a rename.
    Source,
    Equal,
    /// Its key is spelled almost like a record's.
    Similar,
    /// It is as long as a record, and the two have no kind of digest in common.
    SameLength,
    /// Another content of a record's key.
    OtherContent,
    /// A copy of another content of a record's key.
    OtherCopy,
    /// As [`RecordState::Guessed`](crate::records::RecordState::Guessed).
    Guessed,
    /// Its key stands beside a sum that it is not known to have.
    OtherSum,

    /// A data set version that was made from one with the record. Its name is in `bucket`.
    Derived,

    /// It is deleted, and only its copies go.
    Deleted,
    ErasedBefore,
    /// Nothing is here, but other sites may have the key.
    Elsewhere,
    NotFound,
}

impl Fate {
    pub fn goes(self) -> bool {
        self <= Self::Copy
    }

    pub fn stays(self) -> bool {
        (Self::Locked..=Self::OtherSum).contains(&self)
    }

    /// Whether it stays only because nobody has named it, though it may be the record.
    pub fn is_related(self) -> bool {
        (Self::Source..=Self::Similar).contains(&self)
    }
}
