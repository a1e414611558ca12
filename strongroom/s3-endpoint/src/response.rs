//! What an endpoint answers.
//!
//! Any store may be at the other end, and its words reach terminals and logs. So the errors made here have only printable
//! characters, and a limited length.

use super::balancer::S3Response;
use anyhow::{Result, anyhow};
use bytes::Bytes;
use reqwest::StatusCode;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::time::Duration;
use types::reason::Reason;

/// Without a limit, no more memory than this is reserved on a store's word.
const MAX_RESERVED_BYTES: usize = 64 << 20;
/// So much of a refusal is read.
const MAX_REFUSAL_BYTES: usize = 64 << 10;
/// So much of a store's text is shown.
const MAX_SHOWN_CHARS: usize = 2000;
/// With these codes, a store refuses every request that has the same credentials.
const INVALID_CREDENTIALS: [&str; 5] = [
    "ExpiredToken",
    "InvalidAccessKeyId",
    "InvalidToken",
    "InvalidTokenId",
    "TokenRefreshRequired",
];

/// What an endpoint has answered.
pub struct S3Answer {
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// An answer that is no success, with its message.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct S3Refusal {
    pub status: StatusCode,
    /// The wait after which the request may be sent again.
    pub retry_after: Option<Duration>,
    /// S3's name of the error. Empty if the answer has none.
    pub code: String,
    pub headers: HeaderMap,
    /// The credentials were refused and have been renewed, so the same request may succeed now.
    pub(super) has_new_credentials: bool,
    message: String,
}

impl S3Answer {
    /// A body of more than `limit` bytes is cut off somewhere after the limit.
    pub async fn read(mut response: S3Response, limit: Option<usize>) -> Result<Self> {
        let headers = response.headers().clone();
        let most = limit.unwrap_or(MAX_RESERVED_BYTES);
        let announced = usize::try_from(response.content_length().unwrap_or(0));
        let mut body = Vec::with_capacity(announced.map_or(most, |bytes| bytes.min(most)));
        while limit.is_none_or(|limit| body.len() <= limit)
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }
        let body = body.into();
        Ok(Self { headers, body })
    }
}

impl S3Refusal {
    pub(super) async fn read(response: S3Response) -> Result<Self> {
        let status = response.status();
        let answer = S3Answer::read(response, Some(MAX_REFUSAL_BYTES)).await?;
        Ok(Self::new(status, answer))
    }

    pub fn new(status: StatusCode, S3Answer { headers, body }: S3Answer) -> Self {
        let body = String::from_utf8_lossy(&body);
        let text = |name| element(&body, name).filter(|text| !text.is_empty());
        let message = text("Message").or_else(|| text("Code"));
        let message = message.unwrap_or_else(|| format!("the gateway answered {status}"));
        let seconds = headers
            .get(RETRY_AFTER)
            .and_then(|it| it.to_str().ok()?.parse().ok());
        Self {
            status,
            retry_after: seconds.map(Duration::from_secs),
            code: shown(&text("Code").unwrap_or_default()),
            headers,
            has_new_credentials: false,
            message: shown(&message),
        }
    }

    /// Whether a gateway has refused for this reason.
    pub fn has_reason(&self, reason: Reason) -> bool {
        let code = self.headers.get(Reason::HEADER);
        reason.is_in_response(code.map(|code| code.as_bytes()))
    }

    /// Whether the same request may succeed a little later.
    pub fn is_transient(&self) -> bool {
        self.has_new_credentials || matches!(self.status.as_u16(), 408 | 429 | 500 | 502..=504)
    }

    /// Whether the store would refuse any other request with these credentials, too.
    pub fn has_invalid_credentials(&self) -> bool {
        INVALID_CREDENTIALS.contains(&self.code.as_str())
    }

    /// Whether newer credentials might help. The answer to a HEAD has no code.
    pub(super) fn may_concern_credentials(&self) -> bool {
        let is_unexplained = self.code.is_empty() && matches!(self.status.as_u16(), 400 | 403);
        self.has_invalid_credentials() || self.code == "SignatureDoesNotMatch" || is_unexplained
    }
}

/// Reads an XML document. The parser's errors quote the document.
pub fn parse_document<T: DeserializeOwned>(document: &[u8]) -> Result<T> {
    quick_xml::de::from_reader(document).map_err(|error| {
        let error = shown(&format!("{:#}", anyhow!(error)));
        anyhow!("the answer is not the expected document: {error}")
    })
}

/// The text of the first element of a name in a document.
pub fn element(document: &str, name: &str) -> Option<String> {
    let (_, rest) = document.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    Some(quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), Cow::into_owned))
}

/// A store's text, in which nothing steers a terminal, begins a line or changes the direction of writing.
fn shown(text: &str) -> String {
    let mut chars = text.chars();
    let start = String::from_iter(chars.by_ref().take(MAX_SHOWN_CHARS));
    let mut shown = host::terminal::printable(&start);
    shown.extend(chars.next().map(|_| '…'));
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The message of a refusal is shown as one short line of text.
    /// Method: a table of messages as stores write them, and as they should not.
    #[test]
    fn refusals_are_text() {
        let (long, cut) = ("x".repeat(9000), "x".repeat(MAX_SHOWN_CHARS) + "…");
        for (sent, expected) in [
            ("a &lt;b&gt; &amp;lt;", "a <b> &lt;"),
            ("&#34;März&#39;s\\&#34;", "\"März's\\\""),
            ("R & D", "R & D"),
            ("\x1b[2Jone\ntwo", r"\u{1b}[2Jone\ntwo"),
            ("&#27;[2J\u{9b}\u{202e}", r"\u{1b}[2J\u{9b}\u{202e}"),
            ("", "Denied"),
            (&long, &cut),
        ] {
            let body = format!("<Error><Code>Denied</Code><Message>{sent}</Message></Error>");
            let (headers, body) = (HeaderMap::new(), body.into());
            let refusal = S3Refusal::new(StatusCode::FORBIDDEN, S3Answer { headers, body });
            assert_eq!(refusal.to_string(), expected);
        }
    }
}
