//! Labels of buckets.

use crate::Client;
use crate::error::BucketError;
use messages::metadata::Bucket;
use types::Label;

impl Client {
    /// Gives a bucket a label that covers its present one.
    ///
    /// # Errors
    /// When it does not, or the bucket has got another one meanwhile.
    pub async fn raise_label(&self, bucket: &Bucket, label: Label) -> Result<(), BucketError> {
        let metadata = &self.context.metadata;
        let raise = || metadata.raise_label(bucket.id, bucket.label.clone(), label.clone());
        metadata.call(raise).await?;
        // The bucket has a new key. Commits under the old one are refused.
        if let Some(session) = self.context.sessions.live_session() {
            session.issued.forget(bucket.id);
        }
        Ok(())
    }
}
