//! Gives a bucket another label. Everybody goes by it at once; what is stored is sealed again in the background
//! (`keys/rotation.rs`).

use super::Keys;
use crate::limits::bounded_label;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{Command, RelabelBucket};
use metadata_state::reply::Reply;
use types::Label;
use types::id::BucketId;

impl Keys {
    /// Gives a bucket a label that covers its present one, for its owner.
    pub(crate) async fn raise_label(
        &self,
        bucket: BucketId,
        from: Label,
        to: Label,
    ) -> Result<(), MetadataError> {
        if !to.dominates(&from) {
            let text = "this label would let others read the bucket: ask two operators".to_owned();
            return Err(MetadataError::Malformed(text));
        }
        let reason = String::new();
        let change = Relabel {
            bucket,
            from,
            to,
            reason,
        };
        self.relabel(RelabelBucket::OWNER, change).await.map(drop)
    }

    /// Gives a bucket another label for an operator, or asks for that as one of two.
    ///
    /// # Errors
    /// When the label is not allowed, or the service does not answer.
    pub async fn relabel(&self, by: u64, change: Relabel) -> Result<Relabelled, MetadataError> {
        bounded_label(&change.to)?;
        let bucket = change.bucket;
        let relabel = RelabelBucket {
            by,
            kek_version: self.install_next(bucket).await?,
            change,
        };
        match self.core.propose(Command::Relabel(relabel)).await? {
            Reply::Done => {
                tracing::warn!(operator = by, %bucket, "a bucket has another label");
                self.begin_raising_copies(bucket).await;
                Ok(Relabelled::Done)
            }
            Reply::Ids { first: request, .. } => {
                tracing::warn!(operator = by, %bucket, request, "an operator asks for another label of a bucket");
                Ok(Relabelled::Waiting { request })
            }
            _ => Err(unexpected_reply()),
        }
    }
}
