//! Retired blobs: the locations that recoded blobs have left, and that readers and backups may still name.
//!
//! ```text
//! retired --no kept backup names it, or its blob is condemned--> dead since the switch --reclaim delay--> condemned
//! ```
//!
//! A retired blob has an id of its own and no references. Its shards are repaired, moved and healed like those of a
//! living blob, but their loss is no loss of data.

use super::change_totals;
use crate::apply::namespace::blobs::runs::last_chunk;
use crate::apply::namespace::blobs::write_runs;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BLOBS, BlobRow, BlobRowLocation, DEAD_BLOBS, DeadBlobRow, RETIRED_BLOBS, RETIRED_OF,
    RetiredBlobRow, TableKey,
};
use messages::recoding::stored_bytes;
use types::id::BlobId;

/// Rows that a release changes: both rows of the retired blob, its death, and the totals.
const ROWS_OF_RELEASE: usize = 4;

/// Gives the former location of the blob `of` to a new blob.
pub(super) fn retire(
    txn: &mut Txn<'_>,
    of: BlobId,
    id: BlobId,
    blob: &BlobRow,
    revision: u64,
) -> Result<(), StoreError> {
    // An inline blob is never queued.
    let BlobRowLocation::Runs { profile, runs } = &blob.place else {
        return Err(StoreError::Damaged);
    };
    let last_chunks = runs
        .iter()
        .map(|run| last_chunk(run.first_chunk, run.chunks));
    let row = RetiredBlobRow {
        of,
        revision,
        at_ms: cluster_time_ms(txn)?,
        last_chunk: last_chunks.max().ok_or(StoreError::Damaged)?,
        bytes: stored_bytes(blob.length, *profile),
    };
    write_runs(txn, id, &blob.place, revision);
    BLOBS.put(txn, &id, blob);
    RETIRED_BLOBS.put(txn, &id, &row);
    RETIRED_OF.put(txn, &(of, id), &());
    change_totals(txn, |totals| totals.retired.add(row.bytes))
}

/// The reclaim delay counts from the switch, since no later lookup has named the location.
pub(super) fn release(txn: &mut Txn<'_>, id: BlobId) -> Result<(), StoreError> {
    let Some(row) = RETIRED_BLOBS.get(txn, &id)? else {
        return Ok(());
    };
    RETIRED_BLOBS.delete(txn, &id);
    RETIRED_OF.delete(txn, &(row.of, id));
    DEAD_BLOBS.put(txn, &(row.at_ms, id), &DeadBlobRow { born: row.revision });
    change_totals(txn, |totals| totals.retired.remove(row.bytes))
}

/// Releases the former locations of a blob that is being condemned, as far as the remaining rows allow. Only the newest
/// scheduled backup can still hold them. Returns whether none is left.
pub(in crate::apply) fn release_retired_of(
    txn: &mut Txn<'_>,
    blob: BlobId,
    rows_left: &mut usize,
) -> Result<bool, StoreError> {
    let most = *rows_left / ROWS_OF_RELEASE;
    let retired = RETIRED_OF.entries(txn, &blob.bytes()).take(most + 1);
    let retired: Vec<_> = retired.collect::<Result<_, _>>()?;
    for ((_, id), ()) in retired.iter().take(most) {
        release(txn, *id)?;
        *rows_left -= ROWS_OF_RELEASE;
    }
    Ok(retired.len() <= most)
}
