//! Roles. Like that of a user, the id of a role is never used again, and its name can be.

use crate::apply::cluster::policy_rows::{forget_policies, refused};
use crate::apply::cluster::shares::forget_share;
use crate::apply::{ApplyError, ApplyResult, owners};
use crate::command::RoleCommand;
use crate::queries::policies::policies_of;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{ROLES, RoleRow};
use messages::metadata::WallTime;
use messages::policies::{PolicyHolder, PolicyRefusal};
use messages::roles::MAX_ROLES;
use messages::shares::ShareHolder;

/// Applies a command about roles. The level was checked.
pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &RoleCommand) -> ApplyResult {
    match command {
        RoleCommand::Add {
            name,
            id,
            tenant,
            trust,
            description,
            max_seconds,
        } => {
            let row = RoleRow {
                id: id.clone(),
                tenant: *tenant,
                created: wall,
                trust: Some(trust.clone()),
                description: description.clone(),
                max_seconds: *max_seconds,
            };
            add(txn, name, &row)
        }
        RoleCommand::Change {
            name,
            id,
            trust,
            description,
            max_seconds,
        } => {
            let mut row = existing(txn, name, id)?;
            row.trust = trust.clone().or(row.trust);
            row.description = description.clone().unwrap_or(row.description);
            row.max_seconds = max_seconds.unwrap_or(row.max_seconds);
            ROLES.put(txn, name, &row);
            Ok(Reply::Done)
        }
        RoleCommand::Remove {
            name,
            id,
            unchecked_from,
        } => {
            existing(txn, name, id)?;
            if !policies_of(txn, &PolicyHolder::Role(name.clone()))?.is_empty() {
                return Err(refused(PolicyRefusal::RoleHasPolicies));
            }
            let in_use = refused(PolicyRefusal::RoleOwnsBuckets);
            owners::remove(txn, id, *unchecked_from, in_use)?;
            forget_role(txn, name)?;
            Ok(Reply::Done)
        }
    }
}

/// Removes a role with its policies and its share.
pub(crate) fn forget_role(txn: &mut Txn<'_>, name: &String) -> Result<(), StoreError> {
    forget_policies(txn, &PolicyHolder::Role(name.clone()))?;
    forget_share(txn, &ShareHolder::Role(name.clone()))?;
    ROLES.delete(txn, name);
    Ok(())
}

fn add(txn: &mut Txn<'_>, name: &String, row: &RoleRow) -> ApplyResult {
    if ROLES.contains(txn, name)? {
        return Err(refused(PolicyRefusal::RoleExists));
    }
    if ROLES.scan(txn, &[]).count() >= MAX_ROLES {
        return Err(refused(PolicyRefusal::TooManyRoles));
    }
    ROLES.put(txn, name, row);
    Ok(Reply::Done)
}

fn existing(txn: &Txn<'_>, name: &String, id: &str) -> Result<RoleRow, ApplyError> {
    let row = ROLES.get(txn, name)?.filter(|row| row.id == id);
    row.ok_or_else(|| refused(PolicyRefusal::NoSuchRole))
}
