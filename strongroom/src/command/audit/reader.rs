//! Reads and verifies the trail of each metadata server.
//!
//! The servers send their frames as they are, and everything is verified here. A server cannot hide that its trail was
//! changed unless the log of all metadata servers was changed as well.

use super::checkpoints::Checkpoints;
use crate::command::client::cluster::Cluster;
use crate::metadata_connection::{MEMBERS, address_book};
use anyhow::{Context, Result, ensure};
use ca::{Credentials, Identity, Role};
use client::RemoteMetadata;
use futures::future::BoxFuture;
use metadata::{TrailCheck, TrailReading};
use rpc::Channel;
use std::collections::BTreeMap;
use types::wire::calls::{Call, RemoteServices, Transport};
use types::wire::metadata::MetadataError;
use types::wire::trail::{AuditGap, AuditRecord, GapCause};
use types::wire::{AdminService, AuditTrails};
use types::{HostAddress, NodeId};

/// What is known of all trails.
pub(super) struct VerifiedTrails {
    /// One for each server that is or was a metadata server.
    pub(super) checks: Vec<TrailCheck>,
    pub(super) gaps: Vec<AuditGap>,
    /// The end of each member's trail, signed by the member.
    pub(super) checkpoints: BTreeMap<NodeId, String>,
    /// Why trails of members could not be read.
    pub(super) failures: Vec<String>,
}

/// Calls one server, whether it leads or not.
struct OneServer(Channel);

impl Transport for OneServer {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let body = rpc::full_body(call.body);
            let (status, answer) = self
                .0
                .call(call.path, body)
                .await
                .map_err(|error| MetadataError::Unavailable(error.to_string()))?;
            match status.as_u16() {
                200 => Ok(answer.to_vec()),
                404 => Err(MetadataError::NoSuchCall),
                _ => {
                    let text = String::from_utf8_lossy(&answer).into_owned();
                    Err(MetadataError::Unavailable(text))
                }
            }
        })
    }
}

/// Verifies the trails of all metadata servers, and hands each record to `take`, with the server that has recorded it.
pub(super) fn read_trails(
    cluster: &Cluster,
    earlier: &Checkpoints,
    mut take: impl FnMut(NodeId, AuditRecord),
) -> Result<VerifiedTrails> {
    let (own, _) = cluster.caller()?;
    cluster.ask(async |servers: &RemoteMetadata| {
        let anchors = servers.trail_anchors().await;
        let anchors = anchors.context("asking for the known ends of the audit trails")?;
        let members = servers.members().await.context("asking for the members")?;
        let all = servers.servers().await.context("asking for the servers")?;
        let nodes: Vec<NodeId> = members.iter().map(|member| member.node).collect();
        let mut reading = TrailReading::new(&nodes, &all, &anchors, earlier);
        let (mut checkpoints, mut failures) = (BTreeMap::new(), Vec::new());
        for member in members {
            let (node, address) = (member.node, &member.address);
            match read_trail(&own, node, address, &mut reading, &mut take).await {
                Ok(checkpoint) => checkpoints.extend(checkpoint.map(|text| (node, text))),
                Err(error) => {
                    reading.give_up(node);
                    failures.push(format!(
                        "reading the audit trail of metadata server {} at {address}: {error:#}",
                        node.number()
                    ));
                }
            }
        }
        reading.finish();
        let mut gaps = reading.take_gaps();
        gaps.retain(|gap| gap.cause != GapCause::NoLabels);
        Ok(VerifiedTrails {
            checks: reading.into_checks(),
            gaps,
            checkpoints,
            failures,
        })
    })
}

/// Reads the trail of a member, and returns its checkpoint.
async fn read_trail(
    own: &Credentials,
    node: NodeId,
    address: &str,
    reading: &mut TrailReading,
    take: &mut impl FnMut(NodeId, AuditRecord),
) -> Result<Option<String>> {
    let address: HostAddress = address.parse().context("reading its address")?;
    let cluster = Identity::from_certificate(&own.certificate())?.cluster;
    let peer = Identity::server(cluster, Role::Metadata, node);
    let addresses = address_book(&BTreeMap::from([(node, address)]), MEMBERS);
    let server = RemoteServices(OneServer(Channel::new(own, peer, addresses)?));

    let mut page = server.trail(None).await?;
    reading.begin(node, &page);
    let checkpoint = page.checkpoint.take();
    loop {
        for piece in &page.pieces {
            reading
                .read(node, piece, take)
                .context("reading a record")?;
        }
        let Some(next) = page.next else { break };
        page = server.trail(Some(next)).await?;
    }
    reading.end(node);
    Ok(checkpoint)
}

impl VerifiedTrails {
    /// Fails if a trail is not whole or a member does not answer, so that scripts notice it.
    pub(super) fn refuse_broken(&self) -> Result<()> {
        let broken = self.checks.iter().filter_map(|check| {
            let broken = check.broken.as_ref()?;
            Some(format!("server {}, {broken}", check.server.get()))
        });
        let broken: Vec<String> = broken.collect();
        ensure!(
            broken.is_empty(),
            "the audit trail is not whole: {}",
            broken.join("; ")
        );
        ensure!(self.failures.is_empty(), "{}", self.failures.join("; "));
        Ok(())
    }
}
