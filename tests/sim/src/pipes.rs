//! Pipes instead of sockets, for the real network stack: HTTP/2 over mutual TLS, and the search for the leader. Pipes
//! are sometimes slow, and sometimes break. If one end is disconnected, its pipes carry nothing and report no error.

use crate::wires::{End, Wires};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rpc::{AddressResolver, ConnectionSource, Segments, SocketOptions, TransportStream};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::mpsc;
use types::NodeId;

/// Capacity of a pipe.
const ROOM: usize = 256 << 10;

/// The servers that can be reached.
pub(crate) struct Pipes {
    wires: Arc<Wires>,
    doors: Mutex<BTreeMap<NodeId, mpsc::UnboundedSender<DuplexStream>>>,
}

impl Pipes {
    pub(crate) fn new(wires: Arc<Wires>) -> Arc<Self> {
        let doors = Mutex::default();
        Arc::new(Self { wires, doors })
    }

    /// Accepts connections for a server. An earlier listener of that server gets no more.
    pub(crate) fn door(&self, server: NodeId) -> impl ConnectionSource {
        let (sender, arriving) = mpsc::unbounded_channel();
        self.doors.lock().insert(server, sender);
        Arrivals(tokio::sync::Mutex::new(arriving))
    }

    /// The servers, as one end reaches them.
    pub(crate) fn seen_by(self: &Arc<Self>, from: End) -> Arc<dyn AddressResolver> {
        let pipes = Arc::clone(self);
        Arc::new(Seen { pipes, from })
    }

    async fn connect(
        &self,
        from: End,
        server: NodeId,
        segments: Segments,
    ) -> io::Result<Box<dyn TransportStream>> {
        let to = End::Metadata(server.get());
        self.wires.flow(from, to, 0).await?;
        let (near, ours) = duplex(ROOM);
        let (far, theirs) = duplex(ROOM);
        let door = self.doors.lock().get(&server).cloned();
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let door = door.ok_or_else(refused)?;
        door.send(far).map_err(|_| refused())?;
        let wires = Arc::clone(&self.wires);
        tokio::spawn(async move {
            let ((from_near, to_near), (from_far, to_far)) = (split(ours), split(theirs));
            tokio::select! {
                () = carry(&wires, (from, to), segments, from_near, to_far) => {}
                () = carry(&wires, (to, from), segments, from_far, to_near) => {}
            }
        });
        Ok(Box::new(near))
    }
}

/// Carries bytes in one direction until the pipe breaks or its beginning is closed.
async fn carry(
    wires: &Wires,
    (from, to): (End, End),
    segments: Segments,
    mut source: ReadHalf<DuplexStream>,
    mut sink: WriteHalf<DuplexStream>,
) {
    let mut bytes = vec![0; ROOM];
    while let Ok(count) = source.read(&mut bytes).await
        && count > 0
        && wires
            .flow(from, to, if segments == Segments::Full { count } else { 0 })
            .await
            .is_ok()
        && sink.write_all(&bytes[..count]).await.is_ok()
    {}
}

struct Seen {
    pipes: Arc<Pipes>,
    from: End,
}

impl AddressResolver for Seen {
    fn resolve(&self, _node: NodeId) -> Option<types::HostAddress> {
        None
    }

    fn connect(
        &self,
        node: NodeId,
        options: SocketOptions,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        let (pipes, from) = (Arc::clone(&self.pipes), self.from);
        async move { pipes.connect(from, node, options.segments).await }.boxed()
    }
}

struct Arrivals(tokio::sync::Mutex<mpsc::UnboundedReceiver<DuplexStream>>);

impl ConnectionSource for Arrivals {
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn TransportStream>>> {
        async move {
            match self.0.lock().await.recv().await {
                Some(stream) => Ok(Box::new(stream) as Box<dyn TransportStream>),
                // A newer listener has replaced this one.
                None => std::future::pending().await,
            }
        }
        .boxed()
    }
}
