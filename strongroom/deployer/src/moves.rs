//! Follows servers to new addresses, and brings back those whose certificates are out of date.
//!
//! ```text
//! configuration --> certificate, restart --> the cluster records the address
//! ```
//!
//! The record comes last, so an interrupted move is repeated. Metadata servers move first, since nothing can be asked without
//! them. While most of them stay, the running servers follow by themselves. Otherwise all restart.

use super::certificates;
use super::description::{ClusterDescription, Machine, ports};
use super::plan::Plan;
use super::remote::{Server, listens, on_each, servers_of};
use super::server_config::listeners;
use super::state::{ClusterState, KnownServer};
use super::steps::{Action, Input, Step, quoted};
use super::whereabouts::{self, FoundServer};
use anyhow::Result;
use cli::client::cluster::{Cluster, MetadataAddresses};
use host::server_folder::MOVED_MEMBERS;
use messages::admin::ServerRole::{Gateway, Metadata};
use std::net::SocketAddr;
use std::time::Duration;
use types::NodeId;

/// It needs no running server.
pub(super) fn of_metadata_servers(wanted: &ClusterDescription, target: &Cluster) -> Result<Plan> {
    let mut plan = Plan::default();
    if !target.file().exists() {
        return Ok(plan);
    }
    update_profile(wanted, target)?;
    let mut members = target.metadata_addresses()?;
    let known = members.iter().map(|(node, address)| KnownServer {
        node: *node,
        role: Metadata,
        address: Some(address.to_string()),
        rack: None,
    });
    let mut moved = whereabouts::find(wanted, &Vec::from_iter(known), |_| false, target)?;
    moved.retain(FoundServer::has_moved);
    if moved.is_empty() {
        return Ok(plan);
    }
    members.extend(moved.iter().map(|it| (it.node, it.address())));
    let stays = |machine: &&Machine| {
        moved.iter().all(|it| it.server.machine != *machine) && listens(&machine.recorded(Metadata))
    };
    let readers = wanted
        .with_role(Metadata)
        .filter(|it| it.metadata_reader && members.values().any(|at| *at == it.recorded(Metadata)));
    let lacks_quorum = 2 * wanted.voters().filter(stays).count() + readers.count() <= members.len();
    plan.steps.extend(
        moved
            .iter()
            .map(|it| certificates::rehearse(it.server, &it.pem)),
    );
    let mut restarts = Vec::new();
    for (server, is_installed) in on_each(&servers_of(wanted), |it| Ok((it, it.is_installed())))? {
        let is_moved = moved
            .iter()
            .any(|it| (it.server.machine, Metadata) == (server.machine, server.role));
        match is_installed {
            Err(_) if server.role != Metadata => {
                plan.notes.push(format!(
                    "once its machine can be reached, run this, and restart the server:\n{}",
                    point(server, &members)
                ));
                continue;
            }
            Ok(true) if server.role != Metadata => plan.steps.push(point(server, &members)),
            Ok(true) if lacks_quorum => {
                let file = quoted(&format!("{}/{MOVED_MEMBERS}", server.data()));
                let write = format!("echo {} >{file}", quoted(&list(&members)));
                let write = server.commands.as_user(&["sh", "-c", &write]);
                plan.steps
                    .push(server.step("learns where the others are", write, Input::Nothing));
            }
            _ => continue,
        }
        // One that cannot listen yet gets its turn with the other servers.
        if lacks_quorum && !is_moved && (server.role == Metadata || server.listens()) {
            restarts.push(server.step(
                "restarts",
                server.fill(&server.commands.restart),
                Input::Nothing,
            ));
        }
    }
    plan.steps
        .extend(moved.iter().map(|it| move_server(it, it.server)));
    plan.steps.extend(restarts);
    plan.steps.push(record(&moved));
    Ok(plan)
}

/// Another operator may have moved them already.
fn update_profile(wanted: &ClusterDescription, target: &Cluster) -> Result<()> {
    let mut profile = target.connection_file()?;
    for machine in wanted.with_role(Metadata) {
        let address = machine.recorded(Metadata);
        if profile.metadata.values().any(|it| *it == address) || !listens(&address) {
            continue;
        }
        let told = target
            .server_at(machine.at(ports(Metadata).admin))?
            .get::<MetadataAddresses>("/metadata-servers");
        if let Some((node, _)) = told.into_iter().flatten().find(|(_, at)| *at == address)
            && target.answers_at(machine.at(ports(Metadata).admin), Metadata.into(), node)
            && let Some(known) = profile.metadata.get_mut(&node.get().to_string())
        {
            *known = address;
            profile.write(target.file())?;
        }
    }
    Ok(())
}

/// Changes `state` to what it is after the steps. A revoked server is not in it, and gets nothing.
pub(super) fn of_other_servers(
    wanted: &ClusterDescription,
    state: &mut ClusterState,
    target: &Cluster,
) -> Result<Vec<Step>> {
    let serves = |node| {
        state
            .disks
            .iter()
            .any(|it| it.node == node && it.folder.is_some())
    };
    let found = whereabouts::find(wanted, &state.servers, serves, target)?;
    // A gateway that has joined by hand has no recorded address.
    let needs_none =
        |it: &FoundServer<'_>| it.server.role == Gateway && it.recorded.is_none() && it.is_named();
    let (moved, mut stale): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|it| it.has_moved() && !needs_none(it));
    stale.retain(|it| !it.certificate.valid && it.server.role != Metadata);
    if moved.is_empty() && stale.is_empty() {
        return Ok(Vec::new());
    }
    let (issuer, members) = (
        certificates::find_issuer(wanted, target)?,
        target.metadata_addresses()?,
    );
    let mut steps = Vec::from_iter(
        stale
            .iter()
            .map(|it| certificates::renew(it.server, issuer, &it.pem)),
    );
    let still_serves = |it: &FoundServer<'_>| match (it.server.role, &it.recorded) {
        (Gateway, Some(old)) => {
            listens(old) && target.answers_at(old.clone(), Gateway.into(), it.node)
        }
        _ => serves(it.node),
    };
    let mut moved = Vec::from_iter(moved.into_iter().map(|it| (still_serves(&it), it)));
    moved.sort_by_key(|(serves, _)| *serves);
    for (serves, found) in moved {
        let (node, patience) = (found.node, Duration::ZERO);
        if serves {
            steps.push(Step {
                about: format!("{}: {node} may stop", found.server.machine.name),
                action: Action::MayStop { node, patience },
            });
        }
        if found.server.role != Metadata && !(found.is_named() && found.arrival().answers(target)) {
            steps.push(point(found.server, &members));
            steps.push(move_server(&found, issuer));
        }
        state.note_address(node, &found.address());
        steps.push(record(&[found]));
    }
    Ok(steps)
}

fn move_server(found: &FoundServer<'_>, issuer: Server<'_>) -> Step {
    let (server, machine) = (found.server, found.server.machine);
    let edits = listeners(server.role).map(|(key, port)| {
        format!(
            "s|^{key} *= *\"[^\"]*:{port}\"|{key} = \"{}\"|",
            SocketAddr::new(machine.listen_ip(), port)
        )
    });
    let edit = server
        .commands
        .as_user(&["sed", "-i", &edits.join("; "), &server.config_file()]);
    let names = machine.certificate_names();
    let (replace, input) =
        certificates::replacement(server, issuer, &found.pem, &Vec::from_iter(names));
    let what = format!(
        "moves to {}, with a certificate for that host, and restarts",
        found.address()
    );
    server.step(&what, format!("{edit} && {replace}"), input)
}

fn point(server: Server<'_>, members: &MetadataAddresses) -> Step {
    let words = [
        "metadata",
        "point",
        "--config",
        &server.config_file(),
        &list(members),
    ];
    server.step(
        "learns where the metadata servers are",
        server.commands.program(&words),
        Input::Nothing,
    )
}

fn record(moved: &[FoundServer<'_>]) -> Step {
    let places = moved
        .iter()
        .map(|it| format!("{} at {}", it.node, it.address()));
    Step {
        about: format!("the cluster records {}", Vec::from_iter(places).join(", ")),
        action: Action::SetAddresses(moved.iter().map(FoundServer::arrival).collect()),
    }
}

fn list(members: &MetadataAddresses) -> String {
    let pair = |(node, address): (&NodeId, _)| format!("{}={address}", node.get());
    Vec::from_iter(members.iter().map(pair)).join(",")
}
