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
    let mut steps = Vec::new();
    for (server, node) in lost.into_iter().flatten() {
        for new in of_role(server.role).filter(|it| state.find(it.machine, it.role).is_none()) {
            ensure!(
                new.is_installed().is_ok(),
                "{node} is not on {} any more, and {} cannot be asked whether it has that server",
                server.machine.name,
                new.machine.name
            );
        }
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
        known.role == ServerRole::Storage
            && !in_file.contains(&known.node)
            && known.recorded().is_none_or(|it| !listens(&it))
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

/// A machine that still has a revoked server cannot join, and must not get a token: it may be captured.
pub(super) fn refuse_former(wanted: &ClusterDescription, state: &ClusterState) -> Result<()> {
    let mut servers = servers_of(wanted);
    servers.retain(|Server { machine, role, .. }| {
        !machine.leaving && state.find(machine, *role).is_none() && state.former.contains(role)
    });
    let refuse = |server: Server<'_>| {
        ensure!(
            !server.is_installed().is_ok_and(|is| is),
            "{} holds a server that is not in the cluster, such as a revoked one. Delete it from the file, or reinstall its machine",
            server.data()
        );
        Ok(())
    };
    on_each(&servers, refuse).map(drop)
}
