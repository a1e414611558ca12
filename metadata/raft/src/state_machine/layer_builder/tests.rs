//! Layered snapshots on a simulated disk: what they write, and what they survive.

mod faults;
mod transfers;

use super::*;
use crate::state_machine::snapshot_builder::OnFull;
use crate::state_machine::{ApplyLock, snapshot_loader};
use crate::storage::blocking::BlockingMode;
use crate::storage::disk_space::DiskSpace;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log::LogProgress;
use crate::storage::snapshot::{CURRENT, LayerMerger, SnapshotStore, encode_rows};
use crate::type_config::{LogPosition, StoredMembership};
use disk::sim::{CallOutcome, Operation, SimDisk};
use disk::{BLOCK, Buffer, DiskIo};
use metadata_state::store::txn::Row;
use metadata_state::store::{InMemory, ReplacementPart, Store, StoreError};
use metadata_state::tables::{CLUSTER_LEVEL, RingRow};
use seal::StorageKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use tempfile::TempDir;
use tokio::sync::watch;
use types::ByteOffset;

/// Two blocks of rows.
const FILE_BYTES: u64 = 2 * BLOCK as u64;

/// A server without Raft.
struct Server {
    disk: SimDisk,
    builder: RowSnapshotBuilder,
    _folder: TempDir,
}

impl Server {
    /// Starts with an empty store.
    async fn on(disk: SimDisk) -> Self {
        let folder = TempDir::new().unwrap();
        let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
        let io: Arc<dyn DiskIo> = Arc::new(disk.clone());
        let sealing = FrameSealer::new(seal::provider::default(), StorageKey::new([7; 32]));
        let snapshots = SnapshotStore::open(Arc::clone(&io), sealing, Arc::default());
        let snapshots = Arc::new(snapshots.await.unwrap());
        snapshots.rows.set_file_bytes(FILE_BYTES);
        let builder = RowSnapshotBuilder {
            store: Arc::new(store),
            gate: Arc::new(ApplyLock::of(BlockingMode::Inline)),
            snapshots,
            room: Arc::new(DiskSpace::new(io, ByteCount::new(1 << 20))),
            log: watch::channel(LogProgress::default()).1,
            on_full: OnFull::Fail,
        };
        Self {
            disk,
            builder,
            _folder: folder,
        }
    }

    /// With rows of these numbers and no snapshot.
    async fn with_rows(count: u64) -> Self {
        let server = Self::on(SimDisk::new(count)).await;
        // The golden layers have this row.
        let level = 8;
        server
            .commit(|txn| CLUSTER_LEVEL.put(txn, &(), &level))
            .await;
        server.change(0..count, []).await;
        server
    }

    /// Starts with the rows of the disk's snapshot.
    async fn loaded(disk: SimDisk) -> Self {
        let server = Self::on(disk).await;
        server.load(&server.current().await).await;
        server
    }

    async fn load(&self, file: &Arc<SnapshotFile>) {
        let loaded = snapshot_loader::load(&self.builder.store, &self.builder.gate, file);
        loaded.await.unwrap();
    }

    /// The next entry.
    async fn commit(&self, change: impl FnOnce(&mut metadata_state::store::txn::Txn<'_>)) {
        let RowSnapshotBuilder { store, gate, .. } = &self.builder;
        let at = LogPosition {
            term: 1,
            leader: 1,
            index: self.entry() + 1,
        };
        let mark = AppliedMark::new(Some(at.into()), &StoredMembership::default());
        let mut txn = store.begin();
        change(&mut txn);
        let changes = txn.into_changes();
        let _closed = gate.write().await;
        let committed = (gate.changed).commit(store, changes, &types::codec::encode(&mark));
        committed.unwrap();
    }

    /// Gives some rows a value that names the entry, and deletes others.
    async fn change(
        &self,
        put: impl IntoIterator<Item = u64>,
        deleted: impl IntoIterator<Item = u64>,
    ) {
        let value = self.entry().to_be_bytes().repeat(50);
        self.commit(|txn| {
            put.into_iter()
                .for_each(|row| txn.put(key(row), value.clone()));
            deleted.into_iter().for_each(|row| txn.delete(key(row)));
        })
        .await;
    }

    /// Goes on as after a crash: with the same rows, and without the recorded changes.
    fn forget_changes(&mut self) {
        self.builder.gate = Arc::new(ApplyLock::of(BlockingMode::Inline));
    }

    fn entry(&self) -> u64 {
        let applied = mark_of(&self.builder.store).unwrap().applied;
        applied.map_or(0, |at| at.index)
    }

    fn rows(&self) -> Vec<Row> {
        self.builder.store.rows().map(Result::unwrap).collect()
    }

    async fn snapshot(&self) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let mut likely = ByteCount::ZERO;
        self.builder.attempt(&mut likely).await
    }

    async fn current(&self) -> Arc<SnapshotFile> {
        self.builder.snapshots.current().await.unwrap()
    }

    async fn manifest(&self) -> Manifest {
        self.current().await.manifest.clone().unwrap()
    }

    fn merger(&self) -> LayerMerger<'_> {
        LayerMerger {
            snapshots: &self.builder.snapshots,
            room: &self.builder.room,
            served: &self.builder.gate.served,
        }
    }

    /// The files on its disk are those of its snapshot, and have the rows of its store.
    async fn assert_whole(&self) {
        self.builder.snapshots.remove_abandoned_files().await;
        let mut named = BTreeSet::from_iter(self.manifest().await.names());
        named.insert(CURRENT.to_owned());
        assert_eq!(names(&self.disk).await, named);
        let other = Self::loaded(copy_of(&self.disk).await).await;
        assert_eq!(other.entry(), self.entry());
        assert!(other.rows() == self.rows());
    }
}

/// Consecutive numbers are spread over all keys, as random version ids are.
fn key(number: u64) -> Vec<u8> {
    let spread = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
    [&[0xf0][..], &spread, format!("name-{number}.").as_bytes()].concat()
}

async fn names(disk: &SimDisk) -> BTreeSet<String> {
    let entries = disk.list().await.unwrap().into_iter();
    entries.map(|entry| entry.name).collect()
}

async fn add_file(disk: &SimDisk, name: &str, content: &[u8]) {
    let file = disk.create(name).await.unwrap();
    let content = Buffer::copy_of(content);
    file.write(ByteOffset::ZERO, content).await.unwrap();
    file.sync().await.unwrap();
    disk.sync_folder().await.unwrap();
}

async fn copy_of(disk: &SimDisk) -> SimDisk {
    let copy = SimDisk::new(1);
    for name in names(disk).await {
        add_file(&copy, &name, &disk.content(&name).unwrap()).await;
    }
    copy
}

/// Counts the bytes that are read or written from now on.
fn meter(disk: &SimDisk, operation: Operation) -> impl Fn() -> u64 + use<> {
    let bytes = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&bytes);
    disk.script(move |call| {
        if call.operation == operation {
            counted.fetch_add(call.length.get(), Ordering::Relaxed);
        }
        CallOutcome::Proceed
    });
    move || bytes.swap(0, Ordering::Relaxed)
}

/// After 1 % of the rows has changed all over the keys, a snapshot and its copy write at most 3 % of the bytes. It reads
/// no rows for that, unless the server has crashed meanwhile.
#[tokio::test]
async fn a_snapshot_writes_what_has_changed() {
    let mut server = Server::with_rows(10_000).await;
    server.builder.snapshots.rows.set_file_bytes(1 << 20);
    let copy = Server::on(SimDisk::new(2)).await;
    let written = meter(&server.disk, Operation::Write);
    let copied = meter(&copy.disk, Operation::Write);
    let first = server.snapshot().await.unwrap();
    copy.builder.snapshots.publish(&first).await.unwrap();
    let all = written();
    assert_eq!((all, all), (first.bytes.get(), copied()));
    for (round, has_crashed) in [(1, false), (2, true), (3, false)] {
        let from = round * 100;
        server.change(from..from + 60, from + 60..from + 80).await;
        server.change(10_000 + from..10_020 + from, []).await;
        if has_crashed {
            server.forget_changes();
        }
        let read = server.builder.store.rows_read();
        let next = server.snapshot().await.unwrap();
        let read = server.builder.store.rows_read() - read;
        assert_eq!(read > 10, has_crashed, "{read} rows were read");
        server.merger().merge_what_is_due().await.unwrap();
        copy.builder.snapshots.publish(&next).await.unwrap();
        for bytes in [written(), copied()] {
            assert!(bytes * 100 <= all * 3, "{bytes} of {all} bytes");
        }
    }
    server.assert_whole().await;
    assert!(Server::loaded(copy.disk.restart()).await.rows() == server.rows());
}

/// A snapshot has exactly the rows at its label, while rows change during its scan and merges run beside it.
#[tokio::test]
async fn snapshots_and_merges_go_on_beside_changes() {
    let server = Server::with_rows(600).await;
    let RowSnapshotBuilder {
        store,
        gate,
        snapshots,
        ..
    } = &server.builder;
    let digests =
        parking_lot::Mutex::new(BTreeMap::from([(server.entry(), store.running_digest())]));
    let changing = async {
        for n in 0..u64::MAX {
            server.change([n * 7 % 700, 700 + n], [n * 11 % 700]).await;
            (digests.lock()).insert(server.entry(), store.running_digest());
            tokio::task::yield_now().await;
        }
    };
    let merging = async {
        loop {
            match server.merger().merge_all().await {
                Ok(()) | Err(SnapshotError::Superseded) => tokio::task::yield_now().await,
                Err(error) => panic!("{error}"),
            }
        }
    };
    let building = async {
        for round in 0..24 {
            match round % 12 {
                4 => gate.changed.release(&gate.changed.up_to_now(store)),
                8 => snapshots.forget_current().await,
                _ => {}
            }
            let begun = server.entry();
            let file = server.snapshot().await.unwrap();
            let at = file.label.applied.unwrap().index;
            assert!(
                at > begun || round % 12 != 8,
                "rows have changed during the scan"
            );
            // Merges have had a turn, and must have left its files alone.
            tokio::task::yield_now().await;
            file.verify().await.unwrap();
            let digest = file.manifest.as_ref().unwrap().digest;
            assert_eq!(digest, digests.lock()[&at]);
            drop(file);
            for _ in 0..5 {
                tokio::task::yield_now().await;
            }
        }
    };
    tokio::select! {
        biased;
        () = building => {}
        () = changing => unreachable!(),
        () = merging => unreachable!(),
    }
    server.change([0], []).await;
    server.snapshot().await.unwrap();
    server.assert_whole().await;
}

/// A merge leaves the files of the base alone that no change touches.
#[tokio::test]
async fn a_merge_writes_the_files_that_change() {
    let server = Server::with_rows(300).await;
    let before = BTreeSet::from_iter(
        server
            .snapshot()
            .await
            .unwrap()
            .manifest
            .as_ref()
            .unwrap()
            .names(),
    );
    server.change([], [7]).await;
    server.snapshot().await.unwrap();
    server.merger().merge_all().await.unwrap();
    let after = BTreeSet::from_iter(server.manifest().await.names());
    assert!(before.len() > 10);
    assert_eq!(before.difference(&after).count(), 1);
    server.assert_whole().await;
}

/// Once a destruction has erased ring keys, a merge is due, however little has changed.
#[tokio::test]
async fn a_destruction_makes_a_merge_due() {
    let server = Server::with_rows(300).await;
    server.snapshot().await.unwrap();
    server.change([], [7]).await;
    for (oldest, layers) in [(0, 2), (2, 1)] {
        let ring = RingRow {
            oldest,
            ..RingRow::default()
        };
        server.commit(|txn| RING_KEY.put(txn, &(), &ring)).await;
        server.snapshot().await.unwrap();
        server.merger().merge_what_is_due().await.unwrap();
        assert_eq!(server.manifest().await.layers.len(), layers);
    }
    server.assert_whole().await;
}

/// A snapshot of format version 1, which is one file, is followed by a new base.
#[tokio::test]
async fn layers_follow_a_single_file() {
    let server = Server::with_rows(30).await;
    let RowSnapshotBuilder {
        store, snapshots, ..
    } = &server.builder;
    let mut writer = snapshots.begin(&mark_of(store).unwrap()).await.unwrap();
    writer.add(&encode_rows(&server.rows())).await.unwrap();
    let single = snapshots.finish(writer).await.unwrap();
    assert!(snapshots.publish(&single).await.unwrap().manifest.is_none());
    server.change([0], [1]).await;
    server.snapshot().await.unwrap();
    assert_eq!(server.manifest().await.layers.len(), 1);
    server.assert_whole().await;
}

/// Layers that an earlier build has written stay readable.
#[tokio::test]
async fn old_layers_are_read() {
    let today = Server::with_rows(3).await;
    today.snapshot().await.unwrap();
    today.change([0, 3], [1]).await;
    today.snapshot().await.unwrap();
    let golden = |file: &str, name: &str| {
        golden::written_once(env!("CARGO_MANIFEST_DIR"), file, || {
            let mut content = today.disk.content(name).unwrap();
            content.truncate(content.iter().rposition(|byte| *byte != 0).unwrap() + 1);
            content
        })
    };
    let disk = SimDisk::new(1);
    add_file(&disk, CURRENT, &golden("raft-manifest.bin", CURRENT)).await;
    let old = Server::on(disk.clone()).await.manifest().await.names();
    for (number, (old, new)) in old.iter().zip(today.manifest().await.names()).enumerate() {
        add_file(
            &disk,
            old,
            &golden(&format!("raft-rows-{number}.bin"), &new),
        )
        .await;
    }
    let loaded = Server::loaded(disk).await;
    assert_eq!(
        (old.len(), loaded.entry(), loaded.rows()),
        (2, 3, today.rows())
    );
}
