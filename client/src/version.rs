//! Versions of objects, in buckets that keep them or kept some.
//!
//! ```text
//! version   Some(name)   that version; a delete marker has no data: `DeleteMarker`
//!           None         the current version; if that is a delete marker, the object is deleted
//! ```
//!
//! Only the first lookup of a download names a version as S3 does. All later ones use the id that it returned, so that
//! a download ends with the bytes that it began with, whatever happens to the names.

use crate::context::ClientContext;
use crate::error::{BucketError, DeleteError, GetError, ListError, PutError};
use crate::read::download::{Download, ObjectHead};
use crate::{Client, KnownBucket, StoredObject, WantedRange};
use messages::metadata::{
    Bucket, DeleteObject, DeletedObject, ListVersions, LocatedVersion, LookupRange, MetadataError,
    ObjectVersion, SetObjectAcl, SetTags, SetVersioning, Tags, VersionPage, VersionTags,
    Versioning, WriteCondition,
};
use types::ObjectKey;
use types::acl::Acl;

impl Client {
    /// Sets whether a bucket keeps versions: `Enabled` or `Suspended`. It never becomes unversioned again.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn set_versioning(
        &self,
        bucket: &Bucket,
        versioning: Versioning,
    ) -> Result<(), BucketError> {
        let send = |request| {
            self.context.metadata.set_versioning(SetVersioning {
                request,
                bucket: bucket.id,
                versioning,
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// Reads a version of an object, or a range or part of it.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, and those of [`Self::get`].
    pub async fn get_version(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        wanted: LookupRange,
    ) -> Result<Download, GetError> {
        self.get_with_key(bucket, key, version, wanted, None).await
    }

    /// The metadata of a version of an object. For [`LookupRange::Part`], also where that part lies in it.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, and those of [`Self::head`].
    pub async fn head_version<'b>(
        &self,
        bucket: impl Into<KnownBucket<'b>>,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        wanted: LookupRange,
    ) -> Result<ObjectHead, GetError> {
        let wanted = WantedRange::of_get(bucket.into(), key, version, wanted);
        Ok(ObjectHead::of(
            &self.context.look_up_version(&wanted).await?,
        ))
    }

    /// Deletes a version for good. Without `version`, deletes the object: a delete marker becomes its current version.
    /// `condition` is about the current version, and a delete marker counts as no object. Deleting what does not exist
    /// succeeds, unless the condition requires a version.
    ///
    /// # Errors
    /// When the bucket does not exist, the condition is not met, or the metadata service does not answer.
    pub async fn delete_version(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        condition: WriteCondition,
    ) -> Result<DeletedObject, DeleteError> {
        let marker = self.context.random_version();
        let send = |request| {
            let delete = DeleteObject {
                request,
                bucket: bucket.id,
                key: key.clone(),
                condition: condition.clone(),
            };
            self.context
                .metadata
                .delete_version(delete, version, marker)
        };
        Ok(self.context.execute(send).await?)
    }

    /// One page of the versions and delete markers of a bucket.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn list_versions(&self, list: ListVersions) -> Result<VersionPage, ListError> {
        let ask = || self.context.metadata.list_versions(list.clone());
        Ok(self.context.metadata.call(ask).await?)
    }

    /// Sets all tags of a version. Returns the version's name, or `None` in an unversioned bucket.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, and those of [`Self::set_tags`].
    pub async fn set_version_tags(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        version: Option<ObjectVersion>,
        tags: Tags,
    ) -> Result<Option<ObjectVersion>, PutError> {
        let send = |request| {
            let set = SetTags {
                request,
                bucket: bucket.id,
                key: key.clone(),
                tags: tags.clone(),
            };
            self.context.metadata.set_version_tags(set, version)
        };
        self.context.execute_commit(send).await
    }

    /// Sets the access control list of a version. Returns the version's name, or `None` in an unversioned bucket.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, and those of [`Self::set_tags`].
    pub async fn set_object_acl(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        version: Option<ObjectVersion>,
        acl: Option<Acl>,
    ) -> Result<Option<ObjectVersion>, PutError> {
        let send = |request| {
            let set = SetObjectAcl {
                request,
                bucket: bucket.id,
                key: key.clone(),
                acl: acl.clone(),
            };
            self.context.metadata.set_object_acl(set, version)
        };
        self.context.execute_commit(send).await
    }

    /// The tags of a version.
    ///
    /// # Errors
    /// `DeleteMarker`, `NoSuchVersion`, and those of [`Self::tags`].
    pub async fn version_tags(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<VersionTags, GetError> {
        let metadata = &self.context.metadata;
        let get = || metadata.version_tags(bucket.id, key.clone(), version);
        Ok(metadata.call(get).await?)
    }
}

impl ClientContext {
    /// Looks a version up, or the current one. Only a lookup without a name in an unversioned bucket can share a call
    /// with others.
    pub(crate) async fn look_up_version(
        &self,
        wanted: &WantedRange<'_>,
    ) -> Result<LocatedVersion, MetadataError> {
        let (known, version, lookup) = (wanted.bucket, wanted.version, wanted.lookup());
        let found = if version.is_none() && known.bucket.versioning == Versioning::Unversioned {
            let found = self.look_up(lookup).await;
            found.map(|object| LocatedVersion { object, version })
        } else {
            self.look_up_with(&self.version_lookups, (lookup, version))
                .await
        };
        known.note(&found);
        found
    }
}

impl StoredObject {
    /// The new version, as S3 names it in the answer to an upload. `None`: the bucket is unversioned, or versioning is
    /// suspended. S3 names a null version only when it is read, listed or deleted.
    pub fn name_in(&self, bucket: &Bucket) -> Option<ObjectVersion> {
        let name = ObjectVersion::Id(self.version);
        (bucket.versioning == Versioning::Enabled).then_some(name)
    }
}
