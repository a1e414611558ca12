//! Builds snapshots for Raft, while entries are applied and rows are read. `layer_builder.rs` writes them.
//!
//! Readers and batches wait for a slice of rows at most, and the engine loads that slice beforehand, so they hardly ever
//! wait for a disk.

use crate::state_machine::{ApplyLock, OpenraftSnapshot, into_openraft_snapshot};
use crate::storage::disk_space::DiskSpace;
use crate::storage::log::LogProgress;
use crate::storage::snapshot::{SnapshotError, SnapshotFile, SnapshotStore};
use crate::type_config::TypeConfig;
use metadata_state::store::txn::{Row, Rows};
use metadata_state::store::{SLICE_BYTES, Store};
use openraft::storage::RaftSnapshotBuilder;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::Backoff;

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

    /// A few rows, as they are between two batches. The engine loads them before the lock is taken.
    pub(super) async fn slice(&self, from: Bound<Vec<u8>>) -> Result<Vec<Row>, SnapshotError> {
        let (store, start) = (Arc::clone(&self.store), from.clone());
        let warm = self.gate.apart.run(move || store.prefetch(start));
        warm.await?;
        let _open = self.gate.read_beside().await;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for row in self.store.scan(from, Bound::Unbounded) {
            let row = row.map_err(io::Error::other)?;
            bytes += row.0.len() + row.1.len();
            rows.push(row);
            if bytes >= SLICE_BYTES {
                break;
            }
        }
        Ok(rows)
    }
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
