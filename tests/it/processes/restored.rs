//! All metadata servers are lost, and the cluster is restored from a backup.

use super::metadata::client_of;
use super::restored_closings::Closings;
use super::{SOON, content};
use crate::support::{self, MIB, Refusal, make_bucket};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use strongroom_tests::{Content, Joined, wait_until};

const BUCKET: &str = "restored";

/// The files of a metadata server that a restore needs in addition to the backup. Every metadata server has them.
pub(super) fn escrow(cluster: &Joined, server: &str) -> PathBuf {
    let keys = cluster.folder("escrow");
    fs::create_dir(&keys).unwrap();
    for name in ["ca.pem", "root.key", "slot", "metadata.toml"] {
        // This also copies the permissions.
        fs::copy(cluster.folder(server).join(name), keys.join(name)).unwrap();
    }
    keys
}

/// Makes a backup, and moves it out of the server's folder.
pub(super) fn back_up(cluster: &Joined, name: &str) -> PathBuf {
    let written = cluster.command(&["metadata", "backup", name, "--json"]);
    let written: Value = serde_json::from_slice(&written.unwrap().stdout).unwrap();
    let again = cluster.attempt(&["metadata", "backup", name]).unwrap();
    assert!(!again.status.success(), "it would be written over");
    let backup = cluster.folder(name);
    fs::rename(written["folder"].as_str().unwrap(), &backup).unwrap();
    backup
}

/// Waits until a recoding has ended, and its old shards are kept for a backup that `is_meant`.
pub(super) fn until_kept_for(cluster: &Joined, is_meant: impl Fn(&Value) -> bool) {
    wait_until("old shards are kept for the backup", SOON, || {
        let status = cluster.command(&["recode", "status", "--json"]).unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        let (recoding, summary) = (&status["recodings"][0], &status["summary"]);
        assert_eq!(recoding["failed"]["blobs"], 0, "{status}");
        recoding["has_ended"] == true
            && summary["kept_for"]
                .as_array()
                .unwrap()
                .iter()
                .any(&is_meant)
    });
}

/// After a restore, everything in the backup can be read, also objects that were recoded, deleted or replaced since,
/// because the disks still have them. Later objects are gone, but their space is freed only after an operator agrees. The cluster
/// accepts new objects and grows to three metadata servers again, whose rows are equal. What was closed after the backup
/// stays closed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_goes_on_from_a_backup() {
    let mut cluster = Joined::start("joined-restored", 3, 2, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let put = async |key: &str, content: Content| support::put(&client, BUCKET, key, content).await;
    put("row", content(700)).await.unwrap();
    put("shards", content(5 * MIB)).await.unwrap();
    put("recoded", content(6 * MIB)).await.unwrap();

    let closings = Closings::open(&cluster).await;
    let backup = back_up(&cluster, "monday");
    // These files do not have the audit on yet.
    let keys = escrow(&cluster, "metadata-1");

    // The cluster keeps old shards only for the backups that it has.
    cluster.command(&["metadata", "backup", "kept"]).unwrap();
    cluster
        .command(&["recode", "start", BUCKET, "--profile", "1+1"])
        .unwrap();
    put("late", content(3 * MIB)).await.unwrap();
    put("shards", content(2 * MIB)).await.unwrap();
    client
        .delete_object()
        .bucket(BUCKET)
        .key("row")
        .send()
        .await
        .unwrap();
    drop(client);
    closings.close(&mut cluster).await;

    tokio::task::block_in_place(|| {
        until_kept_for(&cluster, |backup| backup["name"] == "kept");
        cluster
            .restore(&backup, ["--keys", keys.to_str().unwrap()])
            .unwrap();
        wait_until("the storage servers are back", SOON, || {
            let disks = cluster.command(&["disk", "ls", "--json"]);
            let disks = disks.map(|disks| String::from_utf8_lossy(&disks.stdout).into_owned());
            disks.is_ok_and(|disks| disks.matches("\"Serving\"").count() == 3)
        });
    });
    closings.check(&cluster).await;
    let client = client_of(&cluster, &cluster.gateway);
    support::check(&client, BUCKET, "row", content(700))
        .await
        .unwrap();
    support::check(&client, BUCKET, "shards", content(5 * MIB))
        .await
        .unwrap();
    support::check(&client, BUCKET, "recoded", content(6 * MIB))
        .await
        .unwrap();
    let late = support::check(&client, BUCKET, "late", content(3 * MIB)).await;
    assert!(late.is_err(), "it came after the backup");
    let new: Result<_, Refusal> = support::put(&client, BUCKET, "new", content(4 * MIB)).await;
    new.unwrap();
    support::check(&client, BUCKET, "new", content(4 * MIB))
        .await
        .unwrap();

    tokio::task::block_in_place(|| {
        let held = |cluster: &Joined| {
            let status = cluster.command(&["metadata", "status"]).unwrap();
            String::from_utf8_lossy(&status.stderr).contains("deletions are held")
        };
        assert!(held(&cluster));
        cluster.command(&["metadata", "release"]).unwrap();
        assert!(!held(&cluster));

        for _ in 0..2 {
            let joined = cluster.join_metadata().unwrap().to_string();
            cluster.command(&["metadata", "add", &joined]).unwrap();
        }
        let audit = cluster.command(&["metadata", "audit", "--json"]).unwrap();
        let audit: Value = serde_json::from_slice(&audit.stdout).unwrap();
        let servers = audit["servers"].as_array().unwrap();
        assert_eq!(servers.len(), 3, "{audit}");
        assert!(
            servers.iter().all(|server| server["finding"] == "Equal"),
            "{audit}"
        );
        // The restored server is usually still the leader. If not, another one has this metric.
        if cluster.leader().unwrap() == 0 {
            let equal = cluster.metadata_metric(0, "strongroom_metadata_rows_equal");
            assert_eq!(equal.unwrap(), 3.0);
        }
        let level = cluster.command(&["metadata", "level", "--json"]).unwrap();
        let level: Value = serde_json::from_slice(&level.stdout).unwrap();
        let known = level["known"].as_object().unwrap();
        assert!(
            known.values().all(|known| *known == level["level"]),
            "{level}"
        );
    });
    support::check(&client, BUCKET, "new", content(4 * MIB))
        .await
        .unwrap();
}
