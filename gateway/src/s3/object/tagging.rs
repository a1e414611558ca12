//! Operations on the tags of objects and buckets.

use crate::auth::action::{
    DELETE_OBJECT_TAGGING, DELETE_OBJECT_VERSION_TAGGING, GET_BUCKET_TAGGING, GET_OBJECT_TAGGING,
    GET_OBJECT_VERSION_TAGGING, PUT_BUCKET_TAGGING, PUT_OBJECT_TAGGING, PUT_OBJECT_VERSION_TAGGING,
    versioned,
};
use crate::events::object_events::ObjectChange;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change, Object, Permit, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{Response, WithHeaders, no_content, ok, xml};
use crate::s3::protocol::tags::{MAX_BUCKET_TAGS, MAX_OBJECT_TAGS, parse_document, tag_set};
use messages::metadata::{ObjectVersion, Tags};
use s3s::dto::Tagging;
use s3s::{S3Result, s3_error};

pub(crate) async fn get_object(call: &Call) -> S3Result<Response> {
    let object = call.object()?;
    let action = versioned(
        GET_OBJECT_TAGGING,
        GET_OBJECT_VERSION_TAGGING,
        object.version,
    );
    let permit = call.permit(Access::new(action, object)).await?;
    let found = permit
        .tags()
        .await
        .map_err(|error| error.to_s3_for(permit.version()))?;
    Ok(xml(&Tagging {
        tag_set: tag_set(found.tags),
    })?
    .with_version(found.version))
}

pub(crate) async fn put_object(call: &Call, payload: Payload) -> S3Result<Response> {
    let (object, bucket) = (call.object()?, call.bucket().await?);
    let action = versioned(
        PUT_OBJECT_TAGGING,
        PUT_OBJECT_VERSION_TAGGING,
        object.version,
    );
    call.gate
        .check_possible(&bucket, action, Some(&object.key))
        .await?;
    let mut change = Change::default();
    change.tags = parse_document(call.document(payload).await?.parse()?, MAX_OBJECT_TAGS)?;
    let permit = call
        .gate
        .permit(&bucket, Access::new(action, object).writing(&change))
        .await?;
    Ok(ok().with_version(replace(call, &permit, change.tags, ObjectChange::TagsSet).await?))
}

pub(crate) async fn delete_object(call: &Call) -> S3Result<Response> {
    let object = call.object()?;
    let action = versioned(
        DELETE_OBJECT_TAGGING,
        DELETE_OBJECT_VERSION_TAGGING,
        object.version,
    );
    let permit = call.permit(Access::new(action, object)).await?;
    Ok(no_content()
        .with_version(replace(call, &permit, Tags::default(), ObjectChange::TagsRemoved).await?))
}

pub(crate) async fn get_bucket(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(GET_BUCKET_TAGGING, Whole)).await?;
    let tags = permit.tags().await.map_err(ToS3::to_s3)?;
    let tags = tags.ok_or_else(|| s3_error!(NoSuchTagSet, "The TagSet does not exist"))?;
    xml(&Tagging {
        tag_set: tag_set(tags),
    })
}

pub(crate) async fn put_bucket(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = call.permit(Access::new(PUT_BUCKET_TAGGING, Whole)).await?;
    let tags = parse_document(call.document(payload).await?.parse()?, MAX_BUCKET_TAGS)?;
    permit.set_tags(Some(tags)).await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

pub(crate) async fn delete_bucket(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(PUT_BUCKET_TAGGING, Whole)).await?;
    permit.set_tags(None).await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

/// Replaces the tags of an object, and reports that. Returns the version that has them.
async fn replace(
    call: &Call,
    permit: &Permit<Object>,
    tags: Tags,
    event: fn(Option<ObjectVersion>) -> ObjectChange<'static>,
) -> S3Result<Option<ObjectVersion>> {
    let events = call.events(permit, permit.key()).await?;
    let version = permit
        .set_tags(tags)
        .await
        .map_err(|error| error.to_s3_for(permit.version()))?;
    events.report(event(version)).await?;
    Ok(version)
}
