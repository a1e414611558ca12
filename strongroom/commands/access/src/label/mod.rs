//! `strongroom label`: the names of labels, such as `SECRET//CRYPTO REL DEU`.

pub(crate) mod file;

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::display::table;
use cli::output::json_text::{write_json, write_json_with_names};
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::LabelNames;
use messages::labels::{GuardedChange, LabelLoad};
use serde_json::json;
use std::path::{Path, PathBuf};
use types::label_catalogue::{LabelEntry, LabelKind};
use types::{Label, LabelCatalogue};

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Replace all names by those in a file: TOML, or a table as spreadsheets save it (CSV)
    Load {
        /// The file; `examples/labels/` has some
        file: PathBuf,
        /// Only show what would change, and what needs a second operator
        #[arg(long)]
        dry_run: bool,
    },
    /// List the names of levels, compartments and nations
    Ls,
    /// Show what a label means, in names and in numbers
    Show {
        /// The label, such as "SECRET//CRYPTO REL DEU" or "level 2 compartments 3 released to 7"
        #[arg(value_name = "LABEL")]
        label: LabelArg,
    },
}

/// Runs the command.
pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    match action {
        Action::Load { file, dry_run } => {
            let new = file::read(&file)?;
            cluster.ask(async |servers: &RemoteMetadata| {
                load(servers, cluster.json, &file, &new, dry_run).await
            })
        }
        Action::Ls => {
            let names = cluster.ask(names_at)?;
            let entries: Vec<&LabelEntry> = names.entries().collect();
            match (cluster.json, entries.is_empty()) {
                (true, _) => write_json(&entries),
                (false, true) => {
                    write_line("labels have no names yet; load some: strongroom label load FILE")
                }
                (false, false) => write_line(&entry_table(&entries)),
            }
        }
        Action::Show { label } => {
            let names = cluster.ask(names_at)?;
            let label = label.resolve(&names)?;
            let entries = entries_of(&names, &label);
            if cluster.json {
                let shown = json!({ "label": label, "entries": entries });
                return write_json_with_names(&shown, &names);
            }
            let mut lines = vec![names.text(&label)];
            if lines[0] != label.to_string() {
                lines.push(label.to_string());
            }
            if !entries.is_empty() {
                lines.push(String::new());
                lines.push(entry_table(&entries));
            }
            write_line(&lines.join("\n"))
        }
    }
}

/// The entries that a label names.
fn entries_of<'n>(names: &'n LabelCatalogue, label: &Label) -> Vec<&'n LabelEntry> {
    let of = |kind, ids: Vec<u32>| ids.into_iter().filter_map(move |id| names.entry(kind, id));
    let mut entries: Vec<_> = of(LabelKind::Level, vec![label.level.into()]).collect();
    let compartments = label.compartments.iter().copied().collect();
    entries.extend(of(LabelKind::Compartment, compartments));
    let nations = label.releasability.iter().copied().collect();
    entries.extend(of(LabelKind::Nation, nations));
    entries
}

fn entry_table(entries: &[&LabelEntry]) -> String {
    let heading = ["KIND", "NUMBER", "NAME", "ABBREVIATION", "COLOUR"].map(str::to_owned);
    let mut rows = vec![heading.to_vec()];
    rows.extend(entries.iter().map(|entry| {
        vec![
            entry.kind.to_string(),
            entry.number.to_string(),
            entry.name.clone(),
            entry.abbreviation.clone().unwrap_or_default(),
            entry.colour.clone().unwrap_or_default(),
        ]
    }));
    table(&rows)
}

async fn load(
    servers: &RemoteMetadata,
    json: bool,
    path: &Path,
    new: &LabelCatalogue,
    dry_run: bool,
) -> Result<()> {
    let entries: Vec<LabelEntry> = new.entries().cloned().collect();
    let present = names_at(servers).await?;
    let guarded = servers.review_labels(entries.clone()).await;
    let guarded = guarded.context("comparing the names")?;
    let changes = changes(&present, new);
    let loaded = match dry_run || changes.is_empty() {
        true => None,
        false => Some(
            servers
                .load_labels(entries)
                .await
                .context("loading the names")?,
        ),
    };
    if json {
        return write_json(&json!({
            "changes": changes,
            "two_operators": guarded,
            "loaded": loaded == Some(LabelLoad::Loaded),
            "waiting": matches!(loaded, Some(LabelLoad::Waiting { .. })),
        }));
    }
    let mut lines = changes;
    lines.extend(guarded.iter().map(|change| guarded_text(change, &present)));
    lines.push(match (loaded, guarded.is_empty()) {
        (None, _) if lines.is_empty() => "these names are already loaded".to_owned(),
        (None, true) => "nothing was changed; one operator can load these names".to_owned(),
        (None, false) => "nothing was changed; two operators have to load these names".to_owned(),
        (Some(LabelLoad::Loaded), _) => "the names are loaded".to_owned(),
        (Some(LabelLoad::Waiting { .. }), _) => format!(
            "nothing was changed yet; another operator runs the same with the same names within a day: strongroom \
             label load {}",
            path.display()
        ),
    });
    write_line(&lines.join("\n"))
}

/// A line for each entry that differs.
fn changes(present: &LabelCatalogue, new: &LabelCatalogue) -> Vec<String> {
    let known =
        |names: &LabelCatalogue, entry: &LabelEntry| names.entry(entry.kind, entry.number).cloned();
    let removed = present.entries().filter(|old| known(new, old).is_none());
    let mut lines: Vec<String> = removed
        .map(|old| format!("- {}", entry_text(old)))
        .collect();
    for entry in new.entries() {
        match known(present, entry) {
            None => lines.push(format!("+ {}", entry_text(entry))),
            Some(old) if old != *entry => {
                lines.push(format!(
                    "~ {} (was {})",
                    entry_text(entry),
                    entry_text(&old)
                ));
            }
            Some(_) => {}
        }
    }
    lines
}

/// `level 2: SECRET, S, #c8102e`.
fn entry_text(entry: &LabelEntry) -> String {
    let more = [&entry.abbreviation, &entry.colour].into_iter().flatten();
    let more: String = more.map(|text| format!(", {text}")).collect();
    format!("{} {}: {}{more}", entry.kind, entry.number, entry.name)
}

fn guarded_text(change: &GuardedChange, present: &LabelCatalogue) -> String {
    let GuardedChange { kind, number, name } = change;
    let named = present
        .entry(*kind, *number)
        .map(|entry| format!(" ({})", entry.name));
    let named = named.unwrap_or_default();
    match name {
        Some(name) => format!(
            "! {} means {kind} {number}, which is in use, and would mean another one: this needs two operators",
            name.to_uppercase()
        ),
        None => format!(
            "! {kind} {number}{named} is in use and would lose its name: this needs two operators"
        ),
    }
}

#[cfg(test)]
mod tests;
