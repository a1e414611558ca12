//! Object lock: of buckets, and of versions of objects.

use crate::error::{BucketError, DeleteError, PutError};
use crate::{Client, NewBucket};
use messages::metadata::{
    Bucket, BucketLock, DeleteObject, DeletedObject, LockChange, ObjectVersion, SetBucketLock,
    SetObjectLock, WriteCondition,
};
use types::ObjectKey;

impl Client {
    /// Creates a bucket with an object lock. It keeps versions from the start.
    ///
    /// # Errors
    /// When the name is taken.
    pub async fn create_locked_bucket(&self, new: NewBucket) -> Result<Bucket, BucketError> {
        let metadata = &self.context.metadata;
        let send = |request| metadata.create_locked_bucket(new.clone().into_request(request));
        Ok(self.context.execute(send).await?)
    }

    /// Gives a bucket an object lock, or changes its default retention.
    ///
    /// # Errors
    /// When the bucket does not keep versions.
    pub async fn set_bucket_lock(
        &self,
        bucket: &Bucket,
        lock: BucketLock,
    ) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.set_bucket_lock(SetBucketLock {
                request,
                bucket: bucket.id,
                lock,
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// Changes the lock of a version, or of the current one. `bypass`: a retention in governance mode may be shortened
    /// or removed.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, or `Refused` if the bucket has no object lock or the version's lock forbids the
    /// change.
    pub async fn set_object_lock(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        change: LockChange,
        bypass: bool,
    ) -> Result<(), PutError> {
        let send = |request| {
            let set = SetObjectLock {
                request,
                bucket: bucket.id,
                key: key.clone(),
                change,
                bypass,
            };
            self.context.metadata.set_object_lock(set, version)
        };
        self.context.execute_commit(send).await
    }

    /// Deletes a version for good, as [`Self::delete_version`] does, but also if it is retained in governance mode.
    ///
    /// # Errors
    /// As [`Self::delete_version`].
    pub async fn delete_governed_version(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: ObjectVersion,
        condition: WriteCondition,
    ) -> Result<DeletedObject, DeleteError> {
        let send = |request| {
            let delete = DeleteObject {
                request,
                bucket: bucket.id,
                key: key.clone(),
                condition: condition.clone(),
            };
            self.context
                .metadata
                .delete_governed_version(delete, version)
        };
        Ok(self.context.execute(send).await?)
    }
}
