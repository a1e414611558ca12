//! Takes a server out of the metadata servers. Its audit trail is handed over first.

use super::{Registrar, membership_error};
use messages::metadata::MetadataError;
use messages::trail::HandoverPart;
use metadata_core::run_to_completion;
use std::sync::Arc;
use types::NodeId;

impl Registrar {
    /// Removes a member. A leader only hands over its leadership, and the next one removes it.
    pub(crate) async fn remove_with_trail(&self, node: NodeId) -> Result<(), MetadataError> {
        let (server, raft) = (Arc::clone(&self.member.server), Arc::clone(self.node()));
        if node == raft.id() {
            return raft.remove_member(node).await.map_err(membership_error);
        }
        run_to_completion(async move {
            let end = server.audit.take_over_trail(&raft, node).await?;
            if let Err(error) = raft.remove_member(node).await {
                if end != HandoverPart::Lost {
                    server.audit.cancel_handover(&raft, node).await;
                }
                return Err(membership_error(error));
            }
            server.audit.record_departure(node, end).await;
            Ok(())
        })
        .await
    }

    /// Removes a member that is in foreign hands. Nothing waits for it, and nothing that it says is kept.
    pub(crate) async fn remove_at_once(&self, node: NodeId) -> Result<(), MetadataError> {
        let removed = self.node().remove_member(node).await;
        removed.map_err(membership_error)?;
        self.server()
            .audit
            .record_departure(node, HandoverPart::Lost)
            .await;
        Ok(())
    }
}
