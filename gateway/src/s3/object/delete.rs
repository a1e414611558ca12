//! DeleteObject and DeleteObjects.
//!
//! Deleting a missing object succeeds, unless the request has `If-Match`: then the answer is 404, as on S3. The other
//! conditions hold for a missing object.
//!
//! In a bucket that keeps versions, only a request with a version deletes data. Others hide the object behind a delete
//! marker. A version that is [locked](super::lock) stays.

use super::condition;
use super::lock::{asks_for_bypass, bypasses_governance};
use crate::auth::action::{DELETE_OBJECT, DELETE_OBJECT_VERSION, versioned};
use crate::events::object_events::ObjectChange;
use crate::s3::access::InDocument;
use crate::s3::error::ToS3;
use crate::s3::request::document::{Document, serialized_response};
use crate::s3::version::{parse_version, version_text};
use crate::s3::{Adapter, object_key};
use crate::xml;
use client::DeleteError;
use futures::{StreamExt, stream};
use http::Extensions;
use s3s::dto::{
    Delete, DeleteObjectInput, DeleteObjectOutput, DeleteObjectsOutput,
    DeletedObject as ShownDeletion, ETagCondition, ObjectIdentifier, Timestamp, TimestampFormat,
};
use s3s::{Body, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use types::ObjectKey;
use types::size::ByteCount;
use types::wire::metadata::{
    Bucket, DeletedObject, EtagMatch, ObjectVersion, Versioning, WallTime, WriteCondition,
};

/// Objects in one DeleteObjects document, as on S3.
const MAX_OBJECTS: usize = 1000;
/// Concurrent deletions of one request. The metadata service writes them in shared batches.
const PARALLEL_DELETIONS: usize = 32;
/// What a deletion has done in an unversioned bucket, as far as clients are told.
const UNVERSIONED: DeletedObject = DeletedObject {
    version: None,
    marker: false,
};

pub(in crate::s3) async fn delete_object(
    adapter: &Adapter,
    request: S3Request<DeleteObjectInput>,
) -> S3Result<S3Response<DeleteObjectOutput>> {
    let input = request.input;
    let version = parse_version(input.version_id.as_deref())?;
    if input.mfa.is_some() {
        return Err(s3_error!(NotImplemented, "MFA Delete is not implemented."));
    }
    let condition = delete_condition(
        input.if_match.as_ref(),
        input.if_match_last_modified_time,
        input.if_match_size,
    )?;
    let key = object_key(input.key)?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            versioned(DELETE_OBJECT, DELETE_OBJECT_VERSION, version).on(key.as_str()),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let object = (&bucket, &key);
    let asked = input.bypass_governance_retention.unwrap_or(false);
    let extensions = &request.extensions;
    let deleted = delete_and_report(adapter, extensions, object, version, condition, asked).await?;
    Ok(S3Response::new(DeleteObjectOutput {
        delete_marker: deleted.marker.then_some(true),
        version_id: deleted.version.map(version_text),
        ..Default::default()
    }))
}

/// DeleteObjects. Each object is deleted by itself, and the response has a result for each.
pub(in crate::s3) async fn delete_objects(
    adapter: &Adapter,
    document: &Document,
) -> S3Result<S3Response<Body>> {
    let delete: Delete = document.parse()?;
    if !(1..=MAX_OBJECTS).contains(&delete.objects.len()) {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let quiet = delete.quiet.unwrap_or(false);
    let outcomes: Vec<(ObjectIdentifier, S3Result<DeletedObject>)> = stream::iter(delete.objects)
        .map(|object| async {
            let outcome = delete_named(adapter, document, &object).await;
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
) -> S3Result<S3Response<Body>> {
    let mut deleted = Vec::new();
    let mut errors = Vec::new();
    for (object, outcome) in outcomes {
        let key = Some(xml::mask_control_characters(object.key));
        let version_id = object.version_id.map(xml::mask_control_characters);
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
                message: error.message().map(str::to_owned),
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
    serialized_response(&output)
}

/// Deletes one of the objects in a DeleteObjects document.
async fn delete_named(
    adapter: &Adapter,
    document: &Document,
    object: &ObjectIdentifier,
) -> S3Result<DeletedObject> {
    let named = object.version_id.as_deref();
    let version = parse_version(named)?;
    let matches = object.e_tag.clone().map(|tag| match tag.value() {
        "*" => ETagCondition::Any,
        _ => ETagCondition::ETag(tag),
    });
    let modified = object.last_modified_time.clone();
    let condition = delete_condition(matches.as_ref(), modified, object.size)?;
    let key = object_key(object.key.clone())?;
    let permission = versioned(DELETE_OBJECT, DELETE_OBJECT_VERSION, version).on(key.as_str());
    let bucket = &document.bucket;
    let in_document = InDocument {
        version: named,
        ..InDocument::default()
    };
    adapter
        .authorize(&document.extensions, bucket, permission, in_document)
        .await?;
    let asked = asks_for_bypass(&document.headers);
    let (extensions, object) = (&document.extensions, (bucket, &key));
    delete_and_report(adapter, extensions, object, version, condition, asked).await
}

/// Deletes the version that a request names, or the object, and reports it. `asked`: the request asks to bypass
/// retention in governance mode.
async fn delete_and_report(
    adapter: &Adapter,
    request: &Extensions,
    (bucket, key): (&Bucket, &ObjectKey),
    named: Option<ObjectVersion>,
    condition: WriteCondition,
    asked: bool,
) -> S3Result<DeletedObject> {
    let bypass = bypasses_governance(adapter, request, (bucket, key.as_str()), asked).await?;
    let events = adapter.object_events(request.get(), bucket, key).await?;
    let deleted = delete(adapter, bucket, key, named, condition, bypass).await?;
    let change = ObjectChange::deletion(deleted, named);
    events.report(change).await?;
    Ok(deleted)
}

/// Deletes the version that a request names, or the object.
async fn delete(
    adapter: &Adapter,
    bucket: &Bucket,
    key: &ObjectKey,
    named: Option<ObjectVersion>,
    condition: WriteCondition,
    bypass: bool,
) -> S3Result<DeletedObject> {
    let must_exist = condition.matches.is_some();
    if bucket.versioning == Versioning::Unversioned {
        if let Some(ObjectVersion::Id(_)) = named {
            // The bucket has no such version, so there is nothing to delete.
            condition::precheck(adapter, bucket, key, &condition).await?;
            return Ok(UNVERSIONED);
        }
        match adapter.client.delete(bucket, key, condition.clone()).await {
            Ok(()) => return Ok(UNVERSIONED),
            Err(DeleteError::NoSuchObject) if !must_exist => return Ok(UNVERSIONED),
            // Versioning was enabled after the bucket was looked up.
            Err(DeleteError::VersioningChanged) => {}
            Err(error) => return Err(error.to_s3()),
        }
    }
    let client = &adapter.client;
    let delete = async |condition| match named {
        Some(version) if bypass => {
            client
                .delete_governed_version(bucket, key, version, condition)
                .await
        }
        _ => client.delete_version(bucket, key, named, condition).await,
    };
    let mut deleted = delete(condition).await;
    if !must_exist && deleted == Err(DeleteError::NoSuchObject) {
        // The condition holds, because the object is missing, and it must still be missing.
        let missing = WriteCondition {
            differs: Some(EtagMatch::Any),
            ..WriteCondition::default()
        };
        deleted = delete(missing).await;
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
        modified: modified.as_ref().map(to_wall_time),
        length: length.map(ByteCount::new),
        ..condition::write_condition(matches, None)
    })
}

/// Converts a timestamp, rounded down to seconds. A time before 1970 becomes one that no object has.
fn to_wall_time(at: &Timestamp) -> WallTime {
    let mut text = Vec::new();
    at.format(TimestampFormat::EpochSeconds, &mut text)
        .expect("years have four digits");
    let seconds = text.split(|byte| *byte == b'.').next().unwrap_or_default();
    let seconds = std::str::from_utf8(seconds).ok();
    let seconds = seconds.and_then(|seconds| seconds.parse::<u64>().ok());
    WallTime(seconds.map_or(u64::MAX, |seconds| seconds * 1000))
}
