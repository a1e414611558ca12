//! Groups of users, and policies. `roles.rs` beside has the roles.
//!
//! Invariants: a group and its members have the same tenant, as have an attached policy and its holder. A policy exists
//! while it is attached. The documents that apply to a user have at most 100 KiB together.

use super::roles;
use crate::apply::cluster::policy_rows::{forget_policies, refused};
use crate::apply::cluster::shares::forget_share;
use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{PolicyCommand, SealedPolicy};
use crate::feature_level;
use crate::pairs::{ATTACHMENTS, MEMBERSHIPS};
use crate::queries::policies::{attachments_of, groups_of, policies_of, policy_holder};
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{ATTACHED_POLICIES, POLICIES, PolicyRow, USER_GROUPS, USERS, UserGroupRow};
use messages::metadata::WallTime;
use messages::policies::{
    MAX_GROUP_POLICY_BYTES, MAX_GROUPS_OF_USER, MAX_TENANT_POLICY_BYTES, MAX_USER_GROUPS,
    MAX_USER_POLICY_BYTES, PolicyHolder, PolicyRefusal,
};
use messages::shares::ShareHolder;
use types::id::TenantId;

pub(in crate::apply) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &PolicyCommand,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::POLICIES)?;
    match command {
        PolicyCommand::AddGroup { name, id, tenant } => {
            let row = UserGroupRow {
                id: id.clone(),
                tenant: *tenant,
                created: wall,
            };
            add_group(txn, name, &row)
        }
        PolicyCommand::RemoveGroup { name } => remove_group(txn, name),
        PolicyCommand::SetMember {
            group,
            user,
            member,
        } => set_member(txn, group, user, *member),
        PolicyCommand::Set {
            holder,
            holder_id,
            name,
            document,
            only_new,
        } => {
            let (id, _) = existing(txn, holder)?;
            if id != *holder_id {
                return Err(no_such(holder));
            }
            let key = (holder.clone(), name.clone());
            if *only_new && POLICIES.contains(txn, &key)? {
                return Err(refused(PolicyRefusal::PolicyExists));
            }
            match document {
                Some(document) => set_policy(txn, wall, &key, document),
                None => remove_policy(txn, &key),
            }
        }
        PolicyCommand::Attach {
            holder,
            policy,
            attached,
        } => attach(txn, holder, policy, *attached),
        PolicyCommand::Role(command) => roles::apply(txn, wall, command),
    }
}

/// Removes what refers to a user that is removed. A later user may have the same name.
pub(crate) fn forget_user(txn: &mut Txn<'_>, name: &String) -> Result<(), StoreError> {
    for group in groups_of(txn, name)? {
        MEMBERSHIPS.set(txn, &(name.clone(), group), false)?;
    }
    forget_share(txn, &ShareHolder::User(name.clone()))?;
    forget_policies(txn, &PolicyHolder::User(name.clone()))
}

fn no_such(holder: &PolicyHolder) -> ApplyError {
    match holder {
        PolicyHolder::User(_) => Refusal::NoSuchUser.into(),
        PolicyHolder::Group(_) | PolicyHolder::Tenant(_) | PolicyHolder::Providers(_) => {
            refused(PolicyRefusal::NoSuchGroup)
        }
        PolicyHolder::Role(_) => refused(PolicyRefusal::NoSuchRole),
    }
}

fn existing(txn: &Txn<'_>, holder: &PolicyHolder) -> Result<(String, TenantId), ApplyError> {
    policy_holder(txn, holder)?.ok_or_else(|| no_such(holder))
}

fn add_group(txn: &mut Txn<'_>, name: &String, row: &UserGroupRow) -> ApplyResult {
    if USER_GROUPS.contains(txn, name)? {
        return Err(refused(PolicyRefusal::GroupExists));
    }
    if USER_GROUPS.scan(txn, &[]).count() >= MAX_USER_GROUPS {
        return Err(refused(PolicyRefusal::TooManyGroups));
    }
    USER_GROUPS.put(txn, name, row);
    Ok(Reply::Done)
}

fn remove_group(txn: &mut Txn<'_>, name: &String) -> ApplyResult {
    let holder = PolicyHolder::Group(name.clone());
    existing(txn, &holder)?;
    if !policies_of(txn, &holder)?.is_empty() || !MEMBERSHIPS.with_names(txn, [name])?.is_empty() {
        return Err(refused(PolicyRefusal::GroupInUse));
    }
    USER_GROUPS.delete(txn, name);
    Ok(Reply::Done)
}

fn set_member(txn: &mut Txn<'_>, group: &String, user: &String, member: bool) -> ApplyResult {
    let (_, tenant) = existing(txn, &PolicyHolder::Group(group.clone()))?;
    match USERS.get(txn, user)? {
        Some(row) if row.user.tenant == tenant => {}
        _ => return Err(Refusal::NoSuchUser.into()),
    }
    let key = (user.clone(), group.clone());
    if !member {
        MEMBERSHIPS.set(txn, &key, false)?;
        return Ok(Reply::Done);
    }
    let groups = groups_of(txn, user)?;
    if !groups.contains(group) && groups.len() >= MAX_GROUPS_OF_USER {
        return Err(refused(PolicyRefusal::TooManyMemberships));
    }
    MEMBERSHIPS.set(txn, &key, true)?;
    Ok(Reply::Done)
}

fn set_policy(
    txn: &mut Txn<'_>,
    wall: WallTime,
    key: &(PolicyHolder, String),
    document: &SealedPolicy,
) -> ApplyResult {
    let known = POLICIES.get(txn, key)?;
    let before = known.as_ref().map_or(0, |row| row.length);
    check_length(txn, &key.0, before, document.length)?;
    // A new policy is attached to nobody.
    if known.is_some() {
        for holder in attached_to(txn, key)? {
            check_length(txn, &holder, before, document.length)?;
        }
    }
    let kept = known.as_ref().map(|row| row.description.clone());
    let row = PolicyRow {
        description: match document.description.is_empty() {
            true => kept.unwrap_or_default(),
            false => document.description.clone(),
        },
        sealed: document.sealed.clone(),
        length: document.length,
        created: known.as_ref().map_or(wall, |row| row.created),
        changed: wall,
        revision: known.map_or(1, |row| row.revision.saturating_add(1)),
    };
    POLICIES.put(txn, key, &row);
    Ok(Reply::Done)
}

fn remove_policy(txn: &mut Txn<'_>, key: &(PolicyHolder, String)) -> ApplyResult {
    if !POLICIES.contains(txn, key)? {
        return Err(refused(PolicyRefusal::NoSuchPolicy));
    }
    if !attached_to(txn, key)?.is_empty() {
        return Err(refused(PolicyRefusal::PolicyAttached));
    }
    POLICIES.delete(txn, key);
    Ok(Reply::Done)
}

fn attach(txn: &mut Txn<'_>, holder: &PolicyHolder, policy: &str, attached: bool) -> ApplyResult {
    let (_, tenant) = existing(txn, holder)?;
    let managed = POLICIES.get(txn, &(PolicyHolder::Tenant(tenant), policy.to_owned()))?;
    let key = (holder.clone(), policy.to_owned());
    let is_attached = ATTACHED_POLICIES.contains(txn, &key)?;
    let Some(managed) = managed.filter(|_| takes_attached(holder)) else {
        return Err(refused(PolicyRefusal::NoSuchPolicy));
    };
    match (attached, is_attached) {
        (true, true) => {}
        (true, false) => {
            check_length(txn, holder, 0, managed.length)?;
            ATTACHMENTS.set(txn, &key, true)?;
        }
        (false, true) => ATTACHMENTS.set(txn, &key, false)?,
        (false, false) => return Err(refused(PolicyRefusal::NoSuchPolicy)),
    }
    Ok(Reply::Done)
}

/// Whether policies of a tenant can be attached to it.
fn takes_attached(holder: &PolicyHolder) -> bool {
    !matches!(holder, PolicyHolder::Tenant(_) | PolicyHolder::Providers(_))
}

/// The users, groups and roles that a policy is attached to.
fn attached_to(
    txn: &Txn<'_>,
    (holder, name): &(PolicyHolder, String),
) -> Result<Vec<PolicyHolder>, StoreError> {
    match holder {
        PolicyHolder::Tenant(tenant) => {
            let mut attached = attachments_of(txn, *tenant, [name.clone()])?;
            Ok(attached.remove(name).unwrap_or_default())
        }
        _ => Ok(Vec::new()),
    }
}

/// Checks that the documents of a holder are not too long if one of them changes its length.
fn check_length(
    txn: &Txn<'_>,
    holder: &PolicyHolder,
    before: u64,
    after: u64,
) -> Result<(), ApplyError> {
    let most = match holder {
        PolicyHolder::User(_) | PolicyHolder::Role(_) => MAX_USER_POLICY_BYTES,
        PolicyHolder::Group(_) => MAX_GROUP_POLICY_BYTES,
        PolicyHolder::Tenant(_) | PolicyHolder::Providers(_) => MAX_TENANT_POLICY_BYTES,
    };
    let policies = policies_of(txn, holder)?;
    let total: u64 = policies.iter().map(|policy| policy.row.length).sum();
    match (total + after).saturating_sub(before) > most {
        true => Err(refused(PolicyRefusal::PoliciesTooLong)),
        false => Ok(()),
    }
}
