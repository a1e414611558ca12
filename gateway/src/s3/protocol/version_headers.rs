//! Versions and delete markers in the headers of responses.

use http::{HeaderMap, HeaderValue, header};
use messages::metadata::{ObjectVersion, WallTime};
use s3s::{S3Error, S3ErrorCode};
use std::time::{Duration, UNIX_EPOCH};

pub(super) const NULL_VERSION: &str = "null";

/// The version as clients read it.
pub(crate) fn version_text(version: ObjectVersion) -> String {
    match version {
        ObjectVersion::Null => NULL_VERSION.to_owned(),
        ObjectVersion::Id(id) => id.to_string(),
    }
}

/// Adds the header that names the version of a response. `None`: the bucket is unversioned.
pub(crate) fn insert_version(headers: &mut HeaderMap, version: Option<ObjectVersion>) {
    if let Some(version) = version {
        let value = HeaderValue::try_from(version_text(version));
        headers.insert("x-amz-version-id", value.expect("letters and digits"));
    }
}

/// The answer if the current version of an object is a delete marker: the object does not exist.
pub(crate) fn deleted_error(marker: ObjectVersion) -> S3Error {
    let mut error = S3Error::new(S3ErrorCode::NoSuchKey);
    error.set_headers(marker_headers(marker));
    error
}

/// The answer to a request that names a delete marker. A marker has no data and no tags: it can only be deleted.
pub(crate) fn marker_error(marker: ObjectVersion, created: WallTime) -> S3Error {
    let mut headers = marker_headers(marker);
    headers.insert(header::ALLOW, HeaderValue::from_static("DELETE"));
    let created = HeaderValue::try_from(httpdate::fmt_http_date(
        UNIX_EPOCH + Duration::from_millis(created.0),
    ));
    headers.insert(header::LAST_MODIFIED, created.expect("dates are ASCII"));
    let mut error = S3Error::new(S3ErrorCode::MethodNotAllowed);
    error.set_headers(headers);
    error
}

fn marker_headers(marker: ObjectVersion) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-amz-delete-marker", HeaderValue::from_static("true"));
    insert_version(&mut headers, Some(marker));
    headers
}
