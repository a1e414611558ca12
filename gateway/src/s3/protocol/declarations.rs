//! What an importer declares about an object, in headers of our own. The gateway keeps it, and cannot verify it.

use super::error::invalid_argument;
use super::request::Request;
use s3s::S3Result;

/// Of CompleteMultipartUpload: the SHA-256 of the whole object.
const SHA256: &str = "x-strongroom-sha256";
/// Of a new object or upload: any short text that changes when its source does.
pub(crate) const SOURCE_STAMP: &str = "x-strongroom-source-stamp";
const MAX_STAMP_BYTES: usize = 64;

/// The declared SHA-256, in lower case.
pub(crate) fn declared_sha256(request: &Request) -> S3Result<Option<String>> {
    match request.header(SHA256)? {
        Some(text) if text.len() != 64 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            Err(invalid_argument(
                SHA256,
                "A SHA-256 has 64 hexadecimal digits.",
            ))
        }
        text => Ok(text.map(str::to_ascii_lowercase)),
    }
}

pub(crate) fn source_stamp(request: &Request) -> S3Result<Option<String>> {
    match request.header(SOURCE_STAMP)? {
        Some(text) if text.len() > MAX_STAMP_BYTES => Err(invalid_argument(
            SOURCE_STAMP,
            format!("The stamp of a source has at most {MAX_STAMP_BYTES} characters."),
        )),
        text => Ok(text.map(str::to_owned)),
    }
}
