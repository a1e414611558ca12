//! Traces that go from the caller to the server, in the header of [W3C's Trace Context](https://www.w3.org/TR/trace-context/).
//!
//! Spans are made only where somebody collects them ([`propagate`]). They have no names of objects or buckets.

use http::{HeaderMap, HeaderValue, Method};
use std::fmt;
use std::sync::OnceLock;
use tracing::Span;
use tracing::field::Empty;

const HEADER: &str = "traceparent";

/// How a span becomes a header, and the reverse.
#[derive(Clone, Copy)]
pub struct Propagation {
    /// The header for a request that is made in a span.
    pub header: fn(&Span) -> Option<String>,
    /// Makes a span a part of the trace that a header names.
    pub join: fn(&Span, &str),
    /// Gives a span another name.
    pub rename: fn(&Span, String),
}

static PROPAGATION: OnceLock<Propagation> = OnceLock::new();

/// Makes spans and sends headers from now on.
pub fn propagate(how: Propagation) {
    // There is one collector for the life of a process.
    let _already_set = PROPAGATION.set(how);
}

/// The span in which a request of a client is answered. It belongs to the client's trace, if that sent one.
pub fn request_span(method: &Method, headers: &HeaderMap) -> Span {
    server_span(method, "", headers.get(HEADER))
}

/// The span in which a server answers another one. There is none outside a trace: servers call each other all the time.
pub(crate) fn call_span(method: &Method, path: &str, headers: &HeaderMap) -> Span {
    match headers.get(HEADER) {
        Some(from) => server_span(method, path, Some(from)),
        None => Span::none(),
    }
}

fn server_span(method: &Method, path: &str, from: Option<&HeaderValue>) -> Span {
    let Some(propagation) = PROPAGATION.get() else {
        return Span::none();
    };
    let span = tracing::info_span!(
        "serve",
        otel.name = %RouteName(method, path),
        otel.kind = "server",
        status = Empty
    );
    if let Some(from) = from.and_then(|value| value.to_str().ok()) {
        (propagation.join)(&span, from);
    }
    span
}

/// Notes in the span of a request what was asked, and the status of the answer.
pub fn name_request_span(span: &Span, operation: &str, status: u16) {
    if let Some(propagation) = PROPAGATION.get() {
        span.record("status", status);
        (propagation.rename)(span, operation.to_owned());
    }
}

/// The span of a call within a trace.
pub(crate) fn client_span(method: &Method, path: &str, server: &impl fmt::Display) -> Span {
    if PROPAGATION.get().is_none() || Span::current().is_none() {
        return Span::none();
    }
    let name = RouteName(method, path);
    tracing::info_span!("call", otel.name = %name, otel.kind = "client", %server)
}

/// Method and path without ids, such as `PUT /shards`.
struct RouteName<'a>(&'a Method, &'a str);

impl fmt::Display for RouteName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(method, path) = self;
        write!(f, "{method} ")?;
        let parts = path.split(['/', '?']).skip(1);
        let is_id = |part: &&str| part.starts_with(|first: char| first.is_ascii_digit());
        for part in parts.take_while(|part| !part.is_empty() && !is_id(part)) {
            write!(f, "/{part}")?;
        }
        Ok(())
    }
}

/// The header for a request that is made in this span.
pub(crate) fn header(span: &Span) -> Option<(&'static str, String)> {
    let propagation = PROPAGATION.get().filter(|_| !span.is_none())?;
    Some((HEADER, (propagation.header)(span)?))
}
