//! Loads snapshots: while readers wait, interrupted, and with changes of rows.

use super::*;
use crate::storage::frame_file::FrameSealer;
use crate::storage::snapshot::{SnapshotStore, encode_mutation, encode_rows};
use crate::type_config::{LogPosition, StoredMembership};
use disk::sim::SimDisk;
use futures::FutureExt;
use seal::StorageKey;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc as threads;
use std::time::Duration;
use tempfile::TempDir;

/// Readers that wait while a snapshot is loaded do not block the load.
/// Method: one worker thread, a snapshot of many parts, and readers that always wait for the lock.
#[test]
fn readers_do_not_hold_up_a_load() {
    let (done, ended) = threads::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .build()
            .unwrap();
        let rows = runtime.block_on(async { tokio::spawn(load_beside_readers()).await.unwrap() });
        // The receiver may have given up.
        let _gone = done.send(rows);
    });
    let rows = ended.recv_timeout(Duration::from_secs(60));
    assert_eq!(rows, Ok(100));
}

/// An interrupted load, as by a stop during the start, leaves rows that the next start does not trust.
/// Method: drop the load before its last rows have arrived.
#[tokio::test]
async fn a_load_that_breaks_off_is_not_one() {
    let file = snapshot().await;
    let folder = TempDir::new().unwrap();
    let store = Arc::new(Store::open(folder.path()).unwrap().0);
    let gate = Arc::new(ApplyLock::default());
    let mut loading = Box::pin(load(&store, &gate, &file));
    assert!((&mut loading).now_or_never().is_none());
    drop(loading);
    // The lock is free once the writing thread has finished.
    drop(gate.write().await);
    assert_eq!(store.mark(), None);
    load(&store, &gate, &file)
        .await
        .expect_err("it is opened anew first");
}

/// A row has the value of its last change, whether the changes come before or after it in the file.
/// Method: change, add and delete rows, with more and fewer pieces. Load them on a blocking thread, and inline.
#[tokio::test]
async fn changes_go_over_all_rows() {
    let row = |key: &str, length| (key.as_bytes().to_vec(), vec![7; length]);
    let change = |key: &str, length: Option<usize>| {
        let value = length.map(|length| vec![7; length]);
        encode_mutation(key.as_bytes(), value.as_deref())
    };
    let file = snapshot_of([
        change("changed", Some(2)),
        change("gone", None),
        change("grown", Some(20_000)),
        encode_rows(&[row("changed", 1), row("gone", 20_000), row("grown", 1)]),
        change("changed", Some(3)),
        change("came", Some(4)),
        encode_rows(&[row("kept", 20_000), row("shrunk", 20_000)]),
        change("shrunk", Some(5)),
    ]);
    let file = file.await;
    let right = [
        row("came", 4),
        row("changed", 3),
        row("grown", 20_000),
        row("kept", 20_000),
        row("shrunk", 5),
    ];
    for apart in [BlockingMode::Offload, BlockingMode::Inline] {
        let folder = TempDir::new().unwrap();
        let store = Arc::new(Store::open(folder.path()).unwrap().0);
        let gate = Arc::new(ApplyLock::of(apart));
        load(&store, &gate, &file).await.unwrap();
        let found: Vec<_> = store.rows().map(Result::unwrap).collect();
        assert!(found == right, "{apart:?}");
        assert_eq!(store.digest().unwrap(), store.running_digest());
        assert_eq!(mark_of(&store).unwrap(), file.label);
    }
}

/// A snapshot of a hundred rows, each in a part of its own.
async fn snapshot() -> Arc<SnapshotFile> {
    let row = |row: u32| encode_rows(&[(row.to_be_bytes().to_vec(), vec![1])]);
    snapshot_of((0..100).map(row)).await
}

async fn snapshot_of(parts: impl IntoIterator<Item = Vec<u8>>) -> Arc<SnapshotFile> {
    let disk = Arc::new(SimDisk::new(1));
    let sealing = FrameSealer::new(seal::provider::default(), StorageKey::new([1; 32]));
    let snapshots = SnapshotStore::open(disk, sealing, Arc::default())
        .await
        .unwrap();
    let at = LogPosition {
        term: 1,
        leader: 1,
        index: 9,
    };
    let label = AppliedMark::new(Some(at.into()), &StoredMembership::default());
    let mut writer = snapshots.begin(&label).await.unwrap();
    for part in parts {
        writer.add(&part).await.unwrap();
    }
    snapshots.finish(writer).await.unwrap()
}

/// Loads rows while readers wait, and returns how many there are.
async fn load_beside_readers() -> usize {
    let file = snapshot().await;
    let folder = TempDir::new().unwrap();
    let store = Arc::new(Store::open(folder.path()).unwrap().0);
    let gate = Arc::new(ApplyLock::default());

    let loaded = Arc::new(AtomicBool::new(false));
    let readers: Vec<_> = (0..4)
        .map(|_| {
            let (gate, loaded) = (Arc::clone(&gate), Arc::clone(&loaded));
            tokio::spawn(async move {
                while !loaded.load(Ordering::Relaxed) {
                    drop(gate.read().await);
                    tokio::task::yield_now().await;
                }
            })
        })
        .collect();
    load(&store, &gate, &file).await.unwrap();
    loaded.store(true, Ordering::Relaxed);
    for reader in readers {
        reader.await.unwrap();
    }
    store.rows().count()
}
