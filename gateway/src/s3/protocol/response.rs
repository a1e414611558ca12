//! Responses of operations.

use super::document::{XmlWriter, serialize, serialize_with};
use super::headers::http_date;
use super::version_headers::insert_version;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{CONTENT_TYPE, IntoHeaderName};
use http::{HeaderMap, HeaderValue, StatusCode};
use messages::metadata::ObjectVersion;
use s3s::dto::Timestamp;
use s3s::xml::{SerResult, Serialize};
use s3s::{Body, S3Result};
use std::sync::LazyLock;

/// The head of a response, and its body.
pub(crate) type Response = http::Response<Body>;

pub(crate) const XML: &str = "application/xml";

/// Names this process in responses. Operators can find the gateway that has answered a request by it.
pub(crate) static HOST_ID: LazyLock<String> = LazyLock::new(|| {
    let mut id = [0; 24];
    getrandom::fill(&mut id).expect("the system has randomness");
    STANDARD.encode(id)
});

/// Adds to the head of a response.
pub(crate) trait WithHeaders: Sized {
    fn with_headers(self, headers: HeaderMap) -> Self;

    /// Names the version of an object. `None`: its bucket is unversioned.
    fn with_version(self, version: Option<ObjectVersion>) -> Self;

    /// Adds a header, if there is a value and a header can have it.
    fn with(self, name: impl IntoHeaderName, value: Option<impl ToString>) -> Self;

    fn with_date(self, name: impl IntoHeaderName, date: Option<&Timestamp>) -> Self;
}

impl WithHeaders for Response {
    fn with_headers(mut self, headers: HeaderMap) -> Self {
        self.headers_mut().extend(headers);
        self
    }

    fn with_version(mut self, version: Option<ObjectVersion>) -> Self {
        insert_version(self.headers_mut(), version);
        self
    }

    fn with(mut self, name: impl IntoHeaderName, value: Option<impl ToString>) -> Self {
        if let Some(Ok(value)) =
            value.map(|value| HeaderValue::try_from(value.to_string().into_bytes()))
        {
            self.headers_mut().insert(name, value);
        }
        self
    }

    fn with_date(self, name: impl IntoHeaderName, date: Option<&Timestamp>) -> Self {
        self.with(name, date.map(http_date))
    }
}

/// A response without a body.
pub(crate) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

pub(crate) fn ok() -> Response {
    empty(StatusCode::OK)
}

pub(crate) fn no_content() -> Response {
    empty(StatusCode::NO_CONTENT)
}

/// A response with a body of this media type.
pub(crate) fn typed(kind: &'static str, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// A response with `output` as its document.
pub(crate) fn xml(output: &impl Serialize) -> S3Result<Response> {
    Ok(typed(XML, serialize(output)?))
}

/// Like [`xml`], for a document that has no type. `write` writes its root.
pub(crate) fn xml_with(write: impl FnOnce(&mut XmlWriter<'_>) -> SerResult) -> S3Result<Response> {
    Ok(typed(XML, serialize_with(write)?))
}

pub(crate) fn json(value: &serde_json::Value) -> Response {
    typed("application/json", value.to_string())
}
