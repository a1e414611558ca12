//! How the body of a request is sent, as its headers say.
//!
//! | `x-amz-content-sha256` | the body |
//! | --- | --- |
//! | a hash, in hexadecimal or base64 | must have this hash |
//! | `UNSIGNED-PAYLOAD` | is taken as it is |
//! | `STREAMING-UNSIGNED-PAYLOAD-TRAILER` | comes in aws-chunks |
//! | `STREAMING-AWS4-HMAC-SHA256-PAYLOAD`, also with `-TRAILER` | comes in signed aws-chunks |
//! | missing, without a signature in a header | comes in aws-chunks if another header says so: boto3 leaves this one to the signature |

use super::authorization::is_hex_digest;
use super::signing_date::single_value;
use super::version_4::CONTENT_SHA256;
use crate::http::aws_chunks::{AwsChunks, SignatureChain};
use crate::http::upload_body::BodyEncoding;
use base64::prelude::{BASE64_STANDARD, Engine};
use hex::FromHex;
use http::{HeaderMap, HeaderValue, header};
use s3s::{S3ErrorCode, S3Result, s3_error};

const DECODED_LENGTH: &str = "x-amz-decoded-content-length";

/// The value of `x-amz-content-sha256`.
pub(super) enum ContentSha256 {
    Hash([u8; 32]),
    Unsigned,
    UnsignedChunks,
    SignedChunks,
}

impl ContentSha256 {
    fn parse(text: &str) -> Option<Self> {
        Some(match text {
            sigv4::UNSIGNED_PAYLOAD => Self::Unsigned,
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => Self::UnsignedChunks,
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
            | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
            | "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"
            | "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER" => Self::SignedChunks,
            _ if is_hex_digest(text) => Self::Hash(FromHex::from_hex(text).ok()?),
            _ => Self::Hash(BASE64_STANDARD.decode(text).ok()?.try_into().ok()?),
        })
    }

    pub(super) fn is_chunked(&self) -> bool {
        matches!(self, Self::UnsignedChunks | Self::SignedChunks)
    }
}

/// Reads the headers of a request. `chain` makes the chain of its signature, if that is in a header. For a body in
/// aws-chunks, `Content-Length` becomes the decoded length.
pub(super) fn of(headers: &mut HeaderMap, chain: Option<SignatureChain>) -> S3Result<BodyEncoding> {
    let chain = match declared(headers)? {
        Some(ContentSha256::Hash(hash)) => return Ok(BodyEncoding::hashed(hash)),
        Some(ContentSha256::Unsigned) => return Ok(BodyEncoding::Plain),
        None if !mentions_chunks(headers) => return Ok(BodyEncoding::Plain),
        None | Some(ContentSha256::UnsignedChunks) => None,
        Some(ContentSha256::SignedChunks) => Some(chain.ok_or_else(|| {
            s3_error!(
                InvalidRequest,
                "Signed chunks need a signature in the Authorization header. Please use UNSIGNED-PAYLOAD or \
                 STREAMING-UNSIGNED-PAYLOAD-TRAILER."
            )
        })?),
    };
    let length = single_value(headers, DECODED_LENGTH).ok_or(S3ErrorCode::MissingContentLength)?;
    let length = length.parse::<u64>();
    let length =
        length.map_err(|_| s3_error!(InvalidArgument, "{DECODED_LENGTH} is not a length."))?;
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(length));
    Ok(BodyEncoding::Chunks(Box::new(AwsChunks::new(
        length, chain,
    ))))
}

/// What `x-amz-content-sha256` says.
pub(super) fn declared(headers: &HeaderMap) -> S3Result<Option<ContentSha256>> {
    if !headers.contains_key(CONTENT_SHA256) {
        return Ok(None);
    }
    let text = single_value(headers, CONTENT_SHA256).unwrap_or_default();
    ContentSha256::parse(text).map(Some).ok_or_else(|| {
        s3_error!(
            InvalidArgument,
            "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, \
             STREAMING-AWS4-HMAC-SHA256-PAYLOAD or a valid sha256 value."
        )
    })
}

fn mentions_chunks(headers: &HeaderMap) -> bool {
    let codings = headers.get_all(header::CONTENT_ENCODING).iter();
    let mut codings = codings.filter_map(|codings| codings.to_str().ok());
    headers.contains_key(DECODED_LENGTH)
        || codings.any(|codings| codings.to_ascii_lowercase().contains("aws-chunked"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request without a signature in a header says how its body comes, and cannot have signed chunks.
    #[test]
    fn headers_describe_the_body() {
        let length = (DECODED_LENGTH, "5");
        let cases: [(&[(&'static str, &'static str)], &str); 9] = [
            (&[], "plain"),
            (&[(CONTENT_SHA256, "UNSIGNED-PAYLOAD"), length], "plain"),
            (&[(CONTENT_SHA256, sigv4::EMPTY_SHA256)], "hashed"),
            (
                &[
                    (CONTENT_SHA256, "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
                    length,
                ],
                "chunks",
            ),
            (&[length], "chunks"),
            (
                &[("content-encoding", "gzip, AWS-chunked")],
                "MissingContentLength",
            ),
            (&[(DECODED_LENGTH, "five")], "InvalidArgument"),
            (
                &[
                    (CONTENT_SHA256, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"),
                    length,
                ],
                "InvalidRequest",
            ),
            (&[(CONTENT_SHA256, "abc")], "InvalidArgument"),
        ];
        for (sent, expected) in cases {
            let mut headers = HeaderMap::new();
            for (name, value) in sent {
                headers.insert(*name, HeaderValue::from_static(value));
            }
            let found = of(&mut headers, None);
            let found = match &found {
                Ok(BodyEncoding::Plain) => "plain",
                Ok(BodyEncoding::Hashed(..)) => "hashed",
                Ok(BodyEncoding::Chunks(_)) => "chunks",
                Err(error) => error.code().as_str(),
            };
            assert_eq!(found, expected, "{sent:?}");
        }
    }
}
