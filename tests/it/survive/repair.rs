//! The repair of a lost disk beside readers. `cargo xtask bench repair` measures the speed.

use super::{Aside, ids, serving, status, until, whole};
use crate::support::{self, MIB};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use strongroom_tests::{Cluster, Content};
use strongroom_wire::Ask;

const OBJECTS: u64 = 2;
const READERS: usize = 2;
const LOST: u8 = 2;

/// A lost disk is replaced and repaired while clients read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_is_repaired() {
    let mut cluster = Cluster::start("repair").unwrap();
    let client = support::client(&cluster);
    support::make_bucket(&client, "data").await;
    let large = |number| (format!("large-{number}"), Content::new(number, 64 * MIB));
    let small = ("small".to_owned(), Content::new(7777, 100_000));
    for (key, content) in (0..OBJECTS).map(large).chain([small]) {
        let stored = support::put(&client, "data", &key, content).await;
        stored.expect("stored");
    }
    let readers = Readers::start(&cluster);
    let lost = ids(&cluster)[usize::from(LOST)].to_string();
    Aside::put(&cluster, LOST).destroy();
    until("the loss is reported", || serving(&cluster) == 5).await;
    fs::create_dir(cluster.disk(LOST)).unwrap();
    let replaced = cluster.run(&["disk", "replace", &lost]).unwrap();
    assert!(replaced.status.success(), "{replaced:?}");
    whole(&cluster).await;
    readers.stop_after(100).await;

    let repaired = status(&cluster)["upkeep"]["repaired_bytes"].as_u64();
    assert!(repaired > Some(OBJECTS * 10 * MIB), "{repaired:?}");
    for (key, content) in (0..OBJECTS).map(large) {
        let read = support::check(&client, "data", &key, content).await;
        read.expect("exact");
    }
    assert!(cluster.run(&["check", "--deep"]).unwrap().status.success());
    assert!(cluster.stop().unwrap().success());
}

/// Clients that read a small object again and again.
struct Readers {
    tasks: Vec<tokio::task::JoinHandle<()>>,
    stop: Arc<AtomicBool>,
    read: Arc<AtomicU64>,
}

impl Readers {
    fn start(cluster: &Cluster) -> Self {
        let keys = cluster.credentials().unwrap();
        let address = cluster.endpoints().s3;
        let (stop, read) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let one = |_| {
            let ask = Ask::new("GET", "/data/small", &keys.access_key, &keys.secret_key);
            let (stop, read) = (Arc::clone(&stop), Arc::clone(&read));
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    assert_eq!(ask.send(address).await.status, 200);
                    read.fetch_add(1, Ordering::Relaxed);
                }
            })
        };
        let tasks = (0..READERS).map(one).collect();
        Self { tasks, stop, read }
    }

    async fn stop_after(self, reads: u64) {
        let is_enough = || self.read.load(Ordering::Relaxed) > reads;
        until("there was enough reading", is_enough).await;
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("a reader");
        }
    }
}
