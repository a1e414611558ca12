//! What the reserve of a full disk is for.

use crate::upkeep::{World, disk, key};
use crate::world::shard;
use messages::shard_store::{PutError, PutShard};
use messages::{ShardStore, UpkeepService};
use types::{ByteCount, DiskId};

/// A disk that refuses every new shard still gets those that acknowledged chunks lack.
#[tokio::test(start_paused = true)]
async fn a_full_disk_is_repaired_from_its_reserve() {
    let first = World::new().await;
    first.node.shutdown().await;
    first.disks[0].set_capacity(ByteCount::new(40 << 20));
    let world = World::on(first.disks, first.service).await;
    let payloads = world.store(1, 16, &[0]).await;
    let filler = |disk: DiskId, chunk| -> PutShard { shard(disk, chunk, 200_000, 0) };
    let mut chunk = 10_000;
    let refusal = loop {
        chunk += 1;
        if let Err(refusal) = world.node.put(filler(disk(0), chunk)).await {
            break refusal;
        }
    };
    let full = PutError::Full {
        disk: disk(0),
        by_shards: true,
    };
    assert_eq!(refusal, full);

    world
        .service
        .report_bad(disk(0), vec![key(1, 0)])
        .await
        .unwrap();
    let worker = world.worker();
    world.until(|known| known.repairs.is_empty()).await;
    assert_eq!(
        world.read(1, 0, &payloads[0]).await,
        Ok(payloads[0].clone())
    );
    assert_eq!(world.node.put(filler(disk(0), chunk)).await, Err(full));
    worker.shutdown().await;
}
