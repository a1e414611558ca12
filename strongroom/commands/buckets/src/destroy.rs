//! `strongroom destroy`: destroys what was deleted, for good. One operator asks for it, and another one approves it.

mod copies;
pub mod list_file;
mod list_text;
pub mod order;
mod plans;
pub mod receipt;
mod receipt_names;
pub mod records;
pub mod requests;

mod targets;

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::display::{date, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::duration::{parse_duration, readable_duration};
use host::stdout::write_line;
use messages::destruction::{Destruction, DestructionStage, DestructionTarget};
use messages::metadata::MetadataError;
use messages::records::TargetOutcome;
use messages::{Destructions, Recovery};
use order::Order;
use serde_json::json;
use std::path::PathBuf;
use targets::Selection;
use types::NodeId;

pub use targets::{ObjectArg, begin_command};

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
    /// Destroy everything that is deleted when the waiting time ends; a second operator approves it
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
        /// Only show what would go, and what would stay
        #[arg(long)]
        dry_run: bool,
    },
    /// Approve another operator's request, with its reason and its waiting time
    Approve {
        /// Its number, as `destroy status` shows it
        request: u64,
        /// Only show what would go, and what would stay
        #[arg(long)]
        dry_run: bool,
    },
    /// Show the requests that wait, and how far each destruction is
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
    if matches!(
        options.action,
        Action::Begin { .. } | Action::Approve { .. }
    ) {
        announce_new_key(cluster)?;
    }
    match options.action {
        Action::Begin {
            reason,
            after,
            selection,
            dry_run,
        } => {
            let attempt = || {
                show(
                    cluster,
                    &Order::of(cluster, &reason, after, &selection)?,
                    dry_run,
                )
            };
            match attempt() {
                // An earlier state of the bucket may have ended meanwhile, with one of the chosen versions.
                Err(error) if matches!(error.downcast_ref(), Some(MetadataError::Malformed(_))) => {
                    attempt()
                }
                done => done,
            }
        }
        Action::Approve { request, dry_run } => {
            show(cluster, &Order::waiting(cluster, request)?, dry_run)
        }
        Action::Status if cluster.json => write_json(&all(cluster)?),
        Action::Status => {
            let waiting = requests::waiting(cluster)?;
            if !waiting.is_empty() {
                let mut rows = vec![requests::HEADINGS.map(str::to_owned).to_vec()];
                rows.extend(waiting.iter().map(requests::row));
                write_line(&format!(
                    "{}\nAnother operator looks at a request with `strongroom destroy approve REQUEST --dry-run`.\n",
                    table(&rows)
                ))?;
            }
            write_line(&progress(&all(cluster)?))
        }
        Action::Cancel { number } => {
            cancel(cluster, number)?;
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
    let status = cluster.ask(async |servers: &RemoteMetadata| {
        let status = servers.recovery_status().await;
        status.context("asking for the recovery key")
    })?;
    if let Some(key) = status.keys.recovery_key {
        eprintln!(
            "strongroom: before it ends, a destruction waits for a new recovery key, because key {key} opens what is \
             destroyed. When `strongroom destroy status` asks for it, run: strongroom recovery new-key"
        );
    }
    Ok(())
}

pub fn cancel(cluster: &Cluster, number: u64) -> Result<()> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let cancelled = servers.cancel_destruction(number).await;
        cancelled.with_context(|| format!("cancelling destruction {number}"))
    })
}

pub fn all(cluster: &Cluster) -> Result<Vec<Destruction>> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let all = servers.destructions().await;
        all.context("asking for the destructions")
    })
}

/// How far each destruction is.
pub fn progress(all: &[Destruction]) -> String {
    match all {
        [] => "there are no destructions".to_owned(),
        all => table(&rows(all)),
    }
}

/// Approves an order, unless it is a dry run.
fn show(cluster: &Cluster, order: &Order, is_dry_run: bool) -> Result<()> {
    let mut parts = Vec::new();
    if order.has_records() {
        parts.push(order.resolution.to_text());
    }
    parts.push(order.terms());
    let (json, check) = if is_dry_run || order.resolution.check().is_err() && !cluster.json {
        let rehearsal = order.rehearse(cluster, true)?;
        if order.has_records() {
            eprintln!("strongroom: {MENTIONS_STAY}");
        }
        eprintln!("strongroom: {NO_RESTORE}");
        parts.insert(0, rehearsal.plans);
        (rehearsal.json, rehearsal.check)
    } else {
        let approval = order.approve(cluster)?;
        parts.push(approval.text);
        (approval.json, Ok(()))
    };
    parts.retain(|it| !it.is_empty());
    match cluster.json {
        true => write_json(&json)?,
        false => write_line(&parts.join("\n\n"))?,
    }
    check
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
                "{buckets} buckets and {rows} other rows are still under old keys, which last about 6 hours, and for the reclaim delay"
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
