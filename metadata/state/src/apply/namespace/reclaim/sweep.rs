//! Sweeps: dead rows that are too many for the command that made them dead go in batches.
//!
//! A sweep removes part rows together with the references that they hold, then manifest rows, then itself. A part whose
//! row is gone was swept before, so no reference is removed twice. Once a version's sweep has begun, nobody can read
//! the version.

use super::backup_hold::destroyed_at;
use crate::apply::ApplyResult;
use crate::apply::namespace::blobs::drop_reference;
use crate::apply::namespace::next_revision;
use crate::apply::namespace::versions::past_versions;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    MANIFESTS, PARTS, PartRow, SWEEPS, SweepKind, SweepRow, TableKey, VERSION_IDS, VersionRow,
};
use types::id::VersionId;

/// Most parts that one command removes.
pub const PARTS_PER_SWEEP: usize = 250;
/// Most rows that one command changes for them. The first part always goes, even if it takes up to 513 rows.
const ROWS_PER_SWEEP: usize = 900;

pub(in crate::apply) fn sweep(
    txn: &mut Txn<'_>,
    kind: SweepKind,
    since_ms: u64,
    version: VersionId,
) -> ApplyResult {
    let sweep = (kind, since_ms, version);
    let Some(row) = SWEEPS.get(txn, &sweep)? else {
        return Ok(Reply::Done);
    };
    if kind == SweepKind::Superseded {
        hide(txn, version)?;
    }
    let mut left = match &row.parts {
        Some(numbers) => numbers.clone(),
        None => first_numbers(txn, version)?,
    };
    let mut rows = 0;
    sweep_parts(
        txn,
        version,
        destroyed_at(txn, since_ms)?,
        &mut left,
        &mut rows,
    )?;
    let done = match row.parts {
        Some(_) => left.is_empty(),
        None => left.is_empty() && sweep_manifest(txn, version, rows)?,
    };
    if done {
        SWEEPS.delete(txn, &sweep);
        if row.parts.is_none() {
            past_versions::forget_version_id(txn, version)?;
        }
    } else if row.parts.is_some() {
        let parts = Some(left);
        SWEEPS.put(txn, &sweep, &SweepRow { parts, ..row });
    }
    Ok(Reply::Done)
}

/// Hides a replaced version, so that nobody goes on reading it.
fn hide(txn: &mut Txn<'_>, version: VersionId) -> Result<(), StoreError> {
    if let Some(row) = VERSION_IDS.get(txn, &version)?
        && row.length.is_some()
    {
        let length = None;
        VERSION_IDS.put(txn, &version, &VersionRow { length, ..row });
    }
    Ok(())
}

/// The numbers of the version's first parts, one more than one command sweeps.
fn first_numbers(txn: &Txn<'_>, version: VersionId) -> Result<Vec<u32>, StoreError> {
    PARTS
        .entries(txn, &version.bytes())
        .take(PARTS_PER_SWEEP + 1)
        .map(|row| row.map(|((_, number), _)| number))
        .collect()
}

/// Removes parts from the front of `left`, and counts the rows. `died` replaces the revision at which their blobs die.
fn sweep_parts(
    txn: &mut Txn<'_>,
    version: VersionId,
    died: Option<u64>,
    left: &mut Vec<u32>,
    rows: &mut usize,
) -> Result<(), StoreError> {
    let mut swept = 0;
    let mut revision = None;
    for number in left.iter().take(PARTS_PER_SWEEP) {
        if let Some(part) = PARTS.get(txn, &(version, *number))? {
            let takes = rows_of(&part);
            if *rows > 0 && *rows + takes > ROWS_PER_SWEEP {
                break;
            }
            *rows += takes;
            let revision = match revision {
                Some(revision) => revision,
                None => *revision.insert(next_revision(txn)?),
            };
            for piece in part.pieces {
                drop_reference(txn, piece.blob, died.unwrap_or(revision))?;
            }
            PARTS.delete(txn, &(version, *number));
        }
        swept += 1;
    }
    left.drain(..swept);
    Ok(())
}

/// Rows for a part: its own, one for each piece's blob, and one more for each blob that dies.
fn rows_of(part: &PartRow) -> usize {
    1 + 2 * part.pieces.len()
}

/// Removes manifest rows. Returns whether none is left.
fn sweep_manifest(txn: &mut Txn<'_>, version: VersionId, rows: usize) -> Result<bool, StoreError> {
    let most = ROWS_PER_SWEEP.saturating_sub(rows);
    let mut ends: Vec<u64> = MANIFESTS
        .entries(txn, &version.bytes())
        .take(most + 1)
        .map(|row| row.map(|((_, end), _)| end))
        .collect::<Result<_, _>>()?;
    let done = ends.len() <= most;
    ends.truncate(most);
    for end in ends {
        MANIFESTS.delete(txn, &(version, end));
    }
    Ok(done)
}
