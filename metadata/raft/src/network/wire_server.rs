//! Raft over the network, the answering end.

mod snapshots;

use super::message::{
    APPEND_PATH, AppendCall, AppendResult, AuditVerdict, CONDITION_PATH, DIGEST_PATH, DigestQuery,
    LEVEL_PATH, LogRestart, LostData, PRE_VOTE_PATH, READ_INDEX_PATH, RESTORE_ALL_PATH,
    RESTORE_PATH, SNAPSHOT_PATH, ServerCondition, TRANSFER_PATH, TransferCall, TransferResult,
    VERDICT_PATH, VOTE_PATH, VoteCall, VoteResult,
};
use super::pacing::Pacing;
use super::{FULL, LocalRaft, read_index};
use crate::reversion::REVERTED;
use crate::state_machine::OpenraftSnapshot;
use crate::storage::snapshot::{SnapshotError, SnapshotStore};
use crate::time::wall_now;
use crate::type_config::StoredVote;
use futures::future::BoxFuture;
use messages::trouble::Padded;
use metadata_state::feature_level;
use parking_lot::{Mutex, MutexGuard};
use rpc::{CallResponse, Incoming, PartError, PartReader, StatusCode, make_response};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use snapshots::{receive_snapshot, transfer};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use types::codec::{self, DecodeError};

/// Longest call apart from snapshots. The longest entries that are sent at once fit into it.
const LONGEST: usize = 32 << 20;
/// Longest part of a snapshot: a full part, and one more row.
const LONGEST_PART: usize = 8 << 20;

/// Answers Raft's calls for one server while it runs.
#[derive(Clone, Default)]
pub struct RaftCallHandler {
    own: Arc<Mutex<Option<LocalRaft>>>,
    /// Present while the server waits for a snapshot before it can take part.
    waiting: Arc<Mutex<Option<PendingRestore>>>,
    pub(super) pacing: Arc<Pacing>,
}

/// The wait of a server that has lost its state, and perhaps its log.
#[derive(Clone)]
struct PendingRestore {
    snapshots: Arc<SnapshotStore>,
    lost: LostData,
    /// Whether it accepts no more snapshots. Two leaders may send one, and each snapshot belongs to its own vote.
    done: Arc<tokio::sync::Mutex<bool>>,
    heard: mpsc::Sender<RestoreEvent>,
}

/// What the waiting server hears.
enum RestoreEvent {
    /// A leader exists: it or a follower has asked for the condition, or it has sent a part of a snapshot.
    Leader,
    /// The snapshot has arrived, and the vote for a new log.
    Snapshot(Option<StoredVote>),
}

/// Why a call is refused.
#[derive(Debug, thiserror::Error)]
enum RaftCallError {
    #[error("there is no such call")]
    Unknown,
    #[error("the call is too long, or broke off")]
    Long,
    #[error("the call cannot be read")]
    Malformed(#[from] DecodeError),
    #[error("the server is not running")]
    NotRunning,
    #[error("{FULL}")]
    Full,
    #[error("{REVERTED}")]
    Reverted,
    #[error("the snapshot does not reach entry {0}")]
    Early(u64),
    #[error("this server waits for something else, or for nothing any more")]
    NotAsked,
    #[error("{0}")]
    Raft(String),
    #[error("the snapshot does not arrive")]
    Part(#[from] PartError),
    #[error("a snapshot is being received")]
    Busy,
    #[error("the snapshot is refused")]
    Snapshot(#[from] SnapshotError),
}

impl RaftCallError {
    fn status(&self) -> StatusCode {
        match self {
            Self::Unknown => StatusCode::NOT_FOUND,
            Self::Long | Self::Malformed(_) | Self::Part(_) => StatusCode::BAD_REQUEST,
            Self::NotRunning
            | Self::Full
            | Self::Reverted
            | Self::Early(_)
            | Self::NotAsked
            | Self::Raft(_)
            | Self::Busy
            | Self::Snapshot(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

fn raft(error: impl std::fmt::Display) -> RaftCallError {
    RaftCallError::Raft(error.to_string())
}

impl RaftCallHandler {
    /// Sets the server that answers from now on. `None`: it does not run.
    pub(super) fn answer_for(&self, peer: Option<LocalRaft>) {
        self.pacing
            .follow(peer.as_ref().map(|own| own.raft.server_metrics()));
        *self.own.lock() = peer;
    }

    /// Waits until a leader has sent a snapshot, which is the current one then, and the vote for a new log if the log
    /// is lost. Gives up after `limit` without a sign of a leader.
    pub(super) async fn wait_for_restore(
        &self,
        snapshots: &Arc<SnapshotStore>,
        lost: LostData,
        limit: Duration,
    ) -> Option<Option<StoredVote>> {
        let (heard, mut hears) = mpsc::channel(1);
        let done = Arc::<tokio::sync::Mutex<bool>>::default();
        *self.waiting() = Some(PendingRestore {
            snapshots: Arc::clone(snapshots),
            lost,
            done: Arc::clone(&done),
            heard,
        });
        let sent = loop {
            match tokio::time::timeout(limit, hears.recv()).await {
                Ok(Some(RestoreEvent::Leader)) => {}
                Ok(Some(RestoreEvent::Snapshot(vote))) => break Some(vote),
                Ok(None) | Err(_) => break None,
            }
        };
        *self.waiting() = None;
        // A call that is still running changes nothing any more.
        *done.lock().await = true;
        snapshots.remove_abandoned_files().await;
        sent
    }

    fn waiting(&self) -> MutexGuard<'_, Option<PendingRestore>> {
        self.waiting.lock()
    }

    /// Answers a call of another metadata server. The caller may lead without this server knowing it. Raft judges by
    /// terms and logs, and the certificate proves who calls.
    pub fn answer<'a>(&'a self, path: &'a str, body: Incoming) -> BoxFuture<'a, CallResponse> {
        Box::pin(async move {
            match self.handle_call(path, body).await {
                Ok(encoded) => make_response(StatusCode::OK, encoded),
                Err(refused) => {
                    tracing::debug!(error = %refused, path, "a call of a peer is refused");
                    make_response(refused.status(), refused.to_string())
                }
            }
        })
    }

    async fn handle_call(&self, path: &str, body: Incoming) -> Result<Vec<u8>, RaftCallError> {
        let waiting = self.waiting().clone();
        if let Some(waiting) = waiting {
            return waiting.handle_call(path, body).await;
        }
        let own = self.own()?;
        if own.reversion.is_found() {
            return Err(RaftCallError::Reverted);
        }
        let (server, snapshots, audits) = (&own.raft, &own.snapshots, &own.audits);
        match path {
            CONDITION_PATH => {
                read::<IgnoredAny>(body).await?;
                encode_answer(&Padded::new(own.condition().await))
            }
            APPEND_PATH => {
                let append: AppendCall = read(body).await?;
                if !own.takes(append.entries.len()).await {
                    return Err(RaftCallError::Full);
                }
                let (last, acknowledged) = (append.last(), append.acknowledged);
                let appended = server.append_entries(append.into()).await;
                let result = AppendResult::new(&appended.map_err(raft)?, last);
                // The leader's Raft must not hear of this conflict: it counts on what was acknowledged.
                if acknowledged && result == AppendResult::Conflict {
                    own.reversion.note_found();
                    return Err(RaftCallError::Reverted);
                }
                encode_answer(&result)
            }
            VOTE_PATH => {
                let ballot: VoteCall = read(body).await?;
                let voted = server.vote(ballot.request_to(own.vote())).await;
                encode_answer(&VoteResult::from(&voted.map_err(raft)?))
            }
            PRE_VOTE_PATH => {
                let ballot: VoteCall = read(body).await?;
                let voted = server.pre_vote(ballot.request_to(own.vote())).await;
                encode_answer(&VoteResult::from(&voted.map_err(raft)?))
            }
            TRANSFER_PATH => {
                let transfer: TransferCall = read(body).await?;
                let transferred = server.handle_transfer_leader(transfer.into()).await;
                encode_answer(&TransferResult::from(&transferred.map_err(raft)?))
            }
            DIGEST_PATH => {
                let DigestQuery { entry, within_ms } = read(body).await?;
                encode_answer(&audits.noted(entry, Duration::from_millis(within_ms)).await)
            }
            VERDICT_PATH => {
                let AuditVerdict { entry, right } = read(body).await?;
                audits.judge(entry, right).await;
                encode_answer(&())
            }
            LEVEL_PATH => encode_answer(&feature_level::KNOWN),
            READ_INDEX_PATH => {
                self.pacing.suspend();
                encode_answer(&read_index(server).await.map_err(raft)?)
            }
            SNAPSHOT_PATH => {
                let mut parts = PartReader::new(body, LONGEST_PART);
                let received = match first_of::<StoredVote>(&mut parts).await {
                    Ok(vote) => {
                        let file = receive_snapshot(snapshots, parts, || {}).await;
                        file.map(|file| (vote, file))
                    }
                    Err(refused) => Err(refused),
                };
                let installed = match received {
                    Ok((vote, file)) => {
                        let snapshot = OpenraftSnapshot {
                            meta: file.label.meta(),
                            snapshot: file,
                        };
                        let installed = server.install_full_snapshot(vote.into(), snapshot).await;
                        installed.map_err(raft)
                    }
                    Err(refused) => Err(refused),
                };
                // A file that was not installed is dropped by now.
                snapshots.remove_abandoned_files().await;
                encode_answer(&StoredVote::from(&installed?.vote))
            }
            _ => transfer(snapshots, path, body, || {})
                .await
                .unwrap_or(Err(RaftCallError::Unknown)),
        }
    }

    fn own(&self) -> Result<LocalRaft, RaftCallError> {
        let own = self.own.lock();
        own.clone().ok_or(RaftCallError::NotRunning)
    }
}

async fn read<T: DeserializeOwned>(body: Incoming) -> Result<T, RaftCallError> {
    let body = rpc::collect_body(body, LONGEST)
        .await
        .ok_or(RaftCallError::Long)?;
    Ok(codec::decode(&body)?)
}

#[expect(clippy::unnecessary_wraps, reason = "the last step of each call")]
fn encode_answer(message: &impl Serialize) -> Result<Vec<u8>, RaftCallError> {
    Ok(codec::encode(message))
}

impl PendingRestore {
    fn hear_a_leader(&self) {
        // If the queue is full, the waiting task has not yet seen an earlier sign.
        drop(self.heard.try_send(RestoreEvent::Leader));
    }

    async fn handle_call(&self, path: &str, body: Incoming) -> Result<Vec<u8>, RaftCallError> {
        match path {
            CONDITION_PATH => {
                self.hear_a_leader();
                let (needs, anew) = match self.lost {
                    LostData::State { needs } => (Some(needs), None),
                    LostData::All { wait } => (None, Some(wait)),
                };
                encode_answer(&ServerCondition {
                    room: true,
                    wall: wall_now(),
                    applied: None,
                    needs,
                    anew,
                    row_cache: None,
                    standing: None,
                    snapshot_steps: self.snapshots.rows.steps(),
                })
            }
            RESTORE_PATH => {
                let LostData::State { needs } = self.lost else {
                    return Err(RaftCallError::NotAsked);
                };
                self.take(PartReader::new(body, LONGEST_PART), needs, None)
                    .await
            }
            RESTORE_ALL_PATH => {
                let mut parts = PartReader::new(body, LONGEST_PART);
                let LogRestart { wait, vote } = first_of(&mut parts).await?;
                if self.lost != (LostData::All { wait }) {
                    return Err(RaftCallError::NotAsked);
                }
                self.take(parts, 0, Some(vote)).await
            }
            _ => {
                let waiting = self.clone();
                let came = move || waiting.hear_a_leader();
                let answer = transfer(&self.snapshots, path, body, came).await;
                answer.unwrap_or(Err(RaftCallError::NotRunning))
            }
        }
    }

    /// Receives a snapshot that must reach an entry, and makes it the current one.
    async fn take(
        &self,
        parts: PartReader,
        needs: u64,
        vote: Option<StoredVote>,
    ) -> Result<Vec<u8>, RaftCallError> {
        let waiting = self.clone();
        let came = move || waiting.hear_a_leader();
        let file = receive_snapshot(&self.snapshots, parts, came).await?;
        if file.label.applied.is_none_or(|at| at.index < needs) {
            return Err(RaftCallError::Early(needs));
        }
        let mut done = self.done.lock().await;
        if *done {
            return Err(RaftCallError::NotAsked);
        }
        self.snapshots.forget_current().await;
        self.snapshots.publish(&file).await?;
        *done = true;
        drop(done);
        // If nobody waits any more, the next start finds the snapshot.
        let _starts_again = self.heard.send(RestoreEvent::Snapshot(vote)).await;
        encode_answer(&())
    }
}

async fn first_of<T: DeserializeOwned>(parts: &mut PartReader) -> Result<T, RaftCallError> {
    let first = parts.next().await?.ok_or(PartError::Short)?;
    Ok(codec::decode(&first)?)
}

#[cfg(test)]
mod tests;
