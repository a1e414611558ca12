//! Writes a snapshot file of the store's rows, a little at a time, while entries are applied and rows are read. From
//! feature level 8 on, `layer_builder.rs` writes the snapshot instead.
//!
//! ```text
//! begin   from now on each batch sends its changes
//! scan    a slice of rows, between two batches; a pause while requests are served; the next slice …
//!         of the changes, only those of rows that were already scanned are kept
//! end     between two batches: the last changes, and the label
//! ```
//!
//! Readers and batches wait for a slice at most, and the engine loads that slice beforehand, so they hardly ever wait
//! for a disk. A batch waits for the scan only if many of its changes are still unprocessed. The scan always ends,
//! however fast new rows arrive.

use crate::state_machine::{ApplyLock, OpenraftSnapshot, into_openraft_snapshot, snapshot_loader};
use crate::storage::disk_space::DiskSpace;
use crate::storage::log::LogProgress;
use crate::storage::snapshot;
use crate::storage::snapshot::{
    PART_BYTES, RowChanges, SnapshotError, SnapshotFile, SnapshotStore, SnapshotWriter,
};
use crate::storage::throttle::Throttle;
use crate::type_config::{AppliedMark, TypeConfig};
use metadata_state::store::txn::{Row, Rows};
use metadata_state::store::{SLICE_BYTES, Store};
use openraft::storage::RaftSnapshotBuilder;
use std::io;
use std::ops::Bound;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use types::{Backoff, ByteCount};

/// How many batches' changes can wait for the scan.
const RECORDED: usize = 64;
/// How long to wait after a snapshot that found no room.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// Builds snapshot files.
pub(crate) struct RowSnapshotBuilder {
    pub(super) store: Arc<Store>,
    pub(super) gate: Arc<ApplyLock>,
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) room: Arc<DiskSpace>,
    pub(super) log: watch::Receiver<LogProgress>,
    pub(super) on_full: OnFull,
}

/// What a builder does when there is no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnFull {
    /// Returns an error, because somebody cannot go on without the snapshot. This is so at a start with a purged log
    /// and no readable snapshot.
    Fail,
    /// Waits until there is room.
    TryAgain,
}

impl RowSnapshotBuilder {
    /// Builds a snapshot, and tries again while there is no room. An error from here would stop Raft on this server,
    /// and again after each restart, because the snapshot would be due at once. Entries are applied between the
    /// attempts.
    async fn build(&mut self) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let mut likely = self.snapshots.likely_next().await;
        let mut backoff = BACKOFF;
        loop {
            match self.attempt(&mut likely).await {
                Err(SnapshotError::Disk(error))
                    if self.on_full == OnFull::TryAgain && disk::is_full(&error) =>
                {
                    self.snapshots.remove_abandoned_files().await;
                    let pause = backoff.next_pause();
                    tracing::warn!(%error, again_after = ?pause, "there is no room for a snapshot");
                    self.wait(pause).await?;
                }
                // The installed snapshot is the current one, unless more entries were applied.
                Err(SnapshotError::Superseded) => {}
                result => return result,
            }
        }
    }

    /// Waits, but not after the log has ended.
    async fn wait(&mut self, pause: Duration) -> io::Result<()> {
        let ended = self.log.wait_for(|log| log.failed.is_some());
        match tokio::time::timeout(pause, ended).await {
            Ok(_) => Err(io::Error::other("the log has ended")),
            Err(_) => Ok(()),
        }
    }

    /// Builds a snapshot once. `likely` rises to the number of bytes written.
    pub(super) async fn attempt(
        &self,
        likely: &mut ByteCount,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let _building = self.snapshots.building.lock().await;
        if self.writes_layers().await? {
            return self.attempt_layers(likely).await;
        }
        let (label, recorded) = {
            let mut changing = self.gate.changing.lock().await;
            let label = snapshot_loader::mark_of(&self.store)?;
            if let Some(current) = self.snapshots.current().await
                && current.label == label
            {
                return Ok(current);
            }
            self.check_room(*likely).await?;
            let (tell, recorded) = mpsc::channel(RECORDED);
            *changing = Some(tell);
            (label, recorded)
        };
        let writer = self.snapshots.begin_scan(&label).await?;
        let mut scan = RowScan::new(self, writer, recorded);
        loop {
            let rows = scan.piece().await?;
            if rows.is_empty() {
                break;
            }
            self.room.check_room_for_log().await?;
            scan.writer.add(&snapshot::encode_rows(&rows)).await?;
            *likely = scan.writer.bytes().max(*likely);
        }
        let begun = label.applied;
        let label = scan.end().await?;
        assert!(
            label.applied >= begun,
            "the rows never go back during a scan"
        );
        let RowScan { writer, .. } = scan;
        let rests = Throttle::new(&self.gate.served);
        let file = self.snapshots.finish_scan(writer, &label, rests).await?;
        self.snapshots.publish(&file).await
    }

    /// A few rows, as they are between two batches. The engine loads them before the lock is taken.
    pub(super) async fn slice(&self, from: Bound<Vec<u8>>) -> Result<Vec<Row>, SnapshotError> {
        let (store, start) = (Arc::clone(&self.store), from.clone());
        let warm = self.gate.apart.run(move || store.prefetch(start));
        warm.await?;
        let _open = self.gate.read_beside().await;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for row in self.store.scan(from, Bound::Unbounded) {
            let row = row.map_err(io::Error::other)?;
            bytes += length(&row);
            rows.push(row);
            if bytes >= SLICE_BYTES {
                break;
            }
        }
        Ok(rows)
    }
}

enum ScanPosition {
    Nothing,
    UpTo(Vec<u8>),
    Everything,
}

impl ScanPosition {
    /// Whether the scan has passed a row. It will see changes of later rows itself.
    fn has(&self, key: &[u8]) -> bool {
        match self {
            Self::Nothing => false,
            Self::UpTo(last) => key <= last.as_slice(),
            Self::Everything => true,
        }
    }

    /// Where the scan goes on.
    fn next(&self) -> Bound<Vec<u8>> {
        match self {
            Self::UpTo(last) => Bound::Excluded(last.clone()),
            Self::Nothing | Self::Everything => Bound::Unbounded,
        }
    }
}

/// Changes of rows that the scan has passed, not written yet.
#[derive(Default)]
struct PendingChanges {
    changes: RowChanges,
    bytes: usize,
    /// Bytes of all changes that were received, whether the scan has passed their rows or not.
    told: u64,
}

impl PendingChanges {
    fn take_in(&mut self, changes: RowChanges, scanned: &ScanPosition) {
        for (key, value) in changes {
            let bytes = key.len() + value.as_ref().map_or(0, Vec::len);
            self.told += bytes as u64;
            if scanned.has(&key) {
                self.bytes += bytes;
                self.changes.insert(key, value);
            }
        }
    }
}

/// A running scan of all rows.
struct RowScan<'a> {
    of: &'a RowSnapshotBuilder,
    writer: SnapshotWriter,
    recorded: mpsc::Receiver<RowChanges>,
    scanned: ScanPosition,
    /// Bytes that were scanned.
    passed: u64,
    kept: PendingChanges,
    rests: Throttle,
}

impl<'a> RowScan<'a> {
    fn new(
        of: &'a RowSnapshotBuilder,
        writer: SnapshotWriter,
        recorded: mpsc::Receiver<RowChanges>,
    ) -> Self {
        Self {
            of,
            writer,
            recorded,
            scanned: ScanPosition::Nothing,
            passed: 0,
            kept: PendingChanges::default(),
            rests: Throttle::new(&of.gate.served),
        }
    }

    /// The next rows, enough for one part. Empty after the last row.
    async fn piece(&mut self) -> Result<Vec<Row>, SnapshotError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES {
            let slice = self.of.slice(self.scanned.next()).await?;
            let Some((last, _)) = slice.last() else { break };
            self.scanned = ScanPosition::UpTo(last.clone());
            let scanned = slice.iter().map(length).sum::<usize>();
            bytes += scanned;
            self.passed += scanned as u64;
            rows.extend(slice);
            self.rest().await?;
        }
        Ok(rows)
    }

    /// Pauses while requests are served, and processes changes meanwhile. It does not pause while the changes amount to
    /// at least half of what was scanned: otherwise rows that arrive as fast as they are scanned would never end, and
    /// batches would wait.
    async fn rest(&mut self) -> Result<(), SnapshotError> {
        {
            let mut rest = pin!(self.rests.pause());
            loop {
                let ahead = self.passed > 2 * self.kept.told;
                tokio::select! {
                    biased;
                    changes = self.recorded.recv(), if ahead => {
                        let changes = changes.ok_or(SnapshotError::Superseded)?;
                        self.kept.take_in(changes, &self.scanned);
                    }
                    () = &mut rest, if ahead => break,
                    else => break,
                }
            }
        }
        // A skipped pause is not made up for later.
        self.rests.reset();
        if self.kept.bytes >= PART_BYTES {
            self.write_kept().await?;
        }
        Ok(())
    }

    async fn write_kept(&mut self) -> Result<(), SnapshotError> {
        self.of.room.check_room_for_log().await?;
        self.kept.bytes = 0;
        let changes = std::mem::take(&mut self.kept.changes);
        for piece in snapshot::encode_mutations(&changes, PART_BYTES) {
            self.writer.add(&piece).await?;
        }
        Ok(())
    }

    /// Writes the last changes, stops receiving them, and returns the label of everything written.
    async fn end(&mut self) -> Result<AppliedMark, SnapshotError> {
        self.scanned = ScanPosition::Everything;
        let of = self.of;
        let mut changing = {
            let mut lock = pin!(of.gate.changing.lock());
            loop {
                tokio::select! {
                    biased;
                    changing = &mut lock => break changing,
                    // A batch may wait here while it holds the lock.
                    changes = self.recorded.recv() => {
                        let changes = changes.ok_or(SnapshotError::Superseded)?;
                        self.kept.take_in(changes, &self.scanned);
                    }
                }
                // So that only a little has to be written while no batch can be applied.
                if self.kept.bytes >= SLICE_BYTES {
                    self.write_kept().await?;
                }
            }
        };
        while let Ok(changes) = self.recorded.try_recv() {
            self.kept.take_in(changes, &self.scanned);
        }
        if changing.take().is_none() {
            return Err(SnapshotError::Superseded);
        }
        self.write_kept().await?;
        assert!(
            self.recorded.is_empty(),
            "the file has every change up to its label"
        );
        Ok(snapshot_loader::mark_of(&of.store)?)
    }
}

fn length((key, value): &Row) -> usize {
    key.len() + value.len()
}

impl RaftSnapshotBuilder<TypeConfig> for RowSnapshotBuilder {
    type SnapshotData = Arc<SnapshotFile>;

    async fn build_snapshot(&mut self) -> io::Result<OpenraftSnapshot> {
        self.build()
            .await
            .map(into_openraft_snapshot)
            .map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests;
