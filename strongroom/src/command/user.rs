//! `strongroom user`: users, who own buckets.

mod group;
mod policy;

use super::key::user_name;
use super::{write_done, write_json, write_line};
use crate::command::client::admin_client::{AdminClient, percent_encode};
use crate::command::client::cluster::Cluster;
use crate::command::output::display;
use anyhow::{Context, Result, bail};
use clap::Subcommand;
use serde_json::json;
use types::wire::accounts::{AccessKeyInfo, User};

#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Add a user, who has no access key yet
    Add {
        /// 1 to 64 letters, digits and +=,.@_-
        #[arg(value_parser = user_name)]
        name: String,
    },
    /// List all users
    Ls,
    /// Policies of users and groups, in AWS's policy language
    #[command(subcommand)]
    Policy(policy::Action),
    /// Groups of users, who share policies
    #[command(subcommand)]
    Group(group::Action),
    /// Remove a user, who must have no access keys and own no buckets
    Rm {
        /// The name
        #[arg(value_parser = user_name)]
        name: String,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    let api = cluster.api()?;
    match action {
        Action::Add { name } => {
            add(&api, &cluster, &name).with_context(|| format!("adding user {name}"))
        }
        Action::Ls => list(&api, &cluster).context("listing the users"),
        Action::Policy(action) => policy::run(&api, &cluster, action),
        Action::Group(action) => group::run(&api, &cluster, action),
        Action::Rm { name, dry_run } => {
            let removed = if dry_run {
                check(&api, &cluster, &name)
            } else {
                remove(&api, &cluster, &name)
            };
            removed.with_context(|| format!("removing user {name}"))
        }
    }
}

fn add(api: &AdminClient, cluster: &Cluster, name: &str) -> Result<()> {
    let user: User = api.post("/users", &json!({ "name": name }))?;
    if cluster.json {
        return write_json(&user);
    }
    write_line(&format!(
        "added user {name}, id {}; make an access key with `strongroom key add {name}`",
        user.id
    ))
}

fn list(api: &AdminClient, cluster: &Cluster) -> Result<()> {
    let users: Vec<User> = api.get("/users")?;
    if cluster.json {
        return write_json(&users);
    }
    let mut rows = vec![["NAME", "SINCE", "ID"].map(str::to_owned).to_vec()];
    rows.extend(
        users
            .into_iter()
            .map(|user| vec![user.name, display::date(user.created), user.id]),
    );
    write_line(&display::table(&rows))
}

fn remove(api: &AdminClient, cluster: &Cluster, name: &str) -> Result<()> {
    api.delete(&format!("/users/{}", percent_encode(name)))?;
    let text = format!("removed user {name}");
    write_done(cluster.json, "removed", name, &text)
}

/// Checks whether the user could be removed. Buckets are not checked.
fn check(api: &AdminClient, cluster: &Cluster, name: &str) -> Result<()> {
    let keys: Vec<AccessKeyInfo> = api.get(&format!("/keys?user={}", percent_encode(name)))?;
    if !keys.is_empty() {
        let ids: Vec<String> = keys.into_iter().map(|key| key.id).collect();
        bail!(
            "the user has access keys; remove them first with `strongroom key rm`: {}",
            ids.join(", ")
        );
    }
    let text =
        format!("would remove user {name}, unless the user owns buckets; nothing was changed");
    write_done(cluster.json, "would_remove", name, &text)
}
