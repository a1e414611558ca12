//! The server's end of a connection: accepts a limited number, finds out who calls, and ends in an orderly way.
//!
//! Whether a caller is admitted is checked for each request, and a connection ends when its caller is no longer
//! admitted.

use crate::connection::CHANNEL_BINDING_LABEL;
use crate::connection::addresses::TransportStream;
use crate::connection::large_io::LargeReads;
use crate::connection::local::LocalName;
use crate::connection::side_protocols::{self, ALPN_ECHO, ALPN_RELAY, Relay};
use crate::service::{CallResponse, ChannelBinding, Request, Service, make_response};
use crate::trace;
use ca::{AdmissionPolicy, Identity, MutualTls, PeerCertificate};
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::StatusCode;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::Instrument;
use types::background::essential;

/// How long a TLS handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait after a connection could not be accepted. That happens when the process has no file descriptors
/// left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Connections that may wait to be accepted, as far as `net.core.somaxconn` allows. Beyond the usual 128, the kernel drops
/// them, and their callers try again after one second, three and seven.
const BACKLOG: u32 = 4096;

type ServerStream = TlsStream<Box<dyn TransportStream>>;

/// Where connections arrive.
pub trait ConnectionSource: Send + Sync + 'static {
    /// The next connection. If the future is dropped while it waits, no connection is lost.
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn TransportStream>>>;
}

impl ConnectionSource for TcpListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn TransportStream>>> {
        async move {
            let (stream, _) = TcpListener::accept(self).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn TransportStream>)
        }
        .boxed()
    }
}

/// A listening socket with room for a burst of new connections, and its address with the port that the system chose.
///
/// # Errors
/// When the address is in use.
pub fn listen_tcp(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    let socket = socket.listen(BACKLOG)?;
    let address = socket.local_addr()?;
    Ok((socket, address))
}

/// A running listener. Dropping it closes the socket and all connections.
pub(crate) struct ListenerHandle {
    address: SocketAddr,
    task: JoinHandle<()>,
    stop: watch::Sender<bool>,
    ended: watch::Receiver<bool>,
}

impl ListenerHandle {
    /// Runs what `serve` returns, which should end soon after the given receiver becomes true.
    pub(crate) fn spawn<F>(
        address: SocketAddr,
        serve: impl FnOnce(watch::Receiver<bool>) -> F,
    ) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (stop, stopped) = watch::channel(false);
        let (end, ended) = watch::channel(false);
        let serving = serve(stopped);
        let task = tokio::spawn(essential("listener for servers", async move {
            serving.await;
            end.send_replace(true);
        }));
        Self {
            address,
            task,
            stop,
            ended,
        }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the listener, and waits until it has ended.
    pub(crate) async fn close(&self) {
        self.stop.send_replace(true);
        // An error means that the task was aborted, and so has ended as well.
        drop(self.ended.clone().wait_for(|ended| *ended).await);
    }
}

impl Drop for ListenerHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Accepts connections, `most` at a time, and serves each in a task of its own. Ends only by being dropped.
pub(crate) async fn accept_connections<F>(
    source: &impl ConnectionSource,
    most: usize,
    connections: &mut JoinSet<()>,
    serve: impl Fn(Box<dyn TransportStream>) -> F,
) where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(most));
    loop {
        let accepted = tokio::select! {
            Some(ended) = connections.join_next() => {
                if let Err(error) = ended {
                    tracing::error!(%error, "the task of a connection failed");
                }
                continue;
            }
            accepted = accept(source, &permits) => accepted,
        };
        match accepted {
            Ok((stream, permit)) => {
                let serving = serve(stream);
                connections.spawn(async move {
                    if let Err(error) = serving.await {
                        tracing::debug!(%error, "a connection from another server broke");
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// The next connection, once there is a permit for it.
async fn accept(
    source: &impl ConnectionSource,
    permits: &Arc<Semaphore>,
) -> io::Result<(Box<dyn TransportStream>, OwnedSemaphorePermit)> {
    let permit = Arc::clone(permits).acquire_owned().await;
    let permit = permit.map_err(io::Error::other)?;
    Ok((source.accept().await?, permit))
}

/// The TLS side of a listener, and whom it admits.
#[derive(Clone)]
pub(crate) struct TlsEntrance {
    tls: TlsAcceptor,
    admission: AdmissionPolicy,
    /// Empty: this server relays nothing.
    pub(crate) relay: Arc<OnceLock<Box<dyn Relay>>>,
}

/// The caller on an open connection.
#[derive(Clone)]
pub(crate) struct AuthenticatedCaller {
    certificate: Arc<PeerCertificate>,
    binding: ChannelBinding,
    admission: AdmissionPolicy,
}

impl TlsEntrance {
    /// For connections that speak `protocol` (an ALPN name).
    pub(crate) fn new(tls: MutualTls, protocol: &[u8]) -> Self {
        let MutualTls {
            mut config,
            admission,
        } = tls;
        config.alpn_protocols = [protocol, ALPN_ECHO, ALPN_RELAY].map(<[u8]>::to_vec).into();
        Self {
            tls: TlsAcceptor::from(Arc::new(config)),
            admission,
            relay: Arc::default(),
        }
    }

    /// For the local socket, which has no side protocols.
    pub(crate) fn local(mut tls: MutualTls, name: &LocalName) -> Self {
        tls.config.alpn_protocols = vec![name.protocol.clone()];
        Self {
            tls: TlsAcceptor::from(Arc::new(tls.config)),
            admission: tls.admission,
            relay: Arc::default(),
        }
    }

    /// Serves a connection for an echo or a relay to its end. Returns any other one.
    pub(crate) async fn unless_side_protocol(
        &self,
        stream: ServerStream,
        caller: &AuthenticatedCaller,
    ) -> io::Result<Option<ServerStream>> {
        match (stream.get_ref().1.alpn_protocol(), self.relay.get()) {
            (Some(ALPN_ECHO), _) => side_protocols::answer_echo(stream).await?,
            (Some(ALPN_RELAY), Some(relay)) => {
                caller
                    .serve(side_protocols::answer_relay(stream, &**relay))
                    .await?
            }
            (Some(ALPN_RELAY), None) => {}
            _ => return Ok(Some(stream)),
        }
        Ok(None)
    }

    /// Does the TLS handshake, which proves who calls.
    pub(crate) async fn handshake(
        &self,
        stream: Box<dyn TransportStream>,
    ) -> io::Result<(ServerStream, AuthenticatedCaller)> {
        self.authenticate(Box::new(LargeReads::new(stream))).await
    }

    /// The same on the local socket, which is returned without TLS.
    pub(crate) async fn handshake_locally(
        &self,
        stream: Box<dyn TransportStream>,
    ) -> io::Result<(Box<dyn TransportStream>, AuthenticatedCaller)> {
        let (mut stream, caller) = self.authenticate(stream).await?;
        if stream.get_ref().1.alpn_protocol().is_none() {
            return Err(io::Error::other("the caller named no protocol"));
        }
        // The caller has read all records of TLS when it has this byte.
        stream.write_u8(0).await?;
        stream.flush().await?;
        Ok((stream.into_inner().0, caller))
    }

    async fn authenticate(
        &self,
        stream: Box<dyn TransportStream>,
    ) -> io::Result<(ServerStream, AuthenticatedCaller)> {
        let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.tls.accept(stream)).await;
        let stream =
            accepted.map_err(|_| io::Error::other("the TLS handshake takes too long"))??;
        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        let certificate =
            certificate.ok_or_else(|| io::Error::other("the caller showed no certificate"))?;
        let binding = session.export_keying_material([0; 32], CHANNEL_BINDING_LABEL, None);
        let caller = AuthenticatedCaller {
            binding: ChannelBinding(binding.map_err(io::Error::other)?),
            certificate: Arc::new(PeerCertificate::parse(certificate).map_err(io::Error::other)?),
            admission: self.admission.clone(),
        };
        Ok((stream, caller))
    }
}

impl AuthenticatedCaller {
    pub(crate) fn identity(&self) -> &Identity {
        &self.certificate.identity
    }

    /// Answers a request, if the caller is still admitted.
    pub(crate) async fn call(
        self,
        service: Arc<dyn Service>,
        mut request: Request,
    ) -> CallResponse {
        request.extensions_mut().insert(self.binding);
        if !self.admission.admits(&self.certificate) {
            let caller = &self.certificate.identity;
            tracing::warn!(%caller, "a call was refused, because its caller is no longer admitted");
            return make_response(StatusCode::FORBIDDEN, "your certificate is not admitted");
        }
        let path = request.uri().path();
        let span = trace::call_span(request.method(), path, request.headers());
        let answer = service.handle(self.certificate, request);
        answer.instrument(span).await
    }

    /// Serves the connection until it ends, or the caller is no longer admitted.
    pub(crate) async fn serve<E>(
        &self,
        connection: impl Future<Output = Result<(), E>>,
    ) -> io::Result<()>
    where
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let served = self
            .admission
            .serve_while_admitted(&self.certificate, connection)
            .await;
        served.unwrap_or(Ok(())).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: nobody accepts, so a connection beyond the backlog is never established.
    #[tokio::test]
    async fn a_burst_of_connections_finds_room() {
        let (_socket, address) = listen_tcp(([127, 0, 0, 1], 0).into()).unwrap();
        let connect = |_| std::net::TcpStream::connect_timeout(&address, Duration::from_secs(20));
        let connections: io::Result<Vec<_>> = (0..300).map(connect).collect();
        assert_eq!(connections.unwrap().len(), 300);
    }
}
