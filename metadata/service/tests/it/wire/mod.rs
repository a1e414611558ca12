//! Three metadata servers with real sockets and mutual TLS. Each has a runtime of its own, so that a test can freeze
//! it.
//!
//! Servers reach each other through proxies that a test can cut. Gateways reach them directly, which is the harder
//! case, because a leader that was cut off still answers them.

mod approvals;
mod audit;
mod audit_table;
mod certificates;
mod cleared;
mod cluster_settings;
mod destruction;
mod directories;
mod downtime;
mod enrolment;
mod events;
mod faults;
mod followers;
mod label_names;
mod load;
mod lost;
mod own;
mod proxy;
mod readers;
mod rings;
mod snapshot;
mod spread;
mod unknown;

use crate::fixture::profile;
use ca::{Authority, Credentials, Identity, PeerCertificate, Role, TrustList};
use client::{Client, ClientConfig, MetadataRouter, RemoteMetadata};
use disk::{DiskIo, EngineChoice};
use futures::FutureExt;
use messages::admin::ServerSettings;
use messages::calls::RemoteServices;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::{AdminService, ShardStore};
use proxy::Proxies;
use rpc::{AddressBook, AddressResolver};
use seal::{RingKey, StorageKey};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};
use strongroom_metadata::raft::{NodeConfig, NodeStatus};
use strongroom_metadata::replica_supervisor::{ReplicaState, StartReplica};
use strongroom_metadata::server_secrets::{SecretsFile, ServerSecrets};
use strongroom_metadata::store::{OpenOutcome, Store};
use strongroom_metadata::{
    RegistrarConfig, Replica, ReplicaConfig, ReplicaSupervisor, ServerConfig, feature_level,
};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use types::shard::ChunkDescription;
use types::{ClusterId, DiskId, NodeId, ShardKey};

pub(crate) const CLUSTER: ClusterId = ClusterId::new([0x5e; 16]);
pub(crate) const IDS: [NodeId; 3] = [NodeId::new(1), NodeId::new(2), NodeId::new(3)];

/// One server, and the thread that it runs on.
pub(crate) struct Host {
    pub(crate) id: NodeId,
    runtime: Runtime,
    pub(crate) supervised: ReplicaSupervisor,
    pub(crate) folder: std::path::PathBuf,
    pub(crate) registrar_config: Arc<RegistrarConfig>,
    pub(crate) storage: StorageKey,
    /// The certificates that it accepts.
    pub(crate) trust: TrustList,
    pub(crate) certificate: PeerCertificate,
}

/// Where each server's log is stored.
pub(crate) type LogDisk =
    Arc<dyn Fn(NodeId, &Path) -> std::io::Result<Arc<dyn DiskIo>> + Send + Sync>;

/// Real files.
pub(crate) fn real_disks() -> LogDisk {
    Arc::new(|_, folder| disk::open(folder, EngineChoice::Auto))
}

pub(crate) struct World {
    pub(crate) authority: Authority,
    pub(crate) book: AddressBook,
    pub(crate) proxies: Proxies,
    pub(crate) hosts: Vec<Host>,
    pub(crate) rings: Vec<RingKey>,
    /// Where gateways run.
    pub(crate) outside: Runtime,
    _folder: TempDir,
}

fn threads(count: usize, name: &str) -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(count)
        .thread_name(name)
        .enable_all()
        .build()
        .unwrap()
}

impl World {
    pub(crate) fn start(disks: &LogDisk, tune: impl Fn(&mut NodeConfig)) -> Self {
        Self::start_with(ServerConfig::new(profile()), disks, tune)
    }

    pub(crate) fn start_with(
        service: ServerConfig,
        disks: &LogDisk,
        tune: impl Fn(&mut NodeConfig),
    ) -> Self {
        Self::start_all(service, disks, tune, false)
    }

    pub(crate) fn start_all(
        service: ServerConfig,
        disks: &LogDisk,
        tune: impl Fn(&mut NodeConfig),
        has_trails: bool,
    ) -> Self {
        Self::start_hosts(&IDS, service, disks, tune, has_trails)
    }

    /// Servers beyond [`IDS`] run, and are no members.
    pub(crate) fn start_hosts(
        ids: &[NodeId],
        service: ServerConfig,
        disks: &LogDisk,
        tune: impl Fn(&mut NodeConfig),
        has_trails: bool,
    ) -> Self {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let folder = TempDir::new().unwrap();
        let outside = threads(2, "outside");
        let book = AddressBook::default();
        let proxies = Proxies::new(outside.handle().clone(), book.clone());
        let rings = vec![RingKey::random(1)];
        let mut hosts = Vec::new();
        for id in ids.iter().copied() {
            let mut raft = NodeConfig::new(id);
            tune(&mut raft);
            let own = folder.path().join(format!("metadata-{}", id.get()));
            std::fs::create_dir_all(own.join("log")).unwrap();
            let credentials = credentials(&authority, Role::Metadata, id);
            let trust = credentials.trust().clone();
            let certificate = PeerCertificate::parse(&credentials.certificate()).unwrap();
            let registrar_config = registrar_config(&authority, &rings, &own);
            let config = ReplicaConfig {
                raft,
                service: service.clone(),
                cluster: CLUSTER,
                credentials,
                addresses: Arc::new(proxies.seen_by(id)),
                book: book.clone(),
                listen: local(),
                store: own.join("sled"),
                cache: strongroom_metadata::store::RowCacheConfig {
                    engine: messages::row_cache::RowEngine::ALL[hosts.len() % 2],
                    ..Default::default()
                },
                secrets: ServerSecrets {
                    authority: None,
                    storage: StorageKey::random(),
                    rings: rings.clone(),
                },
                provider: seal::provider::default(),
                registrar_config: Some(Arc::clone(&registrar_config)),
            };
            let storage = config.secrets.storage.clone();
            let (disks, log) = (Arc::clone(disks), own.join("log"));
            let trail = has_trails.then(|| {
                std::fs::create_dir_all(own.join("audit")).unwrap();
                disk::open(&own.join("audit"), EngineChoice::Auto).unwrap()
            });
            let start: StartReplica = Box::new(move || {
                let trail = trail.clone();
                let (config, disk) = (config.clone(), disks(id, &log));
                async move {
                    let disk = disk.map_err(strongroom_metadata::ReplicaError::Disk)?;
                    Replica::start_audited(config, disk, trail).await
                }
                .boxed()
            });
            let runtime = threads(1, "metadata");
            let supervised = runtime.block_on(ReplicaSupervisor::start(id, start));
            hosts.push(Host {
                id,
                runtime,
                supervised,
                folder: own,
                registrar_config,
                storage,
                trust,
                certificate,
            });
        }
        let first = hosts[0].supervised.running().unwrap();
        hosts[0].runtime.block_on(first.begin(&IDS)).unwrap();
        let world = Self {
            authority,
            book,
            proxies,
            hosts,
            rings,
            outside,
            _folder: folder,
        };
        drop(first);
        world.leader();
        world
    }

    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.hosts.iter().map(|host| host.id).collect()
    }

    pub(crate) fn client(&self, gateway: NodeId) -> Arc<Client> {
        self.client_by(gateway, &self.book)
    }

    /// A gateway that can only reach the servers in a book.
    pub(crate) fn client_by(&self, gateway: NodeId, book: &AddressBook) -> Arc<Client> {
        let credentials = credentials(&self.authority, Role::Gateway, gateway);
        let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
        let _inside = self.outside.enter();
        let servers = MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap();
        let (config, metadata) = (
            ClientConfig::new(gateway),
            Arc::new(RemoteServices(servers)),
        );
        Client::start(config, metadata, Arc::new(NoShards))
    }

    pub(crate) fn statuses(&self) -> BTreeMap<usize, NodeStatus> {
        let status = |(at, host): (usize, &Host)| {
            let running = host.supervised.running()?;
            Some((at, running.node().status()))
        };
        self.hosts.iter().enumerate().filter_map(status).collect()
    }

    /// The leader, once the one with the latest term confirms it.
    pub(crate) fn leader(&self) -> usize {
        let mut leader = None;
        eventually("somebody leads", || {
            let statuses = self.statuses();
            let latest = statuses.values().map(|status| status.term).max();
            leader = statuses
                .iter()
                .find(|(_, status)| {
                    Some(status.term) == latest && status.leader == Some(status.node)
                })
                .map(|(at, _)| *at);
            leader.is_some()
        });
        leader.unwrap()
    }

    /// Waits until the new cluster has the feature level of this build.
    pub(crate) fn until_level(&self, operator: &RemoteMetadata) {
        eventually("the cluster has its level", || {
            let levels = self.outside.block_on(operator.levels());
            levels.is_ok_and(|levels| levels.level == feature_level::KNOWN)
        });
    }

    /// Waits until all servers run, and have applied the same entries.
    pub(crate) fn agree(&self) {
        eventually("all have applied the same", || {
            let statuses = self.statuses();
            let last = statuses.values().map(|status| status.last).max().flatten();
            statuses.len() == self.hosts.len()
                && statuses
                    .values()
                    .all(|status| (status.last, status.applied) == (last, last))
        });
    }

    /// Asserts that all servers have the same rows at the same entry, and that each finds its rows intact after a stop.
    /// The leader may append an entry at any time, so the rows are read until their marks are equal.
    pub(crate) fn assert_same_rows(self) {
        let rows_of = |host: &Host| {
            let running = host.supervised.running()?;
            let read = |store: &Store| (store.mark(), store.digest().unwrap());
            host.runtime
                .block_on(running.node().linearizable(read))
                .ok()
        };
        let mut rows = Vec::new();
        eventually("all are at the same entry", || {
            rows = self.hosts.iter().filter_map(rows_of).collect();
            rows.len() == self.hosts.len() && rows.iter().all(|(mark, _)| *mark == rows[0].0)
        });
        assert!(rows.iter().all(|one| *one == rows[0]), "{rows:?}");
        for host in &self.hosts {
            host.runtime.block_on(host.supervised.stop());
        }
        for host in self.hosts {
            host.runtime.shutdown_timeout(Duration::from_secs(5));
            let (_, opened) = Store::open(&host.folder.join("sled")).unwrap();
            assert_eq!(opened, OpenOutcome::Intact);
        }
    }
}

impl Host {
    /// Freezes this server until the guard is dropped. Its sockets stay open.
    pub(crate) fn freeze(&self) -> Frozen {
        let (thaw, thawed) = mpsc::channel::<()>();
        let (freeze, frozen) = mpsc::channel();
        self.runtime.spawn(async move {
            freeze.send(()).unwrap();
            // This blocks the only thread of the runtime.
            assert!(thawed.recv().is_err(), "nobody sends");
        });
        frozen.recv().unwrap();
        Frozen { _thaw: thaw }
    }

    /// How many lookups and listings it has been asked for.
    pub(crate) fn reads(&self) -> u64 {
        self.supervised
            .running()
            .unwrap()
            .server()
            .core
            .reads_asked()
    }

    pub(crate) fn why_stopped(&self) -> Option<String> {
        match self.supervised.state() {
            ReplicaState::Running(_) => None,
            ReplicaState::Stopped(why) => Some(why),
        }
    }

    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }
}

pub(crate) struct Frozen {
    _thaw: mpsc::Sender<()>,
}

/// What a server needs to let others join.
fn registrar_config(
    authority: &Authority,
    rings: &[RingKey],
    folder: &Path,
) -> Arc<RegistrarConfig> {
    let ca = ca::to_pem(authority.certificate());
    Arc::new(RegistrarConfig {
        authority: Authority::with_key(&ca, &authority.key()).unwrap(),
        cluster: CLUSTER,
        secrets: SecretsFile::in_memory(&ServerSecrets {
            authority: None,
            storage: StorageKey::random(),
            rings: rings.to_vec(),
        }),
        shared_settings: String::new().into(),
        local_storage: AddressBook::default(),
        settings: ServerSettings {
            profile: profile(),
            abandoned_after_seconds: 3600,
            reclaim_after_seconds: 600,
        },
        backups: strongroom_metadata::BackupFolder {
            path: folder.join("backups"),
            note: folder.join("backups-folder"),
        },
    })
}

pub(crate) fn credentials(authority: &Authority, role: Role, node: NodeId) -> Credentials {
    let identity = Identity::server(CLUSTER, role, node);
    authority.credentials(&identity, &[]).unwrap()
}

pub(crate) fn local() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

pub(crate) fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "never: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Objects that are stored inline need no disks.
struct NoShards;

impl ShardStore for NoShards {
    fn put(&self, request: PutShard) -> futures::future::BoxFuture<'_, Result<(), PutError>> {
        unreachable!("{request:?}: every object is inline")
    }
    fn read(
        &self,
        request: ReadShard,
    ) -> futures::future::BoxFuture<'_, Result<bytes::Bytes, ReadError>> {
        unreachable!("{request:?}: every object is inline")
    }
    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> futures::future::BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        unreachable!("{key} on {disk}: every object is inline")
    }
    fn report(&self) -> futures::future::BoxFuture<'_, Vec<DiskReport>> {
        async { Vec::new() }.boxed()
    }
}

/// A value that several threads share.
pub(crate) type Shared<T> = Arc<Mutex<T>>;
