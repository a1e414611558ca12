//! `strongroom audit`: proves that the audit trails of the metadata servers are whole, and answers who did what.

mod checkpoints;
mod reader;
mod report;

use super::{write_json, write_line};
use crate::command::client::admin_client::Target;
use crate::command::output::display::{date, table};
use anyhow::{Result, bail};
use checkpoints::Checkpoints;
use reader::{TrailCheck, read_trails};
use report::{Filter, ReportArgs};
use serde_json::json;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Prove that no record of any metadata server was changed, removed, moved or cut off; else name the first one
    Verify {
        /// Also prove that the trails still have what their servers signed in this earlier output of `verify --json`
        #[arg(long, value_name = "FILE")]
        earlier: Option<PathBuf>,
    },
    /// Show who has read or changed an object, a bucket or a data set, or what a user has done
    Report(ReportArgs),
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    let Options { target, action } = options;
    match action {
        Action::Verify { earlier } => verify(&target, earlier.as_deref()),
        Action::Report(arguments) => {
            let filter = Filter::new(&arguments)?;
            let mut found = report::Report::new(filter);
            let add = |server, record| found.add(server, record);
            let checks = read_trails(&target, &Checkpoints::new(), add)?;
            found.print(&target, arguments.csv)?;
            refuse_broken(&checks)
        }
    }
}

fn verify(target: &Target, earlier: Option<&Path>) -> Result<()> {
    let earlier = match earlier {
        Some(file) => checkpoints::read(file, &target.profile()?.ca)?,
        None => Checkpoints::new(),
    };
    let checks = read_trails(target, &earlier, |_, _| ())?;
    for server in earlier.keys().map(|server| server.get()) {
        if checks.iter().all(|check| check.server != server) {
            eprintln!(
                "strongroom: metadata server {server} has left the cluster: its trail was not verified"
            );
        }
    }
    if target.json {
        let servers = checks.iter().map(|check| {
            let broken = check.broken.as_ref();
            json!({
                "server": check.server,
                "on": check.on,
                "records": check.records,
                "removed": check.removed,
                "first": check.first,
                "last": check.last,
                "anchored": check.anchored,
                "checkpoint": check.checkpoint,
                "whole": broken.is_none(),
                "first_bad_record": broken.map(|broken| broken.record),
                "what": broken.map(|broken| &broken.what),
            })
        });
        write_json(&servers.collect::<Vec<_>>())?;
    } else {
        let heading = [
            "server", "audit", "records", "from", "until", "anchored", "",
        ];
        let mut rows = vec![heading.map(str::to_owned).to_vec()];
        rows.extend(checks.iter().map(|check| {
            let at = |time: Option<_>| time.map(date).unwrap_or_default();
            vec![
                check.server.to_string(),
                if check.on { "on" } else { "off" }.to_owned(),
                check.records.to_string(),
                at(check.first),
                at(check.last),
                check.anchored.to_string(),
                match &check.broken {
                    None if check.removed > 0 => {
                        format!("whole, without {} older records", check.removed)
                    }
                    None => "whole".to_owned(),
                    Some(_) => "NOT WHOLE".to_owned(),
                },
            ]
        }));
        write_line(&table(&rows))?;
    }
    refuse_broken(&checks)
}

/// Fails if a trail is not whole, so that scripts notice it.
fn refuse_broken(checks: &[TrailCheck]) -> Result<()> {
    let broken = checks.iter().filter_map(|check| {
        let broken = check.broken.as_ref()?;
        Some(format!("server {}, {broken}", check.server))
    });
    let broken: Vec<String> = broken.collect();
    match broken.is_empty() {
        true => Ok(()),
        false => bail!("the audit trail is not whole: {}", broken.join("; ")),
    }
}
