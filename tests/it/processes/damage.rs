//! Metadata servers whose files are damaged while they are down.
//!
//! ```text
//! row store             rebuilt from snapshot and log, on one server and on all at once
//! row store, snapshot   the leader sends its snapshot; the log is intact and shows what this server has acknowledged
//! log                   the leader sends everything that this server may have acknowledged; a new log begins after it
//! key slot              the server refuses to start and says what to do: another server must replace it
//! ```

use super::metadata::client_of;
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use futures::StreamExt;
use futures::stream;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use strongroom_tests::{Content, Joined, Machines, wait_until};
use tokio::task::block_in_place;

const SOON: Duration = Duration::from_secs(60);
const BUCKET: &str = "damaged";
/// Short log files and frequent snapshots, so that the log is purged within seconds instead of days.
const MACHINES: Machines = Machines {
    apart: false,
    clocks: false,
    log_mib: None,
    keys: &[
        "log_file_mib = 1",
        "snapshot_after_mib = 1",
        "keep_entries = 100",
    ],
};
/// Number of parallel writes.
const TOGETHER: usize = 16;

fn object(number: u64) -> (String, Content) {
    (
        format!("object-{number:05}"),
        Content::new(number, 100 + number % 900),
    )
}

async fn write(client: &Client, numbers: std::ops::Range<u64>) {
    let puts = stream::iter(numbers).map(|number| async move {
        let (key, content) = object(number);
        support::put(client, BUCKET, &key, content).await.unwrap();
    });
    puts.buffer_unordered(TOGETHER).collect::<()>().await;
}

async fn check(client: &Client, numbers: std::ops::Range<u64>) {
    let reads = stream::iter(numbers).map(|number| async move {
        let (key, content) = object(number);
        support::check(client, BUCKET, &key, content).await.unwrap();
    });
    reads.buffer_unordered(TOGETHER).collect::<()>().await;
}

/// Writes until every server has a snapshot and has purged its log. Returns the number of objects.
async fn write_until_purged(cluster: &Joined, client: &Client) -> u64 {
    let purged = |at: usize| {
        let log = log(cluster, at);
        log.join("snapshot").exists() && !log.join("log-00000001").exists()
    };
    let mut written = 0;
    while !(0..cluster.metadata.len()).all(purged) {
        assert!(written < 20_000, "no log is purged");
        write(client, written..written + 200).await;
        written += 200;
    }
    written
}

fn log(cluster: &Joined, at: usize) -> PathBuf {
    cluster.folder(&format!("metadata-{at}")).join("log")
}

fn flip(path: &Path, at: u64) {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], at).unwrap();
}

/// Damage to a row store.
#[derive(Clone, Copy, Debug)]
enum Harm {
    Deleted,
    Truncated,
    Flipped,
}

const HARMS: [Harm; 3] = [Harm::Deleted, Harm::Truncated, Harm::Flipped];

fn harm(cluster: &Joined, at: usize, harm: Harm) {
    let cache = cluster.folder(&format!("metadata-{at}")).join("sled");
    let rows = cache.join("rows");
    let largest = || {
        let files = fs::read_dir(&rows)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let files = files.filter(|path| path.is_file());
        files
            .max_by_key(|path| fs::metadata(path).unwrap().len())
            .unwrap()
    };
    match harm {
        Harm::Deleted => fs::remove_dir_all(&cache).unwrap(),
        Harm::Truncated => {
            let file = OpenOptions::new().write(true).open(largest()).unwrap();
            file.set_len(file.metadata().unwrap().len() / 2).unwrap();
        }
        Harm::Flipped => {
            let largest = largest();
            let length = fs::metadata(&largest).unwrap().len();
            for at in (0..length).step_by(997) {
                flip(&largest, at);
            }
        }
    }
}

/// Waits until the leader reports that all servers are up to date.
fn caught_up(cluster: &Joined) {
    wait_until("all have caught up", SOON, || {
        let members = cluster.members().unwrap_or_default();
        let well = |one: &serde_json::Value| {
            one["behind"].as_u64() < Some(20) && one["silent_ms"].as_u64() < Some(2_000)
        };
        members.len() == cluster.metadata.len() && members.iter().all(well)
    });
}

/// A row store that was deleted, truncated or damaged is rebuilt from snapshot and log, on one server or on all at
/// once, although the beginning of the log was purged. If a server's snapshot is damaged as well, the leader sends its
/// own, and the server votes again.
/// Method: write until all logs were purged; stop, damage and start; read every object, at last with the recovered
/// server and only one other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_state_is_rebuilt() {
    let mut cluster = Joined::start_on("damage-state", MACHINES, 3, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let mut written = write_until_purged(&cluster, &client).await;
    block_in_place(|| {
        for (at, how) in HARMS.into_iter().enumerate() {
            cluster.metadata[at].1.stop().unwrap();
            harm(&cluster, at, how);
            cluster.metadata[at].1.start().unwrap();
            caught_up(&cluster);
        }
        // From here on, one server uses the other engine.
        cluster.metadata[1].1.stop().unwrap();
        let engine = "row_engine = 'lsm'";
        cluster.configure("metadata-1", "metadata", engine).unwrap();
        cluster.metadata[1].1.start().unwrap();
        wait_until("the leader knows each server's engine", SOON, || {
            let members = cluster.members().unwrap_or_default();
            let engines = members.iter().map(|one| &one["row_cache"]["engine"]);
            engines.eq(&["sled", "lsm", "sled"])
        });
    });
    check(&client, 0..written).await;
    write(&client, written..written + 50).await;
    written += 50;

    block_in_place(|| {
        for (_, server) in &mut cluster.metadata {
            server.kill().unwrap();
        }
        for (at, how) in HARMS.into_iter().enumerate() {
            harm(&cluster, (at + 1) % 3, how);
        }
        for (_, server) in &mut cluster.metadata {
            server.start().unwrap();
        }
        caught_up(&cluster);
    });
    let rebuilt = cluster
        .log_lines("is rebuilt from snapshot and log")
        .unwrap();
    assert!(rebuilt >= 6, "{rebuilt} caches were rebuilt");
    check(&client, 0..written).await;

    // One server has lost its row store and its snapshot, but has its log.
    let lost = block_in_place(|| {
        let lost = (cluster.leader().unwrap() + 1) % 3;
        cluster.metadata[lost].1.stop().unwrap();
        lost
    });
    write(&client, written..written + 50).await;
    written += 50;
    block_in_place(|| {
        harm(&cluster, lost, Harm::Deleted);
        let snapshot = log(&cluster, lost).join("snapshot");
        let length = fs::metadata(&snapshot).unwrap().len();
        flip(&snapshot, length / 2);
        cluster.metadata[lost].1.start().unwrap();
        caught_up(&cluster);
        assert_eq!(
            cluster
                .log_lines("this server's state came from a peer")
                .unwrap(),
            1
        );
        needs_the_vote_of(&mut cluster, lost);
    });
    write(&client, written..written + 50).await;
    check(&client, 0..written + 50).await;
}

/// Kills one of three servers, so that nothing can be committed without the recovered one.
fn needs_the_vote_of(cluster: &mut Joined, healed: usize) {
    let leader = cluster.leader().unwrap();
    let other = (0..3).find(|at| ![healed, leader].contains(at)).unwrap();
    cluster.metadata[other].1.kill().unwrap();
    wait_until("there is a leader", SOON, || cluster.leader().is_ok());
}

/// Whether a server refuses to start.
fn refuses(cluster: &mut Joined, at: usize) -> bool {
    let server = &mut cluster.metadata[at].1;
    let refused = server.start().is_err();
    server.kill().unwrap();
    refused
}

/// A server with a damaged log gets everything from the leader, begins a new log, and votes again.
/// Method: flip a bit in the middle of the leader's log. Then run only this server and one other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_log_is_healed() {
    let mut cluster = Joined::start("damage-log", 3, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    write(&client, 0..50).await;
    let damaged = block_in_place(|| {
        let damaged = cluster.leader().unwrap();
        cluster.metadata[damaged].1.kill().unwrap();
        flip(&log(&cluster, damaged).join("log-00000001"), 5 * 4096 + 100);
        damaged
    });
    write(&client, 50..100).await;
    block_in_place(|| {
        cluster.metadata[damaged].1.start().unwrap();
        caught_up(&cluster);
        assert_eq!(
            cluster.log_lines("this server's log begins anew").unwrap(),
            1
        );
        assert!(!log(&cluster, damaged).join("log-00000001").exists());
        needs_the_vote_of(&mut cluster, damaged);
    });
    write(&client, 100..150).await;
    check(&client, 0..150).await;
}

/// A server with a damaged key slot does not serve, and says what to do. After that, the cluster tolerates the loss of
/// another server again, and nothing is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_a_damaged_key_slot_is_replaced() {
    let mut cluster = Joined::start("damage-slot", 3, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    write(&client, 0..50).await;
    let damaged = block_in_place(|| {
        let damaged = cluster.leader().unwrap();
        cluster.metadata[damaged].1.stop().unwrap();
        let slot = cluster.folder(&format!("metadata-{damaged}")).join("slot");
        flip(&slot, 50);
        assert!(refuses(&mut cluster, damaged));
        let text = "restore it, or take this server out (metadata remove)";
        assert_eq!(cluster.log_lines(text).unwrap(), 1);
        damaged
    });
    write(&client, 50..100).await;
    block_in_place(|| {
        wait_until("there is a leader", SOON, || cluster.leader().is_ok());
        let gone = cluster.metadata[damaged].0.to_string();
        cluster.command(&["metadata", "remove", &gone]).unwrap();
        cluster.command(&["server", "rm", &gone]).unwrap();
        let new = cluster.join_metadata().unwrap();
        cluster
            .command(&["metadata", "add", &new.to_string()])
            .unwrap();
        // The old server stays refused. The others do not need it.
        assert!(refuses(&mut cluster, damaged));
        let leader = cluster.leader().unwrap();
        cluster.metadata[leader].1.kill().unwrap();
        wait_until("there is a leader", SOON, || cluster.leader().is_ok());
    });
    write(&client, 100..150).await;
    check(&client, 0..150).await;
}
