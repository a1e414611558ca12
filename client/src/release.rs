//! Buckets that a restore has left open to their owners alone.

use crate::Client;
use crate::error::BucketError;
use messages::metadata::Bucket;

impl Client {
    /// Lets policies and access control lists open a bucket again. Only its owner may ask; the caller checks that.
    ///
    /// # Errors
    /// When there is no such bucket, or the metadata servers do not know the call.
    pub async fn release_bucket(&self, bucket: &Bucket) -> Result<(), BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata.call(|| metadata.release_bucket(bucket.id)).await?)
    }
}
