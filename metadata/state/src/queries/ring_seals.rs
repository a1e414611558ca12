//! What is sealed under earlier ring keys. They can be erased once there is nothing left.

use crate::queries::policies::policy_holder;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    ACCESS_KEYS, AccessKeyRow, BUCKETS, DATASETS, DESTRUCTIONS, DROPPED_DATASETS, DestructionRow,
    FENCED_UPLOADS, INTACT_KEYS, KEKS, KEPT_BY, KekRow, NAMED_KEYS, NamedKeyRow, RECOVERY,
    RING_KEY, ROLES, RingRow, SealedAccount, SiteSecret, TableKey, TokenKeyRow, TrailAnchorRow,
    USERS,
};
use messages::recovery::KeptKeys;
use seal::{access_key, wrap};
use types::Label;
use types::id::BucketId;

/// The destruction that is not done yet. There is one at a time.
///
/// # Errors
/// When the store is broken.
pub fn open_destruction(rows: &impl Rows) -> Result<Option<(u64, DestructionRow)>, StoreError> {
    for row in DESTRUCTIONS.entries(rows, &[]) {
        let (number, row) = row?;
        if row.ended.is_none() {
            return Ok(Some((number, row)));
        }
    }
    Ok(None)
}

/// Whether a destruction has got its new ring key, and nothing is left under earlier ones.
///
/// # Errors
/// When the store is broken.
pub fn is_ready_to_remove_keys(
    rows: &impl Rows,
    destruction: &DestructionRow,
    ring: &RingRow,
) -> Result<bool, StoreError> {
    let is_renewed = (destruction.begun).is_some_and(|(_, renewed)| ring.renewed >= renewed);
    Ok(is_renewed && is_clear_before(rows, ring.used)?)
}

/// What operators keep for a restore, and whether it opens the ring key in use.
///
/// # Errors
/// When the store is broken.
pub fn kept_keys(rows: &impl Rows) -> Result<KeptKeys, StoreError> {
    let ring = RING_KEY.get(rows, &())?.unwrap_or_default();
    let recovery = RECOVERY.get(rows, &())?.unwrap_or_default();
    Ok(recovery.kept_keys(&ring))
}

/// Whether nothing is sealed under ring keys before a version.
///
/// # Errors
/// When the store is broken.
pub fn is_clear_before(rows: &impl Rows, version: u32) -> Result<bool, StoreError> {
    Ok(old_bucket_keys(rows, version).next().transpose()?.is_none()
        && old_accounts(rows, version).next().transpose()?.is_none()
        && old_named_keys(rows, version).next().transpose()?.is_none())
}

/// Versions of buckets' keys that are wrapped under ring keys before `version`.
pub fn old_bucket_keys<R: Rows>(
    rows: &R,
    version: u32,
) -> impl Iterator<Item = Result<(BucketId, u32), StoreError>> {
    let rows = KEKS.entries(rows, &[]);
    rows.filter_map(move |row| match row {
        Ok((key, kek)) => {
            let under = wrap::wrapping_version(&kek.wrapped);
            under
                .map_or(true, |under| under < version)
                .then_some(Ok(key))
        }
        Err(error) => Some(Err(error)),
    })
}

/// The keys that buckets use now, if they are among those. So is a bucket with a later one that it has never used: a request
/// for another label installs one, and only a rotation retires it.
///
/// # Errors
/// When the store is broken.
pub fn old_keys_in_use(
    rows: &impl Rows,
    version: u32,
    limit: usize,
) -> Result<Vec<(BucketId, u32)>, StoreError> {
    let mut old = Vec::new();
    for key in old_bucket_keys(rows, version) {
        let (bucket, kek) = key?;
        let present = BUCKETS
            .get(rows, &bucket)?
            .map(|row| (bucket, row.kek_version));
        old.extend(present.filter(|it| it.1 <= kek && old.last() != Some(it)));
        if old.len() >= limit {
            break;
        }
    }
    Ok(old)
}

/// The row of a bucket's key, unless a metadata server that was removed may know the key.
///
/// # Errors
/// When the store is broken.
pub fn keepable_key(rows: &impl Rows, key: (BucketId, u32)) -> Result<Option<KekRow>, StoreError> {
    let exposed = RING_KEY.get(rows, &())?.unwrap_or_default().exposed;
    let is_secret =
        |kek: &KekRow| wrap::wrapping_version(&kek.wrapped).is_ok_and(|it| it > exposed);
    Ok(KEKS.get(rows, &key)?.filter(is_secret))
}

/// Whether a bucket has lost nothing under this version of its key, and has no deleted rows left to remove.
///
/// # Errors
/// When the store is broken.
pub fn has_lost_nothing(
    rows: &impl Rows,
    (bucket, version): (BucketId, u32),
) -> Result<bool, StoreError> {
    if INTACT_KEYS.get(rows, &bucket)? != Some(version) || FENCED_UPLOADS.contains(rows, &bucket)? {
        return Ok(false);
    }
    for row in DROPPED_DATASETS.entries(rows, &[]) {
        let (id, _) = row?;
        let is_own = DATASETS
            .get(rows, &id)?
            .is_some_and(|it| it.source == bucket);
        if is_own
            && KEPT_BY
                .scan(rows, &id.bytes())
                .next()
                .transpose()?
                .is_some()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Named keys that are sealed under ring keys before `version`.
pub fn old_named_keys<R: Rows>(
    rows: &R,
    version: u32,
) -> impl Iterator<Item = Result<String, StoreError>> {
    NAMED_KEYS
        .entries(rows, &[])
        .filter_map(move |row| match row {
            Ok((name, NamedKeyRow::Held { secret, .. })) => {
                let under = access_key::ring_key_version(&secret);
                under
                    .map_or(true, |under| under < version)
                    .then_some(Ok(name))
            }
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        })
}

/// A row of a user under an earlier ring key, and what it is sealed for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldAccount {
    pub row: SealedAccount,
    /// The id of the user, group, tenant or role.
    pub owner: String,
    /// The label of an access key.
    pub label: Label,
}

/// Secrets of access keys, policies and roles that are sealed under ring keys before `version`.
pub fn old_accounts<R: Rows>(
    rows: &R,
    version: u32,
) -> impl Iterator<Item = Result<OldAccount, StoreError>> {
    SealedAccount::all(rows).filter_map(move |row| match row {
        Ok(row) if row.is_under(version) => None,
        Ok(row) => Some(with_owner(rows, row)),
        Err(error) => Some(Err(error)),
    })
}

fn with_owner(rows: &impl Rows, row: SealedAccount) -> Result<OldAccount, StoreError> {
    let mut label = Label::default();
    let owner = match &row {
        SealedAccount::AccessKey { id, .. } => match ACCESS_KEYS.get(rows, id)? {
            Some(AccessKeyRow::Held { key, .. }) => {
                label = key.label;
                USERS.get(rows, &key.user)?.map(|user| user.user.id)
            }
            _ => None,
        },
        SealedAccount::Policy { holder, .. } => policy_holder(rows, holder)?.map(|(id, _)| id),
        SealedAccount::Role { name, .. } => ROLES.get(rows, name)?.map(|role| role.id),
        SealedAccount::TokenKey { .. } => Some(TokenKeyRow::OWNER.to_owned()),
        SealedAccount::TrailKey { .. } => Some(TrailAnchorRow::OWNER.to_owned()),
        SealedAccount::SiteSecret { .. } => Some(SiteSecret::OWNER.to_owned()),
        SealedAccount::Target { .. } => Some(DestructionRow::OWNER.to_owned()),
    };
    let owner = owner.ok_or(StoreError::Damaged)?;
    Ok(OldAccount { row, owner, label })
}
