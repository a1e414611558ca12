//! Scrub: every shard of every disk is read and verified within a period. Damaged shards are queued for repair.
//!
//! ```text
//! read the bookmark --> rest --due, or requested--> round: slot by slot, chunk by chunk --> rest …
//!                                                    |  each shard when it is due, as background work
//!                                                    '- every minute, and at shutdown: save the bookmark
//! ```
//!
//! Shards are read in order of their keys. So a bookmark stays valid while shards are added, deleted and moved
//! within the disk: every shard that exists during the whole round is read once. On a spinning disk each of them
//! costs a seek. New shards may have to wait for the next round. They were verified when they were written.
//! `docs/design/repair.md`, Scrub, says when a shard waits longer. A strict bound would double the reads. The seeks
//! make a round at full speed 1.4 times as long.
//!
//! The scrub of an absent disk waits until the disk is back. Between two shards the scrub holds nothing of the
//! open disk: a failed disk can only be reopened when nobody holds it.

pub mod bookmark;
mod report;
mod schedule;

use super::{POLL_INTERVAL, UpkeepWorker};
use crate::disks::open_disk::disk_metrics::disk_label;
use crate::format::record;
use bookmark::{ScrubBookmark, ScrubPhase};
use futures::StreamExt;
use futures::future::join_all;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::WallTime;
use messages::scrub::ScrubNews;
use messages::shard_store::ReadError;
use metrics::{Counter, counter, gauge};
use parking_lot::Mutex;
use schedule::{ScrubSchedule, ScrubStep, ShardAmount, visit_order};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use types::placement::Slot;
use types::{DiskId, GroupId, ShardKey};

/// Shards of one disk that are read at once in a hurried round, while there are no client requests.
const HURRIED_CONCURRENCY: usize = 2;
/// Time between bookmarks. After a crash, this much is read again.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// How often the scrub of a resting disk checks whether there is more to do.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// How long a scrub waits for the log of events.
const NEWS_TIMEOUT: Duration = Duration::from_secs(5);

/// The scrubs of a storage server's disks.
#[derive(Default)]
pub(super) struct DiskScrubTasks(Mutex<BTreeMap<DiskId, Arc<ScrubTask>>>);

impl DiskScrubTasks {
    fn of(&self, disk: DiskId) -> Arc<ScrubTask> {
        let mut scrubs = self.0.lock();
        let scrub = scrubs.entry(disk);
        Arc::clone(scrub.or_insert_with(|| Arc::new(ScrubTask::of(disk))))
    }
}

/// The scrub of one disk.
struct ScrubTask {
    schedule: Mutex<ScrubSchedule>,
    /// Wakes the scrub when an operator asks for a round.
    round_requested: Notify,
    /// When the bookmark was last saved.
    bookmark_saved_at: Mutex<Option<Instant>>,
    meters: ScrubMeters,
}

impl ScrubTask {
    fn of(disk: DiskId) -> Self {
        Self {
            schedule: Mutex::default(),
            round_requested: Notify::new(),
            bookmark_saved_at: Mutex::default(),
            meters: ScrubMeters::of(disk),
        }
    }
}

/// The metrics are looked up once: looking one up by its labels costs more than counting.
struct ScrubMeters {
    shards: Counter,
    bytes: Counter,
    found: Counter,
}

impl ScrubMeters {
    fn of(disk: DiskId) -> Self {
        Self {
            shards: counter!("strongroom_scrub_shards_total", "disk" => disk_label(disk)),
            bytes: counter!("strongroom_scrub_bytes_total", "disk" => disk_label(disk)),
            found: counter!("strongroom_scrub_found_total", "disk" => disk_label(disk)),
        }
    }
}

/// Sets the time of a disk's last whole round.
fn record_round_end(disk: DiskId, ended: WallTime) {
    let seconds = ended.0 as f64 / 1000.0;
    gauge!("strongroom_scrub_last_round_end_timestamp_seconds", "disk" => disk_label(disk))
        .set(seconds);
}

/// Why the reading of a round ended.
enum VisitResult {
    /// All shards were read.
    Done,
    /// An operator has asked for a round, or nothing was due for a long time. The schedule must be checked
    /// again.
    Replan,
    /// The disk does not serve.
    Away,
}

/// Gives each disk a task of its own, which spreads its reads over the period.
#[derive(Default)]
pub(super) struct Scrubs {
    started: BTreeSet<DiskId>,
}

impl Job<UpkeepWorker> for Scrubs {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let mut running = 0;
        for disk in worker.serving_disks().await {
            let scrub = worker.scrubs.of(disk);
            running += usize::from(scrub.schedule.lock().bookmark.phase != ScrubPhase::Resting);
            if self.started.insert(disk) {
                let owner = Arc::clone(worker);
                let rounds = async move { owner.scrub_rounds(disk, &scrub).await };
                worker.jobs.run_beside("scrub of a disk", Box::pin(rounds));
            }
        }
        turn.report(format!("disks in a round: {running}"));
        Ok(Outcome::more_if(running > 0))
    }
}

impl UpkeepWorker {
    /// Saves how far each scrub has come, once they have stopped.
    pub(super) async fn save_bookmarks(&self) {
        let scrubs = self.scrubs.0.lock().clone();
        let saved = join_all(
            scrubs
                .iter()
                .map(|(disk, scrub)| self.save_bookmark(*disk, scrub)),
        );
        let _lost = timeout(self.node.stall_timeout(), saved).await;
    }

    /// Runs one round after another.
    async fn scrub_rounds(&self, disk: DiskId, scrub: &ScrubTask) {
        let (clock, period) = (self.config.clock, self.config.scrub_period);
        while let Err(why) = self.load_bookmark(disk, scrub).await {
            tracing::debug!(%disk, why, "the bookmark of the scrub is read later");
            sleep(POLL_INTERVAL).await;
        }
        while !self.node.is_retired(disk) {
            let slots = self.node.slots(disk).unwrap_or_default();
            let shards = slots.into_iter().map(|(_, _, shards)| shards).sum();
            let step = scrub.schedule.lock().next_step(clock.now(), period, shards);
            match step {
                ScrubStep::Rest(until) => {
                    let wait = until.map_or(MAX_WAIT, |until| self.duration_until(until));
                    let wait = wait.clamp(POLL_INTERVAL, MAX_WAIT);
                    let _either = timeout(wait, scrub.round_requested.notified()).await;
                    if scrub.schedule.lock().is_held_back() {
                        self.save_bookmark(disk, scrub).await;
                    }
                }
                ScrubStep::Begin(phase) => {
                    scrub.schedule.lock().begin_round(clock.now(), phase);
                    self.save_bookmark(disk, scrub).await;
                }
                ScrubStep::Visit => match self.visit_all(disk, scrub).await {
                    VisitResult::Done => self.end_round(disk, scrub).await,
                    VisitResult::Replan => {}
                    VisitResult::Away => {
                        scrub.schedule.lock().clear_remaining();
                        sleep(POLL_INTERVAL).await;
                    }
                },
            }
        }
    }

    async fn end_round(&self, disk: DiskId, scrub: &ScrubTask) {
        let now = self.config.clock.now();
        let was_requested = scrub.schedule.lock().bookmark.phase == ScrubPhase::Hurried;
        let ScrubBookmark {
            shards,
            bytes,
            damaged: found,
            ..
        } = {
            let mut schedule = scrub.schedule.lock();
            schedule.end_round(now);
            schedule.bookmark
        };
        tracing::info!(%disk, shards, bytes, found, "the scrub has read and verified every shard");
        record_round_end(disk, now);
        self.save_bookmark(disk, scrub).await;
        // The weekly rounds of a thousand sound disks would push everything else out of the log of events.
        if was_requested || found > 0 {
            self.tell(
                disk,
                ScrubNews::Ended {
                    shards,
                    damaged: found,
                },
            )
            .await;
        }
    }

    /// Repairs do not depend on this.
    async fn tell(&self, disk: DiskId, news: ScrubNews) {
        if !matches!(
            timeout(NEWS_TIMEOUT, self.upkeep.note_scrub(disk, news)).await,
            Ok(Ok(()))
        ) {
            tracing::debug!(%disk, ?news, "the log of events lacks news of the scrub");
        }
    }

    /// Reads all shards after the bookmark.
    async fn visit_all(&self, disk: DiskId, scrub: &ScrubTask) -> VisitResult {
        let Ok(slots) = self.node.slots(disk) else {
            return VisitResult::Away;
        };
        let next = scrub.schedule.lock().bookmark.next;
        let is_left =
            |&(group, slot, _): &(GroupId, Slot, u64)| (group, slot.0) >= (next.group, next.index);
        let mut measure = true;
        for (group, slot, _) in slots.into_iter().filter(is_left) {
            if measure && self.measure_remaining(disk, scrub).await.is_err() {
                return VisitResult::Away;
            }
            match self.visit_slot(disk, group, slot, scrub).await {
                VisitResult::Done => measure = scrub.schedule.lock().needs_measuring(),
                other => return other,
            }
        }
        VisitResult::Done
    }

    /// Measures how much is left after the bookmark.
    async fn measure_remaining(&self, disk: DiskId, scrub: &ScrubTask) -> Result<(), ReadError> {
        let next = scrub.schedule.lock().bookmark.next;
        let mut amount = ShardAmount::default();
        for (group, slot, _) in self.node.slots(disk)? {
            for (_, bytes) in self.shards(disk, group, slot, next)? {
                amount.shards += 1;
                amount.bytes += bytes;
            }
            tokio::task::yield_now().await;
        }
        let (now, period) = (self.config.clock.now(), self.config.scrub_period);
        scrub.schedule.lock().set_remaining(now, period, amount);
        Ok(())
    }

    /// The shards of a slot, beginning with `from`, and the lengths of their records.
    fn shards(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        from: ShardKey,
    ) -> Result<Vec<(ShardKey, u64)>, ReadError> {
        let held = self.node.inventory(disk, group, slot)?.into_iter();
        let shards = held.map(|shard| {
            let key = ShardKey {
                group,
                chunk: shard.chunk,
                index: slot.0,
            };
            (key, record::length(shard.payload).get())
        });
        Ok(shards
            .filter(|(key, _)| visit_order(*key) >= visit_order(from))
            .collect())
    }

    async fn visit_slot(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        scrub: &ScrubTask,
    ) -> VisitResult {
        let (next, phase) = {
            let schedule = scrub.schedule.lock();
            (schedule.bookmark.next, schedule.bookmark.phase)
        };
        let Ok(shards) = self.shards(disk, group, slot, next) else {
            return VisitResult::Away;
        };
        let at_once = match phase {
            ScrubPhase::Hurried => HURRIED_CONCURRENCY,
            _ => 1,
        };
        let visits = shards.into_iter().map(async |(key, bytes)| {
            if let VisitResult::Replan = self.until_due(bytes, scrub).await {
                return (key, bytes, Err(VisitResult::Replan));
            }
            (
                key,
                bytes,
                self.is_damaged(disk, key)
                    .await
                    .map_err(|_| VisitResult::Away),
            )
        });
        // In order, because the bookmark says that all shards before it were read.
        let mut visits = futures::stream::iter(visits).buffered(at_once);
        while let Some((key, bytes, result)) = visits.next().await {
            let found = match result {
                Ok(found) => found,
                Err(reason) => return reason,
            };
            scrub.schedule.lock().count_visit(key, bytes, found);
            let meters = &scrub.meters;
            if found {
                self.node.suspects().add([(disk, key)]);
                meters.found.increment(1);
                let is_first = scrub.schedule.lock().bookmark.damaged == 1;
                if is_first {
                    self.tell(disk, ScrubNews::Damage).await;
                }
            }
            meters.shards.increment(1);
            meters.bytes.increment(bytes);
            if scrub
                .bookmark_saved_at
                .lock()
                .is_none_or(|at| at.elapsed() >= BOOKMARK_INTERVAL)
            {
                self.save_bookmark(disk, scrub).await;
            }
        }
        VisitResult::Done
    }

    /// Waits until the next shard is due, but not longer than [`MAX_WAIT`], and not if an operator asks for a
    /// round.
    async fn until_due(&self, bytes: u64, scrub: &ScrubTask) -> VisitResult {
        let due = {
            let schedule = scrub.schedule.lock();
            if schedule.is_requested {
                return VisitResult::Replan;
            }
            schedule.shard_due_at(bytes, self.config.scrub_period)
        };
        let Some(due) = due else {
            return VisitResult::Done;
        };
        let wait = self.duration_until(due);
        match timeout(wait.min(MAX_WAIT), scrub.round_requested.notified()).await {
            Err(_) if wait <= MAX_WAIT => VisitResult::Done,
            _ => VisitResult::Replan,
        }
    }

    fn duration_until(&self, moment: WallTime) -> Duration {
        let now = self.config.clock.now();
        Duration::from_millis(moment.0.saturating_sub(now.0))
    }

    /// Reads the disk's bookmark.
    async fn load_bookmark(&self, disk: DiskId, scrub: &ScrubTask) -> Result<(), String> {
        let open_disk = self.node.readable_disk(disk);
        let open_disk = open_disk.map_err(|error| error.to_string())?;
        let decode = |half: &[u8]| ScrubBookmark::decode(half, disk);
        let read = open_disk.read_state(bookmark::FILE_NAME, decode, |half| half.sequence);
        let read = read.await;
        let bookmark = read.map_err(|error| error.to_string())?.unwrap_or_default();
        scrub
            .schedule
            .lock()
            .resume(bookmark, self.config.clock.now());
        if bookmark.ended.0 > 0 {
            record_round_end(disk, bookmark.ended);
        }
        Ok(())
    }

    /// Saves the disk's bookmark. It stays before damaged shards that are not reported yet, because a restart
    /// would forget them.
    async fn save_bookmark(&self, disk: DiskId, scrub: &ScrubTask) {
        let Ok(open_disk) = self.node.readable_disk(disk) else {
            return;
        };
        let begun = scrub.schedule.lock().bookmark.round > 0;
        if !begun || open_disk.shared().check_writable().is_err() {
            return;
        }
        let all_reported = !self.node.suspects().has_any_on(disk);
        let bookmark = scrub.schedule.lock().next_bookmark(all_reported);
        let half = bookmark.encode(disk);
        open_disk
            .write_state(bookmark::FILE_NAME, bookmark.sequence, half)
            .await;
        *scrub.bookmark_saved_at.lock() = Some(Instant::now());
    }
}
