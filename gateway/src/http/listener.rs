//! Listeners: they accept connections, limit their number and duration, and end them in order.
//!
//! ```text
//! accept -> [TLS handshake] -> HTTP/1.1 requests, one after the other -> closed
//! ```
//!
//! Every connection is a task of its listener, and every listener is a task of [`RunningListeners`]. Shutdown stops
//! accepting, lets open requests finish within the drain time, and closes the rest.

use crate::http::connection_limiter::{ConnectionLimiter, ConnectionPermit};
use crate::http::gathered_body::GatheredBody;
use crate::http::key_revocation::{self, RevokedKeys};
use crate::http::limits::Limits;
use crate::http::lingering::{Lingering, SocketHandle};
use crate::http::request_body::{self, RequestBody};
use crate::http::tls_endpoint::{TlsConfigReceiver, TlsEndpoint};
use bytes::Bytes;
use ca::{AdmissionPolicy, PeerCertificate};
use futures::TryFutureExt;
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use rpc::{MinThroughput, StallGuard, WaitingSince};
use rustls::ProtocolVersion;
use s3s::host::DomainError;
use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use types::background::essential;

/// What a connection can hold of an incomplete request head, before its client is known. S3's heads have 8 KiB of
/// metadata and a signature of similar length. hyper also limits by this value what it holds of bodies. Eight times as
/// much would make uploads a twentieth faster; downloads get larger writes from [`GatheredBody`].
const MAX_HEAD_BYTES: usize = 64 << 10;
/// Header fields of a request. S3 limits the bytes of user metadata, not the number of fields: 2 KiB have room for 1049
/// different names without a value.
const MAX_HEADER_FIELDS: usize = 1100;
/// Pause after a connection could not be accepted. The usual cause is that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// An address cannot be listened on.
    #[error("listening for {purpose} on {address}")]
    Listen {
        /// What the address is for.
        purpose: &'static str,
        /// The configured address.
        address: SocketAddr,
        /// What the system says.
        #[source]
        source: io::Error,
    },
    /// Signature Version 2 is asked of a FIPS build.
    #[error(
        "s3_signature_v2 is on, but a FIPS build accepts no signatures with SHA-1: turn it off"
    )]
    SignatureV2,
    /// `region` cannot stand in a signature.
    #[error("the region {region:?} is not 1 to 64 letters, digits, hyphens, underscores and dots")]
    Region {
        /// The configured region.
        region: String,
    },
    /// One of `domains` is not a domain name, or lies below another one.
    #[error("the domain {domain:?}")]
    Domain {
        /// The configured domain.
        domain: String,
        /// What is wrong with it.
        #[source]
        source: DomainError,
    },
    /// The events that wait for notification targets cannot be read or written.
    #[error("opening the folder of event notifications")]
    Events(#[source] io::Error),
}

/// Where a request comes from. An extension of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientConnection {
    /// The address of the client, or of the proxy before it. `None`: the client has gone already.
    pub(crate) address: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub(crate) is_secure: bool,
    /// The version of TLS, as `s3:TlsVersion` has it: `1.2` or `1.3`. `None`: the connection does not use TLS.
    pub(crate) tls_version: Option<&'static str>,
}

/// Listeners that serve until they are shut down. Dropping them closes every connection.
pub(crate) struct RunningListeners {
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl RunningListeners {
    pub(crate) fn new() -> Self {
        Self {
            stop: watch::Sender::new(false),
            tasks: JoinSet::new(),
        }
    }

    /// Starts a listener. `services` returns the service for a new connection; it gets the client's certificate if the
    /// listener has an admission policy.
    pub(crate) fn start<S, B>(
        &mut self,
        listener: HttpListener,
        services: impl Fn(Option<&PeerCertificate>) -> S + Clone + Send + 'static,
    ) where
        S: HttpHandler<B, Future: Send> + Clone + Send + Sync + 'static,
        B: Body<Data = Bytes, Error: Into<BoxError> + Send> + Send + Unpin + 'static,
    {
        self.tasks.spawn(essential(
            "HTTP listener",
            listener.serve(services, self.stop.subscribe()),
        ));
    }

    /// Stops accepting, lets requests finish within the drain time, closes the rest, and returns when no task is left.
    pub(crate) async fn shutdown(mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
    }
}

/// One listening socket and its connections.
pub(crate) struct HttpListener {
    socket: TcpListener,
    address: SocketAddr,
    tls: Option<TlsConfigReceiver>,
    admission: Option<AdmissionPolicy>,
    limits: Limits,
    /// Closes connections whose access key was disabled or removed. Only for S3.
    revoked_keys: Option<Arc<dyn RevokedKeys>>,
    http: http1::Builder,
    graceful: GracefulShutdown,
    connections: JoinSet<()>,
}

impl HttpListener {
    /// Listens without TLS. `purpose` is for the error message.
    ///
    /// # Errors
    /// The address cannot be listened on.
    pub(crate) async fn bind(
        purpose: &'static str,
        address: SocketAddr,
        limits: Limits,
    ) -> Result<Self, StartError> {
        let failed = |source| StartError::Listen {
            purpose,
            address,
            source,
        };
        let (socket, address) = rpc::listen_tcp(address).map_err(failed)?;
        let http = http_within(&limits);
        Ok(Self {
            socket,
            address,
            tls: None,
            admission: None,
            limits,
            revoked_keys: None,
            http,
            graceful: GracefulShutdown::new(),
            connections: JoinSet::new(),
        })
    }

    /// Listens with TLS.
    ///
    /// # Errors
    /// The address cannot be listened on.
    pub(crate) async fn bind_tls(
        purpose: &'static str,
        endpoint: TlsEndpoint,
        limits: Limits,
    ) -> Result<Self, StartError> {
        let listener = Self::bind(purpose, endpoint.address, limits).await?;
        Ok(Self {
            tls: Some(endpoint.tls),
            admission: endpoint.admission,
            ..listener
        })
    }

    /// Closes connections whose access key is disabled or removed.
    pub(crate) fn watching_access_keys(self, revoked_keys: Arc<dyn RevokedKeys>) -> Self {
        Self {
            revoked_keys: Some(revoked_keys),
            ..self
        }
    }

    /// Where it listens. The system has chosen the port if the configured one was 0.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    async fn serve<S, B>(
        mut self,
        services: impl Fn(Option<&PeerCertificate>) -> S + Clone + Send + 'static,
        mut stopped: watch::Receiver<bool>,
    ) where
        S: HttpHandler<B, Future: Send> + Clone + Send + Sync + 'static,
        B: Body<Data = Bytes, Error: Into<BoxError> + Send> + Send + Unpin + 'static,
    {
        let limiter = ConnectionLimiter::new(self.limits.connections, self.limits.idle_timeout);
        loop {
            let accepted = tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => break,
                Some(ended) = self.connections.join_next() => {
                    if let Err(error) = ended {
                        tracing::error!(%error, "a connection's task failed");
                    }
                    continue;
                }
                accepted = accept(&self.socket, &limiter) => accepted,
            };
            match accepted {
                Ok((stream, socket, permit)) => {
                    let connection = Connection {
                        socket: socket.clone(),
                        waiting: permit.waiting(),
                        tls: self.tls.clone(),
                        admission: self.admission.clone(),
                        limits: self.limits.clone(),
                        http: self.http.clone(),
                        watcher: self.graceful.watcher(),
                        stopped: stopped.clone(),
                    };
                    let services = services.clone();
                    let (revoked_keys, recheck) =
                        (self.revoked_keys.clone(), self.limits.key_recheck_interval);
                    self.connections.spawn(async move {
                        // On the heap: each future that wraps it would have room for another copy, for every idle
                        // connection.
                        let served = Box::pin(connection.run(stream, services));
                        let served = async {
                            match revoked_keys.as_deref() {
                                Some(revoked_keys) => {
                                    key_revocation::serve_until_revoked(
                                        served,
                                        &socket,
                                        revoked_keys,
                                        recheck,
                                    )
                                    .await;
                                }
                                None => served.await,
                            }
                        };
                        tokio::select! {
                            () = served => {}
                            () = permit.evicted() => {
                                tracing::debug!("a connection that stood still was closed for another client");
                            }
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection could not be accepted");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(self.socket);
        // A client that sends one request after the other learns from its next response that the connection ends, and
        // loses no request.
        let finished = async { while self.connections.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(self.limits.last_request_timeout, finished).await;
        if tokio::time::timeout(self.limits.drain_timeout, self.graceful.shutdown())
            .await
            .is_err()
        {
            let cut = self.connections.len();
            tracing::warn!(
                cut,
                "the drain time is over; the remaining connections are closed"
            );
        }
        self.connections.shutdown().await;
    }
}

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A service that answers the requests of a listener with bodies of type `B`.
pub(crate) trait HttpHandler<B>:
    Service<Request<RequestBody>, Response = Response<B>, Error: Into<BoxError>>
{
}

impl<S, B> HttpHandler<B> for S where
    S: Service<Request<RequestBody>, Response = Response<B>, Error: Into<BoxError>>
{
}

fn http_within(limits: &Limits) -> http1::Builder {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .max_headers(MAX_HEADER_FIELDS)
        .max_buf_size(MAX_HEAD_BYTES);
    http
}

fn answer<S: HttpHandler<B>, B: Body<Data = Bytes> + Unpin>(
    service: &S,
    client: ClientConnection,
    mut request: Request<Incoming>,
) -> impl Future<Output = Result<Response<GatheredBody<B>>, S::Error>> {
    request.extensions_mut().insert(client);
    let response = request_body::serve_request(service, request);
    response.map_ok(|response| response.map(GatheredBody::new))
}

/// Serves the requests on a stream that is no socket, until it ends.
pub(crate) async fn serve_in_memory<S>(stream: DuplexStream, service: S)
where
    S: Service<
            Request<RequestBody>,
            Response = Response<s3s::Body>,
            Error = Infallible,
            Future: Send,
        > + Send
        + Sync,
{
    let client = ClientConnection {
        address: None,
        is_secure: false,
        tls_version: None,
    };
    let service = service_fn(|request| answer(&service, client, request));
    let connection =
        http_within(&Limits::default()).serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a connection broke");
    }
}

async fn accept(
    socket: &TcpListener,
    limiter: &ConnectionLimiter,
) -> io::Result<(TcpStream, SocketHandle, ConnectionPermit)> {
    let (stream, permit) = limiter.accept(socket).await?;
    stream.set_nodelay(true)?;
    let handle = SocketHandle::of(&stream)?;
    Ok((stream, handle, permit))
}

/// What a connection needs from its listener.
struct Connection {
    socket: SocketHandle,
    waiting: WaitingSince,
    tls: Option<TlsConfigReceiver>,
    admission: Option<AdmissionPolicy>,
    limits: Limits,
    http: http1::Builder,
    watcher: Watcher,
    stopped: watch::Receiver<bool>,
}

impl Connection {
    async fn run<S, B>(self, stream: TcpStream, services: impl Fn(Option<&PeerCertificate>) -> S)
    where
        S: HttpHandler<B>,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin + 'static,
    {
        let peer = stream.peer_addr().ok();
        let mut client = ClientConnection {
            address: peer.map(|peer| peer.ip().to_canonical()),
            is_secure: self.tls.is_some(),
            tls_version: None,
        };
        let Some(tls) = &self.tls else {
            return self.serve_http(stream, client, services(None)).await;
        };
        let tls = TlsAcceptor::from(tls.borrow().clone());
        let handshake = tokio::time::timeout(self.limits.head_timeout, tls.accept(stream));
        let mut stopped = self.stopped.clone();
        let accepted = tokio::select! {
            accepted = handshake => accepted,
            // There is no request yet, and a silent client must not delay a shutdown.
            _ = stopped.wait_for(|stop| *stop) => return,
        };
        if let Ok(Ok(stream)) = &accepted {
            client.tls_version = match stream.get_ref().1.protocol_version() {
                Some(ProtocolVersion::TLSv1_2) => Some("1.2"),
                Some(ProtocolVersion::TLSv1_3) => Some("1.3"),
                _ => None,
            };
        }
        match accepted {
            Ok(Ok(stream)) => match self.admission.clone() {
                None => self.serve_http(stream, client, services(None)).await,
                Some(admission) => {
                    let (_, session) = stream.get_ref();
                    let certificate = session.peer_certificates().and_then(<[_]>::first);
                    let Some(holder) = certificate.and_then(|own| PeerCertificate::parse(own).ok())
                    else {
                        return;
                    };
                    let connection = self.serve_http(stream, client, services(Some(&holder)));
                    admission.serve_while_admitted(&holder, connection).await;
                }
            },
            Ok(Err(error)) => tracing::debug!(%error, "a TLS handshake failed"),
            Err(_) => tracing::debug!("a TLS handshake took too long"),
        }
    }

    async fn serve_http<T, S, B>(self, stream: T, client: ClientConnection, service: S)
    where
        T: AsyncRead + AsyncWrite + Unpin + 'static,
        S: HttpHandler<B>,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin + 'static,
    {
        let pause = self.limits.pause_timeout;
        let pace = MinThroughput::new(pause, self.limits.progress_bytes)
            .with_waiting_since(self.waiting.clone());
        let delivery = || {
            let (socket, waiting) = (self.socket.clone(), self.waiting.clone());
            async move {
                waiting.set(true);
                socket.wait_delivered(pause).await;
            }
        };
        let io = TokioIo::new(Lingering::new(StallGuard::new(stream, pace), delivery()));
        let service = service_fn(|request| answer(&service, client, request));
        let connection = self.http.serve_connection(io, service);
        match self.watcher.watch(connection).await {
            Ok(()) => {}
            // No request came, perhaps because the client has not read all of the last response.
            Err(error) if error.is_timeout() => delivery().await,
            Err(error) => tracing::debug!(%error, "a connection broke"),
        }
    }
}
