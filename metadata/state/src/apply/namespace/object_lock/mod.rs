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
//! and no operator can: downtime that operators add does not count. It also lasts until its date, since a wrong
//! clock may have converted that date into too little running time.
//!
//! A bucket with an object lock keeps all versions, for good. So only a deletion by name can make it lose one, and that
//! needs a [`RemovableVersion`].

pub(crate) mod commands;

use super::buckets::closings;
use crate::apply::ApplyError;
use crate::queries::versions::FoundVersion;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{CLOCK, ClockRow, KeptVersion, LockRow, RetentionRow};
use messages::metadata::{Bucket, LegalHold, RetentionMode, WallTime};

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
        closings::check_removal(rows, found.key.0)?;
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
                until_ms: clock(rows)?.running_ms().saturating_add(length_ms),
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

/// The retention of a lock, and how much time is left of it. `None`: it has none, or that is over.
pub(super) fn active_retention(
    rows: &impl Rows,
    lock: &LockRow,
) -> Result<Option<(RetentionRow, u64)>, StoreError> {
    let Some(retention) = lock.retention else {
        return Ok(None);
    };
    let left_ms = retention.left_ms(clock(rows)?);
    Ok((left_ms > 0).then_some((retention, left_ms)))
}

fn clock(rows: &impl Rows) -> Result<ClockRow, StoreError> {
    Ok(CLOCK.get(rows, &())?.unwrap_or_default())
}
