//! Object lock: which versions a bucket must not lose yet.
//!
//! ```text
//! retention    ends                               before its end
//! governance   by time, or by a bypass            extended; with a bypass also shortened or removed
//! compliance   by time                            extended
//! legal hold   when somebody releases it
//! ```
//!
//! Retention lasts by the time for which the cluster has been running (`ClockRow::running_ms`). No wall clock moves it,
//! and no operator can: downtime that operators add does not count. The date that users read only says how the
//! retention was meant. It is compared with other dates, and decides nothing else.
//!
//! A bucket with an object lock keeps all versions, for good. So only a deletion by name can make it lose one, and that
//! needs a [`RemovableVersion`].

use super::tags;
use crate::apply::namespace::next_revision;
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::SetObjectLock;
use crate::feature_level;
use crate::queries::versions::FoundVersion;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{BUCKETS, CLOCK, KeptVersion, LockRow, RetentionRow};
use types::wire::metadata::{
    Bucket, LegalHold, LockChange, RetentionMode, SetBucketLock, Versioning, WallTime,
};

/// A version that may be deleted now. Only [`check_removal`] makes one.
pub(super) struct RemovableVersion(FoundVersion);

impl RemovableVersion {
    pub(super) fn version(&self) -> &FoundVersion {
        &self.0
    }

    pub(super) fn into_version(self) -> FoundVersion {
        self.0
    }
}

/// Refuses to delete a version that is locked. `bypass`: retention in governance mode does not count.
pub(super) fn check_removal(
    rows: &impl Rows,
    found: FoundVersion,
    bypass: bool,
) -> Result<RemovableVersion, ApplyError> {
    if let KeptVersion::Object(head) = &found.version {
        super::closings::check_removal(rows, found.key.0)?;
        if head.lock.legal_hold == Some(LegalHold::On) {
            return Err(Refusal::VersionLocked { left_ms: None }.into());
        }
        if let Some((retention, left_ms)) = active_retention(rows, &head.lock)?
            && !(bypass && retention.mode == RetentionMode::Governance)
        {
            let left_ms = Some(left_ms);
            return Err(Refusal::VersionLocked { left_ms }.into());
        }
    }
    Ok(RemovableVersion(found))
}

/// The lock of a version that is committed now: the requested one, with the bucket's default retention if the request
/// names none.
pub(super) fn of_new_version(
    rows: &impl Rows,
    wall: WallTime,
    bucket: &Bucket,
    requested: LockRow,
) -> Result<LockRow, ApplyError> {
    check_lockable(bucket, requested)?;
    let default = bucket.lock.and_then(|lock| lock.default);
    let retention = match (requested.retention, default) {
        (None, Some(default)) => {
            let length_ms = default.period.milliseconds();
            Some(RetentionRow {
                mode: default.mode,
                until: WallTime(wall.0.saturating_add(length_ms)),
                until_ms: running_ms(rows)?.saturating_add(length_ms),
            })
        }
        (requested, _) => requested,
    };
    Ok(LockRow {
        retention,
        ..requested
    })
}

/// Refuses a lock in a bucket without object lock.
pub(super) fn check_lockable(bucket: &Bucket, requested: LockRow) -> Result<(), ApplyError> {
    match bucket.lock.is_none() && requested != LockRow::default() {
        true => Err(Refusal::BucketNotLockable.into()),
        false => Ok(()),
    }
}

pub(super) fn set_of_bucket(txn: &mut Txn<'_>, set: &SetBucketLock) -> ApplyResult {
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
pub(super) fn set(txn: &mut Txn<'_>, set: &SetObjectLock) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::OBJECT_LOCK)?;
    let bucket = BUCKETS.get(txn, &set.bucket)?;
    let bucket = bucket.ok_or(Refusal::NoSuchBucket)?;
    if bucket.bucket.lock.is_none() {
        return Err(Refusal::BucketNotLockable.into());
    }
    let key = (set.bucket, set.key.clone());
    let mut found = tags::find_with_id(txn, &key, set.version)?;
    let KeptVersion::Object(head) = &mut found.version else {
        return Err(Refusal::HeadMoved.into());
    };
    match set.change {
        LockChange::Retention(new) => {
            let new = new.map(|new| RetentionRow {
                mode: new.mode,
                until: new.until,
                until_ms: set.until_ms,
            });
            let active = active_retention(txn, &head.lock)?;
            head.lock.retention = changed_retention(active, new, set.bypass)?;
        }
        LockChange::LegalHold(hold) => head.lock.legal_hold = Some(hold),
        // Later builds may know other changes. Their feature level keeps them out of this log.
        _ => return Err(Refusal::LevelTooLow.into()),
    }
    next_revision(txn)?;
    super::versions::update(txn, found);
    super::closings::note_lock(txn, set)?;
    Ok(Reply::Done)
}

/// The retention after a change, if the active one allows it. Users compare dates, so the new date must not be earlier.
/// The clocks behind two dates can differ, so the time that decides never falls either.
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

/// The retention of a lock, and how much time is left of it. `None`: it has none, or that is over.
fn active_retention(
    rows: &impl Rows,
    lock: &LockRow,
) -> Result<Option<(RetentionRow, u64)>, StoreError> {
    let Some(retention) = lock.retention else {
        return Ok(None);
    };
    let left_ms = retention.until_ms.saturating_sub(running_ms(rows)?);
    Ok((left_ms > 0).then_some((retention, left_ms)))
}

fn running_ms(rows: &impl Rows) -> Result<u64, StoreError> {
    Ok(CLOCK.get(rows, &())?.unwrap_or_default().running_ms())
}
