//! The replicated log, as the service sees it.
//!
//! Raft implements it. Tests use a log of one server in memory instead.

use crate::time::wall_now;
use bytes::Bytes;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use metadata_state::command::Proposal;
use metadata_state::reply::Reply;
use metadata_state::store::Store;
use std::any::Any;
use std::time::Duration;

/// Why the log did not answer. The proposal may have taken effect nevertheless.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// There is no leader or no quorum, or another server leads. The caller tries again, or asks another server.
    #[error("no quorum, or not the leader: {0}")]
    Unavailable(String),
    /// This server has stopped, or its store is broken.
    #[error("the metadata server has stopped")]
    Stopped,
}

/// A closure that reads rows and keeps its own result.
pub type RowRead = Box<dyn FnOnce(&Store) + Send>;

/// The replicated log and the state machine behind it.
pub trait ReplicatedLog: Any + Send + Sync {
    /// Proposes a command. Returns once this server has applied it.
    fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>>;

    /// Runs `read` on rows that contain everything that was acknowledged before the call, while no batch is applied.
    /// `read` has run if and only if the result is `Ok`. It runs on the runtime's thread and commits wait for it, so a
    /// long read only takes a [view](Store::view) there.
    fn linearizable(&self, read: RowRead) -> BoxFuture<'_, Result<(), LogError>>;

    /// Whether reads may go on in other threads. Not so in a simulation, whose course must not depend on which thread is
    /// faster.
    fn allows_threads(&self) -> bool {
        false
    }

    /// Whether this server leads, as far as it knows. Only the leader sends ticks.
    fn leads(&self) -> bool;

    /// What this server's wall clock shows.
    fn wall_now(&self) -> WallTime {
        wall_now()
    }

    /// Whether other servers' wall clocks confirm this one's. The clock of a server without peers counts as right.
    fn wall_is_confirmed(&self) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(true))
    }

    /// Sends the leader an encoded request that is not Raft's, and returns the encoded answer. A server without peers
    /// leads itself, and has nobody to ask.
    fn call_leader<'a>(
        &'a self,
        _path: &'a str,
        _request: Vec<u8>,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<Bytes, LogError>> {
        let text = "there is no other server".to_owned();
        Box::pin(std::future::ready(Err(LogError::Unavailable(text))))
    }
}

impl<L: ReplicatedLog> ReplicatedLog for std::sync::Arc<L> {
    fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>> {
        (**self).propose(proposal)
    }

    fn linearizable(&self, read: RowRead) -> BoxFuture<'_, Result<(), LogError>> {
        (**self).linearizable(read)
    }

    fn allows_threads(&self) -> bool {
        (**self).allows_threads()
    }

    fn leads(&self) -> bool {
        (**self).leads()
    }

    fn wall_now(&self) -> WallTime {
        (**self).wall_now()
    }

    fn wall_is_confirmed(&self) -> BoxFuture<'_, bool> {
        (**self).wall_is_confirmed()
    }

    fn call_leader<'a>(
        &'a self,
        path: &'a str,
        request: Vec<u8>,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Bytes, LogError>> {
        (**self).call_leader(path, request, limit)
    }
}
