//! Keeps a copy of the group table outside of the metadata.
//!
//! A backup of the metadata knows where shards were when it was made. After a restore, the copy tells what
//! has moved since. So a disk deletes the shards of a slot that has moved away only after the copy names the
//! new disk.
//!
//! The copy also holds, sealed, who has access. So nobody whose access was withdrawn after the backup regains
//! it with a restore.

use super::UpkeepWorker;
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::upkeep::SealedAccess;
use std::error::Error;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::GroupTable;

/// Time between copies while slots move.
const COPY_INTERVAL: Duration = Duration::from_secs(5);
/// The list of who has access is copied again after this time even if it is unchanged, because the copy says
/// until when it is valid.
const ACCESS_RENEWAL_INTERVAL: Duration = Duration::from_secs(600);
/// Longest time before a failed copy is tried again.
const LONGEST_RETRY: Duration = Duration::from_secs(15);

/// Where the copies are stored.
pub trait GroupTableCopyStore: Debug + Send + Sync {
    /// Replaces the copy, durably. `access` says who has access. May block for a while. Returns the copy's bytes, which
    /// the disks get as well.
    ///
    /// # Errors
    /// When it fails. The previous copy is then still there.
    fn write_copy(
        &self,
        table: &GroupTable,
        access: Option<&SealedAccess>,
    ) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>>;
}

impl UpkeepWorker {
    /// The last table that was copied. Without a copy store, the newest table.
    pub(super) fn copied_table(&self) -> Arc<GroupTable> {
        match self.config.table_copies {
            Some(_) => Arc::clone(&self.copied_table.lock()),
            None => self.table(),
        }
    }

    pub(super) fn start_table_copies(self: &Arc<Self>) {
        if let Some(store) = self.config.table_copies.clone() {
            let schedule = Schedule::every(COPY_INTERVAL)
                .pause_first()
                .retry_after(COPY_INTERVAL, LONGEST_RETRY);
            let job = TableCopies {
                store,
                access: None,
                renewed: Instant::now(),
            };
            self.jobs
                .start("copies of the group table", schedule, self, job);
        }
    }
}

/// Copies each new table. If several follow each other quickly, only the last one.
struct TableCopies {
    store: Arc<dyn GroupTableCopyStore>,
    access: Option<Arc<SealedAccess>>,
    renewed: Instant,
}

impl Job<UpkeepWorker> for TableCopies {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let known = self
            .access
            .as_ref()
            .filter(|_| self.renewed.elapsed() < ACCESS_RENEWAL_INTERVAL);
        let newer = match worker
            .upkeep
            .access(known.map(|access| access.version))
            .await
        {
            Ok(newer) => newer,
            Err(error) => {
                turn.fail(format!("the list of who has access is not copied: {error}"));
                None
            }
        };
        let table = worker.table();
        // No table has been learnt yet.
        if table.version == 0 || newer.is_none() && table.version == worker.copied_table().version {
            return Ok(Outcome::Idle);
        }
        if let Some(newer) = newer {
            (self.access, self.renewed) = (Some(Arc::new(newer)), Instant::now());
        }
        let (store, new_table, access) = (
            Arc::clone(&self.store),
            Arc::clone(&table),
            self.access.clone(),
        );
        let written =
            tokio::task::spawn_blocking(move || store.write_copy(&new_table, access.as_deref()));
        let written = written.await.unwrap_or_else(|broken| Err(broken.into()));
        let copy = written.map_err(|error| {
            self.access = None;
            let cause = error
                .source()
                .map(|cause| format!(": {cause}"))
                .unwrap_or_default();
            format!("{error}{cause}; disks keep the shards of slots that have moved away")
        })?;
        worker
            .node
            .keep_group_table(table.incarnation(), copy.into())
            .await;
        *worker.copied_table.lock() = table;
        Ok(Outcome::Idle)
    }
}
