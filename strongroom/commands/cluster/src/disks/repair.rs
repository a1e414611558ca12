//! `strongroom repair`: the progress and the pace of healing, moves and repairs.

use anyhow::{Context, Result};
use cli::arguments::quota;
use cli::client::cluster::Cluster;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::healing;
use host::stdout::write_line;
use messages::AdminService;
use messages::usage::LimitChange;
use types::ByteCount;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show the bytes left, the rate and the time left, and what healing waits for
    Status,
    /// Stop healing, moves, repairs and recoding for a day, or until `resume`
    Pause,
    /// Go on after a pause
    Resume,
    /// Limit what healing, moves and repairs write to each disk; recoding may write as much again
    Limit {
        /// Bytes per second, such as 200MiB; or none
        #[arg(value_name = "RATE", value_parser = quota::bytes)]
        rate: LimitChange,
    },
}

pub fn run(options: Options) -> Result<()> {
    let status = options.cluster.ask(async |servers: &RemoteMetadata| {
        let changed = match options.action {
            Action::Status => Ok(()),
            Action::Pause => servers.pause_repairs(true).await,
            Action::Resume => servers.pause_repairs(false).await,
            Action::Limit {
                rate: LimitChange::AtMost(bytes),
            } => servers.limit_repairs(Some(ByteCount::new(bytes))).await,
            Action::Limit { .. } => servers.limit_repairs(None).await,
        };
        changed.context("changing the pace of repairs")?;
        let status = servers.healing_status().await;
        status.context("asking for the progress of repairs")
    })?;
    if options.cluster.json {
        return write_json(&status);
    }
    match healing::lines(&status).join("\n") {
        text if text.is_empty() => {
            write_line("no disk with data is offline, and nothing is moved or repaired")
        }
        text => write_line(&options.cluster.server_names()?.in_text(&text)),
    }
}
