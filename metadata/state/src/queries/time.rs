//! Cluster time, as the rows have it.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::CLOCK;

/// In milliseconds. 0 before the first tick.
///
/// # Errors
/// When the store is broken.
pub fn cluster_time_ms(rows: &impl Rows) -> Result<u64, StoreError> {
    Ok(CLOCK.get(rows, &())?.unwrap_or_default().now_ms)
}
