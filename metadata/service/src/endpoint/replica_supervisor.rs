//! Keeps a replica running. If its Raft stops for good, it is started again after a pause that grows.
//!
//! ```text
//! running --Raft is fatal--> stopped (why) --pause--> starting --> running
//!                               ^-- pause, twice as long --' failed
//! ```
//!
//! If its disk is the reason, every start fails, and the other servers go on without it.

use crate::endpoint::replica::{Replica, ReplicaError};
use futures::future::BoxFuture;
use metadata_state::store::describe;
use parking_lot::Mutex;
use std::borrow::Borrow;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use types::background::essential;
use types::{Backoff, NodeId};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));
/// After this long a replica counts as stable, and the next pause is short again.
const STEADY: Duration = Duration::from_secs(60);

/// Starts a replica, or something that owns one and is dropped when the replica has stopped.
pub type StartReplica<T = Replica, E = ReplicaError> =
    Box<dyn Fn() -> BoxFuture<'static, Result<T, E>> + Send + Sync>;

type AnyError = Box<dyn Error + Send + Sync>;

pub enum ReplicaState<T = Replica> {
    /// It runs.
    Running(Arc<T>),
    /// It has stopped for this reason, and is started again.
    Stopped(String),
}

/// A replica that is kept running.
pub struct ReplicaSupervisor<T = Replica> {
    state: watch::Receiver<ReplicaState<T>>,
    wanted: watch::Sender<DesiredState>,
    task: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DesiredState {
    Running,
    /// Stopped for now, by a test.
    Away,
    Ended,
}

impl<T: Borrow<Replica> + Send + Sync + 'static> ReplicaSupervisor<T> {
    /// Starts the replica, and goes on trying if that fails. Returns after the first attempt.
    pub async fn start<E: Into<AnyError> + 'static>(
        node: NodeId,
        start: StartReplica<T, E>,
    ) -> Self {
        let first = start().await.map(Arc::new).map_err(Into::into);
        let (told, state) = watch::channel(match &first {
            Ok(replica) => ReplicaState::Running(Arc::clone(replica)),
            Err(error) => ReplicaState::Stopped(log_start_failure(node, error)),
        });
        let (wanted, wants) = watch::channel(DesiredState::Running);
        let keeping = SupervisorTask {
            node,
            start,
            told,
            wanted: wants,
        };
        Self {
            state,
            wanted,
            task: Mutex::new(Some(tokio::spawn(essential(
                "supervisor of a metadata server",
                keeping.run(first.ok()),
            )))),
        }
    }

    /// The current state.
    pub fn state(&self) -> ReplicaState<T> {
        match &*self.state.borrow() {
            ReplicaState::Running(replica) => ReplicaState::Running(Arc::clone(replica)),
            ReplicaState::Stopped(why) => ReplicaState::Stopped(why.clone()),
        }
    }

    /// The replica, if it runs.
    pub fn running(&self) -> Option<Arc<T>> {
        match self.state() {
            ReplicaState::Running(replica) => Some(replica),
            ReplicaState::Stopped(_) => None,
        }
    }

    /// Stops it, or starts it again.
    pub fn set_away(&self, away: bool) {
        self.wanted.send_if_modified(|wanted| {
            let next = if away {
                DesiredState::Away
            } else {
                DesiredState::Running
            };
            let changed = *wanted != DesiredState::Ended && *wanted != next;
            if changed {
                *wanted = next;
            }
            changed
        });
    }

    /// Stops it for good, and waits until it has stopped.
    pub async fn stop(&self) {
        self.wanted.send_replace(DesiredState::Ended);
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(%error, "who kept a metadata server running failed");
        }
    }
}

struct SupervisorTask<T, E> {
    node: NodeId,
    start: StartReplica<T, E>,
    told: watch::Sender<ReplicaState<T>>,
    wanted: watch::Receiver<DesiredState>,
}

impl<T: Borrow<Replica>, E: Into<AnyError>> SupervisorTask<T, E> {
    async fn run(mut self, first: Option<Arc<T>>) {
        let mut running = first;
        let mut backoff = BACKOFF;
        loop {
            if let Some(owner) = running.take() {
                let (replica, since): (&Replica, _) = (T::borrow(&owner), Instant::now());
                let why = self.until_it_stops(replica).await;
                self.told.send_replace(ReplicaState::Stopped(why));
                replica.stop().await;
                if since.elapsed() > STEADY {
                    backoff = BACKOFF;
                }
            }
            if *self.wanted.borrow() == DesiredState::Running {
                let wanted = self
                    .wanted
                    .wait_for(|wanted| *wanted != DesiredState::Running);
                // The loop checks afterwards whether it is still wanted.
                drop(tokio::time::timeout(backoff.next_pause(), wanted).await);
            }
            let wanted = self
                .wanted
                .wait_for(|wanted| *wanted != DesiredState::Away)
                .await;
            if !wanted.is_ok_and(|wanted| *wanted == DesiredState::Running) {
                return;
            }
            match (self.start)().await {
                Ok(replica) => {
                    let replica = Arc::new(replica);
                    tracing::warn!(node = %self.node, "the metadata server runs again");
                    self.told
                        .send_replace(ReplicaState::Running(Arc::clone(&replica)));
                    running = Some(replica);
                }
                Err(error) => {
                    let why = log_start_failure(self.node, &error.into());
                    self.told.send_replace(ReplicaState::Stopped(why));
                }
            }
        }
    }

    /// Waits until a replica stops, or has to be stopped, and returns the reason.
    async fn until_it_stops(&mut self, replica: &Replica) -> String {
        tokio::select! {
            why = replica.node().stopped() => {
                tracing::error!(node = %self.node, why, "a metadata server has stopped; it is started again");
                why
            }
            _ = self.wanted.wait_for(|wanted| *wanted != DesiredState::Running) => "it was stopped".into(),
        }
    }
}

/// Logs why a replica did not start.
fn log_start_failure(node: NodeId, error: &AnyError) -> String {
    let text = describe(&**error);
    tracing::error!(%node, why = text, "a metadata server does not start; it is tried again");
    text
}
