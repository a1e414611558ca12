//! Reads and verifies every shard of a disk, for `strongroom check`.

use super::UpkeepWorker;
use super::reconcile::ReconcileError;
use super::reconcile::compare::contains;
use crate::node::Node;
use futures::StreamExt;
use messages::shard_store::ReadError;
use std::time::Duration;
use tokio::time::sleep;
use types::placement::Slot;
use types::{DiskId, ShardKey};

/// Shards that are read at once while there are no client requests.
const CONCURRENT_READS: usize = 4;
/// Time before another try if a disk has too many reads.
const BUSY_RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl UpkeepWorker {
    /// Reads and verifies every shard of a disk. Returns the damaged ones. Calls `read` after each shard.
    ///
    /// # Errors
    /// When the disk does not serve.
    pub async fn verify_all(
        &self,
        disk: DiskId,
        read: impl Fn() + Send + Sync,
    ) -> Result<Vec<ShardKey>, ReconcileError> {
        let table = self.table();
        let node: &Node = &self.node;
        let mut corrupt = Vec::new();
        for group in &table.groups {
            for (slot, member) in (0..).map(Slot).zip(&group.members) {
                if member.disk != disk {
                    continue;
                }
                let held = node.inventory(disk, group.id, slot);
                let held = held.map_err(|_| ReadError::DiskUnavailable { disk })?;
                let verified = held.into_iter().map(|shard| ShardKey {
                    group: group.id,
                    chunk: shard.chunk,
                    index: slot.0,
                });
                let verified = verified.map(async |key| {
                    let damaged = self.is_damaged(disk, key).await;
                    read();
                    (key, damaged)
                });
                let mut verified =
                    futures::stream::iter(verified).buffer_unordered(CONCURRENT_READS);
                while let Some((key, damaged)) = verified.next().await {
                    if damaged? {
                        corrupt.push(key);
                    }
                }
            }
        }
        Ok(corrupt)
    }

    /// Those of these shards that are kept whole. The others are remains of a failed write, or belong to a deleted object.
    /// Nothing reads or repairs them, and they may stay until their lease or the reclaim delay has ended.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn needed_among(&self, shards: &[ShardKey]) -> Result<Vec<ShardKey>, ReconcileError> {
        let mut sorted = shards.to_vec();
        sorted.sort_by_key(|key| (key.group, key.chunk));
        let (mut needed, mut left) = (Vec::new(), &sorted[..]);
        while let Some(first) = left.first() {
            let covered = self.upkeep.covered(first.group, first.chunk).await?;
            let is_answered = |key: &ShardKey| {
                key.group == first.group && covered.up_to.is_none_or(|last| key.chunk <= last)
            };
            let is_needed = |key: &&ShardKey| {
                let mut living = covered
                    .runs
                    .iter()
                    .filter(|run| !run.condemned && !run.dead);
                living.any(|run| contains(&run.chunks, key.chunk))
            };
            let (answered, rest) = left.split_at(left.partition_point(is_answered).max(1));
            needed.extend(answered.iter().filter(is_needed));
            left = rest;
        }
        Ok(needed)
    }

    /// Whether a shard is damaged. A shard that was deleted meanwhile is not. Waits while the disk has too
    /// many reads.
    ///
    /// # Errors
    /// When the disk does not serve.
    pub(super) async fn is_damaged(&self, disk: DiskId, key: ShardKey) -> Result<bool, ReadError> {
        let node: &Node = &self.node;
        loop {
            match node.verify(disk, key).await {
                Ok(()) | Err(ReadError::Missing { .. }) => return Ok(false),
                Err(ReadError::Busy { .. }) => sleep(BUSY_RETRY_INTERVAL).await,
                Err(error @ ReadError::DiskUnavailable { .. }) => return Err(error),
                Err(_) => return Ok(true),
            }
        }
    }

    /// Queues shards of a disk for repair. Returns `false` if there was no room for some. The next comparison
    /// finds those again.
    pub fn queue_repairs(&self, disk: DiskId, shards: &[ShardKey]) -> bool {
        let shards = shards.iter().map(|key| (disk, *key));
        self.node.suspects().add(shards)
    }
}
