//! Reads and verifies the trail of each metadata server.
//!
//! The servers send their frames as they are, and everything is verified here. A server cannot hide that its trail was
//! changed unless the log of all metadata servers was changed as well.

use super::checkpoints::Checkpoints;
use crate::command::client::admin_client::Target;
use crate::command::client::metadata_client::ask_metadata;
use crate::metadata_connection::{MEMBERS, address_book};
use crate::role::credentials;
use anyhow::{Context, Result};
use ca::{Credentials, Identity, Role};
use client::RemoteMetadata;
use futures::future::BoxFuture;
use metadata::raft::trail::chain::{ChainBreak, ChainCheck};
use rpc::Channel;
use std::collections::BTreeMap;
use types::wire::calls::{Call, RemoteServices, Transport};
use types::wire::metadata::{MetadataError, WallTime};
use types::wire::trail::{AuditRecord, TrailAnchor, TrailHead, TrailPiece};
use types::wire::{AdminService, AuditTrails};
use types::{HostAddress, NodeId, codec};

/// What is known of one server's trail.
pub(super) struct TrailCheck {
    pub(super) server: u64,
    pub(super) on: bool,
    pub(super) records: u64,
    pub(super) first: Option<WallTime>,
    pub(super) last: Option<WallTime>,
    /// How many older records were removed as planned.
    pub(super) removed: u64,
    /// How many of the records the log of the metadata servers vouches for.
    pub(super) anchored: u64,
    /// Its end, signed by the server.
    pub(super) checkpoint: Option<String>,
    /// What is wrong first.
    pub(super) broken: Option<ChainBreak>,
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

/// Verifies the trails of all metadata servers, and hands each record to `take`, with the number of its server.
pub(super) fn read_trails(
    target: &Target,
    earlier: &Checkpoints,
    mut take: impl FnMut(u64, AuditRecord),
) -> Result<Vec<TrailCheck>> {
    let profile = target.profile()?;
    ask_metadata(target, async |servers: &RemoteMetadata| {
        let own = credentials(&profile.operator, &profile.operator, &profile.ca)?;
        let anchors = servers.trail_anchors().await;
        let anchors = anchors.context("asking for the known ends of the audit trails")?;
        let mut checks = Vec::new();
        for member in servers.members().await.context("asking for the servers")? {
            let (node, address) = (member.node, &member.address);
            let anchor = anchors.iter().find(|anchor| anchor.node == node);
            let signed = earlier.get(&node).copied();
            let check = read_trail(&own, node, address, anchor, signed, &mut take).await;
            checks.push(check.with_context(|| {
                format!("reading the audit trail of metadata server {node} at {address}")
            })?);
        }
        Ok(checks)
    })
}

async fn read_trail(
    own: &Credentials,
    node: NodeId,
    address: &str,
    anchor: Option<&TrailAnchor>,
    signed: Option<TrailHead>,
    take: &mut impl FnMut(u64, AuditRecord),
) -> Result<TrailCheck> {
    let address: HostAddress = address.parse().context("reading its address")?;
    let cluster = Identity::from_certificate(&own.certificate())?.cluster;
    let peer = Identity::server(cluster, Role::Metadata, node);
    let addresses = address_book(&BTreeMap::from([(node, address)]), MEMBERS);
    let server = RemoteServices(OneServer(Channel::new(own, peer, addresses)?));

    let mut page = server.trail(None).await?;
    let known = anchor.map(|anchor| [Some(anchor.head), anchor.lost]);
    let known = known.into_iter().flatten().flatten();
    let begins = anchor.map_or_else(TrailHead::default, |anchor| anchor.begins);
    let mut check = ChainCheck::new(known.chain(signed).chain([page.head])).from(begins);
    let mut found = TrailCheck {
        server: node.get(),
        removed: begins.records,
        on: page.on,
        records: 0,
        first: None,
        last: None,
        anchored: anchor.map_or(0, |anchor| anchor.head.records),
        checkpoint: page.checkpoint.take(),
        broken: None,
    };
    loop {
        for piece in std::mem::take(&mut page.pieces) {
            let broken = match &piece {
                TrailPiece::Damage(what) => Some(check.damage(what)),
                TrailPiece::Frame(plain) => {
                    let (frame, broken) = check.next(plain);
                    for record in frame.into_iter().flat_map(|frame| frame.records) {
                        let record: AuditRecord =
                            codec::decode(record).context("reading a record")?;
                        found.first.get_or_insert(record.time);
                        found.last = Some(record.time);
                        found.records += 1;
                        take(node.get(), record);
                    }
                    broken
                }
            };
            found.broken = found.broken.or(broken);
        }
        let Some(next) = page.next else { break };
        page = server.trail(Some(next)).await?;
    }
    found.broken = found.broken.or(check.finish().err());
    Ok(found)
}
