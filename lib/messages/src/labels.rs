//! The names of labels, and the labels of buckets, as operators change them.
//!
//! Names can be added by one operator. A change by which a name that is in use would mean something else, or nothing,
//! takes effect when a second operator asks for the same. So does a new label by which more people may read a bucket.

use super::service::service;
use serde::{Deserialize, Serialize};
use types::id::BucketId;
use types::label::Label;
use types::label_catalogue::{LabelEntry, LabelKind};

/// A change that needs two operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardedChange {
    /// Whether it is a level, a compartment or a nation.
    pub kind: LabelKind,
    /// The number, which something in the cluster uses.
    pub number: u32,
    /// The name that would mean another number. `None`: the entry would be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// What became of new names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LabelLoad {
    /// They are in force.
    Loaded,
    /// Another operator has to ask for the same within a day.
    Waiting {
        /// The number of the request for approval.
        request: u64,
    },
}

/// Longest reason for a new label, in bytes.
pub const MAX_REASON: usize = 200;

/// Gives a bucket another label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relabel {
    pub bucket: BucketId,
    /// The label that it has now.
    pub from: Label,
    /// Its new label.
    pub to: Label,
    /// Why. It is recorded, and shown to the other operator if there has to be one. It may be empty if not.
    #[serde(default)]
    pub reason: String,
}

/// What became of a new label for a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relabelled {
    /// The bucket has it.
    Done,
    /// Another operator has to ask for the same within a day.
    Waiting {
        /// The number of the request for approval.
        request: u64,
    },
}

service! {
    /// Shows and changes the names of labels, and the labels of buckets.
    pub trait LabelNames at "/members/labels/" in label_calls {
        /// All entries.
        #[call(Idempotent, by: Operator | Auditor, audit: Routine, scope: none)]
        fn labels() -> Vec<LabelEntry>;
        /// What would need two operators if these entries replaced the present ones.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn review_labels(entries: Vec<LabelEntry>) -> Vec<GuardedChange>;
        /// Replaces all entries, or asks for that as one of two operators.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn load_labels(entries: Vec<LabelEntry>) -> LabelLoad;
        /// Gives a bucket another label, or asks for that as one of two operators.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn relabel(change: Relabel) -> Relabelled;
    }
}
