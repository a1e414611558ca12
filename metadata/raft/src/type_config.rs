//! Openraft's type parameters, and how its values are stored.
//!
//! The `Stored…` types mirror openraft's own. Log and snapshot files contain them, so an upgrade of openraft that
//! renames a field does not make old files unreadable.
//!
//! Openraft is pinned to one version, because its patch releases change the API and the behaviour of elections. Run `cargo
//! xtask upgrade` when you change the version.

use crate::runtime::EssentialTasks;
use bytes::Bytes;
use metadata_state::reply::Reply;
use openraft_rt::deterministic_rng::DeterministicRng;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Tokio, with openraft's randomness derived from a seed. It panics outside a [`Runtime::scope`].
pub(crate) type Runtime = DeterministicRng<EssentialTasks>;

openraft::declare_raft_types!(
    /// Openraft's parameters. Proposals are opaque bytes until they are applied.
    pub(crate) TypeConfig:
        D = EncodedProposal,
        R = ProposalReply,
        AsyncRuntime = Runtime,
);

/// A proposal that `types::codec` has encoded once, for log and network.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct EncodedProposal(pub(crate) Bytes);

impl fmt::Display for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a proposal of {} bytes", self.0.len())
    }
}

/// Never prints a proposal, since it contains names and wraps.
impl fmt::Debug for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The reply to an entry. `None` for an entry without a proposal.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ProposalReply(pub(crate) Option<Reply>);

impl fmt::Debug for ProposalReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Answer(..)")
    }
}

pub(crate) type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Vote = openraft::impls::Vote<LeaderId>;
pub(crate) type Payload = openraft::EntryPayload<EncodedProposal, Membership>;
pub(crate) type Entry = openraft::Entry<LeaderId, Payload>;
pub(crate) type Membership = openraft::Membership<u64, openraft::BasicNode>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Membership>;

/// The id of a log entry: the leader that wrote it, and its index. The order is that of Raft's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The leader's term.
    pub term: u64,
    pub leader: u64,
    /// Its index in the log, from 0.
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "entry {} (term {} of {})",
            self.index,
            self.term,
            types::NodeId::new(self.leader)
        )
    }
}

impl From<LogId> for LogPosition {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            leader: id.leader_id.node_id,
            index: id.index,
        }
    }
}

impl From<LogPosition> for LogId {
    fn from(at: LogPosition) -> Self {
        LogId::new(
            LeaderId {
                term: at.term,
                node_id: at.leader,
            },
            at.index,
        )
    }
}

/// A vote as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredVote {
    term: u64,
    candidate: u64,
    committed: bool,
}

impl From<&Vote> for StoredVote {
    fn from(vote: &Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            candidate: vote.leader_id.node_id,
            committed: vote.committed,
        }
    }
}

impl From<StoredVote> for Vote {
    fn from(stored: StoredVote) -> Self {
        Self {
            leader_id: LeaderId {
                term: stored.term,
                node_id: stored.candidate,
            },
            committed: stored.committed,
        }
    }
}

/// The voters and learners, with their addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredMembers {
    /// One set of voters, or two during a change of membership.
    voters: Vec<BTreeSet<u64>>,
    /// The addresses of voters and learners.
    addresses: BTreeMap<u64, String>,
}

impl From<&Membership> for StoredMembers {
    fn from(membership: &Membership) -> Self {
        Self {
            voters: membership.get_joint_config().clone(),
            addresses: membership
                .nodes()
                .map(|(id, node)| (*id, node.addr.clone()))
                .collect(),
        }
    }
}

impl From<StoredMembers> for Membership {
    fn from(stored: StoredMembers) -> Self {
        let nodes: BTreeMap<u64, openraft::BasicNode> = stored
            .addresses
            .into_iter()
            .map(|(id, address)| (id, openraft::BasicNode::new(address)))
            .collect();
        Membership::new(stored.voters, nodes)
            .expect("Raft stores no membership that it would refuse")
    }
}

/// How far a state has come: the label of a snapshot, and the mark that the store commits with each batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AppliedMark {
    /// The last entry in it.
    pub(crate) applied: Option<LogPosition>,
    /// The entry that set its membership.
    servers_at: Option<LogPosition>,
    servers: StoredMembers,
}

impl AppliedMark {
    pub(crate) fn new(applied: Option<LogId>, membership: &StoredMembership) -> Self {
        Self {
            applied: applied.map(LogPosition::from),
            servers_at: (*membership.log_id()).map(LogPosition::from),
            servers: membership.membership().into(),
        }
    }

    pub(crate) fn applied_id(&self) -> Option<LogId> {
        self.applied.map(LogId::from)
    }

    pub(crate) fn membership(&self) -> StoredMembership {
        StoredMembership::new(
            self.servers_at.map(LogId::from),
            self.servers.clone().into(),
        )
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied_id(),
            last_membership: self.membership(),
        }
    }
}

/// The content of a stored entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredPayload {
    /// Empty: a new leader's first entry.
    Blank,
    Proposal(EncodedProposal),
    /// A change of membership.
    Servers(StoredMembers),
}

/// One entry as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredEntry {
    pub(crate) at: LogPosition,
    pub(crate) payload: StoredPayload,
}

impl From<&Entry> for StoredEntry {
    fn from(entry: &Entry) -> Self {
        Self {
            at: entry.log_id.into(),
            payload: match &entry.payload {
                Payload::Blank => StoredPayload::Blank,
                Payload::Normal(proposal) => StoredPayload::Proposal(proposal.clone()),
                Payload::Membership(membership) => StoredPayload::Servers(membership.into()),
            },
        }
    }
}

impl From<StoredEntry> for Entry {
    fn from(stored: StoredEntry) -> Self {
        Entry {
            log_id: stored.at.into(),
            payload: match stored.payload {
                StoredPayload::Blank => Payload::Blank,
                StoredPayload::Proposal(proposal) => Payload::Normal(proposal),
                StoredPayload::Servers(servers) => Payload::Membership(servers.into()),
            },
        }
    }
}
