//! How long a shard waits for the scrub, in simulated time.

use crate::scrub::{HOUR, Visits, filled, hourly, of, records};
use crate::upkeep::{World, disk};
use messages::ScrubService;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// No shard waits longer than a period, wherever it is stored and whatever operators request. Method: store a
/// shard right behind the scrub's position, start a hurried round later, and record all reads.
#[tokio::test(start_paused = true)]
async fn no_shard_waits_for_longer_than_a_period() {
    let world = World::new().await;
    for chunk in 1..=60 {
        world.store(2 * chunk, 12, &[]).await;
    }
    let visits = Visits::of(&world.disks[0]);
    let began = Instant::now();
    let worker = world.worker_with(hourly(Duration::ZERO));
    sleep(HOUR / 2).await;
    let behind = 2 * of(&worker, 0).await.shards - 1;
    world.store(behind, 12, &[]).await;
    let stored = Instant::now();
    sleep(HOUR + HOUR / 4).await;
    worker.begin_scrub(Some(disk(0))).await.unwrap();
    sleep(3 * HOUR).await;
    worker.shutdown().await;

    let visits = visits.0.lock().unwrap().clone();
    let records = records(&world.disks[0]);
    assert_eq!(records.len(), 61);
    for (number, at) in records.iter().enumerate() {
        let mut moments = vec![if number == 60 { stored } else { began }];
        moments.extend(&visits[at]);
        moments.push(Instant::now());
        let waits = moments.windows(2).map(|pair| pair[1] - pair[0]);
        let longest = waits.max().unwrap();
        assert!(longest < HOUR + HOUR / 20, "{number}: {longest:?}");
    }
}

/// A disk that is being filled is scrubbed meanwhile, not all at once at the end of the period.
#[tokio::test(start_paused = true)]
async fn a_disk_that_fills_is_read_evenly() {
    let world = filled(1).await;
    let worker = world.worker_with(hourly(Duration::ZERO));
    sleep(Duration::from_secs(5)).await;
    for chunk in 2..=60 {
        world.store(chunk, 12, &[]).await;
    }
    for (part, least, most) in [(1, 12, 18), (2, 27, 33), (3, 42, 48)] {
        sleep(HOUR / 4).await;
        let read = of(&worker, 0).await.shards;
        assert!(
            (least..=most).contains(&read),
            "{read} after {part} quarters"
        );
    }
    worker.shutdown().await;
}
