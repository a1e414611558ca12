//! The head of an S3 request, and its typed headers and parameters.
//!
//! An empty header counts as missing. A header or parameter with one value is refused if it is repeated.

use super::supported_headers::{EMPTY_BODY_CHECKSUMS, IGNORED_PARAMETERS, SIGNATURE_PARAMETERS};
use super::virtual_host::{Domains, Target};
use crate::error_details::invalid_argument;
use crate::http::client_source::{ClientConnection, is_encrypted};
use crate::query::Query;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::dto::{ETagCondition, Timestamp, TimestampFormat};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::str::FromStr;
use types::{BucketName, ObjectKey};

/// The head of a request.
pub(crate) struct Request {
    /// What its response has as `x-amz-request-id`.
    pub(crate) id: String,
    pub(crate) parts: Parts,
    pub(crate) query: Query,
    pub(crate) target: Target,
    pub(crate) connection: Option<ClientConnection>,
    /// Whether the client's side of the connection is encrypted: by TLS here, or by a proxy that the configuration names.
    pub(crate) is_encrypted: bool,
}

impl Request {
    pub(crate) fn new(id: String, parts: Parts, domains: &Domains, behind_tls_proxy: bool) -> Self {
        let connection = parts.extensions.get::<ClientConnection>().copied();
        Self {
            id,
            query: Query::parse(parts.uri.query()),
            target: Target::of(domains, &parts),
            is_encrypted: is_encrypted(&parts, behind_tls_proxy),
            connection,
            parts,
        }
    }

    /// Turns the `x-amz-*` parameters back into the headers that they were before their URL was presigned. Call it after
    /// the signature was verified.
    pub(crate) fn restore_headers(&mut self) -> S3Result<()> {
        for (name, value) in self.query.pairs() {
            let name = name.to_ascii_lowercase();
            let pair = (name.as_str(), value.as_str());
            if !name.starts_with("x-amz-")
                || SIGNATURE_PARAMETERS.contains(&pair.0)
                || IGNORED_PARAMETERS.contains(&pair.0)
                || EMPTY_BODY_CHECKSUMS.contains(&pair)
            {
                continue;
            }
            let header = HeaderName::try_from(&name)
                .ok()
                .zip(HeaderValue::try_from(value.as_bytes()).ok());
            let (header, value) = header.ok_or_else(|| {
                s3_error!(
                    InvalidArgument,
                    "The query parameter {name} has characters that a header cannot have."
                )
            })?;
            if self
                .parts
                .headers
                .insert(header, value.clone())
                .is_some_and(|sent| sent != value)
            {
                return Err(s3_error!(
                    InvalidArgument,
                    "The request has two different values of {name}."
                ));
            }
        }
        Ok(())
    }

    /// The PUT that an entry of this batch stands for.
    pub(crate) fn of_entry(&self, key: String, headers: HeaderMap) -> Self {
        let (mut parts, ()) = http::Request::new(()).into_parts();
        (parts.method, parts.headers) = (http::Method::PUT, headers);
        Self {
            id: self.id.clone(),
            parts,
            query: Query::parse(None),
            target: Target {
                bucket: self.target.bucket.clone(),
                key: Some(key),
                is_in_host: self.target.is_in_host,
            },
            connection: self.connection,
            is_encrypted: self.is_encrypted,
        }
    }

    pub(crate) fn headers(&self) -> &HeaderMap {
        &self.parts.headers
    }

    /// The bucket in the URL.
    pub(crate) fn bucket(&self) -> S3Result<BucketName> {
        bucket_name(self.target.bucket.clone().unwrap_or_default())
    }

    /// The object in the URL.
    pub(crate) fn key(&self) -> S3Result<ObjectKey> {
        object_key(self.target.key.clone().unwrap_or_default())
    }

    /// The URL of a path on this gateway, as the client would write it.
    pub(crate) fn url(&self, path: &str) -> String {
        let scheme = if self.is_encrypted { "https" } else { "http" };
        match self.header("host") {
            Ok(Some(host)) => format!("{scheme}://{host}{path}"),
            _ => path.to_owned(),
        }
    }

    pub(crate) fn header(&self, name: &'static str) -> S3Result<Option<&str>> {
        let value = single_header(self.headers(), name)?.filter(|value| !value.is_empty());
        value
            .map(|value| value.to_str().map_err(|_| malformed(name)))
            .transpose()
    }

    pub(crate) fn parsed_header<T: FromStr>(&self, name: &'static str) -> S3Result<Option<T>> {
        parse(name, self.header(name)?)
    }

    /// The items of all headers with this name, which are separated by commas.
    pub(crate) fn header_list(&self, name: &'static str) -> S3Result<Vec<&str>> {
        let mut items = Vec::new();
        for value in self.headers().get_all(name) {
            items.extend(
                value
                    .to_str()
                    .map_err(|_| malformed(name))?
                    .split(',')
                    .map(str::trim),
            );
        }
        Ok(items)
    }

    /// A header that is `true` or `false`.
    pub(crate) fn flag(&self, name: &'static str) -> S3Result<bool> {
        let text = self.header(name)?.map(str::to_ascii_lowercase);
        Ok(parse(name, text.as_deref())?.unwrap_or(false))
    }

    pub(crate) fn date(
        &self,
        name: &'static str,
        format: TimestampFormat,
    ) -> S3Result<Option<Timestamp>> {
        let parse = |text| Timestamp::parse(format, text).map_err(|_| malformed(name));
        self.header(name)?.map(parse).transpose()
    }

    pub(crate) fn etags(&self, name: &'static str) -> S3Result<Option<ETagCondition>> {
        self.parsed_header(name)
    }

    pub(crate) fn parameter(&self, name: &'static str) -> S3Result<Option<&str>> {
        let mut values = self.query.all(name);
        match (values.next(), values.next()) {
            (first, None) => Ok(first),
            _ => Err(s3_error!(InvalidRequest, "duplicate query: {name}")),
        }
    }

    pub(crate) fn parsed_parameter<T: FromStr>(&self, name: &'static str) -> S3Result<Option<T>> {
        parse(name, self.parameter(name)?)
    }

    /// A parameter, unless it is empty.
    pub(crate) fn text(&self, name: &'static str) -> S3Result<Option<String>> {
        Ok(self
            .parameter(name)?
            .filter(|text| !text.is_empty())
            .map(str::to_owned))
    }

    /// A request with these headers, for tests.
    #[cfg(test)]
    pub(crate) fn example(uri: &str, headers: &[(&str, &str)]) -> Self {
        let mut request = http::Request::get(uri);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let (parts, ()) = request.body(()).expect("a request").into_parts();
        Self::new(String::new(), parts, &Domains::default(), false)
    }
}

/// The value of a header that may be sent once.
pub(crate) fn single_header<'h>(
    headers: &'h HeaderMap,
    name: &str,
) -> S3Result<Option<&'h HeaderValue>> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (first, None) => Ok(first),
        _ => Err(s3_error!(InvalidRequest, "duplicate header: {name}")),
    }
}

/// All values of a header, joined by commas.
pub(crate) fn joined_header(headers: &HeaderMap, name: &str) -> Option<String> {
    let values = headers
        .get_all(name)
        .iter()
        .map(|value| String::from_utf8_lossy(value.as_bytes()));
    Some(values.collect::<Vec<_>>().join(",")).filter(|joined| !joined.is_empty())
}

pub(crate) fn bucket_name(name: String) -> S3Result<BucketName> {
    BucketName::try_from(name).map_err(|_| S3ErrorCode::InvalidBucketName.into())
}

pub(crate) fn object_key(key: String) -> S3Result<ObjectKey> {
    ObjectKey::try_from(key).map_err(|_| S3ErrorCode::KeyTooLongError.into())
}

/// The error for a header or parameter that cannot be read, with the message of S3.
pub(crate) fn malformed(name: &'static str) -> S3Error {
    let message = match name {
        "partNumber" => "Part number must be an integer between 1 and 10000, inclusive".to_owned(),
        "max-buckets" => "Argument max-buckets must be an integer between 1 and 10000.".to_owned(),
        "max-keys" | "max-parts" | "max-uploads" | "part-number-marker" => {
            format!("Provided {name} not an integer or within integer range")
        }
        "x-amz-copy-source" => {
            "Copy Source must mention the source bucket and key: sourcebucket/sourcekey".to_owned()
        }
        "x-amz-object-lock-retain-until-date" => {
            "The retain until date must be provided in ISO 8601 format".to_owned()
        }
        _ => format!("The value of {name} is malformed."),
    };
    invalid_argument(name, message)
}

fn parse<T: FromStr>(name: &'static str, text: Option<&str>) -> S3Result<Option<T>> {
    text.map(|text| text.parse().map_err(|_| malformed(name)))
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A header that was moved into a presigned URL is a header again, unless it belongs to the signature or describes
    /// an empty body.
    /// Method: a table of queries, names encoded and in any case, beside a header `x-amz-acl: private`.
    #[test]
    fn moved_headers_come_back() {
        for (query, expected) in [
            ("list-type=2&prefix=x-amz-acl", Ok(None)),
            (
                "X-Amz-Signature=1&X-Amz-Expires=5&X-Amz-Security-Token=x",
                Ok(None),
            ),
            (
                "x-amz-sdk-checksum-algorithm=CRC32&x-amz-checksum-crc32=AAAAAA%3D%3D",
                Ok(None),
            ),
            (
                "x-amz-checksum-crc32=AAAAAQ%3D%3D",
                Ok(Some(("x-amz-checksum-crc32", "AAAAAQ=="))),
            ),
            (
                "X%2DAmz%2dTagging=a%3Db",
                Ok(Some(("x-amz-tagging", "a=b"))),
            ),
            ("x-amz-acl=private", Ok(None)),
            ("X-Amz-Acl=public-read", Err("InvalidArgument")),
            ("x-amz-meta-a=1&X-Amz-Meta-A=2", Err("InvalidArgument")),
            ("x-amz-meta-a=%0d%0a", Err("InvalidArgument")),
            ("x-amz-%01=x", Err("InvalidArgument")),
        ] {
            let mut request = Request::example(&format!("/b?{query}"), &[("x-amz-acl", "private")]);
            let restored = request.restore_headers();
            let mut added = request
                .headers()
                .iter()
                .filter(|(name, _)| *name != "x-amz-acl");
            let added = added
                .next()
                .map(|(name, value)| (name.as_str(), value.to_str().unwrap()));
            let found = restored.as_ref().map(|()| added);
            assert_eq!(
                found.map_err(|error| error.code().as_str()),
                expected,
                "{query}"
            );
        }
    }
}
