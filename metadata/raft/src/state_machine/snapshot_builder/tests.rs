//! Snapshots of rows that change during the scan.

use super::*;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log::VerifiedSnapshot;
use crate::storage::snapshot::contents;
use crate::type_config::{LogPosition, StoredMembership};
use disk::sim::SimDisk;
use seal::StorageKey;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use tempfile::TempDir;

const KEYS: u64 = 3_000;

struct World {
    builder: RowSnapshotBuilder,
    _folder: TempDir,
    _log: watch::Sender<LogProgress>,
}

impl World {
    async fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let disk: Arc<dyn disk::DiskIo> = Arc::new(SimDisk::new(7));
        let sealing = FrameSealer::new(seal::provider::default(), StorageKey::new([7; 32]));
        let verified = Arc::new(VerifiedSnapshot::default());
        let snapshots = SnapshotStore::open(Arc::clone(&disk), sealing, verified).await;
        let (log, progress) = watch::channel(LogProgress::default());
        Self {
            builder: RowSnapshotBuilder {
                store: Arc::new(store),
                gate: Arc::default(),
                snapshots: Arc::new(snapshots.unwrap()),
                room: Arc::new(DiskSpace::new(disk, ByteCount::new(1 << 20))),
                log: progress,
                on_full: OnFull::Fail,
            },
            _folder: folder,
            _log: log,
        }
    }
}

fn mark(index: u64) -> AppliedMark {
    let at = LogPosition {
        term: 1,
        leader: 1,
        index,
    };
    AppliedMark::new(Some(at.into()), &StoredMembership::default())
}

/// A few bytes, or enough to store the row in several pieces.
fn value(number: u64) -> Vec<u8> {
    let length = if number.is_multiple_of(37) {
        20_000
    } else {
        500
    };
    format!("{number} ").into_bytes().repeat(length / 8)
}

/// Changes or deletes a few rows, and adds one after all others.
async fn change(gate: &ApplyLock, store: &Store, number: u64) {
    let mut txn = store.begin();
    txn.put((KEYS + number).to_be_bytes().to_vec(), value(number));
    for step in 0..4 {
        let key = (number * 7919 + step * 104_729) % KEYS;
        let key = key.to_be_bytes().to_vec();
        if (number + step).is_multiple_of(5) {
            txn.delete(key);
        } else {
            txn.put(key, value(number + step));
        }
    }
    let changes = txn.into_changes();
    let mut changing = gate.changing.lock().await;
    let mark = mark(number);
    let committed = gate.commit(&mut changing, store, changes, &mark, || {});
    committed.await.unwrap();
}

/// A snapshot contains exactly the rows at its label, though they change and grow during the scan.
/// Method: one task changes rows as fast as it can, and records the digest at each entry. Meanwhile snapshots are
/// written, and each is loaded into another store.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_snapshot_is_of_one_entry() {
    let world = World::new().await;
    let (store, gate) = (
        Arc::clone(&world.builder.store),
        Arc::clone(&world.builder.gate),
    );
    let mut txn = store.begin();
    for key in 0..KEYS {
        txn.put(key.to_be_bytes().to_vec(), value(key));
    }
    let encoded = types::codec::encode(&mark(0));
    store.commit(txn.into_changes(), &encoded).unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let changing = tokio::spawn({
        let (store, gate, stop) = (Arc::clone(&store), Arc::clone(&gate), Arc::clone(&stop));
        async move {
            let mut digests = BTreeMap::from([(0, store.running_digest())]);
            for number in 1.. {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                change(&gate, &store, number).await;
                digests.insert(number, store.running_digest());
            }
            digests
        }
    });
    let mut files = Vec::new();
    for _ in 0..6 {
        let mut likely = ByteCount::ZERO;
        files.push(world.builder.attempt(&mut likely).await.unwrap());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    stop.store(true, Ordering::Relaxed);
    let digests = changing.await.unwrap();
    let mut changed = 0;
    let mut before = 0;
    for file in files {
        let at = file.label.applied.unwrap().index;
        assert!(at > before || at == 0, "{at} is not behind {before}");
        before = at;
        let Ok((_, changes)) = contents(&file).await else {
            // The next snapshot has taken its name.
            continue;
        };
        changed += changes.len();
        let folder = TempDir::new().unwrap();
        let (other, _) = Store::open(folder.path()).unwrap();
        let other = Arc::new(other);
        let loaded = snapshot_loader::load(&other, &Arc::default(), &file).await;
        loaded.unwrap();
        assert_eq!(other.running_digest(), digests[&at], "at entry {at}");
        assert_eq!(other.digest().unwrap(), digests[&at]);
        assert_eq!(snapshot_loader::mark_of(&other).unwrap(), file.label);
    }
    assert!(changed > 20, "{changed} rows changed under a scan");
}

/// If another snapshot is installed during the scan, it replaces the scan's result. The two are never mixed.
#[tokio::test]
async fn one_that_is_overtaken_is_given_up() {
    let world = World::new().await;
    let (store, gate) = (&world.builder.store, &world.builder.gate);
    for number in 1..50 {
        change(gate, store, number).await;
    }
    let mut likely = ByteCount::ZERO;
    let (made, ()) = tokio::join!(world.builder.attempt(&mut likely), async {
        while gate.changing.lock().await.is_none() {
            tokio::task::yield_now().await;
        }
        // As an installation does.
        *gate.changing.lock().await = None;
    });
    assert!(matches!(made, Err(SnapshotError::Superseded)), "{made:?}");
    assert!(world.builder.attempt(&mut likely).await.is_ok());
}

/// An abandoned snapshot does not block batches.
#[tokio::test]
async fn one_that_is_given_up_holds_nobody_up() {
    let world = World::new().await;
    let (store, gate) = (&world.builder.store, &world.builder.gate);
    let (tell, told) = mpsc::channel(1);
    *gate.changing.lock().await = Some(tell);
    drop(told);
    for number in 1..20 {
        change(gate, store, number).await;
    }
    assert!(gate.changing.lock().await.is_none());
}

/// A change after the last row is not lost once all rows were scanned.
#[tokio::test]
async fn what_comes_behind_the_last_row_is_written() {
    let world = World::new().await;
    let (store, gate) = (&world.builder.store, &world.builder.gate);
    change(gate, store, 1).await;
    let (tell, recorded) = mpsc::channel(RECORDED);
    *gate.changing.lock().await = Some(tell);
    let snapshots = &world.builder.snapshots;
    let writer = snapshots.begin_scan(&mark(1)).await.unwrap();
    let mut scan = RowScan::new(&world.builder, writer, recorded);
    while !scan.piece().await.unwrap().is_empty() {}
    change(gate, store, 2).await;
    let label = scan.end().await.unwrap();
    let rests = Throttle::new(&Arc::default());
    let file = snapshots.finish_scan(scan.writer, &label, rests).await;
    let (_, changes) = contents(&file.unwrap()).await.unwrap();
    let behind = (KEYS + 2).to_be_bytes().to_vec();
    assert_eq!(changes.get(&behind), Some(&Some(value(2))));
}

/// If rows are written faster than they are scanned, the writer has to wait.
#[tokio::test]
async fn a_scan_outruns_who_writes() {
    let world = World::new().await;
    let gate = &world.builder.gate;
    let (tell, recorded) = mpsc::channel(RECORDED);
    let writer = world.builder.snapshots.begin_scan(&mark(1)).await.unwrap();
    let mut scan = RowScan::new(&world.builder, writer, recorded);
    let one = RowChanges::from([(b"key".to_vec(), Some(vec![0; 997]))]);
    scan.passed = 3_000;
    for left in [0, 0, 1, 2] {
        gate.served.note();
        tell.send(one.clone()).await.unwrap();
        scan.rest().await.unwrap();
        assert_eq!(tell.max_capacity() - tell.capacity(), left);
    }
    scan.passed = 20_000;
    scan.rest().await.unwrap();
    assert_eq!(tell.capacity(), tell.max_capacity());
}
