//! Gives objects the retention and the legal hold of their source.
//!
//! They are asked for by their own calls. A GET leaves them out without an error if its caller may not see them. They
//! change without a new date, so each run compares them.

use super::documents::{get_if_set, if_set, put_document};
use super::target::Target;
use crate::findings::Kind;
use crate::source::bucket::SourceBucket;
use crate::source::failures::of_object;
use anyhow::{Context, Result};
use cli::client::s3_client::{S3Client, refusal};
use reqwest::Method;
use s3_endpoint::element;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use types::BucketName;

/// Whether objects of the source may be locked.
pub(super) fn are_in_source(source: &SourceBucket, client: &S3Client) -> Result<bool> {
    let bucket = &source.location.bucket;
    // The locks belong to the bucket's objects, and not to a data set version.
    let is_version =
        BucketName::try_from(bucket.clone()).is_ok_and(|it| it.version_number().is_some());
    if is_version && source.is_in(client) {
        return Ok(false);
    }
    match is_enabled(&source.client, bucket) {
        // The store does not know the request.
        Err(error) if refusal(&error).is_some_and(|it| matches!(it.status.as_u16(), 400 | 405)) => {
            Ok(false)
        }
        enabled => enabled.with_context(|| {
            format!(
                "{} does not say whether its objects are locked. Allow s3:GetBucketObjectLockConfiguration there, or add --leave-behind locks",
                source.location
            )
        }),
    }
}

/// Whether the bucket is known to have object lock.
pub(super) fn fit_into(target: &Target<'_>) -> Result<bool> {
    match is_enabled(target.client, &target.location.bucket) {
        Err(error) if refusal(&error).is_some_and(|it| it.status.as_u16() == 403) => Ok(false),
        enabled => enabled.context("reading the bucket's setting for object lock"),
    }
}

fn is_enabled(client: &S3Client, bucket: &str) -> Result<bool> {
    let setting = get_if_set(client, bucket, &[("object-lock", "")])?;
    Ok(setting.is_some_and(|it| it.contains(">Enabled<")))
}

/// For a version at the source and its copy here, or else for the current objects with this name.
pub(super) fn copy(
    source: &SourceBucket,
    target: &Target<'_>,
    name: &str,
    versions: Option<(&str, &str)>,
) -> Result<()> {
    let (from, to) = (source.location.path_of(name), target.location.path_of(name));
    let (theirs, ours) = versions.unzip();
    for (parameter, what) in [("retention", "a retention"), ("legal-hold", "a legal hold")] {
        let wanted = source.ask("its lock", |time| {
            let request = source.client.prepare(Method::GET, &from);
            if_set(
                request
                    .query(&query(parameter, theirs))
                    .persistent_for(time),
            )
        });
        let Some(wanted) = wanted.map_err(|error| of_object(error, "its lock"))? else {
            continue;
        };
        if !target.keeps_locks {
            if is_due(&wanted, "", false) {
                return Err(Kind::Refused.because(format!(
                    "it has {what} at the source. Enable object lock in the bucket, or add --leave-behind locks"
                )));
            }
            continue;
        }
        let query = query(parameter, ours);
        let follow = || {
            let held = get_if_set(target.client, &to, &query)?.unwrap_or_default();
            match is_due(&wanted, &held, target.deletes) {
                true => put_document(target.client, &to, &query, wanted),
                false => Ok(()),
            }
        };
        follow().map_err(|error| match refusal(&error) {
            Some(it) if it.status.is_client_error() => {
                Kind::Refused.because(format!("its lock: {it}"))
            }
            _ => error,
        })?;
    }
    Ok(())
}

fn query<'a>(parameter: &'a str, version: Option<&'a str>) -> Vec<(&'a str, &'a str)> {
    let version = version.map(|it| ("versionId", it));
    [(parameter, "")].into_iter().chain(version).collect()
}

/// A retention is never shortened. A hold may have been set here, so it ends only if the import `releases` it.
fn is_due(wanted: &str, held: &str, releases: bool) -> bool {
    let until = |text| OffsetDateTime::parse(&element(text, "RetainUntilDate")?, &Rfc3339).ok();
    let has = |text, name, value| element(text, name).is_some_and(|it| it == value);
    let Some(date) = until(wanted) else {
        let is_on = has(wanted, "Status", "ON");
        return is_on != has(held, "Status", "ON") && (is_on || releases);
    };
    let held_until = until(held).map(OffsetDateTime::unix_timestamp);
    let is_stricter = has(wanted, "Mode", "COMPLIANCE") && !has(held, "Mode", "COMPLIANCE");
    date > OffsetDateTime::now_utc() && (is_stricter || Some(date.unix_timestamp()) > held_until)
}
