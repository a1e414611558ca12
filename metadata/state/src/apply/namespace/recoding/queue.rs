//! The queue of blobs to recode, and the blobs that were set aside after a failure.

use super::{change_totals, shared_blobs, staging};
use crate::feature_level;
use crate::queries::recoding::{find_queued, find_recoding, still_wanted};
use crate::queries::recoding_walk::BlobPage;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BLOBS, BlobRowLocation, HeadRow, QueuedBlobRow, QueuedVersionRow, RECODE_FAILURES,
    RECODE_QUEUE, RECODE_VERSIONS, RECODINGS, RecodingId,
};
use messages::recoding::{BlobTally, RecodeFailure, RecodeGoal};
use types::id::{BlobId, BucketId};
use types::size::ByteCount;

/// Most object versions whose parts one command queues.
const VERSIONS_PER_COMMAND: usize = 100;

/// Asks for another profile for a blob of a bucket. If the blob is queued already, the goal applies to the profile that
/// it is queued for. Returns whether the blob waits now: a dead or inline one does not, nor one that meets the goal.
/// Changes one row, and the totals.
///
/// # Errors
/// When the store is broken.
pub fn queue_blob(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    blob: BlobId,
    goal: RecodeGoal,
) -> Result<bool, StoreError> {
    enqueue(txn, bucket, blob, goal, None)
}

/// The same for all blobs of an object version. Changes a row for each of its extents. An object with parts takes one
/// row, and the leader queues the parts later, so it always counts as waiting.
///
/// # Errors
/// When the store is broken.
pub fn queue_version(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    head: &HeadRow,
    goal: RecodeGoal,
) -> Result<bool, StoreError> {
    if head.manifest.is_none() {
        let mut waits = false;
        for extent in &head.extents {
            waits |= shared_blobs::queue_piece(txn, (bucket, head.version), extent.blob, goal)?;
        }
        return Ok(waits);
    }
    let earlier = RECODE_VERSIONS.get(txn, &head.version)?;
    if earlier.is_none() {
        change_totals(txn, |totals| totals.versions.add(head.length))?;
    }
    let row = QueuedVersionRow {
        bucket,
        goal: earlier.map_or(goal, |earlier| earlier.goal.then(goal)),
        length: head.length,
        next_part: 0,
    };
    RECODE_VERSIONS.put(txn, &head.version, &row);
    Ok(true)
}

pub(super) fn queue_parts(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let versions = RECODE_VERSIONS.entries(txn, &[]).take(VERSIONS_PER_COMMAND);
    let versions: Vec<_> = versions.collect::<Result<_, _>>()?;
    let mut page = BlobPage::default();
    for (version, row) in versions {
        let next = page.add_parts(txn, version, row.next_part)?;
        for blob in std::mem::take(&mut page.blobs) {
            shared_blobs::queue_piece(txn, (row.bucket, version), blob, row.goal)?;
        }
        if let Some(next_part) = next {
            RECODE_VERSIONS.put(txn, &version, &QueuedVersionRow { next_part, ..row });
            break;
        }
        RECODE_VERSIONS.delete(txn, &version);
        change_totals(txn, |totals| totals.versions.remove(row.length))?;
    }
    Ok(())
}

/// As [`queue_blob`], for a recoding or by itself. A blob that had failed is tried again.
pub(super) fn enqueue(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    id: BlobId,
    goal: RecodeGoal,
    recoding: Option<RecodingId>,
) -> Result<bool, StoreError> {
    let Some(blob) = BLOBS.get(txn, &id)?.filter(|blob| blob.references > 0) else {
        return Ok(false);
    };
    let is_narrow = is_narrow(txn, &blob.place)?;
    let BlobRowLocation::Runs { profile, .. } = blob.place else {
        return Ok(false);
    };
    let mut row = QueuedBlobRow {
        wanted: profile,
        length: blob.length,
        bucket,
        recodings: Vec::from_iter(recoding),
        is_single: recoding.is_none(),
        is_narrow: false,
        failure: None,
    };
    if let Some(earlier) = dequeue(txn, id)?
        && still_wanted(txn, id, &earlier)?.is_some()
    {
        row.wanted = earlier.wanted;
        row.is_single |= earlier.is_single;
        for other in earlier.recodings {
            if Some(other) != recoding && find_recoding(txn, other)?.is_some() {
                row.recodings.push(other);
            }
        }
    }
    row.wanted = staging::wanted_profile(txn, id, (profile, row.wanted), goal, recoding)?
        .for_length(blob.length);
    if row.wanted == profile && !is_narrow {
        return Ok(false);
    }
    row.is_narrow = row.wanted == profile;
    RECODE_QUEUE.put(txn, &id, &row);
    count(txn, &row, BlobTally::add)?;
    Ok(true)
}

/// Whether a blob has chunks of a fallback profile, which should get the blob's own.
pub(super) fn is_narrow(txn: &Txn<'_>, place: &BlobRowLocation) -> Result<bool, StoreError> {
    let BlobRowLocation::Runs { runs, .. } = place else {
        return Ok(false);
    };
    Ok(runs.iter().any(|run| run.profile.is_some())
        && feature_level::of_namespace(txn)? >= feature_level::TEMPORARY_FALLBACK)
}

/// Takes a blob out of the queue or the failures. Returns the row that it had.
pub(super) fn dequeue(txn: &mut Txn<'_>, id: BlobId) -> Result<Option<QueuedBlobRow>, StoreError> {
    let Some(row) = find_queued(txn, id)? else {
        return Ok(None);
    };
    match row.failure {
        None => RECODE_QUEUE.delete(txn, &id),
        Some(_) => RECODE_FAILURES.delete(txn, &id),
    }
    count(txn, &row, BlobTally::remove)?;
    Ok(Some(row))
}

pub(super) fn prune(txn: &mut Txn<'_>, id: BlobId) -> Result<(), StoreError> {
    if let Some(row) = find_queued(txn, id)?
        && still_wanted(txn, id, &row)?.is_none()
    {
        dequeue(txn, id)?;
    }
    Ok(())
}

pub(super) fn set_aside(
    txn: &mut Txn<'_>,
    id: BlobId,
    failure: RecodeFailure,
) -> Result<(), StoreError> {
    let Some(mut row) = dequeue(txn, id)? else {
        return Ok(());
    };
    row.failure = Some(failure);
    RECODE_FAILURES.put(txn, &id, &row);
    count(txn, &row, BlobTally::add)
}

/// Adds a row to the totals and to its recodings, or removes it from them.
fn count(
    txn: &mut Txn<'_>,
    row: &QueuedBlobRow,
    change: fn(&mut BlobTally, ByteCount),
) -> Result<(), StoreError> {
    if row.is_narrow && row.failure.is_none() {
        change_totals(txn, |totals| change(&mut totals.narrow, row.length))?;
    }
    let change = |queued: &mut BlobTally, failed: &mut BlobTally| match row.failure {
        None => change(queued, row.length),
        Some(_) => change(failed, row.length),
    };
    for id in &row.recodings {
        if let Some(mut recoding) = find_recoding(txn, *id)? {
            change(&mut recoding.queued, &mut recoding.failed);
            RECODINGS.put(txn, &id.of, &recoding);
        }
    }
    change_totals(txn, |totals| change(&mut totals.queued, &mut totals.failed))
}
