//! `strongroom metadata time`: shows cluster time, and adds the time of an outage of the whole cluster, which two
//! operators approve.

use anyhow::{Context, Result, ensure};
use cli::arguments::quota::row;
use cli::client::cluster::Cluster;
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::duration::{exact_duration, parse_duration, readable_duration};
use host::stdout::write_line;
use messages::DowntimeService;
use messages::downtime::{ClusterTime, Downtime};

#[derive(clap::Args)]
pub(crate) struct Options {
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

pub(crate) fn run(options: Options) -> Result<()> {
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
