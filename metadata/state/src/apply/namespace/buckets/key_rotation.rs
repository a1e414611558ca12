//! Replaces a bucket's key by the next version.
//!
//! ```text
//! used for new values --Rotate--> still accepted --Retire, once its last wrap has expired--> retired --> destroyed
//! ```
//!
//! No new value comes under a retired version. So a walk over the rows that starts after the retirement and finds no
//! value under that version stays right for ever, and the cluster half can destroy the key.

use crate::apply::ApplyResult;
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::next_revision;
use crate::command::ResealRows;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{BUCKETS, RESEAL_WALKS, ResealWalkRow, SealedRow};
use types::id::BucketId;

/// Most versions of one bucket's key that are accepted at once.
pub const MAX_LIVE_KEKS: usize = 16;

/// Idempotent: repeating a completed rotation succeeds.
pub(in crate::apply) fn rotate(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    from: u32,
    to: u32,
) -> ApplyResult {
    let mut row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.kek_version > from {
        return Ok(Reply::Done);
    }
    if row.kek_version < from || to <= from {
        return Err(Refusal::KekRetired.into());
    }
    if row.live_keks.len() >= MAX_LIVE_KEKS {
        return Err(Refusal::TooManyKeks.into());
    }
    row.kek_version = to;
    row.live_keks.push(to);
    row.rotated_ms = cluster_time_ms(txn)?;
    BUCKETS.put(txn, &bucket, &row);
    RESEAL_WALKS.delete(txn, &bucket);
    losses::note_new_key(txn, bucket, to)?;
    next_revision(txn)?;
    Ok(Reply::Done)
}

pub(in crate::apply) fn retire(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    rotated_by_ms: u64,
) -> ApplyResult {
    let mut row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.rotated_ms <= rotated_by_ms && row.live_keks.len() > 1 {
        row.live_keks = vec![row.kek_version];
        BUCKETS.put(txn, &bucket, &row);
    }
    Ok(Reply::Done)
}

/// Rows that have changed in the meantime stay as they are. The next walk finds those that still need it.
pub(in crate::apply) fn reseal(txn: &mut Txn<'_>, reseal: &ResealRows) -> ApplyResult {
    let bucket = reseal.bucket;
    let row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.kek_version != reseal.kek_version {
        return Err(Refusal::KekRetired.into());
    }
    for resealed in &reseal.rows {
        let stored = resealed.now.stored(txn, bucket)?;
        // A new seal never changes a lock.
        let is_same = |stored: &SealedRow| {
            stored.digest() == resealed.was && stored.lock() == resealed.now.lock()
        };
        if stored.as_ref().is_some_and(is_same) {
            resealed.now.put(txn, bucket);
        }
    }
    Ok(Reply::Done)
}

/// A walk counts only while no other key is accepted.
pub(in crate::apply) fn note_walk(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    walk: &ResealWalkRow,
) -> ApplyResult {
    if feature_level::of_namespace(txn)? < feature_level::RESEAL_WALKS {
        return Err(Refusal::LevelTooLow.into());
    }
    let row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.live_keks != [walk.kek_version] {
        return Err(Refusal::KekRetired.into());
    }
    RESEAL_WALKS.put(txn, &bucket, walk);
    Ok(Reply::Done)
}
