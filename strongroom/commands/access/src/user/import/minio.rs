//! Reads what `mc admin cluster iam export` has written, once it is unpacked. Its secrets are not used.

use super::translate::translate;
use super::{Accounts, Group, Policies};
use anyhow::{Context, Result, ensure};
use messages::accounts::is_user_name;
use messages::policies::{
    MAX_GROUP_POLICY_BYTES, MAX_GROUPS_OF_USER, MAX_USER_POLICY_BYTES, is_policy_name,
};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const NAMES: &str = "a name may only have letters, digits and +=,.@_-";
const DISABLED: &str = "it is disabled";

/// A user, or a group.
#[derive(Deserialize)]
struct Account {
    status: String,
    members: Option<BTreeSet<String>>,
}

#[derive(Deserialize)]
struct Mapping {
    /// Names, with commas between them.
    policy: String,
}

/// Each policy is translated when its first holder needs it.
struct Catalogue {
    exported: BTreeMap<String, Value>,
    translated: BTreeMap<String, Result<Option<String>, String>>,
    left_behind: BTreeSet<String>,
}

pub(super) fn read(folder: &Path) -> Result<Accounts> {
    let inner = folder.join("iam-assets");
    let folder = if inner.is_dir() { &inner } else { folder };
    ensure!(
        folder.join("users.json").is_file(),
        "{} is no folder with users.json; unzip the file of `mc admin cluster iam export`, and name its folder",
        folder.display()
    );
    let mut catalogue = Catalogue {
        exported: table(folder, "policies.json")?,
        translated: BTreeMap::new(),
        left_behind: BTreeSet::new(),
    };
    let mut accounts = Accounts::default();
    let mut mappings = table::<Mapping>(folder, "user_mappings.json")?;
    for (name, user) in table::<Account>(folder, "users.json")? {
        let mapping = mappings.remove(&name);
        let policies = match (user.status.as_str(), is_user_name(&name)) {
            ("enabled", true) => catalogue.policies_of(mapping, MAX_USER_POLICY_BYTES),
            ("enabled", false) => Err(format!("{NAMES}, and 64 of them")),
            _ => Err(DISABLED.to_owned()),
        };
        accounts
            .users
            .insert(name.clone(), policies.clone().unwrap_or_default());
        if let Err(why) = policies {
            accounts.leave_user(&name, &why);
        }
    }
    let mut outsiders =
        mappings.len() + table::<IgnoredAny>(folder, "stsuser_mappings.json")?.len();
    outsiders += read_groups(folder, &mut catalogue, &mut accounts)?;
    for (count, what) in [
        (outsiders, "policies of users and groups of LDAP or OpenID"),
        (
            table::<IgnoredAny>(folder, "svcaccts.json")?.len(),
            "service accounts, and the policies that limit them",
        ),
    ] {
        if count > 0 {
            accounts.left_behind.insert(format!("{what}: {count}"));
        }
    }
    accounts.left_behind.append(&mut catalogue.left_behind);
    Ok(accounts)
}

/// Returns how many groups have policies, but are not MinIO's own.
fn read_groups(folder: &Path, catalogue: &mut Catalogue, accounts: &mut Accounts) -> Result<usize> {
    let mut mappings = table::<Mapping>(folder, "group_mappings.json")?;
    for (name, group) in table::<Account>(folder, "groups.json")? {
        let mapping = mappings.remove(&name);
        // It neither allows nor denies anything.
        if group.status != "enabled" {
            accounts.leave_group(&name, DISABLED);
            continue;
        }
        let policies = match is_policy_name(&name) {
            true => catalogue.policies_of(mapping, MAX_GROUP_POLICY_BYTES),
            false => Err(NAMES.to_owned()),
        };
        let members = group.members.unwrap_or_default();
        accounts.groups.insert(
            name.clone(),
            Group {
                policies: policies.clone().unwrap_or_default(),
                members,
            },
        );
        if let Err(why) = policies {
            accounts.leave_group(&name, &why);
        }
    }
    for user in Vec::from_iter(accounts.users.keys().cloned()) {
        if accounts
            .groups
            .values()
            .filter(|it| it.members.contains(&user))
            .count()
            > MAX_GROUPS_OF_USER
        {
            accounts.leave_user(
                &user,
                &format!("it is in more than {MAX_GROUPS_OF_USER} groups"),
            );
        }
    }
    Ok(mappings.len())
}

/// Room for the users and policies of the largest installations.
const MAX_TABLE_BYTES: u64 = 256 << 20;

fn table<T: DeserializeOwned>(folder: &Path, name: &str) -> Result<BTreeMap<String, T>> {
    let path = folder.join(name);
    // The message of a JSON error may quote a secret.
    serde_json::from_str(&host::files::read_text_up_to(&path, MAX_TABLE_BYTES)?)
        .map_err(|error| anyhow::anyhow!("line {}, column {}", error.line(), error.column()))
        .with_context(|| format!("{} is not as MinIO writes it", path.display()))
}

impl Catalogue {
    /// The error says why their holder is left out.
    fn policies_of(
        &mut self,
        mapping: Option<Mapping>,
        most_bytes: u64,
    ) -> Result<Policies, String> {
        let (mut policies, names) = (
            Policies::new(),
            mapping.map(|it| it.policy).unwrap_or_default(),
        );
        // MinIO passes over a name whose policy was removed.
        let known = names
            .split(',')
            .filter_map(|name| self.exported.get_key_value(name.trim()));
        for (name, exported) in known {
            let translate = || match is_policy_name(name) {
                true => translate(exported, &mut |what| {
                    self.left_behind
                        .insert(format!("of the policy {name}: {what}"));
                }),
                false => Err(NAMES.to_owned()),
            };
            let translated = self
                .translated
                .entry(name.clone())
                .or_insert_with(translate)
                .clone();
            let document =
                translated.map_err(|why| format!("its policy {name} does not translate: {why}"))?;
            policies.extend(document.map(|document| (name.clone(), document)));
        }
        match policies.values().map(|it| it.len() as u64).sum::<u64>() <= most_bytes {
            true => Ok(policies),
            false => Err(format!(
                "its policies have more than {} KiB",
                most_bytes >> 10
            )),
        }
    }
}
