//! CopyObject: by reference if the cluster can share the bytes, otherwise by value.
//!
//! ```text
//! look up the source --> attributes, tags --> by reference --> response
//!      ^                                          | NotShareable, or another checksum is required
//!      |                                          v
//!      +------ the source has changed ------- by value --> response
//! ```
//!
//! A copy by reference has the ETag, the checksums and the parts of its source. A copy by value is like a new upload. A
//! copy of an object onto itself replaces only the version from which it was made. If the request names the version to
//! copy, it replaces any: clients restore an older version this way.

use super::copy_source::{
    COPY_SOURCE, CopySourceObject, SourceName, check_copy_length, copy_stream,
};
use crate::auth::action::{
    GET_OBJECT_TAGGING, GET_OBJECT_VERSION_TAGGING, PUT_OBJECT, PUT_OBJECT_TAGGING, versioned,
};
use crate::checksum;
use crate::error_details::invalid_argument;
use crate::events::object_events::{ObjectChange, ObjectState};
use crate::s3::call::{Call, MAX_ATTEMPTS, take_turn};
use crate::s3::gate::{Access, Change, ForkedInput, Need, Object, SeenBucket};
use crate::s3::object::new_object::{NewObject, RequestedObject, precheck};
use crate::s3::protocol::acl::RequestedAcl;
use crate::s3::protocol::checksum_fields::write_object_checksums;
use crate::s3::protocol::condition::{commit_error, creation_condition};
use crate::s3::protocol::encryption::{Method, is_named};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::response::{Response, WithHeaders, xml_with};
use crate::s3::protocol::version_headers::version_text;
use crate::s3::protocol::{ANNOTATION_DIRECTIVE, storage_class};
use client::{ObjectHead, PutError, StoredObject};
use messages::metadata::{LookupRange, Tags, Versioning, WriteCondition};
use s3s::dto::{ETag, TimestampFormat};
use s3s::{S3ErrorCode, S3Result, s3_error};
use std::sync::Arc;
use types::Attributes;
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind, MarkCheck};
use types::encryption::ObjectEncryption;
use types::size::ByteCount;

const METADATA_DIRECTIVE: &str = "x-amz-metadata-directive";
const TAGGING_DIRECTIVE: &str = "x-amz-tagging-directive";

/// Where the metadata or the tags of a copy come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Source,
    Request,
}

/// The copy to be made.
struct CopyTarget {
    object: NewObject,
    condition: WriteCondition,
    metadata: Origin,
    tags: Origin,
    /// The checksum that the request requires.
    algorithm: Option<ChecksumAlgorithm>,
    /// Whether the request names the encryption.
    names_encryption: bool,
    /// Whether it names the storage class.
    names_class: bool,
}

/// The copy that was made.
struct CopiedObject {
    stored: StoredObject,
    attributes: Attributes,
    /// 0: it was not uploaded in parts.
    parts: u32,
}

pub(crate) async fn copy(call: &Call) -> S3Result<Response> {
    let request = &call.request;
    checksum::refuse_checksum(request.headers())?;
    let source = SourceName::of(request)?;
    let metadata = parse_directive(request.header(METADATA_DIRECTIVE)?, METADATA_DIRECTIVE)?;
    let tags = parse_directive(request.header(TAGGING_DIRECTIVE)?, TAGGING_DIRECTIVE)?;
    if tags == Origin::Source && request.header("x-amz-tagging")?.is_some() {
        return Err(s3_error!(
            InvalidArgument,
            "The header 'x-amz-tagging' needs 'x-amz-tagging-directive: REPLACE'."
        ));
    }
    let algorithm = request
        .header("x-amz-checksum-algorithm")?
        .map(checksum::by_name)
        .transpose()?;
    let mut requested = RequestedObject::created_by(request)?;
    requested.change = requested
        .change
        .with_headers(request, &[METADATA_DIRECTIVE, ANNOTATION_DIRECTIVE])
        .with(COPY_SOURCE, Some(source.path()));
    let target = CopyTarget {
        condition: creation_condition(request)?,
        metadata,
        tags,
        algorithm,
        names_encryption: is_named(request.headers()),
        names_class: request.header(storage_class::HEADER)?.is_some(),
        object: requested.permit(call).await?,
    };
    let source = source.permit(call).await?;
    target.object.encryption.announce(call);
    let (copied, head) = target.make(call, &source, None, check_copy_length).await?;
    let version = copied.stored.name_in(target.object.permit.bucket());
    let response = copy_result(copied)?.with_version(version);
    Ok(response.with("x-amz-copy-source-version-id", head.name.map(version_text)))
}

/// Copies an object of any length as it is, to the same key of another bucket. It stays under a named key, and on
/// its class of disks.
pub(crate) async fn copy_to_bucket(
    call: &Call,
    source: &CopySourceObject,
    bucket: &Arc<SeenBucket>,
    fork: Option<&ForkedInput>,
) -> S3Result<()> {
    let (key, head) = (source.permit.key(), source.look_up().await?);
    let path = format!("{}/{}", source.permit.bucket().name, key.as_str());
    let class = head.attributes.storage_class;
    let class = class.carried(source.permit.bucket().profile.class(), bucket.disk_class());
    let change_with = |encryption: Option<&ObjectEncryption>| {
        let asked = encryption.map_or_else(Change::default, |it| Change::encrypting(Some(it)));
        let asked = asked.with(storage_class::HEADER, storage_class::shown(class));
        asked.with(COPY_SOURCE, Some(&path)).creating(true)
    };
    let original = head.attributes.encryption.as_ref();
    let mut change = change_with(original);
    let access = Access::new(PUT_OBJECT, Object::current(key.clone())).writing(&change);
    let permit = call.gate.permit_item(bucket, access).await?;
    let default = permit.setting(&call.resources.default_encryptions).await?;
    let default = default.and_then(|it| it.named.clone().map(ObjectEncryption::Named));
    let encryption = match permit.fork_encryption(original, default).await {
        Ok(encryption) => encryption,
        Err(error) => return Err(source.permit.record_closed_key(error.to_s3()).await),
    };
    if original.is_some() && encryption.as_ref() != original {
        change = change_with(encryption.as_ref());
        permit
            .require(PUT_OBJECT, &change, Need::GrantOrWriter)
            .await?;
    }
    if let Some(fork) = fork {
        permit.note_fork(fork).await?;
    }
    let method = match encryption {
        Some(ObjectEncryption::Named(used)) => Method::Named(used),
        _ => Method::Plain,
    };
    let requested = RequestedObject {
        attributes: Attributes {
            storage_class: class,
            ..Attributes::default()
        },
        change,
        acl: RequestedAcl::Default,
        encryption: Ok((method, None)),
    };
    let target = CopyTarget {
        object: requested.with_permit(call, permit).await?,
        condition: WriteCondition::default(),
        metadata: Origin::Source,
        tags: Origin::Source,
        algorithm: None,
        names_encryption: false,
        names_class: false,
    };
    let any_length = |_| Ok(());
    match target.make(call, source, Some(head), any_length).await {
        Ok(_) => Ok(()),
        Err(error) => Err(source.permit.record_closed_key(error).await),
    }
}

fn parse_directive(text: Option<&str>, header: &'static str) -> S3Result<Origin> {
    match text {
        None | Some("COPY") => Ok(Origin::Source),
        Some("REPLACE") => Ok(Origin::Request),
        Some(_) => {
            let what = header.trim_start_matches("x-amz-").replace('-', " ");
            Err(invalid_argument(header, format!("Unknown {what}.")))
        }
    }
}

impl CopyTarget {
    /// Makes the copy, and reports it. Returns what was copied as well. `known` is the source if it was just looked up.
    async fn make(
        &self,
        call: &Call,
        source: &CopySourceObject,
        mut known: Option<ObjectHead>,
        check_length: impl Fn(ByteCount) -> S3Result<()>,
    ) -> S3Result<(CopiedObject, ObjectHead)> {
        let permit = &self.object.permit;
        let events = call.events(permit, permit.key()).await?;
        for _ in 0..MAX_ATTEMPTS {
            precheck(permit, &self.condition).await?;
            let head = match known.take() {
                Some(head) => head,
                None => source.look_up().await?,
            };
            check_length(head.length)?;
            self.ensure_changes(source, &head)?;
            if let Some(copied) = self.copy_from(call, source, &head).await? {
                let state = ObjectState {
                    length: head.length.get(),
                    etag: &copied.attributes.etag,
                    version: copied.stored.name_in(permit.bucket()),
                };
                events.report(ObjectChange::Created("Copy", state)).await?;
                return Ok((copied, head));
            }
        }
        Err(S3ErrorCode::OperationAborted.into())
    }

    /// Whether the current version of an object is copied onto itself.
    fn is_source(&self, source: &CopySourceObject) -> bool {
        let (to, from) = (&self.object.permit, &source.permit);
        to.bucket().id == from.bucket().id && to.key() == from.key() && from.version().is_none()
    }

    /// Refuses a copy of an object onto itself that changes nothing.
    fn ensure_changes(&self, source: &CopySourceObject, head: &ObjectHead) -> S3Result<()> {
        let changes_nothing = self.metadata == Origin::Source
            && self.tags == Origin::Source
            && self.object.attributes.content.website_redirect.is_none()
            && !self.names_encryption
            && !self.names_class
            && self.source_has_checksum(head);
        if self.is_source(source) && changes_nothing {
            return Err(s3_error!(
                InvalidRequest,
                "This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes."
            ));
        }
        Ok(())
    }

    /// Whether the source has the required checksum.
    fn source_has_checksum(&self, head: &ObjectHead) -> bool {
        self.algorithm.is_none_or(|algorithm| {
            let mut sums = head.attributes.checksums.iter();
            sums.any(|sum| sum.algorithm == algorithm && sum.kind == ChecksumKind::FullObject)
        })
    }

    /// The attributes of a copy by reference.
    fn attributes(&self, head: &ObjectHead) -> Attributes {
        let origin = match self.metadata {
            Origin::Source => &head.attributes,
            Origin::Request => &self.object.attributes,
        };
        let mut content = origin.content.clone();
        // A redirect is never copied.
        content
            .website_redirect
            .clone_from(&self.object.attributes.content.website_redirect);
        Attributes {
            etag: head.attributes.etag.clone(),
            content,
            user: origin.user.clone(),
            checksums: head.attributes.checksums.clone(),
            declared_sha256: head.attributes.declared_sha256.clone(),
            source_stamp: None,
            erased: head.attributes.erased.clone(),
            // Encryption, storage class, owner and list are never those of the source.
            ..self.object.attributes.clone()
        }
    }

    /// Whether the copy can refer to the bytes of its source. Then it also has the ETag of its source, which must be an
    /// MD5 if the copy's has to be one.
    fn can_share(&self, head: &ObjectHead) -> bool {
        let from = head.attributes.encryption.as_ref();
        let to = self.object.encryption.stored.as_ref();
        ObjectEncryption::can_share(from, to) && (from.is_none() || to.is_some())
    }

    /// The tags of the copy. Those of the source are read and written like any others.
    async fn tags(&self, source: &CopySourceObject, head: &ObjectHead) -> S3Result<Tags> {
        if self.tags == Origin::Request || head.tags == 0 {
            return Ok(self.object.change.tags.clone());
        }
        let reading = versioned(
            GET_OBJECT_TAGGING,
            GET_OBJECT_VERSION_TAGGING,
            source.permit.target().version,
        );
        source
            .permit
            .require(reading, &Change::default(), Need::NoDenial)
            .await?;
        let mut change = self.object.change.clone();
        change.tags = source.permit.tags_in(head).await.map_err(ToS3::to_s3)?;
        self.object
            .permit
            .require(PUT_OBJECT_TAGGING, &change, Need::GrantOrWriter)
            .await?;
        Ok(change.tags)
    }

    /// Copies the version in `head`. `None`: the request means another one by now.
    async fn copy_from(
        &self,
        call: &Call,
        source: &CopySourceObject,
        head: &ObjectHead,
    ) -> S3Result<Option<CopiedObject>> {
        let (permit, tags) = (&self.object.permit, self.tags(source, head).await?);
        let attributes = self.attributes(head);
        if self.source_has_checksum(head) && self.can_share(head) {
            // An unversioned bucket has only the current version, so another one cannot be copied by reference.
            let may_be_older = permit.bucket().versioning != Versioning::Unversioned;
            let replaces_source = self.is_source(source) && may_be_older;
            let copied = permit.copy(
                (&source.permit, head),
                attributes.clone(),
                tags.clone(),
                self.object.change.lock,
                self.condition_on(head, replaces_source),
            );
            match copied.await {
                Ok(stored) => {
                    return Ok(Some(CopiedObject {
                        stored,
                        attributes,
                        parts: head.parts,
                    }));
                }
                Err(PutError::SourceChanged) if source.permit.version().is_none() => {
                    return Ok(None);
                }
                Err(PutError::ConditionFailed | PutError::NoSuchObject) if replaces_source => {
                    return Ok(None);
                }
                // The version that the request names is gone, or may not be shared.
                Err(PutError::SourceChanged | PutError::NotShareable) => {}
                Err(error) => return Err(commit_error(error)),
            }
        }
        self.by_value(call, source, head, attributes, tags).await
    }

    async fn by_value(
        &self,
        call: &Call,
        source: &CopySourceObject,
        head: &ObjectHead,
        mut attributes: Attributes,
        tags: Tags,
    ) -> S3Result<Option<CopiedObject>> {
        let _turn = take_turn(&call.resources.copies).await?;
        let Some(download) = source.read(head, LookupRange::All).await? else {
            return Ok(None);
        };
        let upload = self
            .object
            .permit
            .put_copy(&source.permit, head, attributes.storage_class)
            .await
            .map_err(ToS3::to_s3)?
            .bound_to(self.object.encryption.binding());
        let known = &head.attributes.checksums;
        let (wanted, md5) = (self.new_checksum(known), self.object.encryption.md5());
        let bucket = self.object.permit.bucket();
        let all = [
            &[wanted][..],
            bucket.checksums_for_marks(&MarkCheck::OF_OBJECTS),
        ]
        .concat();
        let (mut upload, digests) =
            copy_stream(call.gate.meter(), download, upload, &all, known, md5).await?;
        attributes.etag = self.object.encryption.etag(&digests);
        attributes.checksums = digests.checksums;
        let further = attributes.checksums.split_off(1);
        attributes.offer_checksums(further);
        upload.set_lock(self.object.change.lock);
        let is_own_source = self.is_source(source);
        let condition = self.condition_on(head, is_own_source);
        match self
            .object
            .permit
            .commit(upload, attributes.clone(), tags, condition)
            .await
        {
            Ok(stored) => Ok(Some(CopiedObject {
                stored,
                attributes,
                parts: 0,
            })),
            Err(PutError::ConditionFailed | PutError::NoSuchObject) if is_own_source => Ok(None),
            Err(error) => Err(commit_error(error)),
        }
    }

    /// The condition of the copy. If it `replaces_source`, the version in `head` must still be the current one.
    fn condition_on(&self, head: &ObjectHead, replaces_source: bool) -> WriteCondition {
        WriteCondition {
            version: replaces_source.then_some(head.version),
            ..self.condition.clone()
        }
    }

    /// The checksum of a copy by value: the required one, or that of the source.
    fn new_checksum(&self, known: &[Checksum]) -> ChecksumAlgorithm {
        let known = known.first().map(|sum| sum.algorithm);
        self.algorithm
            .or(known)
            .unwrap_or(ChecksumAlgorithm::Crc64Nvme)
    }
}

fn copy_result(copied: CopiedObject) -> S3Result<Response> {
    let modified = timestamp(copied.stored.modified);
    xml_with(|xml| {
        xml.element("CopyObjectResult", |xml| {
            write_object_checksums(xml, &copied.attributes.checksums, copied.parts)?;
            xml.content("ETag", &ETag::Strong(copied.attributes.etag))?;
            xml.timestamp("LastModified", &modified, TimestampFormat::DateTime)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// There are the two directives of S3. Tags without a directive are refused, not ignored.
    /// Method: a table of directives and headers.
    #[test]
    fn directives_are_read() {
        assert_eq!(parse_directive(None, "x").ok(), Some(Origin::Source));
        assert_eq!(
            parse_directive(Some("COPY"), "x").ok(),
            Some(Origin::Source)
        );
        assert_eq!(
            parse_directive(Some("REPLACE"), "x").ok(),
            Some(Origin::Request)
        );
        assert!(parse_directive(Some("replace"), "x").is_err());
    }
}
