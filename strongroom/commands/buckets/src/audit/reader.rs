//! Reads and verifies the trail of each metadata server.
//!
//! The servers send their frames as they are, and everything is verified here. A server cannot hide that its trail was
//! changed unless the log of all metadata servers was changed as well. That does not hold for the frames
//! that a server is allowed to skip.

use super::checkpoints::Checkpoints;
use anyhow::{Context, Result, ensure};
use ca::{Credentials, Identity, Role};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use futures::future::BoxFuture;
use host::metadata_connection::{MEMBERS, address_book};
use messages::calls::{Call, RemoteServices, Transport};
use messages::metadata::MetadataError;
use messages::trail::{AuditFilter, AuditGap, GapCause, TrailPage, TrailPosition, WantedRecords};
use messages::{AdminService, AuditTrails};
use metadata::{RecordSelection, TrailCheck, TrailReading};
use rpc::Channel;
use std::collections::BTreeMap;
use types::{HostAddress, NodeId};

/// What is known of all trails.
pub(super) struct VerifiedTrails {
    /// One for each server that is or was a metadata server.
    pub(super) checks: Vec<TrailCheck>,
    pub(super) gaps: Vec<AuditGap>,
    pub(super) found: RecordSelection,
    /// The end of each member's trail, signed by the member.
    pub(super) checkpoints: BTreeMap<NodeId, String>,
    /// Why trails of members could not be read.
    pub(super) failures: Vec<String>,
}

/// What the trails are read for.
#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    /// To verify them, apart from what lies before these checkpoints.
    Verify { after: &'a Checkpoints },
    /// To find records by the indexes.
    Search(&'a AuditFilter),
    /// To find the records of several filters among all frames.
    Scan(&'a [AuditFilter]),
}

/// Reads trails, and keeps the records that are wanted.
struct TrailReader<'a> {
    purpose: Purpose<'a>,
    reading: TrailReading,
    found: RecordSelection,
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
                421 => Err(MetadataError::Unavailable("it does not serve yet".into())),
                _ => {
                    let text = String::from_utf8_lossy(&answer).into_owned();
                    Err(MetadataError::Unavailable(text))
                }
            }
        })
    }
}

/// Verifies the trails of all metadata servers. They must have the `earlier` ends.
pub(super) fn read_trails(
    cluster: &Cluster,
    earlier: &Checkpoints,
    purpose: Purpose<'_>,
) -> Result<VerifiedTrails> {
    let (own, _) = cluster.caller()?;
    cluster.ask(async |servers: &RemoteMetadata| {
        let anchors = servers.trail_anchors().await;
        let anchors = anchors.context("asking for the known ends of the audit trails")?;
        let members = servers.members().await.context("asking for the members")?;
        let all = servers.servers().await.context("asking for the servers")?;
        let nodes: Vec<NodeId> = members.iter().map(|member| member.node).collect();
        let mut reader = TrailReader {
            purpose,
            reading: TrailReading::new(&nodes, &all, &anchors, earlier),
            found: RecordSelection::default(),
        };
        let (mut checkpoints, mut failures) = (BTreeMap::new(), Vec::new());
        let mut answering = Vec::new();
        for member in members {
            let (node, address) = (member.node, &member.address);
            let read = async {
                let server = connect(&own, node, address)?;
                let first = reader.read_trail(&server, node).await?;
                answering.push(server);
                anyhow::Ok(first.checkpoint)
            };
            match read.await {
                Ok(checkpoint) => checkpoints.extend(checkpoint.map(|text| (node, text))),
                Err(error) => {
                    reader.reading.give_up(node);
                    failures.push(format!(
                        "reading the audit trail of metadata server {} at {address}: {error:#}",
                        node.number()
                    ));
                }
            }
        }
        for former in reader.reading.stored_trails() {
            if let Err(error) = reader.read_store(&answering, former).await {
                let former = former.number();
                failures.push(format!(
                    "reading the stored trail of metadata server {former}: {error:#}"
                ));
            }
        }
        let TrailReader {
            mut reading, found, ..
        } = reader;
        reading.finish();
        let mut gaps = reading.take_gaps();
        gaps.retain(|gap| gap.cause != GapCause::NoLabels);
        Ok(VerifiedTrails {
            checks: reading.into_checks(),
            gaps,
            found,
            checkpoints,
            failures,
        })
    })
}

fn connect(own: &Credentials, node: NodeId, address: &str) -> Result<RemoteServices<OneServer>> {
    let address: HostAddress = address.parse().context("reading its address")?;
    let cluster = Identity::from_certificate(&own.certificate())?.cluster;
    let peer = Identity::server(cluster, Role::Metadata, node);
    let addresses = address_book(&BTreeMap::from([(node, address)]), MEMBERS);
    Ok(RemoteServices(OneServer(Channel::new(
        own, peer, addresses,
    )?)))
}

impl TrailReader<'_> {
    /// Reads the stored files of a former or silent member, from the first server that reaches them.
    async fn read_store(&mut self, servers: &[impl AuditTrails], former: NodeId) -> Result<()> {
        for server in servers {
            if self.read_trail(server, former).await?.on {
                break;
            }
        }
        Ok(())
    }

    /// Reads the trail of `node` from a server, and returns what its first page says about it.
    async fn read_trail(&mut self, server: &impl AuditTrails, node: NodeId) -> Result<TrailPage> {
        let filters = match self.purpose {
            Purpose::Verify { .. } => &[],
            Purpose::Search(filter) => std::slice::from_ref(filter),
            Purpose::Scan(filters) => filters,
        };

        let mut page = self.page(server, node, None).await?;
        self.reading.begin(node, &page);
        let first = TrailPage {
            on: page.on,
            checkpoint: page.checkpoint.take(),
            ..TrailPage::default()
        };
        loop {
            let mut take = |server, record| {
                (self.found).add(server, record, |it| {
                    filters.iter().any(|filter| filter.wants(it))
                });
            };
            for piece in &page.pieces {
                let read = self.reading.read(node, piece, &mut take);
                read.context("reading a record")?;
            }
            let Some(next) = page.next else { break };
            page = self.page(server, node, Some(next)).await?;
        }
        self.reading.end(node);
        Ok(first)
    }

    async fn page(
        &mut self,
        server: &impl AuditTrails,
        node: NodeId,
        from: Option<TrailPosition>,
    ) -> Result<TrailPage, MetadataError> {
        let is_member = self.reading.answers_for_itself(node);
        let wanted = match self.purpose {
            Purpose::Verify { after } => {
                WantedRecords::After(after.get(&node).map_or(0, |head| head.records))
            }
            Purpose::Search(filter) => WantedRecords::Matching {
                filter: filter.clone(),
                label: None,
            },
            Purpose::Scan(_) if is_member => return server.trail(from).await,
            Purpose::Scan(_) => WantedRecords::After(0),
        };
        let query = self.reading.query(node, wanted, self.found.awaited());
        server.search_trail(from, query).await
    }
}

impl VerifiedTrails {
    /// How many records were read and verified, and how many were skipped.
    pub(super) fn counts(&self) -> (u64, u64) {
        self.checks.iter().fold((0, 0), |(read, skipped), check| {
            let own = check.records.saturating_sub(check.skipped);
            (
                read.saturating_add(own),
                skipped.saturating_add(check.skipped),
            )
        })
    }

    /// Fails if a trail is not whole or a member does not answer, so that scripts notice it.
    pub(super) fn refuse_broken(&self) -> Result<()> {
        let broken = self.checks.iter().filter_map(|check| {
            let broken = check.broken.as_ref()?;
            Some(format!("server {}, {broken}", check.server.get()))
        });
        let broken: Vec<String> = broken.collect();
        ensure!(
            broken.is_empty(),
            "the audit trail is not intact: {}",
            broken.join("; ")
        );
        ensure!(self.failures.is_empty(), "{}", self.failures.join("; "));
        Ok(())
    }
}
