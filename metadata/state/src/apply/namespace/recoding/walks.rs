//! Recodings of buckets and data set versions: their walks, and the blobs that come in behind a walk.

use super::queue::{enqueue, is_narrow};
use crate::apply::namespace::next_revision;
use crate::command::CommittedLocation;
use crate::queries::recoding::{is_expired, recodable_bucket};
use crate::queries::recoding_walk::next_blobs;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BLOBS, BUCKET_USAGE, BUCKETS, DATASETS, RECODINGS, RecodingId, RecodingRow, RecodingWalk,
};
use messages::metadata::{Bucket, WallTime};
use messages::recoding::{BlobTally, RecodeGoal};
use types::StorageClass;
use types::id::{BlobId, BucketId};
use types::size::ByteCount;

/// For how long after the beginning of a recoding uploads may still have the bucket's former profile. Their data keys
/// expire long before.
const UPLOADS_LAST_MS: u64 = 24 * 3600 * 1000;
/// Most former profiles that a recoding remembers.
const MAX_FORMER_PROFILES: usize = 8;

/// Begins to recode a bucket or a data set version. A bucket gets the goal for new uploads. A recoding that is under way
/// goes on if it has the same goal. Otherwise it begins again, and keeps of its goal what the new one leaves open.
/// Returns `false`, and changes nothing, if there is no such bucket or version. Changes at most three rows.
///
/// # Errors
/// When the store is broken.
pub fn start(
    txn: &mut Txn<'_>,
    wall: WallTime,
    id: BucketId,
    goal: RecodeGoal,
) -> Result<bool, StoreError> {
    let Some(source) = recodable_bucket(txn, id)? else {
        return Ok(false);
    };
    let earlier = RECODINGS.get(txn, &id)?;
    let running = earlier.as_ref().filter(|row| !row.has_ended());
    let goal = running.map_or(goal, |row| row.goal.then(goal));
    let goes_on = running.is_some_and(|row| row.goal == goal);
    let mut former = earlier.map(|row| row.former).unwrap_or_default();
    if let Some(mut row) = BUCKETS.get(txn, &id)?
        && goal.applied_to(row.bucket.profile) != row.bucket.profile
    {
        former.insert(0, row.bucket.profile);
        former.truncate(MAX_FORMER_PROFILES);
        row.bucket.profile = goal.applied_to(row.bucket.profile);
        BUCKETS.put(txn, &id, &row);
    } else if goes_on {
        return Ok(true);
    }
    let row = RecodingRow {
        goal,
        born: next_revision(txn)?,
        began: wall,
        began_ms: cluster_time_ms(txn)?,
        former,
        walk: RecodingWalk::START,
        unseen: expected_bytes(txn, id, source)?,
        queued: BlobTally::default(),
        failed: BlobTally::default(),
        done: BlobTally::default(),
    };
    RECODINGS.put(txn, &id, &row);
    Ok(true)
}

/// About how many bytes a walk will look at. Only the bucket's are known of a data set version with a prefix.
fn expected_bytes(
    rows: &impl Rows,
    id: BucketId,
    source: BucketId,
) -> Result<ByteCount, StoreError> {
    if let Some(size) = DATASETS.get(rows, &id)?.and_then(|dataset| dataset.size) {
        return Ok(ByteCount::new(size.bytes));
    }
    let used = BUCKET_USAGE.get(rows, &source)?.map(|row| row.used);
    let used = used.unwrap_or_default();
    let parts = [used.bytes, used.upload_bytes, used.kept_bytes];
    Ok(ByteCount::new(
        parts.into_iter().fold(0, u64::saturating_add),
    ))
}

pub(super) fn step(txn: &mut Txn<'_>, id: BucketId) -> Result<(), StoreError> {
    let Some(mut row) = RECODINGS.get(txn, &id)? else {
        return Ok(());
    };
    if is_expired(txn, id, &row)? {
        RECODINGS.delete(txn, &id);
        return Ok(());
    }
    let (RecodingWalk::At { position, part }, Some(source)) =
        (&row.walk, recodable_bucket(txn, id)?)
    else {
        return Ok(());
    };
    let (page, next) = next_blobs(txn, id, position, *part)?;
    let (part, at_ms) = (page.part, cluster_time_ms(txn)?);
    let unseen = row.unseen.get().saturating_sub(page.bytes);
    (row.walk, row.unseen) = match next {
        Some(position) => (RecodingWalk::At { position, part }, ByteCount::new(unseen)),
        None => (RecodingWalk::Ended { at_ms }, ByteCount::ZERO),
    };
    // Written first, because each queued blob changes it.
    RECODINGS.put(txn, &id, &row);
    queue_for(txn, (id, &row), (source, true), page.classed)?;
    queue_for(txn, (id, &row), (source, false), page.blobs)
}

/// Queues the blob of an upload that has used a fallback profile, or had begun before its bucket got another profile.
pub(in crate::apply) fn catch_new_blob(
    txn: &mut Txn<'_>,
    bucket: &Bucket,
    class: StorageClass,
    blob: BlobId,
    place: &CommittedLocation,
) -> Result<(), StoreError> {
    let CommittedLocation::Runs { profile, .. } = place else {
        return Ok(());
    };
    let written = BLOBS.get(txn, &blob)?.ok_or(StoreError::Damaged)?;
    if is_narrow(txn, &written.place)? {
        enqueue(txn, bucket.id, blob, RecodeGoal::profile(*profile), None)?;
    }
    if *profile != bucket.profile.for_length(written.length)
        && let Some(row) = RECODINGS.get(txn, &bucket.id)?
        && row
            .former
            .iter()
            .any(|it| it.for_length(written.length) == *profile)
        && cluster_time_ms(txn)?.saturating_sub(row.began_ms) < UPLOADS_LAST_MS
    {
        queue_for(
            txn,
            (bucket.id, &row),
            (bucket.id, class != StorageClass::Standard),
            [blob],
        )?;
    }
    Ok(())
}

/// Queues the blobs of a copy by reference into a bucket that is being recoded. The walk may have passed the copy's key,
/// and may never see its source. They are on the copy's class of disks already.
pub(in crate::apply) fn catch_copied_blobs(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    blobs: impl IntoIterator<Item = BlobId>,
) -> Result<(), StoreError> {
    match RECODINGS.get(txn, &bucket)? {
        Some(row) if !row.has_ended() => queue_for(txn, (bucket, &row), (bucket, true), blobs),
        _ => Ok(()),
    }
}

/// Sends all walks back to their beginning. A position has the name of an object, which must not outlast its destruction.
pub(in crate::apply) fn rewind_walks(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let recodings: Vec<_> = RECODINGS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (id, mut row) in recodings {
        if row.is_walking() && row.walk != RecodingWalk::START {
            let source = recodable_bucket(txn, id)?.unwrap_or(id);
            row.walk = RecodingWalk::START;
            row.unseen = expected_bytes(txn, id, source)?;
            RECODINGS.put(txn, &id, &row);
        }
    }
    Ok(())
}

fn queue_for(
    txn: &mut Txn<'_>,
    (of, row): (BucketId, &RecodingRow),
    (bucket, keeps_class): (BucketId, bool),
    blobs: impl IntoIterator<Item = BlobId>,
) -> Result<(), StoreError> {
    let goal = match keeps_class {
        true => row.goal.without_class(),
        false => row.goal,
    };
    let recoding = RecodingId { of, born: row.born };
    for blob in blobs {
        enqueue(txn, bucket, blob, goal, Some(recoding))?;
    }
    Ok(())
}
