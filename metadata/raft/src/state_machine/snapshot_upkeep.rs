//! Keeps the files of a layered snapshot in order, in the background.
//!
//! ```text
//! merge    after each snapshot, what is due
//! verify   all files: after the start, after the base has changed, and once a week
//! mend     a snapshot with a damaged file is written again from the store
//! forget   for a destruction: leaves no file of snapshot or log with a row that was deleted before it
//! ```

use super::snapshot_builder::OnFull;
use super::{RaftHandle, RowSnapshotBuilder, StateMachine};
use crate::storage::log::LogView;
use crate::storage::snapshot::{Layer, LayerMerger, RowCheck, SnapshotError, SnapshotFile};
use crate::storage::throttle::Throttle;
use metadata_state::store::describe;
use openraft::async_runtime::watch::WatchReceiver;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use types::ByteCount;

/// After a failure, and between two looks whether a verification is due.
const PAUSE: Duration = Duration::from_secs(10);
const VERIFY_EVERY: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long a stopping server may take to write its last changes.
const SAVE_WITHIN: Duration = Duration::from_secs(10);

pub(crate) struct SnapshotUpkeep {
    builder: RowSnapshotBuilder,
    log: LogView,
    forgetting: Mutex<Option<ClosedLog>>,
}

/// The part of the log from before a destruction.
struct ClosedLog {
    destruction: u64,
    last_file: u32,
    /// Those files have no applied entry beyond this one.
    last_entry: u64,
    /// Later calls change nothing, so that they disturb no snapshot that this server receives.
    is_forgotten: bool,
}

impl StateMachine {
    pub(crate) fn upkeep(&self, log: &LogView) -> Arc<SnapshotUpkeep> {
        Arc::new(SnapshotUpkeep {
            builder: self.builder(OnFull::Fail),
            log: log.clone(),
            forgetting: Mutex::default(),
        })
    }
}

impl SnapshotUpkeep {
    /// Never returns.
    pub(super) async fn run(&self) {
        futures::join!(self.keep_merged(), self.keep_verified());
    }

    /// Whether so many changes have gathered in memory that a snapshot is due.
    pub(super) fn has_many_changes(&self) -> bool {
        self.builder.gate.changed.is_due()
    }

    /// Writes the changes since the last snapshot. Raft must have stopped.
    pub(crate) async fn close(&self) {
        let why = match timeout(SAVE_WITHIN, self.builder.save_changes()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => describe(&error),
            Err(_) => "it takes too long".to_owned(),
        };
        tracing::warn!(
            why,
            "no snapshot was written at the stop: the next one reads all rows"
        );
    }

    pub(crate) fn merger(&self) -> LayerMerger<'_> {
        LayerMerger {
            snapshots: &self.builder.snapshots,
            room: &self.builder.room,
            served: &self.builder.gate.served,
        }
    }

    /// Writes the snapshot again if it is damaged.
    pub(crate) async fn mend(&self) -> Result<(), SnapshotError> {
        if self.current().await.is_some_and(|file| file.is_damaged()) {
            let mut likely = ByteCount::ZERO;
            self.builder.attempt(&mut likely).await?;
            tracing::warn!("the damaged metadata snapshot was written again");
        }
        Ok(())
    }

    async fn keep_merged(&self) {
        loop {
            let done = async {
                self.mend().await?;
                self.merger().merge_what_is_due().await
            };
            match done.await.map_err(|error| describe(&error)) {
                Ok(()) => self.builder.snapshots.rows.changed.notified().await,
                Err(error) => {
                    tracing::warn!(error, "the snapshot's files were not merged or mended");
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn keep_verified(&self) {
        let mut verified: Option<(Layer, Instant)> = None;
        loop {
            sleep(PAUSE).await;
            let Some(file) = self.current().await.filter(|file| !file.is_damaged()) else {
                continue;
            };
            let Some(manifest) = file.manifest.as_ref().filter(|it| it.merging.is_none()) else {
                continue;
            };
            let base = manifest.base();
            if (verified.as_ref()).is_some_and(|(it, at)| it == base && at.elapsed() < VERIFY_EVERY)
            {
                continue;
            }
            match self.verify(&file).await {
                Ok(()) => verified = Some((base.clone(), Instant::now())),
                Err(SnapshotError::Superseded) => {}
                Err(error @ SnapshotError::OtherRows) => {
                    // Nothing says which file is wrong.
                    for wrong in manifest.files() {
                        file.rows.note_failure(&wrong.id.name, &error);
                    }
                }
                Err(error) => tracing::warn!(%error, "the snapshot's files were not verified"),
            }
        }
    }

    /// Gives up once a merge wants to replace the files that it reads.
    async fn verify(&self, file: &Arc<SnapshotFile>) -> Result<(), SnapshotError> {
        let Some(manifest) = &file.manifest else {
            return Ok(());
        };
        let mut check = RowCheck::of(&file.rows, manifest).await?;
        let mut rests = Throttle::new(&self.builder.gate.served);
        let mut seen = Arc::downgrade(file);
        while !check.is_done().await? {
            rests.pause().await;
            let current = self.current().await.ok_or(SnapshotError::Superseded)?;
            if !seen.ptr_eq(&Arc::downgrade(&current)) {
                if current.manifest.as_ref().map(|it| it.base()) != Some(manifest.base()) {
                    return Err(SnapshotError::Superseded);
                }
                seen = Arc::downgrade(&current);
            }
        }
        Ok(())
    }

    /// Takes the next step of [`RaftNode::forget_deleted_rows`]. Returns whether none is left.
    pub(crate) async fn forget(&self, raft: &RaftHandle, destruction: u64) -> io::Result<bool> {
        let last_entry = || self.log.last().map_or(0, |at| at.index);
        let mut closed = self.forgetting.lock().await;
        closed.take_if(|closed| closed.destruction != destruction);
        let closed = closed.get_or_insert_with(|| ClosedLog {
            destruction,
            last_file: self.log.close_file(),
            last_entry: last_entry(),
            is_forgotten: false,
        });
        if closed.is_forgotten {
            return Ok(true);
        }
        let (applied, snapshot) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_applied, metrics.snapshot)
        };
        let reaches = |at: Option<u64>| at >= Some(closed.last_entry);
        if !reaches(applied.map(|at| at.index)) {
            return Ok(false);
        }
        let has_destroyed_rows = (self.current().await)
            .and_then(|file| Some(file.manifest.as_ref()?.has_destroyed_rows()));
        if !reaches(snapshot.map(|at| at.index)) || has_destroyed_rows.is_none() {
            raft.trigger().snapshot().await.map_err(io::Error::other)?;
            return Ok(false);
        }
        // `keep_merged` is at it. The log is purged afterwards, so that other servers have had time to fetch it.
        if has_destroyed_rows == Some(true) {
            return Ok(false);
        }
        if self.log.first_file() <= closed.last_file {
            if reaches(self.log.purged().map(|at| at.index)) {
                // Only a further purge removes a file that was still being written at the last one.
                closed.last_entry = last_entry();
            }
            let purged = raft.trigger().purge_log(closed.last_entry).await;
            return purged.map(|()| false).map_err(io::Error::other);
        }
        // So that no new file is taken for an old one.
        let snapshots = &self.builder.snapshots;
        let _merging = snapshots.merging.lock().await;
        let _building = snapshots.building.lock().await;
        closed.is_forgotten = snapshots.remove_all_but_current().await?;
        Ok(closed.is_forgotten)
    }

    async fn current(&self) -> Option<Arc<SnapshotFile>> {
        self.builder.snapshots.current().await
    }
}
