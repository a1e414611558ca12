//! The local socket of a storage server, by which a gateway on the same host reaches it without a wire.
//!
//! ```text
//! connect --> both ends have one user --> mutual TLS handshake --> one byte from the server --> no TLS from here on
//! ```
//!
//! The socket is abstract, so it belongs to one network namespace. It has no permissions, and anybody may take its name
//! first. Whoever stood between the two ends could pass the handshake on, and then speak as the gateway. So each end asks
//! the kernel for the user of the other, and the handshake names the kernel's boot id, which rules out a relay between hosts.

use crate::connection::accept::ConnectionSource;
use crate::connection::addresses::TransportStream;
use ca::Identity;
use futures::FutureExt;
use futures::future::BoxFuture;
use socket2::SockRef;
use std::sync::LazyLock;
use std::{fs, io};
use tokio::net::{UnixListener, UnixStream};
use types::NodeId;

/// A whole shard, as far as `net.core.wmem_max` allows. Each refill of the buffer wakes both ends.
const SEND_BUFFER_BYTES: usize = 1 << 20;
/// The kernel shows this for every user that a user namespace does not map.
const UNMAPPED_USER: u32 = 65534;

static BOOT_ID: LazyLock<Option<String>> = LazyLock::new(|| {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().to_owned()).filter(|it| !it.is_empty())
});

/// What both ends call the socket of one server.
pub(crate) struct LocalName {
    path: String,
    /// For the TLS handshake.
    pub(crate) protocol: Vec<u8>,
}

pub(crate) struct LocalListener(UnixListener);

impl LocalName {
    pub(crate) fn of(server: &Identity) -> io::Result<Self> {
        let boot = BOOT_ID.as_ref();
        let boot = boot.ok_or_else(|| io::Error::other("the kernel's boot id cannot be read"))?;
        let (cluster, node) = (server.cluster, server.node.map_or(0, NodeId::get));
        let cluster = u128::from_be_bytes(*cluster.as_bytes());
        Ok(Self {
            path: format!("\0strongroom/{cluster:032x}/{node}/{boot}"),
            protocol: format!("strongroom-local/{boot}").into_bytes(),
        })
    }

    pub(crate) fn listen(&self) -> io::Result<LocalListener> {
        UnixListener::bind(&self.path).map(LocalListener)
    }

    /// Fails at once if no process of this user listens there.
    pub(crate) async fn connect(&self) -> io::Result<Box<dyn TransportStream>> {
        of_own_user(UnixStream::connect(&self.path).await?)
    }
}

impl ConnectionSource for LocalListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn TransportStream>>> {
        async move {
            loop {
                match of_own_user(self.0.accept().await?.0) {
                    Ok(stream) => return Ok(stream),
                    Err(error) => tracing::debug!(%error, "a local connection was refused"),
                }
            }
        }
        .boxed()
    }
}

fn of_own_user(stream: UnixStream) -> io::Result<Box<dyn TransportStream>> {
    let user = stream.peer_cred()?.uid();
    if user != rustix::process::geteuid().as_raw() || user == UNMAPPED_USER {
        let why = format!("the other end runs as the user {user}");
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    SockRef::from(&stream).set_send_buffer_size(SEND_BUFFER_BYTES)?;
    Ok(Box::new(stream))
}
