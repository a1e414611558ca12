//! `strongroom user group`: groups of users.

use super::super::{write_done, write_json, write_line};
use crate::command::client::admin_client::{AdminClient, percent_encode};
use crate::command::client::cluster::Cluster;
use crate::command::output::display;
use anyhow::{Context, Result};
use clap::Subcommand;
use serde_json::json;
use types::wire::policies::UserGroup;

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

/// Runs the command.
pub(crate) fn run(api: &AdminClient, cluster: &Cluster, action: Action) -> Result<()> {
    match action {
        Action::Add { name } => {
            api.begin("/user-groups", &json!({ "name": name }))
                .with_context(|| format!("adding group {name}"))?;
            let next = format!(
                "added group {name}; give it a policy with `strongroom user policy set --group {name}`"
            );
            write_done(cluster.json, "added", &name, &next)
        }
        Action::Ls => list(cluster, api.get("/user-groups")?),
        Action::Rm { name } => {
            api.delete(&format!("/user-groups/{}", percent_encode(&name)))
                .with_context(|| format!("removing group {name}"))?;
            let text = format!("removed group {name}");
            write_done(cluster.json, "removed", &name, &text)
        }
        Action::Join { group, user } => {
            api.put(&member(&group, &user), &())
                .with_context(|| format!("adding user {user} to group {group}"))?;
            let text = format!("user {user} is in group {group} now");
            write_done(cluster.json, "joined", &group, &text)
        }
        Action::Leave { group, user } => {
            api.delete(&member(&group, &user))
                .with_context(|| format!("removing user {user} from group {group}"))?;
            let text = format!("user {user} is not in group {group} any more");
            write_done(cluster.json, "left", &group, &text)
        }
    }
}

fn member(group: &str, user: &str) -> String {
    let (group, user) = (percent_encode(group), percent_encode(user));
    format!("/user-groups/{group}/members/{user}")
}

fn list(cluster: &Cluster, groups: Vec<UserGroup>) -> Result<()> {
    if cluster.json {
        return write_json(&groups);
    }
    let mut rows = vec![["NAME", "SINCE", "MEMBERS"].map(str::to_owned).to_vec()];
    rows.extend(groups.into_iter().map(|group| {
        let members = group.members.join(", ");
        vec![group.name, display::date(group.created), members]
    }));
    write_line(&display::table(&rows))
}
