//! Weights and ceilings. The default rule has no row, and the rule of a user or role goes with it.

use super::policy_rows::refused;
use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{ROLES, SHARE_RULES, USERS};
use messages::policies::PolicyRefusal;
use messages::shares::{ShareChange, ShareHolder, ShareRule};

pub(super) fn set(txn: &mut Txn<'_>, holder: &ShareHolder, change: ShareChange) -> ApplyResult {
    require_cluster_level(txn, feature_level::SHARES)?;
    match holder {
        ShareHolder::User(name) if !USERS.contains(txn, name)? => {
            return Err(Refusal::NoSuchUser.into());
        }
        ShareHolder::Role(name) if !ROLES.contains(txn, name)? => {
            return Err(refused(PolicyRefusal::NoSuchRole));
        }
        _ => {}
    }
    let before = SHARE_RULES.get(txn, holder)?.unwrap_or_default();
    let rule = change.apply_to(before).map_err(|_| Refusal::BadShare)?;
    match rule == ShareRule::default() {
        true => forget_share(txn, holder)?,
        false => SHARE_RULES.put(txn, holder, &rule),
    }
    Ok(Reply::Done)
}

/// Changes nothing below the level of shares, where no such row exists.
pub(super) fn forget_share(txn: &mut Txn<'_>, holder: &ShareHolder) -> Result<(), StoreError> {
    if SHARE_RULES.contains(txn, holder)? {
        SHARE_RULES.delete(txn, holder);
    }
    Ok(())
}
