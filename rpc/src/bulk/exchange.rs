//! One request and its answer, on one connection of a caller.
//!
//! A connection has no task of its own: the call that uses it drives it. That saves two wake-ups for each exchange, and the
//! bytes of an answer stay in the cache of the core that has decrypted them.

use super::body::{self, ReadBodyError};
use super::{ALLOWED_CONNECTIONS, READ_BYTES, WRITE_BYTES};
use crate::connection::dial::{Stream, error_with_causes};
use crate::connection::socket::Segments;
use crate::trace;
use bytes::Bytes;
use futures::FutureExt;
use http_body::{Body, Frame, SizeHint};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HOST;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use tracing::Span;

/// The longest body that says why a call was refused.
const MAX_REFUSAL_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub struct BulkRequest {
    /// The HTTP method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// The body, in pieces that are sent without being joined.
    pub body: Vec<Bytes>,
}

impl BulkRequest {
    /// A request without a body.
    pub fn get(target: String) -> Self {
        Self {
            method: Method::GET,
            target,
            body: Vec::new(),
        }
    }
}

/// What becomes of the body of an answer.
pub(super) enum Sink<'a> {
    /// It is returned, and may have this many bytes.
    Whole(usize),
    /// If the status is 200, its pieces are passed to a function, which can refuse them. Another body is returned.
    Pieces(&'a mut (dyn FnMut(Bytes) -> Result<(), String> + Send)),
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    pub(super) allowed_connections: Option<usize>,
}

/// How an attempt on one connection failed.
pub(super) enum AttemptError {
    /// Nothing was sent.
    Unsent(String),
    /// The connection broke before the answer began.
    Unanswered(String),
    /// The connection broke later.
    Broken(String),
}

/// Dropping it closes it at once.
pub(super) struct Connection {
    sender: SendRequest<PiecesBody>,
    socket: Socket,
    pub(super) segments: Segments,
}

/// What reads and writes for a connection. `None` after it has ended.
struct Socket(Option<Box<http1::Connection<TokioIo<Stream>, PiecesBody>>>);

impl Connection {
    pub(super) async fn over(mut stream: Stream, segments: Segments) -> io::Result<Self> {
        stream.get_mut().1.set_buffer_limit(Some(WRITE_BYTES));
        let handshake = http1::Builder::new()
            .max_buf_size(READ_BYTES)
            .handshake(TokioIo::new(stream));
        let (sender, socket) = handshake.await.map_err(io::Error::other)?;
        let socket = Socket(Some(Box::new(socket)));
        Ok(Self {
            sender,
            socket,
            segments,
        })
    }

    /// Whether the server has left it open while it was idle.
    pub(super) fn is_open(&mut self) -> bool {
        self.socket.drive(&mut Context::from_waker(Waker::noop()));
        !self.sender.is_closed()
    }

    pub(super) async fn exchange(
        &mut self,
        host: &str,
        request: &BulkRequest,
        sink: &mut Sink<'_>,
    ) -> Result<Answer, AttemptError> {
        let mut exchange = pin!(exchange(&mut self.sender, host, request, sink));
        poll_fn(|cx| {
            if let Poll::Ready(answer) = exchange.as_mut().poll(cx) {
                return Poll::Ready(answer);
            }
            self.socket.drive(cx);
            exchange.as_mut().poll(cx)
        })
        .await
    }
}

impl Socket {
    fn drive(&mut self, cx: &mut Context<'_>) {
        if let Some(Poll::Ready(ended)) = self.0.as_mut().map(|socket| socket.poll_unpin(cx)) {
            self.0 = None;
            if let Err(error) = ended {
                let error = error_with_causes(&error);
                tracing::debug!(error, "a connection for bulk ended");
            }
        }
    }
}

async fn exchange(
    sender: &mut SendRequest<PiecesBody>,
    host: &str,
    request: &BulkRequest,
    sink: &mut Sink<'_>,
) -> Result<Answer, AttemptError> {
    let mut head = Request::builder()
        .method(&request.method)
        .uri(&request.target)
        .header(HOST, host);
    if let Some((name, value)) = trace::header(&Span::current()) {
        head = head.header(name, value);
    }
    let request = head.body(PiecesBody::new(&request.body));
    let request = request.map_err(|error| AttemptError::Broken(error.to_string()))?;
    let ready = sender.ready().await;
    ready.map_err(|error| AttemptError::Unsent(error_with_causes(&error)))?;
    let response = sender.send_request(request).await;
    let response = response.map_err(|error| match error.is_canceled() {
        true => AttemptError::Unsent(error_with_causes(&error)),
        false => AttemptError::Unanswered(error_with_causes(&error)),
    })?;
    let status = response.status();
    let allowed = response.headers().get(ALLOWED_CONNECTIONS);
    let allowed_connections = allowed.and_then(|value| value.to_str().ok()?.parse().ok());
    let broken = |error: ReadBodyError| AttemptError::Broken(error_with_causes(&error));
    let mut body = response.into_body();
    let body = match sink {
        Sink::Whole(longest) => body::read_body(body, *longest).await,
        Sink::Pieces(_) if status != StatusCode::OK => {
            body::read_body(body, MAX_REFUSAL_BYTES).await
        }
        Sink::Pieces(take) => {
            while let Some(piece) = body::next_piece(&mut body, None).await.map_err(broken)? {
                take(piece).map_err(AttemptError::Broken)?;
            }
            Ok(Bytes::new())
        }
    };
    Ok(Answer {
        status,
        body: body.map_err(broken)?,
        allowed_connections,
    })
}

/// A body of pieces in memory. It lets other work run between large pieces: one task sends all shards of a chunk.
struct PiecesBody {
    pieces: VecDeque<Bytes>,
    pauses: bool,
}

impl PiecesBody {
    fn new(pieces: &[Bytes]) -> Self {
        Self {
            pieces: pieces.iter().cloned().collect(),
            pauses: false,
        }
    }
}

impl Body for PiecesBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if std::mem::take(&mut self.pauses) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let mut piece = self.pieces.pop_front();
        if let Some(long) = piece
            .as_mut()
            .filter(|piece| piece.len() > WRITE_BYTES * 3 / 2)
        {
            self.pieces.push_front(long.split_off(WRITE_BYTES));
            self.pauses = true;
        }
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        let bytes: usize = self.pieces.iter().map(Bytes::len).sum();
        SizeHint::with_exact(bytes as u64)
    }
}
