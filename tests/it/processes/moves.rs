//! Disks are added and drained while clients work.

use super::metadata::client_of;
use super::restored::{back_up, escrow};
use super::{SOON, content};
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use serde_json::Value;
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "moved";
const LENGTHS: [u64; 4] = [5000, 200_000, 3_000_000, 20_000_000];

fn slots(cluster: &Joined) -> Value {
    let text = cluster.command(&["rebalance", "status", "--json"]).unwrap();
    serde_json::from_slice(&text.stdout).unwrap()
}

/// Each disk's id and number of slots.
fn counts(slots: &Value) -> Vec<(u64, u64)> {
    let disks = slots["disks"].as_array().unwrap().iter();
    let number = |disk: &Value, name: &str| disk[name].as_u64().unwrap();
    disks
        .map(|disk| (number(disk, "disk"), number(disk, "slots")))
        .collect()
}

/// Reads the objects that were written first.
async fn all_before(client: &Client) {
    for length in LENGTHS {
        let key = format!("before-{length}");
        let read = support::check(client, BUCKET, &key, content(length));
        read.await.unwrap();
    }
}

/// A new disk gets as many slots as the others. Then one of the first disks is drained while objects are written and
/// read. It can be removed, and everything is there. If the metadata is then restored from a backup from before all
/// that, its objects can still be read.
/// Method: 1+1 on two disks, later a third one. A disk that others cannot replace is not drained.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_are_added_and_drained_under_load() {
    let mut cluster = Joined::start("joined-moves", 1, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    for length in LENGTHS {
        let key = format!("before-{length}");
        support::put(&client, BUCKET, &key, content(length))
            .await
            .unwrap();
    }
    let backup = block_in_place(|| back_up(&cluster, "before"));
    let first = block_in_place(|| {
        let first = counts(&slots(&cluster))[0].0;
        let refused = cluster.attempt(&["disk", "drain", &first.to_string()]);
        let message = String::from_utf8(refused.unwrap().stderr).unwrap();
        assert!(message.contains("add a disk"), "{message}");
        cluster.join_storage().unwrap();
        cluster.command(&["rebalance", "start"]).unwrap();
        wait_until("all disks have as many slots", SOON, || {
            let slots = slots(&cluster);
            let counts = counts(&slots).into_iter().map(|(_, slots)| slots);
            let (least, most) = (counts.clone().min(), counts.max());
            slots["balancing"] == false && most <= least.map(|least| least + 1)
        });
        cluster
            .command(&["disk", "drain", &first.to_string()])
            .unwrap();
        first
    });
    let is_drained = || counts(&slots(&cluster)).contains(&(first, 0));
    let mut written = 0;
    while !block_in_place(is_drained) {
        written += 1;
        assert!(written < 1000, "it is not drained");
        let key = format!("meanwhile-{written}");
        let put = support::put(&client, BUCKET, &key, content(300_000));
        put.await.unwrap();
        let length = LENGTHS[written % LENGTHS.len()];
        let read = format!("before-{length}");
        support::check(&client, BUCKET, &read, content(length))
            .await
            .unwrap();
    }
    block_in_place(|| {
        // Uncommitted shards of the gateway may be committed as long as its session lives.
        cluster.gateway.stop().unwrap();
        cluster.gateway.start().unwrap();
        cluster.find_gateway().unwrap();
        wait_until("nothing is left on it", 2 * SOON, || {
            let disks = cluster.command(&["disk", "ls", "--json"]).unwrap();
            let disks: Vec<Value> = serde_json::from_slice(&disks.stdout).unwrap();
            let mut disks = disks.iter();
            disks.any(|disk| disk["disk"] == first && disk["shards"] == 0)
        });
        cluster
            .command(&["disk", "remove", &first.to_string()])
            .unwrap();
        // By then the gateway's table has no disk of that server.
        std::thread::sleep(std::time::Duration::from_millis(1100));
        let listed = cluster.command(&["disk", "ls"]).unwrap().stdout;
        let listed = String::from_utf8(listed).unwrap();
        let removed = listed
            .lines()
            .filter(|line| line.contains("removed from the cluster"));
        let removed = Vec::from_iter(removed.filter_map(|line| line.split_whitespace().next()));
        assert_eq!(removed, [first.to_string()], "{listed}");
        cluster.storage[0].kill().unwrap();
        let config = cluster.folder("storage-0/storage.toml");
        let config = config.to_str().unwrap();
        let again = cluster.offline(&["storage", "--config", config, "--admit-disks"]);
        let message = format!("{:#}", again.unwrap_err());
        assert!(message.contains("was removed or replaced"), "{message}");
    });
    let client = client_of(&cluster, &cluster.gateway);
    all_before(&client).await;
    for number in 1..=written {
        let key = format!("meanwhile-{number}");
        support::check(&client, BUCKET, &key, content(300_000))
            .await
            .unwrap();
    }

    drop(client);
    block_in_place(|| {
        let keys = escrow(&cluster, "metadata-0");
        cluster
            .restore(&backup, ["--keys", keys.to_str().unwrap()])
            .unwrap();
        let counts = counts(&slots(&cluster));
        assert!(
            counts
                .iter()
                .all(|(disk, slots)| *disk != first || *slots == 0),
            "{counts:?}"
        );
    });
    all_before(&client_of(&cluster, &cluster.gateway)).await;
}
