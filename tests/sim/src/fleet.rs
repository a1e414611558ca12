//! One or three metadata servers on simulated disks, connected by unreliable wires, and the way to their leader. Three
//! sometimes have a fourth that only reads.

use crate::backup::KeptBackups;
use crate::clocks::Clocks;
use crate::destroyed::Doomed;
use crate::flaky::Flaky;
use crate::invariant;
use crate::pipes::Pipes;
use crate::plant::Plant;
use crate::registrars::Registrars;
use crate::way::Way;
use crate::wires::{End, Wires};
use crate::world::CLUSTER;
use ca::{Authority, Identity, Role, TrustList};
use client::MetadataRouter;
use disk::DiskIo;
use disk::sim::SimDisk;
use messages::MetadataService;
use metadata::raft::{LogPosition, MessageFaults, Network, NodeConfig, RaftNode, StartError};
use metadata::request_router::{ADMITTED_ROLES, RequestRouter};
use metadata::{Keyring, MetadataServer, Registrar, ServerConfig, Store};
use parking_lot::Mutex;
use rpc::{AddressBook, Listener};
use seal::{RingKey, StorageKey};
use serde::Deserialize;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use strongroom_tests::Dice;
use tempfile::TempDir;
use tokio::time::Instant;
use types::{ByteCount, ByteOffset, NodeId, codec};

/// The service of one server.
pub(crate) type SimMetadataServer = Arc<MetadataServer>;

/// A server whose log is Raft's, as all of the simulation are.
pub(crate) trait OverRaft {
    fn raft(&self) -> &Arc<RaftNode>;
}

impl OverRaft for MetadataServer {
    fn raft(&self) -> &Arc<RaftNode> {
        self.core.log_as().expect("it was started on Raft")
    }
}

/// How the servers are called.
pub(crate) enum Lines {
    /// By function calls.
    Calls(Network),
    /// Through their real network stack, over pipes.
    Pipes(Arc<Pipes>, Box<Authority>),
}

/// A running server.
struct Running {
    server: SimMetadataServer,
    /// Accepts calls through pipes.
    door: Option<(Arc<RequestRouter>, Listener)>,
}

impl Running {
    async fn stop(self) {
        if let Some((front, listener)) = self.door {
            front.serve(None);
            listener.close().await;
        }
        self.server.shutdown().await;
        self.server.raft().shutdown().await;
    }
}

/// All metadata servers, running or not.
pub(crate) struct Fleet {
    pub(crate) members: Mutex<Vec<Arc<Member>>>,
    pub(crate) lines: Lines,
    pub(crate) wires: Arc<Wires>,
    pub(crate) clocks: Arc<Clocks>,
    dice: Mutex<Dice>,
    pub(crate) rings: Vec<RingKey>,
    /// `None` in a run that destroys nothing.
    pub(crate) registrars: Option<Registrars>,
    pub(crate) backups: Arc<KeptBackups>,
    config: ServerConfig,
    pub(crate) plant: Option<Plant>,
}

/// Further servers only read.
const VOTERS: usize = 3;

/// Length of a log file.
pub(crate) const LOG_FILE: ByteCount = ByteCount::new(64 << 10);

pub(crate) struct Member {
    id: NodeId,
    disk: Mutex<SimDisk>,
    /// A file that the disk cannot read.
    unread: Mutex<Option<String>>,
    /// The content of the disk at the last power cut.
    earlier: Mutex<Option<SimDisk>>,
    /// The folder of the row store.
    cache: TempDir,
    starts: Mutex<u64>,
    open: Mutex<Weak<Store>>,
    running: Mutex<Option<Running>>,
}

impl Member {
    pub(crate) fn new(id: NodeId, disk: SimDisk, cache: TempDir) -> Self {
        Self {
            id,
            disk: Mutex::new(disk),
            unread: Mutex::default(),
            earlier: Mutex::default(),
            cache,
            starts: Mutex::default(),
            open: Mutex::default(),
            running: Mutex::default(),
        }
    }

    fn server(&self) -> Option<SimMetadataServer> {
        let running = self.running.lock();
        running.as_ref().map(|running| Arc::clone(&running.server))
    }
}

impl Fleet {
    /// Starts one or three servers, and creates their cluster.
    pub(crate) async fn begin(
        dice: &mut Dice,
        config: ServerConfig,
        wires: Arc<Wires>,
        clocks: Arc<Clocks>,
        doomed: Option<Doomed>,
        plant: Option<Plant>,
    ) -> Arc<Self> {
        // Each server takes part in a destruction.
        let counts = doomed.map_or([1, 1, 3, 1, 1, 4], |_| [3, 3, 3, 3, 1, 4]);
        let count = counts[usize::try_from(dice.below(6)).expect("one of six")];
        let members = (1..=count).map(|id| {
            let disk = SimDisk::new(dice.next_word());
            Arc::new(Member::new(NodeId::new(id), disk, cache()))
        });
        let members = Mutex::new(members.collect());
        let lines = if dice.below(4) == 0 || doomed.is_some() {
            let made = Authority::generate().and_then(|files| Authority::load(&files));
            let authority = made.expect("an authority");
            Lines::Pipes(Pipes::new(Arc::clone(&wires)), Box::new(authority))
        } else {
            Lines::Calls(Network::with_faults(
                Arc::clone(&wires) as Arc<dyn MessageFaults>
            ))
        };
        let rings = vec![RingKey::random(1)];
        let ids: Vec<_> = (1..=count).map(NodeId::new).collect();
        let fleet = Self {
            registrars: doomed.map(|_| Registrars::new(&lines, &ids, &rings, &config)),
            members,
            lines,
            wires,
            clocks,
            dice: Mutex::new(dice.split()),
            rings,
            backups: Arc::default(),
            config,
            plant,
        };
        fleet.start().await;
        let voters = fleet.ids().into_iter().take(VOTERS);
        let voters: Vec<_> = voters.map(|id| (id, "here".to_owned())).collect();
        fleet.clocks.set_servers(voters.len());
        let first = fleet.member(0).server();
        let first = first.expect("nothing fails yet");
        first
            .raft()
            .initialize(voters)
            .await
            .expect("a new cluster");
        for reader in fleet.ids().into_iter().skip(VOTERS) {
            let leader = fleet.leader().await;
            let added = leader.raft().add_learner(reader, "here").await;
            added.expect("nothing fails yet");
        }
        Arc::new(fleet)
    }

    /// Starts the servers that are down.
    pub(crate) async fn start(&self) {
        for member in self.members() {
            if member.running.lock().is_some() {
                continue;
            }
            let (network, door) = self.network(&member);
            let node = loop {
                match self.start_node(&member, &network).await {
                    Ok(node) => break node,
                    // A process would be restarted, too. No leader was there to send the lost part of the log.
                    Err(StartError::Log(_)) if self.may_heal() => {}
                    Err(error) => panic!("its disk serves: {error:?}"),
                }
            };
            let config = self.registrar(member.id).map(|(config, _)| config);
            let rings = config.map_or_else(|| self.rings.clone(), |it| it.secrets.rings());
            let keys = Keyring::new(seal::provider::default(), rings);
            let server = MetadataServer::start(Arc::new(node), keys, self.config.clone());
            server
                .recoder
                .list_backups_by(Arc::clone(&self.backups) as _);
            if let Some((front, _)) = &door {
                let trust = TrustList::default();
                front.serve(Some(Registrar::start(
                    Arc::clone(&server),
                    Arc::clone(server.raft()),
                    config.cloned(),
                    &trust,
                )));
            }
            *member.running.lock() = Some(Running { server, door });
        }
    }

    /// The network as a server sees it, and the listener for its own calls.
    fn network(&self, member: &Member) -> (Network, Option<(Arc<RequestRouter>, Listener)>) {
        let (pipes, authority) = match &self.lines {
            Lines::Calls(network) => return (network.clone(), None),
            Lines::Pipes(pipes, authority) => (pipes, authority),
        };
        let identity = Identity::server(CLUSTER, Role::Metadata, member.id);
        let credentials = match self.registrar(member.id) {
            Some((_, credentials)) => credentials.clone(),
            None => authority.credentials(&identity, &[]).expect("credentials"),
        };
        let addresses = pipes.seen_by(End::Metadata(member.id.get()));
        let network = Network::wire(&credentials, CLUSTER, &addresses, &AddressBook::default());
        let network = network.expect("a network");
        let front = RequestRouter::new(&network, credentials.trust(), None);
        let tls = credentials
            .mutual_tls_server(ADMITTED_ROLES)
            .expect("credentials");
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::open(pipes.door(member.id), nowhere, tls, front.clone());
        listener.relay_by(network.clone());
        (network, Some((front, listener)))
    }

    fn members(&self) -> Vec<Arc<Member>> {
        self.members.lock().clone()
    }

    fn member(&self, at: usize) -> Arc<Member> {
        Arc::clone(&self.members.lock()[at])
    }

    fn ids(&self) -> Vec<NodeId> {
        self.members().iter().map(|member| member.id).collect()
    }

    /// A gateway's way to the leader.
    pub(crate) fn way(self: &Arc<Self>, from: End) -> Way {
        let node = match from {
            End::Gateway(number) => 100 + number,
            _ => 99,
        };
        self.way_of(from, Role::Gateway, NodeId::new(node))
    }

    /// The same for any role.
    pub(crate) fn way_of(self: &Arc<Self>, from: End, role: Role, node: NodeId) -> Way {
        let servers = match &self.lines {
            Lines::Calls(_) => None,
            Lines::Pipes(pipes, authority) => {
                let identity = Identity::server(CLUSTER, role, node);
                let credentials = authority.credentials(&identity, &[]).expect("credentials");
                let addresses = pipes.seen_by(from);
                let servers = MetadataRouter::start(&credentials, CLUSTER, &self.ids(), &addresses);
                Some(servers.expect("credentials"))
            }
        };
        Way {
            fleet: Arc::clone(self),
            from,
            servers,
        }
    }

    async fn start_node(&self, member: &Member, network: &Network) -> Result<RaftNode, StartError> {
        let opened = {
            let mut starts = member.starts.lock();
            *starts += 1;
            let engine = Flaky::of(self.plant).engine(member.id.get(), *starts);
            Store::open_with(&*engine, member.cache.path())
        };
        let (store, _) = opened.expect("the cache opens");
        let store = Arc::new(store);
        *member.open.lock() = Arc::downgrade(&store);
        let disk = member.disk.lock().clone();
        let unread = member.unread.lock().clone();
        self.wires
            .trace
            .watch(&disk, End::Metadata(member.id.get()), unread);
        let config = NodeConfig {
            heartbeat: Duration::from_millis(400),
            election: Duration::from_millis(1600),
            patience: Duration::from_secs(3),
            log_file: LOG_FILE,
            // Some steps write hundreds of entries at one moment of simulated time, and the invariants must see all of
            // them.
            keep_entries: 2000,
            snapshot_after: LOG_FILE,
            audit_every: Duration::from_secs(30),
            seed: Some(self.dice.lock().next_word()),
            wall_clock: self.clocks.of(member.id.get()),
            ..NodeConfig::new(member.id)
        };
        let disk: Arc<dyn DiskIo> = Arc::new(disk);
        let storage = StorageKey::new([7; 32]);
        let provider = seal::provider::default();
        RaftNode::start(config, store, disk, provider, storage, network).await
    }

    /// Cuts the power of one server, by its index. It stays down until [`Fleet::start`].
    pub(crate) async fn cut(&self, at: usize, seed: u64) {
        let member = self.member(at);
        member.disk.lock().cut();
        let running = member.running.lock().take();
        if let Some(running) = running {
            running.stop().await;
        }
        // A failing call may still use the rows.
        for _ in 0..10_000 {
            if member.open.lock().strong_count() == 0 {
                break;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let mut disk = member.disk.lock();
        let after = disk.crash(seed);
        *disk = match self.plant {
            Some(Plant::RolledBackDisks) => {
                let earlier = member.earlier.lock().replace(disk.crash(seed));
                earlier.unwrap_or(after)
            }
            _ => after,
        };
        // After a power cut, the row store may be lost.
        if seed.is_multiple_of(3) {
            let rows = member.cache.path().join("rows");
            if rows.exists() && std::fs::remove_dir_all(rows).is_ok() {
                self.wires.faults.note("lost cache of a metadata server");
            }
        }
    }

    /// Whether a server with a lost log can get everything from others. This needs two others, and the real network
    /// stack.
    pub(crate) fn may_heal(&self) -> bool {
        self.size() >= VOTERS && matches!(self.lines, Lines::Pipes(..))
    }

    /// Flips a bit in the log of a server that is down, by its index, or makes its disk unable to read there. Returns
    /// false if the log is too short, or if the server could not recover.
    pub(crate) async fn damage_log(&self, at: usize) -> bool {
        let disk = self.disk(at);
        let files = disk.list().await.expect("it is there");
        let logs = files.into_iter().map(|file| file.name);
        let mut logs: Vec<_> = logs.filter(|name| name.starts_with("log-")).collect();
        logs.sort_unstable();
        let (true, [oldest, _, ..]) = (self.may_heal(), &*logs) else {
            return false;
        };
        if self.draw(2) == 0 {
            disk.corrupt_byte(oldest, ByteOffset::new(4096 + 40), 1);
        } else {
            *self.member(at).unread.lock() = Some(oldest.clone());
        }
        true
    }

    /// A server's disk, by its index.
    pub(crate) fn disk(&self, at: usize) -> SimDisk {
        self.member(at).disk.lock().clone()
    }

    /// Restarts servers that have stopped by themselves, as an operating system does. A server whose log has failed may
    /// stop only at the next write.
    pub(crate) async fn revive(&self) {
        for at in 0..self.size() {
            let server = self.member(at).server();
            if server.is_some_and(|server| server.raft().status().stopped.is_some()) {
                let seed = self.dice.lock().next_word();
                self.cut(at, seed).await;
                self.start().await;
            }
        }
    }

    /// Sets the clock of a server wrong by some milliseconds, by its index, or right again.
    pub(crate) fn set_wrong_clock(&self, at: usize, by: Option<i64>) {
        self.clocks.set_wrong(self.member(at).id.get(), by);
    }

    /// Number of servers.
    pub(crate) fn size(&self) -> usize {
        self.members().len()
    }

    /// Cuts the power of all servers.
    pub(crate) async fn cut_all(&self, dice: &mut Dice) {
        for member in self.members() {
            member.disk.lock().cut();
        }
        for at in 0..self.size() {
            self.cut(at, dice.next_word()).await;
        }
    }

    /// Has the invariants check the servers now.
    pub(crate) async fn look(&self) {
        self.wires.watch.look(self).await;
    }

    /// The running servers with their logs from an entry on. With `whole`, also reads the stored rows.
    pub(crate) async fn seen(&self, from: u64, whole: bool) -> Vec<invariant::Server> {
        let mut logs = Vec::new();
        for server in self.members().iter().filter_map(|one| one.server()) {
            if let Ok(log) = server.raft().logged(from).await {
                logs.push((server, log));
            }
        }
        // All logs are read at one moment. Otherwise a log would seem to lack what the leader acknowledges meanwhile.
        let mut seen = Vec::new();
        for (server, log) in logs {
            let node = server.raft();
            let (status, rows) = (node.status(), node.unconfirmed_rows());
            if status.stopped.is_some() {
                continue;
            }
            let id = node.id().get();
            let leads = status.leader == Some(node.id());
            let mark = rows
                .mark()
                .map(|mark| codec::decode(&mark).expect("a mark"));
            seen.push(invariant::Server {
                id,
                leads: leads.then_some(status.term),
                applied: mark.and_then(|mark: Mark| mark.applied),
                kept: rows.running_digest(),
                stored: whole.then(|| rows.digest().ok()).flatten(),
                log,
            });
        }
        seen
    }

    /// The servers that believe to be the leader, sorted by term.
    fn leading(&self) -> Vec<SimMetadataServer> {
        let members = self.members();
        let running = members.iter().filter_map(|member| member.server());
        let leading = running.filter(|server| {
            let node = server.raft();
            node.leadership().leader == Some(node.id())
        });
        let mut leading: Vec<_> = leading.collect();
        leading.sort_by_key(|server| server.raft().leadership().term);
        leading
    }

    /// Tells the leaders that the copy on the disks has every entry from before this cluster time.
    pub(crate) fn note_copied(&self, cluster_ms: u64) {
        for server in self.leading() {
            server.recovery.note_copied(cluster_ms);
        }
    }

    /// The leader's index, if there is a leader.
    pub(crate) fn leads(&self) -> Option<usize> {
        let leader = self.leading().pop()?.raft().id();
        self.members().iter().position(|member| member.id == leader)
    }

    /// A server's end of the wires, by its index.
    pub(crate) fn end(&self, at: usize) -> End {
        End::Metadata(self.member(at).id.get())
    }

    /// A random number below a limit.
    pub(crate) fn draw(&self, below: u64) -> u64 {
        self.dice.lock().below(below)
    }

    /// The leader as a caller knows it, which sometimes is an earlier one.
    pub(crate) fn believed(&self) -> Option<SimMetadataServer> {
        let mut leading = self.leading();
        let mut dice = self.dice.lock();
        let earlier = leading.len() > 1 && dice.below(4) == 0;
        if earlier {
            Some(leading.swap_remove(0))
        } else {
            leading.pop()
        }
    }

    /// Whether a server only reads.
    pub(crate) fn is_reader(&self, server: NodeId) -> bool {
        self.ids().into_iter().skip(VOTERS).any(|id| id == server)
    }

    /// The leader, or sometimes another running server.
    pub(crate) fn any(&self) -> Option<SimMetadataServer> {
        let mut running: Vec<_> = self
            .members()
            .iter()
            .filter_map(|one| one.server())
            .collect();
        match self.draw(4) {
            0 if !running.is_empty() => {
                let at = usize::try_from(self.draw(running.len() as u64)).expect("a few");
                Some(running.swap_remove(at))
            }
            // Few clusters have a reader, so it gets more than its share.
            1 if self.size() > VOTERS => {
                let reader = running.pop().filter(|it| self.is_reader(it.raft().id()));
                reader.or_else(|| self.believed())
            }
            _ => self.believed(),
        }
    }

    /// Waits for a leader.
    ///
    /// # Panics
    /// If there is none for a minute.
    pub(crate) async fn leader(&self) -> SimMetadataServer {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            if let Some(server) = self.leading().pop()
                && server.group_table(0).await.is_ok()
            {
                return server;
            }
            assert!(Instant::now() < deadline, "nobody leads");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Stops all servers.
    pub(crate) async fn stop(&self) {
        for member in self.members() {
            let running = member.running.lock().take();
            if let Some(running) = running {
                running.stop().await;
            }
        }
    }
}

/// The last applied entry, as the rows of a server record it.
#[derive(Deserialize)]
struct Mark {
    applied: Option<LogPosition>,
}

/// A folder for rows, in memory if the machine has such a folder. The rows need not survive a power cut.
pub(crate) fn cache() -> TempDir {
    let folder = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new());
    folder.expect("a temporary folder")
}
