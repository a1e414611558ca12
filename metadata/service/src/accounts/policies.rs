//! Groups of users, and policies. Documents are sealed on their way into the log, and opened when they are read.

use super::Accounts;
use super::users::{cluster, random_user_id};
use bytes::Bytes;
use messages::accounts::Selection;
use messages::metadata::MetadataError;
use messages::policies::{
    HeldPolicy, MAX_DESCRIPTION_BYTES, MAX_USER_POLICY_BYTES, PolicyChange, PolicyHolder,
    PolicyRefusal, is_policy_name, is_provider_name,
};
use metadata_core::keyring::accounts::description_of;
use metadata_state::command::{ClusterCommand, PolicyCommand, SealedPolicy};
use metadata_state::queries::policies::{
    AppliedPolicy, attachments_of, policy_holder, selected_policies,
};
use metadata_state::store::{Store, StoreError};
use seal::access_key::PolicyContext;
use std::collections::BTreeMap;

impl Accounts {
    pub(crate) async fn change_policies(&self, change: PolicyChange) -> Result<(), MetadataError> {
        let command = match change {
            PolicyChange::AddGroup { name, tenant } => PolicyCommand::AddGroup {
                name: checked_name(name)?,
                id: random_user_id(),
                tenant,
            },
            PolicyChange::RemoveGroup { name } => PolicyCommand::RemoveGroup { name },
            PolicyChange::SetMember {
                group,
                user,
                member,
            } => PolicyCommand::SetMember {
                group,
                user,
                member,
            },
            PolicyChange::SetPolicy {
                holder,
                name,
                document,
            } => {
                let name = checked_policy_name(&holder, name)?;
                self.sealed(holder, name, document, String::new(), false)
                    .await?
            }
            PolicyChange::AddPolicy {
                holder,
                name,
                document,
                description,
            } => {
                let name = checked_policy_name(&holder, name)?;
                self.sealed(holder, name, Some(document), description, true)
                    .await?
            }
            PolicyChange::Attach {
                holder,
                policy,
                attached,
            } => PolicyCommand::Attach {
                holder,
                policy,
                attached,
            },
            role => return self.change_role(role).await,
        };
        let command = cluster(ClusterCommand::Policy(command));
        self.core.propose(command).await.map(drop)
    }

    async fn sealed(
        &self,
        holder: PolicyHolder,
        name: String,
        document: Option<String>,
        description: String,
        only_new: bool,
    ) -> Result<PolicyCommand, MetadataError> {
        let length = document
            .as_ref()
            .map_or(0, |document| document.len() as u64);
        if length > MAX_USER_POLICY_BYTES {
            return Err(MetadataError::PolicyRefused(PolicyRefusal::PoliciesTooLong));
        }
        if description.len() > MAX_DESCRIPTION_BYTES {
            let text = format!("a description has at most {MAX_DESCRIPTION_BYTES} bytes");
            return Err(MetadataError::Malformed(text));
        }
        let (holder_id, _) = self.holder(&holder).await?;
        let seal = |name: &str, text: &str| {
            let holder = &holder_id;
            self.core
                .keyring
                .seal_policy(&PolicyContext { holder, name }, text)
        };
        let document = document.map(|document| SealedPolicy {
            sealed: seal(&name, &document),
            length,
            description: match description.is_empty() {
                true => Bytes::new(),
                false => seal(&description_of(&name), &description),
            },
        });
        Ok(PolicyCommand::Set {
            holder,
            holder_id,
            name,
            document,
            only_new,
        })
    }

    async fn holder(
        &self,
        holder: &PolicyHolder,
    ) -> Result<(String, types::TenantId), MetadataError> {
        let asked = holder.clone();
        let found = self
            .core
            .read(move |store| policy_holder(store, &asked))
            .await?;
        found.ok_or(match holder {
            PolicyHolder::User(_) => MetadataError::NoSuchUser,
            PolicyHolder::Role(_) => MetadataError::PolicyRefused(PolicyRefusal::NoSuchRole),
            _ => MetadataError::PolicyRefused(PolicyRefusal::NoSuchGroup),
        })
    }

    pub(crate) async fn policies(
        &self,
        holder: PolicyHolder,
        only: Option<Selection>,
    ) -> Result<Vec<HeldPolicy>, MetadataError> {
        self.holder(&holder).await?;
        let read = move |store: &Store| {
            let policies = selected_policies(store, &holder, only.as_ref())?;
            let attached = match &holder {
                PolicyHolder::Tenant(tenant) if !matches!(only, Some(Selection::Bare(_))) => {
                    attachments_of(store, *tenant, policies.iter().map(|it| it.name.clone()))?
                }
                _ => BTreeMap::new(),
            };
            Ok::<_, StoreError>((policies, attached))
        };
        let (policies, mut attached) = self.core.read(read).await?;
        let open = |policy: AppliedPolicy| -> Result<HeldPolicy, MetadataError> {
            Ok(HeldPolicy {
                document: self.open_policy(&policy)?,
                description: match policy.row.description.is_empty() {
                    true => String::new(),
                    false => {
                        let name = description_of(&policy.name);
                        self.open_sealed(&policy.holder_id, &name, &policy.row.description)?
                    }
                },
                attached_to: attached.remove(&policy.name).unwrap_or_default(),
                name: policy.name,
                created: policy.row.created,
                changed: policy.row.changed,
                revision: policy.row.revision,
                attached: policy.attached,
            })
        };
        policies.into_iter().map(open).collect()
    }

    pub(super) fn open_policy(&self, policy: &AppliedPolicy) -> Result<String, MetadataError> {
        self.open_sealed(&policy.holder_id, &policy.name, &policy.row.sealed)
    }

    fn open_sealed(
        &self,
        holder: &str,
        name: &str,
        sealed: &[u8],
    ) -> Result<String, MetadataError> {
        let context = PolicyContext { holder, name };
        let opened = self.core.keyring.open_policy(&context, sealed);
        opened.map_err(|error| {
            tracing::error!(holder, %error, "a policy does not open");
            MetadataError::RowDamaged
        })
    }
}

fn checked_name(name: String) -> Result<String, MetadataError> {
    match is_policy_name(&name) {
        true => Ok(name),
        false => {
            let text = "the name of a group or policy has 1 to 128 letters, digits and +=,.@_-";
            Err(MetadataError::Malformed(text.to_owned()))
        }
    }
}

fn checked_policy_name(holder: &PolicyHolder, name: String) -> Result<String, MetadataError> {
    match holder {
        PolicyHolder::Providers(_) => checked_provider(name),
        _ => checked_name(name),
    }
}

fn checked_provider(name: String) -> Result<String, MetadataError> {
    match is_provider_name(&name) {
        true => Ok(name),
        false => {
            let text = "the name of an identity provider is its address without https://";
            Err(MetadataError::Malformed(text.to_owned()))
        }
    }
}
