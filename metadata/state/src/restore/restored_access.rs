//! Decides by the [access lists](super::access_list) who has access after a restore.

use super::access_list::{AccessHolders, AccessList, PolicyDigest, moment};
use super::bucket_closings::{BucketNotes, keep_buckets, restore_buckets};
use super::bucket_report::{ClosedBecause, RestoredBucket};
use super::bucket_sealer::BucketSealer;
use super::cluster_closings;
use super::noted_directories::{NotedDirectories, end_logins};
use crate::apply::{forget_policies, forget_role, forget_user};
use crate::feature_level;
use crate::queries::policies::{policy_digest, provider_digests, role_digest};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    ACCESS_KEYS, AccessKeyRow, BUCKETS, CLUSTER_SETTINGS, NODES, NodeRow, ROLES, RoleRow,
    TWO_OPERATORS, USER_KEYS, USERS, UserRow,
};
use messages::accounts::{AccessKeyInfo, AccessKeyState};
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use messages::policies::PolicyHolder;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use types::cluster_settings::{Setting, SettingValue, SettingValues};

/// Storage servers get a new list at least this often, even if nothing has changed. A list that is older than the
/// backup by much more says nothing about the time after the backup.
const MAX_LIST_AGE_MS: u64 = 3_600_000;

/// What a restore has done about access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredAccess {
    /// How it was known who had access.
    pub source: AccessSource,
    /// What may have been closed without the restore knowing.
    pub unknown: UnknownChanges,
    /// Whether the cluster's settings have the audit on.
    pub audit: bool,
    /// The buckets that are not as in the backup, or are closed.
    pub buckets: Vec<RestoredBucket>,
    /// The directories of the backup that were removed, because they have changed since or may have.
    pub removed_directories: Vec<String>,
    /// Whether the backup has directories. All their sessions and logins have ended.
    pub has_ended_logins: bool,
}

/// How it was known who had access when the metadata was restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessSource {
    /// From the list of this time.
    Noted(WallTime),
    /// From the backup, because it is newer than any list, or because an operator has chosen so.
    Backup,
    /// It was not known. Everybody is locked out.
    Nowhere,
}

/// Which changes after the backup a restore knows nothing about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownChanges {
    /// It knows all up to the time of the list.
    None,
    /// Those of objects and their locks, since the backup is of a feature level that did not record them.
    OfObjects,
    /// All but those of servers, users, roles and access keys, since an earlier build has made the list.
    OfAllButAccounts,
    /// All, since there is no list from after the backup.
    All,
}

/// Restores the access of those who had it last, according to the newest list.
pub(crate) fn restore_access(
    txn: &mut Txn<'_>,
    wall: WallTime,
    lists: &[AccessList],
    as_backed_up: bool,
    sealer: &dyn BucketSealer,
) -> Result<RestoredAccess, StoreError> {
    let backed_up = moment(txn)?;
    let has_ended_logins = end_logins(txn, wall)?;
    let (mut later, earlier): (Vec<_>, Vec<_>) =
        lists.iter().partition(|list| list.moment() >= backed_up);
    later.sort_by_key(|list| Reverse(list.moment()));
    if let Some(newest) = later.first() {
        return restore_noted(txn, wall, newest, &later, sealer, has_ended_logins);
    }
    // Nothing has changed since the backup, or the cluster was lost before a newer list was stored.
    let is_recent = earlier.iter().any(|list| {
        let (incarnation, now_ms, _) = list.moment();
        incarnation == backed_up.0 && now_ms.saturating_add(MAX_LIST_AGE_MS) >= backed_up.1
    });
    let mut removed_directories = Vec::new();
    let (source, close) = if is_recent || as_backed_up {
        (AccessSource::Backup, None)
    } else {
        bar_everyone(txn, wall)?;
        removed_directories = NotedDirectories::default().apply_to(txn)?;
        (AccessSource::Nowhere, Some(ClosedBecause::NothingKnown))
    };
    Ok(RestoredAccess {
        source,
        unknown: UnknownChanges::All,
        audit: is_audited(txn)?,
        buckets: keep_buckets(txn, close)?,
        removed_directories,
        has_ended_logins,
    })
}

/// `later` has all lists from after the backup, the `newest` first.
fn restore_noted(
    txn: &mut Txn<'_>,
    wall: WallTime,
    newest: &AccessList,
    later: &[&AccessList],
    sealer: &dyn BucketSealer,
    has_ended_logins: bool,
) -> Result<RestoredAccess, StoreError> {
    let who = newest.who();
    restore_accounts(txn, who, wall)?;
    if let Some(cluster) = &who.cluster {
        cluster.apply_to(txn)?;
    }
    // The leader may have had the audit on by its file, which is lost.
    if who.audit {
        let mut audited = SettingValues::default();
        audited.set(Setting::AUDIT, SettingValue::Flag(true));
        cluster_closings::tighten_settings(txn, &audited)?;
    }
    let notes = later.iter().filter_map(|list| {
        let (buckets, documents) = (list.who().buckets.as_ref()?, &list.documents);
        Some(BucketNotes { buckets, documents })
    });
    let notes: Vec<_> = notes.collect();
    let unknown = if who.buckets.is_none() {
        UnknownChanges::OfAllButAccounts
    } else if feature_level::of_namespace(txn)? < feature_level::CLOSINGS {
        UnknownChanges::OfObjects
    } else {
        UnknownChanges::None
    };
    Ok(RestoredAccess {
        source: AccessSource::Noted(newest.wall),
        unknown,
        audit: is_audited(txn)?,
        buckets: restore_buckets(txn, &notes, sealer)?,
        removed_directories: who.directories.apply_to(txn)?,
        has_ended_logins,
    })
}

fn is_audited(txn: &Txn<'_>) -> Result<bool, StoreError> {
    let settings = CLUSTER_SETTINGS.get(txn, &())?.unwrap_or_default();
    Ok(settings.get(Setting::AUDIT) == Some(SettingValue::Flag(true)))
}

/// Changes a backup's rows so that exactly those on a list have access.
fn restore_accounts(
    txn: &mut Txn<'_>,
    who: &AccessHolders,
    wall: WallTime,
) -> Result<(), StoreError> {
    let AccessHolders {
        servers,
        users,
        keys,
        two_operators,
        policies,
        roles,
        providers,
        ..
    } = who;
    // If only the backup requires two operators, the rule stays. Operators can end it again.
    if *two_operators {
        TWO_OPERATORS.put(txn, &(), &());
    }
    for (node, row) in servers {
        NODES.put(txn, node, row);
    }
    // The backup does not have a policy that was added or changed later. It may deny something, so the user's keys
    // stay disabled until an operator has checked the policies.
    let mut unchecked = BTreeSet::new();
    for row in USERS.scan(txn, &[]) {
        let UserRow { user } = row?.1;
        let digest = policy_digest(txn, &user.name)?.map(PolicyDigest);
        if users.contains(&user.id) && digest.as_ref() != policies.get(&user.id) {
            unchecked.insert(user.name);
        }
    }
    each_key(txn, wall, |key| {
        let state = keys.get(&key.id).copied()?;
        Some(match unchecked.contains(&key.user) {
            true => AccessKeyState::Disabled,
            false => state,
        })
    })?;
    // A restored bucket gets its owner back, though without a key.
    let owners = BUCKETS.scan(txn, &[]);
    let owners = owners.map(|row| row.map(|(_, row)| row.bucket.owner));
    let owners: BTreeSet<String> = owners.collect::<Result<_, _>>()?;
    let known: Vec<_> = USERS.scan(txn, &[]).collect::<Result<_, _>>()?;
    for (_, UserRow { user }) in known {
        if !users.contains(&user.id) && !owners.contains(&user.id) {
            forget_user(txn, &user.name)?;
            USERS.delete(txn, &user.name);
        }
    }
    for (name, role) in all_roles(txn)? {
        if !roles.contains_key(&role.id) && !owners.contains(&role.id) {
            forget_role(txn, &name)?;
            continue;
        }
        let digest = role_digest(txn, &name, role.trust.as_ref())?;
        if roles.get(&role.id) != Some(&PolicyDigest(digest)) {
            close_role(txn, &name, role);
        }
    }
    // One of them may have been removed since. They can be registered again.
    for (tenant, digest) in provider_digests(txn)? {
        if providers.get(&tenant) != Some(&PolicyDigest(digest)) {
            forget_policies(txn, &PolicyHolder::Providers(tenant))?;
        }
    }
    Ok(())
}

/// Gives each access key a state. Keys without one are removed.
fn each_key(
    txn: &mut Txn<'_>,
    wall: WallTime,
    state: impl Fn(&AccessKeyInfo) -> Option<AccessKeyState>,
) -> Result<(), StoreError> {
    let held: Vec<_> = ACCESS_KEYS.scan(txn, &[]).collect::<Result<_, _>>()?;
    for (_, row) in held {
        let AccessKeyRow::Held { mut key, secret } = row else {
            continue;
        };
        let id = key.id.clone();
        let row = match state(&key) {
            Some(state) => {
                key.state = state;
                AccessKeyRow::Held { key, secret }
            }
            None => {
                USER_KEYS.delete(txn, &(key.user, id.clone()));
                AccessKeyRow::Removed { at: wall }
            }
        };
        ACCESS_KEYS.put(txn, &id, &row);
    }
    Ok(())
}

fn all_roles(txn: &Txn<'_>) -> Result<Vec<(String, RoleRow)>, StoreError> {
    ROLES.entries(txn, &[]).collect()
}

/// Ends the sessions of a role. Nobody can assume it until somebody gives it a trust policy again.
fn close_role(txn: &mut Txn<'_>, name: &String, role: RoleRow) {
    ROLES.put(
        txn,
        name,
        &RoleRow {
            trust: None,
            ..role
        },
    );
}

/// Locks everybody out until an operator admits them. The metadata servers from before never come back anyway.
fn bar_everyone(txn: &mut Txn<'_>, wall: WallTime) -> Result<(), StoreError> {
    let servers: Vec<_> = NODES.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (node, row) in servers {
        if row.removed.is_none() && row.role != Some(ServerRole::Metadata) {
            let held = true;
            NODES.put(txn, &node, &NodeRow { held, ..row });
        }
    }
    for (name, role) in all_roles(txn)? {
        close_role(txn, &name, role);
    }
    cluster_closings::close_all(txn, wall)?;
    each_key(txn, wall, |_| Some(AccessKeyState::Disabled))
}
