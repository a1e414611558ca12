//! The storage part of a process: its disks, their upkeep, and what an operator may do to them. It opens no socket.

use super::processor_load;
use crate::admin::disk_operations::DiskOperations;
use crate::admin::empty_disks;
use crate::disk_folders::discovery::StorageIdentity;
use crate::disk_folders::folders::DiskFolders;
use anyhow::{Result, bail};
use disk::EngineChoice;
use gateway::ClusterSetup;
use host::background_task::BackgroundTask;
use messages::{ShardStore, UpkeepService};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use storage_node::upkeep::{BackgroundShardStore, UpkeepConfig, UpkeepWorker};
use storage_node::{DiskFolder, Node, NodeConfig, VolumeLimits, WatchConfig};
use types::placement::GroupTable;

/// The running part.
pub(crate) struct StoragePart {
    pub(crate) node: Arc<Node>,
    pub(crate) keeper: Arc<UpkeepWorker>,
    pub(crate) operations: Arc<DiskOperations>,
    empty_disks: BackgroundTask,
}

pub(crate) struct StoragePartConfig {
    pub(crate) identity: StorageIdentity,
    /// Every folder, and the disk that is expected in it.
    pub(crate) disks: Vec<DiskFolder>,
    pub(crate) folders: DiskFolders,
    /// `None`: as the cluster's setting says.
    pub(crate) admit_empty_disks: Option<bool>,
    pub(crate) upkeep: UpkeepConfig,
    pub(crate) setup: Option<Arc<dyn ClusterSetup>>,
}

impl StoragePart {
    /// Opens the disks and starts their upkeep. `all_disks` gets the shards of this process, and returns the way to
    /// those of the whole cluster.
    pub(crate) async fn start(
        config: StoragePartConfig,
        table: &GroupTable,
        upkeep: &Arc<dyn UpkeepService>,
        all_disks: impl FnOnce(Arc<dyn ShardStore>) -> Arc<dyn ShardStore>,
    ) -> Self {
        let StorageIdentity { cluster, node: id } = config.identity;
        let node_config = NodeConfig {
            cluster,
            node: id,
            disks: config.disks,
            engine: EngineChoice::Auto,
            limits: VolumeLimits::default(),
            watch: WatchConfig::default(),
        };
        let node = Arc::new(Node::open(node_config, table).await);
        for (disk, damage) in node.damage() {
            tracing::error!(%disk, ?damage, "a record is damaged; reads of its shard are rebuilt from others");
        }
        let all_disks = all_disks(Arc::new(BackgroundShardStore(Arc::clone(&node))));
        let keeper = UpkeepWorker::start(
            Arc::clone(&node),
            Arc::clone(upkeep),
            Arc::clone(&all_disks),
            config.upkeep,
        );
        let operations = Arc::new(DiskOperations {
            node: Arc::clone(&node),
            all_disks,
            keeper: Arc::clone(&keeper),
            upkeep: Arc::clone(upkeep),
            folders: config.folders,
            admitting: tokio::sync::Mutex::default(),
            server: id,
            setup: config.setup,
            check: Mutex::default(),
        });
        processor_load::start(&node, keeper.jobs());
        let watch = empty_disks::run(Arc::clone(&operations), config.admit_empty_disks);
        Self {
            empty_disks: BackgroundTask::spawn("admission of empty disks", watch),
            node,
            keeper,
            operations,
        }
    }

    /// Gives up the upkeep, then closes the disks.
    pub(crate) async fn stop(&self) {
        self.empty_disks.abort();
        self.operations.shutdown();
        self.keeper.shutdown().await;
        self.node.shutdown().await;
    }
}

/// An interrupted upload leaves shards behind for at most an hour.
pub(crate) const LOOK_THROUGH_SECONDS: u32 = 3600;
/// A silently lost shard is found before the others of its chunk are likely to be lost, too.
pub(crate) const SCRUB_DAYS: u32 = 7;

/// The keys for the upkeep of disks.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct UpkeepArgs {
    /// How often disks are compared with the metadata [default: 3600]
    #[arg(long, value_name = "SECONDS", env = "STRONGROOM_LOOK_THROUGH_SECONDS")]
    pub(crate) look_through_seconds: Option<u32>,
    /// Days in which every shard is read and verified once; 0: only when an operator asks [default: 7]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_SCRUB_DAYS")]
    pub(crate) scrub_days: Option<u32>,
}

impl UpkeepArgs {
    /// Checks these keys, and those of the file that are not set here.
    pub(crate) fn config(&self, file: &Self) -> Result<UpkeepConfig> {
        let interval = self.look_through_seconds.or(file.look_through_seconds);
        let interval = interval.unwrap_or(LOOK_THROUGH_SECONDS);
        check_seconds("look_through_seconds", interval)?;
        let days = self.scrub_days.or(file.scrub_days).unwrap_or(SCRUB_DAYS);
        if days > 365 {
            bail!("scrub_days is {days}; it must be 0 (no scrub by itself) to 365");
        }
        let seconds = |count: u32| Duration::from_secs(count.into());
        Ok(UpkeepConfig {
            reconcile_interval: seconds(interval),
            scrub_period: (days > 0).then(|| 24 * 3600 * seconds(days)),
            ..UpkeepConfig::default()
        })
    }
}

/// Checks a setting in seconds.
pub(crate) fn check_seconds(name: &str, seconds: u32) -> Result<()> {
    if !(1..=30 * 24 * 3600).contains(&seconds) {
        bail!("{name} is {seconds}; it must be 1 to 2592000 (30 days)");
    }
    Ok(())
}
