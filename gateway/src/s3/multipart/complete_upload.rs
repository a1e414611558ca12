//! CompleteMultipartUpload: the parts that a client names become an object.
//!
//! ```text
//! document, headers --> look up the parts --> select --> one metadata command --> response
//!                               ^                               |
//!                               +--- a part was uploaded again -+
//! ```
//!
//! No data is moved, and nothing is visible before that command. The metadata service refuses the command if a part has
//! changed since the lookup. Completing an upload twice succeeds as long as the object exists, because a client that
//! lost the response sends the request again.

use super::part_selection::{CompletionClaims, are_all_parts, select_parts, single_header};
use super::uploads::upload_id;
use crate::checksum::kind_name;
use crate::checksum::multipart::DEFAULT_CHOICE;
use crate::events::object_events::{ObjectChange, ObjectEvents, ObjectState};
use crate::s3::checksum_fields::fill_checksums;
use crate::s3::encryption::answer::insert_headers;
use crate::s3::encryption::customer_key::{CustomerKey, EncryptedConnection, OBJECT_KEY};
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::object::condition;
use crate::s3::part_number::MAX_PART_NUMBER;
use crate::s3::request::document::{Document, serialized_response};
use crate::s3::version::insert_version;
use crate::s3::{Adapter, MAX_ATTEMPTS, acquire_permit, object_key};
use crate::xml;
use client::{GetError, PutError};
use http::{HeaderMap, header};
use s3s::dto::{
    ChecksumType, CompleteMultipartUploadOutput, CompletedMultipartUpload, CompletedPart, ETag,
    ETagCondition,
};
use s3s::{Body, S3ErrorCode, S3Response, S3Result, s3_error};
use types::wire::metadata::{ListParts, LookupRange, ObjectVersion, PartPage, Versioning};
use types::{Attributes, ObjectKey, VersionId};

/// The name of the event, after `ObjectCreated:`.
const EVENT: &str = "CompleteMultipartUpload";

/// Completes the upload that a document names.
pub(in crate::s3) async fn complete(
    adapter: &Adapter,
    document: &Document,
) -> S3Result<S3Response<Body>> {
    let headers = &document.headers;
    let claims = CompletionClaims::from_headers(headers)?;
    let condition = condition::write_condition(
        etags(headers, header::IF_MATCH)?.as_ref(),
        etags(headers, header::IF_NONE_MATCH)?.as_ref(),
    );
    let customer = CustomerKey::of(&OBJECT_KEY, headers, &document.extensions)?;
    let key = object_key(document.key.clone().unwrap_or_default())?;
    let named = parse_parts(document)?;
    let upload = upload_id(&document.query("uploadId").unwrap_or_default())?;
    let context = document.extensions.get();
    let events = adapter.object_events(context, &document.bucket, &key);
    let events = events.await?;
    let _permit = acquire_permit(&adapter.completions).await?;

    for _ in 0..MAX_ATTEMPTS {
        let page = parts(adapter, document, &key, upload).await?;
        let Some(open) = page.upload else {
            if !are_all_parts(&named, &page.parts) {
                return Err(S3ErrorCode::InvalidPart.into());
            }
            let customer = customer.as_ref();
            return completed_before(adapter, document, (&key, upload), customer, &events).await;
        };
        // As on S3, the customer's key is only needed if the upload has a checksum.
        if customer.is_some() || open.checksum.is_some() {
            let encryption = open.attributes.encryption.as_ref();
            CustomerKey::check_of_upload(customer.as_ref(), encryption)?;
        }
        let choice = open.checksum.unwrap_or(DEFAULT_CHOICE);
        let selected = select_parts(&named, &page.parts, choice, &claims)?;
        let attributes = Attributes {
            etag: selected.etag,
            checksums: selected.checksum.into_iter().collect(),
            ..open.attributes
        };
        let output = completion_output(document, &key, &attributes, selected.parts.len());
        let etag = attributes.etag.clone();
        let encryption = attributes.encryption.clone();
        let completed = adapter.client.complete_upload(
            &document.bucket,
            key.clone(),
            upload,
            selected.parts,
            attributes,
            condition.clone(),
        );
        match completed.await {
            Ok(stored) => {
                let state = ObjectState {
                    length: selected.length.get(),
                    etag: &etag,
                    version: stored.name_in(&document.bucket),
                };
                events.report(ObjectChange::Created(EVENT, state)).await?;
                let mut response = serialized_response(&output)?;
                insert_version(&mut response.headers, state.version);
                insert_headers(
                    encryption.as_ref(),
                    customer.as_ref(),
                    &mut response.headers,
                );
                return Ok(response);
            }
            // A missing upload may have become an object in the meantime.
            Err(PutError::PartChanged | PutError::NoSuchUpload) => {}
            Err(error) => return Err(error.to_s3()),
        }
    }
    Err(S3ErrorCode::OperationAborted.into())
}

/// All parts of the upload, or of the object that it became.
async fn parts(
    adapter: &Adapter,
    document: &Document,
    key: &ObjectKey,
    upload: VersionId,
) -> S3Result<PartPage> {
    let list = ListParts {
        bucket: document.bucket.id,
        key: key.clone(),
        upload,
        after: 0,
        limit: MAX_PART_NUMBER,
    };
    adapter.client.parts(list).await.map_err(ToS3::to_s3)
}

/// The response for an upload that was already completed.
async fn completed_before(
    adapter: &Adapter,
    document: &Document,
    (key, upload): (&ObjectKey, VersionId),
    customer: Option<&CustomerKey>,
    events: &ObjectEvents,
) -> S3Result<S3Response<Body>> {
    // A bucket that keeps versions may have newer ones by now.
    let named = match document.bucket.versioning {
        Versioning::Unversioned => None,
        _ => Some(ObjectVersion::Id(upload)),
    };
    let head = adapter
        .client
        .head_version(&document.bucket, key, named, LookupRange::Nothing)
        .await;
    let head = match head {
        Err(GetError::NoSuchVersion) => return Err(S3ErrorCode::NoSuchUpload.into()),
        head => head.map_err(ToS3::to_s3)?,
    };
    if head.version != upload {
        return Err(S3ErrorCode::NoSuchUpload.into());
    }
    let encryption = head.attributes.encryption.as_ref();
    if customer.is_some() {
        CustomerKey::check_of_upload(customer, encryption)?;
    }
    // The client may repeat the request because the event could not be written.
    let state = ObjectState {
        length: head.length.get(),
        etag: &head.attributes.etag,
        // As the first time, a null version is not named.
        version: head.name.filter(|name| *name != ObjectVersion::Null),
    };
    events.report(ObjectChange::Created(EVENT, state)).await?;
    let output = completion_output(document, key, &head.attributes, head.parts as usize);
    let mut response = serialized_response(&output)?;
    insert_version(&mut response.headers, state.version);
    insert_headers(encryption, customer, &mut response.headers);
    Ok(response)
}

/// The parts that the document names, in the same order.
fn parse_parts(document: &Document) -> S3Result<Vec<CompletedPart>> {
    if document.bytes.is_empty() {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let parsed: CompletedMultipartUpload = document.parse()?;
    let parts = parsed.parts.unwrap_or_default();
    let is_complete = parts
        .iter()
        .all(|part| part.part_number.is_some() && part.e_tag.is_some());
    if parts.is_empty() || parts.len() > MAX_PART_NUMBER as usize || !is_complete {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    if parts.iter().any(|part| part.part_number < Some(1)) {
        return Err(invalid_argument("PartNumber", "PartNumber must be >= 1"));
    }
    Ok(parts)
}

fn etags(headers: &HeaderMap, name: header::HeaderName) -> S3Result<Option<ETagCondition>> {
    let value = single_header(headers, name.as_str())?.filter(|value| !value.is_empty());
    let parsed = value.map(|value| ETagCondition::parse_http_header(value.as_bytes()));
    parsed
        .transpose()
        .map_err(|_| s3_error!(InvalidArgument, "{name} is not an ETag."))
}

/// The URL of the object, as the client has written it.
fn location(document: &Document) -> String {
    let is_secure = document.extensions.get::<EncryptedConnection>().is_some();
    let scheme = if is_secure { "https" } else { "http" };
    let host = document.headers.get(header::HOST);
    let path = document.uri.path();
    match host.and_then(|host| host.to_str().ok()) {
        Some(host) => format!("{scheme}://{host}{path}"),
        None => path.to_owned(),
    }
}

fn completion_output(
    document: &Document,
    key: &ObjectKey,
    attributes: &Attributes,
    parts: usize,
) -> CompleteMultipartUploadOutput {
    let bucket = document.bucket.name.as_str();
    let kind = attributes.checksums.first().map(|sum| kind_name(sum.kind));
    let mut output = CompleteMultipartUploadOutput {
        bucket: Some(bucket.to_owned()),
        key: Some(xml::mask_control_characters(key.as_str().to_owned())),
        location: Some(location(document)),
        e_tag: Some(ETag::Strong(attributes.etag.clone())),
        checksum_type: kind.map(ChecksumType::from_static),
        ..Default::default()
    };
    let parts = u32::try_from(parts).unwrap_or(MAX_PART_NUMBER);
    fill_checksums(&mut output, &attributes.checksums, parts);
    output
}
