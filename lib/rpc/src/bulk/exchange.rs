//! One request and its answer, on one connection of a caller.
//!
//! A connection has no task of its own, and no HTTP library with a buffer of its own: the call that uses it writes to TLS
//! and reads from it. That saves two wake-ups for each exchange, and a copy of each byte of the answer.
//!
//! The unbuffered interface of rustls 0.23 would save the receiver one more copy, but add one for the sender.

use super::answer::{Head, TakePiece};
use crate::connection::addresses::TransportStream;
use crate::connection::dial::{Stream, error_with_causes};
use crate::connection::large_io::allow_large_writes;
use crate::connection::socket::Segments;
use crate::trace;
use bytes::Bytes;
use futures::FutureExt;
use hyper::{Method, StatusCode};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::task::Poll;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tracing::Span;

/// The longest body that says why a call was refused.
const MAX_REFUSAL_BYTES: usize = 64 << 10;
/// For heads and short answers on the local socket. Longer reads bypass it.
const LOCAL_BUFFER_BYTES: usize = 32 << 10;

#[derive(Clone, Debug)]
pub struct BulkRequest {
    /// The HTTP method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// The name of a header that only has to be there. A server that does not know it ignores it.
    pub flag: Option<&'static str>,
    /// The body, in pieces that are sent without being joined.
    pub body: Vec<Bytes>,
}

impl BulkRequest {
    /// A request without a body.
    pub fn get(target: String) -> Self {
        Self {
            method: Method::GET,
            target,
            flag: None,
            body: Vec::new(),
        }
    }

    /// `None` if the target cannot stand in a head.
    fn head(&self, host: &str) -> Option<String> {
        let Self { method, target, .. } = self;
        let length: usize = self.body.iter().map(Bytes::len).sum();
        let trace = trace::header(&Span::current());
        let trace = trace.map_or_else(String::new, |(name, value)| format!("{name}: {value}\r\n"));
        let flag = self
            .flag
            .map_or_else(String::new, |name| format!("{name}: 1\r\n"));
        target.bytes().all(|it| it.is_ascii_graphic()).then(|| {
            format!("{method} {target} HTTP/1.1\r\nhost: {host}\r\ncontent-length: {length}\r\n{trace}{flag}\r\n")
        })
    }
}

/// What becomes of the body of an answer.
pub(super) enum Sink<'a> {
    /// It is returned, and may have this many bytes.
    Whole(usize),
    /// If the status is 200, its pieces are passed to a function, which can refuse them. Another body is returned.
    Pieces(TakePiece<'a>),
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    pub(super) allowed_connections: Option<usize>,
    /// The connection is of no further use.
    pub(super) is_last: bool,
}

/// How an attempt on one connection failed.
pub(super) enum AttemptError {
    /// The connection broke before the answer began.
    Unanswered(String),
    /// The connection broke later.
    Broken(String),
}

trait BufferedStream: AsyncBufRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncBufRead + AsyncWrite + Send + Unpin> BufferedStream for T {}

/// Dropping it closes it at once.
pub(super) struct Connection {
    stream: Box<dyn BufferedStream>,
    pub(super) segments: Segments,
}

impl Connection {
    pub(super) fn over(mut stream: Stream, segments: Segments) -> Self {
        allow_large_writes(stream.get_mut().1);
        Self {
            stream: Box::new(stream),
            segments,
        }
    }

    pub(super) fn local(socket: Box<dyn TransportStream>, segments: Segments) -> Self {
        Self {
            stream: Box::new(BufReader::with_capacity(LOCAL_BUFFER_BYTES, socket)),
            segments,
        }
    }

    /// Whether the server has left it open, and has sent nothing, while it was idle.
    pub(super) fn is_open(&mut self) -> bool {
        self.stream.fill_buf().now_or_never().is_none()
    }

    pub(super) async fn exchange(
        &mut self,
        host: &str,
        request: &BulkRequest,
        sink: &mut Sink<'_>,
    ) -> Result<Answer, AttemptError> {
        let head = request.head(host);
        let head = head.ok_or_else(|| AttemptError::Broken("the target is no path".to_owned()))?;
        let sent = self.send(&head, &request.body).await;
        // A server that refuses a request may close before it has read the body. Its answer still counts.
        let head = Head::read(&mut self.stream).await.map_err(|error| {
            AttemptError::Unanswered(error_with_causes(sent.as_ref().err().unwrap_or(&error)))
        })?;
        let from = &mut self.stream;
        let body = match sink {
            Sink::Whole(longest) => head.read_body(from, *longest).await,
            Sink::Pieces(_) if head.status != StatusCode::OK => {
                head.read_body(from, MAX_REFUSAL_BYTES).await
            }
            Sink::Pieces(take) => head.pass_body(from, *take).await.map(|()| Bytes::new()),
        };
        Ok(Answer {
            status: head.status,
            body: body.map_err(|error| AttemptError::Broken(error_with_causes(&error)))?,
            allowed_connections: head.allowed_connections,
            is_last: head.is_last || sent.is_err(),
        })
    }

    /// Lets other work run between large writes: one task sends all shards of a chunk.
    async fn send(&mut self, head: &str, body: &[Bytes]) -> io::Result<()> {
        let pieces = std::iter::once(head.as_bytes()).chain(body.iter().map(|it| &**it));
        let mut slices: Vec<_> = pieces.map(IoSlice::new).collect();
        let mut left = &mut slices[..];
        loop {
            match self.stream.write_vectored(left).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut left, written),
            }
            if left.is_empty() {
                return self.stream.flush().await;
            }
            let_others_run().await;
        }
    }
}

/// Unlike `yield_now`, it does not wait until the thread has looked for ready sockets.
async fn let_others_run() {
    let mut has_paused = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_paused, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
