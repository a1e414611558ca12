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

use super::ALPN_HTTP_1_1;
use super::exchange::{AttemptError, BulkRequest, Connection, Sink};
use super::turns::Turns;
use crate::connection::addresses::AddressResolver;
use crate::connection::dial::{CallError, Dialer, error_with_causes};
use crate::connection::link::{Doubt, SLOW_AFTER};
use crate::connection::local::LocalName;
use crate::connection::socket::Segments;
use crate::trace;
use bytes::Bytes;
use ca::{Credentials, Identity};
use hyper::StatusCode;
use messages::trouble::Complaint;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tracing::Instrument;

/// Limits of a pool. The defaults are for production.
#[derive(Clone, Debug)]
pub struct PoolLimits {
    /// Calls at a time, each on a connection of its own. Further calls wait. A server with many callers allows fewer.
    pub connections: usize,
    /// How long connecting may take, including the TLS handshake.
    pub connect: Duration,
    /// How long a call may take on an open connection. It should be longer than the callers' own timeouts.
    pub answer: Duration,
    /// After this time, an idle connection is not used again. It must be shorter than the time after which servers
    /// close idle connections.
    pub idle: Duration,
    /// Whether connections take the server's local socket where they can.
    pub local_socket: bool,
}

impl Default for PoolLimits {
    fn default() -> Self {
        Self {
            connections: 128,
            connect: Duration::from_secs(3),
            answer: Duration::from_secs(20),
            idle: Duration::from_secs(30),
            local_socket: false,
        }
    }
}

/// Connections to one server. Dropping the pool closes them.
pub struct ConnectionPool {
    dialer: Arc<Dialer>,
    local: Option<LocalName>,
    limits: PoolLimits,
    turns: Turns,
    idle: Mutex<Vec<(Connection, Instant)>>,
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
            local: LocalName::of(&peer).ok().filter(|_| limits.local_socket),
            dialer: Dialer::new(credentials, peer, addresses, ALPN_HTTP_1_1)?,
            turns: Turns::new(limits.connections),
            limits,
            idle: Mutex::default(),
        })
    }

    /// The server.
    pub fn peer(&self) -> &Identity {
        self.dialer.peer()
    }

    /// Whether new connections take the server's local socket.
    pub async fn is_local(&self) -> bool {
        match &self.local {
            Some(name) => name.connect().await.is_ok(),
            None => false,
        }
    }

    /// What is wrong with the link to the server.
    pub fn complaint(&self) -> Option<Complaint> {
        self.dialer.complaint()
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
        mut take: impl FnMut(&[u8]) -> Result<(), String> + Send,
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
        let _turn = self.turns.take().await;
        let segments = Segments::for_link(self.dialer.symptom());
        let mut watch = CallWatch {
            doubt: Doubt::Lost,
            dialer: &self.dialer,
            began: Instant::now(),
        };
        let exchange = async {
            // Whether an earlier attempt may have been executed.
            let mut maybe_executed = false;
            if let Some(connection) = self.take_idle(segments) {
                match self.exchange(connection, request, &mut sink).await {
                    Ok(answer) => return Ok(answer),
                    Err(AttemptError::Broken(why)) => return Err(broken(why)),
                    // The server may have closed it while it was idle.
                    Err(AttemptError::Unanswered(_)) => maybe_executed = true,
                }
            }
            let unsent = |why: String| match maybe_executed {
                true => self.dialer.broken(why),
                false => self.dialer.not_sent(why),
            };
            let connection = self.connect(segments).await;
            let connection = connection
                .inspect_err(|_| self.dialer.doubt(Doubt::Stalled))
                .map_err(unsent)?;
            let answered = self.exchange(connection, request, &mut sink).await;
            answered
                .map_err(|(AttemptError::Unanswered(why) | AttemptError::Broken(why))| broken(why))
        };
        let within = self.limits.connect + self.limits.answer;
        let answered = timeout(within, exchange).await;
        if let Ok(Ok(_)) = answered {
            watch.doubt = Doubt::Slow;
        }
        answered.unwrap_or_else(|_| Err(broken("no answer in time".to_owned())))
    }

    async fn exchange(
        &self,
        mut connection: Connection,
        request: &BulkRequest,
        sink: &mut Sink<'_>,
    ) -> Result<(StatusCode, Bytes), AttemptError> {
        let name = self.peer().server_name();
        let answer = connection.exchange(&name.to_str(), request, sink).await?;
        self.turns.allow(answer.allowed_connections);
        if !answer.is_last {
            self.put_back(connection);
        }
        Ok((answer.status, answer.body))
    }

    /// The idle connection that was used last. So connections that are not needed grow old and are closed.
    fn take_idle(&self, segments: Segments) -> Option<Connection> {
        loop {
            let (mut connection, since) = self.idle.lock().pop()?;
            if since.elapsed() < self.limits.idle
                && connection.segments == segments
                && connection.is_open()
            {
                return Some(connection);
            }
        }
    }

    fn put_back(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        let too_old = |since: &Instant| since.elapsed() >= self.limits.idle;
        idle.retain(|(_, since)| !too_old(since));
        idle.push((connection, Instant::now()));
        let surplus = idle.len().saturating_sub(self.turns.allowed());
        idle.drain(..surplus);
    }

    /// A new connection, or why there is none.
    async fn connect(&self, segments: Segments) -> Result<Connection, String> {
        let connect = async {
            if let Some(name) = &self.local
                && let Ok(socket) = self.dialer.connect_locally(name).await
            {
                return Ok(Connection::local(socket, segments));
            }
            let stream = self.dialer.connect(segments.into()).await?;
            io::Result::Ok(Connection::over(stream, segments))
        };
        // On the heap, because each call would otherwise have room for two handshakes.
        match timeout(self.limits.connect, Box::pin(connect)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(error_with_causes(&error)),
            Err(_) => Err("connecting takes too long".to_owned()),
        }
    }
}

/// Has the link examined after a slow call, also if its caller has given it up.
struct CallWatch<'d> {
    dialer: &'d Arc<Dialer>,
    began: Instant,
    doubt: Doubt,
}

impl Drop for CallWatch<'_> {
    fn drop(&mut self) {
        if self.began.elapsed() >= SLOW_AFTER {
            self.dialer.doubt(self.doubt);
        }
    }
}
