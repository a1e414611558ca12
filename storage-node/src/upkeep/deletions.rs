//! Deletes the shards of dead blobs, and reports it. The metadata service says which.

use super::{UpkeepWorker, none_if_removed};
use crate::disks::open_disk::queue::DeleteError;
use crate::volumes::plan::DeletedShards;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::upkeep::{DeleteTask, RunSlot};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use types::DiskId;

pub(super) struct Deletions;

impl Job<UpkeepWorker> for Deletions {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        if worker.hints.deletes.is_time_to_ask() || turn.is_retry() {
            for disk in worker.serving_disks().await {
                if let Some(Err(error)) = worker
                    .while_serving(disk, worker.run_delete_tasks(disk, turn))
                    .await
                {
                    turn.fail(format!("{disk}: {error}"));
                }
            }
        }
        Ok(Outcome::Idle)
    }
}

impl UpkeepWorker {
    /// Works through the delete tasks of a disk.
    async fn run_delete_tasks(&self, disk: DiskId, turn: &Turn) -> Result<(), MetadataError> {
        let mut after: Option<RunSlot> = None;
        loop {
            let tasks = none_if_removed(self.upkeep.deletes(disk, after).await)?;
            let Some(last) = tasks.last() else {
                return Ok(());
            };
            after = Some(last.at);
            let removals = tasks.iter().map(|task| self.delete_run(disk, task, turn));
            let removals = futures::future::join_all(removals);
            let removed = self.node.throttle().run_piece(removals).await;
            let done: Vec<RunSlot> = removed.into_iter().flatten().collect();
            if done.is_empty() {
                continue;
            }
            if let Err(error) = self.upkeep.deleted(disk, done).await {
                turn.fail(format!("{disk}: {error}"));
            }
        }
    }

    async fn delete_run(&self, disk: DiskId, task: &DeleteTask, turn: &Turn) -> Option<RunSlot> {
        let RunSlot {
            group,
            first_chunk,
            slot,
        } = task.at;
        let chunks = first_chunk..=first_chunk.plus(u64::from(task.chunks).max(1) - 1);
        let deleted = self.node.delete(disk, group, slot, chunks, task.epoch);
        let deleted = deleted.await;
        // The other refusals pass by themselves, or the disk's state shows them.
        if let Err(error @ DeleteError::Full { .. }) = &deleted {
            turn.fail(error);
        }
        self.count_deletion(disk, deleted).map(|_| task.at)
    }

    /// Counts deleted shards. `None` means that the delete must be tried again.
    pub(super) fn count_deletion(
        &self,
        disk: DiskId,
        removed: Result<DeletedShards, DeleteError>,
    ) -> Option<u64> {
        match removed {
            Ok(DeletedShards { shards, .. }) => {
                self.counters.removed.fetch_add(shards, Ordering::Relaxed);
                Some(shards)
            }
            Err(error) => {
                tracing::debug!(%disk, %error, "shards are deleted later");
                None
            }
        }
    }
}
