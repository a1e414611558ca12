//! Two small protocols that share the port and the mutual TLS of a listener. The handshake names them.
//!
//! ```text
//! echo    caller: some bytes                    server: the same bytes
//! relay   caller: u64 id of a server            server: one byte once it is connected; then it passes bytes both ways
//! ```
//!
//! A relay carries a whole TLS connection between the caller and the other server. It can neither read nor change a call,
//! and the other server sees the caller's own certificate.

use crate::connection::addresses::TransportStream;
use crate::connection::throughput::{MinThroughput, StallGuard};
use futures::future::BoxFuture;
use messages::trouble::JUMBO_FRAME_BYTES;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, split};
use tokio::time::timeout;
use types::{ByteCount, NodeId};

pub(super) const ALPN_ECHO: &[u8] = b"strongroom-echo";
pub(super) const ALPN_RELAY: &[u8] = b"strongroom-relay";
/// One round of an echo: more than a jumbo frame, and ten small segments. A new connection may send so many at once, and
/// any receiver has room for them. So the echo itself causes no loss.
const ECHO_BYTES: usize = 11_800;
pub(super) const MAX_ECHO_ROUNDS: usize = 10;
/// For a whole echo, and for a relay until it passes bytes.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects callers with servers that they cannot reach themselves.
pub trait Relay: Send + Sync + 'static {
    /// A connection before TLS. It refuses servers that it is not meant for.
    fn connect(&self, node: NodeId) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>>;
}

/// The protocols that a caller offers for an echo. Names without meaning make its first message fill a jumbo frame, so
/// that even a refused handshake shows that such frames arrive.
pub(super) fn echo_offer() -> Vec<Vec<u8>> {
    let filler = vec![b'-'; u8::MAX.into()];
    let mut names = vec![filler.clone(); JUMBO_FRAME_BYTES.div_ceil(filler.len())];
    names.push(ALPN_ECHO.to_vec());
    names
}

/// One round.
pub(super) async fn ask_echo(stream: &mut impl TransportStream) -> io::Result<()> {
    let mut bytes = vec![0; ECHO_BYTES];
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    stream.read_exact(&mut bytes).await.map(drop)
}

pub(super) async fn answer_echo(stream: impl TransportStream) -> io::Result<()> {
    let (from, mut to) = split(stream);
    let mut from = from.take((MAX_ECHO_ROUNDS * ECHO_BYTES) as u64);
    timeout(SERVER_TIMEOUT, copy(&mut from, &mut to))
        .await?
        .map(drop)
}

/// Afterwards the stream leads to `node`.
pub(super) async fn ask_relay(stream: &mut impl TransportStream, node: NodeId) -> io::Result<()> {
    stream.write_u64(node.get()).await?;
    stream.flush().await?;
    stream.read_u8().await.map(drop)
}

/// Ends as soon as either side does, or takes no more bytes. The two ends notice a silent connection themselves.
pub(super) async fn answer_relay(
    mut caller: impl TransportStream,
    relay: &dyn Relay,
) -> io::Result<()> {
    let connect = async {
        let server = relay.connect(NodeId::new(caller.read_u64().await?)).await?;
        caller.write_u8(0).await?;
        caller.flush().await?;
        io::Result::Ok(server)
    };
    let server = timeout(SERVER_TIMEOUT, connect).await??;
    let ((mut from_caller, mut to_caller), (mut from_server, mut to_server)) =
        (split(guarded(caller)), split(guarded(server)));
    tokio::select! {
        biased;
        ended = copy(&mut from_caller, &mut to_server) => ended.map(drop),
        ended = copy(&mut from_server, &mut to_caller) => ended.map(drop),
    }
}

fn guarded<T>(stream: T) -> StallGuard<T> {
    StallGuard::new(
        stream,
        MinThroughput::new(SERVER_TIMEOUT, ByteCount::new(1)),
    )
}
