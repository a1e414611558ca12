//! PutObject, also for the file of a form.
//!
//! Everything that can be refused is refused before the first byte of the body is read. The object becomes visible only
//! after the whole body was read and every declared length and checksum was right.
//!
//! A short body is decided with a recalled bucket, and kept. If the bucket turns out to have changed, the request is
//! decided again, and then refused or stored from the kept body.

use super::body::{DeclaredBody, ReceivedBody};
use super::expiration;
use super::new_object::{NewObject, RequestedObject, precheck};
use crate::checksum;
use crate::events::object_events::{ObjectChange, ObjectState};
use crate::s3::call::{Call, Payload};
use crate::s3::protocol::condition::{commit_error, creation_condition};
use crate::s3::protocol::declarations::Original;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::request::Request;
use crate::s3::protocol::response::{Response, WithHeaders, ok};
use http::header::ETAG;
use messages::metadata::{ObjectLock, WriteCondition};
use s3s::{S3Result, s3_error};
use types::attributes::MarkCheck;

/// The longest body that is kept until its commit. Beside a longer one, the call that finds the bucket costs little.
const MAX_KEPT_BYTES: usize = 256 << 10;

pub(crate) async fn put(call: &Call, mut payload: Payload) -> S3Result<Response> {
    let length = payload.length.and_then(|it| usize::try_from(it).ok());
    let short = length.filter(|length| *length <= MAX_KEPT_BYTES);
    if let Some(memory) = short.and_then(|length| call.gate.range_reader().try_reserve(length)) {
        payload.keep(memory);
        call.gate.allow_recall();
    }
    loop {
        match put_once(call, &mut payload).await {
            Err(error) => call.gate.begin_again_after(error).await?,
            done => return done,
        }
        payload.rewind();
    }
}

async fn put_once(call: &Call, payload: &mut Payload) -> S3Result<Response> {
    let (requested, terms) = PutTerms::of(&call.request, payload)?;
    store(call, requested.permit(call).await?, terms, payload).await
}

/// What has to hold for the object of a PUT to be stored.
pub(crate) struct PutTerms {
    condition: WriteCondition,
    declared: DeclaredBody,
    original: Option<Original>,
}

impl PutTerms {
    /// Reads the headers of a PUT.
    pub(crate) fn of(request: &Request, payload: &Payload) -> S3Result<(RequestedObject, Self)> {
        let condition = creation_condition(request)?;
        let requested = RequestedObject::created_by(request)?;
        let declared = DeclaredBody::of(request.headers(), payload)?;
        if requested.change.lock != ObjectLock::default() && !declared.has_checksum() {
            return Err(s3_error!(
                InvalidRequest,
                "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters"
            ));
        }
        Ok((
            requested,
            Self {
                condition,
                declared,
                original: Original::of(request)?,
            },
        ))
    }
}

/// Receives, commits and reports an object that may be written.
pub(crate) async fn store(
    call: &Call,
    object: NewObject,
    terms: PutTerms,
    payload: &mut Payload,
) -> S3Result<Response> {
    let PutTerms {
        condition,
        declared,
        original,
    } = terms;
    let NewObject {
        permit,
        mut attributes,
        change,
        encryption,
    } = object;
    precheck(&permit, &condition).await?;
    let events = call.events(&permit, permit.key()).await?;
    let event = payload.form_lengths().map_or("Put", |_| "Post");

    let upload = permit.put(attributes.storage_class, declared.length);
    let upload = upload.await.map_err(ToS3::to_s3)?;
    let received = declared.receive(
        upload.bound_to(encryption.binding()),
        payload,
        permit.bucket().checksums_for_marks(&MarkCheck::OF_OBJECTS),
        encryption.md5(),
    );
    let ReceivedBody {
        mut upload,
        digests,
        length,
    } = received.await?;
    upload.set_lock(change.lock);
    attributes.etag = encryption.etag(&digests);
    attributes.checksums = digests.checksums;
    let further = attributes.checksums.split_off(1);
    attributes.offer_checksums(further);
    if let Some(original) = original {
        original.apply_to(&mut attributes);
    }
    let etag = attributes.etag.clone();
    let mut response = ok().with(ETAG, Some(format!("\"{etag}\"")));
    checksum::insert_headers(&attributes.checksums, 0, response.headers_mut());
    encryption.insert_headers_of_new(response.headers_mut());
    let stored = permit
        .commit(upload, attributes, change.tags.clone(), condition)
        .await;
    let stored = stored.map_err(commit_error)?;
    let version = stored.name_in(permit.bucket());
    let state = ObjectState {
        length: length.get(),
        etag: &etag,
        version,
    };
    events.report(ObjectChange::Created(event, state)).await?;
    let expires = expiration::of_new(call, &permit, length, &change.tags, stored.modified).await;
    Ok(response
        .with_version(version)
        .with(expiration::HEADER, expires))
}
