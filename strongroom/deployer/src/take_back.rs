//! Takes back machines that were reinstalled. Their servers have lost their keys, so the cluster shuts these out, and new
//! servers join in their place. A new storage server adopts the data disks that it finds in its folders.
//!
//! A machine counts as reinstalled only if it runs commands, nothing listens at the server's address, and the server's
//! configuration is gone. A storage server that the file no longer names counts as lost only if nothing listens at its
//! address, and one of its disks is in another machine.

use super::data_disks::DataDisks;
use super::description::{ClusterDescription, ROLES};
use super::remote::{Server, listens, on_each, servers_of};
use super::state::{ClusterState, KnownServer};
use super::steps::{Action, Step};
use anyhow::{Result, ensure};
use messages::admin::ServerRole;
use std::collections::{BTreeMap, BTreeSet};
use types::{ClusterId, DiskId, NodeId};

/// Returns the steps that shut out the lost servers. Changes `state` to what it is after them, and adds the disks that
/// machines can adopt.
pub(super) fn shut_out_lost_servers(
    wanted: &ClusterDescription,
    state: &mut ClusterState,
    cluster: ClusterId,
) -> Result<Vec<Step>> {
    let of_role = |role| {
        let staying = wanted.with_role(role).filter(|machine| !machine.leaving);
        let commands = &wanted.commands;
        staying.map(move |machine| Server {
            commands,
            machine,
            role,
        })
    };
    let all: Vec<Server<'_>> = ROLES.into_iter().flat_map(of_role).collect();
    let lost = on_each(&all, |server| {
        let known = state.find(server.machine, server.role);
        let is_lost = |_: &_| !server.listens() && server.is_installed().is_ok_and(|it| !it);
        Ok(known.filter(is_lost).map(|known| (server, known.node)))
    })?;
    let lost_nodes = lost.iter().flatten().map(|(_, node)| *node).collect();
    refuse_moved(wanted, state, cluster, &lost_nodes)?;
    let mut steps = Vec::new();
    for (server, node) in lost.into_iter().flatten() {
        let mut step = |what: &str, words: [&str; 2]| {
            let words = [words[0], words[1], &node.number()].map(str::to_owned);
            steps.push(Step {
                about: format!("{}: was reinstalled, so {node} {what}", server.machine.name),
                action: Action::Here(words.into()),
            });
        };
        if state.members.remove(&node) {
            step("is no member any more", ["metadata", "remove"]);
        }
        match server.role {
            ServerRole::Metadata => step("leaves the cluster", ["server", "rm"]),
            _ => step("is revoked", ["server", "revoke"]),
        }
        state.servers.retain(|known| known.node != node);
    }

    let in_file = wanted
        .machines
        .iter()
        .filter_map(|it| state.find(it, ServerRole::Storage));
    let in_file: BTreeSet<NodeId> = in_file.map(|known| known.node).collect();
    let is_silent_stranger = |known: &&KnownServer| {
        let address = known.address.as_deref().and_then(|text| text.parse().ok());
        known.role == ServerRole::Storage
            && !in_file.contains(&known.node)
            && address.is_some_and(|it| !listens(&it))
    };
    let strangers: BTreeSet<NodeId> = state
        .servers
        .iter()
        .filter(is_silent_stranger)
        .map(|it| it.node)
        .collect();
    let is_gone =
        |node| strangers.contains(&node) || state.servers.iter().all(|known| known.node != node);
    let orphans = state.disks.iter().filter(|disk| is_gone(disk.node));
    let orphans: BTreeMap<DiskId, NodeId> = orphans.map(|it| (it.disk, it.node)).collect();
    if orphans.is_empty() {
        return Ok(steps);
    }
    let storage: Vec<Server<'_>> = of_role(ServerRole::Storage).collect();
    for found in DataDisks::find(&storage)?.of_cluster(cluster).0 {
        let (machine, disk) = (&found.server.machine.name, found.stamp.disk);
        let Some(node) = orphans.get(&disk) else {
            continue;
        };
        if let Some(at) = state.servers.iter().position(|known| known.node == *node) {
            ensure!(
                state
                    .find(found.server.machine, ServerRole::Storage)
                    .is_some()
                    || !found.server.is_installed()?,
                "{machine} has {disk} of {node}, but cannot join to adopt it: {} holds a server",
                found.server.data()
            );
            state.servers.remove(at);
            steps.push(Step {
                about: format!("{machine}: has {disk} of {node}, which is gone and is revoked"),
                action: Action::Here(vec![
                    "server".to_owned(),
                    "revoke".to_owned(),
                    node.number(),
                ]),
            });
        }
        state
            .adoptable
            .entry(machine.clone())
            .or_default()
            .push(disk);
    }
    Ok(steps)
}

/// A server under another address looks like a lost one and a new one. Its certificate tells who it is.
fn refuse_moved(
    wanted: &ClusterDescription,
    state: &ClusterState,
    cluster: ClusterId,
    lost: &BTreeSet<NodeId>,
) -> Result<()> {
    let (mut new, mut strangers) = (Vec::new(), Vec::from_iter(&state.servers));
    for server in servers_of(wanted) {
        match state.find(server.machine, server.role) {
            // An empty machine may have taken over its address.
            Some(known) if lost.contains(&known.node) => {}
            Some(known) => strangers.retain(|it| it.node != known.node),
            None => new.push(server),
        }
    }
    new.retain(|server| strangers.iter().any(|it| it.role == server.role));
    let moved = |server: Server<'_>| {
        let held = server.certificate()?.1.identity;
        let known = strangers
            .iter()
            .find(|it| (held.cluster, held.node) == (cluster, Some(it.node)))?;
        let (name, node, address) = (&server.machine.name, known.node, known.address.as_ref()?);
        Some(format!("\n  {name} has {node}, which joined as {address}"))
    };
    let moved = String::from_iter(
        on_each(&new, |server| Ok(moved(server)))?
            .into_iter()
            .flatten(),
    );
    ensure!(
        moved.is_empty(),
        "the file gives servers other addresses, and `deploy` cannot move a server. Give these machines \
         their old `host` again:{moved}"
    );
    Ok(())
}

/// A machine that still has a revoked server cannot join, and must not get a token: it may be captured.
pub(super) fn refuse_former(wanted: &ClusterDescription, state: &ClusterState) -> Result<()> {
    let mut servers = servers_of(wanted);
    servers.retain(|Server { machine, role, .. }| {
        !machine.leaving
            && state.find(machine, *role).is_none()
            && state.former.contains(&machine.recorded(*role))
    });
    let refuse = |server: Server<'_>| {
        ensure!(
            !server.is_installed().is_ok_and(|is| is),
            "{} holds a server that was removed or revoked. Delete it from the file, or reinstall its machine",
            server.data()
        );
        Ok(())
    };
    on_each(&servers, refuse).map(drop)
}
