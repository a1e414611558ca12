//! Background work that keeps stored data whole and removes dead data.
//!
//! | when | what | where |
//! | --- | --- | --- |
//! | every second | learn the group table; delete dead shards; rebuild missing ones | `deletions`, `repair` |
//! | every second | copy slots that move to this server's disks; clear those that have moved away | `moves`, `leftovers`, `group_table_copy` |
//! | every few seconds | report the progress of both; learn whether they are paused or limited | `pace` |
//! | when a disk begins to serve, and every week | compare its shards with the metadata, and every hour the new ones; report missing ones, delete orphans | `reconcile` |
//! | over a week | read and verify every shard; report damaged ones | `scrub` |
//!
//! The work comes from the metadata service ([`UpkeepService`]) and is done where the disks are. It needs no keys
//! and no names: shards are rebuilt in their encrypted form. It gives way to client requests
//! (`disks::open_disk::throttle`).

mod deletions;
mod group_table_copy;
mod leftovers;
mod moves;
mod pace;
mod recent_rate;
mod reconcile;
mod repair;
mod scrub;
mod task_hints;
mod verify;
mod wall_clock;

use crate::disks::open_disk::queue::Allowance;
use crate::node::Node;
use crate::upkeep::reconcile::orphans::OrphanCollectors;
use crate::upkeep::repair::rebuild::ShardRebuilder;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use jobs::{Jobs, Schedule};
use messages::metadata::MetadataError;
use messages::shard_store::{DiskReport, DiskState, PutError, PutShard, ReadError, ReadShard};
use messages::{ShardStore, UpkeepService};
use metrics::{Counter, counter};
use pace::RepairPacer;
use parking_lot::{Mutex, RwLock};
use recent_rate::RecentRate;
use reconcile::ComparedDisks;
use scrub::DiskScrubTasks;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use task_hints::TaskHints;
use types::placement::GroupTable;
use types::shard::ChunkDescription;
use types::{ByteCount, DiskId, ShardKey};

pub use crate::upkeep::reconcile::compare::{InventoryDifference, compare_inventory};
pub use crate::upkeep::reconcile::orphans::{ReleaseError, limiter};
pub use group_table_copy::GroupTableCopyStore;
pub use reconcile::{OrphanHandling, ReconcileReport};
pub use scrub::bookmark;
pub use wall_clock::WallClock;

/// Time between requests for new work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time before work is tried again that could not be done.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Time between reports to the leader while nothing changes.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The jobs that are woken when a disk begins or ceases to serve.
const COMPARISON: &str = "comparison with the metadata";
const SCRUBS: &str = "scrubs";

/// Why moves and repairs wait.
const PAUSED: &str = "an operator has paused them: strongroom repair resume";

/// Intervals and limits of background work.
#[derive(Clone, Debug)]
pub struct UpkeepConfig {
    /// How often the new shards of each disk are compared with the metadata.
    pub reconcile_interval: Duration,
    /// Every shard is read and verified once in this time. `None`: only when an operator asks for it.
    pub scrub_period: Option<Duration>,
    /// The clock for the scrub period.
    pub clock: WallClock,
    /// Memory for shards that are being rebuilt, and for those that they are rebuilt from.
    pub rebuild_memory: ByteCount,
    /// Where copies of the group table are stored. `None`: nowhere. Then an older backup cannot find shards
    /// that have moved since.
    pub table_copies: Option<Arc<dyn GroupTableCopyStore>>,
}

impl Default for UpkeepConfig {
    fn default() -> Self {
        Self {
            reconcile_interval: Duration::from_secs(3600),
            scrub_period: Some(Duration::from_secs(7 * 24 * 3600)),
            clock: WallClock::system(),
            rebuild_memory: ByteCount::new(256 << 20),
            table_copies: None,
        }
    }
}

/// A storage server's own shards. Reads through this do not count as client requests, to which background work would
/// give way.
pub struct BackgroundShardStore(pub Arc<Node>);

impl ShardStore for BackgroundShardStore {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put_shard(request, None, Allowance::Free).boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        self.0.read_shard(request).boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        self.0.describe_shard(disk, key).boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}

/// The background work of one storage server. It runs until it is shut down.
pub struct UpkeepWorker {
    node: Arc<Node>,
    upkeep: Arc<dyn UpkeepService>,
    rebuilder: ShardRebuilder,
    pacer: RepairPacer,
    table: RwLock<Arc<GroupTable>>,
    hints: TaskHints,
    copied_table: Mutex<Arc<GroupTable>>,
    counters: UpkeepCounters,
    config: UpkeepConfig,
    scrubs: DiskScrubTasks,
    collectors: OrphanCollectors,
    compared: ComparedDisks,
    /// Why the last request of a disk for slots has failed.
    move_failures: Mutex<BTreeMap<DiskId, MetadataError>>,
    jobs: Jobs,
}

/// Work since the process started.
#[derive(Debug, Default)]
struct UpkeepCounters {
    shards: AtomicU64,
    bytes: AtomicU64,
    removed: AtomicU64,
    recent_rate: RecentRate,
    repairs: RepairMeters,
}

/// The metrics of repairs. They exist from the start, because Prometheus sees no increase in a counter that begins with
/// its first event.
#[derive(Debug)]
struct RepairMeters {
    shards: Counter,
    bytes: Counter,
}

impl Default for RepairMeters {
    fn default() -> Self {
        Self {
            shards: counter!("strongroom_repair_shards_total"),
            bytes: counter!("strongroom_repair_bytes_total"),
        }
    }
}

impl UpkeepCounters {
    fn count_repair(&self, length: ByteCount) {
        let shards = self.shards.fetch_add(1, Ordering::Relaxed) + 1;
        let bytes = self.bytes.fetch_add(length.get(), Ordering::Relaxed) + length.get();
        self.recent_rate.record(shards, bytes);
        self.repairs.shards.increment(1);
        self.repairs.bytes.increment(length.get());
    }
}

/// Work of a storage server since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct UpkeepTotals {
    /// Rebuilt shards.
    pub shards: u64,
    /// Bytes of the rebuilt shards.
    pub bytes: u64,
    /// Deleted shards.
    pub removed: u64,
    /// Shards that are rebuilt per second at the moment.
    pub shards_a_second: f64,
    /// Bytes that are rebuilt per second at the moment.
    pub bytes_a_second: f64,
}

/// A disk that was removed from the cluster serves until its server restarts. The service refuses to list its tasks.
fn none_if_removed<T>(tasks: Result<Vec<T>, MetadataError>) -> Result<Vec<T>, MetadataError> {
    match tasks {
        Err(MetadataError::Malformed(_)) => Ok(Vec::new()),
        tasks => tasks,
    }
}

fn serves(report: &DiskReport) -> bool {
    report.state == DiskState::Serving
}

impl UpkeepWorker {
    /// Starts the background work of a storage server. Shards are read through `peers`, including this server's
    /// own. For those it should use a [`BackgroundShardStore`].
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start(
        node: Arc<Node>,
        upkeep: Arc<dyn UpkeepService>,
        peers: Arc<dyn ShardStore>,
        config: UpkeepConfig,
    ) -> Arc<Self> {
        let worker = Arc::new(Self {
            node,
            upkeep,
            rebuilder: ShardRebuilder::new(peers, config.rebuild_memory),
            pacer: RepairPacer::default(),
            table: RwLock::default(),
            hints: TaskHints::default(),
            copied_table: Mutex::default(),
            counters: UpkeepCounters::default(),
            config,
            scrubs: DiskScrubTasks::default(),
            collectors: OrphanCollectors::default(),
            compared: ComparedDisks::default(),
            move_failures: Mutex::default(),
            jobs: Jobs::default(),
        });
        worker.start_jobs();
        worker
    }

    fn start_jobs(self: &Arc<Self>) {
        let (jobs, each_second) = (&self.jobs, Schedule::every(POLL_INTERVAL));
        let report = Schedule::every(REPORT_INTERVAL);
        jobs.start(
            "deletions",
            each_second.pause_first(),
            self,
            deletions::Deletions,
        );
        jobs.start("repairs", each_second.pause_first(), self, repair::Repairs);
        jobs.start(
            "moves",
            Schedule::every(Duration::ZERO),
            self,
            moves::Moves::default(),
        );
        let comparing = Schedule::every(RETRY_INTERVAL.min(self.config.reconcile_interval));
        jobs.start(COMPARISON, comparing, self, reconcile::Comparison);
        jobs.start(SCRUBS, report, self, scrub::Scrubs::default());
        jobs.start(
            "reports of capacity",
            each_second,
            self,
            moves::CapacityReports::default(),
        );
        jobs.start("reports of progress", report, self, pace::ProgressReports);
        jobs.start(
            "reports of slot sizes",
            report.while_busy(Duration::ZERO),
            self,
            reconcile::SlotSizeReports::default(),
        );
        self.start_table_copies();
        let (worker, mut changes) = (Arc::clone(self), self.node.changes());
        let follow = async move {
            while changes.changed().await.is_ok() {
                worker.jobs.wake(COMPARISON);
                worker.jobs.wake(SCRUBS);
            }
        };
        jobs.run_beside("changes of disks", follow.boxed());
    }

    /// Its jobs. The program adds its own.
    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Stops all background work. A shard that is being stored is stored completely or not at all.
    pub async fn shutdown(&self) {
        self.jobs.shutdown().await;
        self.save_bookmarks().await;
    }

    /// Work that was done so far.
    pub fn totals(&self) -> UpkeepTotals {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let (shards_a_second, bytes_a_second) = self.counters.recent_rate.per_second();
        UpkeepTotals {
            shards_a_second,
            bytes_a_second,
            shards: read(&self.counters.shards),
            bytes: read(&self.counters.bytes),
            removed: read(&self.counters.removed),
        }
    }

    /// Fetches the newest group table, also for the storage server.
    async fn refresh_table(&self) -> Arc<GroupTable> {
        let known = self.table();
        let news = self.upkeep.news(known.version).await;
        let news = news.inspect(|news| self.hints.note(news.waiting));
        match news.map(|news| news.table) {
            Ok(Some(update)) => {
                let newer = update.applied_to(&known);
                self.node.update_group_table(&newer);
                let mut table = self.table.write();
                // Another task may have fetched a newer one meanwhile.
                if table.version < newer.version {
                    *table = Arc::new(newer);
                }
                Arc::clone(&table)
            }
            Ok(None) => known,
            Err(error) => {
                tracing::debug!(%error, "the group table is fetched again later");
                known
            }
        }
    }

    fn table(&self) -> Arc<GroupTable> {
        let table = self.table.read();
        Arc::clone(&table)
    }

    async fn serving_disks(&self) -> Vec<DiskId> {
        self.disks_where(serves).await
    }

    /// The disks whose report meets a condition.
    async fn disks_where(&self, condition: fn(&DiskReport) -> bool) -> Vec<DiskId> {
        let reports = self.node.report().await.into_iter();
        let matching = reports.filter(condition);
        matching.map(|report| report.disk).collect()
    }

    /// Runs `work` as long as a disk serves. So one that hangs does not hold up others. Returns `None` if the
    /// disk ceased to serve.
    async fn while_serving<T>(&self, disk: DiskId, work: impl Future<Output = T>) -> Option<T> {
        self.while_disk(serves, disk, work).await
    }

    /// Like `while_serving`, for any condition on the disk's report.
    async fn while_disk<T>(
        &self,
        condition: fn(&DiskReport) -> bool,
        disk: DiskId,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut changes = self.node.changes();
        let ended = async {
            while self.disks_where(condition).await.contains(&disk)
                && changes.changed().await.is_ok()
            {}
        };
        tokio::select! {
            done = work => Some(done),
            () = ended => None,
        }
    }
}
