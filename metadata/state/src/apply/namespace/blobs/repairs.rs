//! Shards to repair: recorded when they are found missing, cleared when they are whole again.
//!
//! Two rows say so, and always agree. The repair row is handed to the slot's disk as a task. The `missing` field of the
//! run in its blob's row tells readers to avoid the slot.

use crate::apply::namespace::next_revision;
use crate::apply::namespace::reclaim::backup_hold::release_lost;
use crate::apply::{ApplyError, ApplyResult};
use crate::queries::recoding::is_kept_whole;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BLOBS, BlobRow, BlobRowLocation, GROUP_EPOCHS, GROUP_RUNS, GroupRunRow, REPAIRS, RepairRow,
    TableKey,
};
use messages::upkeep::{CompletedRepair, MAX_TASKS, RunSlot};
use types::id::{ChunkId, GroupId};
use types::manifest::ChunkRun;
use types::placement::Slot;

/// Most runs that one command walks over. Each takes two rows.
pub const RUNS_PER_WALK: usize = 400;

/// Skips shards that are already recorded, and those of dead runs.
pub(in crate::apply) fn record(txn: &mut Txn<'_>, slots: &[RunSlot]) -> ApplyResult {
    check_report_count(slots.len())?;
    let mut recorder = RepairRecorder { revision: None };
    for at in slots {
        let row = run_at(txn, at.group, at.first_chunk)?;
        let row = row.filter(|(_, row)| row.first == at.first_chunk);
        if let Some((_, row)) = row {
            recorder.record(txn, at.group, &row, at.slot, RecordScope::Living)?;
        }
    }
    Ok(Reply::Done)
}

/// Also records runs of dead blobs that are not condemned yet, since somebody may still read them.
pub(in crate::apply) fn record_slot(
    txn: &mut Txn<'_>,
    group: GroupId,
    slot: Slot,
    from: ChunkId,
) -> ApplyResult {
    let mut rows = runs_from(txn, group, from, RUNS_PER_WALK + 1)?;
    let next = rows.get(RUNS_PER_WALK).map(|(last, _)| *last);
    rows.truncate(RUNS_PER_WALK);
    let mut recorder = RepairRecorder { revision: None };
    for (_, row) in rows {
        recorder.record(txn, group, &row, slot, RecordScope::Readable)?;
    }
    Ok(Reply::Walked { next })
}

/// Ignores a report if the slot was closed or moved after its task was handed out: it says nothing of the disk that has
/// the slot now (`docs/design/placement.md`, "Epochs and fencing").
pub(in crate::apply) fn clear(txn: &mut Txn<'_>, done: &[CompletedRepair]) -> ApplyResult {
    check_report_count(done.len())?;
    for CompletedRepair { at, epoch } in done {
        let Some(group) = GROUP_EPOCHS.get(txn, &at.group)? else {
            continue;
        };
        let changed = group.changed.get(usize::from(at.slot.0));
        let stands = changed.is_some_and(|changed| changed <= epoch) && *epoch <= group.epoch;
        let key = (at.group, at.first_chunk, at.slot);
        let Some(repair) = REPAIRS.get(txn, &key)?.filter(|_| stands) else {
            continue;
        };
        REPAIRS.delete(txn, &key);
        if let Some(mut blob) = BLOBS.get(txn, &repair.blob)?
            && let Some(run) = run_of(&mut blob, at.group, at.first_chunk)
        {
            run.missing.retain(|slot| *slot != at.slot);
            BLOBS.put(txn, &repair.blob, &blob);
        }
    }
    Ok(Reply::Done)
}

pub(in crate::apply) fn check_report_count(reports: usize) -> Result<(), ApplyError> {
    if reports > MAX_TASKS as usize {
        return Err(Refusal::TooLarge.into());
    }
    Ok(())
}

/// The first run of a group that ends at or after a chunk, with its last chunk.
fn run_at(
    rows: &impl Rows,
    group: GroupId,
    chunk: ChunkId,
) -> Result<Option<(ChunkId, GroupRunRow)>, StoreError> {
    Ok(runs_from(rows, group, chunk, 1)?.pop())
}

fn runs_from(
    rows: &impl Rows,
    group: GroupId,
    from: ChunkId,
    most: usize,
) -> Result<Vec<(ChunkId, GroupRunRow)>, StoreError> {
    let to = (group, ChunkId::new(u64::MAX)).bytes();
    let found = GROUP_RUNS.entries_between(rows, &(group, from).bytes(), &to);
    let found = found.take(most);
    found
        .map(|row| row.map(|((_, last), row)| (last, row)))
        .collect()
}

/// The run of a blob that begins at this chunk.
fn run_of(blob: &mut BlobRow, group: GroupId, first: ChunkId) -> Option<&mut ChunkRun> {
    match &mut blob.place {
        BlobRowLocation::Inline => None,
        BlobRowLocation::Runs { runs, .. } => runs
            .iter_mut()
            .find(|run| run.group == group && run.first_chunk == first),
    }
}

/// Which blobs' runs are recorded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordScope {
    /// Blobs with references, and retired and held ones.
    Living,
    /// Those, and dead blobs that somebody may still read.
    Readable,
}

/// Records the missing shards that one command finds, under one revision.
struct RepairRecorder {
    revision: Option<u64>,
}

impl RepairRecorder {
    fn record(
        &mut self,
        txn: &mut Txn<'_>,
        group: GroupId,
        row: &GroupRunRow,
        slot: Slot,
        of: RecordScope,
    ) -> Result<(), StoreError> {
        let Some(mut blob) = BLOBS.get(txn, &row.blob)? else {
            return Ok(());
        };
        let dead = of == RecordScope::Living && !is_kept_whole(txn, row.blob, &blob)?;
        if row.condemned || blob.condemned.is_some() || dead {
            return Ok(());
        }
        let BlobRowLocation::Runs { profile, .. } = blob.place else {
            return Ok(());
        };
        let Some(run) = run_of(&mut blob, group, row.first) else {
            return Ok(());
        };
        let Err(at) = run.missing.binary_search(&slot) else {
            return Ok(());
        };
        if usize::from(slot.0) >= run.profile_in(profile).total_shards() {
            return Ok(());
        }
        run.missing.insert(at, slot);
        let chunks = run.chunks;
        if blob.is_beyond_repair() && release_lost(txn, row.blob)? {
            return Ok(());
        }
        let born = match self.revision {
            Some(revision) => revision,
            None => *self.revision.insert(next_revision(txn)?),
        };
        let blob_id = row.blob;
        BLOBS.put(txn, &blob_id, &blob);
        let repair = RepairRow {
            chunks,
            blob: blob_id,
            born,
        };
        REPAIRS.put(txn, &(group, row.first, slot), &repair);
        Ok(())
    }
}
