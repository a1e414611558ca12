//! Roles. Their texts are sealed like policies.

use super::Accounts;
use super::users::{cluster, random_user_id};
use bytes::Bytes;
use messages::accounts::{Selection, is_user_name};
use messages::metadata::MetadataError;
use messages::policies::{PolicyChange, PolicyRefusal};
use messages::roles::{
    MAX_DESCRIPTION_BYTES, MAX_ROLE_SESSION_SECONDS, MAX_TRUST_POLICY_BYTES, Role,
};
use metadata_core::keyring::accounts::{DESCRIPTION, TRUST};
use metadata_state::command::{ClusterCommand, PolicyCommand, RoleCommand};
use metadata_state::queries::accounts;
use metadata_state::tables::{ROLES, RoleRow};
use seal::access_key::PolicyContext;

/// The range of a role's limit for its sessions, as on AWS.
const SESSION_LIMITS: std::ops::RangeInclusive<u32> = 3600..=MAX_ROLE_SESSION_SECONDS;

impl Accounts {
    /// Creates, changes or removes a role.
    pub(super) async fn change_role(&self, change: PolicyChange) -> Result<(), MetadataError> {
        let command = match change {
            PolicyChange::AddRole {
                name,
                tenant,
                trust,
                description,
                max_seconds,
            } => {
                if !is_user_name(&name) {
                    return malformed("a role's name has 1 to 64 letters, digits and +=,.@_-");
                }
                check(Some(&trust), Some(&description), Some(max_seconds))?;
                let id = random_user_id();
                RoleCommand::Add {
                    trust: self.seal_text(&id, TRUST, &trust),
                    description: self.seal_text(&id, DESCRIPTION, &description),
                    name,
                    id,
                    tenant,
                    max_seconds,
                }
            }
            PolicyChange::ChangeRole {
                name,
                trust,
                description,
                max_seconds,
            } => {
                check(trust.as_deref(), description.as_deref(), max_seconds)?;
                let id = self.role_row(&name).await?.id;
                RoleCommand::Change {
                    trust: trust.map(|text| self.seal_text(&id, TRUST, &text)),
                    description: description.map(|text| self.seal_text(&id, DESCRIPTION, &text)),
                    name,
                    id,
                    max_seconds,
                }
            }
            PolicyChange::RemoveRole { name } => {
                let id = self.role_row(&name).await?.id;
                let in_use = MetadataError::PolicyRefused(PolicyRefusal::RoleOwnsBuckets);
                let unchecked_from = Some(self.check_no_buckets(&id, in_use).await?);
                RoleCommand::Remove {
                    name,
                    id,
                    unchecked_from,
                }
            }
            _ => return Err(MetadataError::NoSuchCall),
        };
        let command = ClusterCommand::Policy(PolicyCommand::Role(command));
        self.core.propose(cluster(command)).await.map(drop)
    }

    /// The selected roles, or the one with this name.
    pub(crate) async fn roles(
        &self,
        name: Option<String>,
        only: Option<Selection>,
    ) -> Result<Vec<Role>, MetadataError> {
        let only = name.as_deref().map(Selection::named).or(only);
        let rows = self
            .core
            .read(move |store| accounts::roles(store, only.as_ref()))
            .await?;
        let open = |(name, row): (String, RoleRow)| -> Result<Role, MetadataError> {
            let trust = row.trust.as_ref();
            let trust = trust.map(|sealed| self.open_text(&row.id, TRUST, sealed));
            Ok(Role {
                trust: trust.transpose()?,
                description: self.open_text(&row.id, DESCRIPTION, &row.description)?,
                name,
                id: row.id,
                tenant: row.tenant,
                created: row.created,
                max_seconds: row.max_seconds,
            })
        };
        rows.into_iter().map(open).collect()
    }

    async fn role_row(&self, name: &str) -> Result<RoleRow, MetadataError> {
        let name = name.to_owned();
        let row = self.core.read(move |store| ROLES.get(store, &name)).await?;
        row.ok_or(MetadataError::PolicyRefused(PolicyRefusal::NoSuchRole))
    }

    fn seal_text(&self, role: &str, name: &str, text: &str) -> Bytes {
        let context = PolicyContext { holder: role, name };
        self.core.keyring.seal_policy(&context, text)
    }

    fn open_text(&self, role: &str, name: &str, sealed: &[u8]) -> Result<String, MetadataError> {
        let context = PolicyContext { holder: role, name };
        self.core
            .keyring
            .open_policy(&context, sealed)
            .map_err(|error| {
                tracing::error!(role, %error, "a text of a role does not open");
                MetadataError::RowDamaged
            })
    }
}

fn check(
    trust: Option<&str>,
    description: Option<&str>,
    max_seconds: Option<u32>,
) -> Result<(), MetadataError> {
    if trust.is_some_and(|trust| trust.len() > MAX_TRUST_POLICY_BYTES) {
        return malformed("a trust policy has at most 4096 bytes");
    }
    if description.is_some_and(|text| text.len() > MAX_DESCRIPTION_BYTES) {
        return malformed("the description of a role has at most 1000 bytes");
    }
    match max_seconds.is_none_or(|seconds| SESSION_LIMITS.contains(&seconds)) {
        true => Ok(()),
        false => malformed("the sessions of a role last at most 3600 to 43200 seconds"),
    }
}

fn malformed<T>(text: &str) -> Result<T, MetadataError> {
    Err(MetadataError::Malformed(text.to_owned()))
}
