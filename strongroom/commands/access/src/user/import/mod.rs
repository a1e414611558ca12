//! `strongroom user import`: the users, groups and policies of a MinIO.
//!
//! ```text
//! minio.rs       the exported files --> accounts
//! translate.rs   one of their policies --> one that decides alike here
//! plan.rs        accounts, and those of the cluster --> changes
//! ```
//!
//! No policy allows more than at MinIO: a user who would miss a Deny is left out. No policy is replaced, and nothing changes
//! for a user who has an access key. So an import can be repeated.

mod minio;
mod plan;
mod translate;

use anyhow::{Context, Result};
use cli::output::display::printable;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::accounts::DEFAULT_TENANT;
use host::stdout::write_line;
use messages::AccountService;
use plan::{Plan, Step};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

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

pub(super) async fn run(
    servers: &RemoteMetadata,
    json: bool,
    folder: &Path,
    is_dry: bool,
) -> Result<()> {
    let mut accounts = minio::read(folder)?;
    let Plan { steps, only_here } = Plan::of(servers, &mut accounts).await?;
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
            "only_here": only_here,
        }));
    }
    for line in left_behind {
        write_line(&format!("left behind: {}", printable(&line)))?;
    }
    for line in only_here {
        write_line(&format!("only here: {line}"))?;
    }
    let counts = format!("users: {}, groups: {}", users.len(), groups.len());
    write_line(&match is_dry {
        true => format!("{counts}, changes that would be made: {changes}"),
        false => format!(
            "{counts}, changes made: {changes}; make access keys with `strongroom key add USER`"
        ),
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
            self.leave_user(&member, &format!("its group {name} is left behind"));
        }
    }
}
