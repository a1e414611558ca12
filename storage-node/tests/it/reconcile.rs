//! What the regular comparison of a disk with the metadata leaves out, and what it does not.

use crate::upkeep::{World, disk, key};
use crate::world::{CLUSTER, NODE, SMALL, volumes};
use disk::sim::{CallOutcome, Operation, SimDisk};
use std::sync::Arc;
use std::time::Duration;
use strongroom_storage_node::upkeep::UpkeepConfig;
use strongroom_storage_node::{DiskDevice, Node, WatchConfig};
use types::placement::Slot;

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

/// A volume that could not be read when its disk opened stays while the disk lacks shards, and no longer.
/// Method: no read of the first volume succeeds, and nothing is repaired. At last all objects are deleted.
#[tokio::test(start_paused = true)]
async fn a_partly_read_volume_stays_while_shards_are_missing() {
    let world = with_small_volumes(World::new().await, |_| {}).await;
    for chunk in 1..=30 {
        world.store(chunk, 1, &[]).await;
    }
    let world = with_small_volumes(world, |disks| {
        disks[0].script(|call| match call.operation {
            Operation::Read if call.name == "volume-00000001" => CallOutcome::Fail(5),
            _ => CallOutcome::Proceed,
        });
    })
    .await;
    world.service.idle();
    let worker = world.worker_with(UpkeepConfig {
        reconcile_interval: INTERVAL,
        scrub_period: None,
        ..UpkeepConfig::default()
    });
    let stays = async || {
        tokio::time::sleep(6 * INTERVAL).await;
        world.node.check_disks().await;
        volumes(&world.disks[0]).contains(&1)
    };
    assert!(stays().await, "its shards are missing");
    for run in &mut world.service.known().runs {
        run.missing = vec![Slot(0)];
    }
    assert!(stays().await, "its shards wait for their repair");
    for run in &mut world.service.known().runs {
        run.condemned = true;
    }
    assert!(!stays().await, "nobody needs its shards");
    worker.shutdown().await;
}

/// Restarts the storage server with volumes of a few records. `prepare` gets the disks before they open.
async fn with_small_volumes(world: World, prepare: impl FnOnce(&[SimDisk])) -> World {
    world.node.shutdown().await;
    drop(world.node);
    let disks: Vec<SimDisk> = world.disks.iter().map(SimDisk::restart).collect();
    prepare(&disks);
    let devices = (0..).zip(&disks).map(|(index, sim)| DiskDevice {
        disk: Arc::new(sim.clone()),
        expected: Some(disk(index)),
    });
    let devices = devices.collect();
    let node = Node::with_devices(CLUSTER, NODE, devices, SMALL, WatchConfig::default()).await;
    node.update_group_table(&world.service.known().table());
    World {
        node: Arc::new(node),
        service: world.service,
        disks,
    }
}
