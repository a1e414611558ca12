//! Decides when a snapshot is due: once the log after the last one is longer than a limit, or many changes have gathered
//! in memory. A snapshot that has all rows in one file also waits until the log is longer than itself. So snapshots never
//! cost more than the writes that make them necessary.
//!
//! On a small disk one is due earlier, while there is still room for it. Only a snapshot allows the log to be purged,
//! so a log that has filled the disk would stay for ever. In this case the tail that is kept for other servers is
//! purged as well.

use crate::replicated_log::LogError;
use crate::state_machine::RaftHandle;
use crate::state_machine::snapshot_upkeep::SnapshotUpkeep;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log::LogView;
use crate::storage::snapshot::SnapshotStore;
use crate::type_config::TypeConfig;
use openraft::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use types::ByteCount;

/// Has openraft write a snapshot of everything that is applied now, and waits for it. A snapshot that is already being
/// written may contain less. Then another one follows, which may take as long again.
pub(crate) async fn take_snapshot(
    raft: &RaftHandle,
    snapshots: &SnapshotStore,
    room: &DiskSpace,
    patience: Duration,
) -> Result<(), LogError> {
    let likely = snapshots.likely_next().await;
    // A disk that does not report its free space fails elsewhere if it is full.
    if !room.fits_snapshot(likely).await.unwrap_or(true) {
        let full = "the metadata disk has no room for a snapshot";
        return Err(LogError::Unavailable(full.into()));
    }
    let applied = raft.metrics().borrow_watched().last_applied;
    let Some(applied) = applied else {
        return Ok(());
    };
    let mut last = raft.metrics().borrow_watched().snapshot;
    while last.is_none_or(|at| at.index < applied.index) {
        let triggered = raft.trigger().snapshot().await;
        triggered.map_err(|_| LogError::Stopped)?;
        let waiting = raft.wait(Some(patience));
        let another = |metrics: &RaftMetrics<TypeConfig>| metrics.snapshot != last;
        let written = waiting.metrics(another, "a snapshot").await;
        last = written
            .map_err(|error| LogError::Unavailable(error.to_string()))?
            .snapshot;
    }
    Ok(())
}

/// Requests a snapshot when one is due, and removes the files of unfinished ones.
pub(crate) struct SnapshotScheduler {
    pub(crate) raft: RaftHandle,
    pub(crate) log: LogView,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) room: Arc<DiskSpace>,
    pub(crate) after: ByteCount,
    pub(crate) upkeep: Arc<SnapshotUpkeep>,
}

/// Where room is short, the next snapshot follows when the log has grown by this fraction of the last one.
const MIN_LOG_FRACTION: u64 = 4;
/// Entries that are kept even then, since openraft may still read some of them to apply them (openraft #2116).
const KEPT_ENTRIES: u64 = 1000;
/// What a kept entry may take on average: a block of its own, and one for its commit.
const KEPT_ENTRY_BYTES: u64 = 8 << 10;

impl SnapshotScheduler {
    /// How long a snapshot may take before the next one is requested.
    const PATIENCE: Duration = Duration::from_secs(600);
    /// How long to wait after a failed snapshot. Also how often to look while nothing is written.
    const PAUSE: Duration = Duration::from_secs(10);

    /// Runs until the log ends.
    pub(crate) async fn run(self) {
        tokio::select! {
            biased;
            () = self.schedule() => {}
            () = self.upkeep.run() => {}
        }
    }

    async fn schedule(&self) {
        let mut progress = self.log.progress();
        let (mut purged, mut trimmed) = (0, None);
        // It looks regularly even if nothing is written: a full disk accepts nothing until this frees the log.
        while !matches!(timeout(Self::PAUSE, progress.changed()).await, Ok(Err(_))) {
            self.snapshots.remove_abandoned_files().await;
            let current = self.snapshots.current().await;
            let label = current.as_ref().and_then(|file| file.label.applied);
            let size = current.as_ref().map(|file| file.likely_next());
            let is_layered = current.as_ref().is_some_and(|file| file.manifest.is_some());
            let whole = current.filter(|file| file.manifest.is_none());
            let limit = whole.map_or(self.after, |file| file.bytes.max(self.after));
            let behind = self.log.bytes_behind(label.map(|at| at.index));
            if let Some(at) = label.filter(|_| is_layered && label != trimmed) {
                trimmed = label;
                self.trim_tail(at.index, &mut purged).await;
            }
            // The size of the first snapshot is not known. The log's length is a fair guess.
            let likely = size.unwrap_or(behind);
            let short = self.room.is_short(likely).await;
            if short {
                self.snapshots.rows.drop_unverified_spares();
            }
            if short && let Some(at) = label {
                self.purge_log_to(at.index.saturating_sub(KEPT_ENTRIES), &mut purged)
                    .await;
            }
            // Less than one log file could not be freed.
            let least = self
                .room
                .log_file_bytes
                .max(likely.get() / MIN_LOG_FRACTION);
            let due = behind > limit
                || behind > ByteCount::ZERO && self.upkeep.has_many_changes()
                || short && behind.get() > least && self.fits(likely).await;
            if !due {
                continue;
            }
            match take_snapshot(&self.raft, &self.snapshots, &self.room, Self::PATIENCE).await {
                Ok(()) => {
                    // The log may be long with entries that cannot be applied yet. Then there is no new snapshot, and
                    // looking again at once would keep a processor busy.
                    let now = self.snapshots.current().await;
                    if now.and_then(|file| file.label.applied) != label {
                        progress.mark_changed();
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "a snapshot was due and was not written");
                    tokio::time::sleep(Self::PAUSE).await;
                }
            }
        }
    }

    async fn fits(&self, likely: ByteCount) -> bool {
        self.room.fits_snapshot(likely).await.unwrap_or(false)
    }

    /// Bounds the bytes of the tail that is kept before a snapshot, since every start reads it. This also purges the log
    /// for a snapshot that Raft has not asked for, such as that of the last stop.
    async fn trim_tail(&self, snapshot: u64, purged: &mut u64) {
        let kept = self.raft.config().max_in_snapshot_log_to_keep;
        let behind = |index| self.log.bytes_behind(Some(index)).get();
        let most = behind(snapshot).saturating_add(kept.saturating_mul(KEPT_ENTRY_BYTES));
        let mut low = snapshot.saturating_sub(kept);
        let mut high = snapshot.saturating_sub(KEPT_ENTRIES);
        while low < high {
            let middle = low.midpoint(high);
            match behind(middle) > most {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        self.purge_log_to(low, purged).await;
    }

    /// Has the log purged up to an entry of the snapshot. One request is enough: Raft purges once nobody
    /// reads the entries.
    async fn purge_log_to(&self, upto: u64, purged: &mut u64) {
        if upto > *purged {
            *purged = upto;
            // A stopped Raft purges nothing.
            drop(self.raft.trigger().purge_log(upto).await);
        }
    }
}
