//! Reports of the audit.

use crate::Client;
use crate::error::BucketError;
use messages::trail::{BucketReport, BucketReportPage};

impl Client {
    /// A page of the report on a bucket, for its owner.
    ///
    /// # Errors
    /// When the bucket does not exist, the position is wrong, or the metadata service does not answer.
    pub async fn bucket_report(
        &self,
        request: BucketReport,
    ) -> Result<BucketReportPage, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata
            .call(|| metadata.bucket_report(request.clone()))
            .await?)
    }
}
