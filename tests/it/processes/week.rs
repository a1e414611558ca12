//! An operator's tasks of a week on one cluster. Each task begins where the previous one has ended, and every object is
//! read after it.

use super::metadata::client_of;
use super::restored::{back_up, escrow};
use super::{SOON, content};
use crate::support::{self, make_bucket};
use serde_json::Value;
use std::fs;
use std::path::Path;
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "week";
/// An object in the metadata, one with shards of less than a block, and one with several chunks.
const LENGTHS: [u64; 3] = [900, 150_000, 9_000_000];

struct Week {
    cluster: Joined,
    /// The tasks that have written objects.
    steps: Vec<&'static str>,
}

impl Week {
    /// Reads the objects of all tasks, and writes more.
    async fn all_is_there_after(&mut self, step: &'static str) {
        let client = client_of(&self.cluster, &self.cluster.gateway);
        for before in &self.steps {
            for length in LENGTHS {
                let key = format!("{before}/{length}");
                let read = support::check(&client, BUCKET, &key, content(length)).await;
                read.unwrap_or_else(|error| panic!("after {step}: {key}: {error:?}"));
            }
        }
        for length in LENGTHS {
            let key = format!("{step}/{length}");
            let put = support::put(&client, BUCKET, &key, content(length)).await;
            put.unwrap_or_else(|error| panic!("after {step}: {key}: {error:?}"));
        }
        self.steps.push(step);
    }

    fn json(&self, arguments: &[&str]) -> Value {
        // `status` fails if something is missing, but still prints everything.
        let text = self.cluster.attempt(&[arguments, &["--json"]].concat());
        serde_json::from_slice(&text.unwrap().stdout).unwrap_or_default()
    }

    fn until_whole(&self) {
        wait_until("the cluster is whole", 2 * SOON, || {
            let status = self.json(&["status"]);
            status["whole"] == true && status["health"]["tolerates"] == 1
        });
    }

    /// The disk of a storage server and that server, as commands accept them.
    fn disk_of(&self, at: usize) -> (String, String) {
        let disks = self.json(&["disk", "ls"]);
        let home = self.cluster.folder(&format!("storage-{at}"));
        let is_own = |disk: &&Value| {
            disk["folder"]
                .as_str()
                .is_some_and(|folder| Path::new(folder).starts_with(&home))
        };
        let disk = disks.as_array().unwrap().iter().find(is_own).unwrap();
        let name = |field: &str| disk[field].as_str().unwrap().to_owned();
        (name("disk_text"), name("node_text"))
    }

    fn restart_gateway(&mut self) {
        self.cluster.gateway.start().unwrap();
        self.cluster.find_gateway().unwrap();
    }
}

/// The usual tasks lose nothing: add a server, drain and remove one, replace a disk, restart every server, lose three
/// at once, and restore from a backup.
/// Method: 2+1 on three storage servers, with three metadata servers. After each task, read all objects and write more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_week_of_an_operator_loses_nothing() {
    let cluster = Joined::start("joined-week", 3, 2, 1).unwrap();
    make_bucket(&client_of(&cluster, &cluster.gateway), BUCKET).await;
    let mut week = Week {
        cluster,
        steps: Vec::new(),
    };
    week.all_is_there_after("set up").await;

    block_in_place(|| {
        week.cluster.join_storage().unwrap();
        week.cluster.command(&["rebalance", "start"]).unwrap();
        let (added, _) = week.disk_of(3);
        wait_until("the new disk has its share", 2 * SOON, || {
            let slots = week.json(&["rebalance", "status"]);
            let disks = slots["disks"].as_array().cloned().unwrap_or_default();
            let mut new = disks.iter().filter(|disk| disk["disk_text"] == *added);
            slots["balancing"] == false && new.all(|disk| disk["slots"] != 0)
        });
    });
    week.all_is_there_after("adding a server").await;

    block_in_place(|| {
        let (disk, server) = week.disk_of(0);
        let refused = week.cluster.attempt(&["server", "rm", &server]).unwrap();
        assert!(!refused.status.success(), "it has objects");
        week.cluster.command(&["disk", "drain", &disk]).unwrap();
        wait_until("nothing is left on it", 2 * SOON, || {
            let removed = week.cluster.attempt(&["server", "rm", &server]).unwrap();
            removed.status.success()
        });
        week.cluster.storage[0].stop().unwrap();
        week.until_whole();
    });
    week.all_is_there_after("removing a server").await;

    block_in_place(|| {
        let (disk, _) = week.disk_of(1);
        week.cluster.storage[1].kill().unwrap();
        let folder = week.cluster.folder("storage-1/disk");
        fs::remove_dir_all(&folder).unwrap();
        fs::create_dir(&folder).unwrap();
        week.cluster.storage[1].start().unwrap();
        wait_until("it is replaced", SOON, || {
            let replaced = week.cluster.attempt(&["disk", "replace", &disk]).unwrap();
            replaced.status.success()
        });
        week.until_whole();
    });
    week.all_is_there_after("replacing a disk").await;

    block_in_place(|| {
        for at in 1..week.cluster.storage.len() {
            week.cluster.storage[at].stop().unwrap();
            week.cluster.storage[at].start().unwrap();
            week.until_whole();
        }
        for at in 0..week.cluster.metadata.len() {
            week.cluster.metadata[at].1.stop().unwrap();
            week.cluster.metadata[at].1.start().unwrap();
            week.until_whole();
        }
        week.cluster.gateway.stop().unwrap();
        week.restart_gateway();
    });
    week.all_is_there_after("restarting all").await;

    block_in_place(|| {
        week.cluster.gateway.kill().unwrap();
        week.cluster.metadata[1].1.kill().unwrap();
        week.cluster.storage[2].kill().unwrap();
        week.restart_gateway();
    });
    week.all_is_there_after("losing three at once").await;
    block_in_place(|| {
        week.cluster.metadata[1].1.start().unwrap();
        week.cluster.storage[2].start().unwrap();
        week.until_whole();
    });
    week.all_is_there_after("their return").await;

    block_in_place(|| {
        let backup = back_up(&week.cluster, "friday");
        let keys = escrow(&week.cluster, "metadata-1");
        drop(week.cluster.storage.remove(0));
        week.cluster
            .restore(&backup, ["--keys", keys.to_str().unwrap()])
            .unwrap();
        week.until_whole();
    });
    week.all_is_there_after("a restore").await;
}
