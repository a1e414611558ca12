//! What an error response says beside its code and its message.

use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::{S3Error, S3ErrorCode};
use std::borrow::Cow;
use types::reason::Reason;

/// The most bytes in one element of an error. It holds the longest key with its bucket, and a message about them.
const MAX_QUOTED_BYTES: usize = 2 << 10;

/// Travels as the source of an [`S3Error`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum ErrorDetail {
    /// The header, query parameter or element that is wrong. The document repeats its value.
    #[error("the argument {0}")]
    Argument(&'static str),
    /// An element of the document, and its text.
    #[error("{0} is {1}")]
    Element(&'static str, String),
}

impl ErrorDetail {
    /// Adds it to an error.
    pub(crate) fn on(self, mut error: S3Error) -> S3Error {
        error.set_source(Box::new(self));
        error
    }

    pub(crate) fn of(error: &S3Error) -> Option<&Self> {
        error.source()?.downcast_ref()
    }
}

/// The error for a header, a query parameter or an element with this name. The response contains its value.
pub(crate) fn invalid_argument(
    name: &'static str,
    message: impl Into<Cow<'static, str>>,
) -> S3Error {
    let error = S3Error::with_message(S3ErrorCode::InvalidArgument, message);
    ErrorDetail::Argument(name).on(error)
}

/// An error whose response has the code of a reason.
pub(crate) fn with_reason(error: S3Error, reason: Reason) -> S3Error {
    with_header(
        error,
        HeaderName::from_static(Reason::HEADER),
        reason_value(reason),
    )
}

pub(crate) fn has_reason(error: &S3Error, reason: Reason) -> bool {
    let code = error.headers().and_then(|all| all.get(Reason::HEADER));
    code.is_some_and(|code| *code == reason.code())
}

pub(crate) fn reason_value(reason: Reason) -> HeaderValue {
    HeaderValue::try_from(reason.code()).expect("letters")
}

/// An error whose response has a header.
pub(crate) fn with_header(mut error: S3Error, name: HeaderName, value: HeaderValue) -> S3Error {
    error.set_headers(HeaderMap::from_iter([(name, value)]));
    error
}

/// Cuts a text of an error short, because it may quote megabytes of a request.
pub(crate) fn bounded(text: &str) -> Cow<'_, str> {
    if text.len() <= MAX_QUOTED_BYTES {
        return text.into();
    }
    format!("{}...", &text[..text.floor_char_boundary(MAX_QUOTED_BYTES)]).into()
}
