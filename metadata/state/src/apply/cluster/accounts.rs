//! Users and access keys: commands of the cluster half.
//!
//! Invariants: a key's user exists. The id of a removed key is never used again. [`USER_KEYS`] names exactly a user's
//! keys. Secrets stay sealed.

use super::approvals;
use super::policies::forget_user;
use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult, owners};
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{
    ACCESS_KEYS, AccessKeyRow, DISCLOSED_KEYS, TableKey, USER_KEYS, USERS, UserRow,
};
use bytes::Bytes;
use messages::accounts::{AccessKeyInfo, AccessKeyState, User};
use messages::metadata::WallTime;
use types::id::{BucketId, NodeId, TenantId};

pub(in crate::apply) fn add_user(
    txn: &mut Txn<'_>,
    wall: WallTime,
    name: &String,
    id: &str,
    tenant: TenantId,
) -> ApplyResult {
    if USERS.contains(txn, name)? {
        return Err(Refusal::UserExists.into());
    }
    let user = User {
        name: name.clone(),
        id: id.to_owned(),
        tenant,
        created: wall,
    };
    let row = UserRow { user: user.clone() };
    USERS.put(txn, name, &row);
    Ok(Reply::User(user))
}

pub(in crate::apply) fn remove_user(
    txn: &mut Txn<'_>,
    name: &String,
    id: &String,
    unchecked_from: Option<BucketId>,
) -> ApplyResult {
    user(txn, name, id)?;
    let first = USER_KEYS.scan(txn, &name.bytes()).next().transpose()?;
    if first.is_some() {
        return Err(Refusal::UserInUse.into());
    }
    owners::remove(txn, id, unchecked_from, Refusal::UserInUse.into())?;
    forget_user(txn, name)?;
    USERS.delete(txn, name);
    Ok(Reply::Done)
}

pub(in crate::apply) fn add_key(
    txn: &mut Txn<'_>,
    key: AccessKeyInfo,
    user_id: &str,
    secret: &Bytes,
) -> ApplyResult {
    user(txn, &key.user, user_id)?;
    check_new_id(txn, &key.id)?;
    approvals::use_for_key(txn, &key, user_id)?;
    put_key(txn, key, secret)
}

/// Creates a key like the active key `of`, without approval.
pub(in crate::apply) fn add_own_key(
    txn: &mut Txn<'_>,
    wall: WallTime,
    id: &String,
    of: &String,
    secret: &Bytes,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::OWN_KEYS)?;
    let (asking, _) = held(txn, of)?;
    if asking.state != AccessKeyState::Active {
        return Err(Refusal::NoSuchKey.into());
    }
    check_new_id(txn, id)?;
    let key = AccessKeyInfo {
        id: id.clone(),
        created: wall,
        ..asking
    };
    put_key(txn, key, secret)
}

fn check_new_id(txn: &Txn<'_>, id: &String) -> Result<(), ApplyError> {
    match ACCESS_KEYS.contains(txn, id)? {
        true => Err(Refusal::KeyExists.into()),
        false => Ok(()),
    }
}

fn put_key(txn: &mut Txn<'_>, key: AccessKeyInfo, secret: &Bytes) -> ApplyResult {
    let id = key.id.clone();
    USER_KEYS.put(txn, &(key.user.clone(), id.clone()), &id);
    let row = AccessKeyRow::Held {
        key: key.clone(),
        secret: secret.clone(),
    };
    ACCESS_KEYS.put(txn, &id, &row);
    Ok(Reply::Key(key))
}

pub(in crate::apply) fn set_key_state(
    txn: &mut Txn<'_>,
    id: &String,
    state: AccessKeyState,
) -> ApplyResult {
    let (mut key, secret) = held(txn, id)?;
    key.state = state;
    ACCESS_KEYS.put(txn, id, &AccessKeyRow::Held { key, secret });
    Ok(Reply::Done)
}

pub(in crate::apply) fn remove_key(txn: &mut Txn<'_>, wall: WallTime, id: &String) -> ApplyResult {
    let (key, _) = held(txn, id)?;
    USER_KEYS.delete(txn, &(key.user, id.clone()));
    let disclosed = DISCLOSED_KEYS.entries(txn, &id.bytes());
    let disclosed: Vec<_> = disclosed.collect::<Result<_, _>>()?;
    for (key, ()) in disclosed {
        DISCLOSED_KEYS.delete(txn, &key);
    }
    ACCESS_KEYS.put(txn, id, &AccessKeyRow::Removed { at: wall });
    Ok(Reply::Done)
}

/// Records that a gateway learns a key's secret, before the gateway gets it. When the gateway is removed, the key has
/// to be replaced.
pub(in crate::apply) fn learn_key(txn: &mut Txn<'_>, id: &String, gateway: NodeId) -> ApplyResult {
    require_cluster_level(txn, feature_level::KEY_DISCLOSURES)?;
    held(txn, id)?;
    DISCLOSED_KEYS.put(txn, &(id.clone(), gateway), &());
    Ok(Reply::Done)
}

/// Checks that the user exists and is the one with this id. A later user may have the same name.
fn user(txn: &Txn<'_>, name: &String, id: &str) -> Result<(), ApplyError> {
    match USERS.get(txn, name)? {
        Some(row) if row.user.id == id => Ok(()),
        _ => Err(Refusal::NoSuchUser.into()),
    }
}

fn held(txn: &Txn<'_>, id: &String) -> Result<(AccessKeyInfo, Bytes), ApplyError> {
    match ACCESS_KEYS.get(txn, id)? {
        Some(AccessKeyRow::Held { key, secret }) => Ok((key, secret)),
        Some(AccessKeyRow::Removed { .. }) | None => Err(Refusal::NoSuchKey.into()),
    }
}
