//! Buckets, and the tags of buckets and objects. Tags are always set as a whole.

use crate::Client;
use crate::error::{BucketError, GetError, PutError};
use messages::metadata::{
    Bucket, BucketSetting, CreateBucket, DeleteBucket, ListBuckets, MetadataError,
    SetBucketSetting, SetBucketTags, SetTags, Tags,
};
use types::label::Label;
use types::{BucketName, ObjectKey, Profile, RequestId, TenantId};

/// A bucket to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewBucket {
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// The id of the user who owns it.
    pub owner: String,
    pub name: BucketName,
    pub label: Label,
    /// The profile of its objects. `None`: the cluster's default.
    pub profile: Option<Profile>,
}

impl NewBucket {
    pub(crate) fn into_request(self, request: RequestId) -> CreateBucket {
        CreateBucket {
            request,
            tenant: self.tenant,
            owner: self.owner,
            name: self.name,
            label: self.label,
            profile: self.profile,
        }
    }
}

impl Client {
    /// Creates a bucket.
    ///
    /// # Errors
    /// When the name is taken.
    pub async fn create_bucket(&self, new: NewBucket) -> Result<Bucket, BucketError> {
        let metadata = &self.context.metadata;
        let send = |request| metadata.create_bucket(new.clone().into_request(request));
        Ok(self.context.execute(send).await?)
    }

    /// Whether the cluster has reached a feature level, so that all gateways know what it adds. Once it has, this needs
    /// no call.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn has_feature_level(&self, level: u32) -> Result<bool, BucketError> {
        Ok(self.context.has_feature_level(level).await?)
    }

    /// Deletes an empty bucket.
    ///
    /// # Errors
    /// When the bucket does not exist, or holds objects.
    pub async fn delete_bucket(&self, bucket: &Bucket) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.delete_bucket(DeleteBucket {
                request,
                bucket: bucket.id,
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// The buckets with a name: at most one for each label.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn buckets_named(&self, name: &BucketName) -> Result<Vec<Bucket>, BucketError> {
        Ok(self.look_up_buckets(name).await?)
    }

    pub(crate) async fn look_up_buckets(
        &self,
        name: &BucketName,
    ) -> Result<Vec<Bucket>, MetadataError> {
        let metadata = &self.context.metadata;
        let (lookups, call) = (&self.context.bucket_lookups, || {
            metadata.buckets_named(name.clone())
        });
        let named = metadata.call(|| lookups.look_up(name, call)).await;
        named.inspect(|named| self.context.bucket_memory.remember(name, named))
    }

    /// All buckets, in the order of their names.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn buckets(&self) -> Result<Vec<Bucket>, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata.call(|| metadata.buckets()).await?)
    }

    /// A page of an owner's buckets, in the order of their names. A metadata server of 0.5.0 returns all buckets.
    ///
    /// # Errors
    /// When the metadata service does not answer.
    pub async fn list_buckets(&self, query: ListBuckets) -> Result<Vec<Bucket>, BucketError> {
        let metadata = &self.context.metadata;
        match metadata.call(|| metadata.list_buckets(query.clone())).await {
            Err(MetadataError::NoSuchCall) => self.buckets().await,
            page => Ok(page?),
        }
    }

    /// Sets all tags of an object's current version.
    ///
    /// # Errors
    /// When the object does not exist, or the metadata service does not answer.
    pub async fn set_tags(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        tags: Tags,
    ) -> Result<(), PutError> {
        let send = |request| {
            self.context.metadata.set_tags(SetTags {
                request,
                bucket: bucket.id,
                key: key.clone(),
                tags: tags.clone(),
            })
        };
        self.context.execute_commit(send).await
    }

    /// The tags of an object's current version.
    ///
    /// # Errors
    /// When the object does not exist, or the metadata service does not answer.
    pub async fn tags(&self, bucket: &Bucket, key: &ObjectKey) -> Result<Tags, GetError> {
        let metadata = &self.context.metadata;
        let get = || metadata.tags(bucket.id, key.clone());
        Ok(metadata.call(get).await?)
    }

    /// Sets all tags of a bucket. `None` removes its tag set.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn set_bucket_tags(
        &self,
        bucket: &Bucket,
        tags: Option<Tags>,
    ) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.set_bucket_tags(SetBucketTags {
                request,
                bucket: bucket.id,
                tags: tags.clone(),
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// The tags of a bucket. `None` if it has no tag set.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn bucket_tags(&self, bucket: &Bucket) -> Result<Option<Tags>, BucketError> {
        let metadata = &self.context.metadata;
        Ok(metadata.call(|| metadata.bucket_tags(bucket.id)).await?)
    }

    /// Stores a setting of a bucket, or removes it. The arguments are as in [`SetBucketSetting`].
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn set_bucket_setting(
        &self,
        bucket: &Bucket,
        kind: BucketSetting,
        document: Option<String>,
        if_policy: Option<u64>,
        with: Option<(BucketSetting, Option<String>)>,
    ) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.set_bucket_setting(SetBucketSetting {
                request,
                bucket: bucket.id,
                kind,
                document: document.clone(),
                if_policy,
                with: with.clone(),
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// The document of a setting. Asks the metadata service only if the bucket has the setting.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn bucket_setting(
        &self,
        bucket: &Bucket,
        kind: BucketSetting,
    ) -> Result<Option<String>, BucketError> {
        if bucket.setting(kind).is_none() {
            return Ok(None);
        }
        let metadata = &self.context.metadata;
        Ok(metadata
            .call(|| metadata.bucket_setting(bucket.id, kind))
            .await?)
    }
}
