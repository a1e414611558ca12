//! What a storage server does for healing: it rebuilds slots of disks that are away, keeps what may be the only copy,
//! and obeys the pace.

use crate::moves::SLOT;
use crate::upkeep::{GROUP, SHARDS, World, disk, key};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use messages::healing::SoleCopy;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::{ShardStore, UpkeepService};
use std::sync::Arc;
use std::time::Duration;
use strongroom_storage_node::upkeep::BackgroundShardStore;
use tokio::time::{Instant, sleep};
use types::placement::{Epoch, Slot};
use types::shard::ChunkDescription;
use types::size::MIB;
use types::{ByteCount, ChunkId, DiskId, ShardKey};

/// Some disks never answer.
struct Hanging(BackgroundShardStore, Vec<DiskId>);

impl ShardStore for Hanging {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put(request)
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        match self.1.contains(&request.disk) {
            true => pending().boxed(),
            false => self.0.read(request),
        }
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        match self.1.contains(&disk) {
            true => pending().boxed(),
            false => self.0.describe(disk, key),
        }
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}

/// Rebuilding does not wait for the disks of a server that hangs.
/// Method: paused time; one timeout is longer than the whole move may take.
#[tokio::test(start_paused = true)]
async fn disks_that_are_away_are_not_waited_for() {
    let world = World::with(SHARDS + 1).await;
    for chunk in [1, 2, 3] {
        world.store(chunk, 8, &[]).await;
    }
    let away = vec![disk(0), disk(SLOT)];
    world.service.known().orders.away.clone_from(&away);
    let (task, began) = (world.begin_move(disk(SHARDS)), Instant::now());
    let peers = Hanging(BackgroundShardStore(Arc::clone(&world.node)), away);
    let worker = world.worker_over(Arc::new(peers), ByteCount::new(256 * MIB));
    world
        .until(|known| known.moved == [(disk(SHARDS), task)])
        .await;
    assert!(began.elapsed() < Duration::from_secs(10));
    world.until_held(disk(SHARDS), &[1, 2, 3]).await;
    worker.shutdown().await;
}

/// A disk that has lost its slot deletes a shard only when all disks of the group have theirs, whatever the metadata
/// believes. If the slot's disk is away or lacks the shard, it tells the leader.
#[tokio::test(start_paused = true)]
async fn a_shard_stays_until_its_chunk_is_whole_elsewhere() {
    let world = World::with(SHARDS + 1).await;
    world.service.idle();
    let (old, new) = (disk(SLOT), disk(SHARDS));
    world.store(1, 8, &[]).await;
    world.store(2, 8, &[5]).await;
    world.store(3, 8, &[]).await;
    let task = world.begin_move(new);
    let worker = world.worker();
    world.until(|known| known.moved == [(new, task)]).await;
    let sole_copies = || {
        let known = world.service.known();
        let of_old = known.progress.iter().find(|it| it.disk == old);
        of_old.unwrap().sole_copies.clone()
    };
    let kept = |shards| {
        let (group, slot) = (GROUP, Slot(SLOT));
        [SoleCopy {
            group,
            slot,
            shards,
        }]
    };
    world.service.known().orders.away = vec![new];
    sleep(Duration::from_secs(6)).await;
    world.end_move(new);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(world.held(old), [1, 2, 3].into());
    assert_eq!(sole_copies(), kept(3));

    let third = ChunkId::new(3);
    let lost = world
        .node
        .delete(new, GROUP, Slot(SLOT), third..=third, Epoch(3));
    lost.await.unwrap();
    world.service.known().orders.away.clear();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(world.held(old), [2, 3].into());
    assert_eq!(sole_copies(), []);
    world.service.known().runs[2].missing = vec![Slot(SLOT)];
    sleep(Duration::from_secs(30)).await;
    assert_eq!(sole_copies(), kept(2));
    worker.shutdown().await;
}

/// Nothing is moved or repaired during a pause. Afterwards a disk gets no more than the limit, and reports its rate.
/// Method: paused time, and shards of a quarter of a MiB.
#[tokio::test(start_paused = true)]
async fn moves_and_repairs_obey_the_pace() {
    let world = World::with(SHARDS + 1).await;
    for chunk in 0..48 {
        world.store(chunk, 16, &[]).await;
    }
    world.store(48, 16, &[4]).await;
    let reported = world.service.report_bad(disk(4), vec![key(48, 4)]);
    reported.await.unwrap();
    world.service.known().orders.pace.paused = true;
    let (new, worker) = (disk(SHARDS), world.worker());
    world.begin_move(new);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(worker.totals().shards, 0);

    let pace = messages::healing::RepairPace {
        paused: false,
        limit: Some(ByteCount::new(MIB)),
    };
    world.service.known().orders.pace = pace;
    world.until(|_| !world.held(new).is_empty()).await;
    sleep(Duration::from_secs(8)).await;
    let copied = world.held(new).len();
    assert!((24..=44).contains(&copied), "{copied}");
    let progress = world.service.known().progress.pop().unwrap();
    assert_eq!((progress.disk, progress.copied.len()), (new, 1));
    assert!(
        (MIB / 2..2 * MIB).contains(&progress.move_rate),
        "{progress:?}"
    );
    world
        .until(|known| !known.moved.is_empty() && known.repairs.is_empty())
        .await;
    worker.shutdown().await;
}

/// Healing goes past a chunk that the other disks are known to lack, and not past one whose disks are only away.
#[tokio::test(start_paused = true)]
async fn healing_goes_past_a_lost_chunk() {
    let world = World::with(SHARDS + 1).await;
    world.store(1, 8, &[]).await;
    world.store(2, 8, &[4, 5]).await;
    world.store(3, 8, &[]).await;
    let new = disk(SHARDS);
    world.service.known().orders.away = vec![disk(SLOT), disk(4), disk(5)];
    let task = world.begin_move(new);
    let peers = Hanging(
        BackgroundShardStore(Arc::clone(&world.node)),
        vec![disk(SLOT), disk(4), disk(5)],
    );
    let worker = world.worker_over(Arc::new(peers), ByteCount::new(256 * MIB));
    sleep(Duration::from_secs(120)).await;
    assert_eq!(world.service.known().moved, []);
    worker.shutdown().await;

    world.service.known().orders.away = vec![disk(SLOT)];
    let peers = Hanging(
        BackgroundShardStore(Arc::clone(&world.node)),
        vec![disk(SLOT)],
    );
    let worker = world.worker_over(Arc::new(peers), ByteCount::new(256 * MIB));
    world.until(|known| known.moved == [(new, task)]).await;
    assert_eq!(world.held(new), [1, 3].into());
    worker.shutdown().await;
}
