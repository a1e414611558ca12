//! An address with TLS.

use ca::{AdmissionPolicy, MutualTls};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// The current TLS configuration.
pub(super) type TlsConfigReceiver = watch::Receiver<Arc<rustls::ServerConfig>>;

/// An address served over TLS.
pub struct TlsEndpoint {
    pub address: SocketAddr,
    /// The server's certificate, and which clients may connect. A connection keeps the configuration that it began
    /// with. Each configuration has its own sessions, so no session is resumed under another certificate.
    pub tls: watch::Receiver<Arc<rustls::ServerConfig>>,
    /// Who may stay connected. `None`: every client that TLS accepts.
    pub admission: Option<AdmissionPolicy>,
}

impl TlsEndpoint {
    /// An address with one configuration.
    pub fn fixed(address: SocketAddr, tls: Arc<rustls::ServerConfig>) -> Self {
        let (_, tls) = watch::channel(tls);
        Self::reloading(address, tls)
    }

    /// An address whose configuration can change.
    pub fn reloading(address: SocketAddr, tls: watch::Receiver<Arc<rustls::ServerConfig>>) -> Self {
        Self {
            address,
            tls,
            admission: None,
        }
    }

    /// An address for holders of the cluster's certificates.
    pub fn mutual(address: SocketAddr, tls: MutualTls) -> Self {
        let MutualTls { config, admission } = tls;
        Self {
            admission: Some(admission),
            ..Self::fixed(address, Arc::new(config))
        }
    }
}
