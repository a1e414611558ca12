//! `strongroom maintenance`: keeps servers that are away on purpose from being healed, for a while.

use super::may_stop::{self, InMaintenance};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::client::server_names::{Among, ServerArg};
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::duration::parse_duration;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::ServerRole;
use messages::healing::{Maintenance, MaintenanceScope, Seconds};
use std::time::Duration;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Declare a maintenance, or change its end. Its disks are not healed while they are offline. It is refused if
    /// the servers may not stop now, as `server may-stop` says
    Start {
        #[command(flatten)]
        scope: Scope,
        /// When it ends by itself, such as 90m, 4h or 2d; at most 30 days
        #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
        length_ms: u64,
        /// Declare it even if the servers may not stop now
        #[arg(long)]
        force: bool,
    },
    /// End a maintenance now
    End {
        #[command(flatten)]
        scope: Scope,
    },
    /// List what is in maintenance
    Ls,
}

#[derive(clap::Args)]
#[group(required = true, multiple = false)]
struct Scope {
    /// One server, as `server ls` shows it; the name of a machine stands for its storage server, if it has one
    #[arg(long, value_name = "SERVER")]
    server: Option<ServerArg>,
    /// All servers of a rack
    #[arg(long, value_name = "NAME")]
    rack: Option<String>,
    /// The whole cluster
    #[arg(long)]
    all: bool,
}

impl Scope {
    fn resolve(self, cluster: &Cluster) -> Result<MaintenanceScope> {
        Ok(match (self.server, self.rack) {
            (Some(server), _) => {
                let storage = server.resolve(cluster, Among::Role(ServerRole::Storage));
                MaintenanceScope::Server(storage.or_else(|_| server.resolve(cluster, Among::All))?)
            }
            (_, Some(rack)) => MaintenanceScope::Rack(rack),
            (None, None) => MaintenanceScope::Cluster,
        })
    }
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    let change = match options.action {
        Action::Start {
            scope,
            length_ms,
            force,
        } => {
            let scope = scope.resolve(cluster)?;
            if !force {
                check_scope(cluster, &scope)?;
            }
            Some((scope, Some(length_ms / 1000)))
        }
        Action::End { scope } => Some((scope.resolve(cluster)?, None)),
        Action::Ls => None,
    };
    let status = cluster.ask(async |servers: &RemoteMetadata| {
        if let Some((scope, seconds)) = &change {
            let set = servers.set_maintenance(scope.clone(), *seconds).await;
            set.with_context(|| format!("changing the maintenance of {scope}"))?;
        }
        let status = servers.healing_status().await;
        status.context("asking what is in maintenance")
    })?;
    if cluster.json {
        return write_json(&status.maintenance);
    }
    if status.maintenance.is_empty() {
        return write_line("nothing is in maintenance");
    }
    let names = cluster.server_names()?;
    let row = |it: &Maintenance| {
        vec![
            names.in_text(&it.scope.to_string()),
            Seconds(it.seconds_left).to_string(),
        ]
    };
    let mut rows = vec![vec!["IN MAINTENANCE".to_owned(), "ENDS IN".to_owned()]];
    rows.extend(status.maintenance.iter().map(row));
    write_line(&display::table(&rows))
}

/// Fails if the servers of a new maintenance may not stop now.
fn check_scope(cluster: &Cluster, scope: &MaintenanceScope) -> Result<()> {
    let servers = match scope {
        MaintenanceScope::Server(server) => vec![*server],
        MaintenanceScope::Rack(rack) => may_stop::servers_of_rack(cluster, rack)?,
        MaintenanceScope::Cluster => {
            eprintln!(
                "note: this only holds healing back. Before you stop servers, ask `strongroom server may-stop`"
            );
            return Ok(());
        }
    };
    let status = cluster.ask(async |servers: &RemoteMetadata| {
        servers
            .healing_status()
            .await
            .context("asking what is in maintenance")
    })?;
    if status
        .maintenance
        .iter()
        .any(|running| running.scope == *scope)
    {
        return Ok(());
    }
    let allowed = may_stop::insist(cluster, &servers, InMaintenance::Stopped, Duration::ZERO);
    allowed.context("no maintenance was declared")
}
