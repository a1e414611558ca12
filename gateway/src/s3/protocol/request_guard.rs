//! Refuses requests that ask for something that is not implemented. Nothing is ignored silently.
//!
//! S3 gives a meaning to headers and parameters that this gateway does not implement. If they were ignored, a client
//! could believe that its object is locked, or encrypted under its own key. So only the `x-amz-*` headers
//! in [`supported_headers`](super::supported_headers) are accepted.
//!
//! The guard runs after the signature was checked, which covers all `x-amz-*` headers, and before the body is read.

use super::acl::{ACL_HEADER, CannedAcl, GRANT_PREFIX};
use super::request::Request;
use super::storage_class;
use super::supported_headers::{
    ACL_OPERATIONS, ALLOWED_HEADERS, ALLOWED_PREFIXES, ALLOWED_VALUES, ENCRYPTION_HEADER,
    HEADERS_BY_OPERATION, IGNORED_HEADERS,
};
use crate::query::Query;
use http::HeaderMap;
use s3s::{S3Result, s3_error};

/// Checks a request for the operation with this name.
pub(crate) fn check(operation: &str, request: &Request) -> S3Result<()> {
    check_headers(operation, request.headers())
}

/// Refuses what needs a signature whatever a policy allows, as on S3.
pub(crate) fn check_anonymous(operation: &str, query: &Query) -> S3Result<()> {
    if matches!(operation, "CopyObject" | "UploadPartCopy") {
        return Err(s3_error!(
            AccessDenied,
            "Anonymous users cannot copy objects. Please authenticate."
        ));
    }
    let chooses_headers = query
        .pairs()
        .iter()
        .any(|(name, _)| name.starts_with("response-"));
    if chooses_headers && matches!(operation, "GetObject" | "HeadObject") {
        return Err(s3_error!(
            InvalidRequest,
            "Request specific response headers cannot be used for anonymous GET requests."
        ));
    }
    Ok(())
}

fn check_headers(operation: &str, headers: &HeaderMap) -> S3Result<()> {
    for (name, value) in headers {
        let name = name.as_str();
        if name == ACL_HEADER || name.starts_with(GRANT_PREFIX) {
            check_acl(operation, name, value.to_str().unwrap_or_default())?;
            continue;
        }
        if name == ENCRYPTION_HEADER && matches!(operation, "GetObject" | "HeadObject") {
            return Err(s3_error!(
                InvalidArgument,
                "{name} header is not supported for this operation."
            ));
        }
        let is_supported = !name.starts_with("x-amz-")
            || ALLOWED_HEADERS.contains(&name)
            || ALLOWED_PREFIXES.iter().any(|begin| name.starts_with(begin))
                && name != "x-amz-checksum-type"
            || HEADERS_BY_OPERATION
                .iter()
                .chain(&IGNORED_HEADERS)
                .any(|(known, operations)| *known == name && operations.contains(&operation))
            || ALLOWED_VALUES
                .iter()
                .any(|(known, only)| *known == name && value == only);
        if name == storage_class::HEADER {
            storage_class::parse(value.to_str().unwrap_or_default())?;
        }
        if !is_supported {
            return Err(s3_error!(
                NotImplemented,
                "The header {name} asks for something that is not implemented."
            ));
        }
    }
    Ok(())
}

/// Accepts an access control list for the operations that apply it. For all others it must say what always holds.
fn check_acl(operation: &str, name: &str, value: &str) -> S3Result<()> {
    let canned = match name {
        ACL_HEADER => Some(CannedAcl::parse(value)?),
        _ => None,
    };
    let is_applied = ACL_OPERATIONS.contains(&operation);
    match is_applied
        || matches!(
            canned,
            Some(CannedAcl::Private | CannedAcl::BucketOwnerFullControl)
        ) {
        true => Ok(()),
        false => Err(s3_error!(
            NotImplemented,
            "This operation sets no access control list."
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn answer(result: S3Result<()>) -> String {
        match result {
            Ok(()) => String::new(),
            Err(error) => error.code().as_str().to_owned(),
        }
    }

    /// Headers that are not implemented are refused; others pass.
    /// Method: a table of headers, for an upload.
    #[test]
    fn unsupported_headers_are_refused() {
        for (name, value, expected) in [
            ("content-type", "text/plain", ""),
            ("x-amz-meta-anything", "x", ""),
            ("x-amz-acl", "private", ""),
            ("x-amz-acl", "public-read", ""),
            ("x-amz-acl", "open", "InvalidArgument"),
            ("x-amz-storage-class", "STANDARD", ""),
            ("x-amz-storage-class", "GLACIER_IR", ""),
            ("x-amz-storage-class", "GLACIER", "NotImplemented"),
            ("x-amz-storage-class", "glacier", "InvalidStorageClass"),
            ("x-amz-checksum-sha256", "x", ""),
            ("x-amz-checksum-type", "FULL_OBJECT", ""),
            ("x-amz-checksum-type", "COMPOSITE", "NotImplemented"),
            ("x-amz-copy-source", "/b/k", "NotImplemented"),
            ("x-amz-tagging", "a=b", ""),
            ("x-amz-metadata-directive", "REPLACE", ""),
            ("x-amz-metadata-directive", "COPY", "NotImplemented"),
            ("x-amz-tagging-directive", "REPLACE", ""),
            ("x-amz-tagging-directive", "COPY", "NotImplemented"),
            ("x-amz-object-lock-event-hold", "OFF", ""),
            ("x-amz-object-lock-event-hold", "ON", "NotImplemented"),
            ("x-amz-bucket-namespace", "global", ""),
            (
                "x-amz-bucket-namespace",
                "account-regional",
                "NotImplemented",
            ),
            ("x-amz-if-match-size", "5", "NotImplemented"),
            ("x-amz-grant-read", "id=x", ""),
            ("x-amz-object-lock-mode", "GOVERNANCE", ""),
            ("x-amz-server-side-encryption", "AES256", ""),
            ("x-amz-server-side-encryption", "aws:kms", ""),
            ("x-amz-api-version", "2006-03-01", ""),
            ("x-amz-te", "append-md5", ""),
            ("x-amz-server-side-encryption-customer-key", "x", ""),
            (
                "x-amz-copy-source-server-side-encryption-customer-key",
                "x",
                "NotImplemented",
            ),
            ("x-amz-something-new", "x", "NotImplemented"),
            ("x-amz-security-token", "x", ""),
        ] {
            let mut map = HeaderMap::new();
            map.insert(name, HeaderValue::from_static(value));
            let code = answer(check_headers("PutObject", &map));
            assert_eq!(code, expected, "{name}: {value}");
        }
    }

    /// A header passes for the operations that apply it, and for no other.
    /// Method: each header of the tables, for its operations and for ListBuckets.
    #[test]
    fn headers_pass_for_their_operations() {
        for (name, operations) in HEADERS_BY_OPERATION.iter().chain(&IGNORED_HEADERS) {
            let mut map = HeaderMap::new();
            map.insert(*name, HeaderValue::from_static("GLACIER_IR"));
            for operation in *operations {
                assert_eq!(answer(check_headers(operation, &map)), "", "{operation}");
            }
            assert_eq!(answer(check_headers("ListBuckets", &map)), "NotImplemented");
        }
    }

    /// A read cannot choose how its object is encrypted. S3 refuses the header, too.
    #[test]
    fn reads_do_not_encrypt() {
        let value = HeaderValue::from_static("AES256");
        let map = HeaderMap::from_iter([(http::HeaderName::from_static(ENCRYPTION_HEADER), value)]);
        for operation in ["GetObject", "HeadObject"] {
            assert_eq!(answer(check_headers(operation, &map)), "InvalidArgument");
        }
        assert_eq!(answer(check_headers("PutObject", &map)), "");
    }

    /// Lists are accepted where they are applied. Elsewhere one that shares something is refused, with another code than
    /// an unknown one.
    /// Method: a table of lists for an operation of each kind.
    #[test]
    fn lists_are_accepted_where_they_apply() {
        for (name, value, applied, other) in [
            (ACL_HEADER, "private", "", ""),
            (ACL_HEADER, "public-read", "", "NotImplemented"),
            (
                ACL_HEADER,
                "log-delivery-write",
                "NotImplemented",
                "NotImplemented",
            ),
            (ACL_HEADER, "Private", "InvalidArgument", "InvalidArgument"),
            ("x-amz-grant-read", "id=x", "", "NotImplemented"),
        ] {
            assert_eq!(
                answer(check_acl("PutObject", name, value)),
                applied,
                "{value}"
            );
            assert_eq!(
                answer(check_acl("GetObject", name, value)),
                other,
                "{value}"
            );
        }
    }
}
