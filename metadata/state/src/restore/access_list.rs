//! Who has access at one moment. A restore from an older backup would otherwise forget later removals.
//!
//! ```text
//! rows -> AccessList -> sealed -> storage servers keep it beside the group table (`storage-node/src/upkeep/`)
//!                                   `-> restore: nobody who lost access since the backup gets it back
//! ```
//!
//! The list names who has access, and not who lost it. So it only grows with the current servers, users and keys, and
//! everybody who is missing stays out. If no list is known, every server and key stays locked out until an operator
//! admits it.
//!
//! It also says what is closed for the cluster (`cluster_closings.rs`) and for [buckets](super::noted_buckets). Other
//! things that can be withdrawn belong here as well, as a field with `#[serde(default)]`.

use super::cluster_closings::NotedCluster;
use super::noted_buckets::{NotedBuckets, SettingDocuments, WantedSetting};
use super::noted_directories::NotedDirectories;
use crate::queries::policies::{policy_digest, provider_digests, role_digest};
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    ACCESS_KEYS, AccessKeyRow, INCARNATION, NODES, NodeRow, POLICIES, REVISION, ROLES,
    TWO_OPERATORS, USERS,
};
use messages::accounts::AccessKeyState;
use messages::metadata::WallTime;
use seal::access_list::{AccessListError, open_access_list};
use seal::{Provider, RingKey};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::codec;
use types::id::{NodeId, TenantId};

/// The age of rows: incarnation, cluster time, revision. Later rows have the greater value.
pub(super) type Moment = (u8, u64, u64);

/// Who has access.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessList {
    /// How many restores the cluster had gone through.
    incarnation: u8,
    /// Cluster time.
    now_ms: u64,
    /// The namespace's revision. Earlier builds did not note it.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    revision: Option<u64>,
    /// A server's wall clock, for display.
    pub wall: WallTime,
    who: AccessHolders,
    /// The documents of the settings that buckets have got last.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub documents: SettingDocuments,
}

/// The same without the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHolders {
    /// Every server that was ever in the cluster, including removed ones.
    pub(super) servers: BTreeMap<NodeId, NodeRow>,
    /// The ids of users.
    pub(super) users: BTreeSet<String>,
    /// The states of access keys, by id.
    pub(super) keys: BTreeMap<String, AccessKeyState>,
    /// Whether two operators approve access keys.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) two_operators: bool,
    /// What identifies the policies of users who have any, by the user's id.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) policies: BTreeMap<String, PolicyDigest>,
    /// What identifies the trust policy and the policies of each role, by the role's id.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) roles: BTreeMap<String, PolicyDigest>,
    /// What identifies the identity providers of each tenant that has any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) providers: BTreeMap<TenantId, PolicyDigest>,
    /// Operators, named keys and the recovery key. Earlier builds did not note them.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) cluster: Option<NotedCluster>,
    /// The buckets. Earlier builds did not note them.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) buckets: Option<NotedBuckets>,
    /// Whether the leader has the audit on.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) audit: bool,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(super) directories: NotedDirectories,
}

/// Identifies all policies that apply to a user or role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct PolicyDigest(#[serde(with = "serde_bytes")] pub(super) [u8; 32]);

impl AccessHolders {
    fn read_accounts(rows: &impl Rows) -> Result<Self, StoreError> {
        let mut who = Self {
            two_operators: TWO_OPERATORS.contains(rows, &())?,
            directories: NotedDirectories::read(rows)?,
            ..Self::default()
        };
        who.servers = NODES.entries(rows, &[]).collect::<Result<_, _>>()?;
        let any_policy = POLICIES.scan(rows, &[]).next().is_some();
        for row in USERS.scan(rows, &[]) {
            let user = row?.1.user;
            if any_policy && let Some(digest) = policy_digest(rows, &user.name)? {
                who.policies.insert(user.id.clone(), PolicyDigest(digest));
            }
            who.users.insert(user.id);
        }
        for row in ROLES.entries(rows, &[]) {
            let (name, role) = row?;
            let digest = role_digest(rows, &name, role.trust.as_ref())?;
            who.roles.insert(role.id, PolicyDigest(digest));
        }
        for (tenant, digest) in provider_digests(rows)? {
            who.providers.insert(tenant, PolicyDigest(digest));
        }
        for row in ACCESS_KEYS.scan(rows, &[]) {
            if let AccessKeyRow::Held { key, .. } = row?.1 {
                who.keys.insert(key.id, key.state);
            }
        }
        Ok(who)
    }
}

pub(super) fn moment(rows: &impl Rows) -> Result<Moment, StoreError> {
    Ok((
        INCARNATION.get(rows, &())?.unwrap_or(0),
        cluster_time_ms(rows)?,
        REVISION.get(rows, &())?.unwrap_or(0),
    ))
}

impl AccessList {
    /// Who has access by these rows. `wall` is the server's wall clock, for display, and `audit` whether it has the
    /// audit on.
    ///
    /// The list gets those of its documents that are `opened` already. The caller opens the other settings that are
    /// returned, and adds them to [`Self::documents`].
    ///
    /// # Errors
    /// When the store is broken.
    pub fn read(
        rows: &impl Rows,
        wall: WallTime,
        audit: bool,
        opened: &SettingDocuments,
    ) -> Result<(Self, Vec<WantedSetting>), StoreError> {
        let (incarnation, now_ms, revision) = moment(rows)?;
        let buckets = NotedBuckets::read(rows)?;
        let (documents, wanted) = buckets.choose_documents(rows, opened)?;
        let who = AccessHolders {
            cluster: Some(NotedCluster::read(rows)?),
            buckets: Some(buckets),
            audit,
            ..AccessHolders::read_accounts(rows)?
        };
        let list = Self {
            incarnation,
            now_ms,
            revision: Some(revision),
            wall,
            who,
            documents,
        };
        Ok((list, wanted))
    }

    /// The same without the time.
    pub fn who(&self) -> &AccessHolders {
        &self.who
    }

    /// As it is sealed and kept.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Opens a list that a storage server has kept.
    ///
    /// # Errors
    /// When these keys do not open it, or it is of a later build.
    pub fn open(
        provider: &dyn Provider,
        rings: &[RingKey],
        sealed: &[u8],
    ) -> Result<Self, OpenAccessListError> {
        Ok(codec::decode(&open_access_list(provider, rings, sealed)?)?)
    }

    /// When it was made. Later lists have the greater value.
    pub(super) fn moment(&self) -> Moment {
        let revision = self.revision.unwrap_or(u64::MAX);
        (self.incarnation, self.now_ms, revision)
    }
}

/// Why a stored list cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenAccessListError {
    /// It cannot be opened.
    #[error(transparent)]
    Sealed(#[from] AccessListError),
    /// It comes from a later build.
    #[error(transparent)]
    Decode(#[from] codec::DecodeError),
}
