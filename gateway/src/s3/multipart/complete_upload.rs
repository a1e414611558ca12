//! CompleteMultipartUpload: the parts that a client names become an object.
//!
//! ```text
//! document, headers --> look up the parts --> select --> one metadata command --> response
//!                               ^                               |
//!                               +--- a part was uploaded again -+
//! ```
//!
//! No data is moved, and nothing is visible before that command. The metadata service refuses the command if a part has
//! changed since the lookup.
//!
//! A client repeats the request if the response is lost or slow, so two attempts may overlap. As long as the object
//! exists, every attempt gets the same answer. The first attempt may have ended between its commit and its event, so a
//! repetition reports that event again: with the same sequencer, and only while the key shows the object.

use super::part_selection::{CompletionClaims, are_all_parts, select_parts};
use crate::auth::action::PUT_OBJECT;
use crate::checksum::DeclaredChecksum;
use crate::checksum::multipart::DEFAULT_CHOICE;
use crate::error_details::invalid_argument;
use crate::events::object_events::{ObjectChange, ObjectState};
use crate::s3::call::{Call, MAX_ATTEMPTS, Payload, take_turn};
use crate::s3::gate::{Access, Change, OpenUpload, Permit};
use crate::s3::object::new_object::{CONDITION_HEADERS, permit_condition};
use crate::s3::protocol::checksum_fields::write_object_checksums;
use crate::s3::protocol::condition::creation_condition;
use crate::s3::protocol::customer_key::{CustomerKey, OBJECT_KEY};
use crate::s3::protocol::declarations::{Original, declared_sha256, mark_check};
use crate::s3::protocol::document::{Document, NAMESPACE};
use crate::s3::protocol::encryption::insert_headers;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::part_number::MAX_PART_NUMBER;
use crate::s3::protocol::request::Request;
use crate::s3::protocol::response::{self, Response, WithHeaders};
use crate::xml;
use crate::xml::documents::{CompletedPart, CompletedParts};
use client::PutError;
use messages::metadata::ObjectVersion;
use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Result};
use types::Attributes;
use types::size::ByteCount;

/// The name of the event, after `ObjectCreated:`.
const EVENT: &str = "CompleteMultipartUpload";
/// Enough for ten thousand parts with their ETags and checksums, some 200 bytes each.
const MAX_DOCUMENT_BYTES: usize = 4 << 20;

/// The object that an upload has become.
struct CompletedObject {
    attributes: Attributes,
    length: ByteCount,
    parts: u32,
    version: Option<ObjectVersion>,
}

pub(crate) async fn complete(call: &Call, payload: Payload) -> S3Result<Response> {
    let request = &call.request;
    let change = Change::default()
        .with_headers(request, &CONDITION_HEADERS)
        .creating(true);
    let permit = call
        .permit(Access::new(PUT_OBJECT, call.upload()?).writing(&change))
        .await?;
    let condition = creation_condition(request)?;
    permit_condition(&permit, &condition).await?;
    // The checksum in the headers is that of the object.
    let declared = DeclaredChecksum::from_trailer(request.headers())?;
    let document = call
        .long_document(payload, declared, MAX_DOCUMENT_BYTES)
        .await?;
    let claims = CompletionClaims::from_headers(request.headers())?;
    let customer = CustomerKey::of(&OBJECT_KEY, request)?;
    let named = parse_parts(&document)?;
    let declared_sha256 = declared_sha256(request)?;
    let original = Original::of(request)?;
    let events = call.events(&permit, permit.key()).await?;
    let _turn = take_turn(&call.resources.completions).await?;

    for _ in 0..MAX_ATTEMPTS {
        let page = permit
            .parts(0, MAX_PART_NUMBER)
            .await
            .map_err(ToS3::to_s3)?;
        let Some(open) = page.upload else {
            if !are_all_parts(&named, &page.parts) {
                return Err(S3ErrorCode::InvalidPart.into());
            }
            let object = completed_before(&permit, customer.as_ref()).await?;
            if let Some(next) = events.next_sequencer()
                && permit.is_current().await.map_err(ToS3::to_s3)?
            {
                // Below level 12, an object does not keep its sequencer.
                let sequencer = object.attributes.sequencer.unwrap_or(next);
                events.report_as(Some(sequencer), object.event()).await?;
            }
            return object.response(request, &permit, customer.as_ref());
        };
        // As on S3, the customer's key is only needed if the upload has a checksum.
        if customer.is_some() || open.checksum.is_some() {
            let encryption = open.attributes.encryption.as_ref();
            CustomerKey::check_of_upload(customer.as_ref(), encryption)?;
        }
        let choice = open.checksum.unwrap_or(DEFAULT_CHOICE);
        let selected = select_parts(&named, &page.parts, choice, &claims)?;
        let mut attributes = Attributes {
            etag: selected.etag,
            checksums: selected.checksum.into_iter().collect(),
            begun_with: None,
            sequencer: events.next_sequencer(),
            declared_sha256: declared_sha256.clone(),
            mark_check: mark_check(request)?,
            ..open.attributes
        };
        if let Some(original) = &original {
            original.apply_to(&mut attributes);
        }
        let (length, parts) = (
            selected.length,
            u32::try_from(selected.parts.len()).unwrap_or(MAX_PART_NUMBER),
        );
        match permit
            .complete(selected.parts, attributes.clone(), condition.clone())
            .await
        {
            Ok(stored) => {
                let object = CompletedObject {
                    attributes,
                    length,
                    parts,
                    version: stored.name_in(permit.bucket()),
                };
                let sequencer = object.attributes.sequencer;
                events.report_as(sequencer, object.event()).await?;
                return object.response(request, &permit, customer.as_ref());
            }
            // A missing upload may have become an object in the meantime.
            Err(PutError::PartChanged | PutError::NoSuchUpload) => {}
            Err(error @ (PutError::SlowDown(_) | PutError::OutcomeUnknown(_))) => {
                return Err(error.to_s3());
            }
            // The object of an overlapping attempt may be the cause, as under `If-None-Match`.
            Err(error) => {
                let page = permit.parts(0, 0).await.map_err(ToS3::to_s3)?;
                if page.upload.is_some() {
                    return Err(error.to_s3());
                }
            }
        }
    }
    Err(S3ErrorCode::OperationAborted.into())
}

impl CompletedObject {
    fn event(&self) -> ObjectChange<'_> {
        let state = ObjectState {
            length: self.length.get(),
            etag: &self.attributes.etag,
            version: self.version,
        };
        ObjectChange::Created(EVENT, state)
    }

    fn response(
        self,
        request: &Request,
        permit: &Permit<OpenUpload>,
        customer: Option<&CustomerKey>,
    ) -> S3Result<Response> {
        let Self {
            attributes,
            version,
            ..
        } = self;
        let key = xml::mask_control_characters(permit.key().clone().into());
        let response = response::xml_with(|xml| {
            xml.element_with_ns("CompleteMultipartUploadResult", NAMESPACE, |xml| {
                xml.content("Bucket", permit.bucket().name.as_str())?;
                write_object_checksums(xml, &attributes.checksums, self.parts)?;
                xml.content("ETag", &ETag::Strong(attributes.etag))?;
                xml.content("Key", &key)?;
                xml.content("Location", &request.url(request.parts.uri.path()))
            })
        });
        let mut response = response?.with_version(version);
        insert_headers(
            attributes.encryption.as_ref(),
            customer,
            response.headers_mut(),
        );
        Ok(response)
    }
}

/// The object of an upload that was already completed.
async fn completed_before(
    permit: &Permit<OpenUpload>,
    customer: Option<&CustomerKey>,
) -> S3Result<CompletedObject> {
    let head = permit.completed().await.map_err(ToS3::to_s3)?;
    if customer.is_some() {
        CustomerKey::check_of_upload(customer, head.attributes.encryption.as_ref())?;
    }
    Ok(CompletedObject {
        attributes: head.attributes,
        length: head.length,
        parts: head.parts,
        // As the first time, a null version is not named.
        version: head.name.filter(|name| *name != ObjectVersion::Null),
    })
}

/// The parts that the document names, in the same order.
fn parse_parts(document: &Document) -> S3Result<Vec<CompletedPart>> {
    if document.bytes.is_empty() {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let CompletedParts(parts) = document.parse()?;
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
