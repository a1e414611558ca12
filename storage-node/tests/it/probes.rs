//! A gateway's probe of a disk.

use crate::upkeep::{World, disk};
use bytes::Bytes;
use disk::DiskIo as _;
use disk::sim::{CallOutcome, Operation};
use messages::ShardStore;
use messages::checkup::{DiskProbes, PROBE_BYTES};

/// A probe reaches the device, stores no shard, and puts no file into a folder that was emptied.
#[tokio::test(start_paused = true)]
async fn a_probe_reaches_the_device_and_leaves_no_shard() {
    let world = World::new().await;
    for byte in [1, 2] {
        let block = Bytes::from(vec![byte; PROBE_BYTES]);
        assert_eq!(
            world.node.probe(disk(0), block.clone()).await,
            Ok(Some(block.clone()))
        );
        assert!(world.disks[0].content("probe").unwrap().starts_with(&block));
    }
    let report = &world.node.report().await[0];
    assert_eq!((report.shards, report.used.get()), (0, 0));

    let block = Bytes::from(vec![3; PROBE_BYTES]);
    world.disks[1].remove("stamp").await.unwrap();
    assert!(world.node.probe(disk(1), block.clone()).await.is_err());
    assert!(world.disks[1].content("probe").is_none());

    world.disks[2].script(|call| match call.operation {
        Operation::Sync => CallOutcome::Fail(5),
        _ => CallOutcome::Proceed,
    });
    assert!(world.node.probe(disk(2), block).await.is_err());
}
