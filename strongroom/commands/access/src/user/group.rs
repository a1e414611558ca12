//! `strongroom user group`: groups of users.

use anyhow::{Context, Result};
use clap::Subcommand;
use cli::output::display;
use cli::output::json_text::{write_done, write_json};
use client::RemoteMetadata;
use host::accounts::DEFAULT_TENANT;
use host::stdout::write_line;
use messages::AccountService;
use messages::policies::{PolicyChange, UserGroup};

#[derive(Subcommand)]
pub(crate) enum Action {
    /// Add a group, which has no members and no policies yet
    Add {
        /// 1 to 128 letters, digits and +=,.@_-
        name: String,
    },
    /// List all groups with their members
    Ls,
    /// Remove a group without members and policies
    Rm {
        /// The name
        name: String,
    },
    /// Add a user to a group
    Join {
        /// The name of the group
        group: String,
        /// The name of the user
        user: String,
    },
    /// Remove a user from a group
    Leave {
        /// The name of the group
        group: String,
        /// The name of the user
        user: String,
    },
}

pub(crate) async fn run(servers: &RemoteMetadata, json: bool, action: Action) -> Result<()> {
    let set_member = |group: &str, user: &str, member| {
        let (group, user) = (group.to_owned(), user.to_owned());
        servers.change_policies(PolicyChange::SetMember {
            group,
            user,
            member,
        })
    };
    match action {
        Action::Add { name } => {
            let add = PolicyChange::AddGroup {
                name: name.clone(),
                tenant: DEFAULT_TENANT,
            };
            servers
                .change_policies(add)
                .await
                .with_context(|| format!("adding group {name}"))?;
            let next = format!(
                "added group {name}; give it a policy with `strongroom user policy set --group {name}`"
            );
            write_done(json, "added", &name, &next)
        }
        Action::Ls => show_all(json, list(servers).await?),
        Action::Rm { name } => {
            let remove = PolicyChange::RemoveGroup { name: name.clone() };
            servers
                .change_policies(remove)
                .await
                .with_context(|| format!("removing group {name}"))?;
            let text = format!("removed group {name}");
            write_done(json, "removed", &name, &text)
        }
        Action::Join { group, user } => {
            set_member(&group, &user, true)
                .await
                .with_context(|| format!("adding user {user} to group {group}"))?;
            let text = format!("user {user} is in group {group} now");
            write_done(json, "joined", &group, &text)
        }
        Action::Leave { group, user } => {
            set_member(&group, &user, false)
                .await
                .with_context(|| format!("removing user {user} from group {group}"))?;
            let text = format!("user {user} is not in group {group} any more");
            write_done(json, "left", &group, &text)
        }
    }
}

pub async fn list(servers: &RemoteMetadata) -> Result<Vec<UserGroup>> {
    servers.groups(None).await.context("listing the groups")
}

fn show_all(json: bool, groups: Vec<UserGroup>) -> Result<()> {
    if json {
        return write_json(&groups);
    }
    let mut rows = vec![["NAME", "SINCE", "MEMBERS"].map(str::to_owned).to_vec()];
    rows.extend(groups.into_iter().map(|group| {
        let members = group.members.join(", ");
        vec![group.name, display::date(group.created), members]
    }));
    write_line(&display::table(&rows))
}
