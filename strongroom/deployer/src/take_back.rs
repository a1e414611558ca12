//! Takes back machines that were reinstalled. Their servers have lost their keys, so the cluster shuts these out, and new
//! servers join in their place. A new storage server adopts the data disks that it finds in its folders.
//!
//! A server looks lost if its machine runs commands, nothing listens at its address, and its configuration is gone. So does a
//! storage server that the file no longer names, if nothing listens at its address and one of its disks is in another machine.
//! A folder that is not mounted looks the same. So `apply` leaves it to an operator to revoke such servers, and only a
//! restore shuts them out by itself.

use super::data_disks::DataDisks;
use super::description::{ClusterDescription, ROLES};
use super::remote::{Server, listens, on_each, servers_of};
use super::state::{ClusterState, KnownServer};
use super::steps::{Action, Step};
use anyhow::{Result, ensure};
use messages::admin::ServerRole;
use std::collections::{BTreeMap, BTreeSet};
use types::{ClusterId, DiskId, NodeId};

/// A server that looks lost.
struct LostServer {
    node: NodeId,
    role: ServerRole,
    is_member: bool,
    /// What was found, and where.
    evidence: String,
}

/// Fails while a server looks lost. Adds to `state` the disks of revoked servers that machines can adopt.
pub(super) fn refuse_lost_servers(
    wanted: &ClusterDescription,
    state: &mut ClusterState,
    cluster: ClusterId,
) -> Result<()> {
    let lost = find_lost_servers(wanted, state, cluster)?;
    let found = lost.iter().map(|it| format!("\n  {}", it.evidence));
    let commands = lost
        .iter()
        .map(|it| format!("\n  strongroom server revoke {}", it.node.number()));
    ensure!(
        lost.is_empty(),
        "nothing was changed, because servers are missing:{}\nIf a folder is not mounted, mount it and start its server. \
         If the servers are gone for good, as after a reinstallation, revoke them and apply the file again:{}",
        found.collect::<String>(),
        commands.collect::<String>()
    );
    Ok(())
}

/// Returns the steps that shut out the lost servers. Changes `state` to what it is after them, and adds the disks that
/// machines can adopt.
pub(super) fn shut_out_lost_servers(
    wanted: &ClusterDescription,
    state: &mut ClusterState,
    cluster: ClusterId,
) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    for lost in find_lost_servers(wanted, state, cluster)? {
        let mut step = |what: &str, words: [&str; 2]| {
            let words = [words[0], words[1], &lost.node.number()].map(str::to_owned);
            steps.push(Step {
                about: format!("{}, so {} {what}", lost.evidence, lost.node),
                action: Action::Here(words.into()),
            });
        };
        if lost.is_member {
            step("is no member any more", ["metadata", "remove"]);
        }
        match lost.role {
            ServerRole::Metadata => step("leaves the cluster", ["server", "rm"]),
            _ => step("is revoked", ["server", "revoke"]),
        }
    }
    Ok(steps)
}

/// Takes them out of `state`, and adds the disks that machines can then adopt.
fn find_lost_servers(
    wanted: &ClusterDescription,
    state: &mut ClusterState,
    cluster: ClusterId,
) -> Result<Vec<LostServer>> {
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
    let emptied = on_each(&all, |server| {
        let known = state.find(server.machine, server.role);
        let is_lost = |_: &_| !server.listens() && server.is_installed().is_ok_and(|it| !it);
        Ok(known.filter(is_lost).map(|known| (server, known.node)))
    })?;
    let mut lost = Vec::new();
    for (server, node) in emptied.into_iter().flatten() {
        for new in of_role(server.role).filter(|it| state.find(it.machine, it.role).is_none()) {
            ensure!(
                new.is_installed().is_ok(),
                "{node} is not on {} any more, and {} cannot be asked whether it has that server. Make this work there: {} true",
                server.machine.name,
                new.machine.name,
                new.fill(&new.commands.shell)
            );
        }
        let (machine, folder) = (&server.machine.name, server.data());
        lost.push(LostServer {
            node,
            role: server.role,
            is_member: state.members.remove(&node),
            evidence: format!("{machine}: {folder} lacks the configuration of {node}"),
        });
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
        return Ok(lost);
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
                "{machine} has {disk} of {node}, but cannot join to adopt it: {} holds a server. Move that away:\n  {}",
                found.server.data(),
                found.server.retirement().join("\n  ")
            );
            state.servers.remove(at);
            lost.push(LostServer {
                node: *node,
                role: ServerRole::Storage,
                is_member: false,
                evidence: format!("{machine}: has {disk} of {node}, which does not answer"),
            });
        }
        state
            .adoptable
            .entry(machine.clone())
            .or_default()
            .push(disk);
    }
    Ok(lost)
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
            "{} holds a server that is not in the cluster, such as a revoked one. Take that role out of the file, or reinstall \
             its machine. If you trust the machine, move the server away:\n  {}",
            server.data(),
            server.retirement().join("\n  ")
        );
        Ok(())
    };
    on_each(&servers, refuse).map(drop)
}
