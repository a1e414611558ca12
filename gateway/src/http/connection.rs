//! One connection of a listener.
//!
//! ```text
//! [header of the PROXY protocol] -> [TLS handshake] -> HTTP/1.1 requests, one after the other -> closed
//! ```

use crate::http::client_source::ClientSource;
use crate::http::gathered_body::GatheredBody;
use crate::http::limits::Limits;
use crate::http::lingering::{Lingering, SocketHandle};
use crate::http::request_body::{self, RequestBody};
use crate::http::tls_endpoint::TlsConfigReceiver;
use bytes::Bytes;
use ca::{AdmissionPolicy, PeerCertificate};
use futures::TryFutureExt;
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::server::graceful::Watcher;
use rpc::{
    AbsorbSelfWakes, LargeReads, MinThroughput, StallGuard, WaitingSince, allow_large_writes,
};
use rustls::ProtocolVersion;
use std::pin::pin;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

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

/// What a connection needs from its listener.
pub(super) struct Connection {
    pub(super) socket: SocketHandle,
    pub(super) waiting: WaitingSince,
    pub(super) tls: Option<TlsConfigReceiver>,
    pub(super) admission: Option<AdmissionPolicy>,
    pub(super) limits: Limits,
    pub(super) http: http1::Builder,
    pub(super) watcher: Watcher,
    pub(super) stopped: watch::Receiver<bool>,
}

impl Connection {
    pub(super) async fn run<S, B>(
        self,
        mut stream: TcpStream,
        mut client: ClientSource,
        services: impl Fn(Option<&PeerCertificate>) -> S,
    ) where
        S: HttpHandler<B>,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin + 'static,
    {
        let mut stopped = self.stopped.clone();
        let is_admitted = tokio::select! {
            biased;
            is_admitted = client.admit(&mut stream, self.limits.head_timeout) => is_admitted,
            _ = stopped.wait_for(|stop| *stop) => false,
        };
        if !is_admitted {
            return;
        }
        let Some(tls) = &self.tls else {
            return self.serve_http(stream, client, services(None)).await;
        };
        let tls = TlsAcceptor::from(tls.borrow().clone());
        let handshake = tls.accept_with(LargeReads::new(stream), |it| allow_large_writes(it));
        let handshake = tokio::time::timeout(self.limits.head_timeout, handshake);
        let accepted = tokio::select! {
            accepted = handshake => accepted,
            // There is no request yet, and a silent client must not delay a shutdown.
            _ = stopped.wait_for(|stop| *stop) => return,
        };
        if let Ok(Ok(stream)) = &accepted {
            client.set_tls(match stream.get_ref().1.protocol_version() {
                Some(ProtocolVersion::TLSv1_2) => Some("1.2"),
                Some(ProtocolVersion::TLSv1_3) => Some("1.3"),
                _ => None,
            });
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

    async fn serve_http<T, S, B>(self, stream: T, client: ClientSource, service: S)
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
        let service = service_fn(|mut request: Request<Incoming>| {
            client.attach(&mut request);
            answer(&service, request)
        });
        let connection = self.http.serve_connection(io, service);
        let served = AbsorbSelfWakes::new(pin!(self.watcher.watch(connection))).await;
        match served {
            Ok(()) => {}
            // No request came, perhaps because the client has not read all of the last response.
            Err(error) if error.is_timeout() => delivery().await,
            Err(error) => tracing::debug!(%error, "a connection broke"),
        }
    }
}

pub(super) fn answer<S: HttpHandler<B>, B: Body<Data = Bytes> + Unpin>(
    service: &S,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<GatheredBody<B>>, S::Error>> {
    let response = request_body::serve_request(service, request);
    response.map_ok(|response| response.map(GatheredBody::new))
}
