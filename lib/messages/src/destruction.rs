//! Destroying what was deleted, for good.
//!
//! Deleted data leaves the disks, but its keys stay in old logs, snapshots and backups, wrapped under the cluster's ring
//! key. A destruction replaces that key and has every metadata server erase the old one. It takes two operators and a
//! waiting time. Operators can name what is deleted first.

use super::copies::{CopyHolder, CopyPage, CopyPosition};
use super::metadata::{Bucket, WallTime};
use super::records::{RecordVersion, TargetFinding};
use super::recovery::RecoveryKeyId;
use super::service::service;
use super::usage::WalkProgress;
use crate::resolution::{ResolveStep, ResolvedPage};
use crate::sites::OutstandingExports;
use crate::takedown::{ListEntry, ListSummary, SumFinding};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use types::codec::is_default;
use types::id::{BucketId, NodeId, VersionId};
use types::name::{BucketName, ObjectKey};
use types::wording::printable;

/// Longest reason, in bytes.
pub const MAX_REASON: usize = 200;
/// Longest waiting time, in milliseconds of cluster time.
pub const MAX_WAIT_MS: u64 = 30 * 24 * 3_600_000;
/// Most targets of a destruction without a [list](crate::takedown).
pub const MAX_TARGETS: usize = 100;

/// Something that is deleted before a destruction begins. They are deleted in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DestructionTarget {
    /// A data set version.
    Dataset {
        /// The id of its read-only bucket.
        id: BucketId,
        /// The name of that bucket.
        name: BucketName,
    },
    /// An object with all its versions.
    Object {
        bucket: BucketId,
        name: BucketName,
        key: ObjectKey,
    },
    /// Versions of an object, or a member of a tar in them, with their copies. Data set versions that have them stay.
    Record {
        bucket: BucketId,
        name: BucketName,
        key: ObjectKey,
        member: Option<String>,
        /// Sorted. Empty: the record was named below feature level 9, by its key alone.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[serde(with = "super::records::version_texts")]
        versions: Vec<VersionId>,
    },
    /// A bucket with everything in it, and its data set versions.
    Bucket { id: BucketId, name: BucketName },
}

impl DestructionTarget {
    /// The bucket, or the read-only bucket of a data set version.
    pub fn bucket(&self) -> BucketId {
        match self {
            Self::Dataset { id, .. } | Self::Bucket { id, .. } => *id,
            Self::Object { bucket, .. } | Self::Record { bucket, .. } => *bucket,
        }
    }

    pub fn is_record(&self) -> bool {
        matches!(self, Self::Record { .. })
    }

    /// The object versions of a record. Empty for other targets.
    pub fn versions(&self) -> &[VersionId] {
        match self {
            Self::Record { versions, .. } => versions,
            _ => &[],
        }
    }

    /// The key of a record, and its member.
    pub fn record(&self) -> Option<(&ObjectKey, Option<&String>)> {
        match self {
            Self::Record { key, member, .. } => Some((key, member.as_ref())),
            _ => None,
        }
    }

    /// Where it is sorted, compared with the records of an object.
    pub fn cmp_to_record(&self, object: (BucketId, &ObjectKey)) -> Ordering {
        match self {
            Self::Dataset { .. } | Self::Object { .. } => Ordering::Less,
            Self::Record { bucket, key, .. } => (*bucket, key).cmp(&object),
            Self::Bucket { .. } => Ordering::Greater,
        }
    }

    /// Whether it is a record without versions. Erasing it would take whatever its key has had.
    pub fn is_inexact(&self) -> bool {
        self.is_record() && self.versions().is_empty()
    }

    /// Whether it is a record whose key ends in `/`. The keys in that folder are records of their own.
    pub fn is_folder(&self) -> bool {
        self.record().is_some_and(|(key, _)| key.is_folder())
    }

    /// Whether it is this whole bucket.
    pub fn is_bucket(&self, bucket: BucketId) -> bool {
        matches!(self, Self::Bucket { id, .. } if *id == bucket)
    }
}

/// For people. A key can contain any character, so it is escaped.
impl fmt::Display for DestructionTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dataset { name, .. } => write!(f, "data set version {name}"),
            Self::Object { name, key, .. } => {
                write!(f, "object {name}/{}", printable(key.as_str()))
            }
            Self::Record {
                name, key, member, ..
            } => {
                write!(f, "record {name}/{}", printable(key.as_str()))?;
                member
                    .iter()
                    .try_for_each(|member| write!(f, ", member {}", printable(member)))
            }
            Self::Bucket { name, .. } => write!(f, "bucket {name}"),
        }
    }
}

/// What deleting a target would delete, as far as it was counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionPlan {
    /// Versions of objects.
    pub versions: u64,
    pub bytes: u64,
    /// Versions whose data copies have as well. These copies stay readable.
    pub shared: u64,
    /// Versions that are still locked when the waiting time ends. Nothing can be deleted then.
    pub locked: u64,
    /// One of them.
    pub locked_key: Option<ObjectKey>,
    /// When the last of them is unlocked. `None`: a legal hold has no end.
    pub locked_until: Option<WallTime>,
    /// Data set versions that have the target. Those of a bucket are deleted with it; an object stays as long as they do.
    pub datasets: Vec<BucketName>,
    /// Of a mirror's version: the states without a name that end with it, since they may show the same objects.
    #[serde(default, skip_serializing_if = "is_default")]
    pub past_states: u64,
    /// Where to go on counting. `None`: everything is counted.
    pub next: Option<PlanPosition>,
}

impl DeletionPlan {
    /// Adds what comes after it.
    pub fn add(&mut self, page: Self) {
        self.locked_until = match (self.locked, page.locked) {
            (0, _) => page.locked_until,
            (_, 0) => self.locked_until,
            // A legal hold has no end.
            _ => self
                .locked_until
                .zip(page.locked_until)
                .map(|(one, other)| one.max(other)),
        };
        self.versions += page.versions;
        self.bytes = self.bytes.saturating_add(page.bytes);
        self.shared += page.shared;
        self.past_states += page.past_states;
        self.locked += page.locked;
        self.locked_key = self.locked_key.take().or(page.locked_key);
        self.datasets.extend(page.datasets);
        self.next = page.next;
    }
}

/// A position in a bucket: after this version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanPosition {
    pub key: ObjectKey,
    /// The revision that created the version.
    pub born: u64,
}

/// What became of an operator's wish for a destruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DestructionRequest {
    /// Two operators want it. It begins after its waiting time.
    Approved,
    /// Another operator has to ask for the same within a day.
    Waiting {
        /// The number of the request for approval.
        request: u64,
    },
}

/// How far a destruction is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DestructionStage {
    /// It can still be cancelled.
    Waiting {
        /// How much cluster time is left, in milliseconds.
        left_ms: u64,
    },
    /// What the operators have named is deleted. The destruction can still be cancelled, but not what is gone.
    Deleting {
        /// How many targets are gone.
        gone: u64,
        /// What prevents the next one from being deleted, for people. Empty if nothing does.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        obstacle: String,
        /// Of a record: the objects that it waits for. These may be copies.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        waiting: Vec<DestructionTarget>,
    },
    /// Buckets, access keys and policies get under new keys. Old keys of buckets last for hours.
    Replacing {
        /// Buckets whose data is not under new keys only.
        buckets: u64,
        /// Other rows under the old ring key.
        rows: u64,
    },
    /// Nothing is erased until operators confirm a new recovery key: the present one opens the old ring key.
    WaitingForRecoveryKey,
    /// The metadata servers erase the old ring key.
    Erasing,
    Done,
}

/// A metadata server that has erased the old ring keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedBy {
    /// The server.
    pub node: NodeId,
    /// Whether it has a new root key as well. Otherwise whoever finds its old key file on a used disk needs only the root
    /// key, which is kept outside.
    pub new_root: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destruction {
    pub number: u64,
    /// Why.
    pub reason: String,
    /// The operators who wanted it.
    pub operators: [u64; 2],
    /// When the second one did.
    pub approved: WallTime,
    /// How far it is.
    pub stage: DestructionStage,
    /// The slowest walk of this stage: over a bucket's rows for a new key, or over a server's rows for new files.
    #[serde(default, skip_serializing_if = "is_default")]
    pub progress: Option<WalkProgress>,
    /// What was deleted before this time is destroyed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub begun: Option<WallTime>,
    /// When it was done.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ended: Option<WallTime>,
    /// Ring keys below this version are erased. 0: not yet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub below: u32,
    /// The servers that have erased them.
    pub erased: Vec<ErasedBy>,
    /// What is deleted first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<DestructionTarget>,
    /// As in [`DestructionReceipt::findings`], of the targets whose deletion has ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<TargetFinding>,
    /// In place of the last two. Only the receipt has its findings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub list: Option<ListSummary>,
}

/// What a destruction has done. Times are seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestructionReceipt {
    /// Its number.
    pub destruction: u64,
    /// Why.
    pub reason: String,
    /// The operators who wanted it.
    pub operators: [u64; 2],
    /// When the second one did.
    pub approved: u64,
    /// What was deleted before this time is destroyed.
    pub deleted_before: u64,
    /// When it was done.
    pub done: u64,
    /// The ring keys with lower versions are erased. They opened all keys that deleted data had.
    pub ring_keys_below: u32,
    /// The metadata servers that have erased them.
    pub erased_by: Vec<ErasedBy>,
    /// Metadata servers that were removed from the cluster. Their folders may still have the keys.
    pub removed_servers: Vec<NodeId>,
    /// What the operators have named, and was deleted for this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<DestructionTarget>,
    /// Each target with its outcome, also those that were not deleted. Records from below feature level 9 have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<TargetFinding>,
    /// What was approved in place of `targets`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub list: Option<ListSummary>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub sums: Vec<SumFinding>,
    /// Object versions that could not be compared with the sums.
    #[serde(default, skip_serializing_if = "is_default")]
    pub not_checked: u64,
    /// The recovery keys that open backups from before, and with them what was destroyed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_recovery_keys: Vec<RecoveryKeyId>,
    /// Disks that were away. They may have the metadata from before, which one of those recovery keys opens.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncleared_disks: Vec<types::DiskId>,
    /// The buckets that had copies of the targets when these were deleted. The copies stay readable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<CopyHolder>,
    /// Which other copies there may be, for people. Receipts of earlier builds lack it, and name no copies.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unknown_copies: String,
    /// What had left for other sites: of the buckets that were named, or of all if nothing was.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exports: Vec<OutstandingExports>,
    /// The sites from which those buckets were received. The media open as long as this cluster has its site key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub received_from: Vec<String>,
    /// How many keyed marks it has left in buckets, so that its records are refused if they come again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub marks: u64,
    /// The data set versions that were made from its targets, when this receipt was signed. They are not erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub derived: Vec<crate::metadata::DerivedVersion>,
    /// When this receipt was signed.
    pub signed: u64,
}

impl DestructionReceipt {
    /// A line of JSON. The signature is for it with its end.
    pub fn to_text(&self) -> String {
        let text = serde_json::to_string(self).expect("text and numbers have a form in JSON");
        text + "\n"
    }
}

service! {
    /// Destroys what was deleted.
    pub trait Destructions at "/members/destructions/" in destruction_calls {
        /// Asks for a destruction as one of two operators. The targets are sorted.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn destroy(reason: String, after_ms: u64, targets: Vec<DestructionTarget>) -> DestructionRequest;
        /// Sends the next page of a list. The first page replaces any other list.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn add_to_list(before: ListSummary, entries: Vec<ListEntry>) -> ();
        /// Asks for the destruction of the list that was just sent, as one of two operators.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn destroy_list(reason: String, after_ms: u64, list: ListSummary) -> DestructionRequest;
        /// Counts what deleting a target would delete after a waiting time, from a position on.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn plan_deletion(target: DestructionTarget, after_ms: u64, from: Option<PlanPosition>) -> DeletionPlan;
        /// Searches for the buckets that have copies of a target, or copies of those, from a position on.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn find_copies(target: DestructionTarget, from: Option<CopyPosition>) -> CopyPage;
        /// The buckets from which anything was copied. Servers of 0.5.0 answer `NoSuchCall`.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn copy_sources() -> Vec<Bucket>;
        /// Resolves a takedown, in all buckets.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn resolve_takedown(step: ResolveStep) -> ResolvedPage;
        /// The contents that a key has, the newest first, and those it had of which copies remain. Of more than
        /// [`MAX_RECORD_VERSIONS`](super::records::MAX_RECORD_VERSIONS), it lists one too many. `only` chooses some.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn record_versions(bucket: BucketId, key: ObjectKey, only: Vec<VersionId>) -> Vec<RecordVersion>;

        /// All destructions, the oldest first.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn destructions() -> Vec<Destruction>;
        /// Cancels a destruction that has not begun.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn cancel_destruction(number: u64) -> ();
        /// The signed receipt of a destruction that is done.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn destruction_receipt(number: u64) -> String;
    }
}
