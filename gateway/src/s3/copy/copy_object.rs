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

use super::copy_source::{CopySourceObject, check_copy_length, copy_stream};
use crate::auth::action::PUT_OBJECT;
use crate::checksum;
use crate::events::object_events::{ObjectChange, ObjectState};
use crate::s3::access::InDocument;
use crate::s3::checksum_fields::fill_checksums;
use crate::s3::encryption::new_object::{NewEncryption, is_named};
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::headers::timestamp;
use crate::s3::object::lock::{self, LockHeaders};
use crate::s3::object::tagging::read_tags;
use crate::s3::object::{condition, tagging};
use crate::s3::version::version_text;
use crate::s3::{Adapter, MAX_ATTEMPTS, acquire_permit, headers, object_key};
use client::{ObjectHead, PutError, StoredObject};
use http::Extensions;
use s3s::dto::{
    ChecksumType, CopyObjectInput, CopyObjectOutput, CopyObjectResult, ETag, MetadataDirective,
    TaggingDirective,
};
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};
use types::encryption::ObjectEncryption;
use types::size::ByteCount;
use types::wire::metadata::{Bucket, LookupRange, ObjectLock, Tags, Versioning, WriteCondition};
use types::{Attributes, ObjectKey};

/// Where the metadata or the tags of a copy come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Source,
    Request,
}

/// The copy to be made.
struct CopyTarget {
    bucket: Bucket,
    key: ObjectKey,
    condition: WriteCondition,
    /// The attributes in the request.
    requested_attributes: Attributes,
    metadata: Origin,
    /// `None`: those of the source.
    tags: Option<Tags>,
    lock: ObjectLock,
    /// The checksum that the request requires.
    algorithm: Option<ChecksumAlgorithm>,
    encryption: NewEncryption,
    /// Whether the request names the encryption.
    names_encryption: bool,
}

/// The copy that was made.
struct CopiedObject {
    stored: StoredObject,
    attributes: Attributes,
    /// 0: it was not uploaded in parts.
    parts: u32,
}

pub(in crate::s3) async fn copy(
    adapter: &Adapter,
    request: S3Request<CopyObjectInput>,
) -> S3Result<S3Response<CopyObjectOutput>> {
    checksum::refuse_checksum(&request.headers)?;
    let mut input = request.input;
    let directive = input.metadata_directive.as_ref();
    let metadata = parse_directive(
        directive.map(MetadataDirective::as_str),
        "x-amz-metadata-directive",
    )?;
    let directive = input.tagging_directive.as_ref();
    let tagging = parse_directive(
        directive.map(TaggingDirective::as_str),
        "x-amz-tagging-directive",
    )?;
    let algorithm = input.checksum_algorithm.as_ref();
    let algorithm = algorithm.map(|name| checksum::by_name(name.as_str()));
    let source = (&mut input).into();
    let key = object_key(input.key.clone())?;
    let (headers, extensions) = (&request.headers, &request.extensions);
    let bucket = adapter
        .bucket(
            extensions,
            PUT_OBJECT.on(key.as_str()),
            input.bucket.clone(),
            input.expected_bucket_owner.take(),
        )
        .await?;
    let lock = LockHeaders::from(&input).parse()?;
    let mut target = CopyTarget {
        lock,
        requested_attributes: headers::attributes(&mut input)?,
        metadata,
        tags: tags(tagging, input.tagging.as_deref())?,
        algorithm: algorithm.transpose()?,
        condition: condition::write_condition(
            input.if_match.as_ref(),
            input.if_none_match.as_ref(),
        ),
        encryption: NewEncryption::of_object(adapter, headers, extensions, &bucket).await?,
        names_encryption: is_named(headers),
        bucket,
        key,
    };
    let object = (&target.bucket, &target.key);
    lock::check_new(adapter, extensions, object, lock).await?;
    let source = CopySourceObject::find(adapter, (headers, extensions), source).await?;
    let access = adapter.new_object_access(extensions, &target.bucket, target.key.as_str());
    access.await?.add_to(&mut target.requested_attributes);
    target.encryption.announce(extensions);
    let (copied, head) = target
        .make(adapter, extensions, &source, check_copy_length)
        .await?;
    Ok(S3Response::new(CopyObjectOutput {
        copy_source_version_id: head.name.map(version_text),
        version_id: copied.stored.name_in(&target.bucket).map(version_text),
        copy_object_result: Some(copy_result(copied)),
        ..Default::default()
    }))
}

/// Copies an object of any length as it is, to the same key of another bucket.
pub(in crate::s3) async fn copy_to_bucket(
    adapter: &Adapter,
    extensions: &Extensions,
    source: &CopySourceObject,
    bucket: &Bucket,
) -> S3Result<()> {
    let key = source.key.clone();
    let permission = PUT_OBJECT.on(key.as_str());
    let nothing = InDocument::default();
    let permitted = adapter.authorize(extensions, bucket, permission, nothing);
    permitted.await?;
    let encryption = source.look_up(adapter).await?.attributes.encryption;
    let mut target = CopyTarget {
        bucket: bucket.clone(),
        condition: WriteCondition::default(),
        requested_attributes: Attributes::default(),
        metadata: Origin::Source,
        tags: None,
        lock: ObjectLock::default(),
        algorithm: None,
        encryption: NewEncryption::of_fork(adapter, bucket, encryption.as_ref()).await?,
        names_encryption: false,
        key,
    };
    let access = adapter.new_object_access(extensions, bucket, target.key.as_str());
    access.await?.add_to(&mut target.requested_attributes);
    let any_length = |_| Ok(());
    target.make(adapter, extensions, source, any_length).await?;
    Ok(())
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

/// The tags of the request, if the copy does not have those of its source.
fn tags(origin: Origin, header: Option<&str>) -> S3Result<Option<Tags>> {
    match (origin, header) {
        (Origin::Request, header) => tagging::parse_header(header).map(Some),
        (Origin::Source, None) => Ok(None),
        (Origin::Source, Some(_)) => Err(s3_error!(
            InvalidArgument,
            "The header 'x-amz-tagging' needs 'x-amz-tagging-directive: REPLACE'."
        )),
    }
}

impl CopyTarget {
    /// Makes the copy, and reports it. Returns what was copied as well.
    async fn make(
        &self,
        adapter: &Adapter,
        extensions: &Extensions,
        source: &CopySourceObject,
        check_length: impl Fn(ByteCount) -> S3Result<()>,
    ) -> S3Result<(CopiedObject, ObjectHead)> {
        let events = adapter.object_events(extensions.get(), &self.bucket, &self.key);
        let events = events.await?;
        for _ in 0..MAX_ATTEMPTS {
            condition::precheck(adapter, &self.bucket, &self.key, &self.condition).await?;
            let head = source.look_up(adapter).await?;
            check_length(head.length)?;
            self.ensure_changes(source, &head)?;
            if let Some(copied) = self.copy_from(adapter, source, &head).await? {
                let state = ObjectState {
                    length: head.length.get(),
                    etag: &copied.attributes.etag,
                    version: copied.stored.name_in(&self.bucket),
                };
                events.report(ObjectChange::Created("Copy", state)).await?;
                return Ok((copied, head));
            }
        }
        Err(S3ErrorCode::OperationAborted.into())
    }

    /// Whether the current version of an object is copied onto itself.
    fn is_source(&self, source: &CopySourceObject) -> bool {
        self.bucket.id == source.bucket.id && self.key == source.key && source.version.is_none()
    }

    /// Refuses a copy of an object onto itself that changes nothing.
    fn ensure_changes(&self, source: &CopySourceObject, head: &ObjectHead) -> S3Result<()> {
        let changes_nothing = self.metadata == Origin::Source
            && self.tags.is_none()
            && self.requested_attributes.content.website_redirect.is_none()
            && !self.names_encryption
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
            Origin::Request => &self.requested_attributes,
        };
        let mut content = origin.content.clone();
        // A redirect is never copied.
        content
            .website_redirect
            .clone_from(&self.requested_attributes.content.website_redirect);
        Attributes {
            etag: head.attributes.etag.clone(),
            content,
            user: origin.user.clone(),
            checksums: head.attributes.checksums.clone(),
            encryption: self.encryption.stored.clone(),
            // Never those of the source.
            owner: self.requested_attributes.owner.clone(),
            acl: self.requested_attributes.acl.clone(),
        }
    }

    /// Whether the copy can refer to the bytes of its source. Then it also has the ETag of its source, which must be an
    /// MD5 if the copy's has to be one.
    fn can_share(&self, head: &ObjectHead) -> bool {
        let from = head.attributes.encryption.as_ref();
        let to = self.encryption.stored.as_ref();
        ObjectEncryption::can_share(from, to) && (from.is_none() || to.is_some())
    }

    /// Copies the version in `head`. `None`: the request means another one by now.
    async fn copy_from(
        &self,
        adapter: &Adapter,
        source: &CopySourceObject,
        head: &ObjectHead,
    ) -> S3Result<Option<CopiedObject>> {
        let tags = match &self.tags {
            Some(tags) => tags.clone(),
            None if head.tags == 0 => Tags::default(),
            None => {
                let found = read_tags(adapter, &source.bucket, &source.key, head.name).await;
                found.map_err(ToS3::to_s3)?.tags
            }
        };
        let attributes = self.attributes(head);
        if self.source_has_checksum(head) && self.can_share(head) {
            // An unversioned bucket has only the current version, so another one cannot be copied by reference.
            let may_be_older = self.bucket.versioning != Versioning::Unversioned;
            let replaces_source = self.is_source(source) && may_be_older;
            let copied = adapter.client.copy(
                source.located(head),
                &self.bucket,
                self.key.clone(),
                attributes.clone(),
                tags.clone(),
                self.lock,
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
                Err(PutError::SourceChanged) if source.version.is_none() => return Ok(None),
                Err(PutError::ConditionFailed | PutError::NoSuchObject) if replaces_source => {
                    return Ok(None);
                }
                // The version that the request names is gone, or may not be shared.
                Err(PutError::SourceChanged | PutError::NotShareable) => {}
                Err(error) => return Err(condition::commit_error(error)),
            }
        }
        self.by_value(adapter, source, head, attributes, tags).await
    }

    async fn by_value(
        &self,
        adapter: &Adapter,
        source: &CopySourceObject,
        head: &ObjectHead,
        mut attributes: Attributes,
        tags: Tags,
    ) -> S3Result<Option<CopiedObject>> {
        let _permit = acquire_permit(&adapter.copies).await?;
        let Some(download) = source.read(adapter, head, LookupRange::All).await? else {
            return Ok(None);
        };
        let upload = adapter
            .client
            .put(&self.bucket, self.key.clone(), Some(head.length))
            .await
            .map_err(ToS3::to_s3)?
            .bound_to(self.encryption.binding())
            .copied_from(source.located(head));
        let known = &head.attributes.checksums;
        let (wanted, md5) = (self.new_checksum(known), self.encryption.md5());
        let (mut upload, digests) = copy_stream(download, upload, wanted, known, md5).await?;
        attributes.etag = self.encryption.etag(&digests);
        attributes.checksums = digests.checksums;
        upload.set_lock(self.lock);
        let is_own_source = self.is_source(source);
        let condition = self.condition_on(head, is_own_source);
        match upload.finish(attributes.clone(), tags, condition).await {
            Ok(stored) => Ok(Some(CopiedObject {
                stored,
                attributes,
                parts: 0,
            })),
            Err(PutError::ConditionFailed | PutError::NoSuchObject) if is_own_source => Ok(None),
            Err(error) => Err(condition::commit_error(error)),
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

fn copy_result(copied: CopiedObject) -> CopyObjectResult {
    let attributes = copied.attributes;
    let kind = attributes.checksums.first().map(|sum| sum.kind);
    let mut result = CopyObjectResult {
        e_tag: Some(ETag::Strong(attributes.etag)),
        last_modified: Some(timestamp(copied.stored.modified)),
        checksum_type: kind.map(|kind| ChecksumType::from_static(checksum::kind_name(kind))),
        ..Default::default()
    };
    fill_checksums(&mut result, &attributes.checksums, copied.parts);
    result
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
        assert!(tags(Origin::Source, None).is_ok_and(|tags| tags.is_none()));
        assert!(tags(Origin::Source, Some("a=b")).is_err());
        let none = tags(Origin::Request, None).expect("none is a set");
        assert_eq!(none, Some(Tags::default()));
        let one = tags(Origin::Request, Some("a=b")).expect("a set");
        assert_eq!(one, Some(Tags(vec![("a".into(), "b".into())])));
    }
}
