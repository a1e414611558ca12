//! Versions of data sets.

use crate::Client;
use crate::error::BucketError;
use types::wire::metadata::{Bucket, Dataset, DatasetStaging, DropDataset, NameDataset};
use types::{BucketId, ObjectKey};

impl Client {
    /// Makes a version of a data set: a read-only bucket with everything that `bucket` shows now, or with the keys that
    /// begin with `prefix`.
    ///
    /// # Errors
    /// `Exists` if there is such a version. Also when the bucket does not exist or has too many versions.
    pub async fn name_dataset(
        &self,
        bucket: &Bucket,
        number: u32,
        prefix: Option<&ObjectKey>,
    ) -> Result<Dataset, BucketError> {
        let send = |request| {
            self.context.metadata.name_dataset(NameDataset {
                request,
                bucket: bucket.id,
                number,
                prefix: prefix.cloned(),
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// Removes a version of a data set. `version` is the read-only bucket.
    ///
    /// # Errors
    /// When it does not exist.
    pub async fn drop_dataset(&self, version: &Bucket) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.drop_dataset(DropDataset {
                request,
                bucket: version.id,
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// Brings a version of a data set to flash and keeps it there, or ends that. `version` is the read-only bucket.
    ///
    /// # Errors
    /// When it does not exist, the cluster has no flash, or the metadata service does not answer.
    pub async fn stage_dataset(&self, version: &Bucket, staged: bool) -> Result<(), BucketError> {
        let metadata = &self.context.metadata;
        let call = || match staged {
            true => metadata.stage_dataset(version.id),
            false => metadata.unstage_dataset(version.id),
        };
        Ok(metadata.call(call).await?)
    }

    /// How far a version of a data set is on flash.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn dataset_staging(&self, version: &Bucket) -> Result<DatasetStaging, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata
            .call(|| metadata.dataset_staging(version.id))
            .await?)
    }

    /// The next page of the signed list of the objects in a data set version. `version` is the read-only bucket.
    ///
    /// # Errors
    /// When the version does not exist, or the metadata service does not answer.
    pub async fn signed_list(
        &self,
        version: &Bucket,
        after: Option<String>,
    ) -> Result<String, BucketError> {
        let metadata = &self.context.metadata;
        let page = metadata.call(|| metadata.signed_list(version.id, after.clone()));
        Ok(page.await?)
    }

    /// The data set versions of a bucket, the oldest first.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn datasets(&self, bucket: BucketId) -> Result<Vec<Dataset>, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata.call(|| metadata.datasets(bucket)).await?)
    }
}
