//! Versions in requests.
//!
//! A client names a version by `null` or by the digits of its [`VersionId`]. In an unversioned bucket, `null` is the
//! current version and there is no other. So a request that names `null` there costs no more than one without a
//! version.

use super::request::Request;
use super::version_headers::NULL_VERSION;
use crate::error_details::invalid_argument;
use messages::metadata::{Bucket, ObjectVersion, Versioning};
use s3s::{S3ErrorCode, S3Result};
use types::VersionId;

/// The version in the query of a request. `None`: it names none.
pub(crate) fn requested_version(request: &Request) -> S3Result<Option<ObjectVersion>> {
    parse_version(request.parameter("versionId")?)
}

/// Reads a version id of a request. `None`: the request names no version.
///
/// # Errors
/// No version can have this id.
pub(crate) fn parse_version(text: Option<&str>) -> S3Result<Option<ObjectVersion>> {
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

/// The version to look up in `bucket` if a request names `named`. `None`: the current one.
///
/// # Errors
/// `NoSuchVersion`: the bucket is unversioned, and the request names another version than `null`.
pub(crate) fn version_in(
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

#[cfg(test)]
mod tests {
    use super::super::version_headers::*;
    use super::*;
    use messages::metadata::WallTime;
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
            has_marks: false,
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
