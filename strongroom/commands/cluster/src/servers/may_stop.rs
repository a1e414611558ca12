//! "May I stop these servers now?" `server may-stop` prints the answer. `maintenance`, `upgrade` and `deploy` obey it.
//!
//! The leader decides. The command adds which disks serve at this moment, which the leader would notice only later.

use anyhow::{Context, Result, bail, ensure};
use cli::client::cluster::Cluster;
use cli::client::server_names::{ServerArg, named};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::process_end::Exit;
use host::stdout::write_line;
use messages::AdminService;
use messages::shard_store::{DiskReport, DiskState};
use messages::stopping::{StopAnswer, StopQuestion};
use serde_json::json;
use std::time::{Duration, Instant};
use types::NodeId;
use types::wording::plural;

/// Between two questions of a command that waits.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
#[group(required = true, multiple = true)]
pub(crate) struct Servers {
    /// The servers, as `server ls` shows them; a name stands for all servers that have it
    nodes: Vec<ServerArg>,
    /// All servers of a rack; can be repeated
    #[arg(long, value_name = "NAME")]
    rack: Vec<String>,
}

/// What other servers that are in maintenance, and still run, count as.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum InMaintenance {
    Stopped,
    /// For a restart: operators declare maintenances for the very servers that it restarts.
    Running,
}

pub(crate) fn run(cluster: &Cluster, asked: &Servers) -> Result<Exit> {
    let mut servers = Vec::new();
    for node in &asked.nodes {
        servers.extend(node.resolve_all(cluster)?);
    }
    for rack in &asked.rack {
        servers.extend(servers_of_rack(cluster, rack)?);
    }
    servers.sort_unstable();
    servers.dedup();
    let answer = ask(cluster, &servers, InMaintenance::Stopped)?;
    let may_stop = answer.obstacles.is_empty();
    if cluster.json {
        let mut value = json!(answer);
        (value["may_stop"], value["servers"]) = (may_stop.into(), json!(servers));
        write_json(&value)?;
    } else {
        write_line(&named(&match (may_stop, answer.tolerates) {
            (true, Some(spare @ 0..)) => format!(
                "yes: {} may stop now; afterwards {} may fail",
                list(&servers),
                plural(spare.unsigned_abs().into(), "more disk", "more disks")
            ),
            (true, _) => format!("yes: {} may stop now", list(&servers)),
            (false, _) => format!("NO: {}", harms(&servers, &answer)),
        }))?;
    }
    Ok(Exit::of_check(may_stop))
}

/// Returns once the servers may stop, and fails if they still may not after `patience`. A harm that no waiting avoids, as
/// with the only gateway, is just printed.
pub fn insist(
    cluster: &Cluster,
    servers: &[NodeId],
    others: InMaintenance,
    patience: Duration,
) -> Result<()> {
    let began = Instant::now();
    loop {
        let doubt = match ask(cluster, servers, others) {
            Ok(answer) if answer.obstacles.iter().all(|it| it.unavoidable) => {
                if !answer.obstacles.is_empty() {
                    eprintln!("note: {}", named(&harms(servers, &answer)));
                }
                return Ok(());
            }
            Ok(answer) => harms(servers, &answer),
            Err(error) => format!(
                "it is not known whether {} may stop: {error:#}",
                list(servers)
            ),
        };
        if began.elapsed() >= patience {
            bail!(
                "{doubt}. See `strongroom status`, and try again later. To go on all the same, add --force"
            );
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(crate) fn servers_of_rack(cluster: &Cluster, rack: &str) -> Result<Vec<NodeId>> {
    let all = cluster.ask(async |servers: &RemoteMetadata| {
        AdminService::servers(servers)
            .await
            .context("asking for the servers")
    })?;
    let in_rack = all
        .iter()
        .filter(|it| !it.removed && it.rack.as_deref() == Some(rack));
    let servers: Vec<NodeId> = in_rack.map(|it| it.node).collect();
    ensure!(
        !servers.is_empty(),
        "there is no rack {rack}; `strongroom server ls` lists servers and racks"
    );
    Ok(servers)
}

fn ask(cluster: &Cluster, servers: &[NodeId], others: InMaintenance) -> Result<StopAnswer> {
    let status = cluster.status()?;
    let disks = |meant: fn(&DiskReport) -> bool| {
        status
            .disks
            .iter()
            .filter(|it| meant(it))
            .map(|it| it.disk)
            .collect()
    };
    let question = StopQuestion {
        servers: servers.to_vec(),
        unreadable: disks(|disk| !disk.is_readable() || disk.uncompared),
        unwritable: disks(|disk| disk.state != DiskState::Serving || disk.full),
        counts_maintenance: others == InMaintenance::Stopped,
    };
    cluster.ask(async |metadata: &RemoteMetadata| {
        let answer = metadata.may_stop(question).await;
        answer.context("asking whether the servers may stop")
    })
}

fn harms(servers: &[NodeId], answer: &StopAnswer) -> String {
    let harms: Vec<String> = answer
        .obstacles
        .iter()
        .map(|it| it.harm.to_string())
        .collect();
    let mut text = format!("without {}, {}", list(servers), harms.join("; "));
    if answer.obstacles.iter().all(|it| it.unavoidable) {
        text += ". The cluster has no server to take over";
    } else if !answer.in_maintenance.is_empty() {
        text += &format!(
            ". In maintenance, and counted as stopped: {}",
            list(&answer.in_maintenance)
        );
    }
    text
}

fn list(servers: &[NodeId]) -> String {
    servers
        .iter()
        .map(NodeId::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}
