//! Where servers listen at the moment, and how to connect to them. That is TCP, unless an implementation replaces it.

use crate::connection::host_names::HOST_NAMES;
use crate::connection::socket::SocketOptions;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::RwLock;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use types::{HostAddress, NodeId};

/// Of one address of a host before the next. It is many round trips of a data centre, so the preferred address wins if it works.
const HEAD_START: Duration = Duration::from_millis(50);

/// A connection, before TLS.
pub trait TransportStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> TransportStream for T {}

/// Knows where servers listen. It is called for each attempt to connect, so that a server may move.
pub trait AddressResolver: Send + Sync + 'static {
    /// The present address of a server, if it is known.
    fn resolve(&self, node: NodeId) -> Option<HostAddress>;

    /// Connects to a server.
    fn connect(
        &self,
        node: NodeId,
        options: SocketOptions,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        let address = self.resolve(node);
        async move { connect_to_peer(node, address, "", &options).await }.boxed()
    }
}

/// Connects to a host by TCP. A host name is looked up, and each of its IP addresses is tried. No former address is
/// used, since the caller may not verify who answers. `written_in` says for an error message where the address is from.
///
/// # Errors
/// When the name has no IP address, or none of them accepts the connection.
pub async fn connect_tcp(address: &HostAddress, written_in: &str) -> io::Result<TcpStream> {
    let found = match address {
        HostAddress::Ip(address) => vec![*address],
        HostAddress::Name { name, port } => tokio::net::lookup_host((name.as_str(), *port))
            .await
            .map_err(|error| unresolved(name.as_str(), written_in, &error.to_string()))?
            .collect(),
    };
    let options = SocketOptions::default();
    let attempts = found.into_iter().map(|it| options.connect(it)).collect();
    first_to_connect(attempts).await
}

async fn connect_to_peer(
    node: NodeId,
    address: Option<HostAddress>,
    written_in: &str,
    options: &SocketOptions,
) -> io::Result<Box<dyn TransportStream>> {
    let found =
        match address.ok_or_else(|| io::Error::other("its address is not known"))? {
            HostAddress::Ip(address) => vec![address],
            HostAddress::Name { name, port } => HOST_NAMES
                .addresses(node, name.as_str(), port)
                .await
                .map_err(|why| unresolved(name.as_str(), written_in, &why))?,
        };
    let attempts = found.into_iter().map(|it| options.connect(it)).collect();
    Ok(Box::new(first_to_connect(attempts).await?))
}

/// Begins the next attempt when one has failed or had its head start, and lets the earlier ones go on (RFC 8305). So an
/// address that drops packets does not hide the others.
async fn first_to_connect<T>(
    mut waiting: VecDeque<impl Future<Output = io::Result<T>>>,
) -> io::Result<T> {
    let mut running = FuturesUnordered::new();
    let mut failure = io::Error::other("the host has no IP address");
    loop {
        running.extend(waiting.pop_front());
        let ended = if waiting.is_empty() {
            Ok(running.next().await)
        } else {
            timeout(HEAD_START, running.next()).await
        };
        match ended {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_) => {}
        }
    }
}

fn unresolved(name: &str, written_in: &str, why: &str) -> io::Error {
    let place = match written_in {
        "" => String::new(),
        place => format!(", which is written in {place},"),
    };
    io::Error::other(format!(
        "the host name {name}{place} cannot be looked up: {why}"
    ))
}

/// The addresses that one process knows. All clones share them.
#[derive(Clone, Default)]
pub struct AddressBook {
    /// Where they are written, for error messages; empty if that does not help anybody.
    written_in: Arc<str>,
    /// Each server's addresses so far. The last is the present one.
    addresses: Arc<RwLock<BTreeMap<NodeId, Vec<HostAddress>>>>,
}

impl AddressBook {
    /// A book for addresses that are written in this place.
    pub fn written_in(place: &str) -> Self {
        Self {
            written_in: place.into(),
            ..Self::default()
        }
    }

    /// Sets the address of a server.
    pub fn set(&self, node: NodeId, address: impl Into<HostAddress>) {
        let (mut book, address) = (self.addresses.write(), address.into());
        let known = book.entry(node).or_default();
        known.retain(|it| *it != address);
        known.push(address);
    }

    fn has_left(&self, node: NodeId, address: &HostAddress) -> bool {
        let book = self.addresses.read();
        let known = book.get(&node).and_then(|all| all.split_last());
        known.is_some_and(|(_, former)| former.contains(address))
    }
}

impl AddressResolver for AddressBook {
    fn resolve(&self, node: NodeId) -> Option<HostAddress> {
        let book = self.addresses.read();
        book.get(&node)?.last().cloned()
    }

    fn connect(
        &self,
        node: NodeId,
        options: SocketOptions,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        let (address, place) = (self.resolve(node), Arc::clone(&self.written_in));
        async move { connect_to_peer(node, address, &place, &options).await }.boxed()
    }
}

/// The configured addresses of servers, and for other servers the addresses that the cluster reports. A configured
/// address takes precedence, because networks differ, until the cluster reports a move away from it.
pub struct FallbackAddresses {
    configured: Arc<dyn AddressResolver>,
    discovered: AddressBook,
}

impl FallbackAddresses {
    /// Tries `configured` first, then `discovered`.
    pub fn new(configured: Arc<dyn AddressResolver>, discovered: AddressBook) -> Self {
        Self {
            configured,
            discovered,
        }
    }

    fn source(&self, node: NodeId) -> &dyn AddressResolver {
        let is_discovered = match self.configured.resolve(node) {
            Some(address) => self.discovered.has_left(node, &address),
            None => self.discovered.resolve(node).is_some(),
        };
        if is_discovered {
            &self.discovered
        } else {
            &*self.configured
        }
    }
}

impl AddressResolver for FallbackAddresses {
    fn resolve(&self, node: NodeId) -> Option<HostAddress> {
        self.source(node).resolve(node)
    }

    fn connect(
        &self,
        node: NodeId,
        options: SocketOptions,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        self.source(node).connect(node, options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// A name is looked up for each connection. An error says which name, and where it is written.
    #[tokio::test]
    async fn names_are_looked_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (book, node) = (
            AddressBook::written_in("[metadata] of gateway.toml"),
            NodeId::new(1),
        );
        let set = |address: String| book.set(node, address.parse::<HostAddress>().unwrap());
        set(format!("localhost:{port}"));
        assert!(book.connect(node, SocketOptions::default()).await.is_ok());
        set(format!("nowhere.invalid:{port}"));
        let error = book
            .connect(node, SocketOptions::default())
            .await
            .err()
            .unwrap()
            .to_string();
        let expected =
            "the host name nowhere.invalid, which is written in [metadata] of gateway.toml, cannot";
        assert!(error.starts_with(expected), "{error}");
    }

    /// Each attempt is a number of milliseconds, after which it connects or fails.
    #[tokio::test(start_paused = true)]
    async fn a_silent_address_does_not_hide_the_others() {
        type Attempt = (u64, bool);
        const SILENT: Attempt = (100_000, false);
        async fn attempt((place, (millis, connects)): (usize, Attempt)) -> io::Result<usize> {
            tokio::time::sleep(Duration::from_millis(millis)).await;
            connects.then_some(place).ok_or(io::Error::other("refused"))
        }
        for (attempts, expected) in [
            (vec![(20, true), (1, true)], (Some(0), 20)),
            (vec![SILENT, SILENT, (1, true)], (Some(2), 101)),
            (vec![(2, false), (1, true)], (Some(1), 3)),
            (vec![(200, true), (1, false)], (Some(0), 200)),
            (vec![(200, false), (1, false)], (None, 200)),
            (vec![], (None, 0)),
        ] {
            let began = tokio::time::Instant::now();
            let waiting = attempts.iter().copied().enumerate().map(attempt);
            let first = first_to_connect(waiting.collect()).await;
            let found = (first.ok(), began.elapsed().as_millis());
            assert_eq!(found, expected, "{attempts:?}");
        }
    }

    #[test]
    fn a_configured_address_counts_until_its_server_leaves_it() {
        let (node, configured, reported) = (
            NodeId::new(1),
            AddressBook::default(),
            AddressBook::default(),
        );
        let at = |host| format!("{host}:1").parse::<HostAddress>().unwrap();
        configured.set(node, at("a"));
        let addresses = FallbackAddresses::new(Arc::new(configured), reported.clone());
        for (report, used) in [("b", "a"), ("c", "a"), ("a", "a"), ("b", "b"), ("a", "a")] {
            reported.set(node, at(report));
            assert_eq!(addresses.resolve(node), Some(at(used)));
        }
    }
}
