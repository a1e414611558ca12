//! Stops and erases the servers of leaving machines that the cluster has already removed.
//!
//! A stopped metadata server hears no notice of its removal, and the cluster no longer lists it at its address. So only the
//! certificate in its folder shows that an interrupted `apply`, or a `server rm` by hand, has left keys behind.

use super::description::ClusterDescription;
use super::plan::Plan;
use super::remote::{Server, on_each, servers_of};
use super::state::ClusterState;
use super::steps::{Input, Step};
use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::AdminService;
use messages::admin::ServerRole;
use types::{ClusterId, NodeId};

pub(super) fn add_steps(
    plan: &mut Plan,
    wanted: &ClusterDescription,
    state: &ClusterState,
    target: &Cluster,
) -> Result<()> {
    let mut servers = servers_of(wanted);
    servers.retain(|it| it.machine.leaving && state.find(it.machine, it.role).is_none());
    if servers.is_empty() {
        return Ok(());
    }
    let (cluster, removed) = (target.cluster_id()?, removed_servers(target)?);
    let found = on_each(&servers, |it| Ok(remaining_steps(it, cluster, &removed)))?;
    for (server, steps) in servers.iter().zip(found) {
        match steps {
            Ok(steps) => plan.steps.extend(steps),
            Err(error) => {
                plan.is_uncertain = true;
                plan.notes.push(format!(
                    "{}: {} may still have the cluster's keys, and cannot be read: {error:#}. If the machine is gone for \
                     good, delete it from the file",
                    server.machine.name,
                    server.data()
                ));
            }
        }
    }
    Ok(())
}

/// Fails if the machine of a metadata server cannot be asked.
fn remaining_steps(
    server: Server<'_>,
    cluster: ClusterId,
    removed: &[NodeId],
) -> Result<Vec<Step>> {
    let is_metadata = server.role == ServerRole::Metadata;
    // An erasure ends with the certificate.
    let has_remains = if is_metadata {
        server.has_file("server.pem")?
    } else {
        server.listens()
    };
    if !has_remains {
        return Ok(Vec::new());
    }
    let identity = server.certificate().map(|(_, holder)| holder.identity);
    ensure!(
        identity.is_some() || !is_metadata,
        "its certificate is not known"
    );
    let node = identity
        .filter(|identity| identity.cluster == cluster)
        .and_then(|identity| identity.node);
    let Some(node) = node.filter(|node| removed.contains(node)) else {
        return Ok(Vec::new());
    };
    let stop = server.fill(&server.commands.stop);
    let mut steps = vec![server.step("stops", stop, Input::Nothing)];
    if is_metadata {
        steps.push(server.erasure(cluster, node));
    }
    Ok(steps)
}

/// Empty until a restore is released, because a server from before the restore may have a newer state.
fn removed_servers(target: &Cluster) -> Result<Vec<NodeId>> {
    target.ask(async |metadata: &RemoteMetadata| {
        let hold = metadata.held().await;
        if hold.context("asking about restores")?.is_some() {
            return Ok(Vec::new());
        }
        let servers = AdminService::servers(metadata).await;
        let servers = servers.context("asking for the servers")?;
        let removed = servers.into_iter().filter(|server| server.removed);
        Ok(removed.map(|server| server.node).collect())
    })
}
