//! Copies the slots that a disk takes over.
//!
//! ```text
//! fetch the tasks -> copy or rebuild each run of the slot, verified and durable -> report
//! ```
//!
//! One disk does this in turn with cleaning up the slots that it has given away (`leftovers`), each with the newest
//! table. So a slot that comes back to a disk is not cleaned up while it is copied. See `docs/design/placement.md`,
//! Moving a slot.

use super::pace::CONCURRENT_SHARDS;
use super::repair::peers::Presence;
use super::{PAUSED, POLL_INTERVAL, REPORT_INTERVAL, UpkeepWorker, none_if_removed};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use jobs::{Failure, Job, Outcome, Turn};
use messages::ShardStore;
use messages::upkeep::{ChunkCoverage, CoveredRun, MAX_TASKS, MoveTask, RepairTask, RunSlot};
use parking_lot::Mutex;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use types::placement::GroupTable;
use types::placement::{Group, Slot};
use types::{ChunkId, DiskId, Epoch, GroupId, ShardKey};

/// How often each disk asks for slots, even if there are none: disks that do not ask get none.
const TASK_INTERVAL: Duration = Duration::from_secs(5);
/// Time between clean-ups, and how long one may keep slots waiting that move to the disk.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(10);
/// For a disk without slots, one slot is estimated as this part of its data.
const ASSUMED_SLOTS: u64 = 100;

/// How far a slot has been copied.
struct CopyProgress {
    epoch: Epoch,
    /// All earlier runs are on the disk.
    copied_before: ChunkId,
    /// Runs that count as missing in the slot, and were checked all the same.
    checked_missing: BTreeSet<ChunkId>,
    /// Whether a shard could not be rebuilt that does not count as missing yet.
    has_left_out: AtomicBool,
}

/// Every disk works on its own. So one that copies for hours, or hangs, does not hold up others. A step drives them all
/// for a second, so the job has no pauses.
#[derive(Default)]
pub(super) struct Moves {
    served: BTreeSet<DiskId>,
    disks: FuturesUnordered<BoxFuture<'static, DiskId>>,
}

impl Job<UpkeepWorker> for Moves {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let mut look = pin!(async {
            tokio::time::sleep(POLL_INTERVAL).await;
            (worker.refresh_table().await, worker.serving_disks().await)
        });
        let (table, serving) = loop {
            tokio::select! {
                biased;
                found = &mut look => break found,
                Some(ended) = self.disks.next() => {
                    self.served.remove(&ended);
                    worker.move_failures.lock().remove(&ended);
                }
            }
        };
        for disk in serving {
            if self.served.insert(disk) {
                let worker = Arc::clone(worker);
                self.disks.push(Box::pin(async move {
                    worker
                        .while_serving(disk, worker.run_disk_moves(disk))
                        .await;
                    disk
                }));
            }
        }
        if let Some((disk, error)) = worker.move_failures.lock().first_key_value() {
            turn.fail(format!("{disk}: {error}"));
        }
        let moving = table.groups.iter().filter_map(|group| group.moving);
        let coming = moving.filter(|slot| self.served.contains(&slot.to)).count();
        turn.report(format!("slots to copy: {coming}"));
        Ok(match worker.pacer.is_paused() {
            true => Outcome::waiting(PAUSED),
            false => Outcome::more_if(coming > 0),
        })
    }
}

/// Reports the sizes and failures of the disks. The metadata leader distributes slots accordingly.
#[derive(Default)]
pub(super) struct CapacityReports {
    /// When the last report was sent, how many disks it had, and how many shards they had.
    last: Option<(Instant, (usize, u64))>,
}

impl Job<UpkeepWorker> for CapacityReports {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let notes = worker.node.capacity_reports();
        let contents = notes.iter().filter_map(|note| note.content);
        let counts = (notes.len(), contents.map(|it| it.shards).sum());
        // Reports say that a disk is back, and what is lost with it, so changes are reported sooner.
        if self
            .last
            .is_some_and(|(at, reported)| reported == counts && at.elapsed() < REPORT_INTERVAL)
        {
            return Ok(Outcome::NotDue);
        }
        for notes in notes.chunks(MAX_TASKS as usize) {
            if let Err(error) = worker.upkeep.note_disks(notes.to_vec()).await {
                turn.fail(error);
            }
        }
        self.last = Some((Instant::now(), counts));
        Ok(Outcome::Idle)
    }
}

impl UpkeepWorker {
    /// Copies the slots that a disk takes over, and cleans up those that it has given away.
    async fn run_disk_moves(&self, disk: DiskId) {
        let tasks = Mutex::default();
        let work = async {
            let (mut progress, mut cleared) = (BTreeMap::new(), Instant::now());
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                self.copy_slots(disk, &tasks, &mut progress).await;
                if cleared.elapsed() >= CLEANUP_INTERVAL {
                    let end = Instant::now() + CLEANUP_INTERVAL;
                    let goes_on = || Instant::now() < end || tasks.lock().is_empty();
                    self.clean_up_leftovers(disk, &goes_on).await;
                    cleared = Instant::now();
                }
            }
        };
        tokio::join!(self.poll_tasks(disk, &tasks), work);
    }

    /// Keeps `tasks` up to date, also while the disk copies.
    async fn poll_tasks(&self, disk: DiskId, tasks: &Mutex<Vec<MoveTask>>) {
        let mut asked: Option<Instant> = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let table = self.table();
            let mut moving = table.groups.iter().filter_map(|group| group.moving);
            let comes = moving.any(|moving| moving.to == disk);
            let held = table
                .groups
                .iter()
                .filter(|group| group.contains_disk(disk))
                .count() as u64;
            if !comes && asked.is_some_and(|asked| asked.elapsed() < TASK_INTERVAL) {
                continue;
            }
            let reports = self.node.report().await;
            let report = reports.iter().find(|report| report.disk == disk);
            let room = report.map_or(0, |report| {
                let slots = if held > 0 { held } else { ASSUMED_SLOTS };
                let slot = (report.used.get() / slots).max(1);
                u32::try_from(report.free.get() / slot).unwrap_or(u32::MAX)
            });
            match none_if_removed(self.upkeep.moves(disk, room).await) {
                Ok(now) => {
                    (*tasks.lock(), asked) = (now, Some(Instant::now()));
                    self.move_failures.lock().remove(&disk);
                }
                Err(error) => drop(self.move_failures.lock().insert(disk, error)),
            }
        }
    }

    /// Copies the content of the slots that a disk takes over.
    async fn copy_slots(
        &self,
        disk: DiskId,
        tasks: &Mutex<Vec<MoveTask>>,
        progress: &mut BTreeMap<GroupId, CopyProgress>,
    ) {
        let table = self.table();
        let now = tasks.lock().clone();
        let has_slot =
            |group: &GroupId| table.group(*group).is_some_and(|it| it.contains_disk(disk));
        progress.retain(|group, progress| {
            let same = |task: &MoveTask| (task.group, task.epoch) == (*group, progress.epoch);
            let is_moving = table
                .group(*group)
                .is_some_and(|it| it.epoch == progress.epoch);
            if !*progress.has_left_out.get_mut() {
                return now.iter().any(same);
            }
            // The comparison records those shards as missing, once the table gives this disk the slot.
            if let (true, Ok(serving)) = (has_slot(group), self.node.readable_disk(disk)) {
                serving.shared().reconciliation.request();
            }
            is_moving
        });
        self.pacer
            .retain_moves(disk, |group| progress.contains_key(&group));
        for task in now.iter().copied() {
            let group = table.group(task.group);
            if group.is_none_or(|group| group.epoch != task.epoch) {
                continue;
            }
            let progress = match progress.entry(task.group) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    // Deletes from an earlier clean-up of this slot may still be queued. A shard that is
                    // found intact now must not be deleted by them.
                    match self.node.readable_disk(disk) {
                        Ok(serving) if serving.clean_up().await => {}
                        _ => return,
                    }
                    new.insert(CopyProgress {
                        epoch: task.epoch,
                        copied_before: ChunkId::new(0),
                        checked_missing: BTreeSet::new(),
                        has_left_out: AtomicBool::new(false),
                    })
                }
            };
            // The most urgent task comes first. If a new one is ahead, this one continues afterwards.
            let is_wanted = || {
                let tasks = tasks.lock();
                let mut ahead = tasks.iter().take_while(|other| **other != task);
                tasks.contains(&task) && ahead.all(|other| now.contains(other))
            };
            if self.pacer.is_paused() {
                return;
            }
            if self
                .copy_slot(disk, task, &table, progress, is_wanted)
                .await
                && let Err(error) = self.upkeep.moved(disk, task).await
            {
                tracing::debug!(%disk, %error, "a copied slot is reported again later");
            }
        }
    }

    /// Copies a slot. Returns whether the disk has all of it. Runs that were copied once are not checked
    /// again.
    async fn copy_slot(
        &self,
        disk: DiskId,
        task: MoveTask,
        table: &GroupTable,
        progress: &mut CopyProgress,
        is_wanted: impl Fn() -> bool,
    ) -> bool {
        // Runs that are committed meanwhile count as missing in the slot. So the loop ends only when a pass
        // finds nothing new.
        let (mut whole, has_left_out) = (false, &progress.has_left_out);
        while !whole {
            whole = true;
            let mut from = Some(ChunkId::new(0));
            while let Some(start) = from {
                let Some(covered) = self.covered_in(task.group, task.epoch, start).await else {
                    return false;
                };
                from = covered.up_to.map(|upper| upper.plus(1));
                let mut runs = covered.runs;
                runs.retain(|run| {
                    let known = match run.missing.contains(&task.slot) {
                        true => progress.checked_missing.contains(&run.chunks.first),
                        false => run.chunks.first < progress.copied_before,
                    };
                    !known && !run.condemned
                });
                let copies = runs.into_iter().map(async |run| {
                    let is_copied =
                        is_wanted() && self.copy_run(disk, task, &run, (table, has_left_out)).await;
                    is_copied.then_some(run)
                });
                // Runs of small objects have one shard each. The results come in order.
                let mut copies = futures::stream::iter(copies).buffered(CONCURRENT_SHARDS);
                while let Some(copied) = copies.next().await {
                    let Some(run) = copied else { return false };
                    whole = false;
                    match run.missing.contains(&task.slot) {
                        true => drop(progress.checked_missing.insert(run.chunks.first)),
                        false => progress.copied_before = run.chunks.first.plus(1),
                    }
                }
            }
        }
        true
    }

    /// Copies the shards of a run. Returns whether nothing would be lost if this disk took over the slot now.
    /// Shards that are recorded as missing may exist nowhere. But if the slot's present disk has them, they
    /// must be copied, too.
    async fn copy_run(
        &self,
        disk: DiskId,
        task: MoveTask,
        run: &CoveredRun,
        (table, has_left_out): (&GroupTable, &AtomicBool),
    ) -> bool {
        let (first, last) = (run.chunks.first.get(), run.chunks.last.get());
        let group = table
            .group(task.group)
            .expect("the caller has found the group");
        let of_run = RepairTask {
            at: RunSlot {
                group: group.id,
                first_chunk: run.chunks.first,
                slot: task.slot,
            },
            chunks: u32::try_from(last - first + 1).expect("a run is short"),
            profile: group.profile,
            epoch: task.epoch,
            is_urgent: false,
        };
        if self.repair_run(disk, of_run, table).await {
            return true;
        }
        for chunk in (first..=last).map(ChunkId::new) {
            let index = task.slot.0;
            let key = ShardKey {
                group: group.id,
                chunk,
                index,
            };
            if self.node.verify(disk, key).await.is_ok() {
                continue;
            }
            let pace = self.node.throttle();
            if run.missing.contains(&task.slot)
                && self.rebuilder.is_lost(group, chunk, index, pace).await
            {
                continue;
            }
            let segments = match chunk == run.chunks.last {
                true => run.last_segments as usize,
                false => group.profile.segments_per_chunk(),
            };
            if group.profile.has_bytes(segments, index) {
                if !self.is_beyond_healing(group, chunk, segments, index).await {
                    return false;
                }
                has_left_out.store(true, Ordering::Relaxed);
            }
        }
        true
    }

    /// Whether the slot's disk is away, and the others say that they lack too many shards to rebuild its shard. That
    /// disk keeps the shard if it has one, and gets the slot back when it returns (`leftovers`).
    async fn is_beyond_healing(
        &self,
        group: &Group,
        chunk: ChunkId,
        segments: usize,
        index: u8,
    ) -> bool {
        let peers = &self.rebuilder.peers;
        if !peers.is_away(group.members[usize::from(index)].disk) {
            return false;
        }
        let mut lacking = 0;
        for (Slot(other), _) in group.slots() {
            if other != index && group.profile.has_bytes(segments, other) {
                lacking += usize::from(peers.find(group, chunk, other).await == Presence::Lacking);
            }
        }
        lacking >= group.profile.parity_shards()
    }

    /// What the chunks of a group belong to. `None` if the group's epoch has changed.
    pub(super) async fn covered_in(
        &self,
        group: GroupId,
        epoch: Epoch,
        from: ChunkId,
    ) -> Option<ChunkCoverage> {
        match self.upkeep.covered(group, from).await {
            Ok(covered) => Some(covered).filter(|covered| covered.epoch == epoch),
            Err(error) => {
                tracing::debug!(%group, %error, "the group is checked again later");
                None
            }
        }
    }
}
