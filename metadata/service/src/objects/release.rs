//! Releases a bucket that a restore has left open to its owner alone.

use crate::server::MetadataServer;
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::feature_level;
use types::id::BucketId;
use types::wire::metadata::MetadataError;

impl MetadataServer {
    /// The caller has checked that the owner or an operator asks.
    pub(crate) async fn release_bucket(&self, bucket: BucketId) -> Result<(), MetadataError> {
        // A server of an earlier build could no longer read the log.
        self.require_level(feature_level::CLOSINGS).await?;
        let release = NamespaceCommand::ReleaseBucket { bucket };
        self.propose(Command::Namespace(release)).await?;
        tracing::warn!(%bucket, "a bucket is released: its policy and access control lists count again");
        Ok(())
    }
}
