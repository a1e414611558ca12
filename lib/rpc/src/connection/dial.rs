//! The caller's end of a connection, the examination of its link, and why a call brought no answer.

use crate::connection::addresses::{AddressResolver, TransportStream};
use crate::connection::large_io::LargeReads;
use crate::connection::link::{self, Doubt, Echo, Examination, Link};
use crate::connection::local::LocalName;
use crate::connection::side_protocols::{self, ALPN_RELAY, MAX_ECHO_ROUNDS};
use crate::connection::socket::{ResendMeter, Segments, SocketOptions};
use ca::{Credentials, Identity};
use futures::future::BoxFuture;
use messages::trouble::{Complaint, Symptom};
use parking_lot::Mutex;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use types::NodeId;

const ECHO_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) type Stream = TlsStream<Box<dyn TransportStream>>;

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
    link: Mutex<Link>,
}

impl Dialer {
    /// For connections to `peer` that speak `protocol` (an ALPN name).
    pub(crate) fn new(
        credentials: &Credentials,
        peer: Identity,
        addresses: Arc<dyn AddressResolver>,
        protocol: &[u8],
    ) -> Result<Arc<Self>, rustls::Error> {
        let mut tls = credentials.client()?;
        tls.alpn_protocols = vec![protocol.to_vec()];
        Ok(Arc::new(Self {
            peer,
            tls: TlsConnector::from(Arc::new(tls)),
            addresses,
            link: Mutex::default(),
        }))
    }

    pub(crate) fn peer(&self) -> &Identity {
        &self.peer
    }

    /// Connects. TLS proves that the other end is this very server.
    pub(crate) async fn connect(&self, options: SocketOptions) -> io::Result<Stream> {
        let socket = self.addresses.connect(self.node(), options).await?;
        self.secure(&self.tls, socket).await
    }

    /// The same by the server's local socket, which is returned without TLS.
    pub(crate) async fn connect_locally(
        &self,
        name: &LocalName,
    ) -> io::Result<Box<dyn TransportStream>> {
        let socket = name.connect().await?;
        let tls = self.tls_offering(vec![name.protocol.clone()]);
        let mut stream = tls.connect(self.peer.server_name(), socket).await?;
        if stream.get_ref().1.alpn_protocol() != Some(&name.protocol) {
            return Err(io::Error::other("the local socket leads to another host"));
        }
        stream.read_u8().await?;
        Ok(stream.into_inner().0)
    }

    /// As [`Self::connect`], through the server of another dialer.
    pub(crate) async fn connect_through(&self, relay: &Self) -> io::Result<Stream> {
        let socket = relay.socket(Segments::for_link(relay.symptom())).await?;
        let tls = relay.tls_offering(vec![ALPN_RELAY.to_vec()]);
        let mut stream = relay.secure(&tls, socket).await?;
        side_protocols::ask_relay(&mut stream, self.node()).await?;
        self.secure(&self.tls, Box::new(stream)).await
    }

    pub(crate) fn socket(
        &self,
        segments: Segments,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        self.addresses.connect(self.node(), segments.into())
    }

    /// What is wrong with the link, for somebody who is about to use it.
    pub(crate) fn symptom(&self) -> Option<Symptom> {
        self.link.lock().symptom_for_call()
    }

    pub(crate) fn complaint(&self) -> Option<Complaint> {
        let (symptom, lasted) = self.link.lock().trouble()?;
        Some(Complaint {
            symptom,
            peer: self.peer.node,
            seconds: lasted.as_secs(),
        })
    }

    /// Has the link examined in the background, unless that was done recently.
    pub(crate) fn doubt(self: &Arc<Self>, doubt: Doubt) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && self.link.lock().doubt(doubt, Instant::now())
        {
            runtime.spawn(Self::examine(Arc::downgrade(self)));
        }
    }

    /// Ends when the link is sound, unused or dropped.
    async fn examine(dialer: Weak<Self>) {
        while let Some(dialer) = dialer.upgrade() {
            let (began, meter) = (Instant::now(), Arc::<ResendMeter>::default());
            let small = SocketOptions {
                segments: Segments::Small,
                meter: Some(Arc::clone(&meter)),
            };
            let (full, small) = futures::join!(
                dialer.echo(SocketOptions::default(), 1),
                dialer.echo(small, MAX_ECHO_ROUNDS)
            );
            let seen = Examination {
                full,
                small,
                resent: meter.resent(),
            };
            if !dialer.learn(seen, began) {
                return;
            }
            drop((dialer, meter));
            sleep(link::PAUSE).await;
        }
    }

    fn learn(&self, seen: Examination, began: Instant) -> bool {
        let symptom = |link: &Link| link.trouble().map(|(symptom, _)| symptom.name());
        let (before, goes_on, after) = {
            let mut link = self.link.lock();
            (
                symptom(&link),
                link.learn(seen, began, Instant::now()),
                symptom(&link),
            )
        };
        if before != after {
            let state = after.unwrap_or("sound");
            tracing::debug!(peer = %self.peer, state, "the link to a server has changed");
        }
        goes_on
    }

    async fn echo(&self, options: SocketOptions, rounds: usize) -> Echo {
        let deadline = Instant::now() + ECHO_TIMEOUT;
        let Ok(Ok(socket)) =
            timeout_at(deadline, self.addresses.connect(self.node(), options)).await
        else {
            return Echo::NotConnected;
        };
        let mut answered = 0;
        let echo = async {
            let tls = self.tls_offering(side_protocols::echo_offer());
            let mut stream = self.secure(&tls, socket).await?;
            while answered < rounds {
                side_protocols::ask_echo(&mut stream).await?;
                answered += 1;
            }
            io::Result::Ok(())
        };
        match timeout_at(deadline, echo).await {
            Ok(Ok(())) => Echo::Answered,
            _ if answered > 0 => Echo::Answered,
            // TLS has refused, as it does if a certificate is wrong. The link is not the reason.
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => Echo::Answered,
            Ok(Err(_)) => Echo::NotConnected,
            Err(_) => Echo::Unanswered,
        }
    }

    async fn secure(
        &self,
        tls: &TlsConnector,
        socket: Box<dyn TransportStream>,
    ) -> io::Result<Stream> {
        let socket: Box<dyn TransportStream> = Box::new(LargeReads::new(socket));
        tls.connect(self.peer.server_name(), socket).await
    }

    fn tls_offering(&self, protocols: Vec<Vec<u8>>) -> TlsConnector {
        let mut config = rustls::ClientConfig::clone(self.tls.config());
        config.alpn_protocols = protocols;
        TlsConnector::from(Arc::new(config))
    }

    fn node(&self) -> NodeId {
        self.peer.node.unwrap_or_else(|| NodeId::new(0))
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
