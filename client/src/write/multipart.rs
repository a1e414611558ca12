//! Multipart uploads, except for the bytes of their parts, which are put like objects.
//!
//! The id of an upload becomes the version of its object. The gateway applies S3's rules for parts: their smallest
//! size, their order, and how ETags and checksums combine. It lists the parts, selects some, and completes the upload.
//! That is one command for any number of parts. If its outcome is unknown, look the object up: the upload is complete
//! if its id is the current version.

use crate::error::{GetError, ListError, PutError};
use crate::{Client, StoredObject};
use messages::metadata::{
    AbortUpload, Bucket, CompleteUpload, CreateUpload, ListParts, ListUploads, ObjectLock,
    PartPage, SelectedPart, Tags, UploadPage, WriteCondition,
};
use types::attributes::{ChecksumAlgorithm, ChecksumKind};
use types::{Attributes, ObjectKey, VersionId};

/// A new multipart upload.
#[derive(Clone, Debug)]
pub struct NewMultipartUpload<'a> {
    /// The bucket of the object.
    pub bucket: &'a Bucket,
    pub key: ObjectKey,
    /// The user who begins the upload.
    pub owner: String,
    /// Content headers and user metadata of the object.
    pub attributes: Attributes,
    /// The checksum that every part must have, and how the parts' checksums become the object's.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// The object's tags.
    pub tags: Tags,
    pub lock: ObjectLock,
}

impl Client {
    /// Begins a multipart upload.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn begin_upload(&self, new: NewMultipartUpload<'_>) -> Result<VersionId, PutError> {
        let upload = self.context.random_version();
        let send = |request| {
            let new = new.clone();
            self.context.metadata.create_upload(CreateUpload {
                request,
                bucket: new.bucket.id,
                key: new.key,
                upload,
                owner: new.owner,
                attributes: new.attributes,
                checksum: new.checksum,
                tags: new.tags,
                lock: new.lock,
            })
        };
        self.context.execute_commit(send).await?;
        Ok(upload)
    }

    /// Makes an object of parts of an upload, in ascending order of their numbers. Parts that are not selected are
    /// deleted.
    ///
    /// # Errors
    /// `PartChanged` if a part was uploaded again since it was listed; `NoSuchUpload` also if the upload was completed
    /// before; others: see [`PutError`].
    pub async fn complete_upload(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        upload: VersionId,
        parts: Vec<SelectedPart>,
        attributes: Attributes,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let send = |request| {
            self.context.metadata.complete_upload(CompleteUpload {
                request,
                bucket: bucket.id,
                key: key.clone(),
                upload,
                parts: parts.clone(),
                attributes: attributes.clone(),
                condition: condition.clone(),
            })
        };
        let modified = self.context.execute_commit(send).await?;
        Ok(StoredObject {
            version: upload,
            modified,
        })
    }

    /// Aborts an upload and deletes its parts.
    ///
    /// # Errors
    /// When the upload does not exist, or the metadata service does not answer.
    pub async fn abort_upload(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        upload: VersionId,
    ) -> Result<(), PutError> {
        let send = |request| {
            self.context.metadata.abort_upload(AbortUpload {
                request,
                bucket: bucket.id,
                key: key.clone(),
                upload,
            })
        };
        self.context.execute_commit(send).await
    }

    /// Lists parts of an upload, or of the object that it has become.
    ///
    /// # Errors
    /// `NoSuchUpload` if neither exists.
    pub async fn parts(&self, list: ListParts) -> Result<PartPage, GetError> {
        let ask = || self.context.metadata.list_parts(list.clone());
        Ok(self.context.metadata.call(ask).await?)
    }

    /// One page of the unfinished uploads of a bucket.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn uploads(&self, list: ListUploads) -> Result<UploadPage, ListError> {
        let ask = || self.context.metadata.list_uploads(list.clone());
        Ok(self.context.metadata.call(ask).await?)
    }
}
