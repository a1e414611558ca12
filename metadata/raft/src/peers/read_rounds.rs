//! Linearizable reads on any server. A read first learns which entry the rows must have reached, and waits until they
//! have.
//!
//! ```text
//! on the leader    the last committed entry, once a quorum has confirmed that it leads
//! on a follower    the leader says so, after the same confirmation
//! without peers    the last durable entry of its own log; no round is needed if that is applied
//! ```
//!
//! Every later leader has all of these entries. Reads that arrive during a round wait for the next one, and share it.
//! The running round may have been confirmed before a write that the read has to see.
//!
//! A learner counts as a peer: it may have shown an entry that the leader has yet to apply.

use crate::network::PeerLinks;
use crate::replicated_log::LogError;
use crate::state_machine::RaftHandle;
use crate::storage::log::LogProgress;
use crate::type_config::TypeConfig;
use openraft::RaftMetrics;
use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ForwardToLeader, LinearizableReadError, RaftError};
use openraft::raft::linearizable_read::Linearizer;
use openraft::type_config::alias::WatchReceiverOf;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use types::background::essential;

/// Reads that can wait for a round. Further ones wait for a place in the queue.
const QUEUE: usize = 4096;

type ReadWaiter = oneshot::Sender<Result<(), LogError>>;

/// Lets reads share rounds.
pub(crate) struct ReadRounds {
    queue: mpsc::Sender<ReadWaiter>,
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    log: watch::Receiver<LogProgress>,
}

/// Carries out the rounds.
pub(crate) struct ReadIndexSource {
    pub(crate) raft: RaftHandle,
    pub(crate) links: PeerLinks,
    /// How long a follower waits for the leader's answer. A leader without a quorum for this long has lost the lead.
    pub(crate) election: Duration,
    /// How long a whole round may take.
    pub(crate) patience: Duration,
}

impl ReadRounds {
    /// Starts the task that carries out one round after another. It ends when the rounds are dropped.
    pub(crate) fn start(
        asker: ReadIndexSource,
        log: watch::Receiver<LogProgress>,
    ) -> (Self, JoinHandle<()>) {
        let metrics = asker.raft.metrics();
        let (queue, mut incoming) = mpsc::channel::<ReadWaiter>(QUEUE);
        let task = tokio::spawn(essential("rounds of reads", async move {
            while let Some(first) = incoming.recv().await {
                let mut joined = vec![first];
                while let Ok(next) = incoming.try_recv() {
                    joined.push(next);
                }
                let result = asker.round().await;
                for waiting in joined {
                    // A read that was given up needs no answer.
                    drop(waiting.send(result.clone()));
                }
            }
        }));
        (
            Self {
                queue,
                metrics,
                log,
            },
            task,
        )
    }

    /// Waits for the next round. Afterwards this server's rows contain everything that was acknowledged before the
    /// call.
    pub(crate) async fn join(&self) -> Result<(), LogError> {
        if self.is_alone_and_current() {
            return Ok(());
        }
        let (waiting, answer) = oneshot::channel();
        let queued = self.queue.send(waiting).await;
        queued.map_err(|_| LogError::Stopped)?;
        answer.await.map_err(|_| LogError::Stopped)?
    }

    /// Whether this server is the only member, and has applied all of its durable log. Then no later entry is committed
    /// anywhere: that takes this server's log, until an entry that adds a member is durable in it. The log is read first,
    /// so that metrics which have applied it also know such an entry.
    fn is_alone_and_current(&self) -> bool {
        let durable = match &*self.log.borrow() {
            log if log.failed.is_some() => return false,
            log => log.durable,
        };
        let metrics = self.metrics.borrow_watched();
        let members = metrics.membership_config.nodes().map(|(id, _)| *id);
        metrics.running_state.is_ok()
            && metrics.state.is_leader()
            && members.eq([metrics.id])
            && metrics.last_applied.map(|id| id.index) >= durable
    }
}

impl ReadIndexSource {
    async fn round(&self) -> Result<(), LogError> {
        let reached = async {
            let linearizer = match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                Ok(own) => own,
                Err(RaftError::Fatal(_)) => return Err(LogError::Stopped),
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(leader))) => {
                    self.ask(leader).await?
                }
                Err(RaftError::APIError(error)) => {
                    return Err(LogError::Unavailable(error.to_string()));
                }
            };
            let ready = linearizer.await_ready(&self.raft).await;
            ready.map(drop).map_err(|_| LogError::Stopped)
        };
        let reached = tokio::time::timeout(self.patience, reached).await;
        reached.unwrap_or_else(|_| {
            let text = "no quorum answered in time, or this server's rows are behind";
            Err(LogError::Unavailable(text.into()))
        })
    }

    /// Asks the leader which entry rows must have reached.
    async fn ask(
        &self,
        leader: ForwardToLeader<TypeConfig>,
    ) -> Result<Linearizer<TypeConfig>, LogError> {
        let (Some(id), Some(node)) = (leader.leader_id, leader.leader_node) else {
            return Err(LogError::Unavailable("no leader is known".into()));
        };
        let link = self.links.to(id, &node.addr);
        let position = link.read_index(self.election).await;
        let position = position.map_err(LogError::Unavailable)?;
        // The position is the later one of the leader's first entry and its commit, so it stands for both.
        Ok(Linearizer::new(id, position.into(), None, None))
    }
}
