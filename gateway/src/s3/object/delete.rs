//! DeleteObject and DeleteObjects.
//!
//! Deleting a missing object succeeds, unless the request has `If-Match`: then the answer is 404, as on S3. The other
//! conditions hold for a missing object.
//!
//! In a bucket that keeps versions, only a request with a version deletes data. Others hide the object behind a delete
//! marker. A version that is [locked](super::lock) stays.

use super::lock::bypasses_governance;
use super::new_object::permit_condition;
use crate::auth::action::{DELETE_OBJECT, DELETE_OBJECT_VERSION, versioned};
use crate::error_details::bounded;
use crate::events::object_events::ObjectChange;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change, Object, Permit, SeenBucket};
use crate::s3::protocol::condition::write_condition;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::error_message::message;
use crate::s3::protocol::headers::exact_wall_time;
use crate::s3::protocol::request::object_key;
use crate::s3::protocol::response::{self, Response, WithHeaders, no_content};
use crate::s3::protocol::version::parse_version;
use crate::s3::protocol::version_headers::version_text;
use crate::xml;
use client::DeleteError;
use futures::{StreamExt, stream};
use messages::metadata::{
    DeletedObject, EtagMatch, ObjectVersion, Versioning, WallTime, WriteCondition,
};
use s3s::dto::{
    Delete, DeleteObjectsOutput, DeletedObject as ShownDeletion, ETagCondition, ObjectIdentifier,
    Timestamp, TimestampFormat,
};
use s3s::{S3ErrorCode, S3Result};
use std::sync::Arc;
use types::size::ByteCount;

/// Objects in one DeleteObjects document, as on S3.
const MAX_OBJECTS: usize = 1000;
/// Concurrent deletions of one request. The metadata service writes them in shared batches.
const PARALLEL_DELETIONS: usize = 32;
/// What a deletion has done in an unversioned bucket, as far as clients are told.
const UNVERSIONED: DeletedObject = DeletedObject {
    version: None,
    marker: false,
};

pub(crate) async fn delete_object(call: &Call) -> S3Result<Response> {
    let (request, object) = (&call.request, call.object()?);
    let condition = delete_condition(
        request.etags("if-match")?.as_ref(),
        request.date(
            "x-amz-if-match-last-modified-time",
            TimestampFormat::HttpDate,
        )?,
        request.parsed_header("x-amz-if-match-size")?,
    )?;
    let change = Change::default().with_headers(request, &["if-match"]);
    let permit = call.permit(deletion(object).writing(&change)).await?;
    let deleted = delete_and_report(call, &permit, condition).await?;
    let response = no_content().with("x-amz-delete-marker", deleted.marker.then_some(true));
    Ok(response.with_version(deleted.version))
}

/// DeleteObjects. Each object is decided and deleted by itself, and the response has a result for each.
pub(crate) async fn delete_objects(call: &Call, payload: Payload) -> S3Result<Response> {
    let bucket = call.bucket().await?;
    call.gate
        .check_possible(&bucket, DELETE_OBJECT, None)
        .await?;
    let document = call.document(payload).await?;
    let delete: Delete = document.parse()?;
    if !(1..=MAX_OBJECTS).contains(&delete.objects.len()) {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let quiet = delete.quiet.unwrap_or(false);
    call.gate.meter().count_items(delete.objects.len());
    let outcomes: Vec<(ObjectIdentifier, S3Result<DeletedObject>)> = stream::iter(delete.objects)
        .map(|object| async {
            let outcome = delete_named(call, &bucket, &object).await;
            (object, outcome)
        })
        .buffered(PARALLEL_DELETIONS)
        .collect()
        .await;
    objects_response(outcomes, quiet)
}

fn objects_response(
    outcomes: Vec<(ObjectIdentifier, S3Result<DeletedObject>)>,
    quiet: bool,
) -> S3Result<Response> {
    let mut deleted = Vec::new();
    let mut errors = Vec::new();
    for (object, outcome) in outcomes {
        let quoted = |text: &str| xml::mask_control_characters(bounded(text).into_owned());
        let key = Some(quoted(&object.key));
        let version_id = object.version_id.as_deref().map(quoted);
        match outcome {
            Ok(_) if quiet => {}
            Ok(DeletedObject { version, marker }) => deleted.push(ShownDeletion {
                key,
                version_id,
                delete_marker: marker.then_some(true),
                delete_marker_version_id: version.filter(|_| marker).map(version_text),
            }),
            Err(error) => errors.push(s3s::dto::Error {
                code: Some(error.code().as_str().to_owned()),
                message: Some(message(&error).to_owned()),
                key,
                version_id,
            }),
        }
    }
    let output = DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        ..Default::default()
    };
    response::xml(&output)
}

/// Deletes one of the objects in a DeleteObjects document.
async fn delete_named(
    call: &Call,
    bucket: &Arc<SeenBucket>,
    object: &ObjectIdentifier,
) -> S3Result<DeletedObject> {
    let version = parse_version(object.version_id.as_deref())?;
    let matches = object.e_tag.clone().map(|tag| match tag.value() {
        "*" => ETagCondition::Any,
        _ => ETagCondition::ETag(tag),
    });
    let modified = object.last_modified_time.clone();
    let condition = delete_condition(matches.as_ref(), modified, object.size)?;
    let key = object_key(object.key.clone())?;
    let change = Change::default().with("if-match", object.e_tag.as_ref().map(|tag| tag.value()));
    let access = deletion(Object { key, version }).writing(&change);
    delete_and_report(
        call,
        &call.gate.permit_item(bucket, access).await?,
        condition,
    )
    .await
}

fn deletion(object: Object) -> Access<'static, Object> {
    Access::new(
        versioned(DELETE_OBJECT, DELETE_OBJECT_VERSION, object.version),
        object,
    )
}

/// Deletes the version that a request names, or the object, and reports it.
async fn delete_and_report(
    call: &Call,
    permit: &Permit<Object>,
    condition: WriteCondition,
) -> S3Result<DeletedObject> {
    if condition.matches != Some(EtagMatch::Any) {
        permit_condition(permit, &condition).await?;
    }
    let bypass = bypasses_governance(call, permit).await?;
    let events = call.events(permit, permit.key()).await?;
    let deleted = delete(permit, condition, bypass).await?;
    events
        .report(ObjectChange::deletion(deleted, permit.target().version))
        .await?;
    Ok(deleted)
}

async fn delete(
    permit: &Permit<Object>,
    condition: WriteCondition,
    bypass: bool,
) -> S3Result<DeletedObject> {
    let (named, must_exist) = (permit.target().version, condition.matches.is_some());
    if permit.bucket().versioning == Versioning::Unversioned {
        // The bucket has no such version, so there is nothing to delete.
        match named {
            Some(ObjectVersion::Id(_)) if must_exist => return Err(S3ErrorCode::NoSuchKey.into()),
            Some(ObjectVersion::Id(_)) => return Ok(UNVERSIONED),
            _ => {}
        }
        match permit.delete_unversioned(condition.clone()).await {
            Ok(()) => return Ok(UNVERSIONED),
            Err(DeleteError::NoSuchObject) if !must_exist => return Ok(UNVERSIONED),
            // Versioning was enabled after the bucket was looked up.
            Err(DeleteError::VersioningChanged) => {}
            Err(error) => return Err(error.to_s3()),
        }
    }
    let mut deleted = permit.delete(condition, bypass).await;
    if !must_exist && deleted == Err(DeleteError::NoSuchObject) {
        // The condition holds, because the object is missing, and it must still be missing.
        let missing = WriteCondition {
            differs: Some(EtagMatch::Any),
            ..WriteCondition::default()
        };
        deleted = permit.delete(missing, bypass).await;
    }
    let deleted = deleted.map_err(ToS3::to_s3)?;
    Ok(DeletedObject {
        version: deleted.version.or(named),
        ..deleted
    })
}

/// What the version must match to be deleted.
fn delete_condition(
    matches: Option<&ETagCondition>,
    modified: Option<Timestamp>,
    size: Option<i64>,
) -> S3Result<WriteCondition> {
    let length = size.map(u64::try_from).transpose();
    let length = length.map_err(|_| S3ErrorCode::InvalidArgument)?;
    Ok(WriteCondition {
        modified: modified.map(|at| WallTime(exact_wall_time(&at).0 / 1000 * 1000)),
        length: length.map(ByteCount::new),
        ..write_condition(matches, None)
    })
}
