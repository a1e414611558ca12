//! `strongroom key`: access keys, which act for users. Only the command that makes a key prints its secret.

use super::approval;
use super::{write_done, write_json, write_line};
use crate::command::client::admin_client::{AdminClient, percent_encode};
use crate::command::client::cluster::Cluster;
use crate::command::client::label_names::{LabelArg, names_of, shown_names};
use crate::command::output::display;
use crate::command::output::json_text::write_json_with_names;
use crate::dev::root_user;
use anyhow::{Context, Result, bail};
use clap::Subcommand;
use client::RemoteMetadata;
use gateway::IssuedKey;
use serde_json::json;
use types::wire::AdminService;
use types::wire::accounts::{AccessKeyInfo, AccessKeyState, is_access_key_id, is_user_name};
use types::{Label, NodeId};

#[derive(clap::Args)]
pub(crate) struct Options {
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
        learnt_by: Option<NodeId>,
    },
    /// Replace a key by a new one for the same user and label, and print the new secret
    Rotate {
        /// The old key
        #[arg(value_parser = key_id, required_unless_present = "learnt_by")]
        id: Option<String>,
        /// Replace all active keys whose secrets this gateway knows, after it was captured and removed
        #[arg(long, value_name = "SERVER", conflicts_with = "id")]
        learnt_by: Option<NodeId>,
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

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    let action = match action {
        AnyAction::Keys(action) => action,
        AnyAction::Approvals(action) => return approval::run(&cluster, action),
    };
    let api = cluster.api()?;
    match action {
        Action::Add { user, label } => {
            let label = label.resolve(|| names_of(&api))?;
            let made = make(&api, &user, &label);
            let made = made.with_context(|| format!("making an access key for user {user}"))?;
            print_key(&api, &cluster, &made)
        }
        Action::Ls { user, learnt_by } => {
            list(&api, &cluster, user, learnt_by).context("listing the access keys")
        }
        Action::Rotate {
            id: Some(id),
            keep_old,
            ..
        } => rotate(&api, &cluster, &id, keep_old),
        Action::Rotate {
            learnt_by,
            keep_old,
            ..
        } => {
            let gateway = learnt_by.context("an id or a gateway is required")?;
            rotate_learnt(&api, &cluster, gateway, keep_old)
        }
        Action::Disable { id } => set(&api, &cluster, &id, AccessKeyState::Disabled)
            .with_context(|| format!("disabling access key {id}")),
        Action::Enable { id } => set(&api, &cluster, &id, AccessKeyState::Active)
            .with_context(|| format!("enabling access key {id}")),
        Action::Rm { id, dry_run } => remove(&api, &cluster, &id, dry_run)
            .with_context(|| format!("removing access key {id}")),
    }
}

fn make(api: &AdminClient, user: &str, label: &Label) -> Result<IssuedKey> {
    api.post("/keys", &json!({ "user": user, "label": label }))
}

/// Prints a new key in the format of the AWS credentials file.
fn print_key(api: &AdminClient, cluster: &Cluster, made: &IssuedKey) -> Result<()> {
    if cluster.json {
        return write_json_with_names(made, &shown_names(api));
    }
    let IssuedKey { key, secret } = made;
    let ini = zeroize::Zeroizing::new(root_user::to_ini(&key.user, &key.id, secret));
    write_line(ini.trim_end())?;
    eprintln!("strongroom: store the secret now; it is not shown again");
    Ok(())
}

fn list(
    api: &AdminClient,
    cluster: &Cluster,
    user: Option<String>,
    learnt_by: Option<NodeId>,
) -> Result<()> {
    let keys: Vec<AccessKeyInfo> = match (user, learnt_by) {
        (_, Some(gateway)) => keys_learnt_by(cluster, gateway)?,
        (Some(user), None) => api.get(&format!("/keys?user={}", percent_encode(&user)))?,
        (None, None) => api.get("/keys")?,
    };
    let names = shown_names(api);
    if cluster.json {
        return write_json_with_names(&keys, &names);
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
fn rotate(api: &AdminClient, cluster: &Cluster, id: &str, keep_old: bool) -> Result<()> {
    let rotating = || format!("rotating access key {id}");
    let old = find(api, id).with_context(rotating)?;
    let made = make(api, &old.user, &old.label).with_context(rotating)?;
    print_key(api, cluster, &made)?;
    if keep_old {
        return Ok(());
    }
    api.delete(&format!("/keys/{id}")).with_context(|| {
        let new = &made.key.id;
        format!("{new} was made, but {id} was not removed; remove it with `strongroom key rm {id}`")
    })
}

/// The keys whose secrets a gateway knows.
fn keys_learnt_by(cluster: &Cluster, gateway: NodeId) -> Result<Vec<AccessKeyInfo>> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let learnt = AdminService::learnt_keys(servers, gateway).await;
        learnt.with_context(|| format!("asking for the access keys that {gateway} knows"))
    })
}

/// Replaces every active key that a gateway knows. Prints all new keys before it removes the first old one.
fn rotate_learnt(
    api: &AdminClient,
    cluster: &Cluster,
    gateway: NodeId,
    keep_old: bool,
) -> Result<()> {
    let mut old = keys_learnt_by(cluster, gateway)?;
    old.retain(|key| key.state == AccessKeyState::Active);
    let mut made = Vec::new();
    let mut failed = None;
    let all = old.len();
    // A key that two operators have not approved yet does not keep the others from being replaced.
    old.retain(|key| match make(api, &key.user, &key.label) {
        Ok(new) => {
            made.push(new);
            true
        }
        Err(error) => {
            failed.get_or_insert(error.context(format!("replacing access key {}", key.id)));
            false
        }
    });
    if cluster.json {
        write_json_with_names(&made, &shown_names(api))?;
    } else {
        for (old, IssuedKey { key, secret }) in old.iter().zip(&made) {
            let ini = zeroize::Zeroizing::new(root_user::to_ini(&key.user, &key.id, secret));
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
            api.delete(&format!("/keys/{id}")).with_context(|| {
                format!(
                    "{id} was replaced, but not removed; remove it with `strongroom key rm {id}`"
                )
            })?;
        }
    }
    failed.map_or(Ok(()), Err)
}

fn set(api: &AdminClient, cluster: &Cluster, id: &str, to: AccessKeyState) -> Result<()> {
    api.put(&format!("/keys/{id}/state"), &to)?;
    if cluster.json {
        return write_json(&json!({ "id": id, "state": to }));
    }
    write_line(&format!("access key {id} is now {}", state_text(to)))
}

fn remove(api: &AdminClient, cluster: &Cluster, id: &str, dry_run: bool) -> Result<()> {
    if dry_run {
        let AccessKeyInfo { user, .. } = find(api, id)?;
        if cluster.json {
            return write_json(&json!({ "would_remove": id, "user": user }));
        }
        return write_line(&format!(
            "would remove access key {id} of user {user}; nothing was changed"
        ));
    }
    api.delete(&format!("/keys/{id}"))?;
    let text = format!("removed access key {id}");
    write_done(cluster.json, "removed", id, &text)
}

fn find(api: &AdminClient, id: &str) -> Result<AccessKeyInfo> {
    let keys: Vec<AccessKeyInfo> = api.get("/keys")?;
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

/// Parses the name of a user.
pub(super) fn user_name(text: &str) -> Result<String, String> {
    if is_user_name(text) {
        Ok(text.to_owned())
    } else {
        Err("a user's name has 1 to 64 letters, digits and +=,.@_-".to_owned())
    }
}

fn key_id(text: &str) -> Result<String, String> {
    if is_access_key_id(text) {
        Ok(text.to_owned())
    } else {
        Err("an access key's id has letters, digits, _ and -".to_owned())
    }
}
