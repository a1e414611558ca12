//! Copies by reference: one command, and no byte is moved.
//!
//! Where bytes may not be shared, the service answers `NotShareable`. The caller then reads them and puts them as a new
//! object. This module does not do that by itself, because only the caller knows which ETag and checksums the new
//! object should have.

use crate::error::PutError;
use crate::{Client, StoredObject};
use messages::metadata::{
    Bucket, CopyObject, CopyPart, CopySource, ObjectLock, Tags, WallTime, WriteCondition,
};
use types::attributes::Checksum;
use types::size::{ByteCount, ByteOffset};
use types::{Attributes, ObjectKey, VersionId};

impl Client {
    /// Creates an object with the bytes of another one.
    ///
    /// # Errors
    /// `NotShareable`, `SourceChanged` and others: see [`PutError`].
    #[expect(
        clippy::too_many_arguments,
        reason = "source, target, everything that the copy gets"
    )]
    pub async fn copy(
        &self,
        source: CopySource,
        bucket: &Bucket,
        key: ObjectKey,
        attributes: Attributes,
        tags: Tags,
        lock: ObjectLock,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let version = self.context.random_version();
        let send = |request| {
            self.context.metadata.copy_object(CopyObject {
                request,
                source: source.clone(),
                bucket: bucket.id,
                key: key.clone(),
                version,
                attributes: attributes.clone(),
                tags: tags.clone(),
                condition: condition.clone(),
                lock,
            })
        };
        let modified = self.context.execute_commit(send).await?;
        Ok(StoredObject { version, modified })
    }

    /// Makes a range of an object a part of an upload. The range must lie inside the object. Returns when the part was
    /// created.
    ///
    /// # Errors
    /// `NotShareable`, `SourceChanged` and others: see [`PutError`].
    #[expect(
        clippy::too_many_arguments,
        reason = "source range, target part, its attributes"
    )]
    pub async fn copy_part(
        &self,
        source: CopySource,
        first: ByteOffset,
        length: ByteCount,
        bucket: &Bucket,
        key: ObjectKey,
        upload: VersionId,
        number: u32,
        etag: String,
        checksums: Vec<Checksum>,
    ) -> Result<WallTime, PutError> {
        let send = |request| {
            self.context.metadata.copy_part(CopyPart {
                request,
                source: source.clone(),
                first,
                length,
                bucket: bucket.id,
                key: key.clone(),
                upload,
                number,
                etag: etag.clone(),
                checksums: checksums.clone(),
            })
        };
        self.context.execute_commit(send).await
    }
}
