//! Approval by two operators, for actions that none of them may do alone.
//!
//! ```text
//! one operator       request_approval(subject) -> number
//! another operator   approve_request(number)      the action is allowed, once
//! ```
//!
//! The servers know from the certificate which operator calls.

use super::destruction::DestructionTarget;
use super::recovery::RecoveryPublicKey;
use super::service::service;
use crate::sites::ExportScope;
use serde::{Deserialize, Serialize};
use types::cluster_settings::{SettingChange, SettingValue, SettingsReport};
use types::id::BucketId;
use types::label::Label;

/// An action that two operators approve.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApprovalSubject {
    /// Creating one access key.
    AddKey {
        /// The name of its user.
        user: String,
        label: Label,
    },
    /// Allowing single operators to create access keys with any label.
    OneOperator,
    /// Changing what names of labels mean that are in use.
    NameLabels {
        /// A digest of the present names and the new ones.
        #[serde(with = "serde_bytes")]
        change: [u8; 32],
    },
    /// Destroying what was deleted.
    Destroy {
        /// The waiting time, in milliseconds of cluster time.
        after_ms: u64,
        /// What is deleted first.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        targets: Vec<DestructionTarget>,
    },
    /// The same with a takedown list.
    EraseList {
        after_ms: u64,
        list: crate::takedown::ListSummary,
    },
    /// Giving a bucket a label by which others may read it.
    Relabel {
        bucket: BucketId,
        /// The new label.
        label: Label,
    },
    /// Sealing backups for another recovery key.
    RecoveryKey {
        /// Its public half.
        key: RecoveryPublicKey,
    },
    /// Giving a setting of the cluster a weaker value.
    Setting { name: String, value: SettingValue },
    /// Exchanging data sets with another cluster.
    Site {
        name: String,
        /// Of all that is said about it.
        #[serde(with = "serde_bytes")]
        digest: [u8; 32],
    },
    /// Letting data leave for a site.
    Export(ExportScope),
    /// Taking transfers of a destroyed mirror, or of a destroyed version of a mirror, again.
    Admit { destroyed: BucketId },
    /// Deleting the object versions whose data is lost.
    GiveUp {
        /// How many objects could not be read.
        objects: u64,
    },
    /// Letting a directory give roles and labels.
    Directory {
        name: String,
        /// Its highest labels, and those of its rules.
        labels: Vec<Label>,
        /// Of all that is said about it, but its secrets.
        #[serde(with = "serde_bytes")]
        digest: [u8; 32],
    },
}

/// How many operators are needed to create an access key with another label than the default one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRule {
    /// 1 or 2.
    pub operators: u32,
    /// Requests for approval that are neither used nor expired.
    pub requests: Vec<ApprovalRequest>,
}

/// A request for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalRequest {
    /// 0 from servers of release 0.5.0.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub number: u64,
    /// The action.
    pub subject: ApprovalSubject,
    /// The operator who requested it, which counts as an approval.
    pub requested_by: u64,
    /// The other operator who approved it.
    pub approved_by: Option<u64>,
    /// Why, if the operator said so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Cluster time in milliseconds until it expires.
    pub expires_in_ms: u64,
}

service! {
    /// Manages approvals by two operators.
    pub trait Approvals at "/members/approvals/" in approval_calls {
        /// The present rule, and the open requests.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn key_rule() -> KeyRule;
        /// Requires two operators from now on.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn require_two_operators() -> ();
        /// Requests an approval. Returns its number, or the number of an open request for the same action.
        #[call(NotRepeatable, by: Operator, audit: Request, scope: none)]
        fn request_approval(subject: ApprovalSubject) -> u64;
        /// Approves a request. Returns whether two different operators have approved it now.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn approve_request(number: u64) -> bool;
        /// The settings of the cluster. Every metadata server that answers the leader has them afterwards.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn cluster_settings() -> SettingsReport;
        /// Changes a setting of the cluster, or asks for that as one of two operators.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_cluster_setting(name: String, value: String) -> SettingChange;
    }
}
