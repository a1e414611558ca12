//! `strongroom user`: users, who own buckets.

pub mod group;
mod import;
mod policy;

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use cli::client::cluster::Cluster;
use cli::output::display;
use cli::output::json_text::{write_done, write_json};
use client::RemoteMetadata;
use host::accounts::DEFAULT_TENANT;
use host::stdout::write_line;
use messages::AccountService;
use messages::accounts::{User, is_user_name};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Options {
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
    /// Add the users, groups and policies of a MinIO, as far as they translate; no access key comes along
    Import {
        /// The unpacked file of `mc admin cluster iam export`
        folder: PathBuf,
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
    },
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

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    let json = cluster.json;
    cluster.ask(async |servers: &RemoteMetadata| match action {
        Action::Add { name } => add(servers, json, &name)
            .await
            .with_context(|| format!("adding user {name}")),
        Action::Ls => show_all(json, list(servers).await?),
        Action::Policy(action) => policy::run(servers, json, action).await,
        Action::Group(action) => group::run(servers, json, action).await,
        Action::Import { folder, dry_run } => import::run(servers, json, &folder, dry_run)
            .await
            .with_context(|| format!("importing the users in {}", folder.display())),
        Action::Rm { name, dry_run } => {
            let removed = match dry_run {
                true => check(servers, json, &name).await,
                false => remove(servers, json, &name).await,
            };
            removed.with_context(|| format!("removing user {name}"))
        }
    })
}

pub(crate) fn user_name(text: &str) -> Result<String, String> {
    match is_user_name(text) {
        true => Ok(text.to_owned()),
        false => Err("a user's name has 1 to 64 letters, digits and +=,.@_-".to_owned()),
    }
}

async fn add(servers: &RemoteMetadata, json: bool, name: &str) -> Result<()> {
    let user = servers.add_user(name.to_owned(), DEFAULT_TENANT).await?;
    if json {
        return write_json(&user);
    }
    write_line(&format!(
        "added user {name}, id {}; make an access key with `strongroom key add {name}`",
        user.id
    ))
}

pub async fn list(servers: &RemoteMetadata) -> Result<Vec<User>> {
    servers.users(None).await.context("listing the users")
}

fn show_all(json: bool, users: Vec<User>) -> Result<()> {
    if json {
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

async fn remove(servers: &RemoteMetadata, json: bool, name: &str) -> Result<()> {
    servers.remove_user(name.to_owned()).await?;
    let text = format!("removed user {name}");
    write_done(json, "removed", name, &text)
}

/// Checks whether the user could be removed. Buckets are not checked.
async fn check(servers: &RemoteMetadata, json: bool, name: &str) -> Result<()> {
    let keys = servers.keys(Some(name.to_owned()), None).await?;
    if !keys.is_empty() {
        let ids: Vec<String> = keys.into_iter().map(|key| key.id).collect();
        bail!(
            "the user has access keys; remove them first with `strongroom key rm`: {}",
            ids.join(", ")
        );
    }
    let text =
        format!("would remove user {name}, unless the user owns buckets; nothing was changed");
    write_done(json, "would_remove", name, &text)
}
