//! Backups of the metadata by schedule.

use super::metadata::client_of;
use super::restored::until_kept_for;
use super::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use strongroom_tests::{Joined, place, wait_until};

const BUCKET: &str = "backups";
const PREFIX: &str = "site-1/";

/// The copies that are whole.
async fn copies(client: &Client) -> BTreeSet<String> {
    let listed = support::list(client, BUCKET, PREFIX).await.unwrap();
    let keys = listed.contents().iter().filter_map(|object| object.key());
    let names = keys.filter_map(|key| key.strip_prefix(PREFIX)?.strip_suffix("/about"));
    names.map(str::to_owned).collect()
}

/// Waits until there is one copy, and another one than `not`.
async fn one_copy(client: &Client, not: &BTreeSet<String>) -> BTreeSet<String> {
    let began = Instant::now();
    loop {
        let found = copies(client).await;
        if found.len() == 1 && found != *not {
            return found;
        }
        assert!(began.elapsed() < SOON, "{found:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// A metadata server writes a backup when there is none that is new enough, copies it to S3, and keeps as many as it
/// should. A rehearsal opens all objects in it while the cluster runs. An operator's backup is copied, too, and
/// can be rehearsed from there. The old shards of recoded objects are kept for the copies.
/// Method: the cluster itself is the S3 endpoint, and one backup stays.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_made_by_schedule() {
    let mut cluster = Joined::start("joined-backups", 1, 2, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    for (key, length) in [("row", 700), ("shards", 3 * MIB)] {
        let put = support::put(&client, BUCKET, key, content(length)).await;
        put.unwrap();
    }
    let keys = cluster.credentials().unwrap();
    let endpoint = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let variables = [
        ("STRONGROOM_TEST_BACKUPS", "1"),
        ("STRONGROOM_BACKUP_KEEP", "1"),
        ("STRONGROOM_BACKUP_S3", "s3://backups/site-1"),
        ("AWS_ENDPOINT_URL", &endpoint),
        ("AWS_ACCESS_KEY_ID", &keys.access_key),
        ("AWS_SECRET_ACCESS_KEY", &keys.secret_key),
    ];
    tokio::task::block_in_place(|| {
        let (_, server) = &mut cluster.metadata[0];
        for (name, value) in variables {
            server.set(name, value);
        }
        server.stop().unwrap();
        server.start().unwrap();
    });
    let first = one_copy(&client, &BTreeSet::new()).await;

    let home = cluster.folder("metadata-0");
    let home = home.to_str().unwrap();
    let rehearsed = cluster.offline(&["metadata", "rehearse", "--data", home, "--json"]);
    let rehearsed: Value = serde_json::from_slice(&rehearsed.unwrap().stdout).unwrap();
    assert_eq!(rehearsed["damaged"], 0);
    assert!(rehearsed["objects"].as_u64() >= Some(2), "{rehearsed}");
    let mistyped = ["metadata", "rehearse", "--data", home, "--cluster", "typo"];
    let unchecked = place::output(&place::program().unwrap(), &mistyped).unwrap();
    assert_eq!(unchecked.status.code(), Some(3), "{unchecked:?}");

    let backups = cluster.folder("metadata-0").join("backups");
    fs::remove_dir_all(&backups).unwrap();
    one_copy(&client, &first).await;
    wait_until("one backup stays", SOON, || {
        fs::read_dir(&backups).is_ok_and(|left| left.count() == 1)
    });

    // The folder counts as away until an operator says that it was removed on purpose.
    let status = cluster.command(&["recovery", "status"]).unwrap();
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(status.contains("is away, or was replaced"), "{status}");
    fs::write(backups.join(".strongroom-backups"), "").unwrap();

    // A backup of an operator, with a file that goes in parts.
    cluster.command(&["metadata", "backup", "monday"]).unwrap();
    cluster
        .command(&["recode", "start", BUCKET, "--profile", "1+1"])
        .unwrap();
    let (large, unfinished) = (content(65 * MIB), backups.join(".tuesday"));
    fs::rename(backups.join("monday"), &unfinished).unwrap();
    fs::write(unfinished.join("large"), large.all()).unwrap();
    fs::rename(unfinished, backups.join("tuesday")).unwrap();
    let began = Instant::now();
    let name = loop {
        let mut found = copies(&client).await.into_iter();
        if let Some(name) = found.find(|name| name.starts_with("tuesday.entry-")) {
            break name;
        }
        assert!(began.elapsed() < SOON, "it is not copied");
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    let key = format!("{PREFIX}{name}/large");
    support::check(&client, BUCKET, &key, large).await.unwrap();
    let copy = format!("s3://{BUCKET}/{PREFIX}{name}");
    let mut rehearse = Command::new(place::program().unwrap());
    rehearse.args(["metadata", "rehearse", "--data", home, "--backup", &copy]);
    let rehearsed = rehearse.envs(variables).output().unwrap();
    assert!(rehearsed.status.success(), "{rehearsed:?}");
    until_kept_for(&cluster, |backup| backup["server"].is_null());
}

/// What a command prints as JSON. Null while no leader answers.
fn answer(cluster: &Joined, arguments: &[&str]) -> Value {
    let output = cluster.attempt(&[arguments, &["--json"]].concat()).unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Gives all metadata servers one folder of backups, a quick schedule, and a reclaim delay of a second.
fn hurry(cluster: &mut Joined, backups: &Path) {
    let second = cluster.operator_made_in(&cluster.folder("metadata-0"));
    let set = ["settings", "set", "reclaim_after_seconds", "1"];
    cluster.command(&set).unwrap();
    let second = second.unwrap();
    let again = [&set[..], &["--cluster", &second]].concat();
    cluster.offline(&again).unwrap();
    for (_, server) in &mut cluster.metadata {
        server.set("STRONGROOM_TEST_BACKUPS", "1");
        server.set("STRONGROOM_BACKUPS", backups.to_str().unwrap());
        server.stop().unwrap();
        server.start().unwrap();
    }
}

/// A restore from the newest scheduled backup brings back deleted and replaced objects after the reclaim delay, also if
/// the leader has changed since the backup. An object from after the backup is not held.
/// Method: a new recovery key makes a scheduled backup due.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_backup_undoes_deletions_after_the_reclaim_delay() {
    let mut cluster = Joined::start("joined-held", 3, 2, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let put = async |key: &str, length: u64| {
        let put = support::put(&client, BUCKET, key, content(length)).await;
        put.unwrap();
    };
    let objects = [("deleted", MIB), ("replaced", 2 * MIB)];
    for (key, length) in objects {
        put(key, length).await;
    }
    let (backups, key) = (cluster.folder("backups"), cluster.folder("new.key"));
    let key = key.to_str().unwrap();
    let name = tokio::task::block_in_place(|| {
        hurry(&mut cluster, &backups);
        wait_until("a server leads", SOON, || cluster.leader().is_ok());
        let made = answer(&cluster, &["recovery", "new-key", "--out", key]);
        assert!(made["recovery_key"].is_string(), "{made}");
        let mut name = Value::Null;
        wait_until("a backup for the new key holds", SOON, || {
            let status = answer(&cluster, &["recovery", "status"]);
            let newest = &status["backups"]["newest"];
            name = status["backup_hold"]["backup"]["name"].clone();
            newest["recovery_key"] == made["recovery_key"] && newest["name"] == name
        });
        let (other, _) = cluster.metadata[(cluster.leader().unwrap() + 1) % 3];
        let transfer = ["metadata", "transfer", &other.to_string()];
        cluster.command(&transfer).unwrap();
        name.as_str().unwrap().to_owned()
    });

    put("replaced", 100_000).await;
    for key in ["replaced", "deleted"] {
        support::delete(&client, BUCKET, key).await.unwrap();
    }
    tokio::task::block_in_place(|| {
        wait_until("all that is not held has left the disks", SOON, || {
            let health = &answer(&cluster, &["status"])["health"];
            let hold = &answer(&cluster, &["recovery", "status"])["backup_hold"];
            // At 2+1.
            hold["bytes"] == 3 * MIB * 3 / 2 && health["waiting"] == 0 && health["deletes"] == 0
        });
        let status = cluster.command(&["recovery", "status"]).unwrap();
        let status = String::from_utf8_lossy(&status.stdout);
        assert!(
            status.contains(&format!("of deleted data, for {name} on ")),
            "{status}"
        );
        let restored = cluster.restore(&backups.join(name), ["--recovery-key", key]);
        restored.unwrap();
        wait_until("the storage servers are back", SOON, || {
            let disks = answer(&cluster, &["disk", "ls"]).to_string();
            disks.matches("\"Serving\"").count() == 3
        });
    });
    let client = client_of(&cluster, &cluster.gateway);
    for (key, length) in objects {
        let read = support::check(&client, BUCKET, key, content(length)).await;
        read.unwrap();
    }
}
