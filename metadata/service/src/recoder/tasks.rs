//! Hands queued blobs to gateways, and takes their results.
//!
//! A gateway gets only blobs of buckets that its label covers. It needs no key for them, but it decides where their bytes
//! are from then on.

use super::{Recoder, rows_from};
use crate::fleet::healing::MAX_FILL_PERCENT;
use erasure::BlobLayout;
use messages::metadata::MetadataError;
use messages::recoding::{
    MAX_RECODE_TASKS, RecodeFailure, RecodeOrders, RecodeRequest, RecodeTask, RecodedBlob,
    RecodingWait,
};
use metadata_core::Pace;
use metadata_raft::time::millis;
use metadata_state::command::RecodeCommand;
use metadata_state::queries::recoding::{find_queued, still_wanted, totals};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BLOBS, BUCKETS, BlobRowLocation, QueuedBlobRow, RECODE_FAILURES, RECODE_QUEUE, REPAIR_PACE,
};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::Label;
use types::id::{BlobId, DiskId, SessionId};
use types::profile::{Cut, DiskClass, Profile};
use types::size::ByteCount;

/// When a gateway asks again while blobs wait, and while none does.
const ASK_WHILE_BUSY: Duration = Duration::from_secs(1);
const ASK_WHILE_IDLE: Duration = Duration::from_secs(10);
/// Another gateway may get a blob whose gateway has not named it for this long.
const TASK_TIMEOUT: Duration = Duration::from_secs(30);
/// A blob is set aside after this many failures in a row.
const MAX_ATTEMPTS: u32 = 3;
/// Before a blob that has failed is handed out again.
const FAILURE_REST: Duration = Duration::from_secs(3);
/// Between two passes over the blobs that were set aside.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
/// The rate is the mean over this time.
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// The disks report their space every five seconds. After this long their reports include what was written.
const REPORTED_WITHIN: Duration = Duration::from_secs(12);
/// Most rows of a table that one request looks at.
const PAGE_ROWS: usize = 512;

/// What the disks can take, as of the last round.
#[derive(Debug, Default)]
pub(super) struct DiskOutlook {
    /// Bytes until the disks of a class are as full as they may get. Negative if they are fuller.
    pub(super) room: BTreeMap<DiskClass, i128>,
    /// How many disks of each class answer.
    pub(super) disks: BTreeMap<DiskClass, u32>,
    /// For each profile with groups, whether one of them can store whole chunks.
    pub(super) profiles: BTreeMap<Profile, Result<(), RecodingWait>>,
    pub(super) away: Vec<DiskId>,
}

/// Which gateway works on which blob, and how fast all of them are.
#[derive(Default)]
pub(super) struct Dispatcher {
    outlook: DiskOutlook,
    handed: BTreeMap<BlobId, HandedBlob>,
    /// How often a queued blob has failed, and when it last did.
    attempts: BTreeMap<BlobId, (u32, Instant)>,
    next_queued: u64,
    /// Where the pass over the failures goes on, and when.
    next_failed: u64,
    retry_at: Option<Instant>,
    /// With a limit: when the bytes of the tasks so far may have been written.
    paced_until: Option<Instant>,
    /// Bytes of the blobs that were switched, with an entry for each second.
    switched: VecDeque<(Instant, u64)>,
    /// The space of finished tasks that the reports of the disks may still lack, with an entry for each second and class.
    unreported: VecDeque<(Instant, DiskClass, u64)>,
    /// Since when blobs have waited.
    busy_since: Option<Instant>,
    /// When a gateway last had a blob, or could have had one but for the limit.
    worked_at: Option<Instant>,
    /// Why the last request got less than it asked for.
    held: Option<RecodingWait>,
}

struct HandedBlob {
    session: SessionId,
    named_at: Instant,
    /// The space that it will take. `None` for a task of an earlier leader.
    takes: Option<(DiskClass, ByteCount)>,
}

/// One request's search for tasks.
struct TaskSearch<'a> {
    store: &'a Store,
    session: SessionId,
    label: Option<&'a Label>,
    limit: Option<ByteCount>,
    most: usize,
    knows_cuts: bool,
    tasks: Vec<RecodeTask>,
}

impl Recoder {
    pub(crate) async fn recode_tasks(
        &self,
        request: RecodeRequest,
    ) -> Result<RecodeOrders, MetadataError> {
        self.recode_tasks_up_to(None, request).await
    }

    pub(crate) async fn commit_recoded(&self, recoded: RecodedBlob) -> Result<(), MetadataError> {
        self.commit_recoded_up_to(None, recoded).await
    }

    /// Blobs for a gateway with a label, or with none.
    ///
    /// # Errors
    /// When the request names too many blobs, or the service does not answer.
    pub async fn recode_tasks_up_to(
        &self,
        label: Option<Arc<Label>>,
        request: RecodeRequest,
    ) -> Result<RecodeOrders, MetadataError> {
        if request.working.len().max(request.failed.len()) > MAX_RECODE_TASKS {
            let text = format!("a gateway recodes at most {MAX_RECODE_TASKS} blobs at a time");
            return Err(MetadataError::Malformed(text));
        }
        let blobs = self.dispatcher.lock().note(&request);
        if !blobs.is_empty() {
            self.propose_recode(RecodeCommand::Fail { blobs }).await?;
        }
        let (dispatcher, pace) = (Arc::clone(&self.dispatcher), self.core.config.pace);
        self.core
            .read(move |store| {
                let sums = totals(store)?;
                let is_idle = sums.queued.blobs + sums.versions.blobs == 0 && pace == Pace::Normal;
                let mut orders = RecodeOrders::default();
                let repair_pace = REPAIR_PACE.get(store, &())?.unwrap_or_default();
                if sums.queued.blobs + sums.failed.blobs > 0 && !repair_pace.paused {
                    let room = MAX_RECODE_TASKS - request.working.len();
                    let mut search = TaskSearch {
                        store,
                        session: request.session,
                        label: label.as_deref(),
                        limit: repair_pace.limit,
                        most: room.min(request.most as usize),
                        knows_cuts: request.knows_cuts,
                        tasks: Vec::new(),
                    };
                    let mut dispatcher = dispatcher.lock();
                    dispatcher.search(&mut search)?;
                    (orders.tasks, orders.away) = (search.tasks, dispatcher.outlook.away.clone());
                }
                orders.ask_again_ms = millis(match is_idle || repair_pace.paused {
                    true => ASK_WHILE_IDLE,
                    false => ASK_WHILE_BUSY,
                });
                Ok(orders)
            })
            .await
    }

    /// Switches a blob for a gateway with a label, or with none.
    ///
    /// # Errors
    /// When the runs are not whole, fail a fence of commits, or the service does not answer.
    pub async fn commit_recoded_up_to(
        &self,
        label: Option<Arc<Label>>,
        recoded: RecodedBlob,
    ) -> Result<(), MetadataError> {
        let blob = recoded.blob;
        let read = move |store: &Store| {
            // A gateway with a label may not switch a blob that it could not have got, now or after this read.
            let is_covered = match find_queued(store, blob)? {
                Some(queued) => covers(store, label.as_deref(), &queued)?,
                None => false,
            };
            let length = BLOBS.get(store, &blob)?.map(|row| row.length);
            Ok((is_covered, length))
        };
        let (is_covered, length) = self.core.read(read).await?;
        // No blob has generation 0, so these runs die.
        let generation = if is_covered { recoded.generation } else { 0 };
        let recoded = RecodedBlob {
            generation,
            ..recoded
        };
        self.propose_recode(RecodeCommand::Switch(recoded)).await?;
        if let Some(length) = length.filter(|_| is_covered) {
            metrics::counter!("strongroom_recoded_bytes_total").increment(length.get());
            self.dispatcher.lock().note_switch(blob, length);
        }
        Ok(())
    }
}

fn covers(store: &Store, label: Option<&Label>, row: &QueuedBlobRow) -> Result<bool, StoreError> {
    let Some(label) = label else {
        return Ok(true);
    };
    let bucket = BUCKETS.get(store, &row.bucket)?;
    Ok(bucket.is_some_and(|row| label.dominates(&row.bucket.label)))
}

impl Dispatcher {
    /// Takes what a round has found. `None`: no blob is queued, and none has failed.
    pub(super) fn update(&mut self, outlook: Option<DiskOutlook>, has_queued: bool) {
        self.unreported
            .retain(|(at, ..)| at.elapsed() < REPORTED_WITHIN);
        let Some(outlook) = outlook else {
            let unreported = std::mem::take(&mut self.unreported);
            *self = Self {
                unreported,
                ..Self::default()
            };
            return;
        };
        self.outlook = outlook;
        self.busy_since = has_queued.then(|| self.busy_since.unwrap_or_else(Instant::now));
        self.handed
            .retain(|_, handed| handed.named_at.elapsed() < TASK_TIMEOUT);
        self.attempts
            .retain(|_, (_, at)| at.elapsed() < 12 * RETRY_INTERVAL);
        for (class, bytes) in self.handed.values().filter_map(|handed| handed.takes) {
            *self.outlook.room.entry(class).or_default() -= i128::from(bytes.get());
        }
        for (_, class, bytes) in &self.unreported {
            *self.outlook.room.entry(*class).or_default() -= i128::from(*bytes);
        }
    }

    /// Ends a task. Its shards are on the disks, also if it has failed.
    fn finish(&mut self, blob: BlobId) {
        let Some((class, bytes)) = self.handed.remove(&blob).and_then(|handed| handed.takes) else {
            return;
        };
        match self.unreported.back_mut() {
            Some((at, of, sum)) if *of == class && at.elapsed() < Duration::from_secs(1) => {
                *sum += bytes.get()
            }
            _ => self
                .unreported
                .push_back((Instant::now(), class, bytes.get())),
        }
    }

    /// Bytes of objects that were recoded in a second, recently.
    pub(super) fn rate(&self) -> u64 {
        let recent = self.switched.iter();
        let recent = recent.filter(|(at, _)| at.elapsed() < RATE_WINDOW);
        let bytes: u64 = recent.map(|(_, bytes)| bytes).sum();
        let busy_for = self.busy_since.map(|since| since.elapsed());
        bytes
            / busy_for
                .unwrap_or_default()
                .min(RATE_WINDOW)
                .as_secs()
                .max(1)
    }

    /// Why no gateway works on any of the queued blobs.
    pub(super) fn wait(&self) -> Option<RecodingWait> {
        if !self.handed.is_empty() {
            return None;
        }
        let since = self.worked_at.max(self.busy_since)?;
        let is_forsaken = since.elapsed() >= TASK_TIMEOUT;
        (self.held.clone()).or(is_forsaken.then_some(RecodingWait::NoGateway))
    }

    /// Notes what a gateway works on. Returns the blobs that have now failed too often.
    fn note(&mut self, request: &RecodeRequest) -> Vec<(BlobId, RecodeFailure)> {
        let (session, now) = (request.session, Instant::now());
        let mut hopeless = Vec::new();
        for (blob, failure) in &request.failed {
            if self.handed.get(blob).is_none_or(|it| it.session != session) {
                continue;
            }
            self.finish(*blob);
            let attempts = self.attempts.remove(blob).map_or(0, |(count, _)| count) + 1;
            if attempts < MAX_ATTEMPTS {
                self.attempts.insert(*blob, (attempts, now));
            } else {
                tracing::warn!(%blob, %failure, "a blob cannot be recoded now, and is tried again later");
                hopeless.push((*blob, *failure));
                self.retry_at.get_or_insert(now + RETRY_INTERVAL);
            }
        }
        // A gateway sends one request at a time, so it has finished its other blobs, or has never got them.
        self.handed
            .retain(|blob, it| it.session != session || request.working.contains(blob));
        for blob in &request.working {
            let handed = self.handed.entry(*blob).or_insert(HandedBlob {
                session,
                named_at: now,
                takes: None,
            });
            (handed.session, handed.named_at) = (session, now);
            self.worked_at = Some(now);
        }
        hopeless
    }

    fn note_switch(&mut self, blob: BlobId, length: ByteCount) {
        let now = Instant::now();
        self.finish(blob);
        self.attempts.remove(&blob);
        self.worked_at = Some(now);
        match self.switched.back_mut() {
            Some((at, bytes)) if at.elapsed() < Duration::from_secs(1) => *bytes += length.get(),
            _ => self.switched.push_back((now, length.get())),
        }
        if self.switched.len() as u64 > RATE_WINDOW.as_secs() {
            self.switched.pop_front();
        }
    }

    /// Goes on through the queue where the last request has stopped, so that blobs that have to wait hold back no others.
    fn search(&mut self, search: &mut TaskSearch<'_>) -> Result<(), StoreError> {
        let (store, from) = (search.store, self.next_queued);
        self.held = None;
        let before = rows_from(&RECODE_QUEUE, store, 0);
        let before = before.take_while(|row| row.as_ref().is_ok_and(|(id, _)| id.get() < from));
        let queued = rows_from(&RECODE_QUEUE, store, from).chain(before);
        self.next_queued = self.take_from(queued, search)?.unwrap_or(0);
        if self.retry_at.is_none_or(|at| at <= Instant::now()) {
            let failed = rows_from(&RECODE_FAILURES, store, self.next_failed);
            let next = self.take_from(failed, search)?;
            let has_ended = next.is_none() && totals(store)?.failed.blobs > 0;
            self.next_failed = next.unwrap_or(0);
            self.retry_at = has_ended.then(|| Instant::now() + RETRY_INTERVAL);
        }
        Ok(())
    }

    /// Returns the blob before which it has stopped, if it has.
    fn take_from(
        &mut self,
        rows: impl Iterator<Item = Result<(BlobId, QueuedBlobRow), StoreError>>,
        search: &mut TaskSearch<'_>,
    ) -> Result<Option<u64>, StoreError> {
        for (seen, row) in rows.enumerate() {
            let (blob, row) = row?;
            let now = Instant::now();
            // Gateways ask every second, so the limit may be used that far ahead.
            let is_ahead = |until: Instant| search.limit.is_some() && until > now + ASK_WHILE_BUSY;
            if self.paced_until.is_some_and(is_ahead) {
                self.worked_at = Some(now);
                return Ok(Some(blob.get()));
            }
            if seen == PAGE_ROWS || search.tasks.len() == search.most {
                return Ok(Some(blob.get()));
            }
            let rests = |(_, at): &(u32, Instant)| at.elapsed() < FAILURE_REST;
            if !self.handed.contains_key(&blob) && !self.attempts.get(&blob).is_some_and(rests) {
                self.hand_out(blob, &row, search)?;
            }
        }
        Ok(None)
    }

    fn hand_out(
        &mut self,
        id: BlobId,
        row: &QueuedBlobRow,
        search: &mut TaskSearch<'_>,
    ) -> Result<(), StoreError> {
        let (class, layout) = (row.wanted.class(), BlobLayout::new(row.wanted, row.length));
        let bytes = ByteCount::new(layout.stored_bytes(0..layout.chunks(), row.wanted));
        let room = self.outlook.room.entry(class).or_default();
        let percent = MAX_FILL_PERCENT;
        let wait = match self.outlook.profiles.get(&row.wanted.without_cut()) {
            None => return Ok(()),
            Some(Err(wait)) => Some(wait.clone()),
            Some(Ok(())) => {
                (*room < i128::from(bytes.get())).then_some(RecodingWait::WouldFill { percent })
            }
        };
        if wait.is_some() {
            self.held = wait;
            return Ok(());
        }
        if !covers(search.store, search.label, row)? {
            return Ok(());
        }
        let Some(blob) = still_wanted(search.store, id, row)? else {
            return Ok(());
        };
        let BlobRowLocation::Runs { profile, runs } = blob.place else {
            return Ok(());
        };
        if !search.knows_cuts && [profile.cut(), row.wanted.cut()].contains(&Cut::Even) {
            return Ok(());
        }
        *room -= i128::from(bytes.get());
        let now = Instant::now();
        self.paced_until = search.limit.map(|limit| {
            let disks = self.outlook.disks.get(&class).copied().unwrap_or(1);
            let seconds = bytes.get() as f64 / limit.get() as f64 / f64::from(disks);
            self.paced_until.unwrap_or(now).max(now) + Duration::from_secs_f64(seconds)
        });
        let handed = HandedBlob {
            session: search.session,
            named_at: now,
            takes: Some((class, bytes)),
        };
        self.handed.insert(id, handed);
        search.tasks.push(RecodeTask {
            blob: id,
            length: blob.length,
            generation: blob.generation,
            profile,
            runs,
            wanted: row.wanted,
            limit: search.limit,
            is_retry: row.failure.is_some() || self.attempts.contains_key(&id),
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Space that recoding has taken counts against its brake before the disks have reported it.
    #[tokio::test(start_paused = true)]
    async fn the_brake_counts_what_the_disks_have_not_reported() {
        let (class, blob) = (DiskClass::Flash, BlobId::new(1));
        let reported = || {
            Some(DiskOutlook {
                room: [(class, 1000)].into(),
                ..DiskOutlook::default()
            })
        };
        let mut dispatcher = Dispatcher::default();
        let takes = Some((class, ByteCount::new(900)));
        dispatcher.handed.insert(
            blob,
            HandedBlob {
                session: SessionId::new(1),
                named_at: Instant::now(),
                takes,
            },
        );
        dispatcher.note_switch(blob, ByteCount::new(600));
        dispatcher.update(reported(), true);
        assert_eq!(dispatcher.outlook.room[&class], 100);
        tokio::time::advance(REPORTED_WITHIN).await;
        dispatcher.update(reported(), true);
        assert_eq!(dispatcher.outlook.room[&class], 1000);
    }
}
