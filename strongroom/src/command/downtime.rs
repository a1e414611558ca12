//! `strongroom metadata time`: shows cluster time, and adds the time of an outage of the whole cluster, which two
//! operators approve.

use super::quota::row;
use super::{write_json, write_line};
use crate::command::client::cluster::Cluster;
use crate::command::output::display::table;
use anyhow::{Context, Result, ensure};
use client::RemoteMetadata;
use types::wire::DowntimeService;
use types::wire::downtime::{ClusterTime, Downtime};

#[derive(clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show cluster time, and the last proposal to add some
    Status,
    /// Propose to add the time of an outage; another operator approves it within a day
    Add {
        /// The time in days, hours or minutes, such as 3d, 36h or 90m; at most 30 days
        #[arg(value_name = "TIME", value_parser = parse_duration)]
        length_ms: u64,
        /// The reason, for the other operator and for the logs
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// Add the time that another operator has proposed; this is final
    Approve {
        /// The number of the proposal
        number: u64,
        /// The proposed time again, to confirm it
        #[arg(value_name = "TIME", value_parser = parse_duration)]
        length_ms: u64,
    },
}

pub(super) fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    match options.action {
        Action::Status => {
            let time = cluster.ask(async |servers: &RemoteMetadata| {
                servers.cluster_time().await.context("asking for the time")
            })?;
            if cluster.json {
                return write_json(&time);
            }
            write_line(&table(&rows(&time)))
        }
        Action::Add { length_ms, reason } => {
            let number = cluster.ask(async |servers: &RemoteMetadata| {
                let proposed = servers.propose_downtime(length_ms, reason).await;
                proposed.context("proposing to add time")
            })?;
            if cluster.json {
                return write_json(&serde_json::json!({ "number": number }));
            }
            write_line(&format!(
                "proposed; another operator approves it with: strongroom metadata time approve {number} {}",
                exact_duration(length_ms)
            ))
        }
        Action::Approve { number, length_ms } => {
            cluster.ask(async |servers: &RemoteMetadata| {
                let time = servers.cluster_time().await;
                let last = time.context("asking for the proposal")?.last;
                if let Some(last) = last.filter(|last| last.number == number) {
                    let (is, meant) = (exact_duration(last.length_ms), exact_duration(length_ms));
                    ensure!(is == meant, "proposal {number} adds {is}, not {meant}; see `strongroom metadata time status`");
                }
                let approved = servers.approve_downtime(number).await;
                approved.with_context(|| format!("approving proposal {number}"))
            })?;
            if cluster.json {
                return write_json(&serde_json::json!({ "number": number }));
            }
            write_line(&format!("the time of proposal {number} is added"))
        }
    }
}

/// Parses a time into milliseconds.
pub(super) fn parse_duration(text: &str) -> Result<u64, String> {
    let minutes = [('d', 24 * 60), ('h', 60), ('m', 1)];
    let ms = minutes.into_iter().find_map(|(unit, minutes)| {
        let count: u64 = text.strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(minutes * 60_000)
    });
    ms.ok_or_else(|| "give a number of days, hours or minutes, such as 3d, 36h or 90m".to_owned())
}

/// A time as [`parse_duration`] reads it.
pub(super) fn exact_duration(ms: u64) -> String {
    let minutes = ms / 60_000;
    match (minutes % (24 * 60), minutes % 60) {
        (0, _) => format!("{}d", minutes / (24 * 60)),
        (_, 0) => format!("{}h", minutes / 60),
        _ => format!("{minutes}m"),
    }
}

/// A time to the minute.
pub(super) fn readable_duration(ms: u64) -> String {
    let minutes = ms / 60_000;
    let (days, hours) = (minutes / (24 * 60), minutes / 60 % 24);
    format!("{days} d {hours} h {} min", minutes % 60)
}

fn rows(time: &ClusterTime) -> Vec<Vec<String>> {
    let mut rows = vec![
        row("cluster time", &readable_duration(time.now_ms)),
        row("of it added", &readable_duration(time.added_ms)),
    ];
    if let Some(last) = &time.last {
        rows.extend([
            row("proposal", &last.number.to_string()),
            row("to add", &readable_duration(last.length_ms)),
            row("because", &last.reason),
            row("by operator", &last.proposed_by.to_string()),
            row("state", &proposal_state(last)),
        ]);
    }
    rows
}

fn proposal_state(last: &Downtime) -> String {
    match (last.approved_by, last.expires_in_ms) {
        (Some(by), _) => format!("added by operator {by}"),
        (None, 0) => "expired: nobody approved it in time".to_owned(),
        (None, left) => format!(
            "waits for another operator, for {}",
            readable_duration(left)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Times are read in one unit, and shown to the minute.
    #[test]
    fn times_are_read_and_shown() {
        let read = ["3d", "36h", "90m"].map(|text| parse_duration(text).map(readable_duration));
        let shown = ["3 d 0 h 0 min", "1 d 12 h 0 min", "0 d 1 h 30 min"];
        assert_eq!(read, shown.map(|text| Ok(text.to_owned())));
        for text in ["3d", "36h", "90m"] {
            assert_eq!(exact_duration(parse_duration(text).unwrap()), text);
        }
        for bad in [
            "",
            "d",
            "3",
            "3s",
            "-3d",
            "1.5d",
            "3 d",
            "99999999999999999d",
        ] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }

    /// The state says whether a proposal waits, has expired or was approved.
    #[test]
    fn what_becomes_of_a_proposal_is_shown() {
        let waits = Downtime {
            number: 7,
            length_ms: 259_200_000,
            reason: "the data centre moved".into(),
            proposed_by: 1,
            approved_by: None,
            expires_in_ms: 3_600_000,
        };
        assert_eq!(
            proposal_state(&waits),
            "waits for another operator, for 0 d 1 h 0 min"
        );
        let over = Downtime {
            expires_in_ms: 0,
            ..waits
        };
        assert!(proposal_state(&over).starts_with("expired"));
        let approved_by = Some(2);
        let added = Downtime {
            approved_by,
            ..over
        };
        assert_eq!(proposal_state(&added), "added by operator 2");
    }
}
