//! Which shards the disks still have to remove.
//!
//! ```text
//! queue of a group    7   8   9   10  11  12  end
//!                     ^           ^           ^
//!                     slot 4      slots 0, 2  slots 1, 3, 5
//! ```
//!
//! A condemned run has one row in the queue of its group, and each slot has a position there. A report of many runs
//! moves one position, and a disk that is away holds up no other disk.
//!
//! A slot that passes a run without having reported it gets a *separate* row for that run. Runs that were condemned below
//! feature level 9 have only separate rows.
//!
//! Invariant: a slot still has to remove a run if the run is at or after the slot's position, or if the slot has a
//! separate row for it. Never both.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    DELETION_QUEUES, GROUP_RUNS, GroupRunRow, QUEUED_RUNS, QueuedRunRow, SHARD_DELETIONS, TableKey,
};
use messages::upkeep::{MAX_TASKS, RunSlot};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use types::id::{ChunkId, GroupId};
use types::placement::Slot;

/// Most unreported runs that one command passes: a whole page of tasks. Later reports do not count, so their tasks are
/// handed out again.
pub const MAX_SKIPPED: usize = MAX_TASKS as usize;

/// A run that a slot's position moves past.
#[derive(Clone, Copy, Debug)]
pub struct PassedRun {
    pub number: u64,
    pub run: QueuedRunRow,
    pub is_reported: bool,
}

/// Whether any disk has anything to remove.
///
/// # Errors
/// When the store is broken.
pub fn is_any_pending(rows: &impl Rows) -> Result<bool, StoreError> {
    let queue = DELETION_QUEUES.scan(rows, &[]).next().transpose()?;
    Ok(queue.is_some()
        || SHARD_DELETIONS
            .scan(rows, &[])
            .next()
            .transpose()?
            .is_some())
}

/// The next runs that a slot has to remove, as first chunk and number of chunks. Those with separate rows come first.
/// `after` is the first chunk of the last run of the previous page.
///
/// # Errors
/// When the store is broken.
pub fn pending_runs(
    rows: &impl Rows,
    (group, slot): (GroupId, Slot),
    after: Option<ChunkId>,
    may_have_separate: bool,
    most: usize,
) -> Result<Vec<(ChunkId, u32)>, StoreError> {
    let mut numbers = pending_numbers(rows, group, slot)?;
    let handed_out = match after {
        Some(first) if !numbers.is_empty() => number_of(rows, group, first)?,
        _ => None,
    };
    let mut runs = Vec::new();
    if let Some(number) = handed_out.filter(|number| numbers.contains(number)) {
        // Reports of further runs would not count.
        if number - numbers.start >= MAX_SKIPPED as u64 {
            return Ok(runs);
        }
        numbers.start = number + 1;
    } else if may_have_separate {
        let from = after.map_or(0, |first| first.get().saturating_add(1));
        let from = (group, slot, ChunkId::new(from)).bytes();
        let to = (group, slot, ChunkId::new(u64::MAX)).bytes();
        for row in SHARD_DELETIONS.entries_between(rows, &from, &to).take(most) {
            let ((_, _, first), row) = row?;
            runs.push((first, row.chunks));
        }
    }
    if !numbers.is_empty() {
        let (from, to) = ((group, numbers.start).bytes(), (group, numbers.end).bytes());
        for row in QUEUED_RUNS.range(rows, &from, &to).take(most - runs.len()) {
            let (_, run) = row?;
            runs.push((run.first, run.chunks));
        }
    }
    Ok(runs)
}

/// The reports that would change something, each once.
///
/// # Errors
/// When the store is broken.
pub fn new_reports(rows: &impl Rows, done: &[RunSlot]) -> Result<Vec<RunSlot>, StoreError> {
    let mut new = Vec::new();
    for ((group, slot), reported) in by_slot(done) {
        let passed = passed_runs(rows, (group, slot), reported.clone(), MAX_SKIPPED)?;
        let passed: BTreeSet<ChunkId> = passed.iter().map(|it| it.run.first).collect();
        for first_chunk in reported {
            if passed.contains(&first_chunk)
                || SHARD_DELETIONS.contains(rows, &(group, slot, first_chunk))?
            {
                new.push(RunSlot {
                    group,
                    first_chunk,
                    slot,
                });
            }
        }
    }
    Ok(new)
}

/// The first chunks of the reported runs.
pub(crate) fn by_slot(done: &[RunSlot]) -> BTreeMap<(GroupId, Slot), BTreeSet<ChunkId>> {
    let mut slots: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for at in done {
        let reported = slots.entry((at.group, at.slot)).or_default();
        reported.insert(at.first_chunk);
    }
    slots
}

/// The runs from a slot's position up to the last reported run that comes after at most `most_skipped` unreported runs.
pub(crate) fn passed_runs(
    rows: &impl Rows,
    (group, slot): (GroupId, Slot),
    mut reported: BTreeSet<ChunkId>,
    most_skipped: usize,
) -> Result<Vec<PassedRun>, StoreError> {
    let numbers = pending_numbers(rows, group, slot)?;
    let mut passed = Vec::new();
    if numbers.is_empty() {
        return Ok(passed);
    }
    let (from, to) = ((group, numbers.start).bytes(), (group, numbers.end).bytes());
    let (mut skipped, mut up_to_last_report) = (0, 0);
    for row in QUEUED_RUNS.entries_between(rows, &from, &to) {
        let ((_, number), run) = row?;
        let is_reported = reported.remove(&run.first);
        passed.push(PassedRun {
            number,
            run,
            is_reported,
        });
        if is_reported {
            up_to_last_report = passed.len();
        } else {
            // It is no use to search the queue for runs with separate rows.
            if skipped == 0 {
                for first in reported.clone() {
                    if SHARD_DELETIONS.contains(rows, &(group, slot, first))? {
                        reported.remove(&first);
                    }
                }
            }
            skipped += 1;
        }
        if reported.is_empty() || skipped > most_skipped {
            break;
        }
    }
    passed.truncate(up_to_last_report);
    Ok(passed)
}

/// The number of a run in the queue of its group, while it is there.
pub(crate) fn number_in_queue(
    rows: &impl Rows,
    group: GroupId,
    run: &GroupRunRow,
) -> Result<Option<u64>, StoreError> {
    let Some(number) = run.queued_as else {
        return Ok(None);
    };
    // A queue that was empty begins at 0 again, so another run may have the number by now.
    let queued = QUEUED_RUNS.get(rows, &(group, number))?;
    Ok(queued
        .is_some_and(|it| it.first == run.first)
        .then_some(number))
}

/// The same for the run that begins at this chunk.
fn number_of(rows: &impl Rows, group: GroupId, first: ChunkId) -> Result<Option<u64>, StoreError> {
    let (from, to) = (
        (group, first).bytes(),
        (group, ChunkId::new(u64::MAX)).bytes(),
    );
    let next = GROUP_RUNS.range(rows, &from, &to).next().transpose()?;
    match next {
        Some((_, run)) if run.first == first => number_in_queue(rows, group, &run),
        _ => Ok(None),
    }
}

/// From a slot's position to the end of the queue.
fn pending_numbers(rows: &impl Rows, group: GroupId, slot: Slot) -> Result<Range<u64>, StoreError> {
    let Some(queue) = DELETION_QUEUES.get(rows, &group)? else {
        return Ok(0..0);
    };
    let position = queue.positions.get(usize::from(slot.0)).copied();
    Ok(position.unwrap_or(queue.end)..queue.end)
}
