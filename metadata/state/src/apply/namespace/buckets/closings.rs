//! Records the changes in buckets that a restore has to know, and releases the buckets that it has closed.
//!
//! ```text
//! command -> tables `bucket changes`, `lock changes` -> the list that storage servers keep -> restore
//! ```
//!
//! Nothing here grows with the number of objects: a bucket has one row, and the cluster keeps its last
//! [`MAX_LOCK_CHANGES`] changes of locks.

use crate::apply::namespace::{next_revision, tags};
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::{SetBucketSetting, SetObjectLock};
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKET_CHANGES, BUCKETS, BucketChangesRow, BucketRow, Descending, KeptVersion, LOCK_CHANGES,
    LockChangeRow, REVISION,
};
use types::id::BucketId;

/// How many changes of locks a restore can repeat.
pub const MAX_LOCK_CHANGES: u64 = 4096;

/// Opens a bucket to others than its owner again. Idempotent.
pub(in crate::apply::namespace) fn release(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::CLOSINGS)?;
    let mut row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.bucket.owner_only {
        row.bucket.owner_only = false;
        BUCKETS.put(txn, &bucket, &row);
        next_revision(txn)?;
    }
    Ok(Reply::Done)
}

/// Refuses to delete a version of a closed bucket with an object lock. The restore may have lost the version's lock.
pub(in crate::apply::namespace) fn check_removal(
    rows: &impl Rows,
    bucket: BucketId,
) -> Result<(), ApplyError> {
    let row = BUCKETS.get(rows, &bucket)?;
    match row.is_some_and(|row| row.bucket.owner_only && row.bucket.lock.is_some()) {
        true => Err(Refusal::VersionLocked { left_ms: None }.into()),
        false => Ok(()),
    }
}

/// Records that the last revision has changed an object's access control list or tags.
pub(in crate::apply::namespace) fn note_object_access(
    txn: &mut Txn<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    let revision = REVISION.get(txn, &())?.unwrap_or(0);
    change(txn, bucket, |row| row.marks.object_access = revision)
}

/// Records that a revision deletes or replaces an object.
pub(in crate::apply::namespace) fn note_removal(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    revision: u64,
) -> Result<(), StoreError> {
    change(txn, bucket, |row| row.removed = revision)
}

/// Records that a revision leaves the mark of an erased record.
pub(in crate::apply::namespace) fn note_erasure(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    revision: u64,
) -> Result<(), StoreError> {
    change(txn, bucket, |row| row.marks.erasure = revision)
}

/// Records a new setting, if it decides who has access.
pub(in crate::apply::namespace) fn note_setting(
    txn: &mut Txn<'_>,
    set: &SetBucketSetting,
) -> Result<(), StoreError> {
    if !set.kind.decides_access() {
        return Ok(());
    }
    change(txn, set.bucket, |row| {
        row.marks.removed_before_sharing = row.marks.removed_before_sharing.max(row.removed);
    })
}

/// Records the lock that the last revision has given a version, in place of the oldest change.
pub(in crate::apply::namespace) fn note_lock(
    txn: &mut Txn<'_>,
    set: &SetObjectLock,
) -> Result<(), ApplyError> {
    if !is_recording(txn)? {
        return Ok(());
    }
    let found = tags::find_with_id(txn, &(set.bucket, set.key.clone()), set.version)?;
    let KeptVersion::Object(head) = found.version else {
        return Err(StoreError::Damaged.into());
    };
    let newest = LOCK_CHANGES.entries(txn, &[]).next().transpose()?;
    let number = newest.map_or(0, |(Descending(number), _)| number + 1);
    let row = LockChangeRow {
        revision: REVISION.get(txn, &())?.unwrap_or(0),
        bucket: set.bucket,
        version: set.version,
        lock: head.lock,
    };
    LOCK_CHANGES.put(txn, &Descending(number), &row);
    if let Some(oldest) = number.checked_sub(MAX_LOCK_CHANGES).map(Descending)
        && let Some(old) = LOCK_CHANGES.get(txn, &oldest)?
    {
        LOCK_CHANGES.delete(txn, &oldest);
        if BUCKETS.contains(txn, &old.bucket)? {
            change(txn, old.bucket, |row| {
                row.marks.forgotten_lock = old.revision
            })?;
        }
    }
    Ok(())
}

/// Forgets a deleted bucket, except for a label that a backup may not know.
pub(in crate::apply::namespace) fn note_deletion(
    txn: &mut Txn<'_>,
    bucket: &BucketRow,
) -> Result<(), StoreError> {
    if !is_recording(txn)? {
        return Ok(());
    }
    if bucket.earlier_labels.is_empty() {
        BUCKET_CHANGES.delete(txn, &bucket.bucket.id);
    } else {
        let row = BucketChangesRow {
            last_label: Some(bucket.bucket.label.clone()),
            ..BucketChangesRow::default()
        };
        BUCKET_CHANGES.put(txn, &bucket.bucket.id, &row);
    }
    Ok(())
}

fn change(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    change: impl FnOnce(&mut BucketChangesRow),
) -> Result<(), StoreError> {
    if is_recording(txn)? {
        let mut row = BUCKET_CHANGES.get(txn, &bucket)?.unwrap_or_default();
        change(&mut row);
        if row != BucketChangesRow::default() {
            BUCKET_CHANGES.put(txn, &bucket, &row);
        }
    }
    Ok(())
}

fn is_recording(rows: &impl Rows) -> Result<bool, StoreError> {
    Ok(feature_level::of_namespace(rows)? >= feature_level::CLOSINGS)
}
