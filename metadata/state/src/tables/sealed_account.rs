//! Rows of users, and others, that are sealed under the ring key. When that is replaced, they are sealed again.

use super::{
    ACCESS_KEYS, AccessKeyRow, POLICIES, PolicyRow, ROLES, RoleRow, SEALED_TARGETS, TOKEN_KEYS,
    TRAIL_ANCHORS, TokenKeyRow, TrailAnchorRow,
};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::SITE_SECRETS;
use bytes::Bytes;
use messages::policies::PolicyHolder;
use seal::access_key;
use serde::{Deserialize, Serialize};
use types::NodeId;

/// The sealed values of a row, with the row's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealedAccount {
    /// The secret of an access key.
    AccessKey {
        /// The key's id.
        id: String,
        secret: Bytes,
    },
    Policy {
        /// Who has it.
        holder: PolicyHolder,
        name: String,
        document: Bytes,
        /// The description. Empty: there is none.
        description: Bytes,
    },
    Role {
        name: String,
        /// The trust policy.
        trust: Option<Bytes>,
        description: Bytes,
    },
    /// A key for the tokens of sessions.
    TokenKey {
        version: u32,
        /// The key.
        secret: Bytes,
    },
    /// A target of a destruction.
    Target {
        /// The number of the destruction, and the place of the target.
        at: (u64, u32),
        /// The row.
        sealed: Bytes,
    },
    /// The key of the files that a server has moved out of its audit trail.
    TrailKey { node: NodeId, key: Bytes },
    /// A row of table `site secrets`.
    SiteSecret { name: String, sealed: Bytes },
}

impl SealedAccount {
    /// All of them.
    pub fn all<R: Rows>(rows: &R) -> impl Iterator<Item = Result<Self, StoreError>> {
        let keys = ACCESS_KEYS.entries(rows, &[]).filter_map(|row| match row {
            Ok((id, AccessKeyRow::Held { secret, .. })) => Some(Ok(Self::AccessKey { id, secret })),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        });
        let policies = POLICIES.entries(rows, &[]);
        let policies =
            policies.map(|row| row.map(|((holder, name), row)| Self::of_policy(holder, name, row)));
        let roles = ROLES.entries(rows, &[]);
        let roles = roles.map(|row| row.map(|(name, row)| Self::of_role(name, row)));
        let token_keys = TOKEN_KEYS.entries(rows, &[]).map(|row| {
            row.map(|(version, TokenKeyRow { secret, .. })| Self::TokenKey { version, secret })
        });
        let targets = SEALED_TARGETS.entries(rows, &[]);
        let targets = targets.map(|row| row.map(|(at, sealed)| Self::Target { at, sealed }));
        let trail_keys = TRAIL_ANCHORS.entries(rows, &[]);
        let trail_keys =
            trail_keys.filter(|row| !matches!(row, Ok((_, row)) if row.key.is_empty()));
        let trail_keys =
            trail_keys.map(|row| row.map(|(node, row)| Self::TrailKey { node, key: row.key }));
        let secrets = SITE_SECRETS.entries(rows, &[]);
        let secrets =
            secrets.map(|row| row.map(|(name, sealed)| Self::SiteSecret { name, sealed }));
        let others = token_keys.chain(targets).chain(trail_keys).chain(secrets);
        keys.chain(policies).chain(roles).chain(others)
    }

    fn of_policy(holder: PolicyHolder, name: String, row: PolicyRow) -> Self {
        Self::Policy {
            holder,
            name,
            document: row.sealed,
            description: row.description,
        }
    }

    fn of_role(name: String, row: RoleRow) -> Self {
        Self::Role {
            name,
            trust: row.trust,
            description: row.description,
        }
    }

    /// Whether all of it is sealed under this version of the ring key, or a later one.
    pub fn is_under(&self, version: u32) -> bool {
        let is_under = |sealed: &Bytes| {
            sealed.is_empty()
                || access_key::ring_key_version(sealed).is_ok_and(|under| under >= version)
        };
        match self {
            Self::AccessKey { secret, .. } | Self::TokenKey { secret, .. } => is_under(secret),
            Self::Target { sealed, .. }
            | Self::SiteSecret { sealed, .. }
            | Self::TrailKey { key: sealed, .. } => is_under(sealed),
            Self::Policy {
                document,
                description,
                ..
            } => is_under(document) && is_under(description),
            Self::Role {
                trust, description, ..
            } => trust.iter().all(is_under) && is_under(description),
        }
    }

    /// Replaces the stored values, if they are still `was`.
    pub(crate) fn replace(&self, txn: &mut Txn<'_>, was: &Self) -> Result<(), StoreError> {
        match self {
            Self::AccessKey { id, secret } => {
                if let Some(AccessKeyRow::Held { key, secret: old }) = ACCESS_KEYS.get(txn, id)?
                    && *was
                        == (Self::AccessKey {
                            id: id.clone(),
                            secret: old,
                        })
                {
                    let secret = secret.clone();
                    ACCESS_KEYS.put(txn, id, &AccessKeyRow::Held { key, secret });
                }
            }
            Self::Policy {
                holder,
                name,
                document,
                description,
            } => {
                let key = (holder.clone(), name.clone());
                if let Some(row) = POLICIES.get(txn, &key)?
                    && *was == Self::of_policy(holder.clone(), name.clone(), row.clone())
                {
                    let row = PolicyRow {
                        sealed: document.clone(),
                        description: description.clone(),
                        ..row
                    };
                    POLICIES.put(txn, &key, &row);
                }
            }
            Self::Role {
                name,
                trust,
                description,
            } => {
                if let Some(row) = ROLES.get(txn, name)?
                    && *was == Self::of_role(name.clone(), row.clone())
                {
                    let row = RoleRow {
                        trust: trust.clone(),
                        description: description.clone(),
                        ..row
                    };
                    ROLES.put(txn, name, &row);
                }
            }
            Self::Target { at, sealed } => {
                let stored = SEALED_TARGETS.get(txn, at)?;
                if stored.is_some_and(|sealed| *was == Self::Target { at: *at, sealed }) {
                    SEALED_TARGETS.put(txn, at, sealed);
                }
            }
            Self::SiteSecret { name, sealed } => {
                let stored = SITE_SECRETS.get(txn, name)?;
                if matches!(was, Self::SiteSecret { sealed: old, .. } if stored.as_ref() == Some(old))
                {
                    SITE_SECRETS.put(txn, name, sealed);
                }
            }
            Self::TrailKey { node, key } => {
                if let Some(row) = TRAIL_ANCHORS.get(txn, node)?
                    && matches!(was, Self::TrailKey { key: old, .. } if *old == row.key)
                {
                    let key = key.clone();
                    TRAIL_ANCHORS.put(txn, node, &TrailAnchorRow { key, ..row });
                }
            }
            Self::TokenKey { version, secret } => {
                if let Some(row) = TOKEN_KEYS.get(txn, version)?
                    && matches!(was, Self::TokenKey { secret: old, .. } if *old == row.secret)
                {
                    let secret = secret.clone();
                    TOKEN_KEYS.put(txn, version, &TokenKeyRow { secret, ..row });
                }
            }
        }
        Ok(())
    }
}
