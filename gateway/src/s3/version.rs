//! Versions in requests and responses.
//!
//! A client names a version by `null` or by the digits of its [`VersionId`]. In an unversioned bucket, `null` is the
//! current version and there is no other. So a request that names `null` there costs no more than one without a
//! version.

use crate::s3::error::invalid_argument;
use crate::s3::headers::{http_date, timestamp};
use http::{HeaderMap, HeaderValue, header};
use s3s::{S3Error, S3ErrorCode, S3Result};
use types::VersionId;
use types::wire::metadata::{Bucket, ObjectVersion, Versioning, WallTime};

const NULL_VERSION: &str = "null";

/// Reads a version id of a request. `None`: the request names no version.
///
/// # Errors
/// No version can have this id.
pub(in crate::s3) fn parse_version(text: Option<&str>) -> S3Result<Option<ObjectVersion>> {
    match text {
        None => Ok(None),
        Some(NULL_VERSION) => Ok(Some(ObjectVersion::Null)),
        Some(text) => match VersionId::parse(text) {
            Some(id) => Ok(Some(ObjectVersion::Id(id))),
            None => Err(invalid_argument(
                "versionId",
                "Invalid version id specified",
            )),
        },
    }
}

/// The version as clients read it.
pub(in crate::s3) fn version_text(version: ObjectVersion) -> String {
    match version {
        ObjectVersion::Null => NULL_VERSION.to_owned(),
        ObjectVersion::Id(id) => id.to_string(),
    }
}

/// The version to look up in `bucket` if a request names `named`. `None`: the current one.
///
/// # Errors
/// `NoSuchVersion`: the bucket is unversioned, and the request names another version than `null`.
pub(in crate::s3) fn version_in(
    bucket: &Bucket,
    named: Option<ObjectVersion>,
) -> S3Result<Option<ObjectVersion>> {
    match (bucket.versioning, named) {
        (Versioning::Unversioned, Some(ObjectVersion::Id(_))) => {
            Err(S3ErrorCode::NoSuchVersion.into())
        }
        (Versioning::Unversioned, _) => Ok(None),
        (_, named) => Ok(named),
    }
}

/// Adds the header that names the version of a response. `None`: the bucket is unversioned.
pub(in crate::s3) fn insert_version(headers: &mut HeaderMap, version: Option<ObjectVersion>) {
    if let Some(version) = version {
        let value = HeaderValue::try_from(version_text(version));
        headers.insert("x-amz-version-id", value.expect("letters and digits"));
    }
}

/// The answer if the current version of an object is a delete marker: the object does not exist.
pub(in crate::s3) fn deleted_error(marker: ObjectVersion) -> S3Error {
    let mut error = S3Error::new(S3ErrorCode::NoSuchKey);
    error.set_headers(marker_headers(marker));
    error
}

/// The answer to a request that names a delete marker. A marker has no data and no tags: it can only be deleted.
pub(in crate::s3) fn marker_error(marker: ObjectVersion, created: WallTime) -> S3Error {
    let mut headers = marker_headers(marker);
    headers.insert(header::ALLOW, HeaderValue::from_static("DELETE"));
    let created = HeaderValue::try_from(http_date(&timestamp(created)));
    headers.insert(header::LAST_MODIFIED, created.expect("dates are ASCII"));
    let mut error = S3Error::new(S3ErrorCode::MethodNotAllowed);
    error.set_headers(headers);
    error
}

fn marker_headers(marker: ObjectVersion) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-amz-delete-marker", HeaderValue::from_static("true"));
    insert_version(&mut headers, Some(marker));
    // s3s does not add the type if an error has headers.
    let xml = HeaderValue::from_static("application/xml");
    headers.insert(header::CONTENT_TYPE, xml);
    headers
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::profile::DiskClass;
    use types::{BucketId, BucketName, Label, Profile, TenantId};

    const ID: VersionId = VersionId::new([0xab; 16]);

    fn bucket(versioning: Versioning) -> Bucket {
        Bucket {
            id: BucketId::new(1),
            tenant: TenantId::new(1),
            owner: "o".into(),
            name: BucketName::try_from("bucket".to_owned()).expect("a name"),
            label: Label::default(),
            profile: Profile::new(4, 2, DiskClass::Flash).expect("a profile"),
            created: WallTime(0),
            versioning,
            settings: Vec::new(),
            lock: None,
            dataset: None,
            owner_only: false,
        }
    }

    /// A client can name each version by the id that it has read. Other text names no version.
    /// Method: write and parse both kinds of versions; a table of other texts.
    #[test]
    fn versions_are_named_by_their_ids() {
        assert_eq!(parse_version(None).expect("nothing is named"), None);
        for version in [ObjectVersion::Null, ObjectVersion::Id(ID)] {
            let text = version_text(version);
            assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric()));
            let parsed = parse_version(Some(&text)).expect("it was written here");
            assert_eq!(parsed, Some(version));
        }
        for text in ["", "Null", "7", "\u{1}", "3HL4kqtJvjVBH40Nrjfkd"] {
            let error = parse_version(Some(text)).expect_err("no version");
            assert_eq!(*error.code(), S3ErrorCode::InvalidArgument, "{text:?}");
        }
    }

    /// An unversioned bucket has only the current version, whose id is `null`.
    /// Method: a table of buckets and named versions.
    #[test]
    fn unversioned_buckets_have_current_versions_only() {
        let (null, id) = (Some(ObjectVersion::Null), Some(ObjectVersion::Id(ID)));
        for (versioning, named, expected) in [
            (Versioning::Unversioned, None, Some(None)),
            (Versioning::Unversioned, null, Some(None)),
            (Versioning::Unversioned, id, None),
            (Versioning::Enabled, None, Some(None)),
            (Versioning::Enabled, null, Some(null)),
            (Versioning::Suspended, id, Some(id)),
        ] {
            let found = version_in(&bucket(versioning), named).ok();
            assert_eq!(found, expected, "{versioning:?} {named:?}");
        }
    }

    /// Clients learn that an object is deleted, or that the version that they have named is a delete marker.
    /// Method: the status and headers of both answers.
    #[test]
    fn delete_markers_are_reported() {
        let deleted = deleted_error(ObjectVersion::Id(ID)).to_http_response();
        let deleted = deleted.expect("a response");
        assert_eq!(deleted.status(), 404);
        let named = marker_error(ObjectVersion::Null, WallTime(784_111_777_999));
        let named = named.to_http_response().expect("a response");
        assert_eq!(named.status(), 405);
        let id = ID.to_string();
        for (response, name, value) in [
            (&deleted, "x-amz-delete-marker", "true"),
            (&deleted, "x-amz-version-id", id.as_str()),
            (&deleted, "content-type", "application/xml"),
            (&named, "x-amz-delete-marker", "true"),
            (&named, "x-amz-version-id", "null"),
            (&named, "allow", "DELETE"),
            (&named, "last-modified", "Sun, 06 Nov 1994 08:49:37 GMT"),
        ] {
            assert_eq!(response.headers()[name], value, "{name}");
        }
        assert!(!deleted.headers().contains_key("allow"));
    }
}
