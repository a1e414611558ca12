//! Reclaims dead blobs.
//!
//! ```text
//! dead --delay--> condemned: disks remove its runs --every slot has removed them--> spent --no lease--> forgotten
//! ```
//!
//! The newest scheduled backup may hold a dead blob beyond the delay (`backup_hold.rs`).
//!
//! Once a blob is condemned nobody may read it any more, and its inline bytes go at once. A run's row stays until every
//! slot has removed the run and no lease covers its chunk ids, so that no commit can use them again: the deletes
//! would remove the data of a delayed commit. The blob's row stays until its runs are gone and none of its
//! wraps is valid, so that the blob cannot be committed again. A replaced disk delays nothing: the slot's new disk
//! answers for it.

pub(super) mod backup_hold;
pub(super) mod deletion_hold;
pub(crate) mod lifecycle;
pub(super) mod lost_objects;
pub(super) mod shard_deletions;
pub(crate) mod sweep;

use super::blobs::repairs::check_report_count;
use super::blobs::runs::last_chunk;
use super::recoding;
use super::versions::past_versions;
use crate::apply::ApplyResult;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{RowAge, Rows, Txn};
use crate::tables::{
    BACKUP_HOLD, BLOBS, BlobRow, BlobRowLocation, CONDEMNED_BLOBS, DEAD_BLOBS, GROUP_RUNS,
    GroupRunRow, INLINE_BLOBS, LEASES, REPAIRS, RETIRED_OF, SPENT_RUNS, TableKey,
};
use backup_hold::{ROWS_OF_HOLDING, hold_if_named};
use messages::upkeep::RunSlot;
use shard_deletions::ROWS_OF_QUEUING;
use types::id::{BlobId, ChunkId, GroupId};
use types::manifest::ChunkRun;
use types::profile::Profile;

/// Most rows that one command changes for the blobs that it condemns.
pub const ROWS_PER_COMMAND: usize = 900;
/// Most blobs, and most runs, that one command condemns or forgets.
pub const BLOBS_PER_COMMAND: usize = 200;

/// A report that ends so many runs forgets them itself, which saves marking them as spent. For fewer runs it is not worth
/// reading all leases.
const MIN_FORGOTTEN_AT_ONCE: usize = 32;

/// Rows of a condemned blob itself: the blob, its death, its inline bytes, its condemnation.
const ROWS_OF_BLOB: usize = 4;
// A blob is never condemned for lack of the rows to hold it.
const _: () = assert!(ROWS_OF_HOLDING <= ROWS_OF_BLOB);
/// With one queued run. It only decides how many rows are fetched ahead.
const USUAL_ROWS_OF_BLOB: usize = ROWS_OF_BLOB + 1 + ROWS_OF_QUEUING;

pub(in crate::apply) fn condemn(txn: &mut Txn<'_>, died_before_ms: u64) -> ApplyResult {
    if deletion_hold::are_deletions_held(txn)? {
        return Err(Refusal::DeletionsHeld.into());
    }
    let dropped = past_versions::drop_past_versions(txn, died_before_ms, BLOBS_PER_COMMAND)?;
    let mut rows_left = ROWS_PER_COMMAND - dropped;
    let dead: Vec<_> = DEAD_BLOBS
        .entries_between(txn, &0_u64.bytes(), &died_before_ms.bytes())
        .take(BLOBS_PER_COMMAND)
        .collect::<Result<_, _>>()?;
    let likely = dead.iter().take(rows_left / USUAL_ROWS_OF_BLOB);
    fetch_blobs_and_runs(txn, &Vec::from_iter(likely.map(|((_, blob), _)| *blob)))?;
    // Most clusters have no retired blob, and condemning retires none. That saves a seek for each blob.
    let any_retired = RETIRED_OF.scan(txn, &[]).next().transpose()?.is_some();
    let mut hold = BACKUP_HOLD.get(txn, &())?.unwrap_or_default();
    let held_before = hold.held;
    for ((died_ms, blob), death) in dead {
        if rows_left >= ROWS_OF_HOLDING && hold_if_named(txn, &mut hold, (died_ms, blob), death)? {
            rows_left -= ROWS_OF_HOLDING;
        } else if !condemn_blob(txn, died_ms, blob, any_retired, &mut rows_left)? {
            break;
        }
    }
    if hold.held != held_before {
        BACKUP_HOLD.put(txn, &(), &hold);
    }
    Ok(Reply::Done)
}

/// Blobs die in no order, so each of these rows is a read from disk of its own.
fn fetch_blobs_and_runs(txn: &mut Txn<'_>, blobs: &[BlobId]) -> Result<(), StoreError> {
    txn.fetch_ahead(blobs.iter().map(|id| BLOBS.key(id)), RowAge::Old);
    let mut keys = Vec::new();
    for id in blobs {
        if let Some(BlobRowLocation::Runs { runs, .. }) = BLOBS.get(txn, id)?.map(|row| row.place) {
            keys.extend(
                runs.iter().map(|run| {
                    GROUP_RUNS.key(&(run.group, last_chunk(run.first_chunk, run.chunks)))
                }),
            );
        }
    }
    keys.truncate(BLOBS_PER_COMMAND);
    txn.fetch_ahead(keys, RowAge::Old);
    Ok(())
}

/// Condemns a blob as far as the remaining rows allow. Returns whether all of it is condemned.
fn condemn_blob(
    txn: &mut Txn<'_>,
    died_ms: u64,
    id: BlobId,
    any_retired: bool,
    rows_left: &mut usize,
) -> Result<bool, StoreError> {
    if *rows_left < ROWS_OF_BLOB {
        return Ok(false);
    }
    *rows_left -= ROWS_OF_BLOB;
    // A count never rises from zero.
    let blob = BLOBS.get(txn, &id)?.filter(|blob| blob.references == 0);
    let blob = blob.ok_or(StoreError::Damaged)?;
    let condemned = Some(died_ms);
    let blob = BlobRow { condemned, ..blob };
    BLOBS.put(txn, &id, &blob);
    match &blob.place {
        BlobRowLocation::Inline => INLINE_BLOBS.delete(txn, &id),
        BlobRowLocation::Runs { profile, runs } => {
            for run in runs {
                if !condemn_run(txn, run.profile_in(*profile), run, rows_left)? {
                    return Ok(false);
                }
            }
        }
    }
    if any_retired && !recoding::release_retired_of(txn, id, rows_left)? {
        return Ok(false);
    }
    DEAD_BLOBS.delete(txn, &(died_ms, id));
    CONDEMNED_BLOBS.put(txn, &(died_ms, id), &());
    Ok(true)
}

/// Tells the disks to remove a run, if the remaining rows allow it. Returns whether they did.
fn condemn_run(
    txn: &mut Txn<'_>,
    profile: Profile,
    run: &ChunkRun,
    rows_left: &mut usize,
) -> Result<bool, StoreError> {
    let key = (run.group, last_chunk(run.first_chunk, run.chunks));
    let row = GROUP_RUNS.get(txn, &key)?;
    let Some(row) = row.filter(|row| !row.condemned) else {
        return Ok(true);
    };
    let has_queue = feature_level::of_namespace(txn)? >= feature_level::QUEUED_DELETIONS;
    let tasks = match has_queue {
        true => ROWS_OF_QUEUING,
        false => profile.total_shards(),
    };
    let rows = 1 + tasks + run.missing.len();
    if rows > *rows_left {
        return Ok(false);
    }
    *rows_left -= rows;
    let queued_as = if has_queue {
        Some(shard_deletions::enqueue(txn, profile, run)?)
    } else {
        shard_deletions::write_separate_rows(txn, profile, run);
        None
    };
    let row = GroupRunRow {
        condemned: true,
        queued_as,
        ..row
    };
    GROUP_RUNS.put(txn, &key, &row);
    for slot in &run.missing {
        REPAIRS.delete(txn, &(run.group, run.first_chunk, *slot));
    }
    Ok(true)
}

pub(in crate::apply) fn record_deleted_shards(txn: &mut Txn<'_>, done: &[RunSlot]) -> ApplyResult {
    check_report_count(done.len())?;
    let mut spent = shard_deletions::record(txn, done)?;
    if spent.len() >= MIN_FORGOTTEN_AT_ONCE
        && feature_level::of_namespace(txn)? >= feature_level::QUEUED_DELETIONS
        && !deletion_hold::are_deletions_held(txn)?
    {
        let leased = leased_chunks(txn)?;
        // Leases never overlap, so only the last one that begins at or before a chunk can cover it.
        let is_free = |(_, last): &(GroupId, ChunkId)| {
            let begun = leased.partition_point(|(first, _)| *first <= last.get());
            leased[..begun]
                .last()
                .is_none_or(|(_, end)| *end < last.get())
        };
        let (free, covered): (Vec<_>, Vec<_>) = spent.into_iter().partition(is_free);
        forget_runs(txn, &free)?;
        spent = covered;
    }
    for (group, last) in spent {
        SPENT_RUNS.put(txn, &(last, group), &());
    }
    Ok(Reply::Done)
}

/// Runs that every disk has removed and that no lease covers, the oldest first, as many as one command forgets.
///
/// An expired lease counts until its row is gone. That only delays the run.
///
/// # Errors
/// When the store is broken.
pub fn forgettable_runs(rows: &impl Rows) -> Result<Vec<(GroupId, ChunkId)>, StoreError> {
    let leased = leased_chunks(rows)?;
    let mut free = Vec::new();
    let mut from = 0_u64;
    // The gaps between leases, and what lies after the last lease.
    for (first, last) in leased.into_iter().chain([(u64::MAX, u64::MAX)]) {
        let most = BLOBS_PER_COMMAND - free.len();
        if from < first {
            let between = SPENT_RUNS.entries_between(rows, &from.bytes(), &first.bytes());
            for row in between.take(most) {
                let ((last, group), ()) = row?;
                free.push((group, last));
            }
        }
        from = from.max(last.saturating_add(1));
    }
    Ok(free)
}

/// The first and the last chunk of each lease, in order.
fn leased_chunks(rows: &impl Rows) -> Result<Vec<(u64, u64)>, StoreError> {
    let mut leased = Vec::new();
    for row in LEASES.scan(rows, &[]) {
        let (_, lease) = row?;
        leased.push((lease.first.get(), lease.first.get() + (lease.count - 1)));
    }
    leased.sort_unstable();
    Ok(leased)
}

pub(in crate::apply) fn forget(txn: &mut Txn<'_>, died_before_ms: u64) -> ApplyResult {
    let spent = forgettable_runs(txn)?;
    for (group, last) in &spent {
        SPENT_RUNS.delete(txn, &(*last, *group));
    }
    forget_runs(txn, &spent)?;
    let aged: Vec<_> = CONDEMNED_BLOBS
        .entries_between(txn, &0_u64.bytes(), &died_before_ms.bytes())
        .take(BLOBS_PER_COMMAND)
        .collect::<Result<_, _>>()?;
    let blobs = aged.iter().map(|((_, blob), ())| BLOBS.key(blob));
    txn.fetch_ahead(blobs, RowAge::Old);
    for ((died_ms, blob), ()) in aged {
        CONDEMNED_BLOBS.delete(txn, &(died_ms, blob));
        if BLOBS.get(txn, &blob)?.is_some_and(|row| has_no_bytes(&row)) {
            BLOBS.delete(txn, &blob);
        }
    }
    Ok(Reply::Done)
}

/// Forgets runs that every disk has removed and that no lease covers.
fn forget_runs(txn: &mut Txn<'_>, runs: &[(GroupId, ChunkId)]) -> Result<(), StoreError> {
    txn.fetch_ahead(runs.iter().map(|run| GROUP_RUNS.key(run)), RowAge::Old);
    let mut blobs: Vec<Vec<u8>> = Vec::new();
    for run in runs {
        blobs.extend(GROUP_RUNS.get(txn, run)?.map(|row| BLOBS.key(&row.blob)));
    }
    txn.fetch_ahead(blobs, RowAge::Old);
    for (group, last) in runs {
        forget_run(txn, *group, *last)?;
    }
    Ok(())
}

/// Changes at most two rows: the run in its group, and its blob.
fn forget_run(txn: &mut Txn<'_>, group: GroupId, last: ChunkId) -> Result<(), StoreError> {
    let row = GROUP_RUNS.get(txn, &(group, last))?;
    let row = row.ok_or(StoreError::Damaged)?;
    GROUP_RUNS.delete(txn, &(group, last));
    let Some(mut blob) = BLOBS.get(txn, &row.blob)? else {
        return Ok(());
    };
    if let BlobRowLocation::Runs { runs, .. } = &mut blob.place {
        runs.retain(|run| (run.group, run.first_chunk) != (group, row.first));
    }
    let died_ms = blob.condemned.ok_or(StoreError::Damaged)?;
    let held = DEAD_BLOBS.contains(txn, &(died_ms, row.blob))?
        || CONDEMNED_BLOBS.contains(txn, &(died_ms, row.blob))?;
    if has_no_bytes(&blob) && !held {
        BLOBS.delete(txn, &row.blob);
    } else {
        BLOBS.put(txn, &row.blob, &blob);
    }
    Ok(())
}

/// Whether no disk and no row holds any bytes of a condemned blob.
fn has_no_bytes(blob: &BlobRow) -> bool {
    match &blob.place {
        BlobRowLocation::Inline => true,
        BlobRowLocation::Runs { runs, .. } => runs.is_empty(),
    }
}
