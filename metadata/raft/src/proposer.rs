//! Writes proposals into the log. Under load, the commits of many objects share an entry.
//!
//! ```text
//! few proposals under way   each gets its own entry at once
//! many                      commits wait until a batch is full, or until an earlier batch is answered
//! ```
//!
//! Raft's work is the same for each entry, however many commands it has. No timer is involved, so a proposal never waits
//! on a quiet server. At most one batch that is not full waits.

use crate::replicated_log::LogError;
use crate::state_machine::RaftHandle;
use crate::type_config::{EncodedProposal, TypeConfig};
use metadata_state::command::{BatchedCommand, Command, NamespaceCommand, Proposal};
use metadata_state::reply::Reply;
use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use types::background::essential;

/// Between two attempts to propose while a quorum has yet to confirm this leader. One round trip confirms it.
pub(crate) const LEASE_POLL: Duration = Duration::from_millis(10);
/// So many commits may be under way in entries of their own. None begins while a batch is under way.
const SINGLE_ENTRIES: usize = 2;
/// So many batches may be under way before commits wait for a batch to fill.
const EAGER_BATCHES: usize = 2;
/// A batch is full at either limit. They are low because the log keeps a number of entries, whatever their size.
const BATCH_COMMANDS: usize = 32;
const BATCH_BYTES: usize = 32 << 10;

type Answer = Result<Reply, LogError>;

pub(crate) struct Proposer {
    raft: RaftHandle,
    patience: Duration,
    singles: Semaphore,
    batches: Mutex<Batches>,
}

#[derive(Default)]
struct Batches {
    next: Batch,
    under_way: usize,
}

#[derive(Default)]
struct Batch {
    commands: Vec<(BatchedCommand, oneshot::Sender<Answer>)>,
    bytes: usize,
}

impl Proposer {
    pub(crate) fn new(raft: RaftHandle, patience: Duration) -> Arc<Self> {
        Arc::new(Self {
            raft,
            patience,
            singles: Semaphore::new(SINGLE_ENTRIES),
            batches: Mutex::default(),
        })
    }

    /// Returns once this server has applied the proposal. The caller limits the time.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        proposal: Proposal,
        encoded: EncodedProposal,
    ) -> Answer {
        let Proposal { wall, command } = proposal;
        let bytes = encoded.0.len();
        let command = match command {
            Command::Namespace(command) if is_frequent(&command) && bytes < BATCH_BYTES => command,
            _ => return self.write(encoded).await,
        };
        // A batch under way shows load. An entry for one command would then only delay the next batch.
        let is_quiet = self.batches().under_way == 0;
        let single = is_quiet.then(|| self.singles.try_acquire().ok()).flatten();
        if single.is_some() {
            return self.write(encoded).await;
        }
        let answered = self.enqueue(BatchedCommand { wall, command }, bytes);
        answered.await.unwrap_or(Err(LogError::Stopped))
    }

    fn enqueue(
        self: &Arc<Self>,
        command: BatchedCommand,
        bytes: usize,
    ) -> oneshot::Receiver<Answer> {
        let (answer, answered) = oneshot::channel();
        let mut batches = self.batches();
        let next = &mut batches.next;
        next.commands.push((command, answer));
        next.bytes += bytes;
        let is_full = next.commands.len() >= BATCH_COMMANDS || next.bytes >= BATCH_BYTES;
        if is_full || batches.under_way < EAGER_BATCHES {
            batches.under_way += 1;
            // In a task, so that a caller who gives up does not take the others' answers with it.
            tokio::spawn(essential(
                "batches of proposals",
                Arc::clone(self).send(std::mem::take(&mut batches.next)),
            ));
        }
        answered
    }

    /// Sends a batch, and then whatever has gathered meanwhile. Ends with Raft at the latest.
    async fn send(self: Arc<Self>, mut batch: Batch) {
        loop {
            self.write_batch(batch).await;
            let mut batches = self.batches();
            if batches.next.commands.is_empty() || batches.under_way > EAGER_BATCHES {
                batches.under_way -= 1;
                return;
            }
            batch = std::mem::take(&mut batches.next);
        }
    }

    async fn write_batch(&self, batch: Batch) {
        let awaited = batch.commands.into_iter();
        let awaited = awaited.filter(|(_, answer)| !answer.is_closed());
        let (commands, answers): (Vec<_>, Vec<_>) = awaited.unzip();
        let Some(first) = commands.first() else {
            return;
        };
        let proposal = Proposal {
            wall: first.wall,
            command: Command::Batch(commands),
        };
        let encoded = types::codec::encode(&proposal).into_boxed_slice();
        let written = self.write(EncodedProposal(encoded.into()));
        let written = tokio::time::timeout(self.patience, written).await;
        let replies = match written.unwrap_or_else(|_| Err(no_quorum())) {
            Ok(Reply::Batch(replies)) => replies.into_iter().map(Ok).collect(),
            for_all => vec![for_all; answers.len()],
        };
        for (answer, reply) in answers.into_iter().zip(replies) {
            drop(answer.send(reply));
        }
    }

    async fn write(&self, proposal: EncodedProposal) -> Answer {
        loop {
            match self.raft.client_write(proposal.clone()).await {
                Ok(response) => return response.data.0.ok_or(LogError::Stopped),
                Err(RaftError::Fatal(_)) => return Err(LogError::Stopped),
                Err(RaftError::APIError(error)) if !awaits_lease(&error) => {
                    return Err(write_error(&error));
                }
                Err(_) => tokio::time::sleep(LEASE_POLL).await,
            }
        }
    }

    fn batches(&self) -> MutexGuard<'_, Batches> {
        self.batches.lock()
    }
}

pub(crate) fn no_quorum() -> LogError {
    LogError::Unavailable("no quorum answered in time".into())
}

/// Whether a command comes once for each object or part.
fn is_frequent(command: &NamespaceCommand) -> bool {
    match command {
        NamespaceCommand::Commit(_)
        | NamespaceCommand::CommitPart(_)
        | NamespaceCommand::DeleteObject(_)
        | NamespaceCommand::DeleteVersion(_)
        | NamespaceCommand::ChangeMirror { .. } => true,
        NamespaceCommand::Received { command, .. }
        | NamespaceCommand::CarriedOver { command, .. } => is_frequent(command),
        _ => false,
    }
}

/// Whether this server leads, but a quorum has not confirmed it lately. A new leader is in this state until the first
/// answers arrive. Openraft then refuses a proposal before it appends it, so it is safe to propose it again.
pub(crate) fn awaits_lease(error: &ClientWriteError<TypeConfig>) -> bool {
    matches!(error, ClientWriteError::ForwardToLeader(refused) if refused.reason == ForwardReason::LeaseExpired)
}

fn write_error(error: &ClientWriteError<TypeConfig>) -> LogError {
    LogError::Unavailable(error.to_string())
}
