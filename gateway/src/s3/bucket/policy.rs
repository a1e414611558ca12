//! Bucket policies: which ones are stored, and whether a bucket is public.
//!
//! The text is stored as it was sent, in UTF-8 without a byte order mark, so that a client that compares it finds no difference.

use crate::s3::Adapter;
use crate::s3::error::ToS3;
use crate::s3::request::document::{Document, write_document, xml_response};
use crate::text::decode_text;
use http::{HeaderMap, HeaderValue, header};
use policy::{Policy, PolicyError, PolicyKind};
use s3s::{Body, S3Error, S3ErrorCode, S3Response, S3Result, s3_error};
use types::acl::Acl;
use types::wire::metadata::Bucket;

/// The feature level from which every gateway reads a policy that names a data set version.
const VERSION_NAMES_LEVEL: u32 = 8;

/// Checks a policy, and returns its text.
///
/// # Errors
/// `MalformedPolicy`, with the place of the mistake.
pub(in crate::s3) fn check(document: &Document) -> S3Result<String> {
    let text = decode_text(&document.bytes).map_err(|_| {
        s3_error!(
            MalformedPolicy,
            "The policy is not text in UTF-8 or UTF-16."
        )
    })?;
    let name = document.bucket.name.as_str();
    Policy::parse_new(&text, PolicyKind::Bucket { name }).map_err(malformed)?;
    Ok(text)
}

/// Refuses a policy that gateways of the earlier build could not read, while they may still run. They would fail every
/// request to the bucket.
///
/// # Errors
/// `NotImplemented`.
pub(in crate::s3) async fn check_level(
    adapter: &Adapter,
    bucket: &Bucket,
    text: &str,
) -> S3Result<()> {
    if !parse(bucket, text)
        .map_err(malformed)?
        .names_version_alone()
    {
        return Ok(());
    }
    let has_level = adapter.client.has_feature_level(VERSION_NAMES_LEVEL).await;
    match has_level.map_err(ToS3::to_s3)? {
        true => Ok(()),
        false => Err(s3_error!(
            NotImplemented,
            "A bucket's policy can name a data set version from feature level {VERSION_NAMES_LEVEL} on. Ask the operator to finish the upgrade."
        )),
    }
}

/// Refuses a policy that allows anything to everybody, if that is not possible in this bucket.
///
/// # Errors
/// `AccessDenied`.
pub(in crate::s3) async fn check_public(
    adapter: &Adapter,
    bucket: &Bucket,
    text: &str,
) -> S3Result<()> {
    if !parse(bucket, text).map_err(malformed)?.is_public() {
        return Ok(());
    }
    let public = adapter.public_access(bucket).await?;
    if !public.is_allowed {
        return Err(s3_error!(
            AccessDenied,
            "This policy allows something to everybody, and the operator of this cluster has not allowed public buckets."
        ));
    }
    if public.blocks_policy {
        return Err(s3_error!(
            AccessDenied,
            "This policy allows something to everybody, and the bucket's setting BlockPublicPolicy refuses that."
        ));
    }
    Ok(())
}

/// The response with a stored policy.
pub(in crate::s3) fn response(text: String) -> S3Response<Body> {
    let kind = HeaderValue::from_static("application/json");
    let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, kind)]);
    S3Response::with_headers(text.into(), headers)
}

/// GetBucketPolicyStatus.
pub(in crate::s3) async fn status(
    adapter: &Adapter,
    bucket: &Bucket,
) -> S3Result<S3Response<Body>> {
    let settings = adapter.access_settings(bucket).await?;
    let has_public_list = settings.bucket_list().is_some_and(Acl::is_public);
    let is_public = settings.has_public_policy() || has_public_list;
    let content = format!("<IsPublic>{is_public}</IsPublic>");
    Ok(xml_response(write_document("PolicyStatus", &content)))
}

fn parse(bucket: &Bucket, text: &str) -> Result<Policy, PolicyError> {
    let name = bucket.name.as_str();
    Policy::parse(text, PolicyKind::Bucket { name })
}

fn malformed(error: PolicyError) -> S3Error {
    S3Error::with_message(S3ErrorCode::MalformedPolicy, error.to_string())
}
