//! Clusters with a process for each role: metadata servers, storage servers and gateways.

mod audit;
mod audit_archive;
mod backups;
mod bench;
mod clock;
mod commands;
mod cut;
mod damage;
mod defaults;
mod deployed;
mod disaster;
mod disk_classes;
mod endpoints;
mod face;
mod failover;
mod from_disks;
mod full;
mod hall;
mod healing;
mod history;
mod jobs;
mod kept_keys;
mod labels;
mod linear;
mod lost;
pub(crate) mod metadata;
mod moves;
mod near;
mod production;
mod providers;
mod removal;
mod restored;
mod restored_closings;
mod rolling;
mod root_key;
mod scrub;
mod split;
mod traces;
mod trouble;
mod upgrade;
mod verdict;
mod week;
mod wire;

use crate::sizes::boundaries;
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_smithy_http_client::Builder;
use std::fs;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;
use strongroom_tests::{Content, Processes, wait_until};

const SOON: Duration = Duration::from_secs(90);

/// Whether `status --json` has found that everything serves. Its exit code also counts warnings.
fn says_whole(status: &std::process::Output) -> bool {
    serde_json::from_slice::<serde_json::Value>(&status.stdout).is_ok_and(|it| it["whole"] == true)
}

fn client(cluster: &Processes) -> Client {
    let keys = cluster.credentials().unwrap();
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let connector = Builder::new().build_http();
    support::client_at(url, connector, &keys.access_key, &keys.secret_key)
}

fn content(length: u64) -> Content {
    Content::new(length, length)
}

async fn check_all(client: &Client, lengths: &[u64]) {
    for length in lengths {
        let key = format!("object-{length}");
        support::check(client, "processes", &key, content(*length))
            .await
            .unwrap();
    }
}

/// Objects of every size can be written and read through a gateway, also after one storage server was killed. When it
/// is back, its missing shards are repaired.
/// Method: 2+1 on three storage servers with one disk each, so every object has a shard on each.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_survives_the_loss_of_a_storage_server() {
    let mut cluster = Processes::start("processes", 2, 1).unwrap();
    let client = client(&cluster);
    make_bucket(&client, "processes").await;
    let lengths = boundaries();
    for length in &lengths {
        let key = format!("object-{length}");
        let put = support::put(&client, "processes", &key, content(*length)).await;
        put.unwrap();
    }
    check_all(&client, &lengths).await;
    assert_eq!(cluster.serving().unwrap(), 3);

    tokio::task::block_in_place(|| {
        cluster.storage[1].kill().unwrap();
        wait_until("the gateway notices", SOON, || {
            cluster.serving().unwrap() == 2
        });
    });
    check_all(&client, &lengths).await;
    // A small object is in the metadata. A large one is coded for the other two disks.
    for (key, length) in [("inline", 100), ("large", 3 * MIB)] {
        let put = support::put(&client, "processes", key, content(length)).await;
        put.unwrap();
    }

    tokio::task::block_in_place(|| {
        cluster.start_storage(1).unwrap();
        wait_until("it is back", SOON, || cluster.serving().unwrap() == 3);
    });
    // The disk loses all data, and an empty one replaces it.
    let lost = tokio::task::block_in_place(|| {
        let lost = cluster.disks_of(1).unwrap();
        cluster.storage[1].stop().unwrap();
        fs::remove_dir_all(cluster.disk(1)).unwrap();
        cluster.start_storage(1).unwrap();
        assert_eq!(cluster.serving().unwrap(), 2);
        lost[0]
    });
    tokio::task::block_in_place(|| {
        let id = lost.to_string();
        let replaced = cluster.storage_command(1, &["disk", "replace", &id]);
        replaced.unwrap();
        wait_until("its shards are repaired", SOON, || {
            cluster.serving().unwrap() == 3 && cluster.missing().unwrap() == 0
        });
        let found = cluster.storage_command(1, &["check", "--deep"]);
        found.unwrap();
        cluster.storage[0].kill().unwrap();
    });
    // Now the repaired shards are needed.
    check_all(&client, &lengths).await;
    support::check(&client, "processes", "large", content(3 * MIB))
        .await
        .unwrap();
}

/// A server with the certificate of another cluster gets nothing, even if it trusts this cluster. The same holds for a
/// storage server that claims to be a gateway.
/// Method: a gateway with the right configuration but the wrong certificate never becomes ready. One with the right
/// certificate does.
#[test]
fn a_foreign_certificate_opens_nothing() {
    let cluster = Processes::start("processes-foreign", 1, 1).unwrap();
    let other = Processes::start("processes-other", 1, 1).unwrap();
    let theirs = other.certificate("gateway", 50).unwrap();
    let mut foreign = cluster.further_gateway("foreign", &theirs).unwrap();
    let lines = foreign.spawn().unwrap();
    let ours = cluster
        .certificate("gateway", cluster.add_node().unwrap())
        .unwrap();
    let mut right = cluster.further_gateway("right", &ours).unwrap();
    right.start().unwrap();
    let early = lines.recv_timeout(Duration::from_secs(3));
    assert_eq!(early, Err(RecvTimeoutError::Timeout), "it says nothing");
    foreign.kill().unwrap();

    let posing = cluster.certificate("storage", 60).unwrap();
    let mut posing = cluster.further_gateway("posing", &posing).unwrap();
    let lines = posing.spawn().unwrap();
    let ended = lines.recv_timeout(SOON);
    assert_eq!(ended, Err(RecvTimeoutError::Disconnected), "it ends");
}
