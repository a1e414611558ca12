//! Releases a bucket that a restore has left open to its owner alone.

use super::Objects;
use messages::metadata::MetadataError;
use metadata_state::command::{Command, NamespaceCommand};
use types::id::BucketId;

impl Objects {
    /// The caller has checked that the owner or an operator asks.
    pub(crate) async fn release_bucket(&self, bucket: BucketId) -> Result<(), MetadataError> {
        let release = NamespaceCommand::ReleaseBucket { bucket };
        self.core.propose(Command::Namespace(release)).await?;
        tracing::warn!(%bucket, "a bucket is released: its policy and access control lists count again");
        Ok(())
    }
}
