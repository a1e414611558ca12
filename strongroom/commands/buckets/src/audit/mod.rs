//! `strongroom audit`: proves that the audit trails of the metadata servers are whole, and answers who did what.

mod checkpoints;
pub mod owner_report;
mod person;
mod reader;
mod related;
mod report;

use anyhow::Result;
use checkpoints::EarlierOutput;
use cli::client::cluster::Cluster;
use cli::client::server_names::server_cell;
use cli::output::display::{date, table};
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::trail::GapRow;
use metadata::TrailCheck;
use reader::{Purpose, VerifiedTrails, read_trails};
use report::ReportArgs;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Prove that no record of any metadata server was changed, removed, moved or cut off; else name the first one. Also name
    /// the times and servers that no trail covers
    Verify {
        /// Also prove that the trails still have what their servers signed in this earlier output of `verify --json`
        #[arg(long, value_name = "FILE")]
        earlier: Option<PathBuf>,
        /// Read only the records that were added since the output in --earlier, and prove that they follow it
        #[arg(long, requires = "earlier")]
        incremental: bool,
    },
    /// Show who has read or changed an object, a bucket or a data set, or what a user has done
    Report(ReportArgs),
}

/// Runs the command.
pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    match action {
        Action::Verify {
            earlier,
            incremental,
        } => verify(&cluster, earlier.as_deref(), incremental),
        Action::Report(arguments) => report::run(&cluster, &arguments),
    }
}

fn verify(cluster: &Cluster, earlier: Option<&Path>, incremental: bool) -> Result<()> {
    let mut earlier = match earlier {
        Some(file) => checkpoints::read(file, &cluster.connection_file()?.ca)?,
        None => EarlierOutput::default(),
    };
    if !incremental {
        earlier.verified.clear();
    }
    let after = &earlier.verified;
    let trails = read_trails(cluster, &earlier.signed, Purpose::Verify { after })?;
    for (server, head) in &earlier.signed {
        let has_left = |check: &TrailCheck| {
            !check.is_member && !check.is_complete && check.removed + check.records < head.records
        };
        let check = trails.checks.iter().find(|check| check.server == *server);
        if check.is_none_or(has_left) {
            eprintln!(
                "strongroom: metadata server {} has left the cluster: its trail does not reach the checkpoint",
                server.number()
            );
        }
    }
    let (members, former): (Vec<_>, Vec<_>) = trails.checks.iter().partition(|it| it.is_member);
    let checks = members.into_iter().chain(former);
    if cluster.json {
        let servers = checks.map(|check| to_json(check, &trails));
        write_json(&servers.collect::<Vec<_>>())?;
    } else {
        let heading = [
            "server", "audit", "records", "from", "until", "anchored", "",
        ];
        let mut rows = vec![heading.map(str::to_owned).to_vec()];
        rows.extend(checks.map(line));
        write_line(&table(&rows))?;
        if incremental {
            let (read, skipped) = trails.counts();
            write_line(&format!(
                "{read} records were read; {skipped} were verified earlier, and not read again"
            ))?;
        }
        for gap in &trails.gaps {
            write_line(&GapRow::from(gap).to_string())?;
        }
    }
    trails.refuse_broken()
}

fn to_json(check: &TrailCheck, trails: &VerifiedTrails) -> Value {
    let broken = check.broken.as_ref();
    let gaps = trails.gaps.iter().filter(|gap| gap.server == check.server);
    json!({
        "server": check.server,
        "member": check.is_member,
        "handed_to": check.heir,
        "on": check.on,
        "records": check.records,
        "skipped": check.skipped,
        "removed": check.removed,
        "first": check.first,
        "last": check.last,
        "anchored": check.anchored,
        "checkpoint": trails.checkpoints.get(&check.server),
        "whole": broken.is_none() && check.is_complete,
        "first_bad_record": broken.map(|broken| broken.record),
        "what": broken.map(|broken| &broken.what),
        "not_covered": gaps.map(GapRow::from).collect::<Vec<_>>(),
    })
}

fn line(check: &TrailCheck) -> Vec<String> {
    let at = |time: Option<_>| time.map(date).unwrap_or_default();
    let state = match (check.is_member, check.is_complete) {
        (false, _) => "left",
        (true, false) => "?",
        (true, true) if check.on => "on",
        (true, true) => "off",
    };
    let verdict = match (&check.broken, check.heir) {
        (Some(_), _) => "NOT WHOLE".to_owned(),
        _ if !check.is_complete && !check.is_member && check.records > 0 => {
            "its end is MISSING".to_owned()
        }
        _ if !check.is_complete => "MISSING".to_owned(),
        _ if check.removed > 0 => format!("whole, without {} older records", check.removed),
        (None, Some(heir)) => format!("whole, handed to server {}", heir.number()),
        (None, None) => "whole".to_owned(),
    };
    vec![
        server_cell(check.server),
        state.to_owned(),
        check.records.to_string(),
        at(check.first),
        at(check.last),
        check.anchored.to_string(),
        verdict,
    ]
}
