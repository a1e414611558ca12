//! What an importer declares about an object, in headers of our own. The gateway keeps it, and cannot verify it.

use super::request::Request;
use crate::error_details::invalid_argument;
use messages::metadata::WallTime;
use s3s::S3Result;
use s3s::dto::TimestampFormat;
use time::OffsetDateTime;
use types::attributes::{Attributes, MarkCheck, WritePurpose};

/// Of CompleteMultipartUpload: the SHA-256 of the whole object.
const SHA256: &str = "x-strongroom-sha256";
/// Of a new object or upload: any short text that changes when its source does.
pub(crate) const SOURCE_STAMP: &str = "x-strongroom-source-stamp";
const MAX_STAMP_BYTES: usize = 64;
/// Of PutObject and CompleteMultipartUpload: what the object has at another store.
const ORIGINAL_ETAG: &str = "x-strongroom-original-etag";
const ORIGINAL_DATE: &str = "x-strongroom-original-date";
/// An MD5 in hex with the number of parts has at most 38.
const MAX_ETAG_BYTES: usize = 64;

/// The ETag and the date that an object keeps. Its commit fails without an operator's consent.
pub(crate) struct Original {
    etag: String,
    modified: WallTime,
}

impl Original {
    pub(crate) fn of(request: &Request) -> S3Result<Option<Self>> {
        let etag = request
            .header(ORIGINAL_ETAG)?
            .map(|it| it.trim_matches('"'));
        let date = request.date(ORIGINAL_DATE, TimestampFormat::DateTime)?;
        if etag.is_none() && date.is_none() {
            return Ok(None);
        }
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        let etag =
            etag.filter(|it| (1..=MAX_ETAG_BYTES).contains(&it.len()) && it.bytes().all(is_plain));
        let etag = etag.ok_or_else(|| {
            invalid_argument(
                ORIGINAL_ETAG,
                format!("The original ETag has 1 to {MAX_ETAG_BYTES} letters, digits and hyphens."),
            )
        })?;
        // The clock of the other store may be ahead.
        let date = date
            .map(OffsetDateTime::from)
            .filter(|it| *it < OffsetDateTime::now_utc() + time::Duration::DAY);
        let modified =
            date.and_then(|it| u64::try_from(it.unix_timestamp_nanos() / 1_000_000).ok());
        let modified = modified.ok_or_else(|| {
            invalid_argument(ORIGINAL_DATE, "The original date is between 1970 and now.")
        })?;
        Ok(Some(Self {
            etag: etag.to_owned(),
            modified: WallTime(modified),
        }))
    }

    pub(crate) fn apply_to(&self, attributes: &mut Attributes) {
        attributes.etag.clone_from(&self.etag);
        attributes.purpose = Some(
            WritePurpose::CarriedOver {
                modified: self.modified,
            }
            .into(),
        );
    }
}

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

/// Whether the writer asks to bring an erased record back.
pub(crate) fn mark_check(request: &Request) -> S3Result<Option<Box<MarkCheck>>> {
    match request.header(MarkCheck::HEADER)? {
        None | Some("false") => Ok(None),
        Some("true") => Ok(Some(MarkCheck::bringing_back())),
        Some(_) => Err(invalid_argument(
            MarkCheck::HEADER,
            "The value is true or false.",
        )),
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
