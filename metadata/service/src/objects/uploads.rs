//! Multipart uploads: seals and wraps their values for the log.
//!
//! A part's data key is wrapped for the version that the upload will become. So completing an upload wraps nothing: it
//! draws up the manifest from the part rows, and makes its MACs.

use super::Objects;
use super::conditional_writes::WriteTarget;
use super::tags::{self, MAX_TAGS};
use super::write::{committed_place, copied, received, take_purpose};
use crate::limits::{MAX_OWNER, bounded_attributes, bounded_place};
use bytes::Bytes;
use messages::metadata::{
    AbortUpload, CommitPart, CompleteUpload, CreateUpload, MetadataError, SelectedPart, WallTime,
};
use metadata_core::errors::unexpected_reply;
use metadata_core::keyring::BucketKey;
use metadata_core::keyring::sealed_values::{PartFacts, UploadFacts};
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{self, NamespaceCommand};
use metadata_state::feature_level::REPEATED_COMPLETIONS;
use metadata_state::queries::manifest::{ManifestRowDraft, draft_manifest};
use metadata_state::queries::upload_queries::MAX_PART_NUMBER;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{PARTS, PartRow};
use seal::wrap::{IssueContext, ReferenceContext};
use std::collections::BTreeSet;
use types::attributes::Checksum;
use types::id::VersionId;
use types::size::ByteOffset;

/// Most checksums of a part, and the most bytes of each.
const MAX_CHECKSUMS: usize = 8;
const MAX_CHECKSUM: usize = 64;
/// Longest ETag. Ours have 32 hex digits, and a copied part may have a longer one.
const MAX_ETAG: usize = 256;

impl Objects {
    pub(crate) async fn create_upload(
        &self,
        request: CreateUpload,
    ) -> Result<WallTime, MetadataError> {
        bounded_attributes(&request.attributes)?;
        tags::bounded(&request.tags, MAX_TAGS)?;
        if request.owner.len() > MAX_OWNER {
            let text = format!("an owner of {} bytes", request.owner.len());
            return Err(MetadataError::Malformed(text));
        }
        self.check_encryption(request.bucket, &request.attributes)
            .await?;
        self.seal_and_create(request).await
    }

    async fn seal_and_create(&self, mut request: CreateUpload) -> Result<WallTime, MetadataError> {
        let purpose = take_purpose(&mut request.attributes);
        let row = self.core.bucket_row(request.bucket).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let storage_class = request.attributes.storage_class;
        let facts = UploadFacts {
            owner: request.owner,
            attributes: request.attributes,
            checksum: request.checksum,
        };
        let create = command::CreateUpload {
            request: request.request,
            bucket: request.bucket,
            upload: request.upload,
            kek_version: row.kek_version,
            sealed: sealer.seal_upload(&request.key, request.upload, &facts),
            tags: tags::sealed(&sealer, &request.key, request.upload, &request.tags),
            lock: self.new_lock(request.bucket, request.lock).await?,
            key: request.key,
            storage_class,
        };
        self.commit_to_upload(received(
            purpose.as_deref(),
            NamespaceCommand::CreateUpload(create),
        ))
        .await
    }

    pub(crate) async fn commit_part(&self, request: CommitPart) -> Result<WallTime, MetadataError> {
        bounded_part(request.number, &request.etag, &request.checksums)?;
        bounded_place(&request.place)?;
        self.seal_and_commit_part(request).await
    }

    async fn seal_and_commit_part(&self, request: CommitPart) -> Result<WallTime, MetadataError> {
        let row = self.core.bucket_row(request.bucket).await?;
        let issued = IssueContext {
            bucket: request.bucket,
            blob: request.blob,
            session: request.request.session,
            expires_ms: request.wrap_expires_ms,
        };
        let data_key = self.unwrap_issued_key(&row, &request.wrap, &issued).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let reference = ReferenceContext {
            blob: request.blob,
            label_digest: row.bucket.label.digest(),
            bucket: request.bucket,
            key: &request.key,
            version: request.upload,
            part: request.number,
            length: request.length,
        };
        let facts = PartFacts {
            etag: request.etag,
            checksums: request.checksums,
            length: request.length,
        };
        let part = command::CommitPart {
            request: request.request,
            bucket: request.bucket,
            upload: request.upload,
            number: request.number,
            length: request.length,
            kek_version: row.kek_version,
            sealed: sealer.seal_part(&request.key, request.upload, request.number, &facts),
            blob: request.blob,
            wrap: sealer.wrap_reference(&data_key, &reference),
            wrap_expires_ms: request.wrap_expires_ms,
            place: committed_place(request.place),
            copied_from: request.copied_from.as_ref().map(copied),
            key: request.key,
        };
        self.commit_to_upload(NamespaceCommand::CommitPart(part))
            .await
    }

    pub(crate) async fn complete_upload(
        &self,
        request: CompleteUpload,
    ) -> Result<WallTime, MetadataError> {
        bounded_attributes(&request.attributes)?;
        if request.parts.len() > MAX_PART_NUMBER as usize {
            let text = format!(
                "{} parts; {MAX_PART_NUMBER} are allowed",
                request.parts.len()
            );
            return Err(MetadataError::Malformed(text));
        }
        let bucket = request.bucket;
        self.check_encryption(bucket, &request.attributes).await?;
        self.confirm_default_date(bucket).await?;
        self.check_marks(&request).await?;
        self.seal_and_complete(request).await
    }

    async fn check_marks(&self, request: &CompleteUpload) -> Result<(), MetadataError> {
        let object = (request.bucket, &request.key);
        let Some(marks) = self.marks_for(object, &request.attributes, None).await? else {
            return Ok(());
        };
        let chosen: BTreeSet<u32> = request.parts.iter().map(|part| part.number).collect();
        let is_chosen = |number: u32| chosen.contains(&number);
        let parts = self.open_parts(object, request.upload, is_chosen).await?;
        let length = parts.iter().map(|part| part.length.get()).sum();
        marks.check(length, &request.attributes, &parts)
    }

    async fn seal_and_complete(
        &self,
        mut request: CompleteUpload,
    ) -> Result<WallTime, MetadataError> {
        let purpose = take_purpose(&mut request.attributes);
        if !self.core.has_reached_level(REPEATED_COMPLETIONS).await? {
            request.attributes.sequencer = None;
        }
        let row = self.core.bucket_row(request.bucket).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let (key, upload) = (&request.key, request.upload);
        let macs = self.macs(&request, &sealer).await?;
        let complete = command::CompleteUpload {
            request: request.request,
            bucket: request.bucket,
            key: key.clone(),
            upload,
            kek_version: row.kek_version,
            attributes: sealer.seal_attributes(key, upload, &request.attributes),
            parts: request
                .parts
                .iter()
                .map(|part| (part.number, part.born))
                .collect(),
            macs,
            expected: None,
        };
        let target = WriteTarget {
            request: request.request,
            asked: RequestDigest::complete_upload(&complete),
            bucket: request.bucket,
            key: key.clone(),
        };
        let command = |expected| {
            let complete = complete.clone();
            let complete = command::CompleteUpload {
                expected,
                ..complete
            };
            received(
                purpose.as_deref(),
                NamespaceCommand::CompleteUpload(complete),
            )
        };
        match self.propose_if(target, &request.condition, command).await? {
            Reply::Committed { modified } => Ok(modified),
            _ => Err(unexpected_reply()),
        }
    }

    /// The MACs for the manifest of the chosen parts, by the current rows. Empty if they make no manifest: then `apply`
    /// gives the reason, or the stored answer of a repeated request.
    async fn macs(
        &self,
        request: &CompleteUpload,
        sealer: &BucketKey,
    ) -> Result<Vec<Bytes>, MetadataError> {
        let (upload, chosen) = (request.upload, request.parts.clone());
        let rows = self
            .core
            .read(move |store| lay_out_chosen(store, upload, &chosen))
            .await?;
        let total = rows.last().map_or(ByteOffset::ZERO, ManifestRowDraft::end) - ByteOffset::ZERO;
        let mac = |row: &ManifestRowDraft| {
            sealer.mac(&request.key, upload, total, row.first, &row.entries)
        };
        Ok(rows.iter().map(mac).collect())
    }

    pub(crate) async fn abort_upload(&self, request: AbortUpload) -> Result<(), MetadataError> {
        let command = NamespaceCommand::AbortUpload(request);
        let command = command::Command::Namespace(command);
        self.core.propose(command).await.map(drop)
    }

    async fn commit_to_upload(&self, command: NamespaceCommand) -> Result<WallTime, MetadataError> {
        match self
            .core
            .propose(command::Command::Namespace(command))
            .await?
        {
            Reply::Committed { modified } => Ok(modified),
            _ => Err(unexpected_reply()),
        }
    }
}

/// The manifest of the chosen parts. `None` if some are missing, or they make no object.
fn lay_out_chosen(
    store: &Store,
    upload: VersionId,
    chosen: &[SelectedPart],
) -> Result<Vec<ManifestRowDraft>, StoreError> {
    let mut rows: Vec<(u32, PartRow)> = Vec::with_capacity(chosen.len());
    for part in chosen {
        match PARTS.get(store, &(upload, part.number))? {
            Some(row) => rows.push((part.number, row)),
            None => return Ok(Vec::new()),
        }
    }
    let rows = rows.iter().map(|(number, row)| (*number, row));
    Ok(draft_manifest(rows).unwrap_or_default())
}

/// Refuses a part that no gateway would send.
pub(super) fn bounded_part(
    number: u32,
    etag: &str,
    checksums: &[Checksum],
) -> Result<(), MetadataError> {
    let text = if !(1..=MAX_PART_NUMBER).contains(&number) {
        format!("part {number}; 1 to {MAX_PART_NUMBER} are allowed")
    } else if etag.len() > MAX_ETAG {
        format!("an ETag of {} bytes; {MAX_ETAG} are allowed", etag.len())
    } else if checksums.len() > MAX_CHECKSUMS
        || checksums.iter().any(|sum| sum.value.len() > MAX_CHECKSUM)
    {
        "checksums that are too many or too long".to_owned()
    } else {
        return Ok(());
    };
    Err(MetadataError::Malformed(text))
}
