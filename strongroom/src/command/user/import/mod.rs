//! `strongroom user import`: the users, groups and policies of a MinIO.
//!
//! ```text
//! minio.rs       the exported files --> accounts
//! translate.rs   one of their policies --> one that decides alike here
//! ```
//!
//! No policy allows more than at MinIO: a user who would miss a Deny is left out. No policy is replaced, and nothing changes
//! for a user who has an access key. So an import can be repeated.

mod minio;
mod translate;

use super::super::{write_json, write_line};
use crate::command::output::display::printable;
use crate::role::DEFAULT_TENANT;
use anyhow::{Context, Result};
use client::RemoteMetadata;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use types::wire::AccountService;
use types::wire::policies::{PolicyChange, PolicyHolder};

/// Documents by their names.
type Policies = BTreeMap<String, String>;

#[derive(Default)]
struct Accounts {
    users: BTreeMap<String, Policies>,
    groups: BTreeMap<String, Group>,
    /// Sentences about what does not come along.
    left_behind: BTreeSet<String>,
}

struct Group {
    policies: Policies,
    members: BTreeSet<String>,
}

enum Step {
    AddUser(String),
    Change(PolicyChange),
}

pub(super) async fn run(
    servers: &RemoteMetadata,
    json: bool,
    folder: &Path,
    is_dry: bool,
) -> Result<()> {
    let mut accounts = minio::read(folder)?;
    let steps = plan(servers, &mut accounts).await?;
    let changes = steps.len();
    for step in steps.into_iter().filter(|_| !is_dry) {
        let done = match step {
            Step::AddUser(name) => servers.add_user(name, DEFAULT_TENANT).await.map(drop),
            Step::Change(change) => servers.change_policies(change).await,
        };
        done.context("it has stopped half way; run it again before you make access keys")?;
    }
    let Accounts {
        users,
        groups,
        left_behind,
    } = accounts;
    if json {
        let (users, groups) = (Vec::from_iter(users.keys()), Vec::from_iter(groups.keys()));
        return write_json(&serde_json::json!({
            "users": users, "groups": groups, "changes": changes, "dry_run": is_dry, "left_behind": left_behind,
        }));
    }
    for line in left_behind {
        write_line(&format!("left behind: {}", printable(&line)))?;
    }
    let counts = format!("users: {}, groups: {}", users.len(), groups.len());
    write_line(&match is_dry {
        true => format!("{counts}, changes that would be made: {changes}"),
        false => format!(
            "{counts}, changes made: {changes}; make access keys with `strongroom key add USER`"
        ),
    })
}

/// Leaves out the accounts that do not go with those of the cluster, and returns what the others lack.
async fn plan(servers: &RemoteMetadata, accounts: &mut Accounts) -> Result<Vec<Step>> {
    const TAKEN: &str = "the cluster has one of this name, which is in use or has other policies";
    let (users, groups) = (servers.users().await?, servers.groups().await?);
    let users: BTreeMap<_, _> = users.into_iter().map(|it| (it.name, it.tenant)).collect();
    let in_use: BTreeSet<_> = servers
        .keys(None)
        .await?
        .into_iter()
        .map(|key| key.user)
        .collect();
    let mut steps = Vec::new();
    for name in Vec::from_iter(accounts.groups.keys().cloned()) {
        let (holder, wanted) = (
            PolicyHolder::Group(name.clone()),
            &accounts.groups[&name].policies,
        );
        let Some(here) = groups.iter().find(|group| group.name == name) else {
            steps.push(Step::Change(PolicyChange::AddGroup {
                name,
                tenant: DEFAULT_TENANT,
            }));
            steps.extend(additions(&holder, wanted.clone()));
            continue;
        };
        let is_used = here.members.iter().any(|member| in_use.contains(member));
        match lacking(servers, &holder, wanted).await? {
            Some(lacking) if here.tenant == DEFAULT_TENANT && (lacking.is_empty() || !is_used) => {
                steps.extend(additions(&holder, lacking));
            }
            _ => accounts.leave_group(&name, TAKEN),
        }
    }
    for name in Vec::from_iter(accounts.users.keys().cloned()) {
        let (holder, wanted) = (PolicyHolder::User(name.clone()), &accounts.users[&name]);
        let has_joined = |group: &str| {
            groups
                .iter()
                .any(|it| it.name == group && it.members.contains(&name))
        };
        let own_groups = accounts
            .groups
            .iter()
            .filter(|(group, it)| it.members.contains(&name) && !has_joined(group));
        let joins = own_groups.map(|(group, _)| PolicyChange::SetMember {
            group: group.clone(),
            user: name.clone(),
            member: true,
        });
        let joins: Vec<_> = joins.map(Step::Change).collect();
        let Some(tenant) = users.get(&name) else {
            steps.push(Step::AddUser(name));
            steps.extend(additions(&holder, wanted.clone()).chain(joins));
            continue;
        };
        match lacking(servers, &holder, wanted).await? {
            Some(lacking)
                if *tenant == DEFAULT_TENANT
                    && (lacking.is_empty() && joins.is_empty() || !in_use.contains(&name)) =>
            {
                steps.extend(additions(&holder, lacking).chain(joins));
            }
            _ => accounts.leave_user(&name, TAKEN),
        }
    }
    Ok(steps)
}

/// The wanted policies that a holder does not have. `None`: it has others.
async fn lacking(
    servers: &RemoteMetadata,
    holder: &PolicyHolder,
    wanted: &Policies,
) -> Result<Option<Policies>> {
    let (held, mut lacking) = (servers.policies(holder.clone()).await?, wanted.clone());
    let are_wanted = held
        .into_iter()
        .all(|it| lacking.remove(&it.name) == Some(it.document));
    Ok(are_wanted.then_some(lacking))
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

impl Accounts {
    fn leave_user(&mut self, name: &str, why: &str) {
        if self.users.remove(name).is_some() {
            self.left_behind.insert(format!("user {name}: {why}"));
        }
    }

    /// Its members go with it, since it may deny them something.
    fn leave_group(&mut self, name: &str, why: &str) {
        self.left_behind.insert(format!("group {name}: {why}"));
        for member in self
            .groups
            .remove(name)
            .into_iter()
            .flat_map(|group| group.members)
        {
            self.leave_user(&member, &format!("a member of the group {name}"));
        }
    }
}
