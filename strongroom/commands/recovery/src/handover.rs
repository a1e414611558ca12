//! Removes a metadata server, and waits while it hands over its audit trail.

use cli::client::server_names::known;
use client::RemoteMetadata;
use messages::metadata::MetadataError;
use messages::{AdminService, AuditTrails};
use types::NodeId;
use types::reason::Reason;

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
    // They only serve the note below, so a failure does not stop the removal.
    let anchors = servers.trail_anchors().await.unwrap_or_default();
    let name = known().shown(node);
    if is_silent && anchors.iter().any(|anchor| anchor.node == node) {
        eprintln!(
            "strongroom: {name} does not answer. Reports will have only those of its audit records that have reached the \
             data disks"
        );
    }
    loop {
        let removed = servers.remove_member(node).await;
        match removed.as_ref().err().and_then(progress) {
            Some(progress) => eprintln!("{name}: {progress}"),
            None => return removed,
        }
    }
}

/// How far the handover has come, if it is the reason for the error.
fn progress(error: &MetadataError) -> Option<&str> {
    match error {
        MetadataError::MembersUnchanged(text) if Reason::HandoverUnderWay.is_in_text(text) => {
            text.split(';').next()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_handover_is_waited_for() {
        for (text, expected) in [
            ("half; again [HandoverUnderWay]", Some("half")),
            ("it is the last voter", None),
        ] {
            let error = MetadataError::MembersUnchanged(text.into());
            assert_eq!(progress(&error), expected);
        }
    }
}
