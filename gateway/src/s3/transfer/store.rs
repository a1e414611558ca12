//! Writes entries to a mirror, each with the permissions of a PUT or a DELETE. Objects keep their ETags, dates and parts.

use super::pack::{Content, Entry, PackedObject, PackedPart};
use super::plan::about;
use super::prefixed;
use super::refused;
use crate::auth::action::{DELETE_OBJECT, PUT_OBJECT};
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Object, OpenUpload, Permit, SeenBucket};
use crate::s3::object::new_object::{NewObject, RequestedObject};
use crate::s3::protocol::acl::RequestedAcl;
use crate::s3::protocol::encryption::Method;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::part_number::MAX_PART_NUMBER;
use bytes::Bytes;
use client::{GetError, ObjectHead, PutError, Upload};
use futures::{Stream, TryStreamExt};
use messages::metadata::{
    CopySource, MirrorChange, ObjectLock, SelectedPart, Tags, WriteCondition,
};
use s3s::{S3ErrorCode, S3Result};
use std::sync::Arc;
use types::attributes::{MarkCheck, WritePurpose};
use types::encryption::ObjectEncryption;
use types::{Attributes, ObjectKey, VersionId};

/// A mirror in one turn.
#[derive(Clone)]
pub(super) struct Mirror<'a> {
    pub(super) call: &'a Call,
    pub(super) bucket: Arc<SeenBucket>,
    pub(super) turn: u64,
    /// What objects are written with in place of the bucket's default.
    pub(super) encryption: Option<Method>,
    /// The version of the same key that has these bytes already. The copy is recorded, so that an erasure finds it.
    pub(super) original: Option<VersionId>,
    /// The object is a record that was erased here, and the carrier has asked for it. The audit records that.
    pub(super) brings_back: bool,
}

pub(super) enum PartOutcome {
    /// In this upload.
    Stored(VersionId),
    UploadGone,
}

impl<'a> Mirror<'a> {
    pub(super) async fn in_turn(call: &'a Call, turn: u64) -> S3Result<Self> {
        Ok(Self {
            call,
            bucket: call.bucket().await?,
            turn,
            encryption: None,
            original: None,
            brings_back: false,
        })
    }

    /// Stores any entry but a part.
    pub(super) async fn store(
        &self,
        entry: &Entry,
        bytes: impl Stream<Item = S3Result<Bytes>>,
    ) -> S3Result<()> {
        let key = &entry.key;
        let (action, change) = match entry.content.clone() {
            Content::Removed => (DELETE_OBJECT, MirrorChange::Remove),
            Content::Amended { tags, lock } => {
                let permit = self.permit(key, &tags, lock).await?.permit;
                return permit
                    .change_mirror(self.turn, MirrorChange::Amend { tags, lock })
                    .await;
            }
            Content::Erased(PackedObject {
                length,
                modified,
                attributes,
                ..
            }) => (
                PUT_OBJECT,
                MirrorChange::Erased {
                    length,
                    modified,
                    attributes: PackedObject::portable(&attributes).into(),
                },
            ),
            Content::Whole(object) | Content::Part(object, _) => {
                let new = self.new_object(key, &object).await?;
                let class = new.attributes.storage_class;
                let upload = new.permit.put(class, Some(object.length)).await;
                let upload = upload.map_err(ToS3::to_s3)?;
                let mut upload = write(self.prepared(upload, key, &new), bytes).await?;
                upload.set_lock(object.lock);
                let stored = new.permit.commit(
                    upload,
                    new.attributes,
                    object.tags,
                    WriteCondition::default(),
                );
                return stored.await.map(drop).map_err(ToS3::to_s3);
            }
        };
        let permit = self.call.gate.permit_item(
            &self.bucket,
            Access::new(action, Object::current(key.clone())),
        );
        permit.await?.change_mirror(self.turn, change).await
    }

    /// Begins an upload unless one is `open`, and completes it with the last part.
    pub(super) async fn store_part(
        &self,
        key: &ObjectKey,
        object: &PackedObject,
        part: &PackedPart,
        open: Option<VersionId>,
        bytes: impl Stream<Item = S3Result<Bytes>>,
    ) -> S3Result<PartOutcome> {
        let new = self.new_object(key, object).await?;
        let id = match open {
            Some(id) => id,
            None if part.is_first => {
                let begun = new.permit.begin_upload(
                    &new.permit.bucket().owner,
                    new.attributes.clone(),
                    None,
                    object.tags.clone(),
                    object.lock,
                );
                begun.await.map_err(ToS3::to_s3)?
            }
            None => return Ok(PartOutcome::UploadGone),
        };
        let access = Access::new(
            PUT_OBJECT,
            OpenUpload {
                key: key.clone(),
                id: Some(id),
            },
        )
        .writing(&new.change);
        let permit = match self.call.gate.permit_item(&self.bucket, access).await {
            Err(error) if *error.code() == S3ErrorCode::NoSuchUpload => {
                return Ok(PartOutcome::UploadGone);
            }
            permit => permit?,
        };
        let begun = match permit.parts(0, 0).await {
            Ok(page) => page.upload,
            Err(GetError::NoSuchUpload) => return Ok(PartOutcome::UploadGone),
            Err(error) => return Err(error.to_s3()),
        };
        // An earlier attempt at this pack has completed it.
        let Some(begun) = begun else {
            bytes.try_for_each(|_| std::future::ready(Ok(()))).await?;
            return Ok(PartOutcome::Stored(id));
        };
        // The bucket may have got another default key between two parts.
        if begun.attributes.encryption != new.attributes.encryption {
            permit.abort().await.map_err(ToS3::to_s3)?;
            return Ok(PartOutcome::UploadGone);
        }
        let (number, class) = (part.number, new.attributes.storage_class);
        let upload = permit.put_part(number, class, Some(part.length)).await;
        let upload = upload.map_err(ToS3::to_s3)?;
        let upload = write(self.prepared(upload, key, &new), bytes).await?;
        permit
            .commit_part(upload, part.etag.clone(), part.checksums.clone())
            .await
            .map_err(ToS3::to_s3)?;
        if part.is_last {
            let parts = permit
                .parts(0, object.parts.min(MAX_PART_NUMBER))
                .await
                .map_err(ToS3::to_s3)?
                .parts;
            let length: u64 = parts.iter().map(|part| part.length.get()).sum();
            if (parts.len(), length) != (object.parts as usize, object.length.get()) {
                return Err(refused("the parts of an object do not add up"));
            }
            let parts = parts
                .iter()
                .map(|part| SelectedPart {
                    number: part.number,
                    born: part.born,
                })
                .collect();
            permit
                .complete(parts, new.attributes, WriteCondition::default())
                .await
                .map_err(ToS3::to_s3)?;
        }
        Ok(PartOutcome::Stored(id))
    }

    /// Refers to the bytes of an object in one of the mirror's versions, under the key that it has. That needs neither
    /// the key nor room on the disks. Returns whether the bytes could be shared.
    pub(super) async fn share(
        &self,
        (source, head): (&Permit<Object>, &ObjectHead),
        object: &PackedObject,
    ) -> S3Result<bool> {
        let without_key = Self {
            encryption: Some(Method::Plain),
            ..self.clone()
        };
        let plain = PackedObject {
            has_named_key: false,
            ..object.clone()
        };
        let mut new = without_key.new_object(source.key(), &plain).await?;
        new.attributes
            .encryption
            .clone_from(&head.attributes.encryption);
        match new
            .permit
            .copy(
                (source, head),
                new.attributes,
                object.tags.clone(),
                object.lock,
                WriteCondition::default(),
            )
            .await
        {
            Err(PutError::NotShareable) => Ok(false),
            copied => copied
                .map(|_| true)
                .map_err(|error| about(source.key(), error.to_s3())),
        }
    }

    fn prepared(&self, upload: Upload, key: &ObjectKey, new: &NewObject) -> Upload {
        let upload = upload.bound_to(new.encryption.binding());
        match self.original {
            Some(version) => upload.copied_from(CopySource {
                bucket: new.permit.bucket().id,
                key: key.clone(),
                version,
            }),
            None => upload,
        }
    }

    async fn new_object(&self, key: &ObjectKey, object: &PackedObject) -> S3Result<NewObject> {
        let mut new = self.permit(key, &object.tags, object.lock).await?;
        let Attributes {
            encryption,
            owner,
            acl,
            ..
        } = new.attributes;
        if object.has_named_key && !encryption.as_ref().is_some_and(ObjectEncryption::is_bound) {
            return Err(refused(
                "an object needs a named key at the sender; give this bucket a default named key, and go on",
            ));
        }
        let purpose = Some(
            WritePurpose::Received {
                turn: self.turn,
                modified: object.modified,
            }
            .into(),
        );
        new.attributes = Attributes {
            encryption,
            owner,
            acl,
            purpose,
            mark_check: self.brings_back.then(MarkCheck::bringing_back),
            ..PackedObject::portable(&object.attributes)
        };
        Ok(new)
    }

    async fn permit(&self, key: &ObjectKey, tags: &Tags, lock: ObjectLock) -> S3Result<NewObject> {
        let mut change = Change::default().creating(true);
        (change.tags, change.lock) = (tags.clone(), lock);
        let access = Access::new(PUT_OBJECT, Object::current(key.clone())).writing(&change);
        let permit = self.call.gate.permit_item(&self.bucket, access).await;
        // The error names no object: the caller only carries them.
        let permit = permit
            .map_err(|error| prefixed("an object of the transfer may not be written", error))?;
        let encryption = Ok((
            self.encryption
                .clone()
                .unwrap_or(Method::Default { bucket_key: None }),
            None,
        ));
        let requested = RequestedObject {
            attributes: Attributes::default(),
            change,
            acl: RequestedAcl::Default,
            encryption,
        };
        requested.with_permit(self.call, permit).await
    }
}

async fn write(mut upload: Upload, bytes: impl Stream<Item = S3Result<Bytes>>) -> S3Result<Upload> {
    let mut bytes = std::pin::pin!(bytes);
    while let Some(piece) = bytes.try_next().await? {
        upload.write(piece).await.map_err(ToS3::to_s3)?;
    }
    Ok(upload)
}
