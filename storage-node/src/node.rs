//! All disks of a server, as one shard service.
//!
//! A disk that is missing, emptied, foreign, duplicated or unreadable is reported as absent, with the reason.
//! The server serves the others. Only [`Node::admit`] ever stamps a disk.
//!
//! Puts and deletes name the epoch in which they were decided, and outdated ones are refused. Reads name
//! none: the bytes under a key never change. So a disk that has left its slot returns the right bytes, or
//! says that it has none (`docs/reference/formats/wire.md`).

use crate::disks::fencing::EpochFences;
use crate::disks::identify::DiskSource;
use crate::disks::manager::{AdmitError, DiskManager, WatchConfig};
use crate::disks::open_disk::DiskHandle;
use crate::disks::open_disk::queue::{Allowance, DeleteError};
use crate::disks::open_disk::speed::{DiskSpeed, SpeedError};
use crate::disks::open_disk::throttle::BackgroundThrottle;
use crate::disks::registry::{DiskLocation, DiskRegistry};
use crate::disks::suspects::SuspectShards;
use crate::disks::watch::DiskWatcher;
use crate::format::record;
use crate::format::record_buffer::FilledRecordBuffer;
use crate::format::tombstone::Tombstone;
use crate::volumes::damage::Damage;
use crate::volumes::plan::{DeletedShards, VolumeLimits};
use bytes::Bytes;
use disk::{DiskIo, EngineChoice};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use messages::ShardStore;
use messages::checkup::DiskProbes;
use messages::disk_copy::{CopyAnswer, CopyCall, CopyError};
use messages::inventory::DiskInventory;
use messages::shard_store::DiskState;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::upkeep::DiskCapacityReport;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use types::placement::{GroupTable, Slot};
use types::shard::ChunkDescription;
use types::{ByteCount, ChunkId, ClusterId, DiskId, Epoch, GroupId, NodeId, ShardKey, block};

/// Configuration of a storage server.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The cluster that the disks belong to.
    pub cluster: ClusterId,
    /// The id of this server.
    pub node: NodeId,
    pub disks: Vec<DiskFolder>,
    /// The engine that performs I/O.
    pub engine: EngineChoice,
    /// Sizes of volumes and batches.
    pub limits: VolumeLimits,
    /// How the disks are checked.
    pub watch: WatchConfig,
}

#[derive(Clone, Debug)]
pub struct DiskFolder {
    pub folder: PathBuf,
    /// The disk that should be there, so that its absence can be reported. Disks are identified by their
    /// stamps, so swapped disks are served all the same. If a disk is expected here, one that is expected
    /// nowhere is not served: it was replaced.
    pub expected: Option<DiskId>,
}

/// A disk that is already open.
pub struct DiskDevice {
    /// The device.
    pub disk: Arc<dyn DiskIo>,
    /// As in [`DiskFolder`].
    pub expected: Option<DiskId>,
}

/// A live shard of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InventoryEntry {
    /// The chunk that it belongs to.
    pub chunk: ChunkId,
    /// Length of the shard's blocks with their checksums.
    pub payload: ByteCount,
}

/// All disks of a server.
pub struct Node {
    manager: Arc<DiskManager>,
    fences: RwLock<EpochFences>,
    disk_watcher: Mutex<Option<DiskWatcher>>,
}

impl Node {
    /// Opens all disks that can be opened, and checks them from then on. `table` says which of them this server has
    /// adopted. Needs a tokio runtime with timers.
    pub async fn open(config: NodeConfig, table: &GroupTable) -> Self {
        let engine = config.engine;
        let locations = config.disks.into_iter();
        let locations = locations
            .map(|disk| DiskLocation::new(DiskSource::Folder(disk.folder, engine), disk.expected));
        let manager = DiskManager::new(
            (config.cluster, config.node),
            engine,
            config.limits,
            config.watch,
            locations.collect(),
        );
        manager.update_members(table);
        let node = Self::start(manager).await;
        node.fences.write().update(table);
        *node.disk_watcher.lock() = Some(DiskWatcher::start(Arc::clone(&node.manager)));
        node
    }

    /// Serves devices that are already open, such as simulated ones. They are only checked by
    /// [`Node::check_disks`].
    pub async fn with_devices(
        cluster: ClusterId,
        node: NodeId,
        devices: Vec<DiskDevice>,
        limits: VolumeLimits,
        watch: WatchConfig,
    ) -> Self {
        let locations = devices.into_iter();
        let locations = locations
            .map(|device| DiskLocation::new(DiskSource::Device(device.disk), device.expected));
        let locations = locations.collect();
        Self::start(DiskManager::new(
            (cluster, node),
            EngineChoice::Auto,
            limits,
            watch,
            locations,
        ))
        .await
    }

    fn start(manager: DiskManager) -> BoxFuture<'static, Self> {
        Box::pin(async move {
            let manager = Arc::new(manager);
            manager.discover_disks().await;
            Self {
                manager,
                fences: RwLock::default(),
                disk_watcher: Mutex::default(),
            }
        })
    }

    /// Waits until every disk serves or is known not to. [`Node::open`] does not wait for a disk that is slow to open. If a
    /// disk hangs, this never returns.
    pub async fn wait_for_slow_disks(&self) {
        let mut answered = self.manager.have_all_answered.subscribe();
        drop(answered.wait_for(|all| *all).await);
    }

    /// Learns the group table: the epochs of the groups, and which disks are in which slots. From now on the
    /// storage server refuses what was decided in earlier epochs, and serves the disks that it has adopted.
    pub fn update_group_table(&self, table: &GroupTable) {
        self.manager.update_members(table);
        let mut fences = self.fences.write();
        fences.update(table);
    }

    /// Damage that was found when the serving disks were opened.
    pub fn damage(&self) -> impl Iterator<Item = (DiskId, Damage)> {
        let of = |open_disk: &Arc<DiskHandle>| {
            let damage = open_disk.damage().iter().cloned();
            damage
                .map(|damage| (open_disk.id(), damage))
                .collect::<Vec<_>>()
        };
        let damage: Vec<_> = self.disks().open_disks.values().flat_map(of).collect();
        damage.into_iter()
    }

    /// Stamps an empty folder as a new disk, and serves it. Creates the folder if it does not exist.
    ///
    /// # Errors
    /// When the id is already known, the folder is not empty, or its device fails.
    pub async fn admit(&self, folder: PathBuf, disk: DiskId) -> Result<(), AdmitError> {
        self.manager.admit(folder, disk).await
    }

    /// Stops serving a disk that was replaced. If its stamp is found again later, it is not served.
    pub async fn retire(&self, disk: DiskId) {
        self.manager.retire(disk).await;
    }

    /// Deletes shards of a slot. Returns when their tombstones are durable. Missing shards count as deleted.
    ///
    /// # Errors
    /// When the delete was decided before the disk joined the slot, when the disk does not hold the slot
    /// according to the group table, and when the disk fails.
    pub async fn delete(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        chunks: RangeInclusive<ChunkId>,
        epoch: Epoch,
    ) -> Result<DeletedShards, DeleteError> {
        self.delete_fenced(disk, group, slot, chunks, epoch, EpochFences::check_delete)
            .await
    }

    /// Like `delete`, for a slot that another disk has taken over.
    pub(crate) async fn delete_leftover(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        chunks: RangeInclusive<ChunkId>,
        epoch: Epoch,
    ) -> Result<DeletedShards, DeleteError> {
        self.delete_fenced(
            disk,
            group,
            slot,
            chunks,
            epoch,
            EpochFences::check_leftover_delete,
        )
        .await
    }

    async fn delete_fenced(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        chunks: RangeInclusive<ChunkId>,
        epoch: Epoch,
        admit: fn(&EpochFences, DiskId, GroupId, Slot, Epoch) -> Result<(), DeleteError>,
    ) -> Result<DeletedShards, DeleteError> {
        let open_disk = self.open_disk(disk);
        let removed = {
            // Held until the delete is queued. So a shard that is stored after a newer table was learnt is
            // queued after it, and survives.
            let fences = self.fences.read();
            admit(&fences, disk, group, slot, epoch)?;
            let open_disk = open_disk.ok_or(DeleteError::DiskUnavailable { disk })?;
            open_disk.delete(Tombstone {
                group,
                index: slot.0,
                first: *chunks.start(),
                last: *chunks.end(),
            })?
        };
        removed.await
    }

    /// The slots of which a disk has live shards, in order, with the number of shards in each.
    ///
    /// # Errors
    /// `DiskUnavailable`.
    pub fn slots(&self, disk: DiskId) -> Result<Vec<(GroupId, Slot, u64)>, ReadError> {
        let open_disk = self.readable_disk(disk)?;
        let slots = open_disk.shards_by_slot()?.into_iter();
        Ok(slots
            .map(|(group, index, shards)| (group, Slot(index), shards))
            .collect())
    }

    /// The live shards of a slot on a disk, in order of their chunks.
    ///
    /// # Errors
    /// `DiskUnavailable`.
    pub fn inventory(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
    ) -> Result<Vec<InventoryEntry>, ReadError> {
        let open_disk = self.readable_disk(disk)?;
        let shards = open_disk.shards_in_slot(group, slot.0)?.into_iter();
        Ok(shards
            .map(|(chunk, payload)| InventoryEntry { chunk, payload })
            .collect())
    }

    /// The live shards of a whole disk.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn disk_inventory(&self, disk: DiskId) -> Result<DiskInventory, ReadError> {
        self.readable_disk(disk)?.inventory()
    }

    /// Reads a shard's whole record and verifies it: the header, the checksum of every block, and the digest
    /// of the content. This runs as background work, in pieces.
    ///
    /// # Errors
    /// `Corrupt` when anything does not verify (block 0 also stands for the header and the digest), and
    /// errors of reading.
    pub async fn verify(&self, disk: DiskId, key: ShardKey) -> Result<(), ReadError> {
        self.readable_disk(disk)?
            .shared()
            .verify(key, self.throttle())
            .await
    }

    /// Does what a metadata server asks of a disk for the metadata's copy. It runs to its end, even if the caller gives up.
    ///
    /// # Errors
    /// See [`CopyError`].
    pub async fn answer_copy_call(
        &self,
        disk: DiskId,
        call: CopyCall,
    ) -> Result<CopyAnswer, CopyError> {
        let unavailable = |why: &str| CopyError::Unavailable(why.to_owned());
        let open_disk = self
            .open_disk(disk)
            .ok_or_else(|| unavailable("it is absent"))?;
        let manager = Arc::clone(&self.manager);
        let answered =
            tokio::spawn(async move { open_disk.answer_copy_call(call, &manager.throttle).await });
        (answered.await).unwrap_or_else(|_| Err(unavailable("its server stops")))
    }

    /// Writes the encoded group table to every disk that serves. A disk that fails or hangs keeps its old one.
    pub(crate) async fn keep_group_table(&self, incarnation: u8, table: Bytes) {
        let open_disks: Vec<_> = self.disks().open_disks.values().map(Arc::clone).collect();
        let serving = open_disks.into_iter();
        let serving = serving.filter(|it| it.shared().condition() == DiskState::Serving);
        let writes = serving.map(|open_disk| {
            let table = table.clone();
            tokio::spawn(async move {
                if let Err(error) = open_disk.keep_group_table(incarnation, &table).await {
                    tracing::warn!(disk = %open_disk.id(), %error, "the group table was not written to this disk");
                }
            })
        });
        let writes: Vec<_> = writes.collect();
        drop(tokio::time::timeout(self.stall_timeout(), join_all(writes)).await);
    }

    /// Checks all disks once, as the storage server does by itself every second. Serving disks also remove volumes that
    /// are no longer needed; others are opened if possible.
    pub async fn check_disks(&self) {
        self.manager.check_disks().await;
    }

    /// Changes whenever a disk begins or ceases to serve. Upkeep then compares disks that came back.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.manager.changes.subscribe()
    }

    /// How long writes take at the moment, for the metadata service. Idle disks are left out.
    pub fn write_times(&self) -> Vec<messages::trouble::DiskWriteTime> {
        self.manager.write_times()
    }

    /// Capacities of all readable disks, for the metadata service.
    pub(crate) fn capacity_reports(&self) -> Vec<DiskCapacityReport> {
        self.disks().capacity_reports()
    }

    /// How long a call to a disk may take before the disk counts as stalled.
    pub(crate) fn stall_timeout(&self) -> Duration {
        self.manager.watch.stall_timeout
    }

    /// Tells how busy the machine's processors have been lately. The busier, the more background work gives way to
    /// clients.
    pub fn note_processor_load(&self, percent: u8) {
        self.throttle().note_processor_load(percent);
    }

    /// Throttle of background work, which gives way to client requests.
    pub(crate) fn throttle(&self) -> &BackgroundThrottle {
        &self.manager.throttle
    }

    /// Shards that may be missing or damaged.
    pub(crate) fn suspects(&self) -> &SuspectShards {
        &self.manager.suspects
    }

    /// Like [`ShardStore::read`], but does not count as a client request.
    pub(crate) async fn read_shard(&self, request: ReadShard) -> Result<Bytes, ReadError> {
        self.readable_disk(request.disk)?
            .shared()
            .read(request)
            .await
    }

    /// The same, and a shard that is missing or damaged will be repaired.
    pub(crate) async fn read_and_note_damage(
        &self,
        request: ReadShard,
    ) -> Result<Bytes, ReadError> {
        let answer = self.read_shard(request).await;
        if answer.as_ref().is_err_and(ReadError::needs_shard_repair) {
            self.suspects().add([(request.disk, request.key)]);
        }
        answer
    }

    /// Like [`ShardStore::describe`], but does not count as a client request.
    pub(crate) async fn describe_shard(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> Result<ChunkDescription, ReadError> {
        self.readable_disk(disk)?.shared().describe(key).await
    }

    /// Accepts no more writes, answers those that wait, and stops. Running reads, and calls to a stalled
    /// disk, end by themselves.
    pub async fn shutdown(&self) {
        let watcher = self.disk_watcher.lock().take();
        if let Some(watcher) = watcher {
            watcher.stop().await;
        }
        self.manager.stop_discovery().await;
        let open_disks: Vec<_> = self.disks().open_disks.values().map(Arc::clone).collect();
        let patience = self.stall_timeout();
        join_all(
            open_disks
                .iter()
                .map(|open_disk| open_disk.shutdown_within(patience)),
        )
        .await;
    }

    /// Whether a disk was replaced.
    pub(crate) fn is_retired(&self, disk: DiskId) -> bool {
        self.disks().retired.contains(&disk)
    }

    fn disks(&self) -> RwLockReadGuard<'_, DiskRegistry> {
        self.manager.disks()
    }

    fn open_disk(&self, disk: DiskId) -> Option<Arc<DiskHandle>> {
        self.disks().open_disks.get(&disk).map(Arc::clone)
    }

    /// Writes to a disk, reads from it, and reads at random, each for this long. No stored data is touched.
    ///
    /// # Errors
    /// When the disk does not serve, is full, or fails meanwhile.
    pub async fn measure_disk(
        &self,
        disk: DiskId,
        time: Duration,
    ) -> Result<DiskSpeed, SpeedError> {
        let open_disk = self.open_disk(disk).ok_or(SpeedError::NotServing)?;
        open_disk.measure_speed(time).await
    }

    pub(crate) fn readable_disk(&self, disk: DiskId) -> Result<Arc<DiskHandle>, ReadError> {
        self.open_disk(disk)
            .ok_or(ReadError::DiskUnavailable { disk })
    }

    /// Like [`ShardStore::put`], for a payload in its record's buffer.
    pub(crate) async fn put_buffered(
        &self,
        put: PutShard,
        buffer: FilledRecordBuffer,
    ) -> Result<(), PutError> {
        self.throttle().count_foreground_request();
        self.put_shard(put, Some(buffer), Allowance::Free).await
    }

    /// As [`DiskHandle::room_for_writes`]. `None` if the disk is not open.
    pub(crate) async fn room_for_writes(
        &self,
        disk: DiskId,
        count: usize,
    ) -> Option<OwnedSemaphorePermit> {
        let open_disk = self.open_disk(disk)?;
        open_disk.room_for_writes(count).await
    }

    /// Like [`ShardStore::put`], but does not count as a client request.
    pub(crate) async fn put_shard(
        &self,
        put: PutShard,
        buffer: Option<FilledRecordBuffer>,
        allowance: Allowance,
    ) -> Result<(), PutError> {
        let PutShard { disk, key, .. } = put;
        let open_disk = self
            .open_disk(disk)
            .ok_or(PutError::DiskUnavailable { disk })?;
        if !is_well_formed(&put) {
            return Err(PutError::Damaged { key });
        }
        let current = {
            let fences = self.fences.read();
            fences.epoch(key.group)
        };
        if put.epoch < current {
            return Err(PutError::StaleEpoch {
                sent: put.epoch,
                current,
            });
        }
        open_disk.put(put, buffer, allowance).await
    }
}

impl ShardStore for Node {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.throttle().count_foreground_request();
        self.put_shard(request, None, Allowance::Free).boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        self.throttle().count_foreground_request();
        self.read_and_note_damage(request).boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        self.throttle().count_foreground_request();
        self.describe_shard(disk, key).boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        let mut reports = self.disks().reports();
        for report in &mut reports {
            report.node = Some(self.manager.node);
        }
        std::future::ready(reports).boxed()
    }
}

impl DiskProbes for Node {
    fn probe(&self, disk: DiskId, block: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, PutError>> {
        async move {
            let open_disk = self
                .open_disk(disk)
                .ok_or(PutError::DiskUnavailable { disk })?;
            open_disk.probe(&block).await.map(Some)
        }
        .boxed()
    }
}

/// Whether the request does not contradict itself, and all blocks match their checksums.
fn is_well_formed(put: &PutShard) -> bool {
    record::check_description(&put.chunk, put.key.index).is_ok()
        && put.chunk.payload_length(put.key.index) == ByteCount::of(&put.payload)
        && block::check(put.key, 0, &put.payload).is_ok()
        && record::is_storable(&put.payload)
}
