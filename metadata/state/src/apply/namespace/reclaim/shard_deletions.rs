//! Tells the slots of a group to remove a run, and records what they have removed. `queries/shard_deletions.rs` explains
//! the rows.
//!
//! Invariant: a run is returned as removed exactly once, by the command that records the report of its last slot.

use crate::apply::namespace::blobs::runs::last_chunk;
use crate::queries::shard_deletions::{
    MAX_SKIPPED, PassedRun, by_slot, number_in_queue, passed_runs,
};
use crate::store::StoreError;
use crate::store::txn::{RowAge, Txn};
use crate::tables::{
    DELETION_QUEUES, DeletionQueueRow, GROUP_EPOCHS, GROUP_RUNS, QUEUED_RUNS, QueuedRunRow,
    SHARD_DELETIONS, ShardDeletionRow,
};
use messages::upkeep::RunSlot;
use types::id::{ChunkId, GroupId};
use types::manifest::ChunkRun;
use types::placement::Slot;
use types::profile::Profile;

/// Rows that [`enqueue`] changes.
pub(in crate::apply::namespace) const ROWS_OF_QUEUING: usize = 2;

/// Appends a run to the queue of its group. Returns its number there.
pub(in crate::apply::namespace) fn enqueue(
    txn: &mut Txn<'_>,
    profile: Profile,
    run: &ChunkRun,
) -> Result<u64, StoreError> {
    let queue = DELETION_QUEUES.get(txn, &run.group)?;
    // All runs of a group have the group's profile.
    let mut queue = queue.unwrap_or_else(|| DeletionQueueRow {
        end: 0,
        positions: vec![0; profile.total_shards()],
    });
    let number = queue.end;
    queue.end += 1;
    DELETION_QUEUES.put(txn, &run.group, &queue);
    let row = QueuedRunRow {
        first: run.first_chunk,
        chunks: run.chunks,
        was_skipped: false,
    };
    QUEUED_RUNS.put(txn, &(run.group, number), &row);
    Ok(number)
}

/// Gives each slot a separate row for a run.
pub(in crate::apply::namespace) fn write_separate_rows(
    txn: &mut Txn<'_>,
    profile: Profile,
    run: &ChunkRun,
) {
    let row = ShardDeletionRow { chunks: run.chunks };
    for slot in slots(profile.total_shards()) {
        SHARD_DELETIONS.put(txn, &(run.group, slot, run.first_chunk), &row);
    }
}

/// Records reports. Returns the runs that are now removed from all slots, by group and last chunk.
pub(in crate::apply::namespace) fn record(
    txn: &mut Txn<'_>,
    done: &[RunSlot],
) -> Result<Vec<(GroupId, ChunkId)>, StoreError> {
    let mut removed = Vec::new();
    let mut separate: Vec<(GroupId, Slot, ChunkId)> = Vec::new();
    let mut skips_left = MAX_SKIPPED;
    for ((group, slot), mut reported) in by_slot(done) {
        let passed = passed_runs(&*txn, (group, slot), reported.clone(), skips_left)?;
        for it in &passed {
            if !reported.remove(&it.run.first) {
                skips_left -= 1;
            }
        }
        advance(txn, group, slot, &passed, &mut removed)?;
        separate.extend(reported.into_iter().map(|first| (group, slot, first)));
    }
    let keys = separate.iter().map(|key| SHARD_DELETIONS.key(key));
    txn.fetch_ahead(keys, RowAge::Recent);
    for key in separate {
        removed.extend(clear_separate_row(txn, key)?);
    }
    Ok(removed)
}

/// Moves a slot's position past these runs. A run leaves the queue once all slots have passed it.
fn advance(
    txn: &mut Txn<'_>,
    group: GroupId,
    slot: Slot,
    passed: &[PassedRun],
    removed: &mut Vec<(GroupId, ChunkId)>,
) -> Result<(), StoreError> {
    let Some(last) = passed.last() else {
        return Ok(());
    };
    let queue = DELETION_QUEUES.get(txn, &group)?;
    let mut queue = queue.ok_or(StoreError::Damaged)?;
    let position = queue.positions.get_mut(usize::from(slot.0));
    *position.ok_or(StoreError::Damaged)? = last.number + 1;
    let slowest = queue.positions.iter().copied().min().unwrap_or(0);
    for it in passed {
        let (key, mut run) = ((group, it.number), it.run);
        if !it.is_reported {
            let row = ShardDeletionRow { chunks: run.chunks };
            SHARD_DELETIONS.put(txn, &(group, slot, run.first), &row);
            run.was_skipped = true;
        }
        if it.number < slowest {
            QUEUED_RUNS.delete(txn, &key);
            let width = queue.positions.len();
            if !(run.was_skipped && has_separate_rows(txn, group, run.first, width)?) {
                removed.push((group, last_chunk(run.first, run.chunks)));
            }
        } else if run != it.run {
            QUEUED_RUNS.put(txn, &key, &run);
        }
    }
    if slowest == queue.end {
        DELETION_QUEUES.delete(txn, &group);
    } else {
        DELETION_QUEUES.put(txn, &group, &queue);
    }
    Ok(())
}

/// Returns the run if no other slot has to remove it.
fn clear_separate_row(
    txn: &mut Txn<'_>,
    key: (GroupId, Slot, ChunkId),
) -> Result<Option<(GroupId, ChunkId)>, StoreError> {
    let (group, _, first) = key;
    let (Some(row), Some(seen)) = (
        SHARD_DELETIONS.get(txn, &key)?,
        GROUP_EPOCHS.get(txn, &group)?,
    ) else {
        return Ok(None);
    };
    SHARD_DELETIONS.delete(txn, &key);
    if has_separate_rows(txn, group, first, seen.profile.total_shards())? {
        return Ok(None);
    }
    let run = (group, last_chunk(first, row.chunks));
    let is_queued = match GROUP_RUNS.get(txn, &run)? {
        Some(row) => number_in_queue(&*txn, group, &row)?.is_some(),
        None => false,
    };
    Ok((!is_queued).then_some(run))
}

fn has_separate_rows(
    txn: &Txn<'_>,
    group: GroupId,
    first: ChunkId,
    width: usize,
) -> Result<bool, StoreError> {
    for slot in slots(width) {
        if SHARD_DELETIONS.contains(txn, &(group, slot, first))? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn slots(width: usize) -> impl Iterator<Item = Slot> {
    (0..).map(Slot).take(width)
}
