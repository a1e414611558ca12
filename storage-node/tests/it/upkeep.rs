//! Background work, with a metadata service in memory: missing shards are rebuilt, dead ones deleted, and a
//! disk that returns wrong data is outvoted.

use crate::world::{CLUSTER, NODE};
use bytes::Bytes;
use disk::DiskIo as _;
use disk::sim::{CallOutcome, Operation, SimDisk};
use erasure::ErasureCoder;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::healing::{DiskProgress, RepairOrders};
use messages::metadata::{MetadataError, MetadataFuture};
use messages::scrub::ScrubNews;
use messages::shard_store::{DiskCheck, DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::trouble::{DiskWriteTime, Vitals};
use messages::upkeep::*;
use messages::upkeep_news::{SlotSizes, UpkeepNews, WaitingTasks};
use messages::{ShardStore, UpkeepService};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_storage_node::upkeep::{
    BackgroundShardStore, OrphanHandling, UpkeepConfig, UpkeepWorker,
};
use strongroom_storage_node::{DiskDevice, Node, Stamp, VolumeLimits, WatchConfig, stamp};
use types::placement::{
    Disk, Epoch, Group, GroupMember, GroupState, GroupTable, Slot, TableUpdate,
};
use types::profile::DiskClass;
use types::shard::{ChunkDescription, ShardDigest};
use types::{BlobId, ByteCount, ChunkId, DiskId, GroupId, NodeId, Profile, ShardKey, block};

pub(crate) const GROUP: GroupId = GroupId::new(5);
pub(crate) const SHARDS: u8 = 6;

pub(crate) fn disk(index: u8) -> DiskId {
    DiskId::new(100 + u64::from(index))
}

fn profile() -> Profile {
    "4+2".parse().unwrap()
}

pub(crate) fn key(chunk: u64, index: u8) -> ShardKey {
    ShardKey {
        group: GROUP,
        chunk: ChunkId::new(chunk),
        index,
    }
}

/// State of the metadata service.
#[derive(Default)]
pub(crate) struct Known {
    pub(crate) runs: Vec<CoveredRun>,
    pub(crate) repairs: BTreeSet<RunSlot>,
    pub(crate) deletes: BTreeSet<RunSlot>,
    pub(crate) reported: Vec<(DiskId, ShardKey)>,
    /// Chunk ids that were issued beyond the first thousand.
    pub(crate) issued: u64,
    /// Slots that disks should take over, or have taken over.
    pub(crate) moves: Vec<(DiskId, MoveTask)>,
    pub(crate) moved: Vec<(DiskId, MoveTask)>,
    /// The last capacity reports.
    pub(crate) notes: Vec<DiskCapacityReport>,
    pub(crate) progress: Vec<DiskProgress>,
    pub(crate) orders: RepairOrders,
    pub(crate) scrub_news: Vec<(DiskId, ScrubNews)>,
    /// The group table, if it has changed.
    pub(crate) table: Option<GroupTable>,
    deaf: bool,
    idle: bool,
}

pub(crate) struct Service(Mutex<Known>);

impl Service {
    pub(crate) fn known(&self) -> std::sync::MutexGuard<'_, Known> {
        self.0.lock().unwrap()
    }

    /// Another service with the same objects and nothing else.
    pub(crate) fn of_the_same(&self) -> Arc<Self> {
        let known = self.known();
        Arc::new(Self(Mutex::new(Known {
            runs: known.runs.clone(),
            issued: known.issued,
            ..Known::default()
        })))
    }

    /// Stops all repairs.
    pub(crate) fn idle(&self) {
        self.known().idle = true;
    }

    /// Asks every disk to delete its shard of a chunk.
    pub(crate) fn condemn(&self, chunk: u64) {
        let at = |index| RunSlot {
            group: GROUP,
            first_chunk: ChunkId::new(chunk),
            slot: Slot(index),
        };
        self.known().deletes.extend((0..SHARDS).map(at));
    }

    /// Sets whether reports of bad shards fail.
    pub(crate) fn refuse_reports(&self, refuse: bool) {
        self.known().deaf = refuse;
    }
}

impl Known {
    pub(crate) fn table(&self) -> GroupTable {
        self.table.clone().unwrap_or_else(table)
    }
}

fn table() -> GroupTable {
    let member = |index| GroupMember {
        disk: disk(index),
        joined: Epoch(1),
    };
    GroupTable {
        version: 1,
        disks: Vec::new(),
        groups: vec![Group {
            id: GROUP,
            profile: profile(),
            epoch: Epoch(1),
            admission: GroupState::Open,
            moving: None,
            members: (0..SHARDS).map(member).collect(),
        }],
    }
}

fn of(disk: DiskId, at: &RunSlot) -> bool {
    disk.get() == 100 + u64::from(at.slot.0)
}

fn ready<T: Send + 'static>(value: T) -> MetadataFuture<'static, T> {
    async move { Ok(value) }.boxed()
}

impl UpkeepService for Service {
    fn table(&self, _: u64) -> MetadataFuture<'_, Option<GroupTable>> {
        unreachable!("the upkeep gets the table with the news")
    }

    fn news(&self, known: u64) -> MetadataFuture<'_, UpkeepNews> {
        let table = self.known().table();
        ready(UpkeepNews {
            table: (known < table.version).then_some(TableUpdate::Whole(table)),
            waiting: WaitingTasks {
                deletes: true,
                repairs: true,
            },
        })
    }

    fn admits_empty_disks(&self) -> MetadataFuture<'_, bool> {
        unreachable!("nothing is admitted here")
    }

    fn note_found_disk(&self, _: DiskId, _: Option<DiskId>) -> MetadataFuture<'_, ()> {
        unreachable!("nothing is admitted here")
    }

    fn checkup(&self, _: u64) -> MetadataFuture<'_, messages::checkup::Checkup> {
        unreachable!("the upkeep asks for no checkup")
    }

    fn note_vitals(
        &self,
        _: types::NodeId,
        _: Vitals,
        _: Vec<DiskWriteTime>,
    ) -> MetadataFuture<'_, ()> {
        unreachable!("the upkeep reports no vitals")
    }

    fn note_scrub(&self, disk: DiskId, news: ScrubNews) -> MetadataFuture<'_, ()> {
        self.known().scrub_news.push((disk, news));
        ready(())
    }

    fn note_slot_sizes(&self, _: Vec<SlotSizes>) -> MetadataFuture<'_, u64> {
        ready(1)
    }

    fn deletes(&self, disk: DiskId, after: Option<RunSlot>) -> MetadataFuture<'_, Vec<DeleteTask>> {
        let known = self.known();
        let due = known
            .deletes
            .iter()
            .filter(|at| of(disk, at) && Some(**at) > after);
        let task = |at: &RunSlot| DeleteTask {
            at: *at,
            chunks: 1,
            epoch: Epoch(1),
        };
        ready(due.map(task).collect())
    }

    fn deleted(&self, _: DiskId, done: Vec<RunSlot>) -> MetadataFuture<'_, ()> {
        let mut known = self.known();
        for at in done {
            known.deletes.remove(&at);
        }
        ready(())
    }

    fn repairs(&self, disk: DiskId, after: Option<RunSlot>) -> MetadataFuture<'_, Vec<RepairTask>> {
        let known = self.known();
        if known.idle {
            return ready(Vec::new());
        }
        let due = known
            .repairs
            .iter()
            .filter(|at| of(disk, at) && Some(**at) > after);
        let task = |at: &RunSlot| RepairTask {
            at: *at,
            chunks: 1,
            profile: profile(),
            epoch: Epoch(1),
            is_urgent: false,
        };
        ready(due.map(task).collect())
    }

    fn repaired(&self, _: DiskId, done: Vec<CompletedRepair>) -> MetadataFuture<'_, ()> {
        let mut known = self.known();
        for report in done {
            known.repairs.remove(&report.at);
        }
        ready(())
    }

    fn moves(&self, disk: DiskId, _: u32) -> MetadataFuture<'_, Vec<MoveTask>> {
        let known = self.known();
        let tasks = known.moves.iter().filter(|(to, _)| *to == disk);
        ready(tasks.map(|(_, task)| *task).collect())
    }

    fn moved(&self, disk: DiskId, done: MoveTask) -> MetadataFuture<'_, ()> {
        let mut known = self.known();
        if known.moved.last() != Some(&(disk, done)) {
            known.moved.push((disk, done));
        }
        ready(())
    }

    fn note_disks(&self, notes: Vec<DiskCapacityReport>) -> MetadataFuture<'_, ()> {
        self.known().notes = notes;
        ready(())
    }

    fn note_progress(&self, disks: Vec<DiskProgress>) -> MetadataFuture<'_, RepairOrders> {
        let mut known = self.known();
        known.progress = disks;
        ready(known.orders.clone())
    }

    fn report_bad(&self, disk: DiskId, shards: Vec<ShardKey>) -> MetadataFuture<'_, ()> {
        let mut known = self.known();
        if known.deaf {
            let why = MetadataError::Unavailable("no leader".to_owned());
            return async { Err(why) }.boxed();
        }
        for key in shards {
            known.reported.push((disk, key));
            known.repairs.insert(RunSlot {
                group: key.group,
                first_chunk: key.chunk,
                slot: Slot(key.index),
            });
        }
        ready(())
    }

    fn covered(&self, _: GroupId, _: ChunkId) -> MetadataFuture<'_, ChunkCoverage> {
        let known = self.known();
        ready(ChunkCoverage {
            epoch: known.table().groups[0].epoch,
            runs: known.runs.clone(),
            up_to: None,
            leased: vec![ChunkRange {
                first: ChunkId::new(500),
                last: ChunkId::new(599),
            }],
            unissued: ChunkId::new(1000 + known.issued),
        })
    }

    fn health(&self, _: Vec<DiskId>) -> MetadataFuture<'_, ClusterHealth> {
        ready(ClusterHealth::default())
    }

    fn reserve_disk_id(&self) -> MetadataFuture<'_, DiskId> {
        unreachable!("nothing is replaced here")
    }

    fn admit_disk(&self, _: Disk) -> MetadataFuture<'_, ()> {
        unreachable!("nothing is admitted here")
    }

    fn replace_disk(&self, _: DiskId, _: Disk) -> MetadataFuture<'_, ()> {
        unreachable!("nothing is replaced here")
    }

    fn successor(&self, _: DiskId) -> MetadataFuture<'_, Option<DiskId>> {
        unreachable!("nothing is replaced here")
    }

    fn access(&self, _: Option<u64>) -> MetadataFuture<'_, Option<SealedAccess>> {
        ready(None)
    }
}

/// A storage server with six disks, and a metadata service.
pub(crate) struct World {
    pub(crate) node: Arc<Node>,
    pub(crate) service: Arc<Service>,
    pub(crate) disks: Vec<SimDisk>,
}

impl World {
    pub(crate) async fn new() -> Self {
        Self::with(SHARDS).await
    }

    /// A world with this many disks.
    pub(crate) async fn with(count: u8) -> Self {
        Self::stamped_by(NODE, count).await
    }

    async fn stamped_by(node: NodeId, count: u8) -> Self {
        let mut disks = Vec::new();
        for index in 0..count {
            let sim = SimDisk::new(u64::from(index));
            let ours = Stamp {
                cluster: CLUSTER,
                node,
                disk: disk(index),
            };
            stamp::write_to(&sim, &ours).await.unwrap();
            disks.push(sim);
        }
        Self::on(disks, Arc::new(Service(Mutex::default()))).await
    }

    /// A world with existing disks.
    pub(crate) async fn on(disks: Vec<SimDisk>, service: Arc<Service>) -> Self {
        let devices = (0..).zip(&disks).map(|(index, sim)| DiskDevice {
            disk: Arc::new(sim.clone()),
            expected: Some(disk(index)),
        });
        let devices = devices.collect();
        let limits = VolumeLimits::default();
        let node = Node::with_devices(CLUSTER, NODE, devices, limits, WatchConfig::default()).await;
        node.update_group_table(&table());
        Self {
            node: Arc::new(node),
            service,
            disks,
        }
    }

    pub(crate) fn worker(&self) -> Arc<UpkeepWorker> {
        self.worker_with(UpkeepConfig {
            scrub_period: None,
            ..UpkeepConfig::default()
        })
    }

    pub(crate) fn worker_with(&self, config: UpkeepConfig) -> Arc<UpkeepWorker> {
        UpkeepWorker::start(
            Arc::clone(&self.node),
            self.service.clone(),
            Arc::new(BackgroundShardStore(Arc::clone(&self.node))),
            config,
        )
    }

    /// Stores a chunk with this many full segments, except for the shards in `without`. Returns all its
    /// shards.
    pub(crate) async fn store(&self, chunk: u64, segments: usize, without: &[u8]) -> Vec<Bytes> {
        let shards = encode(chunk, segments);
        let description = &shards.0;
        let mut payloads = Vec::new();
        for index in 0..SHARDS {
            let key = key(chunk, index);
            let mut payload = Vec::new();
            block::frame(key, 0, &shards.1[usize::from(index)], &mut payload);
            let payload = Bytes::from(payload);
            payloads.push(payload.clone());
            if !payload.is_empty() && !without.contains(&index) {
                let put = put(key, description.clone(), payload);
                self.node.put(put).await.unwrap();
            }
        }
        let range = ChunkRange {
            first: ChunkId::new(chunk),
            last: ChunkId::new(chunk),
        };
        self.service.known().runs.push(CoveredRun {
            dead: false,
            chunks: range,
            last_segments: u32::try_from(segments).unwrap(),
            condemned: false,
            missing: Vec::new(),
        });
        payloads
    }

    /// A worker that reads other disks through `peers`.
    pub(crate) fn worker_over(
        &self,
        peers: Arc<dyn ShardStore>,
        rebuilding: ByteCount,
    ) -> Arc<UpkeepWorker> {
        let config = UpkeepConfig {
            scrub_period: None,
            rebuild_memory: rebuilding,
            ..UpkeepConfig::default()
        };
        UpkeepWorker::start(Arc::clone(&self.node), self.service.clone(), peers, config)
    }

    pub(crate) async fn read(
        &self,
        chunk: u64,
        index: u8,
        payload: &Bytes,
    ) -> Result<Bytes, ReadError> {
        let blocks = payload.len().div_ceil(block::FRAMED_BLOCK_BYTES);
        let request = ReadShard {
            disk: disk(index),
            key: key(chunk, index),
            first_block: 0,
            blocks: u32::try_from(blocks).unwrap(),
            check: DiskCheck::Checksums,
        };
        self.node.read(request).await
    }

    pub(crate) async fn until(&self, holds: impl Fn(&Known) -> bool) {
        for _ in 0..600 {
            if holds(&self.service.known()) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("not in time");
    }
}

fn put(key: ShardKey, chunk: ChunkDescription, payload: Bytes) -> PutShard {
    PutShard {
        disk: disk(key.index),
        key,
        epoch: Epoch(1),
        chunk,
        payload,
    }
}

/// The sealed bytes of a chunk's shards. Nobody can decrypt them, but everybody can code them.
fn encode(chunk: u64, segments: usize) -> (ChunkDescription, Vec<Vec<u8>>) {
    let layout = erasure::ChunkLayout::new(profile(), segments, 1000);
    let coder = ErasureCoder::new(profile());
    let mut shards: Vec<Vec<u8>> = (0..usize::from(SHARDS))
        .map(|index| {
            let length = layout.sealed_length(index).as_usize();
            (0..length)
                .map(|at| ((at * 31 + index * 7) as u64 + chunk).to_le_bytes()[0])
                .collect()
        })
        .collect();
    let (data, parity) = shards.split_at_mut(4);
    for row in 0..layout.rows() {
        let start = row * block::SEALED_SEGMENT_BYTES;
        let slice = |shard: &Vec<u8>| -> std::ops::Range<usize> {
            start.min(shard.len())..(start + block::SEALED_SEGMENT_BYTES).min(shard.len())
        };
        let rows: Vec<&[u8]> = data.iter().map(|shard| &shard[slice(shard)]).collect();
        let mut outs: Vec<&mut [u8]> = parity
            .iter_mut()
            .map(|shard| {
                let range = slice(shard);
                &mut shard[range]
            })
            .collect();
        coder.encode_row(&rows, &mut outs);
    }
    let digest = |shard: &Vec<u8>| ShardDigest(*blake3::hash(shard).as_bytes());
    let description = ChunkDescription {
        blob: BlobId::new(chunk),
        first_segment: 0,
        profile: profile(),
        data_lengths: layout.data_lengths(),
        digests: shards.iter().map(digest).collect(),
    };
    (description, shards)
}

/// Missing shards of a task are rebuilt byte for byte, whatever the chunk's size. An empty shard counts as
/// done. If too few others are left, the task remains.
#[tokio::test(start_paused = true)]
async fn missing_shards_are_made_again() {
    let world = World::new().await;
    let lacking: [&[u8]; 5] = [&[0], &[5], &[1, 4], &[2, 3], &[0, 1, 2]];
    let mut stored = BTreeMap::new();
    let mut chunk = 0;
    for segments in [1, 2, 5, 64] {
        for without in lacking {
            chunk += 1;
            stored.insert(
                chunk,
                (
                    segments,
                    without,
                    world.store(chunk, segments, without).await,
                ),
            );
            for index in without {
                let reported = world
                    .service
                    .report_bad(disk(*index), vec![key(chunk, *index)]);
                reported.await.unwrap();
            }
        }
    }
    // Fewer than four shards are left that have bytes, or are known to have none.
    let hopeless = |segments: usize, without: &[u8]| {
        let rows = segments.div_ceil(4);
        let empty = (0..4).filter(|index| index * rows >= segments).count();
        let held = (0..6_usize).filter(|index| {
            let parity = *index >= 4;
            let there = !without.contains(&u8::try_from(*index).unwrap());
            (parity || index * rows < segments) && there
        });
        empty + held.count() < 4
    };
    let left: BTreeSet<u64> = stored
        .iter()
        .filter(|(_, (segments, without, _))| hopeless(*segments, without))
        .map(|(chunk, _)| *chunk)
        .collect();
    assert!(!left.is_empty() && left.len() < 5, "{left:?}");
    let worker = world.worker();
    let chunk_of = |at: &RunSlot| at.first_chunk.get();
    world
        .until(|known| known.repairs.iter().all(|at| left.contains(&chunk_of(at))))
        .await;
    for (chunk, (_, without, payloads)) in &stored {
        for index in 0..SHARDS {
            let payload = &payloads[usize::from(index)];
            if payload.is_empty() || left.contains(chunk) && without.contains(&index) {
                continue;
            }
            let read = world.read(*chunk, index, payload).await;
            assert_eq!(read.as_ref(), Ok(payload), "{chunk}/{index}");
        }
    }
    assert!(worker.totals().shards > 10);
    worker.shutdown().await;
}

/// A disk with a different description, and one whose data does not match the digest in every record, are not
/// used as sources, and are reported.
#[tokio::test(start_paused = true)]
async fn liars_are_outvoted() {
    let world = World::new().await;
    let payloads = world.store(1, 64, &[0, 1, 2]).await;
    let (mut lie, _) = encode(1, 64);
    lie.blob = BlobId::new(99);
    // Shard 1 belongs to another blob. Shard 2 has other bytes with valid checksums.
    let put_lie = put(key(1, 1), lie, payloads[1].clone());
    world.node.put(put_lie).await.unwrap();
    let (description, mut shards) = encode(1, 64);
    shards[2][500] ^= 1;
    let mut payload = Vec::new();
    block::frame(key(1, 2), 0, &shards[2], &mut payload);
    let put_wrong = put(key(1, 2), description, payload.into());
    world.node.put(put_wrong).await.unwrap();
    let reported = world.service.report_bad(disk(0), vec![key(1, 0)]);
    reported.await.unwrap();
    world.service.known().reported.clear();
    let worker = world.worker();
    // Three correct shards are too few for four. The shard must not be rebuilt from the wrong ones.
    tokio::time::sleep(Duration::from_secs(30)).await;
    let read = world.read(1, 0, &payloads[0]).await;
    assert!(matches!(read, Err(ReadError::Missing { .. })), "{read:?}");
    assert!(
        world
            .service
            .known()
            .reported
            .contains(&(disk(1), key(1, 1)))
    );
    assert!(
        world
            .service
            .known()
            .reported
            .contains(&(disk(2), key(1, 2)))
    );

    // Four correct shards are enough. The wrong shard itself stays: it is not damaged, but different.
    let payloads = world.store(2, 64, &[0, 1]).await;
    let (mut lie, _) = encode(2, 64);
    lie.blob = BlobId::new(99);
    let put_lie = put(key(2, 1), lie, payloads[1].clone());
    world.node.put(put_lie).await.unwrap();
    let reported = world.service.report_bad(disk(0), vec![key(2, 0)]);
    reported.await.unwrap();
    let done = |known: &Known| {
        let at = |at: &RunSlot| at.first_chunk == ChunkId::new(2) && at.slot == Slot(0);
        !known.repairs.iter().any(at)
    };
    world.until(done).await;
    let read = world.read(2, 0, &payloads[0]).await;
    assert_eq!(read.as_ref(), Ok(&payloads[0]));
    // It is reported between two rounds of repair.
    let told = |known: &Known| known.reported.contains(&(disk(1), key(2, 1)));
    world.until(told).await;
    worker.shutdown().await;
}

/// A disk that hangs does not delay work on the others. Method: each disk has a shard to delete, and no write
/// to the first one returns.
#[tokio::test]
async fn a_disk_that_hangs_holds_up_no_upkeep() {
    let world = World::new().await;
    world.store(1, 8, &[]).await;
    world.disks[0].script(|call| match call.operation {
        Operation::Write | Operation::Sync => CallOutcome::Stall,
        _ => CallOutcome::Proceed,
    });
    world.service.condemn(1);
    let worker = world.worker();
    let looks = async {
        loop {
            world.node.check_disks().await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = looks => {}
        () = world.until(|known| known.deletes.len() == 1) => {}
    }
    assert_eq!(world.service.known().deletes.first().unwrap().slot, Slot(0));
    world.disks[0].release();
    worker.shutdown().await;
}

/// If a disk has too many reads, its intact shards are not reported as damaged. Method: no read returns until
/// the disk refuses further ones.
#[tokio::test]
async fn a_busy_disk_is_verified_all_the_same() {
    let world = World::new().await;
    let payloads = world.store(1, 8, &[]).await;
    let worker = world.worker();
    world.disks[0].script(|call| match call.operation {
        Operation::Read => CallOutcome::Stall,
        _ => CallOutcome::Proceed,
    });
    let reads = (0..600).map(|_| world.read(1, 0, &payloads[0]));
    let released = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        world.disks[0].script(|_| CallOutcome::Proceed);
        world.disks[0].release();
    };
    let (read, verified, ()) = futures::join!(
        futures::future::join_all(reads),
        worker.verify_all(disk(0), || {}),
        released
    );
    assert!(read.contains(&Err(ReadError::Busy { disk: disk(0) })));
    assert_eq!(verified.unwrap(), []);
    worker.shutdown().await;
}

/// Dead runs are deleted, and reported after that.
#[tokio::test(start_paused = true)]
async fn dead_shards_go() {
    let world = World::new().await;
    world.store(1, 64, &[]).await;
    world.store(2, 64, &[]).await;
    world.service.condemn(1);
    let worker = world.worker();
    world.until(|known| known.deletes.is_empty()).await;
    for index in 0..SHARDS {
        let held = world
            .node
            .inventory(disk(index), GROUP, Slot(index))
            .unwrap();
        let chunks: Vec<u64> = held.iter().map(|shard| shard.chunk.get()).collect();
        assert_eq!(chunks, [2]);
    }
    assert_eq!(worker.totals().removed, 6);
    worker.shutdown().await;
}

/// When a disk begins to serve, it is compared with the metadata. Missing shards are reported and orphans
/// deleted. Leased shards, and those with ids that were never issued, stay. A report changes nothing.
#[tokio::test(start_paused = true)]
async fn disks_are_looked_through() {
    let world = World::new().await;
    world.store(1, 64, &[3]).await;
    world.store(2, 1, &[]).await;
    for chunk in [300, 550, 2000] {
        world.store(chunk, 64, &[]).await;
        world.service.known().runs.pop();
    }
    let worker = world.worker();
    let told = worker
        .reconcile(disk(3), OrphanHandling::ReportOnly)
        .await
        .unwrap();
    assert_eq!(
        told.missing,
        [key(1, 3)],
        "the short chunk has no shard there"
    );
    assert_eq!(
        (told.orphans, told.never_issued),
        (vec![key(300, 3)], vec![key(2000, 3)])
    );
    assert_eq!(told.removed, 0);
    world
        .until(|known| known.reported.contains(&(disk(3), key(1, 3))))
        .await;
    world.until(|known| known.repairs.is_empty()).await;
    for index in 0..SHARDS {
        let clean = worker
            .reconcile(disk(index), OrphanHandling::ReportOnly)
            .await
            .unwrap();
        assert_eq!((clean.missing, clean.orphans), (Vec::new(), Vec::new()));
        assert_eq!(clean.never_issued, [key(2000, index)]);
    }
    assert_eq!(world.service.known().reported, [(disk(3), key(1, 3))]);
    worker.shutdown().await;
}

/// When a disk begins to serve, its report says that it may lack shards, until the metadata service knows
/// which.
#[tokio::test(start_paused = true)]
async fn what_a_disk_lacks_is_known_before_it_is_called_settled() {
    let world = World::new().await;
    world.store(1, 64, &[3]).await;
    world.service.refuse_reports(true);
    let unsettled = async || {
        let reports = world.node.report().await.into_iter();
        let unsettled = reports.filter(|report| !report.is_reconciled());
        unsettled.map(|report| report.disk).collect::<Vec<_>>()
    };
    assert_eq!(unsettled().await.len(), usize::from(SHARDS));
    let worker = world.worker();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(unsettled().await, [disk(3)]);
    world.service.refuse_reports(false);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(unsettled().await, []);
    assert_eq!(world.service.known().reported, [(disk(3), key(1, 3))]);
    worker.shutdown().await;
}

/// If a disk lacks more shards than can be remembered at once, its comparison does not count as finished.
#[tokio::test(start_paused = true)]
async fn a_disk_that_lacks_very_many_is_not_settled_by_some() {
    let world = World::new().await;
    world.service.idle();
    let noted = 1 << 20;
    let all_lack = |slots: std::ops::Range<u8>| CoveredRun {
        dead: false,
        chunks: ChunkRange {
            first: ChunkId::new(1),
            last: ChunkId::new(noted + 9),
        },
        last_segments: 64,
        condemned: false,
        missing: slots.map(Slot).collect(),
    };
    // The metadata already knows that the others are missing.
    world.service.known().runs = vec![all_lack(1..SHARDS)];
    let worker = world.worker();
    let told = |known: &Known| known.reported.len() as u64 >= noted;
    world.until(told).await;
    let settled = async || {
        let reports = world.node.report().await;
        reports.iter().all(DiskReport::is_reconciled)
    };
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(!settled().await);
    world.service.known().runs = vec![all_lack(0..SHARDS)];
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(settled().await);
    worker.shutdown().await;
}

/// A shard that a reader could not get is rebuilt.
#[tokio::test(start_paused = true)]
async fn what_readers_miss_is_made_again() {
    let world = World::new().await;
    let payloads = world.store(1, 64, &[]).await;
    let worker = world.worker();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(world.disks[4].free_space().await.is_ok());
    let removed = world.node.delete(
        disk(4),
        GROUP,
        Slot(4),
        ChunkId::new(1)..=ChunkId::new(1),
        Epoch(1),
    );
    assert_eq!(removed.await.unwrap().shards, 1);
    let missed = world.read(1, 4, &payloads[4]).await;
    assert!(matches!(missed, Err(ReadError::Missing { .. })));
    world
        .until(|known| !known.reported.is_empty() && known.repairs.is_empty())
        .await;
    let read = world.read(1, 4, &payloads[4]).await;
    assert_eq!(read.as_ref(), Ok(&payloads[4]));
    worker.shutdown().await;
}

/// A shard whose header, checksums, digest and data match each other, but whose description differs from most
/// others, is outvoted, whichever shard it is. The rebuilt shards are correct, and the disk is named.
#[tokio::test(start_paused = true)]
async fn a_consistent_lie_is_outvoted_and_named() {
    for liar in 1..SHARDS {
        let world = World::new().await;
        let payloads = world.store(1, 64, &[0, liar]).await;
        let (lie, shards) = encode(77, 64);
        let mut payload = Vec::new();
        block::frame(key(1, liar), 0, &shards[usize::from(liar)], &mut payload);
        let put_lie = put(key(1, liar), lie, payload.into());
        world.node.put(put_lie).await.unwrap();
        let agrees = world.node.verify(disk(liar), key(1, liar)).await;
        assert_eq!(agrees, Ok(()), "nothing is wrong with it by itself");
        let reported = world.service.report_bad(disk(0), vec![key(1, 0)]);
        reported.await.unwrap();
        world.service.known().reported.clear();
        let worker = world.worker();
        let named = |known: &Known| known.reported.contains(&(disk(liar), key(1, liar)));
        world.until(named).await;
        let read = world.read(1, 0, &payloads[0]).await;
        assert_eq!(read.as_ref(), Ok(&payloads[0]));
        worker.shutdown().await;
    }
}

/// Bytes that background work has read from other disks, and still holds.
#[derive(Default)]
struct Held {
    now: AtomicU64,
    most: AtomicU64,
}

/// A storage server's shards. Their bytes are counted until they are dropped.
struct Counting(BackgroundShardStore, Arc<Held>);

struct Counted(Bytes, Arc<Held>);

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.1.now.fetch_sub(self.0.len() as u64, Ordering::SeqCst);
    }
}

impl ShardStore for Counting {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put(request)
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        async move {
            // As over a network, many reads run at once.
            tokio::time::sleep(Duration::from_millis(20)).await;
            let bytes = self.0.read(request).await?;
            let length = bytes.len() as u64;
            let now = self.1.now.fetch_add(length, Ordering::SeqCst) + length;
            self.1.most.fetch_max(now, Ordering::SeqCst);
            Ok(Bytes::from_owner(Counted(bytes, Arc::clone(&self.1))))
        }
        .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        self.0.describe(disk, key)
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}

/// However many shards must be rebuilt on all disks at once, their sources take no more memory than allowed,
/// and all are rebuilt.
#[tokio::test(start_paused = true)]
async fn rebuilding_takes_no_more_memory_than_given() {
    // One shard of 1 MiB takes five: itself and four others.
    for (rebuilding, least, most) in [(1, 3, 5), (12, 7, 10), (256, 100, 120)] {
        let world = World::new().await;
        let mut lost = 0;
        for chunk in 0..30 {
            let index = u8::try_from(chunk % 6).unwrap();
            world.store(chunk, 64, &[index]).await;
            let reported = world
                .service
                .report_bad(disk(index), vec![key(chunk, index)]);
            reported.await.unwrap();
            lost += 1;
        }
        let held = Arc::new(Held::default());
        let peers = Counting(
            BackgroundShardStore(Arc::clone(&world.node)),
            Arc::clone(&held),
        );
        let worker = world.worker_over(Arc::new(peers), ByteCount::new(rebuilding << 20));
        world.until(|known| known.repairs.is_empty()).await;
        assert_eq!(worker.totals().shards, lost);
        let read = held.most.load(Ordering::SeqCst) >> 20;
        assert!((least..=most).contains(&read), "{read} of {rebuilding} MiB");
        assert_eq!(held.now.load(Ordering::SeqCst), 0);
        worker.shutdown().await;
    }
}

/// A disk may open after the first report. Even without shards it is reported with the next step, or the leader would
/// not notice a server that keeps restarting.
#[tokio::test(start_paused = true)]
async fn a_disk_that_opens_late_is_reported_at_once() {
    let world = World::stamped_by(NodeId::new(77), SHARDS).await;
    let worker = world.worker();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(world.service.known().notes.is_empty());
    let adopted = |index| Disk {
        id: disk(index),
        node: NODE,
        class: DiskClass::Flash,
    };
    let disks = (0..SHARDS).map(adopted).collect();
    let table = GroupTable { disks, ..table() };
    world.node.update_group_table(&table);
    world.node.check_disks().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(world.service.known().notes.len(), usize::from(SHARDS));
    worker.shutdown().await;
}
