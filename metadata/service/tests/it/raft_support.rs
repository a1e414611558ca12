//! Metadata servers on simulated disks, for the Raft tests.

use disk::DiskIo;
use disk::sim::SimDisk;
use messages::metadata::WallTime;
use seal::StorageKey;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use strongroom_metadata::command::{ClusterCommand, Command, Proposal};
use strongroom_metadata::raft::{Network, NodeConfig, RaftNode, StartError};
use strongroom_metadata::store::RowCacheConfig;
use strongroom_metadata::tables::KEKS;
use strongroom_metadata::{LogError, Reply, Store};
use tempfile::TempDir;
use types::{BucketId, ByteCount, NodeId};

/// Text that must not appear in any file.
pub(crate) const MARKER: &str = "planted-name-of-an-object";

/// What a server has on its disks, whether it runs or not.
pub(crate) struct Server {
    pub(crate) config: NodeConfig,
    pub(crate) disk: SimDisk,
    pub(crate) rows: RowCacheConfig,
    store: TempDir,
    /// The store of the last started node.
    open: Mutex<Weak<Store>>,
    network: Network,
    storage: StorageKey,
}

impl Server {
    pub(crate) fn new(id: u64, network: &Network, seed: u64) -> Self {
        let config = NodeConfig {
            heartbeat: Duration::from_millis(50),
            election: Duration::from_millis(200),
            patience: Duration::from_secs(2),
            log_file: ByteCount::new(64 << 10),
            log_cache: ByteCount::new(8 << 10),
            ..NodeConfig::new(NodeId::new(id))
        };
        Self {
            config,
            disk: SimDisk::new(seed),
            rows: RowCacheConfig::default(),
            store: TempDir::new().unwrap(),
            open: Mutex::default(),
            network: network.clone(),
            storage: StorageKey::new([u8::try_from(id).unwrap(); 32]),
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.config.node
    }

    /// The folder of its store.
    pub(crate) fn store(&self) -> &Path {
        self.store.path()
    }

    pub(crate) async fn start(&self) -> Result<RaftNode, StartError> {
        let (store, _) = Store::open_with(&self.rows, self.store()).unwrap();
        let store = Arc::new(store);
        *self.open.lock().unwrap() = Arc::downgrade(&store);
        let disk: Arc<dyn DiskIo> = Arc::new(self.disk.clone());
        RaftNode::start(
            self.config.clone(),
            store,
            disk,
            seal::provider::default(),
            self.storage.clone(),
            &self.network,
        )
        .await
    }

    /// Waits until nothing of a stopped node uses its store. Otherwise the next start would have to rebuild the store.
    pub(crate) async fn closed(&self) {
        // A thread may still use it, and a paused clock does not wait for threads.
        for _ in 0..10_000 {
            if self.open.lock().unwrap().strong_count() == 0 {
                return;
            }
            tokio::task::yield_now().await;
            std::thread::sleep(Duration::from_millis(1));
        }
        panic!("the store of {:?} is not let go", self.id());
    }

    /// The only server of its cluster, running.
    pub(crate) async fn alone(&self) -> Result<RaftNode, LogError> {
        let started = self.start().await;
        let node = started.map_err(|error| LogError::Unavailable(error.to_string()))?;
        let begun = node.initialize([(self.id(), "here".to_owned())]).await;
        begun.map_err(|error| LogError::Unavailable(error.to_string()))?;
        node.leader().await?;
        Ok(node)
    }

    /// Continues with what a power loss has left, according to this seed.
    pub(crate) fn after_power_cut(&mut self, seed: u64) {
        self.disk = self.disk.crash(seed);
    }

    /// Continues as a process that was killed and restarted.
    pub(crate) fn after_kill(&mut self) {
        self.disk = self.disk.restart();
    }
}

/// A proposal that adds a row which `kept` finds.
pub(crate) fn keep(number: u64) -> Proposal {
    keep_bytes(number, 600)
}

/// The same, with a row of a little more than this many bytes.
pub(crate) fn keep_bytes(number: u64, bytes: usize) -> Proposal {
    Proposal {
        wall: WallTime(0),
        command: Command::Cluster(ClusterCommand::InstallKek {
            bucket: BucketId::new(number),
            version: 1,
            wrapped: format!("{MARKER} {number} {}", "x".repeat(bytes)).into(),
        }),
    }
}

/// Whether a server has the row, by a linearizable read.
pub(crate) async fn kept(node: &RaftNode, number: u64) -> Result<bool, LogError> {
    let row = (BucketId::new(number), 1);
    node.linearizable(move |store| KEKS.contains(store, &row).unwrap())
        .await
}

/// Proposes until a server accepts it, or the deadline has passed.
pub(crate) async fn propose_somewhere(nodes: &[&RaftNode], number: u64) -> bool {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while tokio::time::Instant::now() < deadline {
        for node in nodes {
            match node.propose(keep(number)).await {
                Ok(Reply::Done | Reply::Refused(_)) => return true,
                Ok(other) => panic!("{other:?}"),
                Err(_) => {}
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    false
}

/// Polls a condition until it holds.
pub(crate) async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(tokio::time::Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
