//! `strongroom kms-key`: the keys that clients name when they encrypt objects (SSE-KMS). Nobody sees a key itself.

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::display;
use cli::output::json_text::{Labelled, write_done, write_json};
use client::RemoteMetadata;
use host::accounts::DEFAULT_TENANT;
use host::stdout::write_line;
use messages::AccountService;
use messages::named_keys::{
    NamedKeyChange, NamedKeyInfo, NamedKeyState, NewNamedKey, WAITING_DAYS,
};
use serde_json::json;
use types::encryption::{MAX_KEY_NAME, is_key_name};
use types::{BucketName, ObjectKey};

/// Most objects that are named without `--json`.
const MAX_NAMED: usize = 20;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Make a key
    Add {
        /// The name by which clients use it; it can be used only once
        #[arg(value_parser = key_name)]
        name: String,
        /// The label of the buckets that can use it, such as "level 2 compartments 3,5 released to 7"
        #[arg(long, value_name = "LABEL", default_value_t)]
        label: LabelArg,
    },
    /// List keys
    Ls,
    /// Refuse a key until it is enabled again: nobody can read or write objects that need it
    Disable {
        /// The name of the key
        #[arg(value_parser = key_name)]
        name: String,
    },
    /// Accept a disabled key again, or cancel its removal
    Enable {
        /// The name of the key
        #[arg(value_parser = key_name)]
        name: String,
    },
    /// Disable a key, and remove it for good after a waiting period: objects that need it can never be read again
    Rm {
        /// The name of the key
        #[arg(value_parser = key_name)]
        name: String,
        /// The waiting period, 7 to 30 days
        #[arg(long, value_name = "DAYS", default_value_t = *WAITING_DAYS.end())]
        days: u32,
        /// Only show which objects need the key
        #[arg(long)]
        dry_run: bool,
    },
}

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    cluster.ask(async |servers: &RemoteMetadata| act(servers, cluster.json, action).await)
}

async fn act(servers: &RemoteMetadata, json: bool, action: Action) -> Result<()> {
    let change = |name: &str, change| servers.change_named_key(name.to_owned(), change);
    match action {
        Action::Add { name, label } => {
            let new = NewNamedKey {
                name: name.clone(),
                tenant: DEFAULT_TENANT,
                label: label.resolve_at(servers).await?,
            };
            servers
                .add_named_key(new)
                .await
                .with_context(|| format!("making the key {name}"))?;
            let text = format!("added the key {name}");
            write_done(json, "added", &name, &text)
        }
        Action::Ls => show_all(json, list(servers).await?),
        Action::Disable { name } => {
            change(&name, NamedKeyChange::Disable)
                .await
                .with_context(|| format!("disabling the key {name}"))?;
            let text = format!("the key {name} is now disabled; gateways notice it within seconds");
            write_done(json, "disabled", &name, &text)
        }
        Action::Enable { name } => {
            change(&name, NamedKeyChange::Enable)
                .await
                .with_context(|| format!("enabling the key {name}"))?;
            let text = format!("the key {name} is now active");
            write_done(json, "enabled", &name, &text)
        }
        Action::Rm {
            name,
            dry_run: true,
            ..
        } => show_uses(servers, json, &name)
            .await
            .with_context(|| format!("looking for objects that need the key {name}")),
        Action::Rm { name, days, .. } => {
            if !WAITING_DAYS.contains(&days) {
                let (first, last) = (WAITING_DAYS.start(), WAITING_DAYS.end());
                bail!("--days is {days}; the waiting period must be {first} to {last} days");
            }
            change(&name, NamedKeyChange::Remove { days })
                .await
                .with_context(|| format!("removing the key {name}"))?;
            let text = format!(
                "the key {name} is disabled, and will be removed in {days} days; cancel that with \
                 `strongroom kms-key enable {name}`"
            );
            write_done(json, "removing", &name, &text)
        }
    }
}

pub async fn list(servers: &RemoteMetadata) -> Result<Labelled<Vec<NamedKeyInfo>>> {
    let report = servers.named_keys().await.context("listing the keys")?;
    let names = names_at(servers).await.context("listing the keys")?;
    Ok(Labelled { report, names })
}

fn show_all(json: bool, keys: Labelled<Vec<NamedKeyInfo>>) -> Result<()> {
    if json {
        return keys.write_json();
    }
    let heading = ["NAME", "STATE", "LABEL", "SINCE"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(keys.report.into_iter().map(|key| {
        vec![
            key.name,
            state_text(key.state),
            keys.names.text(&key.label),
            display::date(key.created),
        ]
    }));
    write_line(&display::table(&rows))
}

fn state_text(state: NamedKeyState) -> String {
    match state {
        NamedKeyState::Active => "active".to_owned(),
        NamedKeyState::Disabled => "disabled".to_owned(),
        NamedKeyState::PendingRemoval { due, .. } => format!("removed {}", display::date(due)),
        _ => "unknown".to_owned(),
    }
}

async fn show_uses(servers: &RemoteMetadata, json: bool, name: &str) -> Result<()> {
    let (mut objects, mut after) = (Vec::new(), None);
    loop {
        let found = servers.named_key_uses(name.to_owned(), after).await?;
        objects.extend(found.objects);
        after = found.next;
        if after.is_none() {
            break;
        }
    }
    if json {
        return write_json(&json!({ "would_remove": name, "unreadable": objects }));
    }
    write_line(&uses_text(name, &objects))
}

fn uses_text(name: &str, objects: &[(BucketName, ObjectKey)]) -> String {
    let mut lines = vec![match objects.len() {
        0 => format!("no object needs the key {name}"),
        1 => format!("1 object could never be read again without the key {name}:"),
        count => format!("{count} objects could never be read again without the key {name}:"),
    }];
    for (bucket, key) in objects.iter().take(MAX_NAMED) {
        lines.push(format!(
            "  {bucket}/{}",
            types::wording::printable(key.as_str())
        ));
    }
    if objects.len() > MAX_NAMED {
        let more = objects.len() - MAX_NAMED;
        lines.push(format!("  and {more} more: --json names all"));
    }
    lines.push("unfinished uploads were not checked; nothing was changed".to_owned());
    lines.join("\n")
}

fn key_name(text: &str) -> Result<String, String> {
    match is_key_name(text) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "a key's name has 1 to {MAX_KEY_NAME} letters, digits, _, . and -"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The objects are counted, and some are named.
    #[test]
    fn objects_that_need_a_key_are_named() {
        let bucket: BucketName = "corpus".to_owned().try_into().unwrap();
        let object = |number: usize| (bucket.clone(), format!("o{number}").try_into().unwrap());
        let objects: Vec<_> = (0..MAX_NAMED + 2).map(object).collect();
        assert!(uses_text("k", &[]).starts_with("no object needs the key k\n"));
        let one = uses_text("k", &objects[..1]);
        assert!(one.starts_with("1 object ") && one.contains("\n  corpus/o0\n"));
        let all = uses_text("k", &objects);
        assert!(all.starts_with("22 objects ") && all.contains("and 2 more"));
    }
}
