//! Scrubs all disks of a cluster for an operator. All storage servers are called at once, each with a timeout. The
//! result names those that did not answer.

use super::{REPORT_TIMEOUT, StorageNodes};
use futures::future::join_all;
use messages::scrub::{DiskScrubStatus, ScrubError};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use types::{DiskId, NodeId};

/// The progress of the scrub of all disks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The disks of all servers that answered, in the order of their ids.
    pub disks: Vec<DiskScrubStatus>,
    /// The servers that did not answer.
    pub silent: Vec<UnresponsiveNode>,
}

/// A server that did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnresponsiveNode {
    pub node: NodeId,
    /// Its disks. Nothing is known about their scrub.
    pub disks: Vec<DiskId>,
}

/// Why a scrub did not begin, or not on every server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BeginScrubError {
    /// A server refused it.
    #[error(transparent)]
    Refused(#[from] ScrubError),
    /// These servers did not answer. The scrub has begun on all others.
    #[error("no answer from {}; run the command again when they answer. On all other servers the scrub has begun", join_ids(.0))]
    Silent(Vec<NodeId>),
}

fn join_ids(nodes: &[NodeId]) -> String {
    let nodes = nodes.iter().map(NodeId::to_string);
    nodes.collect::<Vec<_>>().join(", ")
}

impl StorageNodes {
    /// Begins to scrub a disk, or all disks that serve. Only gateways may do this: storage servers refuse each other.
    ///
    /// # Errors
    /// When the disk does not exist or does not serve, or a server does not answer.
    pub async fn begin_scrub(&self, disk: Option<DiskId>) -> Result<(), BeginScrubError> {
        let mut asked = self.expected_disks().await;
        asked.retain(|node, _| !self.is_removed(*node));
        if let Some(disk) = disk {
            asked.retain(|_, disks| disks.contains(&disk));
            if asked.is_empty() {
                return Err(ScrubError::Unknown(disk).into());
            }
        }
        let begun = asked
            .into_keys()
            .map(async |node| (node, self.begin_scrub_on(node, disk).await));
        let mut silent = Vec::new();
        for (node, begun) in join_all(begun).await {
            match begun {
                Some(begun) => begun?,
                None => silent.push(node),
            }
        }
        if silent.is_empty() {
            return Ok(());
        }
        Err(BeginScrubError::Silent(silent))
    }

    async fn begin_scrub_on(
        &self,
        node: NodeId,
        disk: Option<DiskId>,
    ) -> Option<Result<(), ScrubError>> {
        let remote = self.remote_node(node)?;
        timeout(REPORT_TIMEOUT, remote.begin_scrub(disk))
            .await
            .ok()?
    }

    /// The progress of the scrub of all disks. Only for gateways, as [`StorageNodes::begin_scrub`].
    pub async fn scrub_status(&self) -> ScrubReport {
        let asked = self.expected_disks().await.into_iter();
        let asked = asked.map(async |(node, disks)| {
            let scrubs = self.scrub_status_of(node).await;
            self.log_availability(node, scrubs.is_some());
            (node, disks, scrubs)
        });
        let mut report = ScrubReport::default();
        for (node, disks, scrubs) in join_all(asked).await {
            match scrubs {
                Some(scrubs) => report.disks.extend(self.add_missing_disks(
                    node,
                    &disks,
                    scrubs,
                    |scrub| scrub.disk,
                    DiskScrubStatus::unavailable,
                )),
                None => report.silent.push(UnresponsiveNode { node, disks }),
            }
        }
        report.disks.sort_by_key(|scrub| scrub.disk);
        report
    }

    async fn scrub_status_of(&self, node: NodeId) -> Option<Vec<DiskScrubStatus>> {
        let remote = self.remote_node(node)?;
        timeout(REPORT_TIMEOUT, remote.scrub_status()).await.ok()?
    }
}
