//! The caller's end: one connection to one server. It is made for the first call, and again after it broke.
//!
//! ```text
//! none --call--> connecting --> connected --broken--> none
//! ```
//!
//! Connecting is a task of its own, which continues when its caller gives up. If another way becomes better than that of
//! the connection (`route.rs`), the connection is used until one on the better way is there.

use crate::calls::http2::{ExchangeError, Http2Client};
use crate::calls::route::{Relays, Route, Way, carries_calls};
use crate::connection::CHANNEL_BINDING_LABEL;
use crate::connection::addresses::{AddressResolver, TransportStream};
use crate::connection::dial::{CallError, Dialer, error_with_causes};
use crate::connection::link::{Doubt, SLOW_AFTER, STALLED_AFTER};
use crate::connection::socket::{ResendMeter, Segments};
use crate::service::PROOF_HEADER;
use crate::trace;
use bytes::Bytes;
use ca::{ALPN_HTTP2, Credentials, Identity, PeerCertificate};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::{Method, Request, StatusCode};
use messages::trouble::Complaint;
use parking_lot::Mutex;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tracing::{Instrument, Span};

/// How long connecting may take, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two attempts to replace a connection that is still open.
const REPLACE_PAUSE: Duration = Duration::from_secs(1);

/// The body of a call.
pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// A body of these bytes.
pub fn full_body(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into())
        .map_err(|never| match never {})
        .boxed_unsync()
}

/// A body without bytes.
pub fn empty_body() -> Body {
    full_body(Bytes::new())
}

#[derive(Clone)]
struct Connection {
    requests: Http2Client,
    /// The bytes that only its two ends know.
    binding: [u8; 32],
    server: Arc<PeerCertificate>,
    way: Way,
}

impl Connection {
    fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }
}

type ConnectFuture = Shared<BoxFuture<'static, Result<Connection, Arc<str>>>>;

/// Calls one server. After it is dropped, its connection ends with the last call.
pub struct Channel {
    credentials: Credentials,
    route: Arc<Route>,
    state: Mutex<ChannelState>,
}

#[derive(Default)]
struct ChannelState {
    connection: Option<Connection>,
    /// With the number of the attempt.
    connecting: Option<(u64, ConnectFuture)>,
    attempts: u64,
    last_attempt: Option<Instant>,
}

impl Channel {
    /// A channel to `peer`. Does not connect yet.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn new(
        credentials: &Credentials,
        peer: Identity,
        addresses: Arc<dyn AddressResolver>,
    ) -> Result<Self, rustls::Error> {
        Self::with_relays(credentials, peer, addresses, Box::new(Vec::new))
    }

    /// The same, but while the link to `peer` is bad, calls go through one of these servers.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn with_relays(
        credentials: &Credentials,
        peer: Identity,
        addresses: Arc<dyn AddressResolver>,
        relays: Relays,
    ) -> Result<Self, rustls::Error> {
        let dialer = Dialer::new(credentials, peer, addresses, ALPN_HTTP2)?;
        Ok(Self {
            credentials: credentials.clone(),
            route: Arc::new(Route::new(dialer, relays)),
            state: Mutex::default(),
        })
    }

    /// The server.
    pub fn peer(&self) -> &Identity {
        self.dialer().peer()
    }

    /// What is wrong with the direct link to the server.
    pub fn complaint(&self) -> Option<Complaint> {
        self.dialer().complaint()
    }

    /// A connection to the server before TLS, for a [`Relay`](crate::Relay). `None` if the link is bad.
    pub fn socket_for_relay(
        &self,
    ) -> Option<BoxFuture<'static, io::Result<Box<dyn TransportStream>>>> {
        let symptom = self.dialer().symptom();
        carries_calls(symptom).then(|| self.dialer().socket(Segments::for_link(symptom)))
    }

    pub(super) fn dialer(&self) -> &Dialer {
        &self.route.dialer
    }

    /// Whether there is a connection, as far as this end has noticed.
    pub fn is_connected(&self) -> bool {
        let state = self.state.lock();
        let connection = state.connection.as_ref();
        connection.is_some_and(|connection| !connection.is_closed())
    }

    /// Calls the server. If the future is dropped, the server drops the call as well.
    ///
    /// # Errors
    /// When there is no answer. An answer of any status is `Ok`.
    pub async fn call(&self, path: &str, body: Body) -> Result<(StatusCode, Bytes), CallError> {
        let span = trace::client_span(&Method::POST, path, self.peer());
        let call = self.call_in(&span, path, body);
        call.instrument(span.clone()).await
    }

    async fn call_in(
        &self,
        span: &Span,
        path: &str,
        body: Body,
    ) -> Result<(StatusCode, Bytes), CallError> {
        let not_sent = |why: Arc<str>| self.dialer().not_sent(why);
        let mut connection = self.connection().await.map_err(not_sent)?;
        // The name in the certificate, not the address. It is the same however the server is reached.
        let uri = format!("https://{}{path}", self.peer().server_name().to_str());
        let mut request = Request::post(uri);
        if let Some(proof) = self.credentials.proof(&connection.binding) {
            request = request.header(PROOF_HEADER, proof);
        }
        if let Some((name, value)) = trace::header(span) {
            request = request.header(name, value);
        }
        let request = request.body(());
        let request = request.map_err(|error| self.dialer().not_sent(error.to_string()))?;
        let answer = connection.requests.exchange(request, body).await;
        answer.map_err(|error| match error {
            ExchangeError::NotSent(why) => self.dialer().not_sent(why),
            ExchangeError::Broken(why) => self.dialer().broken(why),
        })
    }

    /// The certificate of the server.
    ///
    /// # Errors
    /// When the server cannot be reached.
    pub async fn holder(&self) -> Result<Arc<PeerCertificate>, CallError> {
        let connection = self.connection().await;
        let connection = connection.map_err(|why| self.dialer().not_sent(why))?;
        Ok(connection.server)
    }

    /// Drops the connection, so that the next call makes a new one. For callers that have reason to think that it is
    /// dead.
    pub fn disconnect(&self) {
        let mut state = self.state.lock();
        state.connection = None;
        state.connecting = None;
    }

    async fn connection(&self) -> Result<Connection, Arc<str>> {
        // Before the lock, since it looks at other channels.
        let way = self.route.best_way();
        let (attempt, connecting) = {
            let mut state = self.state.lock();
            state.take_replacement();
            let open = state.connection.clone().filter(|it| !it.is_closed());
            let rests = || {
                state
                    .last_attempt
                    .is_some_and(|at| at.elapsed() < REPLACE_PAUSE)
            };
            if state.connecting.is_none()
                && open.as_ref().is_none_or(|open| open.way != way && !rests())
            {
                state.attempts += 1;
                state.last_attempt = Some(Instant::now());
                state.connecting = Some((state.attempts, self.connect(way, open.is_none())));
            }
            match open {
                Some(open) => return Ok(open),
                None => state.connecting.clone().expect("an attempt has begun"),
            }
        };
        let connected = connecting.await;
        let mut state = self.state.lock();
        let current = state.connecting.as_ref().map(|(number, _)| *number);
        if current == Some(attempt) {
            state.connecting = None;
            state.connection = connected.clone().ok();
        }
        connected
    }

    /// `is_needed`: there is no connection, so a bad link is better than a detour that fails.
    fn connect(&self, way: Way, is_needed: bool) -> ConnectFuture {
        let route = Arc::clone(&self.route);
        let connect = tokio::spawn(async move {
            let mut connected = Connection::make(&route, way).await;
            if connected.is_err() && is_needed && way == Way::Detour {
                connected = Connection::make(&route, Way::Direct(Segments::Full)).await;
            }
            connected.map_err(|error| Arc::from(error_with_causes(&error)))
        });
        let ended = connect
            .map(|joined| joined.unwrap_or_else(|error| Err(error_with_causes(&error).into())));
        ended.boxed().shared()
    }
}

impl ChannelState {
    /// Takes the result of an attempt that has ended while nobody waited for it.
    fn take_replacement(&mut self) {
        let ended = self
            .connecting
            .as_ref()
            .and_then(|(_, attempt)| attempt.clone().now_or_never());
        if let Some(ended) = ended {
            self.connecting = None;
            self.connection = ended.ok().or(self.connection.take());
        }
    }
}

impl Connection {
    async fn make(route: &Arc<Route>, way: Way) -> io::Result<Self> {
        let mut connect = pin!(Self::open(route, way));
        let began = Instant::now();
        let connected = loop {
            match timeout(SLOW_AFTER, &mut connect).await {
                Ok(connected) => break connected,
                Err(_)
                    if is_stuck(route, way, began.elapsed())
                        || began.elapsed() >= CONNECT_TIMEOUT =>
                {
                    break Err(io::Error::other("connecting takes too long"));
                }
                Err(_) => {}
            }
        };
        connected.inspect_err(|_| route.dialer.doubt(Doubt::Stalled))
    }

    async fn open(route: &Arc<Route>, way: Way) -> io::Result<Self> {
        let meter = Arc::<ResendMeter>::default();
        let stream = route.connect(way, &meter).await?;
        let (_, session) = stream.get_ref();
        let shown = session.peer_certificates().and_then(<[_]>::first);
        let shown = shown.ok_or_else(|| io::Error::other("the server showed no certificate"))?;
        let server = Arc::new(PeerCertificate::parse(shown).map_err(io::Error::other)?);
        let binding = session.export_keying_material([0; 32], CHANNEL_BINDING_LABEL, None);
        let binding = binding.map_err(io::Error::other)?;
        let route = Arc::downgrade(route);
        let mut resent = 0;
        let watch = move |waited| {
            let Some(route) = route.upgrade() else {
                return false;
            };
            let before = std::mem::replace(&mut resent, meter.resent());
            if resent > before {
                route.dialer.doubt(Doubt::Lost);
            }
            waited >= SLOW_AFTER && is_stuck(&route, way, waited)
        };
        let requests = Http2Client::start(stream, Box::new(watch)).await;
        Ok(Self {
            requests: requests.map_err(io::Error::other)?,
            binding,
            server,
            way,
        })
    }
}

/// Has the link examined, because something has waited so long on this way. Returns whether to give it up.
fn is_stuck(route: &Route, way: Way, waited: Duration) -> bool {
    let has_stalled = waited >= STALLED_AFTER;
    route.dialer.doubt(if has_stalled {
        Doubt::Stalled
    } else {
        Doubt::Slow
    });
    has_stalled && route.should_leave(way)
}
