//! The data path for one multipart upload.

use super::access::{Object, OpenUpload};
use super::permit::Permit;
use crate::s3::protocol::error::ToS3;
use client::{GetError, ObjectHead, PutError, StoredObject, Upload as PartUpload};
use messages::metadata::{
    ListParts, LookupRange, ObjectVersion, PartPage, SelectedPart, Upload, Versioning, WallTime,
    WriteCondition,
};
use s3s::{S3ErrorCode, S3Result};
use types::attributes::Checksum;
use types::size::{ByteCount, ByteOffset};
use types::{Attributes, ObjectKey, StorageClass, VersionId};

impl Permit<OpenUpload> {
    pub(crate) fn key(&self) -> &ObjectKey {
        &self.target.key
    }

    /// The upload, without its parts. `NoSuchUpload` also if it was completed.
    pub(crate) async fn upload(&self) -> S3Result<Upload> {
        let page = self.parts(0, 0).await.map_err(ToS3::to_s3)?;
        page.upload.ok_or_else(|| S3ErrorCode::NoSuchUpload.into())
    }

    /// The parts of the upload, or of the object that it became.
    pub(crate) async fn parts(&self, after: u32, limit: u32) -> Result<PartPage, GetError> {
        let (key, upload) = self.name(GetError::NoSuchUpload)?;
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

    /// The object that the upload has become.
    pub(crate) async fn completed(&self) -> Result<ObjectHead, GetError> {
        let (key, upload) = self.name(GetError::NoSuchUpload)?;
        // A bucket that keeps versions may have newer ones by now.
        let version = (self.bucket().versioning != Versioning::Unversioned)
            .then_some(ObjectVersion::Id(upload));
        match self
            .read(|client, bucket| client.head_version(bucket, &key, version, LookupRange::Nothing))
            .await
        {
            Ok(head) if head.version == upload => Ok(head),
            Ok(_) | Err(GetError::NoSuchVersion | GetError::NoSuchObject) => {
                Err(GetError::NoSuchUpload)
            }
            // Versioning was turned on meanwhile.
            Err(GetError::DeleteMarker { .. }) => Err(GetError::NoSuchUpload),
            Err(error) => Err(error),
        }
    }

    /// Whether the key shows the object that the upload has become.
    pub(crate) async fn is_current(&self) -> Result<bool, GetError> {
        let (key, upload) = self.name(GetError::NoSuchUpload)?;
        let head = self
            .read(|client, bucket| client.head_version(bucket, &key, None, LookupRange::Nothing));
        match head.await {
            Ok(head) => Ok(head.version == upload),
            Err(GetError::NoSuchObject | GetError::DeleteMarker { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Begins to write a part. [`Self::commit_part`] adds it to the upload.
    pub(crate) async fn put_part(
        &self,
        number: u32,
        class: StorageClass,
        length: Option<ByteCount>,
    ) -> Result<PartUpload, PutError> {
        let (key, upload) = self.name(PutError::NoSuchUpload)?;
        let placed = self.placed(class).await?;
        self.write(|client, _| client.put_part(&placed, key, upload, number, length))
            .await
    }

    /// The same for a copy of bytes of the version in `head`, which `source` may read. The copy is recorded with its source.
    pub(crate) async fn put_copied_part(
        &self,
        number: u32,
        class: StorageClass,
        (source, head): (&Permit<Object>, &ObjectHead),
        length: ByteCount,
    ) -> Result<PartUpload, PutError> {
        let part = self.put_part(number, class, Some(length)).await?;
        Ok(part.copied_from(source.located(head)))
    }

    pub(crate) async fn commit_part(
        &self,
        part: PartUpload,
        etag: String,
        checksums: Vec<Checksum>,
    ) -> Result<WallTime, PutError> {
        self.write(|_, _| part.finish_part(etag, checksums)).await
    }

    /// Writes a part as a reference to bytes of the version in `head`, which `source` may read.
    pub(crate) async fn copy_part(
        &self,
        number: u32,
        (source, head): (&Permit<Object>, &ObjectHead),
        (first, length): (ByteOffset, ByteCount),
        etag: String,
        checksums: Vec<Checksum>,
    ) -> Result<WallTime, PutError> {
        let ((key, upload), source) = (self.name(PutError::NoSuchUpload)?, source.located(head));
        self.write(|client, bucket| {
            client.copy_part(
                source, first, length, bucket, key, upload, number, etag, checksums,
            )
        })
        .await
    }

    pub(crate) async fn complete(
        &self,
        parts: Vec<SelectedPart>,
        attributes: Attributes,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let (key, upload) = self.name(PutError::NoSuchUpload)?;
        self.write(|client, bucket| {
            client.complete_upload(bucket, key, upload, parts, attributes, condition)
        })
        .await
    }

    pub(crate) async fn abort(&self) -> Result<(), PutError> {
        let (key, upload) = self.name(PutError::NoSuchUpload)?;
        self.write(|client, bucket| client.abort_upload(bucket, key, upload))
            .await
    }

    /// The key and the id, or `missing` if no upload can have that id.
    fn name<E>(&self, missing: E) -> Result<(ObjectKey, VersionId), E> {
        Ok((self.key().clone(), self.target.id.ok_or(missing)?))
    }
}
