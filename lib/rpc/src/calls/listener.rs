//! The server's end: accepts connections, and gives their calls to a [`Service`].

use crate::calls::{CONNECTION_WINDOW, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, STREAM_WINDOW};
use crate::connection::accept::{
    ConnectionSource, ListenerHandle, TlsEntrance, accept_connections, listen_tcp,
};
use crate::connection::addresses::TransportStream;
use crate::connection::side_protocols::Relay;
use crate::service::Service;
use ca::{ALPN_HTTP2, MutualTls};
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::task::JoinSet;

/// The most connections at a time: a few from every server of a cluster, and its echoes.
const MAX_CONNECTIONS: usize = 2048;
/// Calls at a time on one connection: room for the commands and the lookups of a large gateway. hyper allows 200.
const MAX_STREAMS: u32 = 1024;

/// Listens for calls. Dropping it closes the socket and all connections.
pub struct Listener {
    handle: ListenerHandle,
    entrance: TlsEntrance,
}

impl Listener {
    /// Listens on a TCP address.
    ///
    /// # Errors
    /// When the address is in use.
    pub async fn bind(
        address: SocketAddr,
        tls: MutualTls,
        service: Arc<dyn Service>,
    ) -> io::Result<Self> {
        let (socket, address) = listen_tcp(address)?;
        Ok(Self::open(socket, address, tls, service))
    }

    /// Listens for connections from `source`. [`Self::address`] will return `address`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn open(
        source: impl ConnectionSource,
        address: SocketAddr,
        tls: MutualTls,
        service: Arc<dyn Service>,
    ) -> Self {
        let entrance = TlsEntrance::new(tls, ALPN_HTTP2);
        let kept = entrance.clone();
        let handle = ListenerHandle::spawn(address, |mut stopped| async move {
            let mut connections = JoinSet::new();
            let serve = |stream| serve_connection(stream, entrance.clone(), Arc::clone(&service));
            tokio::select! {
                () = accept_connections(&source, MAX_CONNECTIONS, &mut connections, serve) => {}
                _ = stopped.wait_for(|stop| *stop) => {}
            }
            drop(source);
            connections.shutdown().await;
        });
        Self {
            handle,
            entrance: kept,
        }
    }

    /// From now on, connects callers with other servers if they ask. Only the first call counts.
    pub fn relay_by(&self, relay: impl Relay) {
        self.entrance.relay.get_or_init(|| Box::new(relay));
    }

    /// The address, with the port that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.handle.address()
    }

    /// Closes the socket and all connections. Returns when no task is left.
    pub async fn close(&self) {
        self.handle.close().await;
    }
}

async fn serve_connection(
    stream: Box<dyn TransportStream>,
    entrance: TlsEntrance,
    service: Arc<dyn Service>,
) -> io::Result<()> {
    let (stream, caller) = entrance.handshake(stream).await?;
    let Some(stream) = entrance.unless_side_protocol(stream, &caller).await? else {
        return Ok(());
    };
    let calling = caller.clone();
    let handle = service_fn(move |request| {
        let answer = calling.clone().call(Arc::clone(&service), request);
        async move { Ok::<_, Infallible>(answer.await) }
    });
    let connection = Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .max_concurrent_streams(MAX_STREAMS)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .serve_connection(TokioIo::new(stream), handle);
    caller.serve(connection).await
}
