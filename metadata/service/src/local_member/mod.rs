//! This server as a member of the Raft group, and what it measures in the rows that it has applied.

pub(crate) mod clock_drift;
pub(crate) mod lag_metrics;

use crate::recovery::config::RegistrarConfig;
use crate::server::MetadataServer;
use messages::metadata::MetadataError;
use metadata_raft::RaftNode;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use std::sync::Arc;

/// What backups, certificates, ring keys and the membership build on.
pub(crate) struct LocalMember {
    pub(crate) server: Arc<MetadataServer>,
    pub(crate) node: Arc<RaftNode>,
    /// `None`: servers do not join through this server.
    pub(crate) config: Option<Arc<RegistrarConfig>>,
}

impl LocalMember {
    /// Whether this server leads, as far as it knows.
    pub(crate) fn leads(&self) -> bool {
        self.node.leadership().leader == Some(self.node.id())
    }

    pub(crate) async fn propose(&self, command: ClusterCommand) -> Result<Reply, MetadataError> {
        let command = Command::Cluster(command);
        self.server.core.propose(command).await
    }

    pub(crate) fn require_config(&self) -> Result<&Arc<RegistrarConfig>, MetadataError> {
        self.config.as_ref().ok_or_else(|| {
            let text = "the cluster's authority is not kept by its metadata servers";
            MetadataError::MembersUnchanged(text.to_owned())
        })
    }

    pub(crate) fn applied<T>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError>,
    ) -> Result<T, MetadataError> {
        let read = read(&self.node.applied_rows());
        read.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }
}
