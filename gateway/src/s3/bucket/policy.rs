//! Bucket policies: which ones are stored, and whether a bucket is public.
//!
//! The text is stored as it was sent, in UTF-8 without a byte order mark, so that a client that compares it finds no
//! difference.
//!
//! A share of one data set version ends with that version. Three rules bind it, whichever release has stored it:
//!
//! - A new policy can share only versions that exist.
//! - The gate lets no share open a version that is newer than the policy.
//! - Clients read the policy without the shares that have ended, so a change of something else does not renew them.

use crate::auth::action::GET_BUCKET_POLICY_STATUS;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Permit, Whole};
use crate::s3::protocol::document::{Document, write_document};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{Response, XML, no_content, typed};
use client::BucketError;
use encoding_rs::{Encoding, UTF_8};
use messages::metadata::{BucketSetting, MetadataError};
use policy::{Policy, PolicyKind, shared_versions, without_shares};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use types::acl::Acl;

/// The feature level from which every gateway reads a policy that names an action such as `s3:GetObjectAnnotation`. A
/// gateway of 0.5.0 would fail every request to the bucket.
const NEW_ACTIONS_LEVEL: u32 = 11;

/// The text of a policy.
pub(super) fn text(document: &Document) -> S3Result<String> {
    let (encoding, mark) = Encoding::for_bom(&document.bytes).unwrap_or((UTF_8, 0));
    let text =
        encoding.decode_without_bom_handling_and_without_replacement(&document.bytes[mark..]);
    text.map(Cow::into_owned).ok_or_else(|| {
        s3_error!(
            MalformedPolicy,
            "The policy is not text in UTF-8 or UTF-16."
        )
    })
}

/// Checks a new policy of a bucket.
///
/// # Errors
/// `MalformedPolicy`, with the place of the mistake. `AccessDenied`: it allows something to everybody, and that is not
/// possible in this bucket.
pub(super) async fn check(call: &Call, permit: &Permit<Whole>, text: &str) -> S3Result<()> {
    let policy = Policy::parse_new(
        text,
        PolicyKind::Bucket {
            name: permit.bucket().name.as_str(),
        },
    );
    let policy = policy
        .map_err(|error| S3Error::with_message(S3ErrorCode::MalformedPolicy, error.to_string()))?;
    if policy.names_level_11_action() && !permit.has_feature_level(NEW_ACTIONS_LEVEL).await? {
        return Err(s3_error!(
            NotImplemented,
            "This policy names an action that gateways know from feature level {NEW_ACTIONS_LEVEL} on. Ask the operator to finish the upgrade."
        ));
    }
    let bucket = call.bucket().await?;
    for number in shared_versions(text, permit.bucket().name.as_str()) {
        if call.gate.version(&bucket, number).await?.is_none() {
            return Err(s3_error!(
                MalformedPolicy,
                "The policy shares v{number}, and the data set has no such version. Make the version first, or leave it out."
            ));
        }
    }
    if !policy.is_public() {
        return Ok(());
    }
    let public = permit.access_settings().await?.public;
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

/// The bucket's policy, without the shares of versions that are removed.
pub(super) async fn in_force(call: &Call, permit: &Permit<Whole>) -> S3Result<Option<String>> {
    let stored = permit.stored_setting(BucketSetting::Policy).await;
    let Some(text) = stored.map_err(ToS3::to_s3)? else {
        return Ok(None);
    };
    let (bucket, name) = (call.bucket().await?, permit.bucket().name.as_str());
    let mut removed = BTreeSet::new();
    for number in shared_versions(&text, name) {
        let version = call.gate.version(&bucket, number).await?;
        if version.is_none_or(|it| it.is_newer_than_policy_of(permit.bucket())) {
            removed.insert(number);
        }
    }
    Ok(without_shares(&text, name, &removed))
}

/// Of its text, because a revision would tell how much happens at other labels.
pub(super) fn etag(text: &str) -> String {
    hex::encode(&types::sha256::of(text.as_bytes())[..16])
}

pub(super) fn is_conditional(call: &Call) -> bool {
    let headers = call.request.headers();
    headers.contains_key("if-match") || headers.contains_key("if-none-match")
}

/// Stores or removes the policy, if the request's conditions hold. S3 has none for policies.
pub(super) async fn replace(
    call: &Call,
    permit: &Permit<Whole>,
    new: Option<String>,
) -> S3Result<Response> {
    let changed = || {
        s3_error!(
            PreconditionFailed,
            "The bucket's policy has changed since it was read."
        )
    };
    let old = in_force(call, permit).await?;
    let tag = old.as_deref().map(etag);
    let names = |it: &str| {
        tag.as_ref()
            .is_some_and(|tag| it == "*" || it.trim_matches('"') == tag)
    };
    for (header, wanted) in [("if-match", true), ("if-none-match", false)] {
        let is_named = call.request.header_list(header)?.into_iter().any(names);
        if call.request.headers().contains_key(header) && is_named != wanted {
            return Err(changed());
        }
    }
    let before = old.as_deref().and_then(denials);
    let keeps_author = before.is_some() && before == new.as_deref().and_then(denials);
    match permit.replace_policy(new, keeps_author).await {
        Err(BucketError::Refused(MetadataError::BucketChanged)) => Err(changed()),
        done => done.map(|()| no_content()).map_err(ToS3::to_s3),
    }
}

/// What a policy's author matters for. The version decides what variables mean.
fn denials(text: &str) -> Option<(Value, Vec<Value>)> {
    let policy: Value = serde_json::from_str(text).ok()?;
    let all = &policy["Statement"];
    let mut statements = all.as_array().cloned().unwrap_or_else(|| vec![all.clone()]);
    statements.retain(|it| it["Effect"] != "Allow");
    Some((policy["Version"].clone(), statements))
}

/// GetBucketPolicyStatus.
pub(crate) async fn status(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(GET_BUCKET_POLICY_STATUS, Whole))
        .await?;
    let settings = permit.access_settings().await?;
    let has_public_list = settings.bucket_list().is_some_and(Acl::is_public);
    let is_public = settings.has_public_policy() || has_public_list;
    let content = format!("<IsPublic>{is_public}</IsPublic>");
    Ok(typed(XML, write_document("PolicyStatus", &content)))
}
