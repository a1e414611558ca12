//! Copies by reference: unwraps each data key of the source, and wraps it for the copy.
//!
//! A copy that belongs on other disks than its source is not shared.
//!
//! Nothing is unwrapped until labels and sizes allow the sharing. A wrap or manifest that does not open as the source's
//! own ends the copy, so a copy never makes forged data valid.

use super::Objects;
use super::conditional_writes::WriteTarget;
use super::tags::{self, MAX_TAGS};
use super::uploads::bounded_part;
use super::write::{copied, received, take_purpose};
use crate::limits::bounded_attributes;
use bytes::Bytes;
use messages::metadata::{CopyObject, CopyPart, MetadataError, WallTime};
use metadata_core::errors::{report_damaged, unexpected_reply};
use metadata_core::keyring::BucketKey;
use metadata_core::keyring::sealed_values::PartFacts;
use metadata_state::apply::known_reply;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{
    self, Command, CopiedManifest, CopiedVersion, MAX_COMMAND_BYTES, NamespaceCommand,
};
use metadata_state::queries::blob_pieces::{BlobPiece, by_part, part_row};
use metadata_state::queries::copy_source::{self, SourceVersion};
use metadata_state::queries::manifest::{ManifestRowDraft, draft_manifest};
use metadata_state::queries::upload_queries::find_upload;
use metadata_state::reply::Reply;
use metadata_state::store::Store;
use metadata_state::tables::BucketRow;
use seal::wrap::{self, ReferenceContext};
use std::ops::Range;
use std::sync::Arc;
use types::id::{BucketId, RequestId, VersionId};
use types::name::ObjectKey;
use types::{StorageClass, codec};

/// Longest encoded copy. One with so many long checksums that it is longer is not shared. The rest of the limit is for
/// the proposal around it, and for the expected version.
const MAX_COPY_BYTES: usize = MAX_COMMAND_BYTES - 1024;

/// What a copy request finds.
enum CopyLookup {
    /// It was carried out before, with this answer.
    Answered(Box<Reply>),
    Source(Box<SourceVersion>),
}

/// Where a copy's references belong.
struct CopyDestination<'a> {
    row: Arc<BucketRow>,
    sealer: Arc<BucketKey>,
    pub(super) key: &'a ObjectKey,
    pub(super) version: VersionId,
}

impl Objects {
    pub(crate) async fn copy_object(&self, request: CopyObject) -> Result<WallTime, MetadataError> {
        bounded_attributes(&request.attributes)?;
        tags::bounded(&request.tags, MAX_TAGS)?;
        self.check_encryption(request.bucket, &request.attributes)
            .await?;
        self.seal_and_copy(request).await
    }

    async fn seal_and_copy(&self, mut request: CopyObject) -> Result<WallTime, MetadataError> {
        let object = (request.bucket, &request.key);
        let marks = self
            .marks_for(object, &request.attributes, Some(&request.source))
            .await?;
        let purpose = take_purpose(&mut request.attributes);
        let source = copied(&request.source);
        let target = WriteTarget {
            request: request.request,
            asked: RequestDigest::copy_object(
                &source,
                request.bucket,
                &request.key,
                request.version,
            ),
            bucket: request.bucket,
            key: request.key.clone(),
        };
        let to = self
            .destination(request.bucket, &request.key, request.version)
            .await?;
        let asked = (target.request, target.asked);
        let source = match self
            .find_source(
                asked,
                source,
                None,
                (&to.row, request.attributes.storage_class),
            )
            .await?
        {
            CopyLookup::Answered(reply) => return committed(reply.into_result()?),
            CopyLookup::Source(source) => source,
        };
        if let Some(marks) = marks {
            let (of, head) = (&source.of, &source.head);
            let parts = self.parts_of((of.bucket, &of.key), head).await?;
            match marks.check(head.length.get(), &request.attributes, &parts) {
                // A copy by value computes more digests.
                Err(MetadataError::RecordErased(found)) if !found.is_certain => {
                    return Err(MetadataError::NotShareable);
                }
                checked => checked?,
            }
        }
        let copy = self.seal_copy(&request, &source, &to).await?;
        if codec::encode(&copy).len() > MAX_COPY_BYTES {
            return Err(MetadataError::NotShareable);
        }
        let command = |expected| {
            let copy = copy.clone();
            received(
                purpose.as_deref(),
                NamespaceCommand::CopyObject(command::CopyObject { expected, ..copy }),
            )
        };
        let reply = self.propose_if(target, &request.condition, command).await;
        committed(reply?)
    }

    async fn destination<'a>(
        &self,
        bucket: BucketId,
        key: &'a ObjectKey,
        version: VersionId,
    ) -> Result<CopyDestination<'a>, MetadataError> {
        let row = self.core.bucket_row(bucket).await?;
        let sealer = self.core.bucket_key(bucket, row.kek_version).await?;
        Ok(CopyDestination {
            row,
            sealer,
            key,
            version,
        })
    }

    /// The rows of the source, if it may be shared. Without a range, all of it is copied. Rows with MACs are verified.
    async fn find_source(
        &self,
        (request, asked): (RequestId, RequestDigest),
        from: CopiedVersion,
        range: Option<Range<u64>>,
        (to, class): (&BucketRow, StorageClass),
    ) -> Result<CopyLookup, MetadataError> {
        let label = to.bucket.label.digest();
        let target = (to.bucket.id, class);
        let find = move |store: &Store| match known_reply(store, &request, asked)? {
            Some(reply) => Ok(Ok(CopyLookup::Answered(reply.into()))),
            None => Ok(
                copy_source::read_source(store, from, range, &label, target)?
                    .map(|source| CopyLookup::Source(Box::new(source))),
            ),
        };
        let found = self.core.read(find).await??;
        if let CopyLookup::Source(source) = &found {
            let (of, head) = (&source.of, &source.head);
            let object = (of.bucket, &of.key);
            let rows = &source.shown.looked_at;
            self.verify(object, of.version, head.length, rows).await?;
        }
        Ok(found)
    }

    pub(crate) async fn copy_part(&self, request: CopyPart) -> Result<WallTime, MetadataError> {
        bounded_part(request.number, &request.etag, &request.checksums)?;
        self.seal_and_copy_part(request).await
    }

    async fn seal_and_copy_part(&self, request: CopyPart) -> Result<WallTime, MetadataError> {
        let to = self
            .destination(request.bucket, &request.key, request.upload)
            .await?;
        let facts = PartFacts {
            etag: request.etag,
            checksums: request.checksums,
            length: request.length,
        };
        let sealed = to
            .sealer
            .seal_part(&request.key, request.upload, request.number, &facts);
        let mut copy = command::CopyPart {
            request: request.request,
            source: copied(&request.source),
            first: request.first,
            length: request.length,
            bucket: request.bucket,
            key: request.key.clone(),
            upload: request.upload,
            number: request.number,
            kek_version: to.row.kek_version,
            sealed,
            wraps: Vec::new(),
        };
        let asked = (request.request, RequestDigest::copy_part(&copy));
        let end = request.first.get().saturating_add(request.length.get());
        let range = Some(request.first.get()..end);
        let (bucket, key, upload) = (request.bucket, request.key.clone(), request.upload);
        let upload = self
            .core
            .read(move |store| find_upload(store, bucket, &key, upload));
        // Without the upload, `apply` refuses the part.
        let class = upload
            .await?
            .map(|(_, row)| row.storage_class)
            .unwrap_or_default();
        let source = match self
            .find_source(asked, copied(&request.source), range, (&to.row, class))
            .await?
        {
            CopyLookup::Answered(reply) => return committed(reply.into_result()?),
            CopyLookup::Source(source) => source,
        };
        copy.wraps = self.rewrap_all(&source, &to, Some(request.number)).await?;
        let command = Command::Namespace(NamespaceCommand::CopyPart(copy));
        committed(self.core.propose(command).await?)
    }

    /// The command for the log.
    async fn seal_copy(
        &self,
        request: &CopyObject,
        source: &SourceVersion,
        to: &CopyDestination<'_>,
    ) -> Result<command::CopyObject, MetadataError> {
        let wraps = self.rewrap_all(source, to, None).await?;
        let manifest = match source.head.manifest {
            Some(_) => Some(self.seal_manifest(source, to, &wraps).await?),
            None => None,
        };
        let (key, version) = (to.key, to.version);
        Ok(command::CopyObject {
            request: request.request,
            source: source.of.clone(),
            bucket: request.bucket,
            key: key.clone(),
            version,
            kek_version: to.row.kek_version,
            attributes: to.sealer.seal_attributes(key, version, &request.attributes),
            tags: tags::sealed(&to.sealer, key, version, &request.tags),
            expected: None,
            wraps,
            manifest,
            lock: self.new_lock(request.bucket, request.lock).await?,
            storage_class: request.attributes.storage_class,
        })
    }

    /// The copy's manifest: the facts about its parts, sealed again, and new MACs.
    async fn seal_manifest(
        &self,
        source: &SourceVersion,
        to: &CopyDestination<'_>,
        wraps: &[Bytes],
    ) -> Result<CopiedManifest, MetadataError> {
        let (of, head) = (&source.of, &source.head);
        let mut wraps = wraps.iter();
        let mut parts = Vec::new();
        let mut rows = Vec::new();
        for pieces in by_part(&source.shown.pieces) {
            let number = pieces[0].part;
            let row = source.parts.get(&number).ok_or(MetadataError::RowDamaged)?;
            let opener = self.core.opener(of.bucket, &row.sealed).await?;
            let facts = opener
                .open_part(&of.key, of.version, number, &row.sealed)
                .map_err(|error| report_damaged("a copied part", of.bucket, error))?;
            if facts.length != row.length {
                return Err(MetadataError::RowDamaged);
            }
            let sealed = to.sealer.seal_part(to.key, to.version, number, &facts);
            rows.push((
                number,
                part_row(pieces, wraps.by_ref(), &sealed, 0, row.modified),
            ));
            parts.push(sealed);
        }
        let laid = draft_manifest(rows.iter().map(|(number, row)| (*number, row)));
        let laid = laid.ok_or(MetadataError::RowDamaged)?;
        let mac = |row: &ManifestRowDraft| {
            let total = head.length;
            to.sealer
                .mac(to.key, to.version, total, row.first, &row.entries)
        };
        let macs = laid.iter().map(mac).collect();
        Ok(CopiedManifest { parts, macs })
    }

    /// Wraps each piece's data key again, for its own part or for another one.
    async fn rewrap_all(
        &self,
        source: &SourceVersion,
        to: &CopyDestination<'_>,
        part: Option<u32>,
    ) -> Result<Vec<Bytes>, MetadataError> {
        let mut wraps = Vec::with_capacity(source.shown.pieces.len());
        for piece in &source.shown.pieces {
            let part = part.unwrap_or(piece.part);
            wraps.push(self.rewrap(source, piece, to, part).await?);
        }
        Ok(wraps)
    }

    /// A piece's data key, wrapped for the destination's part. The reference covers as much of the piece as lies in the
    /// copied range.
    async fn rewrap(
        &self,
        source: &SourceVersion,
        piece: &BlobPiece,
        to: &CopyDestination<'_>,
        part: u32,
    ) -> Result<Bytes, MetadataError> {
        let wrapped = source.wrap_of(piece).ok_or(MetadataError::RowDamaged)?;
        let under = wrap::wrapping_version(wrapped).map_err(|_| MetadataError::RowDamaged)?;
        let opener = self.core.bucket_key(source.of.bucket, under).await?;
        let from = ReferenceContext {
            blob: piece.blob,
            label_digest: source.bucket.label_digests().under(under),
            bucket: source.of.bucket,
            key: &source.of.key,
            version: source.of.version,
            part: piece.part,
            length: piece.length,
        };
        let data_key = opener
            .unwrap_reference(wrapped, &from)
            .map_err(|error| report_damaged("a copied reference", source.of.bucket, error))?;
        let to_context = ReferenceContext {
            blob: piece.blob,
            label_digest: to.row.bucket.label.digest(),
            bucket: to.row.bucket.id,
            key: to.key,
            version: to.version,
            part,
            length: piece.within(&source.range).length,
        };
        Ok(to.sealer.wrap_reference(&data_key, &to_context))
    }
}

fn committed(reply: Reply) -> Result<WallTime, MetadataError> {
    match reply {
        Reply::Committed { modified } => Ok(modified),
        _ => Err(unexpected_reply()),
    }
}
