//! Versions of data sets.

use crate::Client;
use crate::error::BucketError;
use messages::metadata::{
    Bucket, Dataset, DatasetDescription, DatasetIdentity, DatasetStaging, DropDataset,
    MetadataError, NameDataset,
};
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
        description: Option<&DatasetDescription>,
    ) -> Result<Dataset, BucketError> {
        let identity = DatasetIdentity(*self.context.random_version().as_bytes());
        let metadata = &self.context.metadata;
        let send = |request| {
            let name = NameDataset {
                request,
                bucket: bucket.id,
                number,
                prefix: prefix.cloned(),
            };
            let description = description.cloned().unwrap_or_default();
            metadata.name_described_dataset(name, identity, description)
        };
        Ok(self.context.execute(send).await?)
    }

    /// What a version of a data set says about itself. `version` is the read-only bucket.
    ///
    /// # Errors
    /// When it does not exist, or the metadata service does not answer.
    pub async fn dataset_description(
        &self,
        version: &Bucket,
    ) -> Result<DatasetDescription, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata
            .call(|| metadata.dataset_description(version.id))
            .await?)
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

    /// The versions of a bucket that have these ids. A metadata server of 0.5.0 returns all versions.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn selected_datasets(
        &self,
        bucket: BucketId,
        ids: &[BucketId],
    ) -> Result<Vec<Dataset>, BucketError> {
        let metadata = &self.context.metadata;
        let ask = || metadata.selected_datasets(bucket, ids.to_vec());
        match metadata.call(ask).await {
            Err(MetadataError::NoSuchCall) => self.datasets(bucket).await,
            found => Ok(found?),
        }
    }
}
