//! Proposals: the entries of the Raft log.
//!
//! A proposal carries everything that `apply` needs besides the state: the proposer's wall clock, wrapped keys, sealed
//! attributes, random ids. There are two halves of commands, since one day they will live in different Raft groups:
//! `cluster` (disks, groups, keys, users) and `namespace` (sessions, buckets, objects, and epochs as commits see them).
//! A command brings what its half needs from the other one.
//!
//! Proposals are stored for ever. A variant or a field (with `#[serde(default)]`) may be added, and none may change.
//! Golden files hold one of each.

mod arguments;
mod backup_hold;
mod cluster;
mod directories;
mod disk_classes;
mod healing;
mod lifecycle;
mod namespace;
mod policies;
mod recoding;
mod relabel;
pub mod request_digest;
mod transfers;
mod upload;
mod version;

use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};

pub use crate::tables::{LabelWord, SealedTags};
pub use arguments::{CommittedLocation, CopiedVersion, ExpectedVersion};
pub use backup_hold::HoldCommand;
pub use cluster::{
    ApprovalCommand, BeginMove, CertificateCommand, CertificateEvidence, ClusterCommand,
    DeleteTarget, DestructionCommand, EndMove, ListCommand, MemberSwap, NamedKeyCommand,
    RecoveryCommand, RingCommand,
};
pub use directories::DirectoryCommand;
pub use disk_classes::ClassCommand;
pub use healing::HealingCommand;
pub use lifecycle::{Expire, ExpiredKind, ExpiredVersion};
pub use namespace::{
    Commit, CopiedManifest, CopyObject, CopyPart, Delete, GroupSummary, MakeBucket,
    NameDescribedDataset, NamespaceCommand, ResealRows, ResealedRow, SetAttributes,
    SetBucketSetting, SetBucketTags, SetTags,
};
pub use policies::{PolicyCommand, RoleCommand, SealedPolicy};
pub use recoding::RecodeCommand;
pub use relabel::{CopyLabelCommand, RelabelBucket};
pub use transfers::{
    EraseStep, IncomingTransfer, NewExport, ReplaceVersion, SealedMirrorChange, TransferCommand,
};
pub use upload::{CommitPart, CompleteUpload, CreateUpload};
pub use version::{DeleteVersion, SetObjectLock};

/// Longest encoded command. The log, the network and `apply` are sized for it.
pub const MAX_COMMAND_BYTES: usize = 256 << 10;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposer's wall clock. It becomes the time of an object or a bucket, and the date of a default retention.
    pub wall: WallTime,
    /// What to do.
    pub command: Command,
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Cluster time moves on. Each half has its own copy, which its own log moves.
    Tick(Tick),
    /// Disks, groups, keys, users.
    Cluster(ClusterCommand),
    /// Sessions, buckets, objects.
    Namespace(NamespaceCommand),
    /// Raises the feature level. Each half has its own copy.
    Raise(RaiseLevel),
    /// Marks the entry at which the servers compare their rows. Changes nothing. Needs level 2.
    Audit,
    /// Operators add downtime to cluster time, in each half. Needs level 4.
    Downtime(DowntimeCommand),
    /// Gives a bucket another label, which may take two operators. Needs level 7.
    Relabel(RelabelBucket),
    /// Deletes what operators have named for a destruction. Needs level 7.
    DeleteTarget(DeleteTarget),
    /// Commands that share an entry. Each is applied and answered as if it had its own. Needs level 8.
    Batch(Vec<BatchedCommand>),
    /// Sites, transfers and erased records. Needs level 8.
    Transfer(Box<TransferCommand>),
    /// Removes those of these groups that hold nothing, from both halves at once. Needs level 10.
    RemoveGroups(Vec<types::GroupId>),
    /// The buckets with copies follow a raise of a label. Needs level 11.
    CopyLabel(CopyLabelCommand),
}

impl Command {
    /// Whether an idle cluster proposes it, and a restore loses nothing without it. Such commands alone cause no copying
    /// to the data disks.
    pub fn is_routine(&self) -> bool {
        match self {
            Self::Tick(_) | Self::Audit => true,
            Self::Cluster(command) => matches!(
                command,
                ClusterCommand::AnchorTrail { .. } | ClusterCommand::NoteDiskContents { .. }
            ),
            // A restore removes sessions and leases, and continues beyond all ids.
            Self::Namespace(command) => matches!(
                command,
                NamespaceCommand::OpenSession { .. }
                    | NamespaceCommand::RenewSession { .. }
                    | NamespaceCommand::OpenLease { .. }
                    | NamespaceCommand::CloseLease { .. }
                    | NamespaceCommand::ReserveBlobIds { .. }
            ),
            _ => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchedCommand {
    /// As [`Proposal::wall`].
    pub wall: WallTime,
    pub command: NamespaceCommand,
}

/// Raises the feature level (`feature_level.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    /// The new level.
    pub level: u32,
}

/// Cluster time moves on.
///
/// A tick names the time from which it moves on. If two proposers measured the same second, the second tick is refused,
/// so that no second counts twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick {
    /// Cluster time when the proposer began to measure, in milliseconds.
    pub from_ms: u64,
    /// Monotonic time since then. `apply` limits it.
    pub elapsed_ms: u64,
}

/// What an operator does about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DowntimeCommand {
    /// Proposes downtime to add. It replaces a proposal that is not approved yet.
    Propose {
        /// The operator's number.
        by: u64,
        /// How long the cluster was down.
        length_ms: u64,
        /// The reason, for the operator who approves it.
        reason: String,
    },
    /// Approves and adds what another operator has proposed.
    Approve {
        /// The operator's number.
        by: u64,
        /// The number of the proposal.
        number: u64,
    },
}
