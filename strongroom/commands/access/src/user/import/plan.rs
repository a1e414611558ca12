//! Compares the accounts of an export with those of the cluster.

use super::{Accounts, Policies};
use anyhow::Result;
use client::RemoteMetadata;
use host::accounts::DEFAULT_TENANT;
use messages::AccountService;
use messages::policies::{PolicyChange, PolicyHolder, UserGroup};
use std::collections::{BTreeMap, BTreeSet};
use types::TenantId;

pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Sentences about accounts and memberships that stay, although the import does not have them.
    pub(super) only_here: Vec<String>,
}

pub(super) enum Step {
    AddUser(String),
    Change(PolicyChange),
}

/// What the cluster has.
struct Here<'a> {
    servers: &'a RemoteMetadata,
    users: BTreeMap<String, TenantId>,
    groups: BTreeMap<String, UserGroup>,
    /// The users that have an access key.
    in_use: BTreeSet<String>,
}

/// The steps for one account, or why it is left out.
type Outcome = Result<Vec<Step>, String>;

impl Plan {
    /// Leaves out the accounts that do not go with those of the cluster.
    pub(super) async fn of(servers: &RemoteMetadata, accounts: &mut Accounts) -> Result<Self> {
        let here = Here {
            servers,
            users: servers
                .users(None)
                .await?
                .into_iter()
                .map(|it| (it.name, it.tenant))
                .collect(),
            groups: servers
                .groups(None)
                .await?
                .into_iter()
                .map(|it| (it.name.clone(), it))
                .collect(),
            in_use: servers
                .keys(None, None)
                .await?
                .into_iter()
                .map(|key| key.user)
                .collect(),
        };
        let mut steps = Vec::new();
        for name in Vec::from_iter(accounts.groups.keys().cloned()) {
            match here.group(&name, &accounts.groups[&name].policies).await? {
                Ok(more) => steps.extend(more),
                Err(why) => accounts.leave_group(&name, &why),
            }
        }
        for name in Vec::from_iter(accounts.users.keys().cloned()) {
            match here.user(&name, accounts).await? {
                Ok(more) => steps.extend(more),
                Err(why) => accounts.leave_user(&name, &why),
            }
        }
        Ok(Self {
            steps,
            only_here: here.surplus(accounts),
        })
    }
}

impl Here<'_> {
    async fn group(&self, name: &str, wanted: &Policies) -> Result<Outcome> {
        let holder = PolicyHolder::Group(name.to_owned());
        let Some(group) = self.groups.get(name) else {
            let add = PolicyChange::AddGroup {
                name: name.to_owned(),
                tenant: DEFAULT_TENANT,
            };
            return Ok(Ok([Step::Change(add)]
                .into_iter()
                .chain(additions(&holder, wanted.clone()))
                .collect()));
        };
        let is_used = group
            .members
            .iter()
            .any(|member| self.in_use.contains(member));
        let lacking = self.lacking(&holder, group.tenant, wanted).await?;
        Ok(
            lacking.and_then(|lacking| match lacking.keys().next().filter(|_| is_used) {
                Some(policy) => Err(format!(
                    "a member has an access key here, so it does not get the policy {policy}"
                )),
                None => Ok(additions(&holder, lacking).collect()),
            }),
        )
    }

    async fn user(&self, name: &String, accounts: &Accounts) -> Result<Outcome> {
        let (holder, wanted) = (PolicyHolder::User(name.clone()), &accounts.users[name]);
        let has_joined = |group: &String| {
            self.groups
                .get(group)
                .is_some_and(|it| it.members.contains(name))
        };
        let groups = accounts
            .groups
            .iter()
            .filter(|(group, it)| it.members.contains(name) && !has_joined(group));
        let groups: Vec<_> = groups.map(|(group, _)| group).collect();
        let join = |group: &&String| {
            Step::Change(PolicyChange::SetMember {
                group: (*group).clone(),
                user: name.clone(),
                member: true,
            })
        };
        let Some(tenant) = self.users.get(name) else {
            let add = [Step::AddUser(name.clone())].into_iter();
            return Ok(Ok(add
                .chain(additions(&holder, wanted.clone()))
                .chain(groups.iter().map(join))
                .collect()));
        };
        Ok(self
            .lacking(&holder, *tenant, wanted)
            .await?
            .and_then(|lacking| {
                let policies = lacking.keys().map(|policy| format!("the policy {policy}"));
                let missed: Vec<_> = policies
                    .chain(groups.iter().map(|group| format!("the group {group}")))
                    .collect();
                match self.in_use.contains(name) && !missed.is_empty() {
                    true => Err(format!(
                        "it has an access key here, so it does not get {}",
                        missed.join(", ")
                    )),
                    false => Ok(additions(&holder, lacking)
                        .chain(groups.iter().map(join))
                        .collect()),
                }
            }))
    }

    /// The wanted policies that a holder does not have, unless it has others.
    async fn lacking(
        &self,
        holder: &PolicyHolder,
        tenant: TenantId,
        wanted: &Policies,
    ) -> Result<Result<Policies, String>> {
        if tenant != DEFAULT_TENANT {
            return Ok(Err("another tenant has this name".to_owned()));
        }
        let (held, mut lacking) = (
            self.servers.policies(holder.clone(), None).await?,
            wanted.clone(),
        );
        let other = held
            .into_iter()
            .find(|it| lacking.remove(&it.name).as_ref() != Some(&it.document));
        Ok(other.map_or(Ok(lacking), |it| {
            Err(format!(
                "its policy {} here is not as in the export; see `strongroom user policy rm`",
                it.name
            ))
        }))
    }

    /// An earlier import may have brought them, and MinIO has withdrawn them since.
    fn surplus(&self, accounts: &Accounts) -> Vec<String> {
        let users = self.users.iter().filter(|(name, tenant)| {
            **tenant == DEFAULT_TENANT && !accounts.users.contains_key(*name)
        });
        let mut lines: Vec<_> = users
            .map(|(name, _)| format!("user {name} keeps what it has"))
            .collect();
        for (name, group) in self
            .groups
            .iter()
            .filter(|(_, it)| it.tenant == DEFAULT_TENANT)
        {
            let Some(wanted) = accounts.groups.get(name) else {
                lines.push(format!("group {name} keeps its members and policies"));
                continue;
            };
            let others = group
                .members
                .iter()
                .filter(|it| !wanted.members.contains(*it));
            lines.extend(others.map(|user| {
                format!("user {user} stays in the group {name}; see `strongroom user group leave`")
            }));
        }
        lines
    }
}

fn additions(holder: &PolicyHolder, policies: Policies) -> impl Iterator<Item = Step> {
    policies.into_iter().map(|(name, document)| {
        Step::Change(PolicyChange::SetPolicy {
            holder: holder.clone(),
            name,
            document: Some(document),
        })
    })
}
