//! Converts between the attributes of an object and HTTP headers.

use super::encoded_words;
use super::error::custom_error;
use super::request::{Request, malformed};
use super::{declarations, storage_class};
use crate::checksum;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use messages::metadata::WallTime;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::time::{Duration, SystemTime};
use types::Attributes;
use types::attributes::ContentHeaders;

/// Limit of user metadata, names and values together, as on S3.
const MAX_USER_METADATA_BYTES: usize = 2 << 10;
/// Limit of all content headers together: the rest of the 8 KiB that S3 allows for the headers of a PUT.
const MAX_CONTENT_HEADERS_BYTES: usize = 6 << 10;

const METADATA_PREFIX: &str = "x-amz-meta-";

/// Headers of a GET's response that the client sets, instead of the stored ones.
#[derive(Default)]
pub(crate) struct ResponseOverrides {
    pub(crate) cache_control: Option<String>,
    /// response-content-disposition.
    pub(crate) disposition: Option<String>,
    /// response-content-encoding.
    pub(crate) encoding: Option<String>,
    /// response-content-language.
    pub(crate) language: Option<String>,
    /// response-content-type.
    pub(crate) media_type: Option<String>,
    pub(crate) expires: Option<Timestamp>,
}

impl ResponseOverrides {
    /// Reads the query of a request.
    pub(crate) fn of(request: &Request) -> S3Result<Self> {
        let expires = request.parameter("response-expires")?;
        let expires = expires.map(|text| Timestamp::parse(TimestampFormat::HttpDate, text));
        Ok(Self {
            cache_control: request.parsed_parameter("response-cache-control")?,
            disposition: request.parsed_parameter("response-content-disposition")?,
            encoding: request.parsed_parameter("response-content-encoding")?,
            language: request.parsed_parameter("response-content-language")?,
            media_type: request.parsed_parameter("response-content-type")?,
            expires: expires
                .transpose()
                .map_err(|_| malformed("response-expires"))?,
        })
    }
}

/// The attributes in a request. The ETag and the checksums are still empty.
///
/// # Errors
/// They are too long, or a redirect leads nowhere.
pub(crate) fn attributes(request: &Request) -> S3Result<Attributes> {
    let content = ContentHeaders {
        cache_control: request.parsed_header("cache-control")?,
        disposition: request.parsed_header("content-disposition")?,
        encoding: request
            .header("content-encoding")?
            .and_then(stored_encoding),
        language: request.parsed_header("content-language")?,
        media_type: request.parsed_header("content-type")?,
        expires: request.parsed_header("expires")?,
        website_redirect: request.parsed_header("x-amz-website-redirect-location")?,
    };
    let user = user_metadata(request.headers())?;
    if let Some(target) = &content.website_redirect
        && !["/", "http://", "https://"]
            .iter()
            .any(|begin| target.starts_with(begin))
    {
        return Err(custom_error(
            StatusCode::BAD_REQUEST,
            "InvalidRedirectLocation",
            "The website redirect location must have a prefix of 'http://' or 'https://' or '/'.",
        ));
    }
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let content_length = length(&content.cache_control)
        + length(&content.disposition)
        + length(&content.encoding)
        + length(&content.language)
        + length(&content.media_type)
        + length(&content.expires)
        + length(&content.website_redirect);
    let user_length: usize = user
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if user_length > MAX_USER_METADATA_BYTES || content_length > MAX_CONTENT_HEADERS_BYTES {
        return Err(S3ErrorCode::MetadataTooLarge.into());
    }
    let class = request.header(storage_class::HEADER)?;
    let class = class.map(storage_class::parse).transpose()?;
    Ok(Attributes {
        content,
        user,
        storage_class: class.unwrap_or_default(),
        source_stamp: declarations::source_stamp(request)?,
        mark_check: declarations::mark_check(request)?,
        ..Attributes::default()
    })
}

/// The `x-amz-meta-*` headers, in order. Repeated ones are joined by commas, and words of RFC 2047 are decoded.
fn user_metadata(headers: &HeaderMap) -> S3Result<Vec<(String, String)>> {
    let mut user = Vec::new();
    for header in headers.keys() {
        let name = header.as_str().strip_prefix(METADATA_PREFIX);
        let Some(name) = name.filter(|name| !name.is_empty()) else {
            continue;
        };
        let values = headers
            .get_all(header)
            .iter()
            .map(|value| value.as_bytes().trim_ascii());
        let joined = String::from_utf8(values.collect::<Vec<_>>().join(&b','));
        let value = joined.ok().and_then(|text| encoded_words::decode(&text));
        let value = value
            .ok_or_else(|| s3_error!(InvalidArgument, "The value of {header} is malformed."))?;
        user.push((name.to_owned(), value));
    }
    user.sort();
    Ok(user)
}

/// The encoding without `aws-chunked`, which describes the transfer and not the object. The rest does not change.
fn stored_encoding(sent: &str) -> Option<String> {
    let kept = sent.split(',').filter(|coding| {
        let coding = coding.trim();
        !coding.is_empty() && !coding.eq_ignore_ascii_case("aws-chunked")
    });
    let kept = kept.collect::<Vec<_>>().join(",");
    Some(kept.trim().to_owned()).filter(|kept| !kept.is_empty())
}

/// The headers of a response with an object. `checksums_of` is the number of its parts (0: uploaded in one piece);
/// `None` leaves out the checksums.
///
/// # Errors
/// An override is not a valid header value.
pub(crate) fn response_headers(
    attributes: &Attributes,
    overrides: ResponseOverrides,
    checksums_of: Option<u32>,
) -> S3Result<HeaderMap> {
    let content = &attributes.content;
    let expires = overrides.expires.as_ref().map(http_date);
    let media_type = overrides.media_type.or_else(|| content.media_type.clone());
    let binary = || Some("binary/octet-stream".to_owned());
    // With room for what the operation and the frontend add.
    let mut headers = HeaderMap::with_capacity(16);
    if let Some(erasure) = &attributes.erased {
        headers.insert("x-strongroom-erased", erasure.destruction.into());
        let first = erasure.former_etags.first();
        if let Some(Ok(etag)) = first.map(|etag| format!("\"{etag}\"").try_into()) {
            headers.insert("x-strongroom-first-etag", etag);
        }
    }
    for (name, value) in [
        (
            header::CACHE_CONTROL,
            overrides
                .cache_control
                .or_else(|| content.cache_control.clone()),
        ),
        (
            header::CONTENT_DISPOSITION,
            overrides
                .disposition
                .or_else(|| content.disposition.clone()),
        ),
        (
            header::CONTENT_ENCODING,
            overrides.encoding.or_else(|| content.encoding.clone()),
        ),
        (
            header::CONTENT_LANGUAGE,
            overrides.language.or_else(|| content.language.clone()),
        ),
        (header::CONTENT_TYPE, media_type.or_else(binary)),
        (header::EXPIRES, expires.or_else(|| content.expires.clone())),
        (
            HeaderName::from_static("x-amz-website-redirect-location"),
            content.website_redirect.clone(),
        ),
        (
            HeaderName::from_static(storage_class::HEADER),
            storage_class::shown(attributes.storage_class).map(str::to_owned),
        ),
        (header::ETAG, Some(format!("\"{}\"", attributes.etag))),
        (header::ACCEPT_RANGES, Some("bytes".to_owned())),
    ] {
        let Some(value) = value else { continue };
        // From bytes, since a file's name in `Content-Disposition` need not be ASCII.
        let value = HeaderValue::try_from(value.into_bytes())
            .map_err(|_| s3_error!(InvalidArgument, "{name} is not a header value."))?;
        headers.insert(name, value);
    }
    for (name, value) in &attributes.user {
        let name = HeaderName::try_from(format!("{METADATA_PREFIX}{name}"));
        let value = encoded_words::encode(value);
        let value = HeaderValue::try_from(&*value).map_err(S3Error::internal_error)?;
        headers.insert(name.map_err(S3Error::internal_error)?, value);
    }
    if let Some(parts) = checksums_of {
        checksum::insert_headers(&attributes.checksums, parts, &mut headers);
    }
    Ok(headers)
}

/// Converts a time, rounded down to seconds like HTTP dates.
pub(crate) fn timestamp(at: WallTime) -> Timestamp {
    Timestamp::from(SystemTime::UNIX_EPOCH + Duration::from_secs(at.0 / 1000))
}

/// Converts a time, to the millisecond. For dates that their users compare with what they have sent.
pub(crate) fn exact_timestamp(at: WallTime) -> Timestamp {
    Timestamp::from(SystemTime::UNIX_EPOCH + Duration::from_millis(at.0))
}

/// Converts a timestamp, to the millisecond. Times before 1970 become its beginning.
pub(crate) fn exact_wall_time(at: &Timestamp) -> WallTime {
    let mut text = Vec::new();
    at.format(TimestampFormat::EpochSeconds, &mut text)
        .expect("the time is a number");
    let seconds = std::str::from_utf8(&text).ok();
    let seconds = seconds.and_then(|seconds| seconds.parse().ok());
    let since = Duration::try_from_secs_f64(seconds.unwrap_or_default()).unwrap_or_default();
    // The text is a floating-point number, which may be a little too low.
    let since = since + Duration::from_micros(500);
    WallTime(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// `Sun, 06 Nov 1994 08:49:37 GMT`.
pub(crate) fn http_date(at: &Timestamp) -> String {
    format_date(at, TimestampFormat::HttpDate)
}

/// `1994-11-06T08:49:37.000Z`.
pub(crate) fn document_date(at: &Timestamp) -> String {
    format_date(at, TimestampFormat::DateTime)
}

fn format_date(at: &Timestamp, format: TimestampFormat) -> String {
    let mut text = Vec::new();
    at.format(format, &mut text)
        .expect("years have four digits");
    String::from_utf8(text).expect("dates are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};

    /// A GET returns the headers of the PUT: content headers without `aws-chunked`, and metadata in order.
    /// Method: convert the headers of a PUT, and back.
    #[test]
    fn attributes_come_back_as_headers() {
        let sent = [
            ("cache-control", "no-store"),
            ("content-encoding", "aws-chunked, gzip"),
            ("content-type", "text/plain"),
            ("expires", "whenever"),
            ("x-amz-meta-b", "2"),
            ("x-amz-meta-a", "ä"),
            ("x-amz-meta-b", "3,4"),
        ];
        let mut attributes = attributes(&Request::example("/", &sent)).expect("small");
        attributes.etag = "abc".into();
        attributes.checksums = vec![Checksum {
            algorithm: ChecksumAlgorithm::Crc32,
            kind: ChecksumKind::FullObject,
            value: vec![0, 0, 0, 1],
        }];
        assert_eq!(attributes.user[0].0, "a");
        let headers =
            response_headers(&attributes, ResponseOverrides::default(), Some(0)).expect("valid");
        for (name, value) in [
            ("cache-control", "no-store"),
            ("content-encoding", "gzip"),
            ("content-type", "text/plain"),
            ("expires", "whenever"),
            ("etag", "\"abc\""),
            ("x-amz-meta-a", "=?UTF-8?B?w6Q=?="),
            ("x-amz-meta-b", "2,3,4"),
            ("x-amz-checksum-crc32", "AAAAAQ=="),
            ("x-amz-checksum-type", "FULL_OBJECT"),
        ] {
            assert_eq!(headers[name], value);
        }
        let overrides = ResponseOverrides {
            media_type: Some("text/html".into()),
            disposition: Some("inline; filename=Öl.txt".into()),
            expires: Some(timestamp(WallTime(784_111_777_999))),
            ..Default::default()
        };
        let headers = response_headers(&attributes, overrides, None).expect("valid");
        assert_eq!(headers["content-type"], "text/html");
        assert_eq!(headers["content-disposition"], "inline; filename=Öl.txt");
        assert_eq!(headers["expires"], "Sun, 06 Nov 1994 08:49:37 GMT");
        assert!(!headers.contains_key("x-amz-checksum-crc32"));
        let overrides = ResponseOverrides {
            disposition: Some("a\r\nb: c".into()),
            ..Default::default()
        };
        assert!(response_headers(&attributes, overrides, None).is_err());
    }

    /// An encoding is stored as it was sent, except for `aws-chunked`.
    /// Method: a table of headers that clients send.
    #[test]
    fn encodings_stay_as_sent() {
        for (sent, stored) in [
            ("gzip", Some("gzip")),
            ("deflate, gzip", Some("deflate, gzip")),
            ("deflate, gzip,aws-chunked", Some("deflate, gzip")),
            ("aws-chunked,gzip", Some("gzip")),
            ("AWS-CHUNKED, gzip", Some("gzip")),
            ("aws-chunked", None),
            ("aws-chunked, aws-chunked", None),
            ("", None),
        ] {
            assert_eq!(stored_encoding(sent).as_deref(), stored, "{sent}");
        }
    }

    /// More metadata than on S3 is refused.
    /// Method: user metadata and content headers at their limits, and one byte above.
    #[test]
    fn metadata_is_bounded() {
        let user = |length| Request::example("/", &[("x-amz-meta-n", &"x".repeat(length))]);
        let content =
            |length| Request::example("/", &[("content-disposition", &"x".repeat(length))]);
        assert!(attributes(&user(MAX_USER_METADATA_BYTES - 1)).is_ok());
        assert!(attributes(&user(MAX_USER_METADATA_BYTES)).is_err());
        assert!(attributes(&content(MAX_CONTENT_HEADERS_BYTES)).is_ok());
        assert!(attributes(&content(MAX_CONTENT_HEADERS_BYTES + 1)).is_err());
    }
}
