//! One open disk: its volumes, its open files, its writer.
//!
//! ```text
//! serving --a write or a sync fails-------------> read-only: the writer refuses everything
//!         --its folder, stamp or files are gone--> failed: it is not read either
//! ```
//!
//! A failed disk only returns what it had acknowledged: the store knows of nothing else. A disk that does not open
//! for writing is opened read-only, and has no writer.

pub(crate) mod disk_metrics;
mod health;
mod kept_files;
pub(crate) mod latency;
mod probe;
pub(crate) mod queue;
pub(crate) mod read_errors;
mod reads;
mod reclaim;
pub(crate) mod speed;
pub(crate) mod state_file;
pub(crate) mod throttle;
pub(crate) mod unlinked;
pub(crate) mod writer;

use crate::disks::open_disk::disk_metrics::disk_label;
use crate::disks::open_disk::health::{ReconcileStatus, Watchdog};
use crate::disks::open_disk::latency::DiskLatencies;
use crate::disks::open_disk::queue::{MAX_QUEUED, QueuedRequest};
use crate::disks::open_disk::read_errors::ReadErrors;
use crate::disks::open_disk::reclaim::{ReclaimState, STOP_TIMEOUT};
use crate::format::volume::VolumeId;
use crate::volumes::damage::{Damage, OpenError};
use crate::volumes::error::DiskError;
use crate::volumes::plan::{AccessMode, AcknowledgedEnd, VolumeLimits};
use crate::volumes::recovery;
use crate::volumes::recovery::OpenedVolumes;
use crate::volumes::store::VolumeStore;
use disk::{DiskIo, File, MeteredDisk};
use messages::shard_store::{DiskReport, DiskState, ReadError};
use metrics::Histogram;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout};
use types::background::essential;
use types::{ByteCount, ChunkId, DiskId, GroupId};

/// Concurrent reads of one disk. Further ones get `Busy`.
const MAX_READS: usize = 512;

/// What the reads and the writer of a disk share.
pub(crate) struct OpenDisk {
    pub(crate) id: DiskId,
    pub(crate) disk: Arc<dyn DiskIo>,
    state: RwLock<OpenDiskState>,
    /// Why the disk no longer accepts writes.
    pub(crate) write_failure: OnceLock<DiskError>,
    /// Why the disk can no longer be read.
    pub(crate) read_failure: OnceLock<DiskError>,
    /// For a disk that was opened read-only: where its acknowledged records end, if that is known.
    acknowledged_before: Option<AcknowledgedEnd>,
    /// Whether the registry has counted this disk's failure.
    pub(crate) failure_counted: AtomicBool,
    /// The disk failed, and accepts writes again. It can be reopened.
    pub(crate) recovered: AtomicBool,
    pub(crate) reconciliation: ReconcileStatus,
    pub(crate) read_errors: ReadErrors,
    pub(crate) latencies: DiskLatencies,
    /// Number of orphans that wait for an operator.
    pub(crate) waiting_orphans: Mutex<Option<u64>>,
    /// While the disk is stalled: the time that a call has exceeded.
    pub(crate) stalled: Mutex<Option<Duration>>,
    /// Whether a stall has begun or ended since the last check.
    has_stall_changed: AtomicBool,
    /// Runs while the writer performs an action.
    pub(crate) writer_watchdog: Watchdog,
    /// Runs while the disk is checked.
    pub(crate) check_watchdog: Watchdog,
    pub(crate) read_permits: Semaphore,
    /// Held while a file for a restore is written.
    keeping: tokio::sync::Mutex<()>,
    /// Bytes that are written before one sync.
    pub(crate) batch_limit: ByteCount,
    pub(crate) records_per_sync: Histogram,
}

/// Locked for lookups and decisions, never during I/O.
pub(crate) struct OpenDiskState {
    pub(crate) store: VolumeStore,
    pub(crate) files: BTreeMap<VolumeId, Arc<dyn File>>,
}

/// An open disk with its writer, if it has one. When this is dropped, the writer finishes its queue and ends.
pub(crate) struct DiskHandle {
    open_disk: Arc<OpenDisk>,
    damage: Vec<Damage>,
    requests: Mutex<Option<mpsc::Sender<QueuedRequest>>>,
    /// A permit for each write that came in a shared exchange, and waits for the writer.
    shared_writes: Arc<Semaphore>,
    writer: Mutex<Option<JoinHandle<()>>>,
    reclaiming: ReclaimState,
    /// Checks that have started and may still run.
    checks: tokio::sync::Mutex<JoinSet<()>>,
    /// Held by the probe that uses the disk's one block for probes.
    probing: tokio::sync::Mutex<()>,
    /// Held while its speed is measured.
    measuring: tokio::sync::Mutex<()>,
    pub(crate) opened_at: Instant,
}

impl DiskHandle {
    /// Opens a stamped disk and starts its writer on the current tokio runtime.
    pub(crate) async fn open(
        disk: Arc<dyn DiskIo>,
        id: DiskId,
        limits: VolumeLimits,
        failed_at: Option<AcknowledgedEnd>,
    ) -> Result<Self, OpenError> {
        let disk: Arc<dyn DiskIo> = Arc::new(MeteredDisk::new(disk, id));
        let opened = recovery::open(&*disk, id, limits, failed_at, AccessMode::Write).await?;
        Ok(Self::start(disk, id, limits, opened, None))
    }

    /// Opens a stamped disk read-only, because it does not open for writing. `why` is the reason.
    pub(crate) async fn open_read_only(
        disk: Arc<dyn DiskIo>,
        id: DiskId,
        limits: VolumeLimits,
        failed_at: Option<AcknowledgedEnd>,
        why: String,
    ) -> Result<Self, OpenError> {
        let disk: Arc<dyn DiskIo> = Arc::new(MeteredDisk::new(disk, id));
        let opened = recovery::open(&*disk, id, limits, failed_at, AccessMode::Read).await?;
        let why = (DiskError::NotWritable(why), failed_at);
        Ok(Self::start(disk, id, limits, opened, Some(why)))
    }

    fn start(
        disk: Arc<dyn DiskIo>,
        id: DiskId,
        limits: VolumeLimits,
        opened: OpenedVolumes,
        only_read: Option<(DiskError, Option<AcknowledgedEnd>)>,
    ) -> Self {
        for damage in &opened.damage {
            tracing::error!(disk = %id, "damage: {damage}; it will be repaired from other disks");
        }
        let (failed, failed_at) = match only_read {
            Some((why, failed_at)) => (OnceLock::from(why), failed_at),
            None => (OnceLock::new(), None),
        };
        let open_disk = Arc::new(OpenDisk {
            id,
            disk,
            state: RwLock::new(OpenDiskState {
                store: opened.store,
                files: opened.files,
            }),
            write_failure: failed,
            read_failure: OnceLock::new(),
            acknowledged_before: failed_at,
            failure_counted: AtomicBool::new(false),
            recovered: AtomicBool::new(false),
            reconciliation: ReconcileStatus::default(),
            read_errors: ReadErrors::default(),
            latencies: DiskLatencies::default(),
            waiting_orphans: Mutex::default(),
            stalled: Mutex::default(),
            has_stall_changed: AtomicBool::new(false),
            writer_watchdog: Watchdog::default(),
            check_watchdog: Watchdog::default(),
            read_permits: Semaphore::new(MAX_READS),
            keeping: tokio::sync::Mutex::default(),
            batch_limit: limits.batch,
            records_per_sync: metrics::histogram!("strongroom_disk_records_per_sync", "disk" => disk_label(id)),
        });
        let (requests, writer) = opened
            .volume_list
            .map(|volume_list| {
                let (requests, queue) = mpsc::channel(MAX_QUEUED);
                let writer = tokio::spawn(essential(
                    "disk writer",
                    writer::run(Arc::clone(&open_disk), volume_list, queue),
                ));
                (requests, writer)
            })
            .unzip();
        Self {
            open_disk,
            damage: opened.damage,
            requests: Mutex::new(requests),
            shared_writes: Arc::new(Semaphore::new(MAX_QUEUED / 2)),
            writer: Mutex::new(writer),
            reclaiming: ReclaimState::default(),
            checks: tokio::sync::Mutex::default(),
            probing: tokio::sync::Mutex::default(),
            measuring: tokio::sync::Mutex::default(),
            opened_at: Instant::now(),
        }
    }

    /// What was damaged when the disk was opened.
    pub(crate) fn damage(&self) -> &[Damage] {
        &self.damage
    }

    pub(crate) fn reclaim_state(&self) -> &ReclaimState {
        &self.reclaiming
    }

    pub(crate) fn id(&self) -> DiskId {
        self.open_disk.id
    }

    /// The slots that have live shards, with the number of shards in each.
    pub(crate) fn shards_by_slot(&self) -> Result<Vec<(GroupId, u8, u64)>, ReadError> {
        self.open_disk.check_readable()?;
        Ok(self.open_disk.state().store.index().shards_by_slot())
    }

    /// The live shards of a slot, with the lengths of their payloads.
    pub(crate) fn shards_in_slot(
        &self,
        group: GroupId,
        index: u8,
    ) -> Result<Vec<(ChunkId, ByteCount)>, ReadError> {
        self.open_disk.check_readable()?;
        Ok(self
            .open_disk
            .state()
            .store
            .index()
            .shards_in_slot(group, index))
    }

    /// Sets how many orphans wait for an operator. The disk's report shows it.
    pub(crate) fn set_waiting_orphans(&self, waiting: Option<u64>) {
        *self.open_disk.waiting_orphans.lock() = waiting;
    }

    pub(crate) fn shared(&self) -> &Arc<OpenDisk> {
        &self.open_disk
    }

    /// State of the disk. The registry adds its folder.
    pub(crate) fn report(&self) -> DiskReport {
        let open_disk = &*self.open_disk;
        let state = open_disk.state();
        let condition = open_disk.condition();
        let answers = open_disk.check_readable().is_ok();
        let serves = condition == DiskState::Serving;
        DiskReport {
            disk: open_disk.id,
            engine: match answers {
                true => open_disk.disk.engine(),
                false => String::new(),
            },
            slow: open_disk.latencies.slow_reason(),
            orphans: *open_disk.waiting_orphans.lock(),
            uncompared: answers && !open_disk.reconciliation.is_reported(),
            readable: answers && !serves && !open_disk.is_retired(),
            full: serves && state.store.is_full(),
            removed: false,
            state: condition,
            shards: state.store.shard_count(),
            used: state.store.used(),
            free: match serves {
                true => state.store.free(),
                false => ByteCount::ZERO,
            },
            node: None,
            folder: None,
            serial: None,
            devices: Vec::new(),
            file_system: None,
        }
    }

    /// Starts a check of the disk in a task of its own, unless the previous one still runs.
    pub(crate) fn spawn_check<F>(self: &Arc<Self>, check: impl FnOnce(Arc<Self>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if let Ok(mut checks) = self.checks.try_lock()
            && self.open_disk.check_watchdog.begin()
        {
            checks.spawn(essential("check of a disk", check(Arc::clone(self))));
        }
    }

    /// Waits for all checks that have started.
    pub(crate) async fn wait_for_checks(&self) {
        let mut checks = self.checks.lock().await;
        while checks.join_next().await.is_some() {}
    }

    /// Accepts no more writes. Returns when the queue is answered and nothing uses the disk any more.
    pub(crate) async fn shutdown(&self) {
        drop(self.requests.lock().take());
        let writer = self.writer.lock().take();
        if let Some(writer) = writer
            && let Err(error) = writer.await
        {
            tracing::error!(disk = %self.open_disk.id, "the disk's writer task ended unexpectedly: {error}");
        }
        self.reclaiming.stop().await;
        let _hangs = timeout(STOP_TIMEOUT, self.wait_for_checks()).await;
    }

    /// Like `shutdown`, but waits only this long for a stalled disk.
    pub(crate) async fn shutdown_within(&self, patience: Duration) {
        match self.open_disk.condition() {
            DiskState::Stalled(_) => drop(timeout(patience, self.shutdown()).await),
            _ => self.shutdown().await,
        }
    }
}

impl OpenDisk {
    pub(crate) fn state(&self) -> RwLockReadGuard<'_, OpenDiskState> {
        self.state.read()
    }

    pub(crate) fn state_mut(&self) -> RwLockWriteGuard<'_, OpenDiskState> {
        self.state.write()
    }

    /// The file of a volume that is in the store.
    pub(crate) fn file(&self, volume: VolumeId) -> Arc<dyn File> {
        Arc::clone(&self.state().files[&volume])
    }

    /// Like [`OpenDisk::file`], for a volume that may have been removed.
    pub(crate) fn find_file(&self, volume: VolumeId) -> Option<Arc<dyn File>> {
        self.state().files.get(&volume).map(Arc::clone)
    }

    /// Fails if the disk accepts no writes.
    pub(crate) fn check_writable(&self) -> Result<(), DiskError> {
        match self.write_failure.get().or(self.read_failure.get()) {
            None => Ok(()),
            Some(_) => Err(DiskError::Stopped),
        }
    }

    /// Where the acknowledged records end. `None` if nobody knows.
    pub(crate) fn acknowledged_end(&self) -> Option<AcknowledgedEnd> {
        match self.write_failure.get() {
            Some(DiskError::NotWritable(_)) => self.acknowledged_before,
            _ => Some(self.state().store.acknowledged_end()),
        }
    }

    /// Whether the disk was stopped because too many of its reads fail. Its shards can still be read, but do
    /// not count as safe.
    fn is_retired(&self) -> bool {
        matches!(self.write_failure.get(), Some(DiskError::Retired(_)))
    }

    /// Stops all writes to the disk for good. Stops reads as well, unless only writing has failed.
    pub(crate) fn fail(&self, why: DiskError) {
        let message = why.to_string();
        let new = match why {
            DiskError::Stopped => false,
            why if why.leaves_readable() => self.write_failure.set(why).is_ok(),
            why => self.read_failure.set(why).is_ok(),
        };
        if new {
            tracing::error!(disk = %self.id, "the disk failed and was stopped: {message}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::record_buffer::tests::receive;
    use disk::sim::{CallOutcome, Operation, SimDisk};
    use messages::shard_store::{PutError, PutShard};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use types::shard::{ChunkDescription, ShardDigest};
    use types::{BlobId, Epoch, ShardKey, block};

    fn shard(disk: DiskId) -> PutShard {
        let key = ShardKey {
            group: GroupId::new(1),
            chunk: ChunkId::new(2),
            index: 0,
        };
        let mut payload = Vec::new();
        block::frame(key, 0, b"sealed", &mut payload);
        PutShard {
            disk,
            key,
            epoch: Epoch(1),
            chunk: ChunkDescription {
                blob: BlobId::new(3),
                first_segment: 0,
                profile: "1+1".parse().unwrap(),
                data_lengths: vec![6],
                digests: vec![ShardDigest([0; 32]); 2],
            },
            payload: payload.into(),
        }
    }

    /// Operations of a served disk are counted under its number.
    #[test]
    fn a_served_disk_is_counted() {
        let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        let text = metrics::with_local_recorder(&recorder, || {
            runtime.block_on(async {
                let id = DiskId::new(7);
                let disk = Arc::new(SimDisk::new(1));
                let serving = DiskHandle::open(disk, id, VolumeLimits::default(), None).await;
                let serving = serving.unwrap();
                serving
                    .put(shard(id), None, queue::Allowance::Free)
                    .await
                    .unwrap();
                serving.shutdown().await;
                recorder.handle().render()
            })
        });
        for line in [
            "strongroom_disk_operations_total{disk=\"7\",operation=\"sync\"} ",
            "strongroom_disk_bytes_total{disk=\"7\",operation=\"write\"} ",
            "strongroom_disk_engine{disk=\"7\",engine=\"simulated\",reason=\"\"} 1",
        ] {
            assert!(
                text.contains(line) && !text.contains(&format!("{line}0\n")),
                "{text}"
            );
        }
    }

    /// A shard is written from the buffer that it was received in, without a copy.
    /// Method: count who else uses the buffer when the disk is about to write it.
    #[tokio::test]
    async fn a_received_shard_is_written_without_a_copy() {
        let (id, disk) = (DiskId::new(1), Arc::new(SimDisk::new(1)));
        let open_disk = DiskHandle::open(Arc::clone(&disk) as _, id, VolumeLimits::default(), None);
        let open_disk = open_disk.await.unwrap();
        let put = shard(id);
        let (payload, received) = receive(&[&put.payload]);
        let (buffer, others) = (received.watch(), Arc::new(AtomicUsize::new(9)));
        let seen = Arc::clone(&others);
        disk.script(move |call| {
            if call.operation == Operation::Write {
                seen.store(buffer.strong_count(), Ordering::SeqCst);
            }
            CallOutcome::Proceed
        });
        let put = PutShard { payload, ..put };
        open_disk
            .put(put, Some(received), queue::Allowance::Free)
            .await
            .unwrap();
        assert_eq!(others.load(Ordering::SeqCst), 0);
        open_disk.shutdown().await;
    }

    /// A comparison reads a whole record, so it needs a read permit. If there is none, the put gets `Busy`.
    #[tokio::test]
    async fn a_comparison_takes_a_permit() {
        let id = DiskId::new(1);
        let disk = Arc::new(SimDisk::new(1));
        let serving = DiskHandle::open(disk, id, VolumeLimits::default(), None).await;
        let serving = serving.unwrap();
        serving
            .put(shard(id), None, queue::Allowance::Free)
            .await
            .unwrap();
        {
            let all = u32::try_from(MAX_READS).unwrap();
            let _reads = serving
                .open_disk
                .read_permits
                .try_acquire_many(all)
                .unwrap();
            let busy = PutError::Busy { disk: id };
            assert_eq!(
                serving.put(shard(id), None, queue::Allowance::Free).await,
                Err(busy)
            );
        }
        assert_eq!(
            serving.put(shard(id), None, queue::Allowance::Free).await,
            Ok(())
        );
        serving.shutdown().await;
    }
}
