//! What the regular comparison of a disk with the metadata leaves out, and what it does not.

use crate::upkeep::{World, disk, key};
use std::time::Duration;
use strongroom_storage_node::upkeep::UpkeepConfig;

const INTERVAL: Duration = Duration::from_secs(10);

/// Each comparison finds what has happened to leased chunks, and shards that arrive after their lease. What it has
/// settled is compared again only with the scrub's period.
/// Method: the chunks 500 to 599 are leased. A run below them appears, as it never does in a real cluster.
#[tokio::test(start_paused = true)]
async fn settled_chunks_are_compared_only_with_the_scrub() {
    let world = World::new().await;
    let worker = world.worker_with(UpkeepConfig {
        reconcile_interval: INTERVAL,
        scrub_period: Some(10 * INTERVAL),
        ..UpkeepConfig::default()
    });
    tokio::time::sleep(INTERVAL / 2).await;
    world.store(1, 4, &[3]).await;
    world.store(550, 4, &[3]).await;
    world.store(300, 4, &[3]).await;
    world.service.known().runs.pop();
    tokio::time::sleep(6 * INTERVAL).await;
    assert_eq!(world.service.known().reported, [(disk(3), key(550, 3))]);
    assert_eq!(worker.totals().removed, 5);
    let settled = (disk(3), key(1, 3));
    world.until(|known| known.reported.contains(&settled)).await;
    worker.shutdown().await;
}
