//! Deletes orphans: shards that belong to no run and no lease. If there are many, they are not left-overs of
//! uploads but a sign of a mistake. Then an operator must decide.
//!
//! ```text
//! compare the disk -> orphans -> does the limiter allow them? -- yes --> delete and count them
//!                                                             `- no ---> delete none, and wait for an operator
//! ```
//!
//! Shards that the metadata service wants deleted are not orphans. They are neither counted nor stopped.

pub mod limiter;

use crate::node::Node;
use crate::upkeep::UpkeepWorker;
use crate::upkeep::reconcile::ReconcileReport;
use futures::future::join_all;
use limiter::OrphanLimiter;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use types::placement::Slot;
use types::{DiskId, Epoch, GroupId, ShardKey};

/// Orphans that are deleted before their number is saved. After a crash, at most these are not counted.
const DELETES_PER_PIECE: usize = 100;

/// The orphan collectors of a storage server's disks.
#[derive(Default)]
pub(in crate::upkeep) struct OrphanCollectors(Mutex<BTreeMap<DiskId, Arc<OrphanCollector>>>);

impl OrphanCollectors {
    pub(in crate::upkeep) fn of(&self, disk: DiskId) -> Arc<OrphanCollector> {
        Arc::clone(self.0.lock().entry(disk).or_default())
    }
}

/// The orphan collector of one disk.
#[derive(Default)]
pub(in crate::upkeep) struct OrphanCollector {
    /// Held while orphans are looked for and deleted. Otherwise the same ones could be counted twice.
    pub(in crate::upkeep) turn: tokio::sync::Mutex<()>,
    /// The limiter once it was read from the disk, and the time up to which it has counted.
    limiter: Mutex<Option<(OrphanLimiter, Instant)>>,
}

impl OrphanCollector {
    /// Changes the limiter, if it has been read.
    fn update_limiter<T>(&self, change: impl FnOnce(&mut OrphanLimiter) -> T) -> Option<T> {
        let mut known = self.limiter.lock();
        known.as_mut().map(|(limiter, _)| change(limiter))
    }

    /// Counts the time since the last call. Returns whether the limiter must be saved.
    fn add_elapsed_time(&self) -> bool {
        let mut known = self.limiter.lock();
        known.as_mut().is_some_and(|(limiter, at)| {
            let since = std::mem::replace(at, Instant::now());
            limiter.add_time(since.elapsed())
        })
    }
}

/// Why orphans were not released.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// No orphans wait for an operator. Or the disk does not serve, or has not been compared yet.
    #[error("{0} has no orphans that wait for an operator, as far as is known")]
    NoneWaiting(DiskId),
    /// There are more orphans than the operator has seen.
    #[error("{waiting} orphans wait on {disk} by now: look at them again")]
    MoreWaiting {
        disk: DiskId,
        /// Their number.
        waiting: u64,
    },
}

impl UpkeepWorker {
    /// Releases the waiting orphans of a disk. They are deleted soon. `seen` is the number that the operator
    /// was shown.
    ///
    /// # Errors
    /// When none wait, or more than `seen`.
    pub fn release_orphans(&self, disk: DiskId, seen: u64) -> Result<(), ReleaseError> {
        let none = || ReleaseError::NoneWaiting(disk);
        let serving = self.node.readable_disk(disk).map_err(|_| none())?;
        let released = self.collectors.of(disk).update_limiter(|limiter| {
            let waiting = limiter.waiting.ok_or_else(none)?;
            if waiting > seen {
                return Err(ReleaseError::MoreWaiting { disk, waiting });
            }
            limiter.release();
            Ok(waiting)
        });
        let orphans = released.ok_or_else(none)??;
        tracing::info!(%disk, orphans, "an operator has released the disk's orphans");
        serving.set_waiting_orphans(None);
        serving.shared().reconciliation.request();
        Ok(())
    }

    /// Reads the limiter of a disk unless that was done before, and counts the time.
    pub(in crate::upkeep) async fn load_orphan_limiter(
        &self,
        disk: DiskId,
        collector: &OrphanCollector,
    ) {
        if collector.update_limiter(|_| ()).is_none() {
            let Ok(serving) = self.node.readable_disk(disk) else {
                return;
            };
            let decode = |half: &[u8]| OrphanLimiter::decode(half, disk);
            let read = serving.read_state(limiter::FILE_NAME, decode, |half| half.sequence);
            match read.await {
                Ok(limiter) => {
                    let limiter = limiter.unwrap_or_default();
                    *collector.limiter.lock() = Some((limiter, Instant::now()));
                }
                Err(error) => {
                    tracing::warn!(%disk, %error, "orphans are not deleted: the count of earlier deletions cannot be read");
                    return;
                }
            }
        }
        let changed = collector.add_elapsed_time();
        self.save_orphan_limiter(disk, collector, changed).await;
    }

    /// Deletes the orphans that were found on a disk, if the limiter allows it.
    pub(in crate::upkeep) async fn delete_orphans(
        &self,
        disk: DiskId,
        collector: &OrphanCollector,
        epochs: &BTreeMap<GroupId, Epoch>,
        findings: &mut ReconcileReport,
    ) {
        let orphans = findings.orphans.len() as u64;
        let allowed = collector.update_limiter(|limiter| {
            let before = *limiter;
            (limiter.allow(orphans, findings.held), before, *limiter)
        });
        // Without the number of earlier deletes, nothing may be deleted.
        let Some((allowed, before, now)) = allowed else {
            return;
        };
        self.save_orphan_limiter(disk, collector, before != now)
            .await;
        if !allowed {
            if before.waiting.is_none() {
                tracing::error!(%disk, orphans, "too many orphans: none are deleted until an operator releases them with `strongroom disk collect`");
            }
            return;
        }
        for some in findings.orphans.chunks(DELETES_PER_PIECE) {
            let node: &Node = &self.node;
            let removals = some
                .iter()
                .map(|key| self.delete_orphan(disk, *key, epochs[&key.group]));
            let removed: u64 = node
                .throttle()
                .run_piece(join_all(removals))
                .await
                .iter()
                .sum();
            findings.removed += removed;
            collector.update_limiter(|limiter| limiter.count_removed(removed));
            self.save_orphan_limiter(disk, collector, removed > 0).await;
        }
    }

    async fn delete_orphan(&self, disk: DiskId, key: ShardKey, epoch: Epoch) -> u64 {
        let (slot, chunks) = (Slot(key.index), key.chunk..=key.chunk);
        let deleted = self.node.delete(disk, key.group, slot, chunks, epoch);
        self.count_deletion(disk, deleted.await).unwrap_or(0)
    }

    /// Publishes the limiter's state, and saves it if it has `changed`.
    async fn save_orphan_limiter(&self, disk: DiskId, collector: &OrphanCollector, changed: bool) {
        let Ok(serving) = self.node.readable_disk(disk) else {
            return;
        };
        let limiter = collector.update_limiter(|limiter| {
            limiter.sequence += u64::from(changed);
            *limiter
        });
        let Some(limiter) = limiter else { return };
        serving.set_waiting_orphans(limiter.waiting);
        if changed && serving.shared().check_writable().is_ok() {
            let half = limiter.encode(disk);
            serving
                .write_state(limiter::FILE_NAME, limiter.sequence, half)
                .await;
        }
    }
}
