//! The messages between the servers' Raft, encoded by `types::codec`.
//!
//! | path | body | answer |
//! | --- | --- | --- |
//! | `/raft/append` | [`AppendCall`] | [`AppendResult`] |
//! | `/raft/vote`, `/raft/pre-vote` | [`VoteCall`] | [`VoteResult`] |
//! | `/raft/transfer` | [`TransferCall`] | [`TransferResult`] |
//! | `/raft/digest` | [`DigestQuery`] | `AuditDigest`, or none if it comes too late |
//! | `/raft/verdict` | [`AuditVerdict`] | nothing |
//! | `/raft/level` | nothing | the highest feature level that the server knows |
//! | `/raft/read-index` | nothing | [`LogPosition`]: the entry that rows must have reached to be read from now on |
//! | `/raft/received` | 16 bytes: the id of a snapshot file | how many parts of it have arrived |
//! | `/raft/snapshot` | [`StoredVote`], then the snapshot's parts without the trailer; if some have arrived before, first how many | [`StoredVote`] |
//! | `/raft/rows-offered` | the names of the files that a manifest names; the receiver gives up its other spares | the entry of its own layered snapshot, or none |
//! | `/raft/rows-held` | the name and digest of such a file | whether the receiver has it, verified |
//! | `/raft/rows` | the parts of such a file, in the same way as a snapshot's | nothing |
//! | `/raft/condition` | padding | [`ServerCondition`], padded |
//! | `/raft/restore` | a snapshot's parts, in the same way | nothing |
//! | `/raft/restore-all` | [`LogRestart`], then a snapshot's parts, in the same way | nothing |
//!
//! Other calls below `/raft/` belong to the service.
//!
//! The messages mirror openraft's types, as the stored records do. So an upgrade of openraft that renames a field does
//! not make servers of two builds misunderstand each other.
//!
//! A request for a vote says only whether a leader has handed over, not which leader. The receiver assumes its own. So a
//! late request can cost an election. Reads stay linearizable, because none relies on a lease.

use super::AppendOutcome;
use crate::fitness::Standing;
use crate::type_config::{Entry, LogId, LogPosition, StoredEntry, StoredVote, TypeConfig, Vote};
use messages::metadata::WallTime;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

pub(super) const APPEND_PATH: &str = "/raft/append";
pub(super) const VOTE_PATH: &str = "/raft/vote";
pub(super) const PRE_VOTE_PATH: &str = "/raft/pre-vote";
pub(super) const TRANSFER_PATH: &str = "/raft/transfer";
pub(super) const SNAPSHOT_PATH: &str = "/raft/snapshot";
pub(super) const RECEIVED_PATH: &str = "/raft/received";
pub(super) const ROWS_OFFERED_PATH: &str = "/raft/rows-offered";
pub(super) const ROWS_HELD_PATH: &str = "/raft/rows-held";
pub(super) const ROWS_PATH: &str = "/raft/rows";
pub(super) const DIGEST_PATH: &str = "/raft/digest";
pub(super) const VERDICT_PATH: &str = "/raft/verdict";
pub(super) const LEVEL_PATH: &str = "/raft/level";
pub(super) const READ_INDEX_PATH: &str = "/raft/read-index";
pub(super) const CONDITION_PATH: &str = "/raft/condition";
pub(super) const RESTORE_PATH: &str = "/raft/restore";
pub(super) const RESTORE_ALL_PATH: &str = "/raft/restore-all";

fn positions(id: Option<LogId>) -> Option<LogPosition> {
    id.map(LogPosition::from)
}

fn ids(position: Option<LogPosition>) -> Option<LogId> {
    position.map(LogId::from)
}

/// The id of a snapshot file at its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotFileId(#[serde(with = "serde_bytes")] pub(crate) [u8; 16]);

/// Appends entries after `behind`. Entries up to `committed` are committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AppendCall {
    pub(crate) vote: StoredVote,
    pub(crate) behind: Option<LogPosition>,
    pub(crate) entries: Vec<StoredEntry>,
    pub(crate) committed: Option<LogPosition>,
    /// The receiver has acknowledged the entry `behind` to this leader. If it lacks that entry, it was reverted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) acknowledged: bool,
}

impl AppendCall {
    /// Where the receiver's log matches the sender's once it has stored all entries.
    pub(super) fn last(&self) -> Option<LogPosition> {
        self.entries.last().map(|entry| entry.at).or(self.behind)
    }
}

impl From<&AppendEntriesRequest<TypeConfig>> for AppendCall {
    fn from(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: (&request.vote).into(),
            behind: positions(request.prev_log_id),
            entries: request.entries.iter().map(StoredEntry::from).collect(),
            committed: positions(request.leader_commit),
            acknowledged: false,
        }
    }
}

impl From<AppendCall> for AppendEntriesRequest<TypeConfig> {
    /// Ignores a commit of a later leader than the sender, which versions up to 0.3.0 may send. Their openraft
    /// (0.10.0-alpha.37) checks that it leads, and then reads the commit. If it is deposed and elected again in between, it
    /// sends its old vote with the new commit. A follower that missed both elections would apply replaced entries. The
    /// simulation has one thread, and cannot show this race.
    fn from(append: AppendCall) -> Self {
        let vote = Vote::from(append.vote);
        Self {
            vote,
            prev_log_id: ids(append.behind),
            entries: append.entries.into_iter().map(Entry::from).collect(),
            leader_commit: ids(append.committed).filter(|id| id.leader_id <= vote.leader_id),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendResult {
    /// All entries are durable.
    All,
    /// Entries up to this one are durable.
    UpTo(Option<LogPosition>),
    /// The entry before them is missing.
    Conflict,
    /// Another server leads, or wants to.
    Later(StoredVote),
}

impl AppendResult {
    /// The answer to a message that ends at `last`. Openraft's hint about a conflict is not sent.
    pub(super) fn new(outcome: &AppendOutcome, last: Option<LogPosition>) -> Self {
        match outcome {
            Ok(stored) if positions(*stored) == last => Self::All,
            Ok(stored) => Self::UpTo(positions(*stored)),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::Later(vote.into()),
        }
    }

    /// What this answer says about `call`. `None`: a conflict, although the call begins the log.
    pub(super) fn outcome_of(self, call: &AppendCall) -> Option<AppendOutcome> {
        Some(match self {
            Self::All => Ok(ids(call.last())),
            Self::UpTo(position) => Ok(ids(position)),
            Self::Conflict => Err(AppendError::Conflict {
                log_id: call.behind?.into(),
                hint: None,
            }),
            Self::Later(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

/// Asks for a vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteCall {
    pub(crate) vote: StoredVote,
    pub(crate) last: Option<LogPosition>,
    /// Whether the leader itself has asked for the election.
    pub(crate) transfer: bool,
}

impl From<&VoteRequest<TypeConfig>> for VoteCall {
    fn from(request: &VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: (&request.vote).into(),
            last: positions(request.last_log_id),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteCall {
    /// The request for a server whose vote is `own`.
    ///
    /// The message does not say which leader has asked for the election, so it counts as the receiver's leader. A late
    /// message can then end the lease of a later leader. That costs an election, and no read relies on a lease.
    pub(super) fn request_to(self, own: Vote) -> VoteRequest<TypeConfig> {
        VoteRequest {
            vote: self.vote.into(),
            last_log_id: ids(self.last),
            leadership_transfer_from: self.transfer.then_some(own),
        }
    }
}

/// The server's vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteResult {
    pub(crate) vote: StoredVote,
    pub(crate) granted: bool,
    pub(crate) last: Option<LogPosition>,
}

impl From<&VoteResponse<TypeConfig>> for VoteResult {
    fn from(response: &VoteResponse<TypeConfig>) -> Self {
        Self {
            vote: (&response.vote).into(),
            granted: response.vote_granted,
            last: positions(response.last_log_id),
        }
    }
}

impl From<VoteResult> for VoteResponse<TypeConfig> {
    fn from(voted: VoteResult) -> Self {
        Self {
            vote: voted.vote.into(),
            vote_granted: voted.granted,
            last_log_id: ids(voted.last),
        }
    }
}

/// Asks the server to take over leadership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TransferCall {
    pub(crate) from: StoredVote,
    pub(crate) to: u64,
    pub(crate) last: Option<LogPosition>,
}

impl From<&TransferLeaderRequest<TypeConfig>> for TransferCall {
    fn from(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: request.from_leader().into(),
            to: *request.to_node_id(),
            last: positions(request.last_log_id().copied()),
        }
    }
}

impl From<TransferCall> for TransferLeaderRequest<TypeConfig> {
    fn from(transfer: TransferCall) -> Self {
        Self::new(transfer.from.into(), transfer.to, ids(transfer.last))
    }
}

/// Whether the server takes over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransferResult {
    /// It will stand for election.
    Yes,
    /// Another server leads meanwhile.
    VoteChanged {
        expected: StoredVote,
        actual: StoredVote,
    },
    /// Its log is shorter than the leader's.
    Behind {
        expected: Option<LogPosition>,
        actual: Option<LogPosition>,
    },
}

impl From<&TransferLeaderResponse<TypeConfig>> for TransferResult {
    fn from(response: &TransferLeaderResponse<TypeConfig>) -> Self {
        match response {
            Ok(()) => Self::Yes,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => Self::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => Self::Behind {
                expected: positions(*expected),
                actual: positions(*actual),
            },
        }
    }
}

impl From<TransferResult> for TransferLeaderResponse<TypeConfig> {
    fn from(transferred: TransferResult) -> Self {
        match transferred {
            TransferResult::Yes => Ok(()),
            TransferResult::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged {
                    expected: expected.into(),
                    actual: actual.into(),
                })
            }
            TransferResult::Behind { expected, actual } => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: ids(expected),
                    actual: ids(actual),
                })
            }
        }
    }
}

/// Asks for the digest of the rows at an audit. The server answers once it has reached that entry, or when the time is
/// over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DigestQuery {
    pub(crate) entry: u64,
    pub(crate) within_ms: u64,
}

/// The digest that most servers have at an audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuditVerdict {
    pub(crate) entry: u64,
    pub(crate) right: [u8; 32],
}

/// The condition of a server. Its peers ask for it every second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerCondition {
    /// Whether its disk has room for proposals.
    pub(crate) room: bool,
    /// Its wall clock.
    pub(crate) wall: WallTime,
    /// The last entry that it has applied. `None` while it waits for what it has lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) applied: Option<u64>,
    /// Present if it has lost its state: it needs a snapshot that reaches this entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<u64>,
    /// Present if it has lost its log as well: a number that identifies this wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) anew: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) row_cache: Option<messages::row_cache::RowCacheState>,
    /// `None` while it waits for what it has lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) standing: Option<Standing>,
    /// Rises while it receives, verifies or loads another server's snapshot.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub(crate) snapshot_steps: u64,
}

impl ServerCondition {
    pub(crate) fn lost(&self) -> Option<LostData> {
        let all = self.anew.map(|wait| LostData::All { wait });
        all.or(self.needs.map(|needs| LostData::State { needs }))
    }
}

/// What a server has lost. It takes no part in Raft until a leader has sent a replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LostData {
    /// Its state. By its log it has acknowledged everything up to this entry, so the snapshot must reach it.
    State { needs: u64 },
    /// Its state and its log.
    All {
        /// Random for each wait, so that a snapshot for an earlier wait does not count.
        wait: u64,
    },
}

/// The beginning of a new log, besides a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogRestart {
    /// The wait that it is for.
    pub(crate) wait: u64,
    /// The leader's vote. A quorum has confirmed it since the snapshot's last entry was committed.
    pub(crate) vote: StoredVote,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::audit_records::AuditDigest;
    use crate::type_config::{EncodedProposal, Membership, Payload};
    use openraft::BasicNode;
    use serde::de::DeserializeOwned;
    use std::collections::{BTreeMap, BTreeSet};
    use std::fmt::Debug;
    use types::codec;

    /// Compares an encoded message with its golden file, and decodes the file again.
    fn golden<T: Serialize + DeserializeOwned + PartialEq + Debug>(name: &str, message: &T) {
        let folder = env!("CARGO_MANIFEST_DIR");
        let name = format!("raft-message-{name}.mp");
        let file = golden::check(folder, &name, &codec::encode(message));
        assert_eq!(&codec::decode::<T>(&file).unwrap(), message, "{name}");
    }

    fn id(index: u64) -> LogId {
        LogPosition {
            term: 3,
            leader: 2,
            index,
        }
        .into()
    }

    /// A follower would take its entries of the earlier term for committed, though they were replaced.
    #[test]
    fn a_commit_of_a_later_term_than_its_sender_is_ignored() {
        for (term, expected) in [(2, None), (3, Some(id(5))), (4, Some(id(5)))] {
            let call = AppendCall {
                vote: (&Vote::new_committed(term, 2)).into(),
                behind: None,
                entries: Vec::new(),
                committed: Some(id(5).into()),
                acknowledged: false,
            };
            assert_eq!(AppendEntriesRequest::from(call).leader_commit, expected);
        }
    }

    #[test]
    fn the_id_of_a_file_of_rows_is_golden() {
        let (name, digest) = ("rows-07-01-a5".to_owned(), [0x3c; 32]);
        golden(
            "rows-held",
            &crate::storage::snapshot::RowFileId { name, digest },
        );
    }

    /// Every message survives the conversion to openraft's types and back, and its encoding stays the same.
    #[test]
    fn messages_are_golden() {
        let vote = Vote::new_committed(3, 2);
        let voters = BTreeSet::from([1, 2]);
        let nodes = BTreeMap::from([(1, BasicNode::new("one")), (2, BasicNode::new("two"))]);
        let servers = Membership::new(vec![voters], nodes).unwrap();
        let entry = |index, payload| Entry {
            log_id: id(index),
            payload,
        };
        let append = AppendEntriesRequest {
            vote,
            prev_log_id: Some(id(4)),
            entries: vec![
                entry(5, Payload::Blank),
                entry(6, Payload::Normal(EncodedProposal("a proposal".into()))),
                entry(7, Payload::Membership(servers)),
            ],
            leader_commit: Some(id(5)),
        };
        golden("sent-file", &SnapshotFileId([9; 16]));
        let sent = AppendCall::from(&append);
        golden("append", &sent);
        assert_eq!(
            AppendCall::from(&AppendEntriesRequest::from(sent.clone())),
            sent
        );
        let conflict = AppendError::Conflict {
            log_id: id(4),
            hint: None,
        };
        for (name, outcome) in [
            ("appended", Ok(Some(id(7)))),
            ("appended-up-to", Ok(Some(id(6)))),
            ("appended-conflict", Err(conflict)),
            ("appended-later", Err(AppendError::HigherVote(vote))),
        ] {
            let answer = AppendResult::new(&outcome, sent.last());
            golden(name, &answer);
            assert_eq!(answer.outcome_of(&sent), Some(outcome));
        }
        golden(
            "digest-at",
            &DigestQuery {
                entry: 7,
                within_ms: 1000,
            },
        );
        let noted = AuditDigest {
            digest: [9; 32],
            examined_ms: Some(60_000),
        };
        golden("noted", &Some(noted));
        golden(
            "verdict",
            &AuditVerdict {
                entry: 7,
                right: [9; 32],
            },
        );

        let ballot = VoteRequest {
            vote: Vote::new(4, 1),
            last_log_id: Some(id(7)),
            leadership_transfer_from: Some(vote),
        };
        golden("ballot", &VoteCall::from(&ballot));
        assert_eq!(VoteCall::from(&ballot).request_to(vote), ballot);
        let voted = VoteResponse {
            vote,
            vote_granted: true,
            last_log_id: None,
        };
        golden("voted", &VoteResult::from(&voted));
        assert_eq!(VoteResponse::from(VoteResult::from(&voted)), voted);
        let transfer = TransferLeaderRequest::new(vote, 1, Some(id(7)));
        golden("transfer", &TransferCall::from(&transfer));
        assert_eq!(
            TransferLeaderRequest::from(TransferCall::from(&transfer)),
            transfer
        );
        for (name, answer) in [
            ("transferred", Ok(())),
            (
                "transferred-vote",
                Err(TransferLeaderError::VoteChanged {
                    expected: vote,
                    actual: Vote::new(4, 1),
                }),
            ),
            (
                "transferred-behind",
                Err(TransferLeaderError::LogNotFlushed {
                    expected: Some(id(7)),
                    actual: None,
                }),
            ),
        ] {
            let sent = TransferResult::from(&answer);
            golden(name, &sent);
            assert_eq!(TransferLeaderResponse::from(sent), answer);
        }
        let well = ServerCondition {
            room: true,
            wall: WallTime(1_700_000_000_000),
            applied: None,
            needs: None,
            anew: None,
            row_cache: None,
            standing: None,
            snapshot_steps: 0,
        };
        golden("condition", &well);
        golden(
            "condition-applied",
            &ServerCondition {
                applied: Some(69),
                ..well.clone()
            },
        );
        let lost = ServerCondition {
            room: false,
            needs: Some(70),
            ..well.clone()
        };
        golden("condition-lost", &lost);
        let lost = ServerCondition {
            anew: Some(71),
            ..well.clone()
        };
        golden("condition-lost-log", &lost);
        let standing = Some(Standing {
            volume_ms: Some(4),
            resting: true,
            ..Standing::default()
        });
        let resting = ServerCondition { standing, ..well };
        golden("condition-standing", &resting);
        let padded = codec::encode(&messages::trouble::Padded::new(&resting));
        assert_eq!(codec::decode::<ServerCondition>(&padded).unwrap(), resting);
        let vote = StoredVote::from(&vote);
        golden("anew", &LogRestart { wait: 71, vote });
        golden("read-index", &LogPosition::from(id(7)));
    }
}
