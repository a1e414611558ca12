//! Versions of data sets: requests of our own, signed like any of S3's.
//!
//! ```text
//! PUT    /corpus?dataset=v3[&prefix=train/]   makes version 3: from now on, `corpus--v3` is a read-only bucket
//! GET    /corpus?dataset                      lists the versions
//! GET    /corpus?dataset=v4&since=v3          says what has changed from version 3 to 4
//! GET    /corpus?dataset=v4&manifest          lists its objects, signed by a metadata server
//! GET    /corpus?dataset=v4&description       returns its identity, card, source, parent and inputs
//! GET    /corpus?dataset=v4&lineage           returns its ancestors and its descendants
//! POST   /corpus?dataset&input                notes an input of later versions
//! POST   /corpus?dataset=v4&fork=other        copies its objects into the bucket `other`
//! POST   /corpus?dataset=v4&stage             brings it to flash; `unstage` lets it go back
//! GET    /corpus?dataset=v4&stage             says how far that is
//! DELETE /corpus?dataset=v3                   removes version 3
//! ```
//!
//! Answers are JSON. Reading a version needs no operation of its own: it is a bucket.

mod comparison;
mod fork;
pub(crate) mod inputs;
pub(crate) mod lineage;
pub(crate) mod staging;

use crate::auth::action::{
    Action, DELETE_BUCKET, LIST_BUCKET, LIST_BUCKET_VERSIONS, PUT_BUCKET_VERSIONING,
};
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Listing, Permit, SeenBucket, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::{document_date, timestamp};
use crate::s3::protocol::request::{Request, bucket_name, object_key};
use crate::s3::protocol::response::{self, Response, no_content, typed};
use client::BucketError;
use messages::metadata::{ChangeScope, Dataset, DatasetDescription};
use s3s::{S3Error, S3Result, s3_error};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;

/// The parameter that all of them have.
const PARAMETER: &str = "dataset";

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(LIST_BUCKET_VERSIONS, Whole))
        .await?;
    let versions = permit.datasets().await.map_err(ToS3::to_s3)?;
    let versions: Vec<Value> = versions.iter().map(to_json).collect();
    Ok(response::json(&json!({ "versions": versions })))
}

pub(crate) async fn name(call: &Call, payload: Payload) -> S3Result<Response> {
    let number = parse_number(&call.request, PARAMETER)?;
    let prefix = call.request.text("prefix")?.map(object_key).transpose()?;
    let permit = call
        .permit(Access::new(PUT_BUCKET_VERSIONING, Whole))
        .await?;
    let (mut description, from) = parse_description(&call.document(payload).await?.bytes)?;
    inputs::declare(call, &permit, (prefix.as_ref(), from), &mut description).await?;
    let made = permit
        .name_dataset(number, prefix.as_ref(), Some(&description))
        .await
        .map_err(|error| match error {
            BucketError::Exists { .. } => s3_error!(
                BucketAlreadyExists,
                "The data set has a version v{number} already."
            ),
            error => error.to_s3(),
        });
    Ok(response::json(&to_json(&made?)))
}

pub(crate) async fn compare(call: &Call) -> S3Result<Response> {
    let since = call.request.parameter("since")?.unwrap_or_default();
    // A transfer stands for its version, which may be gone.
    if let Some(Ok(number)) = since.strip_prefix('t').map(str::parse) {
        let (to, _) = all_names(call, parse_number(&call.request, PARAMETER)?).await?;
        let since = (None, Some(ChangeScope::AfterExport(number)));
        let page = comparison::by_index(since, &to, call.request.text("after")?);
        return Ok(response::json(&page.await?));
    }
    let (from, to) = (
        parse_number(&call.request, "since")?,
        parse_number(&call.request, PARAMETER)?,
    );
    let ((from, _), (to, _)) = (all_names(call, from).await?, all_names(call, to).await?);
    if call.request.parameter("order")? == Some("any")
        && comparison::is_indexed(call, &from, &to).await?
    {
        return Ok(response::json(
            &comparison::by_index(
                (Some(from.bucket().id), None),
                &to,
                call.request.text("after")?,
            )
            .await?,
        ));
    }
    Ok(response::json(
        &comparison::compare(&from, &to, call.request.text("after")?).await?,
    ))
}

pub(crate) async fn manifest(call: &Call) -> S3Result<Response> {
    let (names, _) = all_names(call, parse_number(&call.request, PARAMETER)?).await?;
    let page = names.manifest(call.request.text("after")?).await;
    Ok(typed("application/jsonl", page.map_err(ToS3::to_s3)?))
}

pub(crate) async fn description(call: &Call) -> S3Result<Response> {
    let (names, _) = all_names(call, parse_number(&call.request, PARAMETER)?).await?;
    let description = names.description().await.map_err(ToS3::to_s3)?;
    let version = names.bucket();
    Ok(response::json(&json!({
        "name": version.name.as_str(),
        "identity": version.dataset_identity().map(|identity| identity.to_string()),
        "created": document_date(&timestamp(version.created)),
        "parent": description.parent,
        "source": description.source,
        "card": description.card,
        "inputs": description.inputs,
        "declared_by": description.declared_by,
        "unversioned": description.unversioned,
        "incomplete": description.incomplete,
        "digest": version.dataset_identity().map(|identity| description.digest(identity)),
    })))
}

pub(crate) async fn fork(call: &Call) -> S3Result<Response> {
    let number = parse_number(&call.request, PARAMETER)?;
    let target = call
        .request
        .text("fork")?
        .ok_or_else(|| invalid_argument("fork", "Name the new bucket."))?;
    let (names, version) = all_names(call, number).await?;
    fork::copy_page(call, &names, &version, &bucket_name(target)?).await
}

pub(crate) async fn remove(call: &Call) -> S3Result<Response> {
    let version = version(call, parse_number(&call.request, PARAMETER)?, DELETE_BUCKET).await?;
    let permit = call.gate.permit_removal(&version).await?;
    permit.delete().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

/// Decides that the caller may list a whole version.
pub(super) async fn all_names(
    call: &Call,
    number: u32,
) -> S3Result<(Permit<Listing>, Arc<SeenBucket>)> {
    let version = version(call, number, LIST_BUCKET).await?;
    let access = Access::new(LIST_BUCKET, Listing::default());
    Ok((call.gate.permit(&version, access).await?, version))
}

/// A version of the bucket in the URL. Only a caller who may do `action` with that bucket learns that it has no such version.
async fn version(call: &Call, number: u32, action: Action) -> S3Result<Arc<SeenBucket>> {
    let bucket = call.bucket().await?;
    if let Some(version) = call.gate.version(&bucket, number).await? {
        return Ok(version);
    }
    call.gate
        .permit(&bucket, Access::new(action, Whole))
        .await?;
    Err(no_such_version(number))
}

fn no_such_version(number: u32) -> S3Error {
    s3_error!(NoSuchBucket, "The data set has no version v{number}.")
}

/// The number of a version: `v3` or `3`.
pub(super) fn parse_number(request: &Request, name: &'static str) -> S3Result<u32> {
    let text = request.parameter(name)?.unwrap_or_default();
    let digits = text.strip_prefix(['v', 'V']).unwrap_or(text);
    let is_plain = !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit());
    let number = digits.parse().ok().filter(|_| is_plain);
    number.ok_or_else(|| {
        let message = "The version of a data set is a number from 1 to 4294967295, such as v3";
        invalid_argument(name, message)
    })
}

/// The body of a request that names a version, with the names of its inputs.
fn parse_description(body: &[u8]) -> S3Result<(DatasetDescription, Vec<String>)> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Sent {
        card: Option<String>,
        source: Option<String>,
        #[serde(default)]
        from: Vec<String>,
    }
    if body.trim_ascii().is_empty() {
        return Ok(Default::default());
    }
    let Sent { card, source, from } = serde_json::from_slice(body).map_err(|_| {
        s3_error!(
            InvalidRequest,
            "The body is a JSON object with the texts \"card\" and \"source\", and the list of names \"from\"."
        )
    })?;
    let description = DatasetDescription {
        card,
        source,
        ..DatasetDescription::default()
    };
    let checked = description.check_lengths();
    checked.map_err(|why| s3_error!(EntityTooLarge, "The version was not named: {why}."))?;
    Ok((description, from))
}

pub(super) fn to_json(dataset: &Dataset) -> Value {
    let shared = dataset.size.and_then(|size| size.minus(dataset.own));
    json!({
        "name": dataset.name.as_str(),
        "version": dataset.name.version_number(),
        "identity": dataset.shown_identity().to_string(),
        "prefix": dataset.prefix.as_ref().map(|prefix| prefix.as_str()),
        "created": document_date(&timestamp(dataset.created)),
        "left_out": dataset.left_out,
        "own_objects": dataset.own.objects,
        "own_bytes": dataset.own.bytes,
        "shared_objects": shared.map(|shared| shared.objects),
        "shared_bytes": shared.map(|shared| shared.bytes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A version is named as people write it; nothing else passes for one.
    /// Method: a table of queries.
    #[test]
    fn versions_are_numbers() {
        for (query, number) in [
            ("dataset=v3", Some(3)),
            ("dataset=3&prefix=x", Some(3)),
            ("dataset=V12", Some(12)),
            ("dataset=v4294967295", Some(u32::MAX)),
            ("dataset", None),
            ("dataset=", None),
            ("dataset=v", None),
            ("dataset=v0", None),
            ("dataset=v03", None),
            ("dataset=%2B3", None),
            ("dataset=v4294967296", None),
            ("dataset=latest", None),
        ] {
            let request = Request::example(&format!("/corpus?{query}"), &[]);
            assert_eq!(parse_number(&request, PARAMETER).ok(), number, "{query}");
        }
    }
}
