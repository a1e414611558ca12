//! A cluster of the previous release is upgraded to this build, one server after the other. `cargo xtask upgrade` builds
//! the earlier program and runs this test.

mod dev_folders;

use super::kept_keys::rehearse;
use super::metadata::{Busy, client_of};
use super::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use strongroom_tests::roles::Server;
use strongroom_tests::{Joined, place, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "upgraded";

/// The cluster's feature level, and the highest level that one of its servers knows.
fn levels(cluster: &Joined) -> (u64, u64) {
    let output = cluster.attempt(&["metadata", "level", "--json"]).unwrap();
    let output: Value = serde_json::from_slice(&output.stdout).unwrap();
    let known = output["known"].as_object().unwrap().values();
    let highest = known.filter_map(Value::as_u64).max().unwrap();
    (output["level"].as_u64().unwrap(), highest)
}

fn refused(cluster: &Joined, arguments: &[&str], why: &str) {
    let refused = cluster.attempt(arguments).unwrap();
    let message = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        !refused.status.success() && message.contains(why),
        "{message}"
    );
}

/// Whether everything serves. The exit code of `status` also counts mere warnings.
fn is_whole(cluster: &Joined) -> bool {
    let status = cluster.attempt(&["status", "--json"]).unwrap();
    serde_json::from_slice::<Value>(&status.stdout).is_ok_and(|status| status["whole"] == true)
}

/// Lists the bucket with one object a page, from the gateways in turn.
async fn list_in_turns(clients: [&Client; 2]) -> usize {
    let (mut token, mut pages) = (None, 0);
    loop {
        let page = clients[pages % 2]
            .list_objects_v2()
            .bucket(BUCKET)
            .max_keys(1);
        let page = page.set_continuation_token(token).send().await.unwrap();
        (token, pages) = (page.next_continuation_token, pages + 1);
        if token.is_none() {
            return pages;
        }
    }
}

/// Makes a backup, and moves it to the others.
fn back_up(cluster: &Joined, name: &str) -> PathBuf {
    let written = cluster
        .attempt(&["metadata", "backup", name, "--json"])
        .unwrap();
    let written: Value = serde_json::from_slice(&written.stdout).unwrap();
    let (all, backup) = (
        cluster.folder("backups"),
        cluster.folder("backups").join(name),
    );
    fs::create_dir_all(all).unwrap();
    fs::rename(written["folder"].as_str().unwrap(), &backup).unwrap();
    backup
}

/// Waits until the copy on the disks has all that was acknowledged so far.
fn await_disk_copy(cluster: &Joined) {
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis();
    wait_until("the copy on the disks goes on", SOON, || {
        let status = cluster.attempt(&["recovery", "status", "--json"]).unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
        let complete_at = status["disk_copy"]["on"]["complete_at"].as_u64();
        complete_at.is_some_and(|at| u128::from(at) >= now)
    });
}

/// Restarts a server with another program.
fn upgrade(server: &mut Server, program: &Path) {
    server.stop().unwrap();
    server.becomes(program);
    server.start().unwrap();
}

/// Servers of two builds work as one cluster. All servers are upgraded one after the other, and a metadata server goes
/// back to the earlier build and forward again, without a failed request. The feature level is not raised until every
/// server knows it. Then the rows of all servers are equal.
/// A recovery key opens the backup that the earlier build has written. A copy on the disks that it has begun goes on.
/// Both builds write and read even shards, and continue the audit trails.
/// Method: clients that never retry write, read, compare and list all the time, through a gateway of each build. The
/// client of the earlier gateway ends before that is restarted, as if a load balancer had moved it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_of_two_builds_work_as_one_cluster() {
    let (older, newer) = (place::older().unwrap(), place::program().unwrap());
    let mut cluster = Joined::start_older("joined-upgrade", 3, 4, 2).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    support::put(&client, BUCKET, "large", content(5 * MIB))
        .await
        .unwrap();
    support::put(&client, BUCKET, "small", content(110_000))
        .await
        .unwrap();
    let recode = |cut| ["recode", "start", BUCKET, "--cut", cut, "--wait"];
    block_in_place(|| cluster.command(&recode("even"))).unwrap();
    let old_backup = back_up(&cluster, "old");
    let key = cluster.first_recovery_key().display().to_string();
    let busy = Busy::start(&client, BUCKET, "upgrade");
    block_in_place(|| {
        busy.after(20);
        await_disk_copy(&cluster);
        cluster.commands_become(&newer);
        assert!(is_whole(&cluster));
        let checked = cluster.attempt(&["policy", "check"]).unwrap();
        assert!(checked.stdout.ends_with(b"findings: 0\n"), "{checked:?}");
        let steps = [
            (0, &newer),
            (1, &newer),
            (0, &older),
            (0, &newer),
            (2, &newer),
        ];
        for (at, program) in steps {
            let (level, highest) = levels(&cluster);
            if level < highest {
                let raise = ["metadata", "raise", &highest.to_string()];
                refused(&cluster, &raise, "");
            }
            cluster.restart_as(at, program).unwrap();
            busy.after(20);
            await_disk_copy(&cluster);
        }
    });

    let further = block_in_place(|| cluster.further_gateway()).unwrap();
    let further_client = client_of(&cluster, &further);
    let further_busy = Busy::start(&further_client, BUCKET, "further");
    block_in_place(|| {
        for at in 0..cluster.storage.len() {
            upgrade(&mut cluster.storage[at], &newer);
            // As `strongroom upgrade` does.
            wait_until("all disks serve", SOON, || is_whole(&cluster));
            busy.after(20);
            further_busy.after(20);
        }
    });
    assert!(list_in_turns([&client, &further_client]).await > 10);
    let rounds = busy.end().await;
    let busy = further_busy;

    block_in_place(|| {
        upgrade(&mut cluster.gateway, &newer);
        cluster.find_gateway().unwrap();
        let (_, highest) = levels(&cluster);
        refused(
            &cluster,
            &["metadata", "raise", "99"],
            "knows no level above",
        );
        cluster.command(&["metadata", "raise"]).unwrap();
        assert_eq!(levels(&cluster), (highest, highest));
        cluster.command(&recode("segments")).unwrap();
        wait_until("the rows are compared", SOON, || {
            let audit = cluster.attempt(&["metadata", "audit", "--json"]).unwrap();
            audit.status.success()
                && String::from_utf8_lossy(&audit.stdout)
                    .matches("Equal")
                    .count()
                    == 3
        });
        // The trails have records of both builds, and so has their copy on the disks.
        cluster.command(&["audit", "verify"]).unwrap();
        await_disk_copy(&cluster);
        for backup in [back_up(&cluster, "new"), old_backup] {
            rehearse(&cluster, &backup, ["--recovery-key", &key]).unwrap();
        }
        busy.after(20);
    });
    let rounds = rounds + busy.end().await;
    eprintln!("a rolling upgrade: {rounds} rounds of three requests");

    let client = client_of(&cluster, &cluster.gateway);
    support::check(&client, BUCKET, "large", content(5 * MIB))
        .await
        .unwrap();
    support::check(&client, BUCKET, "small", content(110_000))
        .await
        .unwrap();
    support::put(&client, BUCKET, "new", content(5 * MIB))
        .await
        .unwrap();
    support::check(&client, BUCKET, "new", content(5 * MIB))
        .await
        .unwrap();
}
