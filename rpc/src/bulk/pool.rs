//! The caller's end: connections to one server, each used by one call at a time, and then again.
//!
//! ```text
//! call --> idle connection, or a new one --> request --> answer read to the end --> idle
//!            `- an idle one broke before the answer began: once more, on a new one
//! ```
//!
//! A server may close an idle connection at the moment when it is used again. So a call may be executed twice, and must
//! be safe to repeat. If a call is given up, its connection is closed, so that the next call never reads half an
//! answer.

use super::body::{self, ReadBodyError};
use super::{ALPN_HTTP_1_1, WRITE_BYTES};
use crate::connection::addresses::AddressResolver;
use crate::connection::dial::{CallError, Dialer, error_with_causes};
use crate::trace;
use bytes::Bytes;
use ca::{Credentials, Identity};
use http_body::{Body, Frame, SizeHint};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HOST;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tracing::{Instrument, Span};

/// The longest body that says why a call was refused.
const MAX_REFUSAL_BYTES: usize = 64 << 10;

/// Limits of a pool. The defaults are for production.
#[derive(Clone, Debug)]
pub struct PoolLimits {
    /// Calls at a time, each on a connection of its own. Further calls wait.
    pub connections: usize,
    /// How long connecting may take, including the TLS handshake.
    pub connect: Duration,
    /// How long a call may take on an open connection. It should be longer than the callers' own timeouts.
    pub answer: Duration,
    /// After this time, an idle connection is not used again. It must be shorter than the time after which servers
    /// close idle connections.
    pub idle: Duration,
}

impl Default for PoolLimits {
    fn default() -> Self {
        Self {
            connections: 128,
            connect: Duration::from_secs(3),
            answer: Duration::from_secs(20),
            idle: Duration::from_secs(30),
        }
    }
}

/// Connections to one server. Dropping the pool closes them.
pub struct ConnectionPool {
    dialer: Dialer,
    limits: PoolLimits,
    permits: Semaphore,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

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
enum Sink<'a> {
    /// It is returned, and may have this many bytes.
    Whole(usize),
    /// If the status is 200, its pieces are passed to a function, which can refuse them. Another body is returned.
    Pieces(&'a mut (dyn FnMut(Bytes) -> Result<(), String> + Send)),
}

/// How an attempt on one connection failed.
enum AttemptError {
    /// Nothing was sent.
    Unsent(String),
    /// The connection broke before the answer began.
    Unanswered(String),
    /// The connection broke later.
    Broken(String),
}

impl ConnectionPool {
    /// A pool of connections to `peer`. Does not connect yet.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn new(
        credentials: &Credentials,
        peer: Identity,
        addresses: Arc<dyn AddressResolver>,
        limits: PoolLimits,
    ) -> Result<Self, rustls::Error> {
        Ok(Self {
            dialer: Dialer::new(credentials, peer, addresses, ALPN_HTTP_1_1)?,
            permits: Semaphore::new(limits.connections),
            limits,
            idle: Mutex::default(),
        })
    }

    /// The server.
    pub fn peer(&self) -> &Identity {
        self.dialer.peer()
    }

    /// Makes a call that is safe to repeat. The body of the answer may have `longest` bytes. If the future is dropped,
    /// the server drops the call as well.
    ///
    /// # Errors
    /// When there is no answer. An answer of any status is `Ok`.
    pub async fn call(
        &self,
        request: &BulkRequest,
        longest: usize,
    ) -> Result<(StatusCode, Bytes), CallError> {
        let span = trace::client_span(&request.method, &request.target, self.peer());
        self.call_once_more(request, Sink::Whole(longest))
            .instrument(span)
            .await
    }

    /// The same, but the body of an answer with status 200 is passed to `take` as it arrives.
    ///
    /// # Errors
    /// When there is no answer, it breaks off, or `take` refuses a piece.
    pub async fn call_in_pieces(
        &self,
        request: &BulkRequest,
        mut take: impl FnMut(Bytes) -> Result<(), String> + Send,
    ) -> Result<(StatusCode, Bytes), CallError> {
        let span = trace::client_span(&request.method, &request.target, self.peer());
        self.call_once_more(request, Sink::Pieces(&mut take))
            .instrument(span)
            .await
    }

    async fn call_once_more(
        &self,
        request: &BulkRequest,
        mut sink: Sink<'_>,
    ) -> Result<(StatusCode, Bytes), CallError> {
        let broken = |why: String| self.dialer.broken(why);
        let _permit = self.permits.acquire().await.expect("never closed");
        let exchange = async {
            // Whether an earlier attempt may have been executed.
            let mut maybe_executed = false;
            if let Some(connection) = self.take_idle() {
                match self.exchange(connection, request, &mut sink).await {
                    Ok(answer) => return Ok(answer),
                    Err(AttemptError::Broken(why)) => return Err(broken(why)),
                    // The server may have closed it while it was idle.
                    Err(AttemptError::Unanswered(_)) => maybe_executed = true,
                    Err(AttemptError::Unsent(_)) => {}
                }
            }
            let unsent = |why: String| match maybe_executed {
                true => self.dialer.broken(why),
                false => self.dialer.not_sent(why),
            };
            let connection = self.connect().await.map_err(unsent)?;
            let answered = self.exchange(connection, request, &mut sink).await;
            answered.map_err(|failed| match failed {
                AttemptError::Unsent(why) => unsent(why),
                AttemptError::Unanswered(why) | AttemptError::Broken(why) => broken(why),
            })
        };
        let within = self.limits.connect + self.limits.answer;
        let answered = timeout(within, exchange).await;
        answered.unwrap_or_else(|_| Err(broken("no answer in time".to_owned())))
    }

    async fn exchange(
        &self,
        mut connection: Connection,
        request: &BulkRequest,
        sink: &mut Sink<'_>,
    ) -> Result<(StatusCode, Bytes), AttemptError> {
        let name = self.peer().server_name();
        let mut head = Request::builder()
            .method(&request.method)
            .uri(&request.target)
            .header(HOST, &*name.to_str());
        if let Some((name, value)) = trace::header(&Span::current()) {
            head = head.header(name, value);
        }
        let request = head.body(PiecesBody(request.body.iter().cloned().collect()));
        let request = request.map_err(|error| AttemptError::Broken(error.to_string()))?;
        let ready = connection.sender.ready().await;
        ready.map_err(|error| AttemptError::Unsent(error_with_causes(&error)))?;
        let response = connection.sender.send_request(request).await;
        let response = response.map_err(|error| match error.is_canceled() {
            true => AttemptError::Unsent(error_with_causes(&error)),
            false => AttemptError::Unanswered(error_with_causes(&error)),
        })?;
        let status = response.status();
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
        let body = body.map_err(broken)?;
        self.put_back(connection);
        Ok((status, body))
    }

    /// The idle connection that was used last. So connections that are not needed grow old and are closed.
    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.lock();
        while let Some((connection, since)) = idle.pop() {
            if since.elapsed() < self.limits.idle && !connection.sender.is_closed() {
                return Some(connection);
            }
        }
        None
    }

    fn put_back(&self, connection: Connection) {
        let mut idle = self.lock();
        let too_old = |since: &Instant| since.elapsed() >= self.limits.idle;
        idle.retain(|(_, since)| !too_old(since));
        idle.push((connection, Instant::now()));
    }

    /// A new connection, or why there is none.
    async fn connect(&self) -> Result<Connection, String> {
        let connect = async {
            let mut stream = self.dialer.connect().await?;
            stream.get_mut().1.set_buffer_limit(Some(WRITE_BYTES));
            let (sender, connection) = http1::handshake(TokioIo::new(stream))
                .await
                .map_err(io::Error::other)?;
            let task = tokio::spawn(async move {
                if let Err(error) = connection.await {
                    tracing::debug!(
                        error = error_with_causes(&error),
                        "a connection for bulk ended"
                    );
                }
            });
            Ok::<_, io::Error>(Connection { sender, task })
        };
        match timeout(self.limits.connect, connect).await {
            Ok(connected) => connected.map_err(|error| error_with_causes(&error)),
            Err(_) => Err("connecting takes too long".to_owned()),
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<(Connection, Instant)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One connection. Dropping it closes it at once.
struct Connection {
    sender: SendRequest<PiecesBody>,
    task: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A body of pieces in memory.
struct PiecesBody(VecDeque<Bytes>);

impl Body for PiecesBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let piece = self.0.pop_front();
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        let bytes: usize = self.0.iter().map(Bytes::len).sum();
        SizeHint::with_exact(bytes as u64)
    }
}
