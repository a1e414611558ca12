//! Compares each slot of a disk with the metadata.
//!
//! | when | which shards |
//! | --- | --- |
//! | a disk begins to serve, because it may have missed writes and deletes | all |
//! | once in each period of the scrub | all |
//! | an operator runs `strongroom check`, which may only ask for a report | all |
//! | every hour | those that may have been written since the last comparison (`progress`) |
//! | every hour, while a volume is partly read (`volumes::accounts`) | all |
//!
//! The comparison also counts the bytes in each slot. The metadata leader balances the disks by them.

pub(crate) mod compare;
pub(crate) mod orphans;
mod progress;
mod slot_sizes;

pub(super) use slot_sizes::SlotSizeReports;

use super::UpkeepWorker;
use crate::node::Node;
use crate::upkeep::reconcile::compare::{InventoryDifference, compare_inventory};
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::shard_store::{DiskReport, ReadError};
use parking_lot::Mutex;
use progress::{DiskProgress, first_unsettled};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::{Group, Slot};
use types::{ChunkId, DiskId, Epoch, ShardKey};

/// How often all shards are compared if the scrub has no period.
const WHOLE_INTERVAL: Duration = Duration::from_secs(7 * 24 * 3600);

/// The disks that were compared: how far, and when all their shards last were.
#[derive(Default)]
pub(super) struct ComparedDisks(Mutex<BTreeMap<DiskId, (Arc<DiskProgress>, Instant)>>);

/// What happens to orphans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrphanHandling {
    /// Delete them unless there are too many, and rebuild missing shards.
    Remove,
    /// Only report them.
    ReportOnly,
}

/// Result of the comparison of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconcileReport {
    /// Shards on the disk.
    pub held: u64,
    /// Shards that should be on the disk, but are not. The metadata did not know of it.
    pub missing: Vec<ShardKey>,
    /// Missing shards that the metadata already knows of. They are being rebuilt.
    pub known_missing: u64,
    /// Shards that belong to no run and no lease.
    pub orphans: Vec<ShardKey>,
    /// Shards whose ids were never issued.
    pub never_issued: Vec<ShardKey>,
    /// Orphans that were deleted.
    pub removed: u64,
}

impl ReconcileReport {
    fn differences(&self) -> usize {
        self.missing.len() + self.orphans.len() + self.never_issued.len()
    }
}

/// Why a disk was not compared.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// The metadata service did not answer.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The disk did not answer.
    #[error(transparent)]
    Disk(#[from] ReadError),
}

/// Compares each disk when it begins to serve, and regularly. This includes read-only disks.
pub(super) struct Comparison;

impl Job<UpkeepWorker> for Comparison {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        for disk in worker.disks_where(DiskReport::is_readable).await {
            turn.report(format!("compares {disk}"));
            let compared =
                worker.while_disk(DiskReport::is_readable, disk, worker.reconcile_if_due(disk));
            if let Some(Err(error)) = compared.await {
                turn.fail(format!("{disk}: {error}"));
            }
        }
        Ok(Outcome::Idle)
    }
}

impl UpkeepWorker {
    /// Compares a disk with the metadata, if that is due.
    async fn reconcile_if_due(&self, disk: DiskId) -> Result<(), ReconcileError> {
        let serving = self.node.readable_disk(disk)?;
        let due = serving
            .shared()
            .reconciliation
            .is_due(self.config.reconcile_interval);
        // The disk has begun to serve, or an operator has asked.
        let is_requested = serving.shared().reconciliation.is_due(Duration::MAX);
        let handling = match serving.shared().check_writable() {
            Ok(()) => OrphanHandling::Remove,
            // A read-only disk accepts no deletes.
            Err(_) => OrphanHandling::ReportOnly,
        };
        let has_partly_read = serving.shared().state().store.volumes().has_partly_read();
        // A failed disk can only be reopened when nobody holds it, and is then compared again.
        let opened = Arc::downgrade(serving.shared());
        drop(serving);
        let mut all_noted = false;
        // Without room for more suspects, the findings would be lost.
        if due && !self.node.suspects().is_full() {
            let period = self.config.scrub_period.unwrap_or(WHOLE_INTERVAL);
            let known = self.compared.0.lock().get(&disk).cloned();
            // Progress also passes over shards that are known to be missing.
            let known = known.filter(|_| !has_partly_read);
            let known = known.filter(|(_, whole_at)| !is_requested && whole_at.elapsed() < period);
            let (known, whole_at) = known.unwrap_or_else(|| (Arc::default(), Instant::now()));
            let (findings, progress) = self.find_differences(disk, handling, &known).await?;
            // Without a group table, no slot is compared and nothing seems to be missing.
            let lacks_none =
                !progress.is_empty() && findings.missing.is_empty() && findings.known_missing == 0;
            if has_partly_read
                && lacks_none
                && let Some(open_disk) = opened.upgrade()
            {
                let mut state = open_disk.state_mut();
                state.store.volumes_mut().release_partly_read();
            }
            self.compared
                .0
                .lock()
                .insert(disk, (Arc::new(progress), whole_at));
            all_noted = self.queue_repairs(disk, &findings.missing);
        }
        let Some(open_disk) = opened.upgrade() else {
            return Ok(());
        };
        if all_noted {
            open_disk.reconciliation.mark_done();
        }
        // While many shards are being rebuilt, some may not be reported yet.
        if !self.node.suspects().has_any_on(disk) {
            open_disk.reconciliation.mark_reported();
        }
        Ok(())
    }

    /// Compares a disk with the metadata.
    ///
    /// # Errors
    /// When the disk does not serve, or the metadata service does not answer.
    pub async fn reconcile(
        &self,
        disk: DiskId,
        handling: OrphanHandling,
    ) -> Result<ReconcileReport, ReconcileError> {
        let (findings, _) = self
            .find_differences(disk, handling, &DiskProgress::default())
            .await?;
        if handling == OrphanHandling::Remove {
            self.queue_repairs(disk, &findings.missing);
        }
        Ok(findings)
    }

    /// Like `reconcile`, but begins where `known` says, and does not queue the missing shards for repair.
    async fn find_differences(
        &self,
        disk: DiskId,
        handling: OrphanHandling,
        known: &DiskProgress,
    ) -> Result<(ReconcileReport, DiskProgress), ReconcileError> {
        let collector = self.collectors.of(disk);
        let turn = match handling {
            OrphanHandling::Remove => Some(collector.turn.lock().await),
            OrphanHandling::ReportOnly => None,
        };
        if turn.is_some() {
            self.load_orphan_limiter(disk, &collector).await;
        }
        let table = self.refresh_table().await;
        let mut findings = ReconcileReport::default();
        let (mut epochs, mut progress) = (BTreeMap::new(), DiskProgress::default());
        for group in &table.groups {
            for (slot, member) in (0..).map(Slot).zip(&group.members) {
                if member.disk == disk {
                    let epoch = self.reconcile_slot(
                        disk,
                        (group, slot),
                        known,
                        &mut progress,
                        &mut findings,
                    );
                    epochs.entry(group.id).or_insert(epoch.await?);
                }
            }
        }
        if turn.is_some() {
            let collected = self.delete_orphans(disk, &collector, &epochs, &mut findings);
            collected.await;
        }
        let ReconcileReport {
            held,
            missing,
            orphans,
            never_issued: strays,
            removed,
            ..
        } = &findings;
        if findings.differences() > 0 {
            tracing::warn!(
                %disk, held, missing = missing.len(), orphans = orphans.len(), removed,
                strays = strays.len(), "the disk was compared with the metadata"
            );
        }
        Ok((findings, progress))
    }

    /// Compares one slot. Returns the epoch of the first answer. Deletes of orphans name it, so they are
    /// refused if the slot has changed since.
    async fn reconcile_slot(
        &self,
        disk: DiskId,
        (group, slot): (&Group, Slot),
        known: &DiskProgress,
        progress: &mut DiskProgress,
        findings: &mut ReconcileReport,
    ) -> Result<Epoch, ReconcileError> {
        let node: &Node = &self.node;
        let unavailable = || ReadError::DiskUnavailable { disk };
        let inventory = node.inventory(disk, group.id, slot);
        let inventory = inventory.map_err(|_| unavailable())?;
        findings.held += inventory.len() as u64;
        let begin = known.start(group, slot, &inventory);
        let held = inventory.iter().map(|shard| shard.chunk);
        let held: Vec<ChunkId> = held.filter(|chunk| *chunk >= begin).collect();
        let differences_before = findings.differences();
        let key = |chunk| ShardKey {
            group: group.id,
            chunk,
            index: slot.0,
        };
        let mut from = Some(begin);
        let mut first_answer = None;
        while let Some(start) = from {
            let covered = self.upkeep.covered(group.id, start).await?;
            from = covered.up_to.map(|upper| upper.plus(1));
            first_answer.get_or_insert((covered.epoch, first_unsettled(&covered, begin)));
            let compared = async { compare_inventory(&held, start, &covered, slot, group.profile) };
            let difference = node.throttle().run_piece(compared).await;
            let InventoryDifference {
                missing,
                known_missing: known,
                orphans,
                never_issued: strays,
            } = difference;
            findings.known_missing += known;
            if !missing.is_empty() {
                // Shards that arrived after the inventory was taken are not missing.
                let now = node.inventory(disk, group.id, slot);
                let now = now.map_err(|_| unavailable())?;
                let landed = |chunk: &ChunkId| now.binary_search_by_key(chunk, |s| s.chunk).is_ok();
                let missing = missing.into_iter().filter(|chunk| !landed(chunk));
                findings.missing.extend(missing.map(key));
            }
            findings.never_issued.extend(strays.into_iter().map(key));
            findings.orphans.extend(orphans.into_iter().map(key));
        }
        let (epoch, unsettled) = first_answer.expect("the loop has asked once");
        // What was found is looked at again, until it is mended.
        let agrees = findings.differences() == differences_before;
        progress.note(
            group,
            slot,
            &inventory,
            if agrees { unsettled } else { begin },
        );
        Ok(epoch)
    }
}
