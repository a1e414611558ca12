//! Answers operators who recode buckets.

use super::CallingOperator;
use messages::metadata::MetadataError;
use messages::recoding::{BucketSpace, RecodeGoal, RecodingStatus};
use types::id::BucketId;

messages::recoding_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn recode_bucket(&self, bucket: BucketId, goal: RecodeGoal) -> Result<(), MetadataError> {
        self.server().recoder.start_recoding(bucket, goal).await
    }

    async fn recode_all(&self, goal: RecodeGoal) -> Result<u64, MetadataError> {
        self.server().recoder.start_recoding_all(goal).await
    }

    async fn stop_recoding(&self, bucket: Option<BucketId>) -> Result<u64, MetadataError> {
        self.server().recoder.stop_recodings(bucket).await
    }

    async fn bucket_space(&self, bucket: BucketId) -> Result<BucketSpace, MetadataError> {
        self.server().recoder.bucket_space(bucket).await
    }

    async fn recoding_status(&self) -> Result<RecodingStatus, MetadataError> {
        self.server().recoder.recoding_status().await
    }
}
