//! What a cluster reads while nobody uses it: the service, a gateway's client, and a storage server with its upkeep.

use crate::fixture::{OverMemoryLog, key};
use crate::service::Gateway;
use client::{Client, ClientConfig};
use disk::sim::SimDisk;
use messages::metadata::{Tags, WriteCondition};
use std::sync::Arc;
use std::time::Duration;
use storage_node::upkeep::{BackgroundShardStore, UpkeepConfig, UpkeepWorker};
use storage_node::{DiskDevice, Node, Stamp, VolumeLimits, WatchConfig, stamp};
use types::attributes::Attributes;
use types::placement::GroupTable;
use types::{ByteCount, ClusterId};

const CLUSTER: ClusterId = ClusterId::new([1; 16]);
const HOUR: Duration = Duration::from_secs(3600);

pub(crate) async fn storage_server_with_disks(table: &GroupTable) -> (Arc<Node>, Vec<SimDisk>) {
    let (cluster, node) = (CLUSTER, table.disks[0].node);
    let (mut devices, mut disks) = (Vec::new(), Vec::new());
    for disk in table.disks.iter().map(|disk| disk.id) {
        let sim = SimDisk::new(disk.get());
        let stamp = Stamp {
            cluster,
            node,
            disk,
        };
        stamp::write_to(&sim, &stamp).await.unwrap();
        disks.push(sim.clone());
        let (disk, expected) = (Arc::new(sim), Some(disk));
        devices.push(DiskDevice { disk, expected });
    }
    let limits = VolumeLimits {
        volume: ByteCount::new(4 << 20),
        allocate: ByteCount::new(1 << 20),
        ..VolumeLimits::default()
    };
    let node = Node::with_devices(cluster, node, devices, limits, WatchConfig::default());
    (Arc::new(node.await), disks)
}

/// An idle hour reads hardly more rows with ten times the objects. The hour in which the new objects are compared
/// with the disks does read more.
#[tokio::test(start_paused = true)]
async fn an_idle_hour_reads_the_same_rows_whatever_is_stored() {
    let gateway = Gateway::new().await;
    let (service, table) = (&gateway.server, gateway.table().await);
    let (node, _) = storage_server_with_disks(&table).await;
    let own = Arc::new(BackgroundShardStore(Arc::clone(&node)));
    let upkeep = UpkeepWorker::start(
        Arc::clone(&node),
        service.clone(),
        own,
        UpkeepConfig::default(),
    );
    let client = Client::start(
        ClientConfig::new(table.disks[0].node),
        service.clone(),
        node,
    );
    client.start_recoding();
    let store = &service.memory_log().0.store;
    let rows_of_an_hour = async || {
        let before = store.rows_read();
        tokio::time::sleep(HOUR).await;
        store.rows_read() - before
    };
    let mut hours = Vec::new();
    for objects in [0..40, 40..400] {
        for number in objects {
            let upload = client.put(&gateway.bucket, key(&number.to_string()), None);
            let mut upload = upload.await.unwrap();
            upload.write(vec![7; 5000].into()).await.unwrap();
            let stored = upload.finish(
                Attributes::default(),
                Tags::default(),
                WriteCondition::default(),
            );
            stored.await.unwrap();
        }
        // The hourly comparison falls well inside each hour.
        tokio::time::sleep(HOUR / 60).await;
        hours.push([rows_of_an_hour().await, rows_of_an_hour().await]);
    }
    let ([_, few], [comparing, many]) = (hours[0], hours[1]);
    eprintln!("{hours:?}");
    assert!(many * 10 <= few * 12, "{hours:?}");
    // Timers read most of the rows of so small a cluster. Comparing reads two rows for each object and disk.
    assert!(many < few + 360 && comparing > many + 360 * 10, "{hours:?}");
    upkeep.shutdown().await;
}
