//! Gives restored buckets and versions the locks that they got after the backup. No lock gets weaker here.

use super::bucket_report::{BucketChange, ClosedBecause};
use crate::apply::restore_lock;
use crate::queries::versions::{self, VersionCursor};
use crate::restore::bucket_in_restore::BucketInRestore;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKET_USAGE, Descending, KeptVersion, LOCK_CHANGES, LockChangeRow, LockRow, TableKey,
    prefix_end,
};
use messages::metadata::{BucketLock, LegalHold, RetentionMode, Versioning};
use std::collections::BTreeMap;
use types::id::{BucketId, VersionId};

/// Gives a bucket the object lock that it had last.
pub(super) fn restore_bucket_lock(
    txn: &Txn<'_>,
    BucketInRestore { row, report }: &mut BucketInRestore,
    last: Option<BucketLock>,
) -> Result<(), StoreError> {
    if last.is_none() || last == row.bucket.lock {
        return Ok(());
    }
    // A bucket cannot begin to keep versions while its older objects are counted.
    let usage = BUCKET_USAGE.get(txn, &report.id)?;
    if usage.is_none_or(|usage| usage.counted.is_some()) {
        report.closed.insert(ClosedBecause::LocksLost);
        return Ok(());
    }
    row.bucket.versioning = Versioning::Enabled;
    row.bucket.lock = last;
    report.changes.insert(BucketChange::Locks);
    Ok(())
}

/// Repeats the changes of locks after revision `backed_up`. `lists` has those of each list, the newest list first.
pub(super) fn restore_version_locks(
    txn: &mut Txn<'_>,
    buckets: &mut [BucketInRestore],
    lists: &[&BTreeMap<u64, LockChangeRow>],
    backed_up: u64,
) -> Result<(), StoreError> {
    let mut changes: Vec<_> = lists.iter().flat_map(|list| list.values()).collect();
    changes.retain(|change| change.revision > backed_up);
    changes.sort_by_key(|change| change.revision);
    let mut last: BTreeMap<BucketId, BTreeMap<VersionId, LockRow>> = BTreeMap::new();
    for change in changes {
        let of_bucket = last.entry(change.bucket).or_default();
        of_bucket.insert(change.version, change.lock);
    }
    for BucketInRestore { row, report } in buckets {
        if let Some(locks) = last.get(&report.id).filter(|_| row.bucket.lock.is_some())
            && lock_versions(txn, report.id, locks)?
        {
            report.changes.insert(BucketChange::Locks);
        }
    }
    // The same backup may be restored again, by the lists of the restored cluster.
    if let Some(newest) = lists.first() {
        LOCK_CHANGES.clear(txn)?;
        for (number, change) in *newest {
            LOCK_CHANGES.put(txn, &Descending(*number), change);
        }
    }
    Ok(())
}

/// Looks through a bucket, since the changes have no names of objects. Returns whether any lock has changed.
fn lock_versions(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    locks: &BTreeMap<VersionId, LockRow>,
) -> Result<bool, StoreError> {
    let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
    let mut changed = Vec::new();
    for found in versions::walk(&*txn, &VersionCursor::at(bucket.bytes()), &end) {
        let found = found?;
        if let KeptVersion::Object(head) = &found.version
            && let Some(later) = locks.get(&head.version)
        {
            let lock = stronger(head.lock, *later);
            if lock != head.lock {
                changed.push((found, lock));
            }
        }
    }
    let is_changed = !changed.is_empty();
    for (found, lock) in changed {
        restore_lock(txn, found, lock);
    }
    Ok(is_changed)
}

/// The later lock, except for what it has released.
fn stronger(own: LockRow, later: LockRow) -> LockRow {
    let retention = later.retention.filter(|later| {
        later.mode == RetentionMode::Compliance
            || (own.retention)
                .is_none_or(|own| (later.until_ms, later.until) > (own.until_ms, own.until))
    });
    let legal_hold = later.legal_hold.filter(|hold| *hold == LegalHold::On);
    LockRow {
        retention: retention.or(own.retention),
        legal_hold: legal_hold.or(own.legal_hold),
    }
}
