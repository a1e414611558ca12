//! A server is lost, and nobody does anything.

use super::metadata::client_of;
use super::restored::{back_up, escrow};
use super::{SOON, content};
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use serde_json::Value;
use std::fs;
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "healed";
/// Enough objects for many groups, each with bytes in every shard.
const OBJECTS: u64 = 60;
const LENGTH: u64 = 250_000;

async fn read_all(client: &Client, objects: u64) {
    for number in 0..objects {
        let (key, content) = (number.to_string(), content(LENGTH + number));
        let read = support::check(client, BUCKET, &key, content).await;
        read.unwrap_or_else(|why| panic!("object {number}: {why:?}"));
    }
}

/// The states of the disks that are away.
fn away(cluster: &Joined) -> Vec<Value> {
    let status = cluster.command(&["repair", "status", "--json"]).unwrap();
    let status: Value = serde_json::from_slice(&status.stdout).unwrap();
    let away = status["away"].as_array().unwrap().iter();
    away.map(|disk| disk["state"].clone()).collect()
}

/// Whether a storage server's copy of the group table has no slot on the disks of the first one.
fn is_healed_in_copy(cluster: &Joined) -> bool {
    let copy = fs::read(cluster.folder("storage-4").join("groups-0.table")).unwrap();
    let table = metadata::ArchivedGroupTable::decode(&copy).unwrap().table;
    let mut lost = table.disks[..2].iter();
    lost.all(|disk| {
        table
            .groups
            .iter()
            .all(|group| !group.contains_disk(disk.id))
    })
}

/// One of five servers is lost for good, and the others heal it while uploads go on. So every object can be read when a
/// second server is lost, also after a restore of a backup from before.
/// Method: 4+2 on two disks a server. Without healing, two servers have three shards of many chunks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_server_may_be_lost_after_healing() {
    let mut cluster = Joined::start_over("joined-healing", (5, 2), 1, 4, 2).unwrap();
    block_in_place(|| {
        let (_, server) = &mut cluster.metadata[0];
        server.stop().unwrap();
        server.set("STRONGROOM_HEAL_AFTER_SECONDS", "1");
        server.start().unwrap();
    });
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let put = async |number: u64| {
        let (key, content) = (number.to_string(), content(LENGTH + number));
        support::put(&client, BUCKET, &key, content).await.unwrap();
    };
    for number in 0..OBJECTS {
        put(number).await;
    }
    let backup = block_in_place(|| {
        let backup = back_up(&cluster, "before");
        cluster.storage.remove(0).kill().unwrap();
        wait_until("healing begins", SOON, || away(&cluster) == ["healing"; 2]);
        backup
    });
    for number in OBJECTS..OBJECTS + 10 {
        put(number).await;
    }
    block_in_place(|| {
        wait_until("it is healed", 2 * SOON, || away(&cluster) == ["healed"; 2]);
        wait_until("nothing is missing", SOON, || {
            let status = cluster.attempt(&["status", "--json"]).unwrap();
            let status: Value = serde_json::from_slice(&status.stdout).unwrap();
            status["health"]["tolerates"] == 2 && is_healed_in_copy(&cluster)
        });
        cluster.storage.remove(0).kill().unwrap();
    });
    read_all(&client, OBJECTS + 10).await;

    block_in_place(|| {
        let keys = escrow(&cluster, "metadata-0");
        let kept = ["--keys", keys.to_str().unwrap()];
        cluster.restore(&backup, kept).unwrap();
    });
    read_all(&client_of(&cluster, &cluster.gateway), OBJECTS).await;
}
