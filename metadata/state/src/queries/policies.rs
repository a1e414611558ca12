//! Which policies apply to a user or role.

use crate::pairs::ATTACHMENTS;
use crate::queries::accounts::own_policies;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    ATTACHED_POLICIES, GROUP_MEMBERS, POLICIES, PolicyRow, ROLES, TableKey, USER_GROUPS, USERS,
};
use bytes::Bytes;
use messages::accounts::Selection;
use messages::policies::PolicyHolder;
use std::collections::BTreeMap;
use types::id::TenantId;
use types::sha256::LengthPrefixedHasher;

/// A policy with what its document is sealed for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedPolicy {
    /// The id of what it belongs to.
    pub holder_id: String,
    pub name: String,
    /// Whether it belongs to the tenant, and is attached.
    pub attached: bool,
    pub row: PolicyRow,
}

/// What the documents of a tenant are sealed for.
fn tenant_id(tenant: TenantId) -> String {
    format!("tenant {}", tenant.get())
}

/// The id and the tenant of a holder. `None` if there is no such user, group or role.
///
/// # Errors
/// When the store is broken.
pub fn policy_holder(
    rows: &impl Rows,
    holder: &PolicyHolder,
) -> Result<Option<(String, TenantId)>, StoreError> {
    Ok(match holder {
        PolicyHolder::User(name) => {
            let row = USERS.get(rows, name)?;
            row.map(|row| (row.user.id, row.user.tenant))
        }
        PolicyHolder::Group(name) => {
            let row = USER_GROUPS.get(rows, name)?;
            row.map(|row| (row.id, row.tenant))
        }
        PolicyHolder::Tenant(tenant) => Some((tenant_id(*tenant), *tenant)),
        PolicyHolder::Providers(tenant) => {
            Some((format!("providers of {}", tenant_id(*tenant)), *tenant))
        }
        PolicyHolder::Role(name) => {
            let row = ROLES.get(rows, name)?;
            row.map(|row| (row.id, row.tenant))
        }
    })
}

/// The policies of a user, group, role or tenant, then those attached to it, each in the order of their names. Empty if there
/// is no such holder.
///
/// # Errors
/// When the store is broken.
pub fn policies_of(
    rows: &impl Rows,
    holder: &PolicyHolder,
) -> Result<Vec<AppliedPolicy>, StoreError> {
    selected_policies(rows, holder, None)
}

/// As [`policies_of`]. `only` selects among the holder's own policies.
///
/// # Errors
/// When the store is broken.
pub fn selected_policies(
    rows: &impl Rows,
    holder: &PolicyHolder,
    only: Option<&Selection>,
) -> Result<Vec<AppliedPolicy>, StoreError> {
    let Some((holder_id, tenant)) = policy_holder(rows, holder)? else {
        return Ok(Vec::new());
    };
    let mut policies = Vec::new();
    for (name, row) in own_policies(rows, (holder, tenant), only)? {
        policies.push(AppliedPolicy {
            holder_id: holder_id.clone(),
            name,
            attached: false,
            row,
        });
    }
    for row in ATTACHED_POLICIES.entries(rows, &holder.bytes()) {
        let ((_, name), ()) = row?;
        let key = (PolicyHolder::Tenant(tenant), name);
        let row = POLICIES.get(rows, &key)?.ok_or(StoreError::Damaged)?;
        policies.push(AppliedPolicy {
            holder_id: tenant_id(tenant),
            name: key.1,
            attached: true,
            row,
        });
    }
    Ok(policies)
}

/// The users, groups and roles that these policies of a tenant are attached to, by the name of the policy.
///
/// # Errors
/// When the store is broken.
pub fn attachments_of(
    rows: &impl Rows,
    tenant: TenantId,
    policies: impl IntoIterator<Item = String>,
) -> Result<BTreeMap<String, Vec<PolicyHolder>>, StoreError> {
    let policies = policies.into_iter();
    let mut attached: BTreeMap<_, Vec<_>> = policies.map(|name| (name, Vec::new())).collect();
    for (holder, policy) in ATTACHMENTS.with_names(rows, attached.keys())? {
        if policy_holder(rows, &holder)?.is_some_and(|(_, own)| own == tenant) {
            attached.entry(policy).or_default().push(holder);
        }
    }
    Ok(attached)
}

/// The names of a user's groups.
///
/// # Errors
/// When the store is broken.
pub fn groups_of(rows: &impl Rows, user: &String) -> Result<Vec<String>, StoreError> {
    let entries = GROUP_MEMBERS.entries(rows, &user.bytes());
    entries
        .map(|row| row.map(|((_, group), ())| group))
        .collect()
}

/// All policies that apply to a user: its own, and those of its groups.
///
/// # Errors
/// When the store is broken.
pub fn policies_for_user(
    rows: &impl Rows,
    user: &String,
) -> Result<Vec<AppliedPolicy>, StoreError> {
    let mut policies = policies_of(rows, &PolicyHolder::User(user.clone()))?;
    for group in groups_of(rows, user)? {
        policies.extend(policies_of(rows, &PolicyHolder::Group(group))?);
    }
    Ok(policies)
}

/// Identifies all policies that apply to a user. `None`: there are none.
///
/// # Errors
/// When the store is broken.
pub fn policy_digest(rows: &impl Rows, user: &String) -> Result<Option<[u8; 32]>, StoreError> {
    let policies = policies_for_user(rows, user)?;
    let mut hash = LengthPrefixedHasher::default();
    add_policies(&mut hash, &policies);
    Ok((!policies.is_empty()).then(|| hash.finish()))
}

/// Identifies what a role may do, and who may assume it.
///
/// # Errors
/// When the store is broken.
pub fn role_digest(
    rows: &impl Rows,
    name: &str,
    trust: Option<&Bytes>,
) -> Result<[u8; 32], StoreError> {
    let policies = policies_of(rows, &PolicyHolder::Role(name.to_owned()))?;
    let mut hash = LengthPrefixedHasher::default();
    hash.field(trust.map_or(&[], |trust| &trust[..]));
    add_policies(&mut hash, &policies);
    Ok(hash.finish())
}

/// Identifies the identity providers of each tenant that has any.
///
/// # Errors
/// When the store is broken.
pub fn provider_digests(rows: &impl Rows) -> Result<Vec<(TenantId, [u8; 32])>, StoreError> {
    let mut tenants = Vec::new();
    for row in POLICIES.entries(rows, &[]) {
        if let ((PolicyHolder::Providers(tenant), _), _) = row?
            && tenants.last() != Some(&tenant)
        {
            tenants.push(tenant);
        }
    }
    let digest = |tenant| {
        let mut hash = LengthPrefixedHasher::default();
        let providers = policies_of(rows, &PolicyHolder::Providers(tenant))?;
        add_policies(&mut hash, &providers);
        Ok((tenant, hash.finish()))
    };
    tenants.into_iter().map(digest).collect()
}

fn add_policies(hash: &mut LengthPrefixedHasher, policies: &[AppliedPolicy]) {
    for policy in policies {
        hash.field(policy.holder_id.as_bytes());
        hash.field(policy.name.as_bytes());
        hash.field(&policy.row.sealed);
    }
}
