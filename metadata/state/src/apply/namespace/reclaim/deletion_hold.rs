//! After a restore, deletions are held until an operator releases them.
//!
//! A backup does not know what was written after it, so by its rows those shards are garbage. Nobody knows yet whether
//! it was the right backup, either. So no shard is removed and no key destroyed until somebody has checked.

use crate::apply::ApplyResult;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::DELETION_HOLD;

pub(in crate::apply) fn are_deletions_held(rows: &impl Rows) -> Result<bool, StoreError> {
    DELETION_HOLD.contains(rows, &())
}

/// Releases them. Idempotent: repeating it changes nothing.
pub(in crate::apply) fn release_deletions(txn: &mut Txn<'_>) -> ApplyResult {
    DELETION_HOLD.delete(txn, &());
    Ok(Reply::Done)
}
