//! Removes a metadata server, and waits while it hands over its audit trail.

use cli::client::server_names::known;
use client::RemoteMetadata;
use messages::metadata::MetadataError;
use messages::trail::HANDOVER_UNDER_WAY;
use messages::{AdminService, AuditTrails};
use types::NodeId;

/// A server that has not answered the leader for so many milliseconds is probably lost.
const SILENT_MS: u64 = 2000;

/// Removes a member. Each call copies a part of its trail.
pub(crate) async fn remove_member(
    servers: &RemoteMetadata,
    node: NodeId,
) -> Result<(), MetadataError> {
    let member = servers
        .members()
        .await?
        .into_iter()
        .find(|it| it.node == node);
    let is_silent =
        member.is_some_and(|it| !it.leader && it.silent_ms.is_none_or(|ms| ms > SILENT_MS));
    // Earlier builds have no trails.
    let anchors = servers.trail_anchors().await.unwrap_or_default();
    let name = known().shown(node);
    if is_silent && anchors.iter().any(|anchor| anchor.node == node) {
        eprintln!(
            "strongroom: {name} does not answer. Unless it hands over its audit trail now, reports will name it as not \
             covered"
        );
    }
    loop {
        match servers.remove_member(node).await {
            Err(MetadataError::MembersUnchanged(text)) if text.starts_with(HANDOVER_UNDER_WAY) => {
                let progress = text.split(';').next().unwrap_or_default();
                eprintln!("{name}: {progress}");
            }
            removed => return removed,
        }
    }
}
