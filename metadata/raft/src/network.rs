//! Calls between the servers' Raft: function calls in one process, or calls over the network.
//!
//! ```text
//! network/in_process.rs       by server id, within one process
//! network/wire_client.rs      HTTP/2 over mutual TLS, the calling end
//! network/wire_server.rs      the answering end
//! network/pacing.rs           which messages over the network wait, so that there are fewer
//! network/snapshot_watch.rs   gives up a snapshot whose receiver makes no progress
//! network/message.rs          the messages and their encoding
//! ```
//!
//! Either way the receiver verifies a snapshot from its own disk before its Raft sees it, since an error during the
//! installation would stop Raft for good.

mod in_process;
mod message;
mod pacing;
mod snapshot_watch;
mod wire_client;
mod wire_server;

use crate::fitness::own_standing::OwnStanding;
use crate::reversion::Reversion;
use crate::state_machine::audit_records::{AuditDigest, AuditRecords};
use crate::state_machine::{OpenraftSnapshot, RaftHandle};
use crate::storage::disk_space::DiskSpace;
use crate::storage::snapshot::{SnapshotFile, SnapshotStore};
use crate::time::{WallClock, millis};
use crate::type_config::{LogPosition, StoredVote, TypeConfig, Vote};
use futures::future::BoxFuture;
use futures::stream::{BoxStream, Stream};
use in_process::{InProcessLink, InProcessNetwork};
use message::{AuditVerdict, DigestQuery};
use messages::trouble::Complaint;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{
    LinearizableReadError, RPCError, RaftError, ReplicationClosed, StreamingError,
};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, ReadPolicy};
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use types::{ClusterId, NodeId};
use wire_client::{WireLink, WireNetwork};

pub use in_process::MessageFaults;
pub(crate) use message::{LogRestart, LostData, ServerCondition};
pub(crate) use snapshot_watch::STALLS_AFTER;
pub use wire_server::RaftCallHandler;

/// Why a server cannot say which entry rows must have reached: it does not lead, or has no quorum.
type ReadIndexError = RaftError<TypeConfig, LinearizableReadError<TypeConfig>>;

/// The last entry of a message that a follower has stored, or why it has refused the message.
type AppendOutcome = openraft::raft::AppendResult<TypeConfig>;

/// A follower's answers to a stream of messages.
type AppendAnswers<'s> = BoxFuture<
    's,
    Result<BoxStream<'s, Result<AppendOutcome, RPCError<TypeConfig>>>, RPCError<TypeConfig>>,
>;

/// Why a server accepts no entries for now.
const FULL: &str = "the metadata disk is full";

/// What connects a metadata server to its peers.
#[derive(Clone)]
pub struct Network(NetworkKind);

#[derive(Clone)]
enum NetworkKind {
    Process(InProcessNetwork),
    Wire(WireNetwork),
}

/// A running server that receives calls.
#[derive(Clone)]
pub(crate) struct LocalRaft {
    pub(crate) raft: RaftHandle,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) room: Arc<DiskSpace>,
    pub(crate) audits: Arc<AuditRecords>,
    pub(crate) wall_clock: WallClock,
    pub(crate) reversion: Arc<Reversion>,
    pub(crate) standing: Arc<OwnStanding>,
}

impl LocalRaft {
    async fn condition(&self) -> ServerCondition {
        let room = self
            .room
            .fits_proposals_unless_hung(self.standing.waiting())
            .await;
        let applied = self.raft.metrics().borrow_watched().last_applied;
        ServerCondition {
            room,
            applied: Some(applied.map_or(0, |at| at.index)),
            wall: self.wall_clock.now(),
            needs: None,
            anew: None,
            row_cache: self.audits.store.cache_state(),
            standing: Some(self.standing.standing()),
            snapshot_steps: self.snapshots.rows.steps(),
        }
    }

    fn vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// Whether it accepts entries from a leader. It hears heartbeats in any case.
    async fn takes(&self, entries: usize) -> bool {
        entries == 0 || self.room.fits_entries().await
    }
}

/// The entry that rows must have reached to be read from now on. A quorum has confirmed that this server still leads.
pub(crate) async fn read_index(raft: &RaftHandle) -> Result<LogPosition, ReadIndexError> {
    let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await?;
    Ok(LogPosition::from(*linearizer.read_log_id().log_id()))
}

impl Default for Network {
    fn default() -> Self {
        Self(NetworkKind::Process(InProcessNetwork::default()))
    }
}

impl Network {
    /// A network within this process that has no servers yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// A network within this process that loses and delays messages as `between` says.
    pub fn with_faults(between: Arc<dyn MessageFaults>) -> Self {
        Self(NetworkKind::Process(InProcessNetwork::with(between)))
    }

    /// The network of one server. It reaches the others over the wire, and [`Network::calls`] answers their calls. The
    /// membership contains the servers' addresses, which are recorded in `book`. Where it contains a name instead,
    /// `addresses` resolves it.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn wire(
        credentials: &ca::Credentials,
        cluster: ClusterId,
        addresses: &Arc<dyn rpc::AddressResolver>,
        book: &rpc::AddressBook,
    ) -> Result<Self, rustls::Error> {
        let wire = WireNetwork::new(credentials, cluster, addresses, book)?;
        Ok(Self(NetworkKind::Wire(wire)))
    }

    /// Answers the calls that arrive over the wire. `None` within a process.
    pub fn calls(&self) -> Option<RaftCallHandler> {
        match &self.0 {
            NetworkKind::Process(_) => None,
            NetworkKind::Wire(wire) => Some(wire.calls()),
        }
    }

    pub(crate) fn join(&self, server: u64, peer: LocalRaft) {
        match &self.0 {
            NetworkKind::Process(process) => process.join(server, peer),
            NetworkKind::Wire(wire) => wire.join(peer),
        }
    }

    /// Waits until a leader has sent this server a snapshot that reaches an entry, and makes it the current one.
    /// Returns whether one came. Until then this server takes no part in Raft. It gives up after `limit` without a sign
    /// of a leader. Within a process no snapshot comes.
    pub(crate) async fn wait_for_state(
        &self,
        snapshots: &Arc<SnapshotStore>,
        needs: u64,
        limit: Duration,
    ) -> bool {
        match &self.0 {
            NetworkKind::Process(_) => false,
            NetworkKind::Wire(wire) => {
                let calls = wire.calls();
                let sent = calls.wait_for_restore(snapshots, LostData::State { needs }, limit);
                sent.await.is_some()
            }
        }
    }

    /// The same if this server's log is lost as well. Returns the vote for the new log.
    pub(crate) async fn wait_for_state_and_log(
        &self,
        snapshots: &Arc<SnapshotStore>,
        limit: Duration,
    ) -> Option<StoredVote> {
        match &self.0 {
            NetworkKind::Process(_) => None,
            NetworkKind::Wire(wire) => {
                let wait = getrandom::u64().expect("the system has randomness");
                let calls = wire.calls();
                calls
                    .wait_for_restore(snapshots, LostData::All { wait }, limit)
                    .await?
            }
        }
    }

    pub(crate) fn leave(&self, server: u64) {
        match &self.0 {
            NetworkKind::Process(process) => process.leave(server),
            NetworkKind::Wire(wire) => wire.leave(),
        }
    }

    /// A channel to another server for calls that are not Raft's. It is used with this address, if it is one. `None`
    /// within a process.
    pub(crate) fn channel_to(&self, target: u64, address: &str) -> Option<PeerChannel> {
        match &self.0 {
            NetworkKind::Process(_) => None,
            NetworkKind::Wire(wire) => Some(PeerChannel(wire.link(target, address))),
        }
    }

    /// `None` for a server that was never called or was removed, and within a process.
    fn channel(&self, target: u64) -> Option<Arc<rpc::Channel>> {
        match &self.0 {
            NetworkKind::Process(_) => None,
            NetworkKind::Wire(wire) => wire.channel(target),
        }
    }

    /// Links from one server to its peers.
    pub(crate) fn links_of(&self, server: u64) -> PeerLinks {
        PeerLinks {
            network: self.clone(),
            from: server,
        }
    }
}

/// Only leads to servers that this one has called as members.
impl rpc::Relay for Network {
    fn connect(
        &self,
        node: NodeId,
    ) -> BoxFuture<'static, io::Result<Box<dyn rpc::TransportStream>>> {
        let socket = self
            .channel(node.get())
            .and_then(|channel| channel.socket_for_relay());
        let refused = || io::Error::other("this server has no sound link to that one");
        socket.unwrap_or_else(|| Box::pin(std::future::ready(Err(refused()))))
    }
}

/// Creates links to peers.
pub(crate) struct PeerLinks {
    network: Network,
    from: u64,
}

impl PeerLinks {
    /// What is wrong with the link to a member.
    pub(crate) fn complaint(&self, target: u64) -> Option<Complaint> {
        self.network.channel(target)?.complaint()
    }

    /// A link to a member, at this address if it is one.
    pub(crate) fn to(&self, target: u64, address: &str) -> PeerLink {
        match &self.network.0 {
            NetworkKind::Process(process) => PeerLink::Process(process.link(self.from, target)),
            NetworkKind::Wire(wire) => PeerLink::Wire(wire.link(target, address)),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerLinks {
    type Network = PeerLink;

    async fn new_client(&mut self, target: u64, node: &openraft::BasicNode) -> PeerLink {
        self.to(target, &node.addr)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &openraft::BasicNode) -> PeerLink {
        match self.to(target, &node.addr) {
            PeerLink::Wire(link) => PeerLink::Wire(link.for_heartbeats()),
            link @ PeerLink::Process(_) => link,
        }
    }
}

/// Calls another metadata server for the service, which defines the messages.
pub struct PeerChannel(WireLink);

impl PeerChannel {
    /// The certificate that the peer shows. `None` if it does not answer in time.
    pub async fn certificate(&self, limit: Duration) -> Option<Arc<ca::PeerCertificate>> {
        self.0.holder(limit).await
    }

    /// Sends an encoded request, and returns the encoded answer.
    ///
    /// # Errors
    /// When the peer refuses or does not answer in time. The text says why.
    pub async fn call(
        &self,
        path: &str,
        request: Vec<u8>,
        limit: Duration,
    ) -> Result<bytes::Bytes, String> {
        self.0.call_encoded(path, request, limit).await
    }
}

/// What servers ask each other besides Raft's own calls. `None` means that no answer came in time.
trait PeerQueries {
    async fn digest_at(&self, asked: DigestQuery, limit: Duration) -> Option<AuditDigest>;
    async fn verdict(&self, verdict: AuditVerdict, limit: Duration) -> Option<()>;
    async fn level(&self, limit: Duration) -> Option<u32>;
}

pub(crate) enum PeerLink {
    Process(InProcessLink),
    Wire(WireLink),
}

/// Makes the same call on either kind of link.
macro_rules! either {
    ($link:expr, $call:ident($($argument:expr),*)) => {
        match $link {
            PeerLink::Process(link) => link.$call($($argument),*).await,
            PeerLink::Wire(link) => link.$call($($argument),*).await,
        }
    };
}

impl PeerLink {
    /// The digest of the peer's rows at an audit, once it has reached that entry. Half of the limit is left for the
    /// answer.
    pub(crate) async fn digest_at(&self, entry: u64, limit: Duration) -> Option<AuditDigest> {
        let within_ms = millis(limit / 2);
        either!(self, digest_at(DigestQuery { entry, within_ms }, limit))
    }

    /// Tells the peer the digest of the majority.
    pub(crate) async fn verdict(&self, entry: u64, right: [u8; 32], limit: Duration) {
        // A peer that misses it takes part in the next audit.
        let _heard = either!(self, verdict(AuditVerdict { entry, right }, limit));
    }

    /// The highest feature level that the peer knows.
    pub(crate) async fn level(&self, limit: Duration) -> Option<u32> {
        either!(self, level(limit))
    }

    /// The peer's condition.
    ///
    /// # Errors
    /// When it does not answer in time. The text says why.
    pub(crate) async fn condition(&self, limit: Duration) -> Result<ServerCondition, String> {
        either!(self, condition(limit))
    }

    /// The entry that any server's rows must have reached to be read from now on. Only the leader knows it.
    ///
    /// # Errors
    /// When the peer does not lead, has no quorum, or does not answer in time. The text says why.
    pub(crate) async fn read_index(&self, limit: Duration) -> Result<LogPosition, String> {
        either!(self, read_index(limit))
    }

    /// Sends a snapshot to a peer that has lost its state, and `anew` if it has lost its log as well.
    ///
    /// # Errors
    /// When it does not arrive, or the peer did not ask for it.
    pub(crate) async fn restore(
        &self,
        file: &SnapshotFile,
        anew: Option<LogRestart>,
    ) -> Result<(), String> {
        match self {
            Self::Process(_) => Err("servers in one process do not restore each other".to_owned()),
            Self::Wire(link) => link.restore(file, anew).await,
        }
    }
}

impl RaftNetworkV2<TypeConfig> for PeerLink {
    type SnapshotData = Arc<SnapshotFile>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendOutcome, RPCError<TypeConfig>> {
        either!(self, append_entries(rpc, option))
    }

    fn stream_append<'s, S>(&'s mut self, input: S, option: RPCOption) -> AppendAnswers<'s>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        match self {
            Self::Process(link) => link.stream_append(input, option),
            Self::Wire(link) => link.stream_append(input, option),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        either!(self, vote(rpc, option))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        either!(self, pre_vote(rpc, option))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        either!(self, transfer_leader(request, option))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: OpenraftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // The peer may have confirmed the destruction already. Raft tries again, and the merge needs no peer.
        if snapshot.snapshot.has_destroyed_rows() {
            let why = "this server's snapshot is not yet cleared of destroyed rows";
            return Err(openraft::errors::Unreachable::from_string(why).into());
        }
        either!(self, full_snapshot(vote, snapshot, cancel, option))
    }
}
