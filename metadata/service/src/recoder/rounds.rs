//! The leader's rounds: they keep the queue filled, take out what is dead, and tell the dispatcher what the disks can
//! take.

use super::tasks::{DiskOutlook, Dispatcher};
use super::{Recoder, rows_from};
use crate::fleet::healing::MAX_FILL_PERCENT;
use crate::fleet::placement_index::PlacementIndex;
use crate::walker::{Page, Walker, Walks};
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::recoding::{RecodeFailure, RecodingWait};
use metadata_state::apply::recoding::ITEMS_PER_COMMAND;
use metadata_state::command::RecodeCommand;
use metadata_state::queries::recoding::{MAX_QUEUED, has_room, is_expired, still_wanted, totals};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DISKS, LAYOUTS, QueuedBlobRow, RECODE_FAILURES, RECODE_QUEUE, RECODINGS,
    RecodeTotalsRow, RecodingRow, Table,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::BucketId;
use types::id::{BlobId, DiskId};
use types::placement::{Disk, GroupState};
use types::profile::Profile;

/// Between two rounds while blobs wait. Only a round tells the dispatcher that the disks can take them again.
const WAITING_INTERVAL: Duration = Duration::from_secs(1);
/// A walk waits while so many of its blobs are queued. So a few walks share the queue, and none shuts out the next.
const QUEUED_PER_WALK: u64 = MAX_QUEUED / 4;
/// Most commands before a round looks again.
const MAX_STEPS: usize = 8;

/// Where the next look at the queue and at the failures begins.
#[derive(Default)]
pub(super) struct RecodingQueue {
    queue: u64,
    failures: u64,
}

/// What a look at some queued blobs has found.
#[derive(Default)]
struct Inspection {
    unwanted: Vec<BlobId>,
    /// Blobs that have not failed yet, by a wanted profile that has no groups.
    without_groups: BTreeMap<Profile, Vec<BlobId>>,
    next: u64,
}

impl Job<Recoder> for RecodingQueue {
    async fn step(&mut self, recoder: &Arc<Recoder>, turn: &Turn) -> Result<Outcome, Failure> {
        if !recoder.recoding_round(self, turn).await? {
            return Ok(Outcome::Idle);
        }
        let summary = recoder.recoding_summary().await?.unwrap_or_default();
        if let Some(reason) = summary.waits {
            turn.pause_for(WAITING_INTERVAL);
            return Ok(Outcome::waiting(reason));
        }
        turn.report(format!(
            "{} MiB left",
            summary.progress.bytes_left.get().div_ceil(1 << 20)
        ));
        Ok(Outcome::More)
    }

    fn forget(recoder: &Recoder) {
        *recoder.dispatcher.lock() = Dispatcher::default();
        recoder.running.lock().clear();
    }
}

impl Recoder {
    /// Returns whether the next round is needed soon.
    async fn recoding_round(
        &self,
        cursors: &mut RecodingQueue,
        turn: &Turn,
    ) -> Result<bool, MetadataError> {
        let read = |store: &Store| Ok((due_buckets(store)?, totals(store)?));
        let (mut due, mut sums) = self.core.read(read).await?;
        while !due.is_empty() || are_parts_due(&sums) {
            if are_parts_due(&sums) {
                self.propose_recode(RecodeCommand::QueueParts).await?;
            }
            // A new walker, so that urgent buckets come first. All cursors are in the rows.
            let mut walker = Walker::default();
            walker.offer(&due);
            walker.round(self, turn.deadline()).await;
            walker.check()?;
            (due, sums) = self.core.read(read).await?;
            if turn.is_over() {
                break;
            }
        }
        let mut has_pruned = false;
        if sums.queued.blobs > 0 {
            has_pruned |= self.inspect(RECODE_QUEUE, &mut cursors.queue).await?;
        }
        if sums.failed.blobs > 0 {
            has_pruned |= self.inspect(RECODE_FAILURES, &mut cursors.failures).await?;
        }
        self.note_ended_recodings().await?;
        let outlook = match sums.queued.blobs + sums.failed.blobs {
            0 => None,
            _ => Some(self.disk_outlook().await?),
        };
        self.dispatcher
            .lock()
            .update(outlook, sums.queued.blobs > 0);
        Ok(!due.is_empty() || are_parts_due(&sums) || sums.queued.blobs > 0 || has_pruned)
    }

    /// Looks at the next rows of a table. Prunes those that nobody wants, and makes the groups that the others need.
    /// Returns whether it has pruned any.
    async fn inspect(
        &self,
        table: Table<BlobId, QueuedBlobRow>,
        cursor: &mut u64,
    ) -> Result<bool, MetadataError> {
        let from = *cursor;
        let found = self
            .core
            .read(move |store| inspect_page(store, &table, from));
        let found = found.await?;
        *cursor = found.next;
        let has_unwanted = !found.unwanted.is_empty();
        for blobs in found.unwanted.chunks(ITEMS_PER_COMMAND) {
            let blobs = blobs.to_vec();
            self.propose_recode(RecodeCommand::Prune { blobs }).await?;
        }
        for (profile, blobs) in found.without_groups {
            match self.prepare_groups(profile, None).await {
                Err(MetadataError::DisksUnchanged(error)) => {
                    for some in blobs.chunks(ITEMS_PER_COMMAND) {
                        tracing::warn!(%profile, %error, blobs = some.len(), "blobs cannot be recoded");
                        let blobs = some.iter().map(|blob| (*blob, RecodeFailure::NoGroups));
                        let blobs = blobs.collect();
                        self.propose_recode(RecodeCommand::Fail { blobs }).await?;
                    }
                }
                prepared => prepared?,
            }
        }
        Ok(has_unwanted)
    }

    async fn disk_outlook(&self) -> Result<DiskOutlook, MetadataError> {
        let read = |store: &Store, _: &PlacementIndex| {
            let disks = DISKS.scan(store, &[]).map(|row| row.map(|(_, disk)| disk));
            disks.collect::<Result<Vec<Disk>, _>>()
        };
        let (placement, disks) = self.fleet.read_with_placement(read).await?;
        Ok(outlook(&placement, &disks, &self.fleet.reported_space()))
    }
}

impl Walks for Recoder {
    type Cursor = ();
    type Walk = BucketId;

    async fn begin_round(
        &self,
        bucket: BucketId,
        _: Option<Self::Cursor>,
    ) -> Result<Option<Self::Walk>, MetadataError> {
        Ok(Some(bucket))
    }

    async fn page(&self, bucket: &mut Self::Walk) -> Result<Page, MetadataError> {
        let bucket = *bucket;
        self.propose_recode(RecodeCommand::Walk { bucket }).await?;
        // Buckets take turns at the queue, and `due_buckets` says whose walk goes on.
        Ok(Page::Waits)
    }

    async fn end_round(&self, _: Self::Walk) -> Result<Self::Cursor, MetadataError> {
        Ok(())
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// Somebody waits for a data set version, so it does not queue behind whole buckets.
    First,
    WhileThereIsRoom,
}

/// The buckets whose next command fills the queue, or forgets their recoding.
fn due_buckets(store: &Store) -> Result<Vec<BucketId>, StoreError> {
    let mut due = BTreeSet::new();
    for row in RECODINGS.entries(store, &[]) {
        let (bucket, row) = row?;
        due.extend(urgency(store, bucket, &row)?.map(|urgency| (urgency, bucket)));
    }
    Ok(due
        .into_iter()
        .take(MAX_STEPS)
        .map(|(_, bucket)| bucket)
        .collect())
}

/// `None`: no command is due.
fn urgency(
    store: &Store,
    bucket: BucketId,
    row: &RecodingRow,
) -> Result<Option<Urgency>, StoreError> {
    let may_walk = row.is_walking() && row.queued.blobs < QUEUED_PER_WALK;
    if is_expired(store, bucket, row)? || may_walk && !BUCKETS.contains(store, &bucket)? {
        return Ok(Some(Urgency::First));
    }
    Ok((may_walk && has_room(store)?).then_some(Urgency::WhileThereIsRoom))
}

fn are_parts_due(sums: &RecodeTotalsRow) -> bool {
    sums.versions.blobs > 0 && sums.limited_blobs() < MAX_QUEUED
}

fn inspect_page(
    store: &Store,
    table: &Table<BlobId, QueuedBlobRow>,
    from: u64,
) -> Result<Inspection, StoreError> {
    const PAGE_ROWS: usize = 1000;
    let mut found = Inspection::default();
    let mut laid_out = BTreeSet::new();
    for (seen, row) in rows_from(table, store, from).enumerate() {
        let (blob, row) = row?;
        if seen == PAGE_ROWS {
            found.next = blob.get();
            break;
        }
        if still_wanted(store, blob, &row)?.is_none() {
            found.unwanted.push(blob);
        } else if laid_out.contains(&row.wanted) || LAYOUTS.contains(store, &row.wanted)? {
            laid_out.insert(row.wanted);
        } else {
            let blobs = found.without_groups.entry(row.wanted).or_default();
            if row.failure.is_none() {
                blobs.push(blob);
            }
        }
    }
    Ok(found)
}

/// What the disks can take. `space` has the used and free bytes of the disks that answer.
fn outlook(
    placement: &PlacementIndex,
    disks: &[Disk],
    space: &BTreeMap<DiskId, (u64, u64)>,
) -> DiskOutlook {
    let room_on = |disk: &DiskId| {
        let (used, free) = space.get(disk)?;
        let (used, free) = (i128::from(*used), i128::from(*free));
        Some((used + free) * i128::from(MAX_FILL_PERCENT) / 100 - used)
    };
    let mut outlook = DiskOutlook::default();
    for disk in disks {
        match room_on(&disk.id) {
            _ if placement.slots_of(disk.id).is_empty() => {}
            Some(room) => {
                *outlook.room.entry(disk.class).or_default() += room;
                *outlook.disks.entry(disk.class).or_default() += 1;
            }
            None => outlook.away.push(disk.id),
        }
    }
    let percent = MAX_FILL_PERCENT;
    for group in placement.groups.values() {
        // `None`, a disk that does not answer, is the least.
        let rooms = group.members.iter().map(|member| room_on(&member.disk));
        let least = rooms.min().flatten();
        let profile = outlook.profiles.entry(group.profile);
        let verdict = profile.or_insert(Err(RecodingWait::DisksAway));
        match least.filter(|_| group.admission == GroupState::Open) {
            Some(1..) => *verdict = Ok(()),
            Some(_) if verdict.is_err() => *verdict = Err(RecodingWait::WouldFill { percent }),
            _ => {}
        }
    }
    outlook
}
