//! Buckets: ListBuckets, HeadBucket, GetBucketLocation, DeleteBucket, and ReleaseBucket.

use crate::auth::action::{
    DELETE_BUCKET, GET_BUCKET_LOCATION, LIST_ALL_MY_BUCKETS, LIST_BUCKET, PUT_BUCKET_POLICY,
};
use crate::auth::region::{DEFAULT_REGION, is_here};
use crate::error_details::invalid_argument;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::response::{self, Response, WithHeaders, no_content, ok};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use s3s::S3Result;
use s3s::dto::{BucketLocationConstraint, GetBucketLocationOutput, ListBucketsOutput};

/// Buckets on a page, unless the client asks for fewer.
const MAX_PAGE_BUCKETS: u32 = 10_000;

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let (request, gate) = (&call.request, &call.gate);
    let permit = gate
        .permit_in_account(LIST_ALL_MY_BUCKETS, None, &Change::default(), &[])
        .await?;
    let (region, prefix) = (gate.region(), request.parameter("prefix")?);
    let is_elsewhere = |asked| !is_here(region, gate.configured_region().is_some(), asked);
    let limit = page_limit(request.parsed_parameter("max-buckets")?)?;
    let token = request.parameter("continuation-token")?;
    let after = token.map(name_in_token).transpose()?;
    let is_empty = request
        .parameter("bucket-region")?
        .is_some_and(is_elsewhere);
    let mut page = match is_empty {
        true => Vec::new(),
        // One more bucket shows whether another page follows.
        false => {
            let prefix = prefix.unwrap_or_default();
            permit
                .own_buckets(prefix, after.as_deref(), limit + 1)
                .await?
        }
    };
    let is_truncated = page.len() > limit as usize;
    page.truncate(limit as usize);
    let last = page.last().filter(|_| is_truncated);
    let next = last.map(|last| URL_SAFE_NO_PAD.encode(last.name.as_str()));
    let buckets = page.into_iter().map(|bucket| s3s::dto::Bucket {
        name: Some(bucket.name.into()),
        creation_date: Some(timestamp(bucket.created)),
        bucket_region: Some(region.to_owned()),
        bucket_arn: None,
    });
    response::xml(&ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token: next,
        owner: Some(permit.caller.owner()),
        prefix: prefix.map(|prefix| crate::xml::mask_control_characters(prefix.to_owned())),
    })
}

fn page_limit(max_buckets: Option<i32>) -> S3Result<u32> {
    let Some(requested) = max_buckets else {
        return Ok(MAX_PAGE_BUCKETS);
    };
    u32::try_from(requested)
        .ok()
        .filter(|limit| (1..=MAX_PAGE_BUCKETS).contains(limit))
        .ok_or_else(|| {
            invalid_argument(
                "max-buckets",
                "Argument max-buckets must be an integer between 1 and 10000.",
            )
        })
}

/// The last name of the page before.
fn name_in_token(token: &str) -> S3Result<String> {
    let name = URL_SAFE_NO_PAD.decode(token).ok();
    name.and_then(|name| String::from_utf8(name).ok())
        .ok_or_else(|| {
            invalid_argument(
                "continuation-token",
                "The continuation token provided is incorrect.",
            )
        })
}

pub(crate) async fn head(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(LIST_BUCKET, Whole)).await?;
    let profile = permit.bucket().profile;
    let profile = format!("{profile} {} {}", profile.class(), profile.cut());
    Ok(ok()
        .with("x-amz-bucket-region", Some(call.gate.region()))
        .with("x-strongroom-label-numbers", Some(&permit.bucket().label))
        .with("x-strongroom-profile", Some(profile.as_str())))
}

pub(crate) async fn location(call: &Call) -> S3Result<Response> {
    call.permit(Access::new(GET_BUCKET_LOCATION, Whole)).await?;
    let region = call.gate.region();
    let named = (region != DEFAULT_REGION).then(|| region.to_owned());
    response::xml(&GetBucketLocationOutput {
        location_constraint: named.map(BucketLocationConstraint::from),
    })
}

pub(crate) async fn delete(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(DELETE_BUCKET, Whole)).await?;
    permit.delete().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

/// Opens a bucket again that a restore has closed to everybody but its owner.
pub(crate) async fn release(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(PUT_BUCKET_POLICY.for_owner(), Whole))
        .await?;
    permit.release().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}
