//! What a server reads and writes for its snapshots and backups follows what has changed.

use crate::raft_backup::{Place, backup, ring};
use crate::raft_support::{Server, eventually, keep, keep_bytes, kept};
use disk::DiskIo;
use disk::sim::{CallOutcome, Operation, SimDisk};
use futures::FutureExt;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use strongroom_metadata::raft::{Network, RaftNode, is_row_file};
use tempfile::TempDir;
use types::{ByteCount, ByteOffset};

/// Rows at the beginning.
const ROWS: u64 = 100;
const ROW_BYTES: usize = 20_000;

/// The only server of its cluster, with 2 MB of rows in its snapshot.
async fn filled(server: &Server) -> RaftNode {
    let node = server.alone().await.unwrap();
    for number in 0..ROWS {
        node.propose(keep_bytes(number, ROW_BYTES)).await.unwrap();
    }
    node.snapshot_now().await.unwrap();
    node
}

fn names(disk: &SimDisk, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let entries = disk.list().now_or_never().unwrap().unwrap().into_iter();
    let names = entries.map(|entry| entry.name);
    names.filter(|name| is_wanted(name)).collect()
}

/// The log stays as short as its setting says, however large the rows are. A start reads no file of rows, and after a
/// clean stop neither does the next snapshot. Damage of such a file is found and mended in the background.
#[tokio::test(start_paused = true)]
async fn log_and_start_do_not_grow_with_the_rows() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 2;
    filled(&server).await.shutdown().await;
    server.closed().await;
    server.after_kill();
    server.config.snapshot_after = ByteCount::new(200 << 10);
    let [base] = &names(&server.disk, is_row_file)[..] else {
        panic!("the rows fit into one file");
    };
    let reads = Arc::new(AtomicU64::new(0));
    let (counted, name) = (Arc::clone(&reads), base.clone());
    let count = move |call: &disk::sim::Call| {
        let is_read = call.operation == Operation::Read && call.name == name;
        counted.fetch_add(is_read.into(), Ordering::Relaxed);
        CallOutcome::Proceed
    };
    for first in [1000, 2000] {
        server.disk.script(count.clone());
        let node = server.alone().await.unwrap();
        for number in first..first + 120 {
            node.propose(keep(number)).await.unwrap();
            tokio::time::sleep(Duration::from_millis(2)).await;
            let files = names(&server.disk, |name| name.starts_with("log-"));
            assert!(files.len() <= 6, "{files:?}");
        }
        node.shutdown().await;
        drop(node);
        server.closed().await;
        server.after_kill();
    }
    assert_eq!(reads.load(Ordering::Relaxed), 0);

    server.disk.corrupt_byte(base, ByteOffset::new(100_000), 1);
    let node = server.alone().await.unwrap();
    assert!(kept(&node, 0).await.unwrap());
    tokio::time::sleep(Duration::from_secs(10)).await;
    eventually("the file is replaced", || {
        server.disk.content(base).is_none()
    })
    .await;
    node.shutdown().await;
    drop(node);
    server.closed().await;
    fs::remove_dir_all(server.store()).unwrap();
    server.after_kill();
    let node = server.alone().await.unwrap();
    for number in (0..ROWS).chain(1000..1120).chain(2000..2120) {
        assert!(kept(&node, number).await.unwrap(), "{number}");
    }
    node.shutdown().await;
}

/// Large entries do not make the tail that is kept before a snapshot large.
#[tokio::test(start_paused = true)]
async fn the_kept_tail_is_bounded_in_bytes() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 1200;
    let node = filled(&server).await;
    for _ in 0..1200 {
        node.propose(keep_bytes(0, 9000)).await.unwrap();
    }
    node.snapshot_now().await.unwrap();
    node.propose(keep(0)).await.unwrap();
    eventually("only the shortest tail is left", || {
        let status = node.status();
        status.purged.map(|purged| purged + 1000) == status.snapshot
    })
    .await;
    node.shutdown().await;
}

/// The lengths of a backup's files, by inode.
fn files(folder: &Path) -> BTreeMap<u64, u64> {
    let files = fs::read_dir(folder).unwrap();
    let files = files.map(|entry| entry.unwrap().metadata().unwrap());
    files.map(|file| (file.ino(), file.len())).collect()
}

/// Restores a backup, which must have the rows up to a number and no later one.
async fn assert_restores(backup: &Path, last: u64) {
    let place = Place::new();
    let own = place.restore(backup, &[ring()]).await.unwrap();
    let node = place.start(own).await;
    for number in 0..=last + 1 {
        assert_eq!(kept(&node, number).await.unwrap(), number <= last);
    }
    node.shutdown().await;
}

/// After 1 % of the rows is new, a backup writes at most 3 % of the bytes, also if only an interrupted backup has the rest.
/// It shares no damaged file, and restores after all others are removed.
#[tokio::test]
async fn backups_share_files_and_stand_alone() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    let server = Server::new(1, &Network::new(), 1);
    let node = filled(&server).await;
    backup(&node, folder.path(), "monday").await.unwrap();
    let mut before = files(&at("monday"));
    let all: u64 = before.values().sum();
    let days = [
        ("tuesday", None),
        ("friday", Some("tuesday")),
        ("friday", Some("friday")),
    ];
    for (number, (name, interrupted)) in (ROWS..).zip(days) {
        if let Some(interrupted) = interrupted {
            fs::remove_file(at(interrupted).join("about")).unwrap();
            fs::rename(at(interrupted), at(&format!(".{interrupted}.new"))).unwrap();
        }
        node.propose(keep_bytes(number, ROW_BYTES)).await.unwrap();
        backup(&node, folder.path(), name).await.unwrap();
        let now = files(&at(name));
        let shared = before
            .iter()
            .filter(|(inode, length)| now.get(inode) == Some(length));
        let written = now.values().sum::<u64>() - shared.map(|(_, length)| length).sum::<u64>();
        assert!(written * 100 <= all * 3, "{written} of {all} bytes");
        before = now;
        drop(fs::remove_dir_all(at("monday")));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
    assert_restores(&at("friday"), ROWS + 2).await;

    let rotten = names(&server.disk, is_row_file).remove(0);
    let base = at("friday").join(&rotten);
    let base = fs::File::options().write(true).open(base).unwrap();
    base.write_all_at(b"rotten", 100_000).unwrap();
    backup(&node, folder.path(), "sunday").await.unwrap();
    node.shutdown().await;
    let refused = Place::new().restore(&at("friday"), &[ring()]).await;
    let why = strongroom_metadata::store::describe(&refused.unwrap_err());
    assert!(why.contains(&rotten), "{why}");
    assert_restores(&at("sunday"), ROWS + 2).await;
}
