//! `strongroom scrub`: reads and verifies every shard, and shows the progress.

use anyhow::{Context, Result, bail};
use cli::client::cluster::Cluster;
use cli::client::server_names::known;
use cli::client::servers::{DiskServers, Member};
use cli::output::display;
use cli::output::json_text::write_json;
use cli::output::progress::{self, ProgressStep, Unit, pace, speed};
use client::{BeginScrubError, ScrubReport, UnresponsiveNode};
use gateway::ScrubRequest;
use host::stdout::write_line;
use indicatif::HumanDuration;
use messages::scrub::{DiskScrubStatus, ScrubError, ScrubState};
use std::fmt::Write as _;
use std::time::Duration;
use types::DiskId;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Read and verify every shard now, as fast as clients allow
    Start {
        /// Only this disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: Option<DiskId>,
        /// Show the progress until the end, and fail if damaged or missing shards were found
        #[arg(long)]
        wait: bool,
    },
    /// Show the progress on each disk, and what was found
    Status,
}

pub fn run(options: Options) -> Result<()> {
    let json = options.cluster.json;
    let servers = options.cluster.disk_servers()?;
    match options.action {
        Action::Status => show(&scrub_report(&servers)?, json),
        Action::Start { disk, wait } => {
            begin(&servers, disk).context("starting the scrub")?;
            match (wait, json) {
                (true, _) => finish(&await_end(&servers, disk)?, json),
                (false, true) => show(&scrub_report(&servers)?, json),
                (false, false) => write_line(
                    "the scrub has started; `strongroom scrub status` shows its progress",
                ),
            }
        }
    }
}

pub fn begin(servers: &DiskServers, disk: Option<DiskId>) -> Result<()> {
    let is_meant = |member: &Member| disk.is_none_or(|disk| member.disks.contains(&disk));
    let mut has_begun = false;
    for (server, member) in &servers.answering {
        if member.as_ref().is_none_or(is_meant) {
            server.begin("/scrub", &ScrubRequest { disk })?;
            has_begun = true;
        }
    }
    let away = servers.away.iter().map(|(member, _)| member);
    let silent = away.filter(|member| !member.removed && is_meant(member));
    let silent: Vec<_> = silent.map(|member| member.node).collect();
    match disk {
        _ if !silent.is_empty() => Err(BeginScrubError::Silent(silent).into()),
        Some(disk) if !has_begun => Err(ScrubError::Unknown(disk).into()),
        _ => Ok(()),
    }
}

pub fn scrub_report(servers: &DiskServers) -> Result<ScrubReport> {
    let silent = |member: &Member| UnresponsiveNode {
        node: member.node,
        disks: member.disks.clone(),
    };
    let mut all = ScrubReport::default();
    for (server, member) in &servers.answering {
        match (server.get::<ScrubReport>("/scrub"), member) {
            (report, None) => return report.context("asking for the progress of the scrub"),
            (Err(_), Some(member)) => all.silent.push(silent(member)),
            (Ok(report), Some(member)) => all.disks.extend(member.disks.iter().map(|disk| {
                let found = report.disks.iter().find(|scrub| scrub.disk == *disk);
                found.map_or_else(|| DiskScrubStatus::unavailable(*disk), Clone::clone)
            })),
        }
    }
    all.silent
        .extend(servers.away.iter().map(|(member, _)| silent(member)));
    all.disks.sort_by_key(|scrub| scrub.disk);
    Ok(all)
}

/// Waits until no disk runs a round that an operator asked for.
fn await_end(servers: &DiskServers, disk: Option<DiskId>) -> Result<ScrubReport> {
    progress::follow_progress(Unit::Bytes, || {
        let mut report = scrub_report(servers)?;
        if let Some(disk) = disk {
            report.disks.retain(|scrub| scrub.disk == disk);
            report.silent.retain(|node| node.disks.contains(&disk));
        }
        let asked = report.disks.iter();
        let sum = |of: fn(&DiskScrubStatus) -> f64| asked.clone().map(of).sum::<f64>();
        Ok(ProgressStep {
            done: asked.clone().map(|scrub| scrub.bytes).sum(),
            all: asked.clone().map(|scrub| scrub.all_bytes).sum(),
            a_second: Some(sum(|scrub| scrub.bytes_a_second)),
            outcome: asked
                .clone()
                .all(|scrub| scrub.doing != ScrubState::Hurried)
                .then_some(report),
        })
    })
}

/// Shows the result, and fails if it is incomplete or bad.
fn finish(report: &ScrubReport, json: bool) -> Result<()> {
    show(report, json)?;
    let ScrubReport { disks, silent } = report;
    let found: u64 = disks.iter().map(|scrub| scrub.found).sum();
    if !silent.is_empty() {
        bail!(
            "some servers do not answer; the scrub of their disks is not reported. Start them, then run `strongroom scrub status`"
        );
    }
    if disks.iter().any(|scrub| scrub.doing == ScrubState::Away) {
        bail!(
            "some disks do not serve; their scrub continues when they serve again. `strongroom disk ls` shows why"
        );
    }
    if found > 0 {
        bail!(
            "{found} shards were damaged or missing; they are being repaired, see `strongroom status`"
        );
    }
    Ok(())
}

fn show(report: &ScrubReport, json: bool) -> Result<()> {
    if json {
        return write_json(report);
    }
    let heading = [
        "DISK",
        "ROUND",
        "STATE",
        "DONE",
        "SHARDS",
        "FOUND",
        "LAST ENDED",
        "PACE",
    ];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(report.disks.iter().map(row));
    let mut text = display::table(&rows);
    for UnresponsiveNode { node, disks } in &report.silent {
        let disks = disks.iter().map(DiskId::to_string);
        let disks = disks.collect::<Vec<_>>().join(", ");
        let node = known().shown(*node);
        write!(text, "\n{node} does not answer; it has {disks}")?;
    }
    write_line(&text)
}

fn row(scrub: &DiskScrubStatus) -> Vec<String> {
    let DiskScrubStatus {
        bytes, all_bytes, ..
    } = *scrub;
    let state = match scrub.doing {
        ScrubState::Resting => "resting",
        ScrubState::Steady => "steady",
        ScrubState::Hurried => "hurried",
        ScrubState::Away => "away",
        _ => "unknown",
    };
    let done = match all_bytes {
        0 => "-".to_owned(),
        all => {
            let percent = 100.0 * bytes as f64 / all as f64;
            format!("{} {percent:.1}%", display::bar(bytes, all))
        }
    };
    let pace = match (scrub.doing, scrub.next, scrub.seconds_left) {
        (ScrubState::Resting, Some(next), _) => format!("again on {}", display::date(next)),
        (ScrubState::Steady, _, Some(left)) => {
            let left = HumanDuration(Duration::from_secs_f64(left.min(1e9)));
            format!("{}, {left} left", speed(scrub.bytes_a_second))
        }
        (ScrubState::Hurried, ..) => pace(Unit::Bytes, bytes, all_bytes, scrub.bytes_a_second),
        _ => String::new(),
    };
    vec![
        scrub.disk.number(),
        scrub.round.to_string(),
        state.to_owned(),
        done,
        format!("{}/{}", scrub.shards, scrub.all_shards),
        scrub.found.to_string(),
        scrub
            .ended
            .map_or_else(|| "never".to_owned(), display::date),
        pace,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A round that is under way is shown with a bar and with how long it will take.
    #[test]
    fn a_round_is_shown_with_bar_and_estimate() {
        let mib = 1 << 20;
        let steady = DiskScrubStatus {
            doing: ScrubState::Steady,
            bytes: 25 * mib,
            all_bytes: 100 * mib,
            bytes_a_second: mib as f64,
            seconds_left: Some(3.0 * 86400.0),
            ..DiskScrubStatus::unavailable(DiskId::new(4))
        };
        let hurried = DiskScrubStatus {
            doing: ScrubState::Hurried,
            ..steady.clone()
        };
        for (scrub, estimate) in [
            (&steady, "1.0 MiB/s, 3 days left"),
            (&hurried, "1.0 MiB/s, 75 seconds left"),
        ] {
            let row = row(scrub);
            assert!(row.contains(&"##-------- 25.0%".to_owned()), "{row:?}");
            assert_eq!(row.last().unwrap(), estimate);
        }
        assert_eq!(row(&DiskScrubStatus::unavailable(DiskId::new(4)))[3], "-");
    }
}
