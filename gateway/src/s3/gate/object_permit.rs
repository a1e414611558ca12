//! The data path for one object.

use super::access::Object;
use super::permit::Permit;
use crate::s3::protocol::version::version_in;
use client::{
    DeleteError, Download, GetError, NewMultipartUpload, ObjectHead, PutError, StoredObject, Upload,
};
use messages::metadata::{
    CopySource, DeletedObject, ListParts, LockChange, LookupRange, ObjectLock, ObjectVersion,
    PartPage, Tags, VersionTags, Versioning, WriteCondition,
};
use types::acl::Acl;
use types::attributes::{ChecksumAlgorithm, ChecksumKind};
use types::encryption::ObjectEncryption;
use types::secret::OutsideKey;
use types::size::ByteCount;
use types::{Attributes, ObjectKey, StorageClass, VersionId};

impl Permit<Object> {
    pub(crate) fn key(&self) -> &ObjectKey {
        &self.target.key
    }

    /// The version that is meant. `None`: the current one, which an unversioned bucket also calls `null`.
    pub(crate) fn version(&self) -> Option<ObjectVersion> {
        version_in(self.bucket(), self.target.version).unwrap_or(self.target.version)
    }

    pub(crate) async fn head(&self, wanted: LookupRange) -> Result<ObjectHead, GetError> {
        let version = self.stored_version(GetError::NoSuchVersion)?;
        self.read_fenced(|client, bucket| client.head_version(bucket, self.key(), version, wanted))
            .await
    }

    pub(crate) async fn get(
        &self,
        wanted: LookupRange,
        customer: Option<&OutsideKey>,
    ) -> Result<Download, GetError> {
        let version = self.stored_version(GetError::NoSuchVersion)?;
        self.read_fenced(|client, bucket| {
            client.get_with_key(bucket, self.key(), version, wanted, customer)
        })
        .await
    }

    /// The parts of the version in `head`.
    pub(crate) async fn parts(
        &self,
        head: &ObjectHead,
        after: u32,
        limit: u32,
    ) -> Result<PartPage, GetError> {
        let (key, upload) = (self.key().clone(), head.version);
        self.read(|client, bucket| {
            client.parts(ListParts {
                bucket: bucket.id,
                key,
                upload,
                after,
                limit,
            })
        })
        .await
    }

    pub(crate) async fn tags(&self) -> Result<VersionTags, GetError> {
        self.tags_of(self.stored_version(GetError::NoSuchVersion)?)
            .await
    }

    /// The tags of the version in `head`.
    pub(crate) async fn tags_in(&self, head: &ObjectHead) -> Result<Tags, GetError> {
        match head.tags {
            0 => Ok(Tags::default()),
            _ => Ok(self.tags_of(head.name).await?.tags),
        }
    }

    /// Returns the version that has the tags.
    pub(crate) async fn set_tags(&self, tags: Tags) -> Result<Option<ObjectVersion>, PutError> {
        let (key, version) = (
            self.key().clone(),
            self.stored_version(PutError::NoSuchVersion)?,
        );
        match self.bucket().versioning {
            Versioning::Unversioned => self
                .write(|client, bucket| client.set_tags(bucket, key, tags))
                .await
                .map(|()| None),
            _ => {
                self.write(|client, bucket| client.set_version_tags(bucket, key, version, tags))
                    .await
            }
        }
    }

    pub(crate) async fn set_acl(&self, acl: Option<Acl>) -> Result<(), PutError> {
        let (key, version) = (
            self.key().clone(),
            self.stored_version(PutError::NoSuchVersion)?,
        );
        self.write(|client, bucket| client.set_object_acl(bucket, key, version, acl))
            .await
            .map(drop)
    }

    /// `bypass`: retention in governance mode does not hold it back.
    pub(crate) async fn set_lock(&self, change: LockChange, bypass: bool) -> Result<(), PutError> {
        let Object { key, version } = &self.target;
        self.write(|client, bucket| client.set_object_lock(bucket, key, *version, change, bypass))
            .await
    }

    /// Begins to write the object. [`Self::commit`] makes it visible.
    pub(crate) async fn put(
        &self,
        class: StorageClass,
        length: Option<ByteCount>,
    ) -> Result<Upload, PutError> {
        let placed = self.placed(class).await?;
        // New data keys would be recorded for this request.
        if !self.seen.is_confirmed() && !self.asker.client().has_issued_blob(self.bucket()) {
            self.asker.confirm(&self.seen).await?;
        }
        let upload = self.write_fenced(|client, _| client.put(&placed, self.key().clone(), length));
        Ok(upload.await?.fenced_by(self.seen.recalled.clone()))
    }

    /// The same for a copy of the version in `head`, which `source` may read. The copy is recorded with its source.
    pub(crate) async fn put_copy(
        &self,
        source: &Self,
        head: &ObjectHead,
        class: StorageClass,
    ) -> Result<Upload, PutError> {
        let upload = self.put(class, Some(head.length)).await?;
        Ok(upload.copied_from(source.located(head)))
    }

    /// The encryption that the object gets in a fork: see [`client::Client::fork_encryption`].
    pub(crate) async fn fork_encryption(
        &self,
        source: Option<&ObjectEncryption>,
        default: Option<ObjectEncryption>,
    ) -> Result<Option<ObjectEncryption>, GetError> {
        self.write(|client, bucket| client.fork_encryption(bucket, source, default))
            .await
    }

    pub(crate) async fn commit(
        &self,
        upload: Upload,
        attributes: Attributes,
        tags: Tags,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        self.write_fenced(|_, _| upload.finish(attributes, tags, condition))
            .await
    }

    /// Writes the object as a reference to the bytes of the version in `head`, which `source` may read.
    pub(crate) async fn copy(
        &self,
        (source, head): (&Self, &ObjectHead),
        attributes: Attributes,
        tags: Tags,
        lock: ObjectLock,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let (source, key) = (source.located(head), self.key().clone());
        self.write(|client, bucket| {
            client.copy(source, bucket, key, attributes, tags, lock, condition)
        })
        .await
    }

    /// Begins a multipart upload of the object.
    pub(crate) async fn begin_upload(
        &self,
        initiator: &str,
        attributes: Attributes,
        checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
        tags: Tags,
        lock: ObjectLock,
    ) -> Result<VersionId, PutError> {
        let (bucket, key, owner) = (self.bucket(), self.key().clone(), initiator.to_owned());
        let new = NewMultipartUpload {
            bucket,
            key,
            owner,
            attributes,
            checksum,
            tags,
            lock,
        };
        self.write(|client, _| client.begin_upload(new)).await
    }

    /// Deletes the object in an unversioned bucket.
    pub(crate) async fn delete_unversioned(
        &self,
        condition: WriteCondition,
    ) -> Result<(), DeleteError> {
        self.write(|client, bucket| client.delete(bucket, self.key(), condition))
            .await
    }

    /// Deletes the version that was named, or hides the object. `bypass` is as for [`Self::set_lock`].
    pub(crate) async fn delete(
        &self,
        condition: WriteCondition,
        bypass: bool,
    ) -> Result<DeletedObject, DeleteError> {
        let key = self.key();
        match self.target.version {
            Some(version) if bypass => {
                self.write(|client, bucket| {
                    client.delete_governed_version(bucket, key, version, condition)
                })
                .await
            }
            named => {
                self.write(|client, bucket| client.delete_version(bucket, key, named, condition))
                    .await
            }
        }
    }

    /// The version in `head` as the source of a copy.
    pub(super) fn located(&self, head: &ObjectHead) -> CopySource {
        // What a version of a data set shows is stored in the bucket that it was made of.
        let bucket = self.bucket();
        CopySource {
            bucket: bucket
                .dataset
                .as_ref()
                .map_or(bucket.id, |source| source.bucket),
            key: self.key().clone(),
            version: head.version,
        }
    }

    /// The version to look up, or `missing` if the bucket cannot have it.
    pub(super) fn stored_version<E>(&self, missing: E) -> Result<Option<ObjectVersion>, E> {
        version_in(self.bucket(), self.target.version).map_err(|_| missing)
    }

    async fn tags_of(&self, version: Option<ObjectVersion>) -> Result<VersionTags, GetError> {
        if self.bucket().versioning != Versioning::Unversioned {
            return self
                .read(|client, bucket| client.version_tags(bucket, self.key(), version))
                .await;
        }
        let tags = self
            .read(|client, bucket| client.tags(bucket, self.key()))
            .await?;
        Ok(VersionTags {
            version: None,
            tags,
        })
    }
}
