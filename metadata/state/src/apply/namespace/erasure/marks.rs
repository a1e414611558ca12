//! Keeps the marks of erased records, for as long as their bucket exists.
//!
//! Invariant: a bucket has marks only if its row says so. Commits to other buckets read none.

use crate::apply::namespace::buckets::closings;
use crate::apply::namespace::next_revision;
use crate::apply::{ApplyError, level_checks};
use crate::feature_level;
use crate::queries::ring_seals::open_destruction;
use crate::reply::TransferRefusal;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{BUCKETS, ERASURE_OUTCOMES, MARKS, NewMark, TableKey};
use types::id::BucketId;

/// Most marks of a deleted bucket that one command removes.
const CLEARED_PER_COMMAND: usize = 900;

/// Takes a mark of a record whose erasure has begun. Repeating this changes nothing.
pub(super) fn add(txn: &mut Txn<'_>, mark: &NewMark) -> Result<(), ApplyError> {
    level_checks::require_namespace_level(txn, feature_level::MARKS)?;
    let (at, id) = ((mark.row.destruction, mark.index), mark.place.0.bucket);
    let is_open = open_destruction(txn)?.is_some_and(|(number, _)| number == at.0);
    let outcome = ERASURE_OUTCOMES.get(txn, &at)?.filter(|_| is_open);
    let mut outcome = outcome.ok_or(TransferRefusal::NotDue)?;
    let Some(mut bucket) = BUCKETS.get(txn, &id)? else {
        return Ok(());
    };
    if MARKS.contains(txn, &mark.place)? {
        return Ok(());
    }
    MARKS.put(txn, &mark.place, &mark.row);
    outcome.marks += 1;
    ERASURE_OUTCOMES.put(txn, &at, &outcome);
    if !bucket.bucket.has_marks {
        bucket.bucket.has_marks = true;
        BUCKETS.put(txn, &id, &bucket);
    }
    let revision = next_revision(txn)?;
    Ok(closings::note_erasure(txn, id, revision)?)
}

pub(in crate::apply) fn has_any(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    let first = MARKS.scan(rows, &bucket.bytes()).next();
    Ok(first.transpose()?.is_some())
}

/// Removes some marks of a deleted bucket. Returns whether there were any.
pub(in crate::apply) fn clear(txn: &mut Txn<'_>, bucket: BucketId) -> Result<bool, StoreError> {
    let next = MARKS.entries(txn, &bucket.bytes());
    let next: Vec<_> = next.take(CLEARED_PER_COMMAND).collect::<Result<_, _>>()?;
    for (place, _) in &next {
        MARKS.delete(txn, place);
    }
    Ok(!next.is_empty())
}
