//! Deletes the shards of dead blobs, and reports it. The metadata service says which.

use super::{POLL_INTERVAL, UpkeepWorker};
use crate::disks::open_disk::queue::DeleteError;
use crate::volumes::plan::DeletedShards;
use std::sync::atomic::Ordering;
use types::DiskId;
use types::wire::upkeep::{DeleteTask, RunSlot};

impl UpkeepWorker {
    pub(super) async fn run_deletions(&self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !self.hints.deletes.is_time_to_ask() {
                continue;
            }
            for disk in self.serving_disks().await {
                self.while_serving(disk, self.run_delete_tasks(disk)).await;
            }
        }
    }

    /// Works through the delete tasks of a disk.
    async fn run_delete_tasks(&self, disk: DiskId) {
        let mut after: Option<RunSlot> = None;
        loop {
            let tasks = match self.upkeep.deletes(disk, after).await {
                Ok(tasks) => tasks,
                Err(error) => {
                    tracing::debug!(%disk, %error, "delete tasks are fetched again later");
                    return;
                }
            };
            let Some(last) = tasks.last() else { return };
            after = Some(last.at);
            let removals = tasks.iter().map(|task| self.delete_run(disk, task));
            let removals = futures::future::join_all(removals);
            let removed = self.node.throttle().run_piece(removals).await;
            let done: Vec<RunSlot> = removed.into_iter().flatten().collect();
            if done.is_empty() {
                continue;
            }
            if let Err(error) = self.upkeep.deleted(disk, done).await {
                tracing::debug!(%disk, %error, "deletes are reported again later");
            }
        }
    }

    async fn delete_run(&self, disk: DiskId, task: &DeleteTask) -> Option<RunSlot> {
        let RunSlot {
            group,
            first_chunk,
            slot,
        } = task.at;
        let chunks = first_chunk..=first_chunk.plus(u64::from(task.chunks).max(1) - 1);
        let deleted = self.node.delete(disk, group, slot, chunks, task.epoch);
        self.count_deletion(disk, deleted.await).map(|_| task.at)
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
