//! What is being recoded, and which blobs still wait for that.

use crate::id_counters::first_unissued_id;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BLOBS, BUCKETS, BlobRow, DATASETS, DROPPED_DATASETS, HELD_BLOBS, NAMESPACE_COUNTERS,
    NAMESPACE_INCARNATION, NamespaceIdKind, QueuedBlobRow, RECODE_FAILURES, RECODE_QUEUE,
    RECODE_TOTALS, RECODINGS, RETIRED_BLOBS, RecodeTotalsRow, RecodingId, RecodingRow,
    RecodingWalk, STAGINGS,
};
use types::id::{BlobId, BucketId, ChunkId};

/// While this many blobs and versions wait, only the walks over data set versions add more.
pub const MAX_QUEUED: u64 = 16_384;
/// For how long a recoding is shown after its walk has ended, in cluster time.
const SHOWN_FOR_MS: u64 = 7 * 24 * 3600 * 1000;

/// The sums of all queued, failed and retired blobs.
///
/// # Errors
/// When the store is broken.
pub fn totals(rows: &impl Rows) -> Result<RecodeTotalsRow, StoreError> {
    Ok(RECODE_TOTALS.get(rows, &())?.unwrap_or_default())
}

/// Whether the queue takes more. Background work that queues blobs asks this before each command, and waits otherwise.
///
/// # Errors
/// When the store is broken.
pub fn has_room(rows: &impl Rows) -> Result<bool, StoreError> {
    let totals = totals(rows)?;
    Ok(totals.limited_blobs() + totals.versions.blobs < MAX_QUEUED)
}

/// A blob's row in the queue, or among the failures.
///
/// # Errors
/// When the store is broken.
pub fn find_queued(rows: &impl Rows, blob: BlobId) -> Result<Option<QueuedBlobRow>, StoreError> {
    match RECODE_QUEUE.get(rows, &blob)? {
        None => RECODE_FAILURES.get(rows, &blob),
        queued => Ok(queued),
    }
}

/// A recoding, unless it was stopped or begun again.
///
/// # Errors
/// When the store is broken.
pub fn find_recoding(rows: &impl Rows, id: RecodingId) -> Result<Option<RecodingRow>, StoreError> {
    Ok(RECODINGS
        .get(rows, &id.of)?
        .filter(|row| row.born == id.born))
}

/// The row of a queued blob, if it lives and somebody still asks for its recoding.
///
/// # Errors
/// When the store is broken.
pub fn still_wanted(
    rows: &impl Rows,
    blob: BlobId,
    queued: &QueuedBlobRow,
) -> Result<Option<BlobRow>, StoreError> {
    let mut is_asked_for = queued.is_single;
    for id in &queued.recodings {
        is_asked_for = is_asked_for || find_recoding(rows, *id)?.is_some();
    }
    if !is_asked_for || !BUCKETS.contains(rows, &queued.bucket)? {
        return Ok(None);
    }
    Ok(BLOBS.get(rows, &blob)?.filter(|row| row.references > 0))
}

/// The bucket that has the rows of a bucket or a data set version. `None` if that was deleted.
///
/// # Errors
/// When the store is broken.
pub fn recodable_bucket(rows: &impl Rows, id: BucketId) -> Result<Option<BucketId>, StoreError> {
    if BUCKETS.contains(rows, &id)? {
        return Ok(Some(id));
    }
    if DROPPED_DATASETS.contains(rows, &id)? {
        return Ok(None);
    }
    Ok(DATASETS.get(rows, &id)?.map(|dataset| dataset.source))
}

/// Whether a recoding's row is of no more use.
///
/// # Errors
/// When the store is broken.
pub fn is_expired(rows: &impl Rows, id: BucketId, row: &RecodingRow) -> Result<bool, StoreError> {
    let now_ms = cluster_time_ms(rows)?;
    let is_old = matches!(row.walk, RecodingWalk::Ended { at_ms } if now_ms.saturating_sub(at_ms) > SHOWN_FOR_MS);
    // The row tells that a staged version is on flash.
    let is_done = row.has_ended() && row.failed.blobs == 0 && !STAGINGS.contains(rows, &id)?;
    Ok(is_old && is_done || recodable_bucket(rows, id)?.is_none())
}

/// Whether damaged shards of a blob are repaired: objects refer to it, or backups may.
///
/// # Errors
/// When the store is broken.
pub fn is_kept_whole(rows: &impl Rows, id: BlobId, blob: &BlobRow) -> Result<bool, StoreError> {
    Ok(blob.references > 0
        || RETIRED_BLOBS.contains(rows, &id)?
        || HELD_BLOBS.contains(rows, &id)?)
}

/// The first chunk id that no lease has had yet.
///
/// # Errors
/// When the store is broken.
pub fn first_unissued_chunk(rows: &impl Rows) -> Result<ChunkId, StoreError> {
    let next = NAMESPACE_COUNTERS.get(rows, &NamespaceIdKind::Chunk)?;
    let incarnation = NAMESPACE_INCARNATION.get(rows, &())?.unwrap_or(0);
    Ok(ChunkId::new(first_unissued_id(incarnation, next)))
}
