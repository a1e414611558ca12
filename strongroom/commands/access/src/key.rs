//! `strongroom key`: access keys, which act for users. Only the command that makes a key prints its secret.

use super::approval;
use super::user::user_name;
use anyhow::{Context, Result, bail};
use clap::Subcommand;
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::client::server_names::{Among, ServerArg};
use cli::output::display;
use cli::output::json_text::{Labelled, write_done, write_json, write_json_with_names};
use client::RemoteMetadata;
use gateway::IssuedKey;
use host::accounts::to_ini;
use host::stdout::write_line;
use messages::accounts::{
    AccessKeyInfo, AccessKeyState, Credential, NewAccessKey, Selection, is_access_key_id,
};
use messages::admin::ServerRole;
use messages::{AccountService, AdminService};
use serde_json::json;
use types::{Label, LabelCatalogue, NodeId};

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: AnyAction,
}

#[derive(Subcommand)]
enum AnyAction {
    #[command(flatten)]
    Keys(Action),
    #[command(flatten)]
    Approvals(approval::Action),
}

#[derive(Subcommand)]
enum Action {
    /// Make an access key for a user, and print its secret, which is never shown again
    Add {
        /// The user who gets the key
        #[arg(value_parser = user_name)]
        user: String,
        /// The label of the key, such as "level 2 compartments 3,5 released to 7"
        #[arg(long, value_name = "LABEL", default_value_t)]
        label: LabelArg,
    },
    /// List access keys
    Ls {
        /// Only those of this user
        #[arg(value_parser = user_name)]
        user: Option<String>,
        /// Only those whose secrets this gateway knows
        #[arg(long, value_name = "SERVER", conflicts_with = "user")]
        learnt_by: Option<ServerArg>,
    },
    /// Replace a key by a new one for the same user and label, and print the new secret
    Rotate {
        /// The old key
        #[arg(value_parser = key_id, required_unless_present = "learnt_by")]
        id: Option<String>,
        /// Replace all active keys whose secrets this gateway knows, after it was captured and removed
        #[arg(long, value_name = "SERVER", conflicts_with = "id")]
        learnt_by: Option<ServerArg>,
        /// Keep the old key, until you remove it with `strongroom key rm`
        #[arg(long)]
        keep_old: bool,
    },
    /// Refuse a key until it is enabled again
    Disable {
        /// The id of the key
        #[arg(value_parser = key_id)]
        id: String,
    },
    /// Accept a disabled key again
    Enable {
        /// The id of the key
        #[arg(value_parser = key_id)]
        id: String,
    },
    /// Remove a key for good
    Rm {
        /// The id of the key
        #[arg(value_parser = key_id)]
        id: String,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
}

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    match action {
        AnyAction::Approvals(action) => approval::run(&cluster, action),
        AnyAction::Keys(action) => {
            let gateway = match &action {
                Action::Ls { learnt_by, .. } | Action::Rotate { learnt_by, .. } => {
                    learnt_by.as_ref()
                }
                _ => None,
            };
            let among = Among::EverInRole(ServerRole::Gateway);
            let gateway = gateway
                .map(|one| one.resolve(&cluster, among))
                .transpose()?;
            cluster.ask(async |servers: &RemoteMetadata| {
                act(servers, cluster.json, action, gateway).await
            })
        }
    }
}

/// `learnt_by` is the gateway that the action names.
async fn act(
    servers: &RemoteMetadata,
    json: bool,
    action: Action,
    learnt_by: Option<NodeId>,
) -> Result<()> {
    // Before a key is made: nothing may fail between that and printing its secret.
    let names = &names_at(servers).await?;
    match action {
        Action::Add { user, label } => {
            let made = make(servers, &user, &label.resolve(names)?).await;
            let made = made.with_context(|| format!("making an access key for user {user}"))?;
            print_key(json, names, &made)
        }
        Action::Ls { user, .. } => {
            let keys = match learnt_by {
                Some(gateway) => keys_learnt_by(servers, gateway).await?,
                None => keys_of(servers, user).await?,
            };
            show_all(json, names, keys)
        }
        Action::Rotate {
            id: Some(id),
            keep_old,
            ..
        } => rotate(servers, json, names, &id, keep_old).await,
        Action::Rotate { keep_old, .. } => {
            let gateway = learnt_by.context("name an access key, or a gateway with --learnt-by")?;
            rotate_learnt(servers, json, names, gateway, keep_old).await
        }
        Action::Disable { id } => set(servers, json, &id, AccessKeyState::Disabled)
            .await
            .with_context(|| format!("disabling access key {id}")),
        Action::Enable { id } => set(servers, json, &id, AccessKeyState::Active)
            .await
            .with_context(|| format!("enabling access key {id}")),
        Action::Rm { id, dry_run } => remove(servers, json, &id, dry_run)
            .await
            .with_context(|| format!("removing access key {id}")),
    }
}

async fn make(servers: &RemoteMetadata, user: &str, label: &Label) -> Result<IssuedKey> {
    let new = NewAccessKey {
        user: user.to_owned(),
        label: label.clone(),
        given: None,
    };
    let Credential { key, secret, .. } = servers.add_key(new).await?;
    Ok(IssuedKey { key, secret })
}

/// Prints a new key in the format of the AWS credentials file.
fn print_key(json: bool, names: &LabelCatalogue, made: &IssuedKey) -> Result<()> {
    if json {
        return write_json_with_names(made, names);
    }
    let IssuedKey { key, secret } = made;
    let ini = zeroize::Zeroizing::new(to_ini(&key.user, &key.id, secret));
    write_line(ini.trim_end())?;
    eprintln!("strongroom: store the secret now; it is not shown again");
    Ok(())
}

pub async fn list(servers: &RemoteMetadata) -> Result<Labelled<Vec<AccessKeyInfo>>> {
    let names = names_at(servers).await?;
    let report = keys_of(servers, None).await?;
    Ok(Labelled { report, names })
}

async fn keys_of(servers: &RemoteMetadata, user: Option<String>) -> Result<Vec<AccessKeyInfo>> {
    let keys = servers.keys(user, None).await;
    keys.context("listing the access keys")
}

fn show_all(json: bool, names: &LabelCatalogue, keys: Vec<AccessKeyInfo>) -> Result<()> {
    if json {
        return write_json_with_names(&keys, names);
    }
    let heading = ["ID", "USER", "STATE", "LABEL", "SINCE"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(keys.into_iter().map(|key| {
        vec![
            key.id,
            key.user,
            state_text(key.state).to_owned(),
            names.text(&key.label),
            display::date(key.created),
        ]
    }));
    write_line(&display::table(&rows))
}

/// Prints the new key before it removes the old one: the secret cannot be shown later.
async fn rotate(
    servers: &RemoteMetadata,
    json: bool,
    names: &LabelCatalogue,
    id: &str,
    keep_old: bool,
) -> Result<()> {
    let rotating = || format!("rotating access key {id}");
    let old = find(servers, id).await.with_context(rotating)?;
    let made = make(servers, &old.user, &old.label).await;
    let made = made.with_context(rotating)?;
    print_key(json, names, &made)?;
    if keep_old {
        return Ok(());
    }
    servers.remove_key(old.id).await.with_context(|| {
        let new = &made.key.id;
        format!("{new} was made, but {id} was not removed; remove it with `strongroom key rm {id}`")
    })
}

/// The keys whose secrets a gateway knows.
async fn keys_learnt_by(servers: &RemoteMetadata, gateway: NodeId) -> Result<Vec<AccessKeyInfo>> {
    let learnt = servers.learnt_keys(gateway).await;
    learnt.with_context(|| format!("asking for the access keys that {gateway} knows"))
}

/// Replaces every active key that a gateway knows. Prints all new keys before it removes the first old one.
async fn rotate_learnt(
    servers: &RemoteMetadata,
    json: bool,
    names: &LabelCatalogue,
    gateway: NodeId,
    keep_old: bool,
) -> Result<()> {
    let mut learnt = keys_learnt_by(servers, gateway).await?;
    learnt.retain(|key| key.state == AccessKeyState::Active);
    let (mut old, mut made, mut failed) = (Vec::new(), Vec::new(), None);
    let all = learnt.len();
    // A key that two operators have not approved yet does not keep the others from being replaced.
    for key in learnt {
        match make(servers, &key.user, &key.label).await {
            Ok(new) => {
                old.push(key);
                made.push(new);
            }
            Err(error) => {
                failed.get_or_insert(error.context(format!("replacing access key {}", key.id)));
            }
        }
    }
    if json {
        write_json_with_names(&made, names)?;
    } else {
        for (old, IssuedKey { key, secret }) in old.iter().zip(&made) {
            let ini = zeroize::Zeroizing::new(to_ini(&key.user, &key.id, secret));
            write_line(&format!("# instead of {}\n{}", old.id, ini.trim_end()))?;
        }
        let replaced = made.len();
        eprintln!(
            "strongroom: replaced {replaced} of {all} access keys that {gateway} knew; store the secrets now, they are not \
             shown again"
        );
    }
    if !keep_old {
        for old in &old {
            let id = &old.id;
            servers.remove_key(id.clone()).await.with_context(|| {
                format!(
                    "{id} was replaced, but not removed; remove it with `strongroom key rm {id}`"
                )
            })?;
        }
    }
    failed.map_or(Ok(()), Err)
}

async fn set(servers: &RemoteMetadata, json: bool, id: &str, to: AccessKeyState) -> Result<()> {
    servers.set_key_state(id.to_owned(), to).await?;
    if json {
        return write_json(&json!({ "id": id, "state": to }));
    }
    write_line(&format!("access key {id} is now {}", state_text(to)))
}

async fn remove(servers: &RemoteMetadata, json: bool, id: &str, dry_run: bool) -> Result<()> {
    if dry_run {
        let AccessKeyInfo { user, .. } = find(servers, id).await?;
        if json {
            return write_json(&json!({ "would_remove": id, "user": user }));
        }
        return write_line(&format!(
            "would remove access key {id} of user {user}; nothing was changed"
        ));
    }
    servers.remove_key(id.to_owned()).await?;
    let text = format!("removed access key {id}");
    write_done(json, "removed", id, &text)
}

async fn find(servers: &RemoteMetadata, id: &str) -> Result<AccessKeyInfo> {
    let keys = servers.keys(None, Some(Selection::named(id))).await?;
    match keys.into_iter().find(|key| key.id == id) {
        Some(key) => Ok(key),
        None => bail!("there is no access key of that id; list them with `strongroom key ls`"),
    }
}

fn state_text(state: AccessKeyState) -> &'static str {
    match state {
        AccessKeyState::Active => "active",
        AccessKeyState::Disabled => "disabled",
        _ => "unknown",
    }
}

fn key_id(text: &str) -> Result<String, String> {
    if is_access_key_id(text) {
        Ok(text.to_owned())
    } else {
        Err("an access key's id has letters, digits, _ and -".to_owned())
    }
}
