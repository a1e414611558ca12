//! Disks fail under load, and come back.

use super::{Aside, exact, fill, serving, status, until, whole};
use crate::load::{self, Pace, Tally, Worker};
use crate::sizes;
use crate::support::{self, MIB};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use strongroom_tests::{Cluster, Dice};

const WORKERS: u64 = 4;

/// How a disk is lost while the cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    /// Its folder is missing.
    Deleted,
    /// Its folder is empty.
    Emptied,
    /// Its folder contains other files.
    Foreign,
    /// Its folder contains a copy of another disk. That disk continues, and the copy is refused.
    Cloned,
    /// Its folder is a file, which cannot be opened as a folder.
    Unreadable,
}

const LOSSES: [Loss; 5] = [
    Loss::Deleted,
    Loss::Emptied,
    Loss::Foreign,
    Loss::Cloned,
    Loss::Unreadable,
];

fn lose(cluster: &Cluster, disk: u8, loss: Loss) -> Aside {
    let aside = Aside::put(cluster, disk);
    let folder = cluster.disk(disk);
    match loss {
        Loss::Deleted => {}
        Loss::Emptied => fs::create_dir(&folder).unwrap(),
        Loss::Foreign => {
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("holiday.jpg"), "not ours").unwrap();
        }
        Loss::Cloned => {
            let other = cluster.disk((disk + 1) % 6);
            fs::create_dir(&folder).unwrap();
            for entry in fs::read_dir(other).unwrap() {
                let path = entry.unwrap().path();
                fs::copy(&path, folder.join(path.file_name().unwrap())).unwrap();
            }
        }
        Loss::Unreadable => fs::write(&folder, "not a folder").unwrap(),
    }
    aside
}

/// Disks are lost under load, one after the other and each in another way. Every read is correct, and nothing
/// acknowledged is lost. Uploads are accepted or told to retry. The loss is reported. When a disk is back, its missing
/// shards are repaired, and then any two other disks may fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_come_and_go_under_load() {
    let (mut dice, seed) = Dice::announced("losing disks");
    let mut cluster = Cluster::start("losing").unwrap();
    let client = support::client(&cluster);
    support::make_bucket(&client, "data").await;
    let objects = fill(&client, sizes::boundaries()).await;
    let pace = Pace::new(24 * MIB);
    let mut workers: Vec<Worker> = (0..WORKERS)
        .map(|name| Worker::new("data", name, 8, dice.split(), &pace))
        .collect();
    let mut tally = Tally::default();
    for (round, loss) in LOSSES.into_iter().enumerate() {
        let disk = u8::try_from(dice.below(6)).unwrap();
        let context = format!("seed {seed}, disk {disk} {loss:?}");
        let stop = Arc::new(AtomicBool::new(false));
        let tasks = load::start(workers, &cluster, &stop);
        tokio::time::sleep(Duration::from_millis(dice.below(500))).await;
        let lost = lose(&cluster, disk, loss);
        until(&format!("{context}: it is reported"), || {
            serving(&cluster) < 6
        })
        .await;
        assert_eq!(serving(&cluster), 5, "{context}");
        exact(&client, &objects, &context).await;
        let tolerates = status(&cluster)["health"]["tolerates"].clone();
        assert!(tolerates.as_i64() < Some(2), "{context}: {tolerates}");
        lost.back();
        until(&format!("{context}: it is back"), || serving(&cluster) == 6).await;
        tokio::time::sleep(Duration::from_millis(dice.below(500))).await;
        let share = 50 * (round + 1) / LOSSES.len();
        pace.exceed(share as u64, share as u64).await;
        stop.store(true, Ordering::Relaxed);
        workers = Vec::new();
        for task in tasks {
            workers.push(task.await.expect("a worker"));
        }
        for worker in &mut workers {
            worker.settle(&client).await;
            assert!(worker.broken.is_empty(), "{context}: {:#?}", worker.broken);
        }
        whole(&cluster).await;
        assert!(cluster.is_alive(), "{context}");
        eprintln!("losing disks: round {round}: {loss:?} survived");
    }
    workers.iter().for_each(|worker| tally.add(worker.tally));
    eprintln!("losing disks: {} losses, {tally:?}", LOSSES.len());
    assert!(
        tally.acknowledged > 50 && tally.read > 50,
        "hardly any load: {tally:?}"
    );

    // Objects that were written while a disk was missing survive the loss of any two others.
    for pair in [[0, 1], [2, 3], [4, 5], [1, 4]] {
        let lost = pair.map(|disk| Aside::put(&cluster, disk));
        until("both are reported", || serving(&cluster) == 4).await;
        for worker in &mut workers {
            worker.settle(&client).await;
            assert!(worker.broken.is_empty(), "{pair:?}: {:#?}", worker.broken);
        }
        exact(&client, &objects, &format!("without {pair:?}")).await;
        lost.into_iter().for_each(Aside::back);
        until("both are back", || serving(&cluster) == 6).await;
    }
    assert!(cluster.stop().unwrap().success());
}
