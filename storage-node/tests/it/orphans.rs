//! Orphans, with a metadata service in memory and simulated time: a few are deleted automatically, many wait
//! for an operator.

use crate::scrub::HOUR;
use crate::upkeep::{World, disk};
use crate::world::shard;
use disk::sim::SimDisk;
use futures::future::join_all;
use messages::ShardStore;
use messages::upkeep::{ChunkRange, CoveredRun};
use std::sync::Arc;
use std::time::Duration;
use strongroom_storage_node::upkeep::limiter::MIN_DAILY_LIMIT;
use strongroom_storage_node::upkeep::{OrphanHandling, ReleaseError, UpkeepWorker};
use tokio::time::sleep;
use types::ChunkId;

/// More than half of the daily limit.
const MANY: u64 = MIN_DAILY_LIMIT / 2 + 1;

/// A world in which the first disk has this many orphans.
async fn with_orphans(count: u64) -> World {
    let world = World::new().await;
    world.service.known().issued = 1 << 20;
    add_orphans(&world, 1000, count).await;
    world
}

async fn add_orphans(world: &World, first: u64, count: u64) {
    let chunks: Vec<u64> = (first..first + count).collect();
    for some in chunks.chunks(200) {
        let puts = some.iter().map(|chunk| shard(disk(0), *chunk, 100, 0));
        let stored = join_all(puts.map(|put| world.node.put(put))).await;
        assert!(stored.iter().all(Result::is_ok));
    }
}

/// The same disks in another process.
async fn restarted(world: &World, worker: &UpkeepWorker) -> (World, Arc<UpkeepWorker>) {
    worker.shutdown().await;
    world.node.shutdown().await;
    let disks = world.disks.iter().map(SimDisk::restart).collect();
    let world = World::on(disks, world.service.of_the_same()).await;
    let worker = world.worker();
    sleep(Duration::from_secs(30)).await;
    (world, worker)
}

/// Number of shards on the first disk, and of orphans that wait for an operator.
async fn left(world: &World) -> (u64, Option<u64>) {
    let report = &world.node.report().await[0];
    (report.shards, report.orphans)
}

/// Orphans are deleted while there are few in a day, however many checks and processes find them. After that
/// none is deleted, however long it takes, until an operator releases the number that he has seen.
#[tokio::test(start_paused = true)]
async fn many_orphans_wait_for_an_operator() {
    let world = with_orphans(MANY).await;
    let worker = world.worker();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(left(&world).await, (0, None));

    add_orphans(&world, 10_000, MANY).await;
    let (world, worker) = restarted(&world, &worker).await;
    assert_eq!(left(&world).await, (MANY, Some(MANY)));
    sleep(50 * HOUR).await;
    let (world, worker) = restarted(&world, &worker).await;
    let asked = worker
        .reconcile(disk(0), OrphanHandling::Remove)
        .await
        .unwrap();
    assert_eq!((asked.orphans.len() as u64, asked.removed), (MANY, 0));
    assert_eq!(left(&world).await, (MANY, Some(MANY)));

    let more = worker.release_orphans(disk(0), MANY - 1);
    let waiting = MANY;
    assert_eq!(
        more,
        Err(ReleaseError::MoreWaiting {
            disk: disk(0),
            waiting
        })
    );
    let none = worker.release_orphans(disk(1), MANY);
    assert_eq!(none, Err(ReleaseError::NoneWaiting(disk(1))));
    worker.release_orphans(disk(0), MANY).unwrap();
    sleep(Duration::from_secs(30)).await;
    assert_eq!(left(&world).await, (0, None));
    worker.shutdown().await;
}

/// The limit is for a day, not for one check or for ever.
#[tokio::test(start_paused = true)]
async fn the_next_day_as_many_go() {
    let world = with_orphans(MANY).await;
    let worker = world.worker();
    sleep(26 * HOUR).await;
    add_orphans(&world, 10_000, MANY).await;
    sleep(2 * HOUR).await;
    assert_eq!(left(&world).await, (0, None));
    add_orphans(&world, 20_000, MANY).await;
    sleep(2 * HOUR).await;
    assert_eq!(left(&world).await, (MANY, Some(MANY)));
    worker.shutdown().await;
}

/// Shards that the metadata service wants deleted do not count as orphans, and are deleted while orphans
/// wait.
#[tokio::test(start_paused = true)]
async fn deletions_are_no_orphans() {
    let world = with_orphans(MANY).await;
    let dead = |first: u64, count| {
        let chunks = ChunkRange {
            first: ChunkId::new(first),
            last: ChunkId::new(first + count - 1),
        };
        (first..first + count).for_each(|chunk| world.service.condemn(chunk));
        world.service.known().runs = vec![CoveredRun {
            dead: false,
            chunks,
            last_segments: 1,
            condemned: true,
            missing: Vec::new(),
        }];
    };
    dead(1000, MANY);
    let worker = world.worker();
    world.until(|known| known.deletes.is_empty()).await;
    add_orphans(&world, 10_000, MANY).await;
    sleep(HOUR).await;
    assert_eq!(left(&world).await, (0, None));

    add_orphans(&world, 20_000, MANY).await;
    sleep(HOUR).await;
    assert_eq!(left(&world).await, (MANY, Some(MANY)));
    dead(20_000, 10);
    world.until(|known| known.deletes.is_empty()).await;
    assert_eq!(left(&world).await, (MANY - 10, Some(MANY)));
    worker.shutdown().await;
}
