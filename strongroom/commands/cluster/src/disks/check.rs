//! `strongroom check`: compares what the disks hold with what the metadata says they should. Every storage server
//! checks its own disks. Those of a server that does not answer are reported as away.

use crate::state::health::DisksWithSlots;
use anyhow::{Context, Result, bail};
use cli::client::admin_api::AdminApi;
use cli::client::cluster::Cluster;
use cli::output::display;
use cli::output::json_text::write_json;
use cli::output::progress::{self, ProgressStep, Unit};
use cluster_status::disk_check::{CheckOutcome, CheckStatus, DiskCheckOutcome};
use gateway::CheckRequest;
use host::stdout::write_line;
use types::DiskId;

#[derive(clap::Args)]
pub struct Options {
    /// Also read and verify every shard
    #[arg(long)]
    deep: bool,
    /// Repair what is missing or damaged, and remove shards that belong to no object
    #[arg(long)]
    repair: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// Runs a check, shows its progress, and fails if it finds anything wrong.
pub fn run(options: Options) -> Result<()> {
    let request = CheckRequest {
        deep: options.deep,
        repair: options.repair,
    };
    let (servers, away) = begin(&options.cluster, request).context("starting the check")?;
    let mut checked = await_end(&servers)?;
    if let Some(outcome) = &mut checked.outcome {
        outcome.disks.extend(away);
        outcome.disks.sort_by_key(|disk| disk.disk);
    }
    let outcome = checked
        .outcome
        .clone()
        .context("the check ended without a result")?;
    if options.cluster.json {
        write_json(&checked)?;
    } else {
        show(&outcome)?;
    }
    let (away, checked): (Vec<_>, _) = outcome.disks.into_iter().partition(|it| it.away.is_some());
    if (CheckOutcome { disks: checked }).is_clean() {
        return ensure_none_has_slots(&options.cluster, &away);
    }
    if options.repair {
        bail!("the check found problems; repair has started, see `strongroom status`")
    }
    bail!("the check found problems; repair them with `strongroom check --repair`")
}

/// No data depends on a disk that is away and was healed.
fn ensure_none_has_slots(cluster: &Cluster, away: &[DiskCheckOutcome]) -> Result<()> {
    if away.is_empty() {
        return Ok(());
    }
    let used = DisksWithSlots::ask(cluster)?;
    if let Some(disk) = away
        .iter()
        .map(|it| DiskId::new(it.disk))
        .find(|disk| used.includes(*disk))
    {
        bail!(
            "the check found problems: {disk} is offline, and could not be checked; bring it back, or replace it"
        );
    }
    Ok(())
}

/// Starts the check on every storage server. Returns those that have begun, and the disks of the others.
fn begin(
    cluster: &Cluster,
    request: CheckRequest,
) -> Result<(Vec<AdminApi>, Vec<DiskCheckOutcome>)> {
    let found = cluster.disk_servers()?;
    let servers: Vec<AdminApi> = found.answering.into_iter().map(|(api, _)| api).collect();
    let mut away = Vec::new();
    for (member, why) in found.away {
        let unavailable = |disk| DiskCheckOutcome::unavailable(disk, why.clone());
        away.extend(member.disks.into_iter().map(unavailable));
    }
    for server in &servers {
        server.begin("/check", &request)?;
    }
    Ok((servers, away))
}

/// The status of the checks on all servers, as if they were one.
fn combined_status(servers: &[AdminApi]) -> Result<CheckStatus> {
    let mut all = CheckStatus {
        done: true,
        outcome: Some(CheckOutcome::default()),
        ..CheckStatus::default()
    };
    for server in servers {
        let one: CheckStatus = server.get("/check")?;
        all.done &= one.done;
        all.deep |= one.deep;
        all.seconds = all.seconds.max(one.seconds);
        all.shards += one.shards;
        all.read += one.read;
        let found = all.outcome.take().zip(one.outcome);
        all.outcome = found.map(|(mut outcome, one)| {
            outcome.disks.extend(one.disks);
            outcome
        });
    }
    Ok(all)
}

/// Waits until all have ended. Only a deep check has progress to show.
fn await_end(servers: &[AdminApi]) -> Result<CheckStatus> {
    progress::follow_progress(Unit::Shards, || {
        let checked = combined_status(servers).context("asking for the progress of the check")?;
        Ok(ProgressStep {
            done: checked.read,
            all: if checked.deep { checked.shards } else { 0 },
            a_second: None,
            outcome: checked.done.then_some(checked),
        })
    })
}

fn show(outcome: &CheckOutcome) -> Result<()> {
    let heading = [
        "DISK",
        "SHARDS",
        "MISSING",
        "REPAIRING",
        "EXTRA",
        "STRAY",
        "CORRUPT",
        "REMOVED",
    ];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for disk in &outcome.disks {
        let id = DiskId::new(disk.disk);
        if let Some(why) = &disk.away {
            rows.push(vec![id.number(), format!("away: {why}")]);
            continue;
        }
        let DiskCheckOutcome {
            held,
            missing,
            repairing,
            extra,
            stray,
            corrupt,
            removed,
            ..
        } = disk;
        let numbers = [held, missing, repairing, extra, stray, corrupt, removed];
        let numbers = numbers.into_iter().map(ToString::to_string);
        rows.push([id.number()].into_iter().chain(numbers).collect());
    }
    write_line(&display::table(&rows))?;
    for disk in outcome.disks.iter().filter(|disk| disk.corrupt_unused > 0) {
        let (name, count) = (DiskId::new(disk.disk), disk.corrupt_unused);
        write_line(&format!(
            "{name}: {count} damaged shards belong to no object; they need no repair, and are removed later"
        ))?;
    }
    for disk in outcome.disks.iter().filter(|disk| !disk.named.is_empty()) {
        write_line(&format!(
            "{}: {}",
            DiskId::new(disk.disk),
            disk.named.join(" ")
        ))?;
    }
    Ok(())
}
