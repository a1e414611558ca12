//! The region of a request, and that of this gateway.
//!
//! Only the signature of a request names a region. If no region is configured, the gateway accepts any region that a
//! client signs for. If one is configured, requests for other regions are refused. The answer contains the right
//! region, and SDKs sign again.

use crate::error_details::ErrorDetail;
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::{S3Error, S3ErrorCode};

/// The default region of S3. Its buckets have no location constraint, and CreateBucket need not name it.
pub(crate) const DEFAULT_REGION: &str = "us-east-1";
/// Longer than any region of AWS.
const MAX_REGION_LENGTH: usize = 64;

/// Whether text can be the name of a region. The name is written between slashes in signatures, and in headers.
pub(crate) fn is_region(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=MAX_REGION_LENGTH).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// Whether `location` is the region of this gateway. If no region is configured, the default region is also accepted.
/// `EU` is an older name of `eu-west-1`. Version 2 of the AWS CLI names `aws-global` if it was given no region.
pub(crate) fn is_here(region: &str, is_configured: bool, location: &str) -> bool {
    let location = match location {
        "EU" if region == "eu-west-1" => region,
        "aws-global" => region,
        location => location,
    };
    location.is_empty() || location == region || (!is_configured && location == DEFAULT_REGION)
}

/// The answer to a request that must be signed for the region `here`, with the message of S3.
pub(crate) fn wrong_region(signed: &str, here: &str, is_in_header: bool) -> S3Error {
    let (code, what) = match is_in_header {
        true => (
            S3ErrorCode::AuthorizationHeaderMalformed,
            "The authorization header is malformed",
        ),
        false => (
            S3ErrorCode::AuthorizationQueryParametersError,
            "Error parsing the X-Amz-Credential parameter",
        ),
    };
    let message = format!("{what}; the region '{signed}' is wrong; expecting '{here}'");
    let mut error = S3Error::with_message(code, message);
    if let Ok(here) = HeaderValue::try_from(here) {
        let name = HeaderName::from_static("x-amz-bucket-region");
        error.set_headers(HeaderMap::from_iter([(name, here)]));
    }
    ErrorDetail::Element("Region", here.to_owned()).on(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names that clients sign for are regions. Text that would change a signature's scope or a header is none.
    #[test]
    fn regions_are_plain_names() {
        for name in ["us-east-1", "US", "RegionOne", "my_region", "hall.2"] {
            assert!(is_region(name), "{name}");
        }
        for name in [
            "",
            "a/b",
            "a b",
            "a\n",
            "ü",
            &"a".repeat(MAX_REGION_LENGTH + 1),
        ] {
            assert!(!is_region(name), "{name}");
        }
    }

    /// A bucket is created only if the client asks for the region of this gateway.
    /// Method: a table of locations.
    #[test]
    fn locations_must_be_ours() {
        for (region, is_configured, location, accepted) in [
            ("eu-1", true, "", true),
            ("eu-1", true, "eu-1", true),
            ("eu-1", true, "us-east-1", false),
            ("eu-1", false, "us-east-1", true),
            ("eu-1", false, "eu-2", false),
            ("us-east-1", false, "eu-1", false),
            ("eu-west-1", true, "EU", true),
            ("eu-1", true, "EU", false),
            ("us-east-1", false, "aws-global", true),
            ("eu-1", true, "aws-global", true),
        ] {
            assert_eq!(
                is_here(region, is_configured, location),
                accepted,
                "{region} {location}"
            );
        }
    }
}
