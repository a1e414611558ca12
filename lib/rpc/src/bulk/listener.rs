//! The server's end: limits connections in number and time, and lets running requests finish at the end.

use super::callers::Callers;
use super::{ALLOWED_CONNECTIONS, ALPN_HTTP_1_1};
use crate::connection::accept::{
    AuthenticatedCaller, ConnectionSource, ListenerHandle, TlsEntrance, accept_connections,
    listen_tcp,
};
use crate::connection::addresses::TransportStream;
use crate::connection::large_io::allow_large_writes;
use crate::connection::local::LocalName;
use crate::connection::self_wakes::AbsorbSelfWakes;
use crate::connection::socket::avoid_bbr;
use crate::connection::throughput::{MinThroughput, StallGuard};
use crate::service::Service;
use ca::{Identity, MutualTls};
use futures::future::join_all;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use types::ByteCount;

/// A server takes this much from TLS at a time. More would leave a core's own cache before it is copied to its place.
const READ_BYTES: usize = 128 << 10;

/// Limits of a listener. The defaults are for production.
#[derive(Clone, Debug)]
pub struct BulkLimits {
    /// Open connections, which the callers share. Further ones wait in the kernel's backlog. Each has at most one request
    /// in progress.
    pub connections: usize,
    /// How long the head of a request may take. An idle connection is closed after the same time.
    pub head: Duration,
    /// How long a body may make the server wait, in total, for every `least` bytes in either direction.
    pub idle: Duration,
    /// See `idle`.
    pub least: ByteCount,
    /// How long requests in progress may take to finish when the listener is closed.
    pub drain: Duration,
}

impl Default for BulkLimits {
    fn default() -> Self {
        Self {
            connections: 4096,
            head: Duration::from_secs(60),
            idle: Duration::from_secs(10),
            least: ByteCount::new(64 << 10),
            drain: Duration::from_secs(20),
        }
    }
}

impl BulkLimits {
    /// The lowest allowed throughput of a body.
    pub fn pace(&self) -> MinThroughput {
        MinThroughput::new(self.idle, self.least)
    }
}

/// Listens for bulk. Dropping it closes the socket and all connections.
pub struct BulkListener {
    wire: ListenerHandle,
    local: Option<ListenerHandle>,
    shared: Shared,
}

/// What the connections of both sockets share.
#[derive(Clone)]
struct Shared {
    service: Arc<dyn Service>,
    limits: BulkLimits,
    callers: Arc<Callers>,
}

#[derive(Clone)]
enum Entrance {
    Wire(TlsEntrance),
    Local(TlsEntrance),
}

impl BulkListener {
    /// Listens on a TCP address.
    ///
    /// # Errors
    /// When the address is in use.
    pub async fn bind(
        address: SocketAddr,
        tls: MutualTls,
        service: Arc<dyn Service>,
        limits: BulkLimits,
    ) -> io::Result<Self> {
        let (socket, address) = listen_tcp(address)?;
        avoid_bbr(&socket);
        Ok(Self::open(socket, address, tls, service, limits))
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
        limits: BulkLimits,
    ) -> Self {
        let entrance = Entrance::Wire(TlsEntrance::new(tls, ALPN_HTTP_1_1));
        let callers = Callers::new(limits.connections);
        let shared = Shared {
            service,
            limits,
            callers,
        };
        let serving = |stopped| serve(source, entrance, shared.clone(), stopped);
        Self {
            wire: ListenerHandle::spawn(address, serving),
            local: None,
            shared,
        }
    }

    /// Serves also on the local socket of `own`, with the same service and limits.
    ///
    /// # Errors
    /// When another process has taken the socket's name.
    pub fn listen_locally(&mut self, own: &Identity, tls: MutualTls) -> io::Result<()> {
        let name = LocalName::of(own)?;
        let (source, entrance) = (name.listen()?, TlsEntrance::local(tls, &name));
        let (entrance, shared) = (Entrance::Local(entrance), self.shared.clone());
        let serving = |stopped| serve(source, entrance, shared, stopped);
        self.local = Some(ListenerHandle::spawn(self.address(), serving));
        Ok(())
    }

    /// The address, with the port that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.wire.address()
    }

    /// Accepts no new requests, and lets those in progress finish within the drain time. Then closes all connections,
    /// and returns when no task is left.
    pub async fn close(&self) {
        join_all(
            self.local
                .iter()
                .chain([&self.wire])
                .map(ListenerHandle::close),
        )
        .await;
    }
}

async fn serve(
    source: impl ConnectionSource,
    entrance: Entrance,
    shared: Shared,
    mut stopped: watch::Receiver<bool>,
) {
    let limits = &shared.limits;
    let mut connections = JoinSet::new();
    let stopping = stopped.clone();
    let serve =
        |stream| serve_connection(stream, entrance.clone(), shared.clone(), stopping.clone());
    tokio::select! {
        () = accept_connections(&source, limits.connections, &mut connections, serve) => {}
        _ = stopped.wait_for(|stop| *stop) => {}
    }
    drop(source);
    let ended = async { while connections.join_next().await.is_some() {} };
    let drained = tokio::time::timeout(limits.drain, ended);
    if drained.await.is_err() {
        let cut = connections.len();
        tracing::warn!(
            cut,
            "the drain time is over; the remaining connections are closed"
        );
    }
    connections.shutdown().await;
}

async fn serve_connection(
    stream: Box<dyn TransportStream>,
    entrance: Entrance,
    Shared {
        service,
        limits,
        callers,
    }: Shared,
    mut stopped: watch::Receiver<bool>,
) -> io::Result<()> {
    let entered = tokio::select! {
        entered = entrance.enter(stream) => entered?,
        // No request is in progress yet, and a silent peer must not delay the end.
        _ = stopped.wait_for(|stop| *stop) => None,
    };
    let Some((stream, caller)) = entered else {
        return Ok(());
    };
    let seat = Arc::new(callers.seat(caller.identity().clone()));
    let (calling, seated) = (caller.clone(), Arc::clone(&seat));
    let handle = service_fn(move |request| {
        seated.begin_request();
        let answer = calling.clone().call(Arc::clone(&service), request);
        let seat = Arc::clone(&seated);
        async move {
            let mut answer = answer.await;
            let allowed = seat.end_request().into();
            answer.headers_mut().insert(ALLOWED_CONNECTIONS, allowed);
            Ok::<_, Infallible>(answer)
        }
    });
    let io = TokioIo::new(StallGuard::new(stream, limits.pace()));
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head)
        .max_buf_size(READ_BYTES)
        .serve_connection(io, handle);
    let served = async {
        let mut connection = pin!(connection);
        tokio::select! {
            biased;
            ended = AbsorbSelfWakes::new(connection.as_mut()) => return ended,
            () = seat.displaced() => {}
            _ = stopped.wait_for(|stop| *stop) => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    };
    caller.serve(served).await
}

impl Entrance {
    /// The stream for requests, and who makes them. `None`: the connection was for a side protocol.
    async fn enter(
        &self,
        stream: Box<dyn TransportStream>,
    ) -> io::Result<Option<(Box<dyn TransportStream>, AuthenticatedCaller)>> {
        let entrance = match self {
            Self::Local(entrance) => return entrance.handshake_locally(stream).await.map(Some),
            Self::Wire(entrance) => entrance,
        };
        let (stream, caller) = entrance.handshake(stream).await?;
        let Some(mut stream) = entrance.unless_side_protocol(stream, &caller).await? else {
            return Ok(None);
        };
        allow_large_writes(stream.get_mut().1);
        Ok(Some((Box::new(stream), caller)))
    }
}
