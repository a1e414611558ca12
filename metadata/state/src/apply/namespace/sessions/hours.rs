//! Which revision the namespace had reached at which cluster time, once an hour.
//!
//! ```text
//! cluster time    1 h     2 h     3 h                 an object of revision 57 existed at 2 h,
//! revision         40      60      61                 so it is at least as old as that
//! ```
//!
//! The row of an object holds a revision and a wall time. Nobody checks the wall time, so the age of an object is read
//! from these marks, which no wall clock changes. They are never removed: a year of them takes less than a megabyte.

use crate::feature_level;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{HOURS, REVISION};

const HOUR_MS: u64 = 3_600_000;

/// Marks the current cluster time, if an hour has begun since `before_ms`.
pub(in crate::apply) fn mark_new_hour(
    txn: &mut Txn<'_>,
    before_ms: u64,
    now_ms: u64,
) -> Result<(), StoreError> {
    match now_ms / HOUR_MS == before_ms / HOUR_MS {
        true => Ok(()),
        false => mark(txn, now_ms),
    }
}

/// Marks the current cluster time.
pub(in crate::apply) fn mark(txn: &mut Txn<'_>, now_ms: u64) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::LIFECYCLE {
        let revision = REVISION.get(txn, &())?.unwrap_or(0);
        HOURS.put(txn, &now_ms, &revision);
    }
    Ok(())
}
