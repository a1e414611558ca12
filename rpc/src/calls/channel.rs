//! The caller's end: one connection to one server. It is made for the first call, and again after it broke.
//!
//! ```text
//! none --call--> connecting --> connected --broken--> none
//! ```
//!
//! Connecting is a task of its own, which continues when its caller gives up.

use crate::calls::http2::{ExchangeError, Http2Client};
use crate::connection::CHANNEL_BINDING_LABEL;
use crate::connection::addresses::AddressResolver;
use crate::connection::dial::{CallError, Dialer, error_with_causes};
use crate::lock;
use crate::service::PROOF_HEADER;
use crate::trace;
use bytes::Bytes;
use ca::{ALPN_HTTP2, Credentials, Identity, PeerCertificate};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::{Method, Request, StatusCode};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::{Instrument, Span};

/// How long connecting may take, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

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
    dialer: Dialer,
    state: Mutex<ChannelState>,
}

#[derive(Default)]
struct ChannelState {
    connection: Option<Connection>,
    /// With the number of the attempt.
    connecting: Option<(u64, ConnectFuture)>,
    attempts: u64,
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
        Ok(Self {
            credentials: credentials.clone(),
            dialer: Dialer::new(credentials, peer, addresses, ALPN_HTTP2)?,
            state: Mutex::default(),
        })
    }

    /// The server.
    pub fn peer(&self) -> &Identity {
        self.dialer.peer()
    }

    /// Whether there is a connection, as far as this end has noticed.
    pub fn is_connected(&self) -> bool {
        let state = lock(&self.state);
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
        let not_sent = |why: Arc<str>| self.dialer.not_sent(why);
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
        let request = request.map_err(|error| self.dialer.not_sent(error.to_string()))?;
        let answer = connection.requests.exchange(request, body).await;
        answer.map_err(|error| match error {
            ExchangeError::NotSent(why) => self.dialer.not_sent(why),
            ExchangeError::Broken(why) => self.dialer.broken(why),
        })
    }

    /// The certificate of the server.
    ///
    /// # Errors
    /// When the server cannot be reached.
    pub async fn holder(&self) -> Result<Arc<PeerCertificate>, CallError> {
        let connection = self.connection().await;
        let connection = connection.map_err(|why| self.dialer.not_sent(why))?;
        Ok(connection.server)
    }

    /// Drops the connection, so that the next call makes a new one. For callers that have reason to think that it is
    /// dead.
    pub fn disconnect(&self) {
        let mut state = lock(&self.state);
        state.connection = None;
        state.connecting = None;
    }

    async fn connection(&self) -> Result<Connection, Arc<str>> {
        let (attempt, connecting) = {
            let mut state = lock(&self.state);
            let open = state.connection.as_ref();
            if let Some(open) = open.filter(|connection| !connection.is_closed()) {
                return Ok(open.clone());
            }
            match &state.connecting {
                Some((attempt, connecting)) => (*attempt, connecting.clone()),
                None => {
                    state.attempts += 1;
                    let started = (state.attempts, self.connect());
                    state.connecting = Some(started.clone());
                    started
                }
            }
        };
        let connected = connecting.await;
        let mut state = lock(&self.state);
        let current = state.connecting.as_ref().map(|(number, _)| *number);
        if current == Some(attempt) {
            state.connecting = None;
            state.connection = connected.clone().ok();
        }
        connected
    }

    fn connect(&self) -> ConnectFuture {
        let dialing = self.dialer.connect();
        let connect = async move {
            let stream = dialing.await?;
            let (binding, server) = {
                let (_, session) = stream.get_ref();
                let shown = session.peer_certificates().and_then(<[_]>::first);
                let shown =
                    shown.ok_or_else(|| io::Error::other("the server showed no certificate"))?;
                let binding = session.export_keying_material([0; 32], CHANNEL_BINDING_LABEL, None);
                (
                    binding.map_err(io::Error::other)?,
                    PeerCertificate::parse(shown),
                )
            };
            let server = Arc::new(server.map_err(io::Error::other)?);
            let requests = Http2Client::start(stream).await.map_err(io::Error::other)?;
            Ok::<_, io::Error>(Connection {
                requests,
                binding,
                server,
            })
        };
        let connect = tokio::spawn(async move {
            match tokio::time::timeout(CONNECT_TIMEOUT, connect).await {
                Ok(Ok(connection)) => Ok(connection),
                Ok(Err(error)) => Err(Arc::from(error_with_causes(&error))),
                Err(_) => Err(Arc::from("connecting takes too long")),
            }
        });
        let ended = connect
            .map(|joined| joined.unwrap_or_else(|error| Err(error_with_causes(&error).into())));
        ended.boxed().shared()
    }
}
