//! Where servers listen at the moment, and how to connect to them. That is TCP, unless an implementation replaces it.

use crate::connection::socket::SocketOptions;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use types::{HostAddress, NodeId};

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
        async move { open(address, "", &options).await }.boxed()
    }
}

/// Connects to a server by TCP. A host name is looked up, and each of its IP addresses is tried. `written_in` says for an
/// error message where the address is from.
///
/// # Errors
/// When the name has no IP address, or none of them accepts the connection.
pub async fn connect_tcp(address: &HostAddress, written_in: &str) -> io::Result<TcpStream> {
    connect_with(address, written_in, &SocketOptions::default()).await
}

async fn connect_with(
    address: &HostAddress,
    written_in: &str,
    options: &SocketOptions,
) -> io::Result<TcpStream> {
    let (name, port) = match address {
        HostAddress::Ip(address) => return options.connect(*address).await,
        HostAddress::Name { name, port } => (name.as_str(), *port),
    };
    let found = tokio::net::lookup_host((name, port)).await;
    let found = found.map_err(|error| unresolved(name, written_in, &error.to_string()))?;
    let mut failure = unresolved(name, written_in, "it has no IP address");
    for address in found {
        match options.connect(address).await {
            Ok(socket) => return Ok(socket),
            Err(error) => failure = error,
        }
    }
    Err(failure)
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

async fn open(
    address: Option<HostAddress>,
    written_in: &str,
    options: &SocketOptions,
) -> io::Result<Box<dyn TransportStream>> {
    let address = address.ok_or_else(|| io::Error::other("its address is not known"))?;
    let socket = connect_with(&address, written_in, options).await?;
    Ok(Box::new(socket))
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
        async move { open(address, &place, &options).await }.boxed()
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
