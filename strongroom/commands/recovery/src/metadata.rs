//! `strongroom metadata`: runs a metadata server, or asks those of the cluster.

use super::{downtime, learner, rehearse, restore, restore_steps};
use anyhow::{Context, Result, anyhow, bail};
use cli::client::cluster::Cluster;
use cli::client::server_names::{Among, ServerArg, named, server_cell};
use cli::output::display::table;
use cli::output::json_text::write_json;
use cli::output::progress::{self, ProgressStep, Unit};
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::{
    AuditFinding, BackupInfo, BackupProgress, FeatureLevels, MetadataMember, ServerAudit,
    ServerRole,
};
use server::role;
use std::time::Duration;
use types::NodeId;

/// Longer than an election and a detour take.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Options {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    serve: role::metadata::Options,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show who leads, who votes, and who is behind
    Status {
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Add a joined metadata server to the members; it votes once it has caught up
    Add {
        /// The server, as `strongroom join` printed it
        node: ServerArg,
        /// It only answers reads, and never gets a vote
        #[arg(long)]
        reader: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Remove a member; it hands over its audit trail first, and its leadership if it leads
    Remove {
        /// The server, as `strongroom metadata status` shows it
        node: ServerArg,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Hand leadership to another server
    Transfer {
        /// The server, as `strongroom metadata status` shows it [default: the one that is least behind]
        node: Option<ServerArg>,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Write a backup of all metadata on the machine of the leader, in its folder of backups
    Backup {
        /// The name of the backup: letters, digits, dots, dashes, underscores
        name: String,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Restore the newest backup, or the copy on the disks, into a scratch folder, open everything in it, and say how long that took; changes nothing
    Rehearse(Box<rehearse::Options>),
    /// Print which shards a disk has, as JSON; `deploy restore --dry-run` runs this on the machines
    ListShards {
        /// The disk's folder
        #[arg(value_name = "DIR")]
        folder: std::path::PathBuf,
    },
    /// Make a new metadata server from a backup, or from the copy on the disks; nothing is deleted until `release`
    Restore(Box<restore::Options>),
    /// Move a stopped metadata server into a subfolder, to make room for a restored or a new one; deletes nothing
    SetAside(restore_steps::SetAsideOptions),
    /// Write the restored metadata server into the configuration of a storage server or a gateway
    Point(restore_steps::PointOptions),
    /// Allow deletions again, which are held since a restore
    Release {
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Compare the rows of all servers now; a server whose rows differ from those of most stops and rebuilds them
    Audit {
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Show cluster time; with another operator, add the time of an outage of the whole cluster
    Time(downtime::Options),
    /// Show the feature level of the cluster, and the highest that each server knows
    Level {
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Raise the feature level; this cannot be undone, and needs a version that knows it on every server
    Raise {
        /// The new level [default: the highest that every server knows]
        level: Option<u32>,
        #[command(flatten)]
        cluster: Cluster,
    },
}

pub fn run(options: Options) -> Result<()> {
    let member = |node: ServerArg, cluster: &Cluster| {
        node.resolve(cluster, Among::Role(ServerRole::Metadata))
    };
    match options.action {
        None => role::metadata::run(options.serve),
        Some(Action::Status { cluster }) => status(&cluster),
        Some(Action::Add {
            node,
            reader,
            cluster,
        }) => {
            let node = member(node, &cluster)?;
            let what = cluster
                .ask(async |servers: &RemoteMetadata| learner::add(servers, node, reader).await)?;
            report_change(&cluster, node, what)
        }
        Some(Action::Remove { node, cluster }) => {
            let node = member(node, &cluster)?;
            cluster.ask(async |servers: &RemoteMetadata| {
                let removed = crate::handover::remove_member(servers, node).await;
                removed.with_context(|| format!("removing {node}"))
            })?;
            report_change(
                &cluster,
                node,
                "is no longer a metadata server; it keeps its certificate and keys until `strongroom server rm`",
            )
        }
        Some(Action::Transfer { node, cluster }) => {
            let to = node.map(|node| member(node, &cluster)).transpose()?;
            let leader = cluster.ask(async |servers: &RemoteMetadata| {
                let members = servers.members().await;
                let members = members.context("asking who leads")?;
                let leader = members.iter().find(|member| member.leader);
                let from = leader.context("the metadata servers have no leader")?.node;
                let led = AdminService::transfer(servers, from, to).await;
                led.context("handing over leadership")
            })?;
            report_change(&cluster, leader, "is the leader")
        }
        Some(Action::Backup { name, cluster }) => backup(&name, &cluster),
        Some(Action::Rehearse(options)) => rehearse::run(&options),
        Some(Action::ListShards { folder }) => {
            let read =
                host::runtime::block_on(async { Ok(storage_node::read_inventory(&folder).await?) });
            write_json(&read.with_context(|| format!("reading {}", folder.display()))?)
        }
        Some(Action::Restore(options)) => restore::run(&options),
        Some(Action::SetAside(options)) => restore_steps::set_aside(&options),
        Some(Action::Point(options)) => restore_steps::point(&options),
        Some(Action::Release { cluster }) => {
            cluster.ask(async |servers: &RemoteMetadata| {
                let released = AdminService::release(servers).await;
                released.context("releasing deletions")
            })?;
            match cluster.json {
                true => write_json(&serde_json::json!({ "held": false })),
                false => write_line("deletions are allowed again"),
            }
        }
        Some(Action::Audit { cluster }) => audit(&cluster),
        Some(Action::Time(options)) => downtime::run(options),
        Some(Action::Level { cluster }) => show_levels(&cluster, &cluster.ask(levels)?),
        Some(Action::Raise { level, cluster }) => {
            let levels = cluster.ask(async |servers: &RemoteMetadata| {
                let raised = AdminService::raise_level(servers, level).await;
                raised.context("raising the feature level")
            })?;
            show_levels(&cluster, &levels)
        }
    }
}

fn backup(name: &str, cluster: &Cluster) -> Result<()> {
    let by = cluster.ask(async |servers: &RemoteMetadata| {
        let begun = servers.begin_backup(name.to_owned()).await;
        begun.with_context(|| format!("beginning the backup {name}"))
    })?;
    let written = await_backup(by, name, cluster)?;
    if cluster.json {
        return write_json(&written);
    }
    let (node, entry) = (server_cell(written.node), written.entry);
    write_line(&format!("server   {node}"))?;
    write_line(&format!("folder   {}", written.folder))?;
    write_line(&format!("entry    {entry}"))?;
    // The backup is written, whatever becomes of this question.
    if let Ok(status) = cluster.ask(super::recovery::ask_status)
        && let Some(warning) = cluster_status::recovery::outdated_key_files(&status)
    {
        write_line(&format!("keys     {warning}"))?;
    }
    Ok(())
}

/// Waits until a server has written a backup.
fn await_backup(by: NodeId, name: &str, cluster: &Cluster) -> Result<BackupInfo> {
    progress::follow_progress(Unit::Bytes, || {
        let asked = cluster.ask(async |servers: &RemoteMetadata| {
            let asked = servers.backed_up(by, name.to_owned()).await;
            asked.with_context(|| format!("asking for the progress of the backup {name}"))
        });
        let (done, all, outcome) = match asked? {
            BackupProgress::Writing { bytes, all_bytes } => (bytes, all_bytes, None),
            BackupProgress::Written(written) => (0, 0, Some(written)),
            BackupProgress::Failed(why) => bail!("the backup {name} was not written: {why}"),
        };
        Ok(ProgressStep {
            done,
            all,
            a_second: None,
            outcome,
        })
    })
}

/// Fails if the rows of a server are wrong, so that scripts stop.
fn audit(cluster: &Cluster) -> Result<()> {
    let report = cluster.ask(async |servers: &RemoteMetadata| {
        let report = AdminService::audit(servers).await;
        report.context("comparing the rows of the servers")
    })?;
    if cluster.json {
        write_json(&report)?;
    } else {
        let heading = ["server", "rows", "all rows last read from disk"].map(str::to_owned);
        let mut rows = vec![heading.to_vec()];
        rows.extend(report.servers.iter().map(audit_row));
        write_line(&table(&rows))?;
    }
    let odd = report
        .servers
        .iter()
        .filter(|server| matches!(server.finding, AuditFinding::Odd | AuditFinding::Undecided));
    match odd.count() {
        0 => Ok(()),
        _ => bail!("at entry {} the servers' rows differ", report.entry),
    }
}

fn audit_row(server: &ServerAudit) -> Vec<String> {
    let rows = match server.finding {
        AuditFinding::Equal => "same as the majority",
        AuditFinding::Odd => "DIFFERENT: the server rebuilds them",
        AuditFinding::Silent => "no answer in time",
        AuditFinding::Undecided => "UNDECIDED: there is no majority",
        _ => "unknown to this version",
    };
    let examined = match server.examined_ms {
        Some(ms) => format!("{} min ago", ms / 60_000),
        None => "not since it started".to_owned(),
    };
    vec![server_cell(server.node), rows.to_owned(), examined]
}

pub async fn levels(servers: &RemoteMetadata) -> Result<FeatureLevels> {
    let levels = servers.levels().await;
    levels.context("asking for the feature level")
}

fn show_levels(cluster: &Cluster, levels: &FeatureLevels) -> Result<()> {
    if cluster.json {
        return write_json(levels);
    }
    write_line(&format!("feature level of the cluster: {}", levels.level))?;
    let mut rows = vec![["server", "knows level"].map(str::to_owned).to_vec()];
    rows.extend(levels.known.iter().map(|(node, known)| {
        let known = known.map_or("unknown".to_owned(), |known| known.to_string());
        vec![server_cell(*node), known]
    }));
    write_line(&table(&rows))
}

fn report_change(cluster: &Cluster, node: NodeId, what: &str) -> Result<()> {
    if cluster.json {
        return write_json(&serde_json::json!({ "node": node }));
    }
    write_line(&named(&format!("{node} {what}")))
}

pub struct MembersReport {
    pub members: Vec<MetadataMember>,
    /// Whether deletions are held. Only a majority can tell.
    pub is_held: Result<bool>,
}

pub async fn members(servers: &RemoteMetadata) -> Result<MembersReport> {
    let members = servers.members().await;
    let members = members.context("asking for the metadata servers")?;
    let held = match tokio::time::timeout(QUORUM_TIMEOUT, servers.held()).await {
        Ok(held) => held.context("asking whether deletions are held"),
        Err(_) => Err(anyhow!("no majority of the metadata servers works")),
    };
    let is_held = held.map(|it| it.is_some());
    Ok(MembersReport { members, is_held })
}

fn status(cluster: &Cluster) -> Result<()> {
    let report = cluster.ask(members)?;
    // Without a majority, the table is needed most.
    show_members(cluster, &report.members)?;
    if report.is_held? {
        eprintln!(
            "deletions are held since the metadata was restored; allow them with: strongroom metadata release"
        );
    }
    Ok(())
}

fn show_members(cluster: &Cluster, members: &[MetadataMember]) -> Result<()> {
    if cluster.json {
        return write_json(&members);
    }
    let heading = ["server", "address", "role", "behind", "answered", "trouble"].map(str::to_owned);
    let mut rows = vec![heading.to_vec()];
    rows.extend(members.iter().map(row));
    write_line(&table(&rows))
}

fn row(member: &MetadataMember) -> Vec<String> {
    let role = match (member.leader, member.voter) {
        (true, _) => "leader",
        (false, true) => "voter",
        (false, false) if member.reader => "reader",
        (false, false) => "learner",
    };
    let answered = match member.silent_ms {
        Some(0) => "now".to_owned(),
        Some(silent) => format!("{:.1} s ago", silent as f64 / 1000.0),
        None => "never to this leader".to_owned(),
    };
    // The leader does not know what such a server has.
    let behind = member.silent_ms.map(|_| member.behind.to_string());
    vec![
        server_cell(member.node),
        member.address.clone(),
        role.to_owned(),
        behind.unwrap_or_else(|| "unknown".to_owned()),
        answered,
        trouble_text(member),
    ]
}

/// Smaller differences between wall clocks are not shown.
const CLOCK_TOLERANCE_MS: u64 = 10_000;

fn trouble_text(member: &MetadataMember) -> String {
    let mut trouble = Vec::new();
    if member.full {
        trouble.push("disk almost full".to_owned());
    }
    if member.catching_up {
        trouble.push("catching up".to_owned());
    }
    let off = member.clock_ahead_ms;
    if off.unsigned_abs() > CLOCK_TOLERANCE_MS {
        let seconds = off.unsigned_abs() / 1000;
        let side = if off > 0 { "ahead of" } else { "behind" };
        trouble.push(format!("clock {seconds} s {side} the leader's"));
    }
    trouble.extend(
        member
            .troubles
            .iter()
            .map(|it| it.symptom.summary().to_owned()),
    );
    trouble.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A full disk and a wrong clock are shown, a small difference between clocks is not.
    #[test]
    fn trouble_is_shown() {
        let well = MetadataMember {
            node: NodeId::new(2),
            address: "10.0.0.2:9011".into(),
            voter: true,
            reader: false,
            leader: false,
            behind: 0,
            catching_up: false,
            silent_ms: Some(20),
            full: false,
            clock_ahead_ms: -900,
            row_cache: None,
            troubles: Vec::new(),
        };
        assert_eq!(trouble_text(&well), "");
        let unwell = MetadataMember {
            full: true,
            clock_ahead_ms: 3_600_000,
            ..well
        };
        let expected = "disk almost full, clock 3600 s ahead of the leader's";
        assert_eq!(row(&unwell).last().map(String::as_str), Some(expected));
    }
}
