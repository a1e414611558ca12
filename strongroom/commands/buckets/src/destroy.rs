//! `strongroom destroy`: destroys what was deleted, for good. Two operators run the same command.

mod copies;
mod list;
pub mod list_file;
mod plans;
mod receipt;
pub mod records;
mod targets;
mod versions;

use crate::whereabouts::equals_of;
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::display::{date, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::duration::{exact_duration, parse_duration, readable_duration};
use host::stdout::write_line;
use messages::destruction::{Destruction, DestructionRequest, DestructionStage, DestructionTarget};
use messages::metadata::MetadataError;
use messages::records::TargetOutcome;
use messages::{Destructions, Recovery};
use plans::DeletionPlans;
use serde_json::json;
use std::path::PathBuf;
use targets::Selection;
use types::NodeId;
use versions::ChosenVersions;

pub use targets::begin_command;

const NO_RESTORE: &str = "afterwards no restore brings back anything that was deleted before the destruction \
    began, whatever reclaim_after_seconds says: earlier backups do not open with the new keys";
const MENTIONS_STAY: &str =
    "what other objects say about a record stays, such as its line in an imported SHA256SUMS";

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Destroy everything that is deleted when the waiting time ends; two operators run the same
    ///
    /// Deleted objects, buckets and data set versions are then out of reach even for somebody who has all disks, logs and
    /// backups from before. Earlier backups of the metadata no longer open; a new one is written first. What you name here
    /// is deleted when the waiting time ends.
    Begin {
        /// The reason, for the other operator and for the receipt
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// The waiting time in days, hours or minutes, such as 3d, 36h or 90m; at most 30 days
        #[arg(long, value_name = "TIME", default_value = "1d", value_parser = parse_duration)]
        after: u64,
        #[command(flatten)]
        selection: Box<Selection>,
        /// Only show what would be deleted first, what is locked, and where copies stay
        #[arg(long)]
        dry_run: bool,
    },
    /// Show all destructions, and how far they are
    Status,
    /// Cancel a destruction during its waiting time
    Cancel {
        /// Its number
        number: u64,
    },
    /// Print the signed receipt of a destruction that is done
    Receipt {
        /// Its number
        number: u64,
    },
    /// Verify a receipt, without a connection to the cluster
    Verify {
        /// The receipt
        receipt: PathBuf,
        /// The certificate of the cluster's authority, `ca.pem`
        #[arg(long, value_name = "FILE")]
        ca: PathBuf,
    },
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    if matches!(options.action, Action::Begin { .. }) {
        announce_new_key(cluster)?;
    }
    match options.action {
        Action::Begin {
            reason,
            after,
            selection,
            dry_run,
        } if selection.is_list() => {
            begin_list(cluster, (!dry_run).then_some(&reason), after, &selection)
        }
        Action::Begin {
            after,
            selection,
            dry_run: true,
            ..
        } => show_plan(cluster, after, &selection),
        Action::Begin {
            reason,
            after,
            selection,
            ..
        } => begin(cluster, &reason, after, &selection),
        Action::Status => {
            let all = all(cluster)?;
            match cluster.json {
                true => write_json(&all),
                false if all.is_empty() => write_line("there are no destructions"),
                false => write_line(&table(&rows(&all))),
            }
        }
        Action::Cancel { number } => {
            cluster.ask(async |servers: &RemoteMetadata| {
                let cancelled = servers.cancel_destruction(number).await;
                cancelled.with_context(|| format!("cancelling destruction {number}"))
            })?;
            match cluster.json {
                true => write_json(&json!({ "number": number })),
                false => write_line(&format!("destruction {number} is cancelled")),
            }
        }
        Action::Receipt { number } => {
            let receipt = cluster.ask(async |servers: &RemoteMetadata| {
                let receipt = servers.destruction_receipt(number).await;
                receipt.with_context(|| format!("asking for the receipt of destruction {number}"))
            })?;
            host::stdout::write_exact(receipt.trim_end())
        }
        Action::Verify { receipt, ca } => receipt::verify(&receipt, &ca, cluster.json),
    }
}

/// A destruction does not end by itself if the cluster has a recovery key.
fn announce_new_key(cluster: &Cluster) -> Result<()> {
    let key =
        cluster.ask(
            async |servers: &RemoteMetadata| match servers.recovery_status().await {
                Err(MetadataError::NoSuchCall) => Ok(None),
                status => Ok(status
                    .context("asking for the recovery key")?
                    .keys
                    .recovery_key),
            },
        )?;
    if let Some(key) = key {
        eprintln!(
            "strongroom: before it ends, a destruction waits for a new recovery key, because key {key} opens what is \
             destroyed. When `strongroom destroy status` asks for it, run: strongroom recovery new-key"
        );
    }
    Ok(())
}

fn all(cluster: &Cluster) -> Result<Vec<Destruction>> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let all = servers.destructions().await;
        all.context("asking for the destructions")
    })
}

/// Counts what goes first, and warns of what stays.
fn plans(
    cluster: &Cluster,
    after_ms: u64,
    targets: &[DestructionTarget],
    chosen: &ChosenVersions,
) -> Result<DeletionPlans> {
    let plans = plans::count(cluster, &chosen.with_copies(targets), after_ms)?;
    for warning in plans.warnings(targets) {
        eprintln!("strongroom: {warning}");
    }
    Ok(plans)
}

fn show_plan(cluster: &Cluster, after_ms: u64, selection: &Selection) -> Result<()> {
    let (targets, chosen) = selection.find(cluster)?;
    let plans = plans(cluster, after_ms, &targets, &chosen)?;
    let copies = copies::find(cluster, &chosen.with_copies(&targets))?;
    if targets.iter().any(DestructionTarget::is_record) {
        let known = chosen.with_copies(&targets);
        let equals =
            async |servers: &RemoteMetadata| equals_of(servers, &targets, &known, None).await;
        for equal in cluster.ask(equals)? {
            let version = equal.versions()[0];
            eprintln!(
                "strongroom: {equal} has the same bytes in its version {version}. Unless you name it too, it stays, and the receipt calls it outstanding"
            );
        }
        eprintln!("strongroom: {MENTIONS_STAY}");
    }
    eprintln!("strongroom: {NO_RESTORE}");
    match cluster.json {
        true => {
            let mut shown = plans.to_json();
            copies.add_to(&mut shown);
            write_json(&shown)?;
        }
        false if plans.is_empty() => write_line("nothing is deleted first")?,
        false => {
            let (plans, copies) = (plans.to_text(), copies.to_text());
            write_line(&format!("{plans}\n\n{}{copies}", chosen.to_text()))?;
        }
    }
    plans.check(&targets)
}

fn begin(cluster: &Cluster, reason: &str, after_ms: u64, selection: &Selection) -> Result<()> {
    let mut may_choose_again = true;
    loop {
        let (targets, chosen) = selection.find(cluster)?;
        plans(cluster, after_ms, &targets, &chosen)?.check(&targets)?;
        let asked = cluster.ask(async |servers: &RemoteMetadata| {
            match servers
                .destroy(reason.to_owned(), after_ms, targets.clone())
                .await
            {
                // An earlier state of the bucket may have ended meanwhile, with one of the chosen versions.
                Err(MetadataError::Malformed(_)) if may_choose_again => Ok(None),
                asked => asked.map(Some).context("asking for a destruction"),
            }
        })?;
        match asked {
            Some(asked) => return show_request(cluster, &asked, after_ms, &targets, &chosen),
            None => may_choose_again = false,
        }
    }
}

/// Without a reason, it is a dry run.
fn begin_list(
    cluster: &Cluster,
    reason: Option<&String>,
    after_ms: u64,
    selection: &Selection,
) -> Result<()> {
    let mut list = cluster.ask(async |servers: &RemoteMetadata| selection.list(servers).await)?;
    let Some(reason) = reason else {
        cluster.ask(async |servers: &RemoteMetadata| list.rehearse(servers, after_ms).await)?;
        eprintln!("strongroom: {MENTIONS_STAY}\nstrongroom: {NO_RESTORE}");
        match cluster.json {
            true => write_json(&list.to_json())?,
            false => write_line(&list.to_text())?,
        }
        return list.check();
    };
    list.check()?;
    let shown = list.to_text() + "\n\n";
    match cluster.ask(async |servers: &RemoteMetadata| list.ask(servers, reason, after_ms).await)? {
        DestructionRequest::Approved => show_approval(cluster, after_ms, &shown),
        DestructionRequest::Waiting { .. } if cluster.json => {
            write_json(&json!({ "waiting": true, "list": list.summary }))
        }
        DestructionRequest::Waiting { .. } => write_line(&format!(
            "{shown}Both operators approve this digest, with the same waiting time. If both get this message, compare those two.\nnothing is destroyed yet. Another operator runs the same command within a day"
        )),
    }
}

fn show_request(
    cluster: &Cluster,
    asked: &DestructionRequest,
    after_ms: u64,
    targets: &[DestructionTarget],
    chosen: &ChosenVersions,
) -> Result<()> {
    if let DestructionRequest::Waiting { .. } = asked {
        let command = begin_command(after_ms, targets);
        let changed = match targets.iter().any(DestructionTarget::is_record) {
            true => {
                "Both operators approve exactly these object versions. If the other one has asked already, they were others.\n"
            }
            false => {
                "If the other operator has asked already, the reason, the time or what is named was different.\n"
            }
        };
        return match cluster.json {
            true => write_json(&json!({ "waiting": true, "command": command })),
            false => write_line(&format!(
                "{}{changed}nothing is destroyed yet. Another operator runs the same within a day: {command}",
                chosen.to_text()
            )),
        };
    }
    show_approval(cluster, after_ms, &chosen.to_text())
}

fn show_approval(cluster: &Cluster, after_ms: u64, shown: &str) -> Result<()> {
    let number = all(cluster)?.last().map(|last| last.number);
    let number = number.context("the destruction is gone")?;
    let numbering =
        "Destructions and requests for approval are numbered together, so their numbers have gaps.";
    match cluster.json {
        true => write_json(&json!({ "waiting": false, "number": number })),
        false if after_ms == 0 => write_line(&format!(
            "{shown}destruction {number} begins now. Follow it with: strongroom destroy status\n{numbering}",
        )),
        false => write_line(&format!(
            "{shown}destruction {number} begins in {}. Until then: strongroom destroy cancel {number}\n{numbering}",
            exact_duration(after_ms)
        )),
    }
}

fn rows(all: &[Destruction]) -> Vec<Vec<String>> {
    let heading = ["NUMBER", "REASON", "OPERATORS", "DELETES", "STATE"].map(str::to_owned);
    let mut rows = vec![heading.to_vec()];
    rows.extend(all.iter().map(|one| {
        let [first, second] = one.operators;
        vec![
            one.number.to_string(),
            one.reason.clone(),
            format!("{first} and {second}"),
            one.list
                .as_ref()
                .map_or_else(|| targets_text(&one.targets), ToString::to_string),
            state(one),
        ]
    }));
    rows
}

/// `bucket corpus and 2 more`.
fn targets_text(targets: &[DestructionTarget]) -> String {
    match targets {
        [] => String::new(),
        [one] => one.to_string(),
        [first, others @ ..] => format!("{first} and {} more", others.len()),
    }
}

fn state(one: &Destruction) -> String {
    let slowest = one.progress.map(|walk| format!("the slowest is at {walk}"));
    let missed = one
        .findings
        .iter()
        .filter(|it| it.outcome != TargetOutcome::Erased);
    let missed = missed.map(|it| format!("{}: {}", it.outcome, it.target));
    let parts: Vec<_> = [stage_text(one)]
        .into_iter()
        .chain(slowest)
        .chain(missed)
        .chain(
            one.list
                .as_ref()
                .and(one.ended)
                .map(|_| "the receipt has the outcome of each record".to_owned()),
        )
        .collect();
    parts.join("; ")
}

fn stage_text(one: &Destruction) -> String {
    match &one.stage {
        DestructionStage::Waiting { left_ms: ..60_000 } => {
            "begins in less than a minute".to_owned()
        }
        DestructionStage::Waiting { left_ms } => {
            format!("begins in {}", readable_duration(*left_ms))
        }
        DestructionStage::Deleting {
            gone,
            obstacle,
            waiting,
        } => {
            let deleted = match &one.list {
                Some(list) => format!("{gone} of {} handled", list.records),
                None => format!("{gone} of {} deleted", one.targets.len()),
            };
            let next = one
                .targets
                .get(usize::try_from(*gone).unwrap_or(usize::MAX));
            match waiting.first().or(next.filter(|next| next.is_record())) {
                _ if obstacle.is_empty() => deleted,
                Some(first) if waiting.len() > 1 => {
                    format!(
                        "{deleted}; {first}: {obstacle}. Other objects that wait: {}",
                        waiting.len() - 1
                    )
                }
                Some(next) => format!("{deleted}; {next}: {obstacle}"),
                None => format!("{deleted}; the next cannot be: {obstacle}"),
            }
        }
        DestructionStage::Replacing { buckets, rows } => {
            format!(
                "{buckets} buckets and {rows} other rows are still under old keys, which last about 6 hours"
            )
        }
        DestructionStage::WaitingForRecoveryKey => {
            "waits for a new recovery key: strongroom recovery new-key".to_owned()
        }
        DestructionStage::Erasing => {
            let servers = one.erased.iter().map(|by| by.node);
            match servers.len() {
                0 => "metadata servers erase the old key".to_owned(),
                _ => format!(
                    "old key erased by {}, not yet by the others of `strongroom server ls`; remove a lost one with `strongroom server rm`",
                    servers_text(servers)
                ),
            }
        }
        DestructionStage::Done => format!("done {}", date(one.ended.unwrap_or_default())),
        _ => "in a state that this build does not know".to_owned(),
    }
}

fn servers_text(servers: impl Iterator<Item = NodeId>) -> String {
    let mut numbers: Vec<u64> = servers.map(NodeId::get).collect();
    numbers.sort_unstable();
    let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
    match numbers.len() {
        1 => format!("metadata server {}", numbers[0]),
        _ => format!("metadata servers {}", numbers.join(", ")),
    }
}
