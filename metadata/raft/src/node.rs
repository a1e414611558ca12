//! A running metadata server in Raft, as other crates see it.

pub(crate) mod membership;
mod replica_checks;
mod snapshots;

use crate::config::NodeConfig;
use crate::fitness::own_standing::OwnStanding;
use crate::network::{LocalRaft, Network, PeerChannel};
use crate::peers::audit::Auditor;
use crate::peers::peer_health::PeerMonitor;
use crate::peers::read_rounds::{ReadIndexSource, ReadRounds};
use crate::proposer::{Proposer, no_quorum};
use crate::rebuild;
use crate::replicated_log::{LogError, ReplicatedLog, RowRead};
use crate::reversion::{self, REVERTED, Reversion};
use crate::start_error::{RebuildError, StartError};
use crate::state_machine::audit_records::AuditRecords;
use crate::state_machine::snapshot_schedule::{SnapshotScheduler, take_snapshot};
use crate::state_machine::{ApplyLock, RaftHandle, StateMachine};
use crate::storage::blocking::BlockingMode;
use crate::storage::disk_space::DiskSpace;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log;
use crate::storage::log::LogView;
#[cfg(debug_assertions)]
use crate::storage::log::LoggedEntry;
use crate::storage::log::{LogConfig, LogOpenError, LogTask, VerifiedSnapshot};
use crate::storage::snapshot::SnapshotStore;
use crate::type_config::{EncodedProposal, Runtime, TypeConfig};
use bytes::Bytes;
use disk::DiskIo;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::admin::AuditReport;
use messages::calls::Leadership;
use messages::metadata::WallTime;
use metadata_state::command::{MAX_COMMAND_BYTES, Proposal};
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use metadata_state::store::Store;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{BasicNode, RaftMetrics};
use parking_lot::Mutex;
use seal::{Provider, StorageKey};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use types::NodeId;
use types::background::essential;

/// A log that cannot be read is tried once more after this long, because a cable may have failed for a moment.
const READ_AGAIN: Duration = Duration::from_secs(1);

/// Why a new cluster was not initialized.
#[derive(Debug, thiserror::Error)]
#[error("the cluster's first membership was not accepted: {0}")]
pub struct InitializeError(String);

/// The state of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    pub node: NodeId,
    /// The leader, as far as it knows.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// The last entry in its log.
    pub last: Option<u64>,
    /// The last entry applied to its store.
    pub applied: Option<u64>,
    /// The last entry in its snapshot file.
    pub snapshot: Option<u64>,
    /// The last entry purged from its log.
    pub purged: Option<u64>,
    /// Why it has stopped for good, if it has.
    pub stopped: Option<String>,
}

/// A running server.
pub struct RaftNode {
    pub(crate) id: u64,
    pub(crate) raft: RaftHandle,
    pub(crate) election: Duration,
    auditor: Arc<Auditor>,
    network: Network,
    pub(crate) store: Arc<Store>,
    gate: Arc<ApplyLock>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) room: Arc<DiskSpace>,
    pub(crate) upkeep: Arc<crate::state_machine::snapshot_upkeep::SnapshotUpkeep>,
    rounds: ReadRounds,
    proposer: Arc<Proposer>,
    pub(crate) log: LogView,
    pub(crate) patience: Duration,
    pub(crate) peers: Arc<PeerMonitor>,
    reversion: Arc<Reversion>,
    tasks: Mutex<Option<NodeTasks>>,
}

struct NodeTasks {
    log: LogTask,
    rounds: JoinHandle<()>,
    due: JoinHandle<()>,
    audits: JoinHandle<()>,
    peers: JoinHandle<()>,
}

impl RaftNode {
    /// Opens log, snapshot and store, and joins the network. Nobody leads until `initialize` was called on one server,
    /// once in the life of the cluster.
    ///
    /// # Errors
    /// When something is damaged that this server cannot repair by itself.
    pub fn start<'n>(
        config: NodeConfig,
        store: Arc<Store>,
        disk: Arc<dyn DiskIo>,
        provider: Arc<dyn Provider>,
        storage: StorageKey,
        network: &'n Network,
    ) -> BoxFuture<'n, Result<Self, StartError>> {
        Box::pin(Self::start_inner(
            config, store, disk, provider, storage, network,
        ))
    }

    async fn start_inner(
        config: NodeConfig,
        store: Arc<Store>,
        disk: Arc<dyn DiskIo>,
        provider: Arc<dyn Provider>,
        storage: StorageKey,
        network: &Network,
    ) -> Result<Self, StartError> {
        let settings = config.raft();
        let settings = settings.map_err(|error| StartError::Config(error.to_string()))?;
        let id = config.node.get();
        let sealing = FrameSealer::new(provider, storage);
        let verified = Arc::new(VerifiedSnapshot::default());
        let sizes = LogConfig {
            segment: config.log_file,
            cache: config.log_cache,
        };
        let open = || {
            let (disk, verified) = (Arc::clone(&disk), Arc::clone(&verified));
            log::open(disk, sizes, sealing.clone(), verified)
        };
        if reversion::is_marked(&*disk)
            .await
            .map_err(LogOpenError::Disk)?
        {
            rebuild::replace_damaged_log(LogOpenError::Reverted, &disk, &sizes, &sealing, network)
                .await?;
            reversion::remove_mark(&*disk)
                .await
                .map_err(LogOpenError::Disk)?;
        }
        let reversion = Arc::new(Reversion::new(Arc::clone(&disk)));
        let opened = match open().await {
            Err(LogOpenError::Unreadable { .. }) => {
                tokio::time::sleep(READ_AGAIN).await;
                open().await
            }
            opened => opened,
        };
        let (log_store, view, log) = match opened {
            Err(damage) if damage.is_damage() => {
                rebuild::replace_damaged_log(damage, &disk, &sizes, &sealing, network).await?;
                open().await?
            }
            opened => opened?,
        };
        let room = Arc::new(DiskSpace::new(Arc::clone(&disk), config.log_file));
        let snapshots = Arc::new(SnapshotStore::open(disk, sealing, verified).await?);
        let gate = Arc::new(ApplyLock::of(BlockingMode::for_seed(config.seed)));
        rebuild::prepare_or_ask(&store, &gate, &snapshots, &view, network).await?;
        feature_level::check_known(&*store).map_err(RebuildError::from)?;
        let audits = Arc::new(AuditRecords::new(Arc::clone(&store)));
        let machine = StateMachine::new(
            Arc::clone(&store),
            Arc::clone(&gate),
            Arc::clone(&snapshots),
            view.progress(),
            Arc::clone(&room),
            Arc::clone(&audits),
        );
        let machine = machine.map_err(StartError::Store)?;
        let upkeep = machine.upkeep(&view);
        let standing = Arc::new(OwnStanding::new(view.timer(), Arc::clone(&gate.timer)));
        let links = network.links_of(id);
        let started = async {
            let raft = RaftHandle::build(id, Arc::new(settings), links, log_store, machine).await;
            let raft = raft.map_err(|error| StartError::Raft(error.to_string()))?;
            let peer = LocalRaft {
                raft: raft.clone(),
                snapshots: Arc::clone(&snapshots),
                room: Arc::clone(&room),
                audits: Arc::clone(&audits),
                wall_clock: config.wall_clock.clone(),
                reversion: Arc::clone(&reversion),
                standing: Arc::clone(&standing),
            };
            network.join(id, peer);
            raft.run();
            Ok::<_, StartError>(raft)
        };
        let seed = match config.seed {
            Some(seed) => seed,
            None => getrandom::u64().expect("the system has randomness"),
        };
        let raft = Runtime::scope(seed, started).await?;
        let read_index = ReadIndexSource {
            raft: raft.clone(),
            links: network.links_of(id),
            election: config.election,
            patience: config.patience,
        };
        let (rounds, rounds_task) = ReadRounds::start(read_index, view.progress());
        let peers = Arc::new(PeerMonitor::new(
            id,
            raft.clone(),
            network.links_of(id),
            Arc::clone(&snapshots),
            Arc::clone(&room),
            config.wall_clock,
            standing,
        ));
        let seen = view.clone();
        let due = SnapshotScheduler {
            raft: raft.clone(),
            log: view,
            snapshots: Arc::clone(&snapshots),
            room: Arc::clone(&room),
            after: config.snapshot_after,
            upkeep: Arc::clone(&upkeep),
        };
        let auditor = Arc::new(Auditor {
            id,
            raft: raft.clone(),
            links: network.links_of(id),
            gate: Arc::clone(&gate),
            audits,
            snapshots: Arc::clone(&snapshots),
            patience: config.patience,
        });
        let node = Self {
            id,
            proposer: Proposer::new(raft.clone(), config.patience),
            raft,
            auditor: Arc::clone(&auditor),
            election: config.election,
            network: network.clone(),
            store,
            gate,
            snapshots,
            room,
            upkeep,
            rounds,
            log: seen,
            patience: config.patience,
            tasks: Mutex::new(Some(NodeTasks {
                log,
                rounds: rounds_task,
                due: tokio::spawn(essential("snapshots", due.run())),
                audits: tokio::spawn(essential("audits of rows", auditor.run(config.audit_every))),
                peers: tokio::spawn(essential("health of peers", Arc::clone(&peers).run())),
            })),
            peers,
            reversion,
        };
        node.lead_if_alone().await;
        Ok(node)
    }

    /// Makes the only voter lead without waiting for another leader.
    async fn lead_if_alone(&self) {
        if self.raft.voter_ids().eq([self.id]) {
            // If this fails, the election timer does the same a little later.
            drop(self.raft.trigger().elect(false).await);
        }
    }

    /// Initializes a cluster with these voters and their addresses. Does nothing on a server that already has a
    /// cluster.
    ///
    /// # Errors
    /// When this server is not among them, or has stopped.
    pub async fn initialize(
        &self,
        voters: impl IntoIterator<Item = (NodeId, String)>,
    ) -> Result<(), InitializeError> {
        self.initialize_with(voters.into_iter().collect()).await
    }

    /// The part that is not generic, so that this crate compiles it.
    fn initialize_with(
        &self,
        voters: BTreeMap<NodeId, String>,
    ) -> BoxFuture<'_, Result<(), InitializeError>> {
        Box::pin(async move {
            let voters: BTreeMap<u64, BasicNode> = voters
                .into_iter()
                .map(|(id, address)| (id.get(), BasicNode::new(address)))
                .collect();
            let initialized = self.raft.is_initialized().await;
            if initialized.map_err(|error| InitializeError(error.to_string()))? {
                return Ok(());
            }
            let result = self.raft.initialize(voters).await;
            result.map_err(|error| InitializeError(error.to_string()))
        })
    }

    /// Proposes a command. Returns once a quorum has the proposal and this server has applied it. A proposal that is
    /// longer than [`MAX_COMMAND_BYTES`] is refused, and does not reach the log.
    ///
    /// # Errors
    /// When there is no quorum, another server leads, this server's disk is almost full, or it has stopped. The
    /// proposal may have taken effect nevertheless.
    pub fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>> {
        Box::pin(async move {
            let encoded = types::codec::encode(&proposal);
            if encoded.len() > MAX_COMMAND_BYTES {
                return Ok(Reply::Refused(metadata_state::reply::Refusal::TooLarge));
            }
            // The log keeps the bytes for a while and counts their length, so unused capacity is dropped first.
            let exact = encoded.into_boxed_slice();
            let written = self.write(proposal, EncodedProposal(exact.into()));
            let written = tokio::time::timeout(self.patience, written).await;
            written.unwrap_or_else(|_| Err(no_quorum()))
        })
    }

    async fn write(&self, proposal: Proposal, encoded: EncodedProposal) -> Result<Reply, LogError> {
        if !self.room.fits_proposals().await {
            let full = "the metadata disk is almost full";
            return Err(LogError::Unavailable(full.into()));
        }
        if self.peers.most_are_full() {
            let full = "most metadata disks are almost full";
            return Err(LogError::Unavailable(full.into()));
        }
        self.proposer.propose(proposal, encoded).await
    }

    /// Runs `read` on rows that contain everything that was acknowledged before the call, while no batch is applied.
    /// This works on every server: a follower asks the leader which entry its rows must have reached.
    ///
    /// # Errors
    /// When there is no quorum, the leader does not answer, this server is far behind or is loading a snapshot, or it
    /// has stopped.
    pub async fn linearizable<T>(
        &self,
        read: impl FnOnce(&Store) -> T + Send,
    ) -> Result<T, LogError> {
        self.rounds.join().await?;
        match tokio::time::timeout(self.patience, self.gate.read()).await {
            // An interrupted snapshot has left some of its rows.
            Ok(_open) if !self.store.has_mark() => Err(LogError::Stopped),
            Ok(_open) => Ok(read(&self.store)),
            Err(_) => Err(LogError::Unavailable("a snapshot is being loaded".into())),
        }
    }

    /// The rows as this server has applied them. Commands that others have acknowledged may be missing.
    pub fn applied_rows(&self) -> Arc<Store> {
        Arc::clone(&self.store)
    }

    /// The same rows, for tests that plant stale reads. Release builds do not have it.
    #[cfg(debug_assertions)]
    pub fn unconfirmed_rows(&self) -> Arc<Store> {
        Arc::clone(&self.store)
    }

    /// Entries of this server's log from an index on, committed or not. Begins with the first entry that was not
    /// purged. Simulations compare logs with it. Release builds do not have it.
    ///
    /// # Errors
    /// When they cannot be read.
    #[cfg(debug_assertions)]
    pub async fn logged(&self, from: u64) -> std::io::Result<Vec<LoggedEntry>> {
        self.log.entries(from).await
    }

    /// What this server knows about itself and its peers.
    pub fn status(&self) -> NodeStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        NodeStatus {
            node: NodeId::new(self.id),
            leader: metrics.current_leader.map(NodeId::new),
            term: metrics.current_term,
            last: metrics.last_log_index,
            applied: metrics.last_applied.map(|id| id.index),
            snapshot: metrics.snapshot.map(|id| id.index),
            purged: metrics.purged.map(|id| id.index),
            stopped: metrics
                .running_state
                .as_ref()
                .err()
                .map(ToString::to_string),
        }
    }

    /// Whether the other voters' wall clocks confirm this one's. The clock of the only voter counts as right.
    pub fn wall_is_confirmed(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.peers.wall_is_confirmed().await })
    }

    pub fn id(&self) -> NodeId {
        NodeId::new(self.id)
    }

    /// How long the oldest running write to its volume has taken so far.
    pub fn volume_wait(&self) -> Duration {
        self.peers.own.waiting()
    }

    /// The leader, as far as this server knows.
    pub fn leadership(&self) -> Leadership {
        let metrics = self.raft.metrics();
        leadership(&metrics.borrow_watched())
    }

    /// The same, once it differs from `known`, or after `limit`.
    pub fn leadership_after(
        &self,
        known: Leadership,
        limit: Duration,
    ) -> BoxFuture<'_, Leadership> {
        Box::pin(async move {
            let mut metrics = self.raft.metrics();
            let changed = async {
                while leadership(&metrics.borrow_watched()) == known {
                    if metrics.changed().await.is_err() {
                        // Raft has ended, so nothing changes any more.
                        return std::future::pending().await;
                    }
                }
            };
            // Changed or not, the current state is returned.
            drop(tokio::time::timeout(limit, changed).await);
            self.leadership()
        })
    }

    /// Waits until Raft has stopped on this server, or takes no more part, and returns the reason.
    pub fn stopped(&self) -> BoxFuture<'_, String> {
        Box::pin(async move {
            // These change with the leader and the members, and end with Raft. All metrics together change with every
            // read, and would wake this task for each.
            let mut servers = self.raft.server_metrics();
            tokio::select! {
                biased;
                () = self.reversion.until_found() => {
                    self.reversion.leave_mark().await;
                    return REVERTED.into();
                }
                () = async { while servers.changed().await.is_ok() {} } => {}
            }
            match &self.raft.metrics().borrow_watched().running_state {
                Err(why) => why.to_string(),
                Ok(()) => "Raft has ended".into(),
            }
        })
    }

    /// Whether it has stopped because it was started from an older copy of its folder. Its next start mends that.
    pub fn is_reverted(&self) -> bool {
        self.reversion.is_found()
    }

    /// Waits until this server knows a leader.
    ///
    /// # Errors
    /// When it knows none before `patience` has passed.
    pub fn leader(&self) -> BoxFuture<'_, Result<NodeId, LogError>> {
        Box::pin(async move {
            let known = self
                .raft
                .wait(Some(self.patience))
                .metrics(|metrics| metrics.current_leader.is_some(), "a leader")
                .await;
            let known = known.map_err(|error| LogError::Unavailable(error.to_string()))?;
            known
                .current_leader
                .map(NodeId::new)
                .ok_or_else(|| LogError::Unavailable("no leader".into()))
        })
    }

    /// Writes a snapshot of everything that is applied now, and purges the log before it except for a short tail.
    ///
    /// # Errors
    /// When this server has stopped, its disk has no room, or it takes too long.
    pub fn snapshot_now(&self) -> BoxFuture<'_, Result<(), LogError>> {
        Box::pin(async move {
            take_snapshot(&self.raft, &self.snapshots, &self.room, self.patience).await
        })
    }

    /// Has all servers compare their rows at one entry now. A server whose rows differ from those of the majority
    /// stops, and rebuilds them at its next start.
    ///
    /// # Errors
    /// When another server leads, there is no quorum, or the feature level is too low for audits.
    pub fn audit(&self) -> BoxFuture<'_, Result<AuditReport, LogError>> {
        Box::pin(async move { self.auditor.audit().await })
    }

    /// Verifies this server's stored rows now. If they are wrong, it stops as above.
    pub fn examine(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.auditor.examine().await;
        })
    }

    /// A channel to another server for calls that are not Raft's. `None` within a process.
    pub fn channel_to(&self, node: NodeId, address: &str) -> Option<PeerChannel> {
        self.network.channel_to(node.get(), address)
    }

    /// The highest feature level that each server knows. `None` for a server that does not answer.
    pub fn levels(&self) -> BoxFuture<'_, BTreeMap<NodeId, Option<u32>>> {
        Box::pin(async move { self.auditor.levels().await })
    }

    /// Leaves Raft. Everything that was queued for the log is durable afterwards, and the store is closed.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.network.leave(self.id);
            let tasks = self.tasks.lock().take();
            let Some(tasks) = tasks else { return };
            for task in [tasks.due, tasks.audits, tasks.peers] {
                task.abort();
                drop(task.await);
            }
            if let Err(error) = self.raft.shutdown().await {
                tracing::error!(%error, "Raft did not stop cleanly");
            }
            tasks.rounds.abort();
            drop(tasks.rounds.await);
            tasks.log.ended().await;
            self.upkeep.close().await;
            if let Err(error) = self.store.close_clean() {
                tracing::warn!(%error, "the metadata store did not close; it is examined at the next start");
            }
        })
    }
}

/// Ends the tasks of a server that was not shut down, for example because its start failed half-way.
impl Drop for RaftNode {
    fn drop(&mut self) {
        let tasks = self.tasks.get_mut();
        if let Some(tasks) = tasks.take() {
            self.network.leave(self.id);
            for task in [tasks.rounds, tasks.due, tasks.audits, tasks.peers] {
                task.abort();
            }
        }
    }
}

fn leadership(metrics: &RaftMetrics<TypeConfig>) -> Leadership {
    Leadership {
        term: metrics.current_term,
        leader: metrics
            .current_leader
            .filter(|_| metrics.running_state.is_ok())
            .map(NodeId::new),
    }
}

impl ReplicatedLog for RaftNode {
    fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>> {
        RaftNode::propose(self, proposal)
    }

    fn linearizable(&self, read: RowRead) -> BoxFuture<'_, Result<(), LogError>> {
        RaftNode::linearizable(self, read).boxed()
    }

    fn allows_threads(&self) -> bool {
        self.gate.apart == BlockingMode::Offload
    }

    fn leads(&self) -> bool {
        self.raft.is_leader()
    }

    fn wall_now(&self) -> WallTime {
        self.peers.wall_clock.now()
    }

    fn wall_is_confirmed(&self) -> BoxFuture<'_, bool> {
        RaftNode::wall_is_confirmed(self)
    }

    fn call_leader<'a>(
        &'a self,
        path: &'a str,
        request: Vec<u8>,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Bytes, LogError>> {
        async move {
            let (_, members) = self.membership();
            let leader = self.leadership().leader;
            let known = leader.and_then(|leader| Some((leader, members.get(&leader.get())?)));
            let (leader, address) =
                known.ok_or_else(|| LogError::Unavailable("no leader is known".into()))?;
            let channel = self.channel_to(leader, address).ok_or_else(|| {
                LogError::Unavailable("servers within a process only send Raft's calls".into())
            })?;
            let answer = channel.call(path, request, limit).await;
            answer.map_err(LogError::Unavailable)
        }
        .boxed()
    }
}
