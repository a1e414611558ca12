//! `strongroom upgrade`: restarts the servers one after the other, so that they run a new version.
//!
//! ```text
//! healthy? --> may it stop? --restart--> the process is a new one? --> healthy again? --> the next server
//!    `--------------- no: stop with the reason; the servers after it still run ------------'
//! ```
//!
//! Metadata servers come first, their leader last of them, then storage servers, then gateways. The program must be
//! installed before. On request, the storage servers of a rack restart together if reads and uploads go on without it.
//! Then the file's replications restart, as far as they run.
//! The feature level is only raised on request, since no server can go back afterwards.

use crate::description::{ClusterDescription, CommandTemplates, ROLES, fill, ports};
use crate::perform::run_there;
use crate::read;
use crate::replication::machine::{Service, wanted_services};
use anyhow::{Context, Result, bail, ensure};
use cli::client::cluster::Cluster;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_commands::servers::may_stop::{self, InMaintenance};
use cluster_commands::state::health;
use cluster_commands::state::metrics::server_name;
use cluster_status::verdict::Verdict;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::{FeatureLevels, MetadataMember, ServerInfo, ServerRole};
use metadata::feature_level::SERVED;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use types::{HostAddress, NodeId};

const AGAIN: &str = "Then run `strongroom upgrade` again";
/// Between two looks at a process that restarts.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub struct Options {
    /// The file that describes the cluster, as for `strongroom deploy` [default: the servers that the cluster knows]
    file: Option<PathBuf>,
    /// The command that restarts a server; it is run here, with {host}, {server} and {role} filled in, such as "ssh
    /// {host} sudo systemctl restart strongroom-{role}" [default: `restart` of the file, on the server]
    #[arg(long, value_name = "COMMAND", required_unless_present = "file")]
    restart: Option<String>,
    /// Minutes after which a cluster that is not healthy again stops the upgrade
    #[arg(long, value_name = "MINUTES", default_value_t = 10)]
    minutes: u64,
    /// Raise the feature level at the end. You cannot roll back afterwards
    #[arg(long)]
    raise: bool,
    /// Restart the storage servers of a rack together. That is faster, but the data may have no redundancy meanwhile
    #[arg(long)]
    by_rack: bool,
    /// Restart servers even if they may not stop, as `server may-stop` says. The cluster must still be healthy
    #[arg(long)]
    force: bool,
    /// Only show the order of the restarts
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// One server, and how it is restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Restart {
    /// `None` if the cluster knows no server at that address.
    node: Option<NodeId>,
    role: ServerRole,
    /// As it is recorded in the cluster.
    address: HostAddress,
    /// Where operators reach the process, if that is known.
    admin: Option<HostAddress>,
    /// The rack of a storage server, as the cluster knows it.
    rack: Option<String>,
    shell: String,
    command: String,
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    let level = ask_levels(cluster)?.level;
    ensure!(
        level >= SERVED,
        "nothing was restarted: a rolling upgrade needs version 0.5.0 at feature level {SERVED}, and the cluster has level \
         {level}. With 0.5.0, run `strongroom metadata raise` first. With an earlier version, stop all servers, and \
         start them with this one"
    );
    let (servers, members): (Vec<ServerInfo>, Vec<MetadataMember>) =
        cluster.ask(async |servers: &RemoteMetadata| {
            let all = AdminService::servers(servers).await;
            let members = servers.members().await;
            Ok((
                all.context("asking for the servers")?,
                members.context("asking who leads")?,
            ))
        })?;
    let wanted = options.file.as_deref().map(read).transpose()?;
    let replications = wanted.as_ref().map(wanted_services).unwrap_or_default();
    let mut restarts = match &wanted {
        Some(wanted) => restarts_of_file(wanted, options.restart.as_deref()),
        None => {
            let command = options.restart.as_deref().context("--restart is missing")?;
            restarts_of_cluster(&servers, &listed_servers(cluster)?, command)?
        }
    };
    let leader = members.iter().find(|member| member.leader);
    let leader = leader.and_then(|leader| leader.address.parse().ok());
    note_racks(&mut restarts, &servers);
    note_ids(&mut restarts, &servers);
    put_in_order(&mut restarts, leader.as_ref());
    // The answer may change on the way: slots move.
    let dispensable_racks = || {
        cluster.ask(async |servers: &RemoteMetadata| {
            let slots = AdminService::slots(servers).await;
            Ok(slots
                .context("asking which racks may be offline")?
                .dispensable_racks)
        })
    };
    if options.dry_run {
        let (racks, mut left) = (dispensable_racks()?, &restarts[..]);
        while !left.is_empty() {
            let batch = next_batch(left, &options, || Ok(racks.clone()))?;
            for restart in batch {
                let (name, shell, command) =
                    (restart.name_in(batch), &restart.shell, &restart.command);
                write_line(&format!("{name}: {shell} {command}"))?;
            }
            left = &left[batch.len()..];
        }
        for service in &replications {
            let (shell, command) = service.restart_command(options.restart.as_deref());
            write_line(&format!(
                "{}, if it runs: {shell} {command}",
                service.name()
            ))?;
        }
        return Ok(());
    }
    let timeout = Duration::from_secs(60 * options.minutes);
    if let Some(doubt) = health::doubt(cluster) {
        bail!("nothing was restarted, because the cluster is not healthy: {doubt}. {AGAIN}");
    }
    leave_out_dead_servers(&mut restarts, cluster)?;
    let mut done = 0;
    while done < restarts.len() {
        let batch = next_batch(&restarts[done..], &options, dispensable_racks)?;
        if !options.force {
            let nodes: Vec<NodeId> = batch.iter().filter_map(|restart| restart.node).collect();
            may_stop::insist(cluster, &nodes, InMaintenance::Running, timeout).with_context(
                || {
                    let (name, left) = (batch[0].name_in(batch), restarts.len() - done);
                    format!("the upgrade stopped before {name}; {left} servers were not restarted")
                },
            )?;
        }
        for restart in batch {
            done += 1;
            if !cluster.json {
                write_line(&format!(
                    "{done}/{} {}",
                    restarts.len(),
                    restart.name_in(batch)
                ))?;
            }
        }
        let restarted = restart_together(batch, cluster, timeout);
        let restarted = restarted.and_then(|()| health::wait(cluster, timeout));
        restarted.with_context(|| {
            let names: Vec<String> = batch.iter().map(Restart::name).collect();
            let (names, left) = (names.join(", "), restarts.len() - done);
            format!("the upgrade stopped at {names}; {left} servers after it were not restarted")
        })?;
    }
    let replications = restart_replications(&replications, &options)?;
    if options.raise {
        cluster.ask(async |servers: &RemoteMetadata| {
            let raised = AdminService::raise_level(servers, None).await;
            raised.context("raising the feature level")
        })?;
    }
    let levels = ask_levels(cluster)?;
    if cluster.json {
        return write_json(
            &json!({ "restarted": restarts.len(), "restarted_replications": replications, "level": levels.level }),
        );
    }
    write_line(&format!(
        "{} servers were restarted, and the cluster is healthy",
        restarts.len()
    ))?;
    match next_level(&levels) {
        Some(next) => write_line(&format!(
            "all metadata servers know feature level {next}, and the cluster has {}. When you no longer need to roll back: \
             strongroom metadata raise",
            levels.level
        )),
        None => Ok(()),
    }
}

fn ask_levels(cluster: &Cluster) -> Result<FeatureLevels> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let levels = servers.levels().await;
        levels.context("asking for the feature level")
    })
}

/// Returns how many were running.
fn restart_replications(services: &[Service<'_>], options: &Options) -> Result<usize> {
    let mut restarted = 0;
    for service in services {
        let name = service.name();
        let was_running = service
            .restart_if_running(options.restart.as_deref())
            .with_context(|| {
                format!("all servers were restarted, and the upgrade stopped at {name}")
            })?;
        restarted += usize::from(was_running);
        if !was_running {
            eprintln!(
                "note: {name} does not run, and is not started; `strongroom deploy apply` starts it"
            );
        } else if !options.cluster.json {
            write_line(&format!("{name} was restarted"))?;
        }
    }
    Ok(restarted)
}

/// The level that the cluster can be raised to.
fn next_level(levels: &FeatureLevels) -> Option<u32> {
    let known: Option<Vec<u32>> = levels.known.values().copied().collect();
    known?
        .into_iter()
        .min()
        .filter(|least| *least > levels.level)
}

fn restarts_of_file(wanted: &ClusterDescription, command: Option<&str>) -> Vec<Restart> {
    let mut restarts = Vec::new();
    for role in ROLES {
        for machine in wanted.with_role(role) {
            let filled = |template: &str| CommandTemplates::fill(template, machine, role);
            let (shell, command) = match command {
                Some(command) => ("sh -c".to_owned(), command),
                None => (filled(&wanted.commands.shell), &*wanted.commands.restart),
            };
            restarts.push(Restart {
                node: None,
                role,
                address: machine.recorded(role),
                admin: Some(machine.at(ports(role).admin)),
                rack: None,
                shell,
                command: filled(command),
            });
        }
    }
    restarts
}

/// The addresses in the connection file, by the name of the server that answers there.
fn listed_servers(cluster: &Cluster) -> Result<BTreeMap<String, HostAddress>> {
    let named = cluster.listed()?.into_iter().filter_map(|server| {
        let metrics = server.text("/metrics").ok()?;
        Some((server_name(&metrics)?.to_owned(), server.address))
    });
    Ok(named.collect())
}

fn restarts_of_cluster(
    servers: &[ServerInfo],
    listed: &BTreeMap<String, HostAddress>,
    command: &str,
) -> Result<Vec<Restart>> {
    let mut restarts = Vec::new();
    for server in servers.iter().filter(|server| !server.removed) {
        let (node, Some(role)) = (server.node, server.role) else {
            continue;
        };
        let is_gateway = role == ServerRole::Gateway;
        let recorded = server.address.as_deref().and_then(|at| at.parse().ok());
        let listed = listed.get(&node.to_string()).cloned();
        let address = listed.clone().filter(|_| is_gateway).or(recorded);
        let address: HostAddress = address.with_context(|| {
            format!(
                "the cluster does not know the address of {node}. If it is a gateway, start it and add its admin address \
                 to `admin` in the connection file. If it is gone: strongroom server rm {node}"
            )
        })?;
        let host = address.host();
        restarts.push(Restart {
            node: Some(node),
            role,
            admin: listed.or_else(|| is_gateway.then(|| address.clone())),
            address,
            rack: None,
            shell: "sh -c".to_owned(),
            command: fill(command, &host, &host, role),
        });
    }
    Ok(restarts)
}

fn note_racks(restarts: &mut [Restart], servers: &[ServerInfo]) {
    let is_storage =
        |server: &&ServerInfo| server.role == Some(ServerRole::Storage) && !server.removed;
    for server in servers.iter().filter(is_storage) {
        let address: Option<HostAddress> = server.address.as_deref().and_then(|at| at.parse().ok());
        let mut all = restarts.iter_mut();
        if let Some(restart) = all.find(|restart| Some(&restart.address) == address.as_ref()) {
            restart.rack.clone_from(&server.rack);
        }
    }
}

fn note_ids(restarts: &mut [Restart], servers: &[ServerInfo]) {
    for restart in restarts.iter_mut().filter(|restart| restart.node.is_none()) {
        let is_meant = |server: &&ServerInfo| {
            let address: Option<HostAddress> =
                server.address.as_deref().and_then(|at| at.parse().ok());
            !server.removed
                && server.role == Some(restart.role)
                && address.as_ref() == Some(&restart.address)
        };
        restart.node = servers.iter().find(is_meant).map(|server| server.node);
    }
}

/// A storage server that does not answer in a healthy cluster is healed, and holds nothing.
fn leave_out_dead_servers(restarts: &mut Vec<Restart>, cluster: &Cluster) -> Result<()> {
    let used = health::DisksWithSlots::ask(cluster)?;
    for away in Verdict::of(&cluster.status()?).servers_away {
        let is_dead = |restart: &mut Restart| {
            restart.node == Some(away.node) && !away.disks.iter().any(|disk| used.includes(*disk))
        };
        for restart in restarts.extract_if(.., is_dead) {
            eprintln!(
                "note: {} is offline and holds nothing, so it is not restarted",
                restart.name()
            );
        }
    }
    Ok(())
}

/// The next servers, which restart together: one, or on request all of a rack that may be offline.
fn next_batch<'r>(
    left: &'r [Restart],
    options: &Options,
    dispensable_racks: impl FnOnce() -> Result<Vec<String>>,
) -> Result<&'r [Restart]> {
    let of_rack = left.iter().take_while(|next| next.rack == left[0].rack);
    let count = of_rack.count();
    Ok(match &left[0].rack {
        Some(rack) if options.by_rack && count > 1 && dispensable_racks()?.contains(rack) => {
            &left[..count]
        }
        _ => &left[..1],
    })
}

/// Waits for every restart, also if one fails.
fn restart_together(batch: &[Restart], cluster: &Cluster, timeout: Duration) -> Result<()> {
    std::thread::scope(|scope| {
        let spawn = |restart| scope.spawn(move || Restart::run(restart, cluster, timeout));
        let threads: Vec<_> = batch.iter().map(spawn).collect();
        let mut threads = threads.into_iter();
        threads.try_for_each(|thread| thread.join().expect("a restart does not panic"))
    })
}

/// By role, and storage servers by rack. The leader comes after the other metadata servers, so that leadership moves once.
fn put_in_order(restarts: &mut [Restart], leader: Option<&HostAddress>) {
    restarts.sort_by_key(|restart| {
        let leads = restart.role == ServerRole::Metadata && Some(&restart.address) == leader;
        (restart.role, leads, restart.rack.clone())
    });
}

impl Restart {
    fn name(&self) -> String {
        format!("{} server at {}", ca::Role::from(self.role), self.address)
    }

    fn name_in(&self, batch: &[Self]) -> String {
        match self.rack.as_ref().filter(|_| batch.len() > 1) {
            Some(rack) => format!("{}, with all of rack {rack}", self.name()),
            None => self.name(),
        }
    }

    /// Restarts the server, and waits until another process answers.
    fn run(&self, cluster: &Cluster, timeout: Duration) -> Result<()> {
        let before = self.start_time(cluster).ok();
        run_there(&self.shell, &self.command, &[])?;
        let Some(before) = before else {
            let name = self.name();
            eprintln!(
                "{name}: its admin address is unknown or out of reach, so nothing confirms that it has restarted"
            );
            return Ok(());
        };
        let began = Instant::now();
        loop {
            match self.start_time(cluster) {
                Ok(now) if now != before => return Ok(()),
                Ok(_) if began.elapsed() > timeout => bail!(
                    "the restart command succeeded, but the old process still runs; correct the command: {}",
                    self.command
                ),
                Err(error) if began.elapsed() > timeout => {
                    return Err(error.context(format!(
                        "it does not answer after its restart. On its machine, see `journalctl -u strongroom-{}`. {AGAIN}",
                        ca::Role::from(self.role)
                    )));
                }
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// When the process began, as its metrics have it.
    fn start_time(&self, cluster: &Cluster) -> Result<String> {
        let admin = self
            .admin
            .clone()
            .context("its admin address is not known")?;
        let metrics = cluster.server_at(admin)?.text("/metrics")?;
        let mut lines = metrics.lines();
        let line = lines.find_map(|line| line.strip_prefix("process_start_time_seconds "));
        Ok(line
            .context("its metrics do not say when it began")?
            .to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, FromArgMatches};
    use messages::metadata::WallTime;

    fn server(node: u64, role: ServerRole, address: Option<&str>) -> ServerInfo {
        ServerInfo {
            node: NodeId::new(node),
            role: Some(role),
            address: address.map(str::to_owned),
            admitted: WallTime(0),
            removed: false,
            removed_at: None,
            held: false,
            label: None,
            rack: None,
        }
    }

    /// Only storage servers restart together, and only those of one rack that may be offline.
    #[test]
    fn a_rack_that_may_be_away_restarts_together() {
        use ServerRole::{Metadata, Storage};
        let places = [
            (Metadata, Some("a")),
            (Metadata, Some("a")),
            (Storage, Some("a")),
            (Storage, Some("b")),
            (Storage, None),
            (Storage, Some("a")),
            (Storage, Some("b")),
            (Storage, None),
        ];
        let placed = |(node, (role, rack)): (u64, (_, Option<&str>))| ServerInfo {
            rack: rack.map(str::to_owned),
            ..server(node, role, Some(&format!("s{node}:1")))
        };
        let servers: Vec<_> = (1..).zip(places).map(placed).collect();
        let mut restarts = restarts_of_cluster(&servers, &BTreeMap::new(), "{host}").unwrap();
        note_racks(&mut restarts, &servers);
        put_in_order(&mut restarts, None);
        for (line, expected) in [
            ("upgrade file", "s1 s2 s5 s8 s3 s6 s4 s7"),
            ("upgrade file --by-rack", "s1 s2 s5 s8 s3s6 s4 s7"),
        ] {
            let command = Options::augment_args(clap::Command::new("upgrade"));
            let given = command.try_get_matches_from(line.split(' ')).unwrap();
            let options = Options::from_arg_matches(&given).unwrap();
            let (mut left, mut batches) = (&restarts[..], Vec::new());
            while !left.is_empty() {
                let batch = next_batch(left, &options, || Ok(vec!["a".to_owned()])).unwrap();
                batches.push(batch.iter().map(|it| &*it.command).collect::<String>());
                left = &left[batch.len()..];
            }
            assert_eq!(batches.join(" "), expected, "{line}");
        }
    }

    /// Metadata servers are restarted first, their leader last of them, and gateways at the end.
    #[test]
    fn servers_are_restarted_in_order() {
        let servers = [
            server(7, ServerRole::Gateway, None),
            server(4, ServerRole::Storage, Some("store:9100")),
            server(1, ServerRole::Metadata, Some("one:9011")),
            server(2, ServerRole::Metadata, Some("two:9011")),
        ];
        let gateways = [("server7".to_owned(), "gate:9001".parse().unwrap())].into();
        let command = "ssh {host} restart {role}";
        let mut restarts = restarts_of_cluster(&servers, &gateways, command).unwrap();
        put_in_order(&mut restarts, Some(&"one:9011".parse().unwrap()));
        let commands: Vec<&str> = restarts.iter().map(|restart| &*restart.command).collect();
        let expected = [
            "ssh two restart metadata",
            "ssh one restart metadata",
            "ssh store restart storage",
            "ssh gate restart gateway",
        ];
        assert_eq!(commands, expected);
        let forgotten = restarts_of_cluster(&servers, &BTreeMap::new(), command).unwrap_err();
        assert!(
            forgotten.to_string().contains("address of server7"),
            "{forgotten}"
        );
    }
}
