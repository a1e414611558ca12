//! `strongroom rebalance`: moves slots from disks that have many for their size to disks with few, such as new ones.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::client::server_names::server_cell;
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::healing::progress_text;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::{DiskSlots, SlotDistribution, SlotMoveBlocker};
use messages::healing::Progress;
use types::wording::plural;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Move slots now from disks that hold much for their size to emptier ones, until all have their share
    Start,
    /// Stop moving, also what the cluster moves by itself, until `start`; drains and healing go on
    Stop,
    /// Show the slots of each disk, how many are moving, and what the others wait for
    Status,
}

pub fn run(options: Options) -> Result<()> {
    let on = match options.action {
        Action::Start => Some(true),
        Action::Stop => Some(false),
        Action::Status => None,
    };
    let report = options.cluster.ask(async |servers: &RemoteMetadata| {
        if let Some(on) = on {
            let asked = servers.balance(on).await;
            asked.context("changing the balancing")?;
        }
        status(servers).await
    })?;
    if options.cluster.json {
        return write_json(&report.to_json());
    }
    let RebalanceReport { slots, moves } = report;
    write_line(&slots_text(&slots))?;
    match moves.left {
        0 => Ok(()),
        _ => write_line(&format!("left: {}", progress_text(moves, "slot"))),
    }
}

pub struct RebalanceReport {
    slots: SlotDistribution,
    moves: Progress,
}

impl RebalanceReport {
    pub fn to_json(&self) -> serde_json::Value {
        let mut shown = serde_json::json!(self.slots);
        shown["progress"] = serde_json::json!(self.moves);
        shown
    }
}

pub async fn status(servers: &RemoteMetadata) -> Result<RebalanceReport> {
    let slots = AdminService::slots(servers).await;
    let slots = slots.context("asking for the slots of the disks")?;
    let status = servers.healing_status().await;
    let moves = status.context("asking for the progress")?.moves;
    Ok(RebalanceReport { slots, moves })
}

fn slots_text(slots: &SlotDistribution) -> String {
    let heading = ["DISK", "SERVER", "SLOTS", "STATE", "SIZE"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for DiskSlots {
        disk,
        node,
        slots,
        draining,
        capacity,
        failing,
    } in &slots.disks
    {
        let state = match (draining, slots) {
            (true, 0) => "drained",
            (true, _) => "draining",
            (false, _) if *failing => "read-only",
            (false, _) => "",
        };
        let size = capacity.map(|capacity| display::size(capacity.get()));
        rows.push(vec![
            disk.number(),
            server_cell(*node),
            slots.to_string(),
            state.to_owned(),
            size.unwrap_or_default(),
        ]);
    }
    let aim = match slots.balancing {
        true => "; disks are being balanced",
        false if slots.stopped => "; rebalancing is stopped until: strongroom rebalance start",
        false => "",
    };
    let moving = plural(slots.moving, "slot is", "slots are");
    let mut text = format!("{}\n{moving} moving{aim}", display::table(&rows));
    for SlotMoveBlocker { disk, why } in &slots.waiting {
        text += &format!("\n{disk}: {why}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::size::GIB;
    use types::{ByteCount, DiskId, NodeId};

    /// The progress of a drain is shown, and what it waits for.
    #[test]
    fn slots_are_shown() {
        let disk = |disk, slots, draining| DiskSlots {
            disk: DiskId::new(disk),
            node: NodeId::new(7),
            slots,
            draining,
            capacity: (disk < 3).then(|| ByteCount::new(disk * 60 * GIB)),
            failing: disk == 1,
        };
        let slots = SlotDistribution {
            disks: vec![disk(1, 100, false), disk(2, 31, true), disk(3, 0, true)],
            moving: 4,
            balancing: true,
            waiting: vec![SlotMoveBlocker {
                disk: DiskId::new(2),
                why: "27 slots wait: disk1 is almost full".to_owned(),
            }],
            ..SlotDistribution::default()
        };
        let expected = "DISK  SERVER  SLOTS  STATE      SIZE\n\
                        1     7       100    read-only  60.0 GiB\n\
                        2     7       31     draining   120.0 GiB\n\
                        3     7       0      drained\n\
                        4 slots are moving; disks are being balanced\n\
                        disk2: 27 slots wait: disk1 is almost full";
        assert_eq!(slots_text(&slots), expected);
    }
}
