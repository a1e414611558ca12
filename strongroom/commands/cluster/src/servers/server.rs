//! `strongroom server`: lists servers, names them, says where they stand and whether they may stop, removes them,
//! admits them after a restore, and revokes them.

use super::may_stop;
use anyhow::{Context, Result};
use cli::client::cluster::{Cluster, is_role_refused};
use cli::client::label_names::names_at;
use cli::client::server_names::{Among, ServerArg, known, named};
use cli::output::display::{date, key_scope, table};
use cli::output::json_text::{Labelled, write_done, write_json};
use client::RemoteMetadata;
use host::process_end::Exit;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::{DiskSlots, ServerInfo, UnreadableObject};
use serde_json::json;
use types::server_names::{SERVER_NAME_RULE, is_server_name};
use types::{DiskId, LabelCatalogue, NodeId};

/// Objects that are named to people. All are counted, and `--json` names all.
const MAX_NAMED: usize = 20;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List every server that was ever part of the cluster
    Ls,
    /// Give a server a name, which commands show and take. `deploy apply` does this with the names in its file
    Name {
        /// The server, as `server ls` shows it; a name stands for all servers that have it
        node: ServerArg,
        /// The name, such as that of its machine. Leave it out to remove the name
        #[arg(value_parser = server_name)]
        name: Option<String>,
    },
    /// Name the rack of a server. Data is spread over racks, and `status` says how many of them may fail
    Rack {
        /// The server, as `server ls` shows it; a name stands for all servers that have it
        node: ServerArg,
        /// The rack, such as a3. Leave it out to remove the rack
        rack: Option<String>,
    },
    /// Say whether these servers may stop now without harm to clients; exit with 3 if not
    MayStop(may_stop::Servers),
    /// Remove a server and its disks for good, once nothing is stored on them
    Rm {
        /// The server, as `server ls` shows it
        node: ServerArg,
    },
    /// Admit servers that are kept out since the metadata was restored
    Admit {
        /// The servers, as `server ls` shows them
        #[arg(required = true)]
        nodes: Vec<ServerArg>,
    },
    /// Withdraw the certificate of a lost or captured server at once and for good, and name the objects that cannot be
    /// read without it. Other servers can adopt its disks
    Revoke {
        /// The server, as `server ls` shows it
        node: ServerArg,
        /// Only name these objects, and change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

fn server_name(text: &str) -> Result<String, &'static str> {
    is_server_name(text)
        .then(|| text.to_owned())
        .ok_or(SERVER_NAME_RULE)
}

pub fn run(options: Options) -> Result<Exit> {
    let cluster = &options.cluster;
    let done = match options.action {
        Action::MayStop(servers) => return may_stop::run(cluster, &servers),
        Action::Ls => {
            let servers = cluster.ask(list)?;
            if cluster.json {
                return servers.write_json().map(|()| Exit::Done);
            }
            let heading = [
                "server", "name", "role", "rack", "keys", "address", "since", "",
            ]
            .map(str::to_owned);
            let mut rows = vec![heading.to_vec()];
            rows.extend(servers.report.iter().map(|it| row(it, &servers.names)));
            write_line(&table(&rows))
        }
        Action::Name { node, name } => {
            let nodes = node.resolve_all(cluster)?;
            cluster.ask(async |servers: &RemoteMetadata| {
                for node in &nodes {
                    let set = servers.name_server(*node, name.clone()).await;
                    set.with_context(|| format!("naming {node}"))?;
                }
                Ok(())
            })?;
            let lines = nodes.iter().map(|node| match &name {
                Some(name) => format!("{node} has the name {name}"),
                None => format!("{node} has no name"),
            });
            let text = lines.collect::<Vec<_>>().join("\n");
            write_done(cluster.json, "name", &name.unwrap_or_default(), &text)
        }
        Action::Rack { node, rack } => {
            let nodes = node.resolve_all(cluster)?;
            cluster.ask(async |servers: &RemoteMetadata| {
                for node in &nodes {
                    let set = AdminService::set_rack(servers, *node, rack.clone()).await;
                    set.with_context(|| format!("setting the rack of {node}"))?;
                }
                Ok(())
            })?;
            let lines = nodes.iter().map(|node| match (known().shown(*node), &rack) {
                (node, Some(rack)) => format!(
                    "{node} stands in rack {rack}. To spread the data that is already stored: strongroom rebalance start"
                ),
                (node, None) => format!("the rack of {node} is not known"),
            });
            let text = lines.collect::<Vec<_>>().join("\n");
            write_done(cluster.json, "rack", &rack.unwrap_or_default(), &text)
        }
        Action::Rm { node } => {
            let node = node.resolve(cluster, Among::All)?;
            cluster.ask(async |servers: &RemoteMetadata| {
                let removed = AdminService::remove_server(servers, node).await;
                removed.with_context(|| format!("removing {node}"))
            })?;
            write_line(&named(&format!("{node} is removed from the cluster")))?;
            print_learnt_keys(cluster, node)
        }
        Action::Admit { nodes } => {
            let nodes = nodes.iter().map(|node| node.resolve_all(cluster));
            let nodes = nodes.collect::<Result<Vec<_>>>()?.concat();
            cluster.ask(async |servers: &RemoteMetadata| {
                let admitted = servers.let_in(nodes.clone()).await;
                admitted.context("admitting the servers")
            })?;
            write_line("the servers are admitted")
        }
        Action::Revoke { node, dry_run } => {
            revoke(cluster, node.resolve(cluster, Among::All)?, dry_run)
        }
    };
    done.map(|()| Exit::Done)
}

pub async fn list(servers: &RemoteMetadata) -> Result<Labelled<Vec<ServerInfo>>> {
    let all = AdminService::servers(servers).await;
    let report = all.context("asking for the servers")?;
    let names = match names_at(servers).await {
        // A monitor sees the numbers of labels.
        Err(error) if is_role_refused(&error) => LabelCatalogue::default(),
        names => names?,
    };
    Ok(Labelled { report, names })
}

/// Prints how many access keys a removed gateway knows, and how to replace them.
fn print_learnt_keys(cluster: &Cluster, node: NodeId) -> Result<()> {
    let learnt = cluster.ask(async |servers: &RemoteMetadata| {
        let learnt = AdminService::learnt_keys(servers, node).await;
        learnt.context("asking for the access keys that it knows")
    })?;
    let keys = match learnt.len() {
        0 => return Ok(()),
        1 => "1 access key that is".to_owned(),
        keys => format!("{keys} access keys that are"),
    };
    write_line(&format!(
        "this gateway knew the secrets of {keys} still valid. If it may have been captured, replace them: \
         strongroom key rotate --learnt-by {node}"
    ))
}

fn row(server: &ServerInfo, names: &LabelCatalogue) -> Vec<String> {
    let role = server.role.map(|role| ca::Role::from(role).to_string());
    vec![
        server.node.number(),
        known().name(server.node).unwrap_or_default().to_owned(),
        role.unwrap_or_default(),
        server.rack.clone().unwrap_or_default(),
        key_scope(server.role, server.label.as_ref(), names),
        server.address.clone().unwrap_or_default(),
        date(server.admitted),
        match (server.removed, server.held) {
            (true, _) => "removed",
            (false, true) => "kept out since a restore",
            (false, false) => "",
        }
        .to_owned(),
    ]
}

/// Revokes the server first, and lists the objects afterwards: an attacker does not wait for a list.
fn revoke(cluster: &Cluster, node: NodeId, dry_run: bool) -> Result<()> {
    if !dry_run {
        cluster.ask(async |servers: &RemoteMetadata| {
            let revoked = servers.revoke_server(node).await;
            revoked.with_context(|| format!("revoking {node}"))
        })?;
        if !cluster.json {
            write_line(&named(&format!(
                "{node} is revoked; its certificate no longer works"
            )))?;
            print_learnt_keys(cluster, node)?;
        }
    }
    let (disks, objects) = cluster.ask(async |servers: &RemoteMetadata| {
        let slots = servers.slots().await.context("asking for its disks")?;
        let disks = slots.disks.into_iter();
        let disks: Vec<DiskSlots> = disks.filter(|disk| disk.node == node).collect();
        let objects = match disks.is_empty() {
            true => Vec::new(),
            false => cli::client::unreadable_objects::ask(servers, Some(node)).await?,
        };
        Ok((disks, objects))
    })?;
    if cluster.json {
        let disks: Vec<DiskId> = disks.iter().map(|disk| disk.disk).collect();
        return write_json(&json!({
            "node": node,
            "revoked": !dry_run,
            "disks": disks,
            "unreadable": objects,
        }));
    }
    write_line(&revocation_text(&disks, &objects, dry_run))
}

/// The objects that are affected, and the commands that follow.
fn revocation_text(disks: &[DiskSlots], objects: &[UnreadableObject], dry_run: bool) -> String {
    if disks.is_empty() {
        return "nothing is stored on it".to_owned();
    }
    let mut lines = Vec::new();
    match (objects.len(), dry_run) {
        (0, true) => lines.push("every object could be read without it".to_owned()),
        (0, false) => lines.push("every object can be read without it".to_owned()),
        (count, true) => lines.push(format!("{count} objects could not be read without it:")),
        (count, false) => lines.push(format!(
            "{count} objects cannot be read until its disks, or others that are offline, are back:"
        )),
    }
    for object in objects.iter().take(MAX_NAMED) {
        lines.push(format!(
            "  {}",
            cli::client::unreadable_objects::object_name(object)
        ));
    }
    if objects.len() > MAX_NAMED {
        let more = objects.len() - MAX_NAMED;
        lines.push(format!("  and {more} more: --json names all"));
    }
    if !dry_run {
        lines.push("another server can adopt the disks, with all their data:".to_owned());
        let adopt = |disk: &DiskSlots| format!("  strongroom disk adopt {} SERVER", disk.disk);
        lines.extend(disks.iter().map(adopt));
        lines.push("or move their slots to other disks, where the data is rebuilt:".to_owned());
        let drain = |disk: &DiskSlots| format!("  strongroom disk drain {}", disk.disk);
        lines.extend(disks.iter().map(drain));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Objects that cannot be read are counted, and some are named. The commands that follow name the disks.
    #[test]
    fn a_revoked_server_leaves_commands() {
        let disk = DiskSlots {
            disk: DiskId::new(9),
            node: NodeId::new(5),
            slots: 67,
            draining: false,
            capacity: None,
            failing: false,
        };
        let object = |number: usize| UnreadableObject {
            bucket: "data".to_owned().try_into().unwrap(),
            key: format!("model-{number}\n").try_into().unwrap(),
            upload: false,
        };
        let objects: Vec<_> = (0..158).map(object).collect();
        let text = revocation_text(&[disk], &objects, false);
        for part in [
            "158 objects cannot be read",
            "  data/model-0\\n\n",
            "and 138 more",
            "disk adopt disk9 SERVER",
            "disk drain disk9",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert!(!revocation_text(&[disk], &[], true).contains("adopt"));
        assert_eq!(revocation_text(&[], &[], false), "nothing is stored on it");
    }
}
