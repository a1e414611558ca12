//! The commit of a blob: one command that makes all of it visible, or nothing.
//!
//! It is sent in the session to which the blob and its chunk ids were issued, and in no other. When that session ends,
//! its uploads fail.

use crate::RecalledBuckets;
use crate::context::{ClientContext, commit_result};
use crate::error::PutError;
use crate::retry::CallOutcome;
use crate::session::gateway_session::Session;

use messages::metadata::{
    CommitObject, CommitPart, CopySource, IssuedBlob, MetadataError, ObjectLock, Tags, WallTime,
    WriteCondition, WrittenLocation,
};
use types::attributes::{Attributes, Checksum};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;

/// A blob whose bytes are all durable, and to which nothing refers yet.
pub(crate) struct UncommittedBlob<'a> {
    pub(crate) context: &'a ClientContext,
    pub(crate) session: &'a Session,
    pub(crate) bucket: BucketId,
    pub(crate) key: &'a ObjectKey,
    pub(crate) issued: &'a IssuedBlob,
    pub(crate) length: ByteCount,
    pub(crate) place: WrittenLocation,
    /// The lock of the object. A part has none.
    pub(crate) lock: ObjectLock,
    pub(crate) copied_from: Option<&'a CopySource>,
    pub(crate) recalled: Option<&'a RecalledBuckets>,
}

/// A committed object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredObject {
    pub version: VersionId,
    /// When it was committed.
    pub modified: WallTime,
}

impl UncommittedBlob<'_> {
    /// Makes it a version of its object.
    pub(crate) async fn commit_object(
        self,
        attributes: Attributes,
        tags: Tags,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let version = self.context.random_version();
        let send = |request| {
            self.context.metadata.commit_object(CommitObject {
                request,
                bucket: self.bucket,
                key: self.key.clone(),
                version,
                attributes: attributes.clone(),
                blob: self.issued.blob,
                wrap: self.issued.wrap.clone(),
                wrap_expires_ms: self.issued.expires_ms,
                length: self.length,
                place: self.place.clone(),
                tags: tags.clone(),
                condition: condition.clone(),
                lock: self.lock,
                copied_from: self.copied_from.cloned(),
                fence: self.recalled.and_then(RecalledBuckets::fence),
            })
        };
        let outcome = self.context.execute_in_session(self.session, send).await;
        if let Some(recalled) = self.recalled {
            recalled.note_commit(&outcome);
        }
        let modified = self.result(outcome)?;
        Ok(StoredObject { version, modified })
    }

    /// Makes it a part of a multipart upload.
    pub(crate) async fn commit_part(
        self,
        upload: VersionId,
        number: u32,
        etag: String,
        checksums: Vec<Checksum>,
    ) -> Result<WallTime, PutError> {
        let send = |request| {
            self.context.metadata.commit_part(CommitPart {
                request,
                bucket: self.bucket,
                key: self.key.clone(),
                upload,
                number,
                etag: etag.clone(),
                checksums: checksums.clone(),
                blob: self.issued.blob,
                wrap: self.issued.wrap.clone(),
                wrap_expires_ms: self.issued.expires_ms,
                length: self.length,
                place: self.place.clone(),
                copied_from: self.copied_from.cloned(),
            })
        };
        let outcome = self.context.execute_in_session(self.session, send).await;
        self.result(outcome)
    }

    fn result<T>(&self, outcome: CallOutcome<T>) -> Result<T, PutError> {
        // The blobs that were issued together with this one are as old: none of them is tried.
        if matches!(outcome.answer, Err(MetadataError::WrapInvalid)) {
            self.session.issued.forget(self.bucket);
        }
        commit_result(outcome)
    }
}
