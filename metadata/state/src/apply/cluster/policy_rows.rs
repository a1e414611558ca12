//! What commands about policies and about roles have in common.

use crate::apply::ApplyError;
use crate::pairs::ATTACHMENTS;
use crate::queries::policies::policies_of;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::POLICIES;
use messages::policies::{PolicyHolder, PolicyRefusal};

pub(super) fn refused(refusal: PolicyRefusal) -> ApplyError {
    Refusal::Policy(refusal).into()
}

/// Removes the policies of a user or role, and detaches those of the tenant.
pub(crate) fn forget_policies(txn: &mut Txn<'_>, holder: &PolicyHolder) -> Result<(), StoreError> {
    for policy in policies_of(txn, holder)? {
        let key = (holder.clone(), policy.name);
        match policy.attached {
            true => ATTACHMENTS.set(txn, &key, false)?,
            false => POLICIES.delete(txn, &key),
        }
    }
    Ok(())
}
