//! The caller's end of a connection, and why a call brought no answer.

use crate::connection::addresses::{AddressResolver, TransportStream};
use crate::connection::large_reads::LargeReads;
use ca::{Credentials, Identity};
use std::future::Future;
use std::io;
use std::sync::Arc;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use types::NodeId;

/// Why a call brought no answer.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The call was not sent, and so not executed.
    #[error("{peer} cannot be reached: {why}")]
    NotSent {
        /// The server that was called.
        peer: Identity,
        /// What went wrong.
        why: Arc<str>,
    },
    /// The call was sent, and may have been executed.
    #[error("the call to {peer} broke: {why}")]
    Broken {
        /// The server that was called.
        peer: Identity,
        /// What went wrong.
        why: Arc<str>,
    },
}

/// Connects to one server.
pub(crate) struct Dialer {
    peer: Identity,
    tls: TlsConnector,
    addresses: Arc<dyn AddressResolver>,
}

impl Dialer {
    /// For connections to `peer` that speak `protocol` (an ALPN name).
    pub(crate) fn new(
        credentials: &Credentials,
        peer: Identity,
        addresses: Arc<dyn AddressResolver>,
        protocol: &[u8],
    ) -> Result<Self, rustls::Error> {
        let mut tls = credentials.client()?;
        tls.alpn_protocols = vec![protocol.to_vec()];
        Ok(Self {
            peer,
            tls: TlsConnector::from(Arc::new(tls)),
            addresses,
        })
    }

    pub(crate) fn peer(&self) -> &Identity {
        &self.peer
    }

    /// Connects. TLS proves that the other end is this very server.
    pub(crate) fn connect(
        &self,
    ) -> impl Future<Output = io::Result<TlsStream<Box<dyn TransportStream>>>> + Send + use<> {
        let node = self.peer.node.unwrap_or_else(|| NodeId::new(0));
        let socket = self.addresses.connect(node);
        let (tls, name) = (self.tls.clone(), self.peer.server_name());
        async move {
            let socket: Box<dyn TransportStream> = Box::new(LargeReads::new(socket.await?));
            tls.connect(name, socket).await
        }
    }

    pub(crate) fn not_sent(&self, why: impl Into<Arc<str>>) -> CallError {
        CallError::NotSent {
            peer: self.peer.clone(),
            why: why.into(),
        }
    }

    pub(crate) fn broken(&self, why: impl Into<Arc<str>>) -> CallError {
        CallError::Broken {
            peer: self.peer.clone(),
            why: why.into(),
        }
    }
}

/// An error with all its causes.
pub fn error_with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}
