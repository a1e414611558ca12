//! Every bucket has an owner who exists, in whichever order a removal and a new bucket reach the log.
//!
//! A gateway caches credentials for a moment, and a request may take long. So a bucket can be asked for just before or
//! after its owner, a user or a role, is removed. From level 12 on, the second of the two commands is refused.
//!
//! Nothing else needs this. Objects, uploads and data set versions are at the disposal of their bucket's owner, whoever
//! wrote them. The commands for keys, policies and memberships check their holder, which is in their own half.

use super::ApplyError;
use crate::feature_level;
use crate::reply::Refusal;
use crate::store::txn::Txn;
use crate::tables::{BUCKETS, REMOVED_OWNERS, TableKey};
use types::id::BucketId;

/// Refuses a bucket to a user or role that was removed.
pub(super) fn check_not_removed(txn: &Txn<'_>, owner: &String) -> Result<(), ApplyError> {
    if REMOVED_OWNERS.contains(txn, owner)? {
        return Err(Refusal::NoSuchUser.into());
    }
    Ok(())
}

/// Tells the namespace half that a user or role is removed, or returns `refusal` if it owns a bucket. The proposer has
/// checked the buckets below `unchecked_from`.
pub(super) fn remove(
    txn: &mut Txn<'_>,
    owner: &String,
    unchecked_from: Option<BucketId>,
    refusal: ApplyError,
) -> Result<(), ApplyError> {
    if feature_level::of_namespace(txn)? < feature_level::CHECKED_OWNERS {
        return Ok(());
    }
    let from = unchecked_from.map(|id| id.bytes()).unwrap_or_default();
    for row in BUCKETS.entries_between(txn, &from, &[0xff; 9]) {
        if row?.1.bucket.owner == *owner {
            return Err(refusal);
        }
    }
    REMOVED_OWNERS.put(txn, owner, &());
    Ok(())
}
