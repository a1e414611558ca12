//! The answer to a method that S3 does not have for a bucket, an object or one of their settings.

use crate::error_details::with_header;
use http::{HeaderValue, header};
use s3s::{S3Error, S3ErrorCode};

/// The methods of settings that do not have GET, PUT and DELETE.
const OF_SUBRESOURCES: [(&str, &str); 23] = [
    ("accelerate", "GET, PUT"),
    ("acl", "GET, PUT"),
    ("attributes", "GET"),
    ("audit", "GET"),
    ("batch", "POST"),
    ("delete", "POST"),
    ("label", "PUT"),
    ("legal-hold", "GET, PUT"),
    ("location", "GET"),
    ("logging", "GET, PUT"),
    ("notification", "GET, PUT"),
    ("object-lock", "GET, PUT"),
    ("policyStatus", "GET"),
    ("release", "POST"),
    ("requestPayment", "GET, PUT"),
    ("restore", "POST"),
    ("retention", "GET, PUT"),
    ("select", "POST"),
    ("torrent", "GET"),
    ("uploadId", "GET, POST, DELETE"),
    ("uploads", "GET, POST"),
    ("versioning", "GET, PUT"),
    ("versions", "GET"),
];

/// The error for a request that names a setting with a method that the setting does not have.
pub(super) fn not_of_subresource(name: &str) -> S3Error {
    let mut known = OF_SUBRESOURCES.iter();
    let found = known.find(|(known, _)| *known == name);
    not_allowed(found.map_or("GET, PUT, DELETE", |(_, methods)| *methods))
}

/// The error for a request that is no operation of S3. `methods` are those that would be.
pub(crate) fn not_allowed(methods: &'static str) -> S3Error {
    let error = S3ErrorCode::MethodNotAllowed.into();
    with_header(error, header::ALLOW, HeaderValue::from_static(methods))
}
