//! Raft between servers of one process, with calls routed by server id.
//!
//! It serves a single server, which has no peers, and tests on simulated disks. A server that has left or never joined
//! is unreachable. Snapshots are copied frame by frame: opened under the sender's storage key, and sealed again under
//! the receiver's.

use super::message::{AuditVerdict, DigestQuery};
use super::snapshot_watch::{NO_TIMEOUT, until_stalled};
use super::{AppendOutcome, LocalRaft, PeerQueries, ServerCondition, read_index};
use crate::state_machine::OpenraftSnapshot;
use crate::state_machine::audit_records::AuditDigest;
use crate::storage::snapshot::SnapshotStore;
use crate::type_config::{LogPosition, TypeConfig, Vote};
use futures::future::BoxFuture;
use metadata_state::feature_level;
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use types::NodeId;

/// Loses and delays messages between the servers of one process.
pub trait MessageFaults: Send + Sync + 'static {
    /// Returns when a message, be it a question or an answer, arrives. `false`: it is lost without a notice.
    fn pass(&self, from: NodeId, to: NodeId) -> BoxFuture<'_, bool>;
}

/// Connects the metadata servers of one process.
#[derive(Clone, Default)]
pub(super) struct InProcessNetwork {
    servers: Arc<Mutex<BTreeMap<u64, LocalRaft>>>,
    between: Option<Arc<dyn MessageFaults>>,
}

impl InProcessNetwork {
    /// A network with faults.
    pub(super) fn with(between: Arc<dyn MessageFaults>) -> Self {
        Self {
            servers: Arc::default(),
            between: Some(between),
        }
    }

    pub(super) fn join(&self, server: u64, peer: LocalRaft) {
        self.servers().insert(server, peer);
    }

    pub(super) fn leave(&self, server: u64) {
        self.servers().remove(&server);
    }

    /// A link of one server to another.
    pub(super) fn link(&self, from: u64, to: u64) -> InProcessLink {
        InProcessLink {
            process: self.clone(),
            from,
            to,
        }
    }

    fn servers(&self) -> MutexGuard<'_, BTreeMap<u64, LocalRaft>> {
        self.servers.lock()
    }

    fn find(&self, from: u64, to: u64) -> Result<LocalRaft, Unreachable<TypeConfig>> {
        let servers = self.servers();
        if !servers.contains_key(&from) {
            return Err(Unreachable::from_string("the caller has left"));
        }
        let peer = servers.get(&to).cloned();
        peer.ok_or_else(|| Unreachable::from_string("the server is not running"))
    }

    /// Returns once a message has arrived. It may never return.
    async fn pass(&self, from: u64, to: u64) {
        if let Some(between) = &self.between
            && !between.pass(NodeId::new(from), NodeId::new(to)).await
        {
            std::future::pending().await
        }
    }
}

/// A link to one peer.
pub(crate) struct InProcessLink {
    process: InProcessNetwork,
    from: u64,
    to: u64,
}

impl InProcessLink {
    /// Copies a snapshot to the peer's disk, and installs it there.
    async fn send(
        &self,
        vote: Vote,
        snapshot: OpenraftSnapshot,
        receiver: &SnapshotStore,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let received = receiver.receive(&snapshot.snapshot).await;
        let received = OpenraftSnapshot {
            meta: snapshot.meta,
            snapshot: received.map_err(|error| NetworkError::new(&error))?,
        };
        let answer = self.call(NO_TIMEOUT, |peer| async move {
            peer.raft.install_full_snapshot(vote, received).await
        });
        answer.await.map_err(StreamingError::from)
    }

    pub(super) async fn condition(&self, limit: Duration) -> Result<ServerCondition, String> {
        let condition = |peer: LocalRaft| async move { Ok::<_, io::Error>(peer.condition().await) };
        let asked = self.call(limit, condition).await;
        asked.map_err(|error| error.to_string())
    }

    pub(super) async fn read_index(&self, limit: Duration) -> Result<LogPosition, String> {
        let index = |peer: LocalRaft| async move { read_index(&peer.raft).await };
        let asked = self.call(limit, index).await;
        asked.map_err(|error| error.to_string())
    }

    /// Calls the peer. The answer is lost if either server has left meanwhile.
    async fn call<T, E, F>(
        &self,
        limit: Duration,
        call: impl FnOnce(LocalRaft) -> F,
    ) -> Result<T, RPCError<TypeConfig>>
    where
        E: std::error::Error + 'static,
        F: Future<Output = Result<T, E>>,
    {
        let (process, from, to) = (&self.process, self.from, self.to);
        let called = async {
            process.find(from, to)?;
            process.pass(from, to).await;
            let answer = call(process.find(from, to)?).await;
            process.pass(to, from).await;
            process.find(from, to)?;
            Ok::<_, Unreachable<TypeConfig>>(answer)
        };
        match tokio::time::timeout(limit, called).await {
            Ok(answered) => answered?.map_err(|error| Unreachable::new(&error).into()),
            Err(_) => Err(NetworkError::from_string("the peer did not answer in time").into()),
        }
    }
}

impl PeerQueries for InProcessLink {
    async fn digest_at(&self, asked: DigestQuery, limit: Duration) -> Option<AuditDigest> {
        let within = Duration::from_millis(asked.within_ms);
        let noted = self.call(limit, |peer| async move {
            Ok::<_, Infallible>(peer.audits.noted(asked.entry, within).await)
        });
        noted.await.ok().flatten()
    }

    async fn verdict(&self, verdict: AuditVerdict, limit: Duration) -> Option<()> {
        let told = self.call(limit, |peer| async move {
            peer.audits.judge(verdict.entry, verdict.right).await;
            Ok::<_, Infallible>(())
        });
        told.await.ok()
    }

    async fn level(&self, limit: Duration) -> Option<u32> {
        let level = self.call(limit, |_| async {
            Ok::<_, Infallible>(feature_level::KNOWN)
        });
        level.await.ok()
    }
}

impl RaftNetworkV2<TypeConfig> for InProcessLink {
    type SnapshotData = Arc<crate::storage::snapshot::SnapshotFile>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendOutcome, RPCError<TypeConfig>> {
        let entries = rpc.entries.len();
        self.call(option.soft_ttl(), |peer| async move {
            if !peer.takes(entries).await {
                return Err(io::Error::other(super::FULL));
            }
            let appended = peer.raft.append_entries(rpc).await;
            appended.map_err(|error| io::Error::other(error.to_string()))
        })
        .await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(option.soft_ttl(), |peer| async move {
            peer.raft.vote(rpc).await
        })
        .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(option.soft_ttl(), |peer| async move {
            peer.raft.pre_vote(rpc).await
        })
        .await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(option.soft_ttl(), |peer| async move {
            peer.raft.handle_transfer_leader(request).await
        })
        .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: OpenraftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let receiver = self.process.find(self.from, self.to)?.snapshots;
        let sent = self.send(vote, snapshot, &receiver);
        let sent = until_stalled(sent, |limit| self.condition(limit));
        let answer = tokio::select! {
            answer = sent => answer.unwrap_or_else(|stalled| Err(stalled.into())),
            closed = cancel => Err(closed.into()),
        };
        // A file that was not installed is dropped by now.
        receiver.remove_abandoned_files().await;
        answer
    }
}
