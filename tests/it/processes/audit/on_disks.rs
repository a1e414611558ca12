//! The trails on the data disks.

use super::{AUDITED, BUCKET, report, verify};
use crate::processes::metadata::client_of;
use crate::processes::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_sdk_s3::operation::RequestId;
use messages::disk_copy::{CURRENT_WITHIN_MS, TrailPartName};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use strongroom_tests::{Joined, Mount, wait_until};
use tokio::task::block_in_place;

/// Each takes a block of the trail, so they fill more than one file of 1 MiB.
const MANY_READS: usize = 300;

/// Reads an object so many times, and returns the ids of the requests.
async fn read(client: &Client, count: usize) -> BTreeSet<String> {
    let mut ids = BTreeSet::new();
    for _ in 0..count {
        let read = client.get_object().bucket(BUCKET).key("small").send().await;
        ids.insert(read.unwrap().request_id().unwrap().to_owned());
    }
    ids
}

async fn client_with_object(cluster: &Joined) -> Client {
    let client = client_of(cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let put = support::put(&client, BUCKET, "small", content(100)).await;
    put.unwrap();
    client
}

fn assert_names(rows: &[Value], ids: &BTreeSet<String>) {
    let named = rows.iter().filter_map(|row| row["request"].as_str());
    let missing = ids - &named.map(str::to_owned).collect();
    assert!(missing.is_empty(), "{} of {}", missing.len(), ids.len());
}

fn disk(cluster: &Joined, server: usize) -> PathBuf {
    cluster.folder(&format!("storage-{server}")).join("disk")
}

/// The parts of trails on the disks of these storage servers.
pub(super) fn parts(
    cluster: &Joined,
    servers: std::ops::Range<usize>,
) -> Vec<(TrailPartName, PathBuf)> {
    let entries = servers.flat_map(|server| fs::read_dir(disk(cluster, server)).unwrap());
    let paths = entries.map(|entry| entry.unwrap().path());
    let named = |path: PathBuf| Some((path.file_name()?.to_str()?.parse().ok()?, path));
    paths.filter_map(named).collect()
}

/// Waits until the disks have every record that the only metadata server has now.
pub(super) fn await_copy(cluster: &Joined) {
    let verified = cluster.command(&["audit", "verify", "--json"]).unwrap();
    let verified: Value = serde_json::from_slice(&verified.stdout).unwrap();
    let end = |(name, _): (TrailPartName, _)| {
        let (_, end) = name.file.strip_prefix("server-1/tail-")?.rsplit_once('-')?;
        u64::from_str_radix(end, 16).ok()
    };
    wait_until("the disks have the last record", SOON, || {
        let ends = parts(cluster, 0..cluster.storage.len()).into_iter();
        ends.filter_map(end).max() >= verified[0]["records"].as_u64()
    });
}

/// Every read that is ten seconds old outlives the server that has recorded it, before and after that server is revoked.
/// The revocation brings a new key for later trails.
/// Method: read through three metadata servers, and lose the one with most records, with its folder.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_server_loses_no_record() {
    let mut cluster = Joined::start_on("audit-lost-server", AUDITED, 3, 1, 1).unwrap();
    let client = client_with_object(&cluster).await;
    let ids = read(&client, 2 * MANY_READS).await;
    tokio::time::sleep(Duration::from_millis(CURRENT_WITHIN_MS)).await;
    block_in_place(|| {
        let rows = report(&cluster, &["--object", "corpus/small"]);
        let recorded_by = |id: u64| rows.iter().filter(|row| row["server"] == id).count();
        let busiest = (0..3).max_by_key(|at| recorded_by(cluster.metadata[*at].0));
        let busiest = busiest.unwrap();
        let (lost, mut server) = cluster.metadata.remove(busiest);
        server.kill().unwrap();
        fs::remove_dir_all(cluster.folder(&format!("metadata-{busiest}/audit"))).unwrap();

        let arguments = ["audit", "report", "--json", "--full"];
        let mut silent = None;
        wait_until("the others report", SOON, || {
            let output = cluster.attempt(&arguments).unwrap();
            let rows = serde_json::from_slice::<Vec<Value>>(&output.stdout);
            silent = rows.ok().zip(output.status.code());
            silent.is_some()
        });
        let (rows, code) = silent.unwrap();
        assert_names(&rows, &ids);
        assert_eq!(code, 1, "its last seconds are not known");

        let revoke = ["server", "revoke", &lost.to_string()];
        cluster.command(&revoke).unwrap();
        for further in [&[][..], &["--full"]] {
            let arguments = [&["--object", "corpus/small"], further].concat();
            assert_names(&report(&cluster, &arguments), &ids);
        }
        let (code, text) = verify(&cluster);
        assert!(code == Some(0) && !text.contains("NOT WHOLE"), "{text}");
        wait_until("later records have the next key", SOON, || {
            verify(&cluster);
            parts(&cluster, 0..2).iter().any(|(name, _)| name.ring == 2)
        });
    });
}

/// Finished files leave the server's volume. They stay readable when a replica is damaged, and when all disks that had
/// them are drained and removed. A trail whose file is lost is not called whole.
/// Method: 1+1 on two disks, then on two others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_files_live_on_the_disks() {
    let mut cluster = Joined::start_on("audit-finished-files", AUDITED, 1, 1, 1).unwrap();
    let client = client_with_object(&cluster).await;
    let ids = read(&client, 2 * MANY_READS).await;
    block_in_place(|| {
        let folder = cluster.folder("metadata-0").join("audit");
        wait_until("only the open file is left", SOON, || {
            fs::read_dir(&folder).unwrap().count() == 1
        });
        let finished = |cluster: &Joined, servers| {
            let mut parts = parts(cluster, servers);
            parts.retain(|(name, _)| name.file == "server-1/trail-00000002");
            parts
        };
        let (_, first) = finished(&cluster, 0..1).remove(0);
        let mut damaged = fs::read(&first).unwrap();
        damaged[100] ^= 1;
        fs::write(&first, damaged).unwrap();
        assert_names(&report(&cluster, &["--object", "corpus/small"]), &ids);

        let status = cluster.attempt(&["status", "--json"]).unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        let old = status["disks"].as_array().unwrap().iter();
        let old = Vec::from_iter(old.map(|disk| disk["disk"].to_string()));
        for _ in 0..2 {
            cluster.join_storage().unwrap();
        }
        for action in ["drain", "remove"] {
            for disk in &old {
                wait_until(action, 2 * SOON, || {
                    let done = cluster.attempt(&["disk", action, disk]).unwrap();
                    done.status.success()
                });
            }
        }
        for server in &mut cluster.storage[..2] {
            server.kill().unwrap();
        }
        assert_names(&report(&cluster, &["--object", "corpus/small"]), &ids);
        assert_eq!(verify(&cluster).0, Some(0));

        let replicas = finished(&cluster, 2..4);
        assert_eq!(replicas.len(), 2);
        for (_, path) in replicas {
            fs::remove_file(path).unwrap();
        }
        let (code, text) = verify(&cluster);
        assert!(
            code == Some(1) && text.contains("records are missing"),
            "{text}"
        );
    });
}

/// Disks that take no more objects still take the trail. If they take nothing, reads go on, the trail waits on its
/// server, and the status says so. It follows once there is room.
/// Method: two small file systems, filled first with objects and then with a foreign file.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_stop_no_read_and_lose_no_record() {
    let mut cluster = Joined::start_on("audit-full-disks", AUDITED, 1, 1, 1).unwrap();
    let mounts = block_in_place(|| {
        [0, 1].map(|at| {
            cluster.storage[at].stop().unwrap();
            let mount = Mount::over(&disk(&cluster, at), 160 * MIB).unwrap();
            cluster.storage[at].start().unwrap();
            mount
        })
    });
    let client = client_with_object(&cluster).await;
    let mut stored = 0;
    while (support::put(&client, BUCKET, &format!("{stored}"), content(MIB)).await).is_ok() {
        stored += 1;
    }
    assert!(stored > 50, "{stored}");
    let mut ids = read(&client, 5).await;
    block_in_place(|| {
        await_copy(&cluster);
        mounts.iter().for_each(|mount| mount.fill().unwrap());
    });
    ids.extend(read(&client, MANY_READS).await);
    block_in_place(|| {
        wait_until("the status says that the trail waits", 2 * SOON, || {
            let status = cluster.attempt(&["status"]).unwrap().stdout;
            String::from_utf8_lossy(&status).contains("\"copy of the audit\" has failed")
        });
        let jobs = String::from_utf8(cluster.attempt(&["jobs"]).unwrap().stdout).unwrap();
        assert!(jobs.contains("it is full"), "{jobs}");
        assert_names(&report(&cluster, &["--object", "corpus/small"]), &ids);
        mounts.iter().for_each(|mount| mount.relieve().unwrap());
        await_copy(&cluster);
        let (code, text) = verify(&cluster);
        assert_eq!(code, Some(0), "{text}");
        for (server, mount) in cluster.storage.iter_mut().zip(mounts) {
            server.kill().unwrap();
            mount.unmount().unwrap();
        }
    });
}
