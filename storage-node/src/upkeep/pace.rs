//! The pace that operators set for moves and repairs, and the progress that is reported to them.
//!
//! A pause or a limit comes on top of the throttle, by which all background work gives way to clients. It counts the
//! bytes that are written to each disk.

use super::recent_rate::RecentRate;
use super::{POLL_INTERVAL, UpkeepWorker, serves};
use jobs::{Failure, Job, Outcome, Turn};
use messages::ShardStore;
use messages::healing::{DiskProgress, RepairPace, SoleCopy};
use messages::shard_store::{DiskReport, share_free_space};
use messages::upkeep::MAX_TASKS;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use types::{ByteCount, DiskId, GroupId};

/// Shards that are rebuilt or copied for one disk at once, while there are no client requests. One sync covers several.
pub(super) const CONCURRENT_SHARDS: usize = 8;
/// Work that was slower than the limit may catch up by this much.
const MAX_CATCH_UP: Duration = Duration::from_millis(500);

/// Why a shard was written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Move(GroupId),
    Repair,
}

#[derive(Debug, Default)]
pub(super) struct RepairPacer {
    pace: Mutex<RepairPace>,
    disks: Mutex<BTreeMap<DiskId, DiskWork>>,
}

#[derive(Debug)]
struct DiskWork {
    turns: Arc<Semaphore>,
    /// When the limit allows the next shard.
    next_start: Instant,
    moved: Written,
    repaired: Written,
    copied: BTreeMap<GroupId, ByteCount>,
    sole_copies: Vec<SoleCopy>,
}

#[derive(Debug, Default)]
struct Written {
    shards: u64,
    bytes: u64,
    rate: RecentRate,
}

/// Reports the progress of each disk, and learns the pace and which disks are away.
pub(super) struct ProgressReports;

impl Job<UpkeepWorker> for ProgressReports {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let mut reports = worker.node.report().await;
        share_free_space(&mut reports);
        let serving = reports.iter().filter(|report| serves(report));
        let disks: Vec<_> = serving.map(|disk| worker.pacer.progress(disk)).collect();
        for some in disks.chunks(MAX_TASKS as usize) {
            match worker.upkeep.note_progress(some.to_vec()).await {
                Ok(orders) => {
                    worker.pacer.set(orders.pace);
                    worker.rebuilder.peers.set_away(orders.away);
                }
                Err(error) => turn.fail(error),
            }
        }
        if disks.iter().any(|it| it.move_rate + it.repair_rate > 0) {
            turn.pause_for(POLL_INTERVAL);
        }
        Ok(Outcome::Idle)
    }
}

impl RepairPacer {
    pub(super) fn is_paused(&self) -> bool {
        self.pace.lock().paused
    }

    /// Waits until a disk may get another shard. `None`: moves and repairs are paused.
    pub(super) async fn turn(&self, disk: DiskId) -> Option<OwnedSemaphorePermit> {
        let turns = self.with(disk, |work| Arc::clone(&work.turns));
        let turn = turns.acquire_owned().await;
        while !self.is_paused() {
            let (now, start) = (Instant::now(), self.with(disk, |work| work.next_start));
            if start <= now {
                return Some(turn.expect("the semaphore is never closed"));
            }
            // The limit may change meanwhile.
            tokio::time::sleep_until(start.min(now + POLL_INTERVAL)).await;
        }
        None
    }

    /// Counts a shard that was written.
    pub(super) fn count(&self, disk: DiskId, purpose: Purpose, length: ByteCount) {
        let limit = self.pace.lock().limit;
        self.with(disk, |work| {
            let written = match purpose {
                Purpose::Repair => &mut work.repaired,
                Purpose::Move(group) => {
                    let copied = work.copied.entry(group).or_default();
                    *copied = *copied + length;
                    &mut work.moved
                }
            };
            written.shards += 1;
            written.bytes += length.get();
            if let Some(limit) = limit {
                let now = Instant::now();
                let earliest = now.checked_sub(MAX_CATCH_UP).unwrap_or(now);
                let takes =
                    Duration::from_secs_f64(length.get() as f64 / limit.get().max(1) as f64);
                work.next_start = work.next_start.max(earliest) + takes;
            }
        });
    }

    /// Forgets what was copied of slots that no longer move to a disk.
    pub(super) fn retain_moves(&self, disk: DiskId, still_moves: impl Fn(GroupId) -> bool) {
        self.with(disk, |work| work.copied.retain(|it, _| still_moves(*it)));
    }

    pub(super) fn set_sole_copies(&self, disk: DiskId, copies: Vec<SoleCopy>) {
        self.with(disk, |work| work.sole_copies = copies);
    }

    fn set(&self, pace: RepairPace) {
        let before = std::mem::replace(&mut *self.pace.lock(), pace);
        if before.limit != pace.limit {
            for work in self.disks.lock().values_mut() {
                work.next_start = Instant::now();
            }
        }
    }

    fn progress(&self, report: &DiskReport) -> DiskProgress {
        self.with(report.disk, |work| DiskProgress {
            disk: report.disk,
            used: report.used,
            free: report.free,
            shards: report.shards,
            move_rate: work.moved.sample(),
            repair_rate: work.repaired.sample(),
            copied: work.copied.clone().into_iter().collect(),
            sole_copies: work.sole_copies.clone(),
        })
    }

    fn with<T>(&self, disk: DiskId, change: impl FnOnce(&mut DiskWork) -> T) -> T {
        let mut disks = self.disks.lock();
        change(disks.entry(disk).or_insert_with(|| DiskWork {
            turns: Arc::new(Semaphore::new(CONCURRENT_SHARDS)),
            next_start: Instant::now(),
            moved: Written::default(),
            repaired: Written::default(),
            copied: BTreeMap::new(),
            sole_copies: Vec::new(),
        }))
    }
}

impl Written {
    /// Bytes a second over the last reports. The time before the work began does not count.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate is positive, and far below 2^64"
    )]
    fn sample(&self) -> u64 {
        self.rate.record(self.shards, self.bytes);
        let (_, bytes) = self.rate.per_second();
        if bytes == 0.0 {
            self.rate.clear();
            self.rate.record(self.shards, self.bytes);
        }
        bytes.ceil() as u64
    }
}
