//! `strongroom upgrade`: restarts the servers one after the other, so that they run a new version.
//!
//! ```text
//! whole? --restart--> the process is a new one? --> whole again? --> the next server
//!    `------- no: stop with the reason; the servers after it still run --------'
//! ```
//!
//! Metadata servers come first, their leader last of them, then storage servers, then gateways. The program must be
//! installed before. The feature level is only raised on request, since no server can go back afterwards.

use super::client::cluster::Cluster;
use super::deploy::description::{CommandTemplates, ROLES, fill, ports};
use super::deploy::perform::run_there;
use super::deploy::read;
use super::metrics::server_name;
use super::{health, write_json, write_line};
use anyhow::{Context, Result, bail};
use client::RemoteMetadata;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use types::HostAddress;
use types::wire::AdminService;
use types::wire::admin::{FeatureLevels, MetadataMember, ServerInfo, ServerRole};

/// Between two looks at a process that restarts.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The file that describes the cluster, as for `strongroom deploy` [default: the servers that the cluster knows]
    file: Option<PathBuf>,
    /// The command that restarts a server; it is run here, with {host}, {server} and {role} filled in, such as "ssh
    /// {host} sudo systemctl restart strongroom-{role}" [default: `restart` of the file, on the server]
    #[arg(long, value_name = "COMMAND", required_unless_present = "file")]
    restart: Option<String>,
    /// Minutes after which a cluster that is not whole again stops the upgrade
    #[arg(long, value_name = "MINUTES", default_value_t = 10)]
    minutes: u64,
    /// Raise the feature level at the end. You cannot roll back afterwards
    #[arg(long)]
    raise: bool,
    /// Only show the order of the restarts
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// One server, and how it is restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Restart {
    role: ServerRole,
    /// As it is recorded in the cluster.
    address: HostAddress,
    /// Where operators reach the process, if that is known.
    admin: Option<HostAddress>,
    shell: String,
    command: String,
}

pub(crate) fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    let (servers, members): (Vec<ServerInfo>, Vec<MetadataMember>) =
        cluster.ask(async |servers: &RemoteMetadata| {
            let all = AdminService::servers(servers).await;
            let members = servers.members().await;
            Ok((
                all.context("asking for the servers")?,
                members.context("asking who leads")?,
            ))
        })?;
    let mut restarts = match &options.file {
        Some(file) => restarts_of_file(file, options.restart.as_deref())?,
        None => {
            let command = options.restart.as_deref().context("--restart is missing")?;
            restarts_of_cluster(&servers, &listed_servers(cluster)?, command)?
        }
    };
    let leader = members.iter().find(|member| member.leader);
    let leader = leader.and_then(|leader| leader.address.parse().ok());
    put_in_order(&mut restarts, leader.as_ref());
    if options.dry_run {
        for restart in &restarts {
            write_line(&format!(
                "{}: {} {}",
                restart.name(),
                restart.shell,
                restart.command
            ))?;
        }
        return Ok(());
    }
    let timeout = Duration::from_secs(60 * options.minutes);
    if let Some(doubt) = health::doubt(cluster) {
        bail!("nothing was restarted, because the cluster is not whole: {doubt}");
    }
    for (done, restart) in restarts.iter().enumerate() {
        if !cluster.json {
            write_line(&format!(
                "{}/{} {}",
                done + 1,
                restarts.len(),
                restart.name()
            ))?;
        }
        let restarted = restart.run(cluster, timeout);
        let restarted = restarted.and_then(|()| health::wait(cluster, timeout));
        restarted.with_context(|| {
            let (name, left) = (restart.name(), restarts.len() - done - 1);
            format!("the upgrade stopped at {name}; {left} servers after it were not restarted")
        })?;
    }
    let levels = cluster.ask(async |servers: &RemoteMetadata| {
        if options.raise {
            let raised = AdminService::raise_level(servers, None).await;
            return raised.context("raising the feature level");
        }
        servers
            .levels()
            .await
            .context("asking for the feature level")
    })?;
    if cluster.json {
        return write_json(&json!({ "restarted": restarts.len(), "level": levels.level }));
    }
    write_line(&format!(
        "{} servers were restarted, and the cluster is whole",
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

/// The level that the cluster can be raised to.
fn next_level(levels: &FeatureLevels) -> Option<u32> {
    let known: Option<Vec<u32>> = levels.known.values().copied().collect();
    known?
        .into_iter()
        .min()
        .filter(|least| *least > levels.level)
}

fn restarts_of_file(file: &Path, command: Option<&str>) -> Result<Vec<Restart>> {
    let wanted = read(file)?;
    let mut restarts = Vec::new();
    for role in ROLES {
        for machine in wanted.with_role(role) {
            let filled = |template: &str| CommandTemplates::fill(template, machine, role);
            let (shell, command) = match command {
                Some(command) => ("sh -c".to_owned(), command),
                None => (filled(&wanted.commands.shell), &*wanted.commands.restart),
            };
            restarts.push(Restart {
                role,
                address: machine.recorded(role),
                admin: Some(machine.at(ports(role).admin)),
                shell,
                command: filled(command),
            });
        }
    }
    Ok(restarts)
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
        let listed = listed.get(&node.to_string()).filter(|_| is_gateway);
        let address: HostAddress = listed.cloned().or(recorded).with_context(|| {
            format!(
                "the cluster does not know the address of {node}. If it is a gateway, start it and add its admin address \
                 to `admin` in the connection file. If it is gone: strongroom server rm {node}"
            )
        })?;
        let host = address.host();
        restarts.push(Restart {
            role,
            admin: is_gateway.then(|| address.clone()),
            address,
            shell: "sh -c".to_owned(),
            command: fill(command, &host, &host, role),
        });
    }
    Ok(restarts)
}

/// By role. The leader comes after the other metadata servers, so that leadership moves once.
fn put_in_order(restarts: &mut [Restart], leader: Option<&HostAddress>) {
    restarts.sort_by_key(|restart| {
        let leads = restart.role == ServerRole::Metadata && Some(&restart.address) == leader;
        (restart.role, leads)
    });
}

impl Restart {
    fn name(&self) -> String {
        format!("{} server at {}", ca::Role::from(self.role), self.address)
    }

    /// Restarts the server, and waits until another process answers.
    fn run(&self, cluster: &Cluster, timeout: Duration) -> Result<()> {
        let before = self.start_time(cluster).ok();
        run_there(&self.shell, &self.command, &[])?;
        let Some(before) = before else {
            // Its admin address is not known, or only reached on its machine.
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
                    return Err(error.context("it does not answer after its restart"));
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
    use types::NodeId;
    use types::wire::metadata::WallTime;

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
