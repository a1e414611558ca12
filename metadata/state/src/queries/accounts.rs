//! The part of a list of accounts that a caller has selected. Only the rows of that part are read.

use crate::pairs::MEMBERSHIPS;
use crate::queries::policies::groups_of;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    POLICIES, PolicyRow, ROLES, ReadKey, RoleRow, Table, TableKey, USER_GROUPS, USERS,
};
use messages::accounts::{Selection, User};
use messages::policies::{PolicyHolder, UserGroup};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use types::id::TenantId;

/// # Errors
/// When the store is broken.
pub fn users(rows: &impl Rows, only: Option<&Selection>) -> Result<Vec<User>, StoreError> {
    let found = select(rows, &USERS, (&[], |name| name), only, |row| {
        row.user.tenant
    })?;
    let users = found.into_iter().map(|(_, row)| row.user);
    Ok(users.filter(|it| has_wanted_id(only, &it.id)).collect())
}

/// # Errors
/// When the store is broken.
pub fn roles(
    rows: &impl Rows,
    only: Option<&Selection>,
) -> Result<Vec<(String, RoleRow)>, StoreError> {
    let mut found = select(rows, &ROLES, (&[], |name| name), only, |row| row.tenant)?;
    found.retain(|(_, row)| has_wanted_id(only, &row.id));
    Ok(found)
}

fn has_wanted_id(only: Option<&Selection>, id: &str) -> bool {
    !matches!(only, Some(Selection::WithIds(ids)) if !ids.contains(id))
}

/// # Errors
/// When the store is broken.
pub fn groups(rows: &impl Rows, only: Option<&Selection>) -> Result<Vec<UserGroup>, StoreError> {
    let named = |only: Option<&Selection>| {
        select(rows, &USER_GROUPS, (&[], |name| name), only, |row| {
            row.tenant
        })
    };
    let mut members: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let found = match only {
        Some(Selection::Bare(_) | Selection::Page { .. }) => named(only)?,
        Some(Selection::GroupsOf(user)) => {
            let groups = groups_of(rows, user)?.into_iter();
            members.extend(groups.map(|group| (group, vec![user.clone()])));
            named(Some(&Selection::Named(members.keys().cloned().collect())))?
        }
        None | Some(Selection::Named(_) | Selection::WithIds(_)) => {
            let found = named(only)?;
            for (user, group) in MEMBERSHIPS.with_names(rows, found.iter().map(|(name, _)| name))? {
                members.entry(group).or_default().push(user);
            }
            found
        }
    };
    let groups = found.into_iter().map(|(name, row)| UserGroup {
        members: members.remove(&name).unwrap_or_default(),
        name,
        id: row.id,
        tenant: row.tenant,
        created: row.created,
    });
    Ok(groups.collect())
}

/// The policies that belong to a holder of this tenant.
pub(super) fn own_policies(
    rows: &impl Rows,
    (holder, tenant): (&PolicyHolder, TenantId),
    only: Option<&Selection>,
) -> Result<Vec<(String, PolicyRow)>, StoreError> {
    let key = |name| (holder.clone(), name);
    select(rows, &POLICIES, (&holder.bytes(), key), only, |_| tenant)
}

/// In the order of the names. `key` makes the key of a row from its name: the bytes of `prefix`, and then the name.
fn select<K: TableKey, V: Serialize + DeserializeOwned>(
    rows: &impl Rows,
    table: &Table<K, V>,
    (prefix, key): (&[u8], impl Fn(String) -> K),
    only: Option<&Selection>,
    tenant_of: impl Fn(&V) -> TenantId,
) -> Result<Vec<(String, V)>, StoreError> {
    let get = |name: &String| {
        let row = table.get(rows, &key(name.clone())).transpose()?;
        Some(row.map(|row| (name.clone(), row)))
    };
    let following = |after: Option<&String>| {
        let from = match after {
            Some(after) => [prefix, &after.bytes(), &[0]].concat(),
            None => prefix.to_vec(),
        };
        // No text in UTF-8 has this byte.
        let found = table.range(rows, &from, &[prefix, &[0xff]].concat());
        found.map(|row| {
            let (key, row) = row?;
            let name = String::read(&mut &key[prefix.len()..]);
            Ok::<_, StoreError>((name.ok_or(StoreError::Damaged)?, row))
        })
    };
    match only {
        Some(Selection::Named(names)) => names.iter().filter_map(get).collect(),
        Some(Selection::Bare(name)) => get(name).into_iter().collect(),
        Some(Selection::Page {
            tenant,
            after,
            most,
        }) => following(after.as_ref())
            .filter(|row| !matches!(row, Ok((_, row)) if tenant_of(row) != *tenant))
            .take(*most)
            .collect(),
        None | Some(Selection::GroupsOf(_) | Selection::WithIds(_)) => following(None).collect(),
    }
}
