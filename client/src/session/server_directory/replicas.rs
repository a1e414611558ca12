//! Keeps track of which servers get a share of the reads. `read_spread.rs` has the rules.

use super::{ServerDirectory, SingleServer, WatchedServers};
use crate::session::read_spread::{KeyHash, ReadKind, ReplicaReads, SpreadRead};
use messages::MetadataService;
use messages::calls::{Call, ReadOffer, RemoteServices};
use rpc::Channel;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::NodeId;

/// Where a read goes first.
pub(in crate::session) struct ChosenReplica {
    pub(in crate::session) node: NodeId,
    pub(in crate::session) kind: ReadKind,
    /// `None`: it is the leader. Otherwise with the time after which the leader is asked as well.
    pub(in crate::session) other: Option<(Arc<Channel>, Duration)>,
}

impl ServerDirectory {
    /// The server for a key. `None` while the leader is not busy.
    pub(in crate::session) fn replica_of(&self, hash: impl FnOnce() -> KeyHash) -> Option<NodeId> {
        let leader = self.busy_leader()?;
        let hash = hash();
        self.watched().choose(leader, hash)
    }

    /// The server for a call. `None` while the leader is not busy, and for calls that are not spread.
    pub(in crate::session) fn choose_replica(&self, call: &Call) -> Option<ChosenReplica> {
        let leader = self.busy_leader()?;
        let SpreadRead { kind, hash } = SpreadRead::of(call)?;
        let watched = self.watched();
        let node = watched.choose(leader, hash)?;
        let patience = watched.reads(leader)?.patience(kind);
        let other = watched.by_id.get(&node).filter(|_| node != leader);
        let other = other.map(|server| (Arc::clone(&server.channel), patience));
        Some(ChosenReplica { node, kind, other })
    }

    /// Learns how long a server took for a read.
    pub(in crate::session) fn note_answered(&self, chosen: &ChosenReplica, took: Duration) {
        if chosen.kind != ReadKind::Lookup {
            return;
        }
        let leader = self.leadership.borrow().leader;
        let mut watched = self.watched();
        let pace = watched
            .reads_mut(chosen.node)
            .map(|it| it.note_lookup(took));
        let paces = leader.and_then(|leader| watched.reads(leader)).zip(pace);
        let is_slow = paces.is_some_and(|(leader, pace)| leader.outpaces(pace));
        drop(watched);
        if is_slow {
            self.rest(chosen.node, "it is much slower than the leader");
        }
    }

    /// Gives a server no reads until it has answered a probe.
    pub(in crate::session) fn rest(&self, node: NodeId, why: &str) {
        let now = Instant::now();
        let rests = self
            .watched()
            .reads_mut(node)
            .is_some_and(|it| it.rest(now));
        if rests {
            tracing::info!(%node, why, "a metadata server gets no reads for a while");
        }
    }

    /// Learns what a server offers. Returns how long its probe may take, if one is due.
    pub(super) fn note_offer(&self, node: NodeId, offer: Option<ReadOffer>) -> Option<Duration> {
        let leader = self.leadership.borrow().leader;
        let mut watched = self.watched();
        let reads = watched.reads_mut(node)?;
        reads.note_offer(offer);
        let is_due = self.spreads_reads && reads.needs_probe(Instant::now());
        let leader = leader.filter(|leader| is_due && *leader != node)?;
        Some(watched.reads(leader)?.patience(ReadKind::Lookup))
    }

    pub(super) fn note_probe_answered(&self, node: NodeId) {
        if let Some(reads) = self.watched().reads_mut(node) {
            reads.note_probe_answered();
        }
    }

    fn busy_leader(&self) -> Option<NodeId> {
        let leader = self.leadership.borrow().leader?;
        self.watched().reads(leader)?.is_busy().then_some(leader)
    }
}

impl WatchedServers {
    fn choose(&self, leader: NodeId, hash: KeyHash) -> Option<NodeId> {
        let members = self.members().map(|(node, server)| (*node, &server.reads));
        Some(hash.choose((leader, self.reads(leader)?), members))
    }

    fn reads(&self, node: NodeId) -> Option<&ReplicaReads> {
        self.by_id.get(&node).map(|server| &server.reads)
    }

    fn reads_mut(&mut self, node: NodeId) -> Option<&mut ReplicaReads> {
        self.by_id.get_mut(&node).map(|server| &mut server.reads)
    }
}

/// Whether a server answers a linearizable read in time. For that it has to reach the leader, and to have caught up.
pub(super) async fn probe(channel: &Arc<Channel>, limit: Duration) -> bool {
    let server = RemoteServices(SingleServer(Arc::clone(channel)));
    matches!(timeout(limit, server.feature_level()).await, Ok(Ok(_)))
}
