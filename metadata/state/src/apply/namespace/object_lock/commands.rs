//! Commands that change [object locks](crate::apply::namespace::object_lock).

use super::active_retention;
use crate::apply::namespace::buckets::closings;
use crate::apply::namespace::{next_revision, tags, versions};
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::SetObjectLock;
use crate::feature_level;
use crate::queries::versions::FoundVersion;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{BUCKETS, KeptVersion, LockRow, RetentionRow};
use messages::metadata::{LockChange, RetentionMode, SetBucketLock, Versioning};

/// Gives a version a lock without any check. A restore does that with the locks from after the backup.
pub(crate) fn restore_lock(txn: &mut Txn<'_>, mut found: FoundVersion, lock: LockRow) {
    if let KeptVersion::Object(head) = &mut found.version {
        head.lock = lock;
        versions::update(txn, found);
    }
}

pub(in crate::apply::namespace) fn set_of_bucket(
    txn: &mut Txn<'_>,
    set: &SetBucketLock,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::OBJECT_LOCK)?;
    let row = BUCKETS.get(txn, &set.bucket)?;
    let mut row = row.ok_or(Refusal::NoSuchBucket)?;
    if row.bucket.versioning != Versioning::Enabled {
        return Err(Refusal::LockNeedsVersions.into());
    }
    let default = set.lock.default;
    if default.is_some_and(|default| !default.period.is_allowed()) {
        return Err(Refusal::BadRetention.into());
    }
    row.bucket.lock = Some(set.lock);
    BUCKETS.put(txn, &set.bucket, &row);
    next_revision(txn)?;
    Ok(Reply::Done)
}

/// Changes the lock of a version.
pub(in crate::apply::namespace) fn set(txn: &mut Txn<'_>, set: &SetObjectLock) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::OBJECT_LOCK)?;
    let bucket = BUCKETS.get(txn, &set.bucket)?;
    let bucket = bucket.ok_or(Refusal::NoSuchBucket)?;
    if bucket.bucket.lock.is_none() {
        return Err(Refusal::BucketNotLockable.into());
    }
    let key = (set.bucket, set.key.clone());
    let mut found = tags::find_with_id(txn, &key, set.version)?;
    let KeptVersion::Object(head) = &found.version else {
        return Err(Refusal::HeadMoved.into());
    };
    let mut lock = head.lock;
    match set.change {
        LockChange::Retention(new) => {
            let new = new.map(|new| RetentionRow {
                mode: new.mode,
                until: new.until,
                until_ms: set.until_ms,
            });
            let active = active_retention(txn, &lock)?;
            lock.retention = changed_retention(active, new, set.bypass)?;
        }
        LockChange::LegalHold(hold) => lock.legal_hold = Some(hold),
        // Later builds may know other changes. Their feature level keeps them out of this log.
        _ => return Err(Refusal::LevelTooLow.into()),
    }
    let revision = next_revision(txn)?;
    // The next transfer has to carry the lock.
    if feature_level::of_namespace(txn)? >= feature_level::TRANSFERS {
        versions::keep_unchanged(txn, bucket.named, &mut found, revision)?;
    }
    restore_lock(txn, found, lock);
    closings::note_lock(txn, set)?;
    Ok(Reply::Done)
}

/// The retention after a change, if the active one allows it. Users compare dates, so the new date must not be earlier.
/// The clocks behind two dates can differ, so its running time never falls either.
fn changed_retention(
    active: Option<(RetentionRow, u64)>,
    new: Option<RetentionRow>,
    bypass: bool,
) -> Result<Option<RetentionRow>, ApplyError> {
    let Some((active, left_ms)) = active else {
        return Ok(new);
    };
    if bypass && active.mode == RetentionMode::Governance {
        return Ok(new);
    }
    match new.filter(|new| new.mode == active.mode && new.until >= active.until) {
        Some(new) => Ok(Some(RetentionRow {
            until_ms: new.until_ms.max(active.until_ms),
            ..new
        })),
        None => {
            let left_ms = Some(left_ms);
            Err(Refusal::VersionLocked { left_ms }.into())
        }
    }
}
