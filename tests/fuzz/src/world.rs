//! A gateway without a cluster.

use crate::service::{NoDisks, Service, key};
use client::{Client, ClientConfig};
use gateway::{Authenticator, Gateway, GatewayConfig, Limits, SharingConfig, TrustedProxies};
use messages::metadata::WrittenLocation;
use seal::segment::{LastSegment, SegmentOpener};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use strongroom_wire::{Reply, try_exchange};
use tokio::runtime::Runtime;
use types::NodeId;

/// After this time without an answer, a client whose request may be incomplete closes its side.
const PATIENCE: Duration = Duration::from_millis(100);
/// A gateway must answer a request, or close the connection, within this time.
const LIMIT: Duration = Duration::from_secs(20);

/// A running gateway.
pub struct World {
    runtime: Runtime,
    gateway: Gateway,
    service: Arc<Service>,
}

impl World {
    /// Starts the gateway on a free port.
    ///
    /// # Panics
    /// If there is no free port.
    pub fn start() -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let service = Arc::new(Service::default());
        let gateway = runtime.block_on(async {
            let client = Client::start(
                ClientConfig::new(NodeId::new(1)),
                service.clone(),
                Arc::new(NoDisks),
            );
            let config = GatewayConfig {
                s3: Some(SocketAddr::from(([127, 0, 0, 1], 0))),
                behind_tls_proxy: false,
                proxies: TrustedProxies::default(),
                s3_tls: None,
                admin: None,
                region: None,
                domains: Vec::new(),
                signature_v2: false,
                signature_v2_forms: false,
                identity_providers: Vec::new(),
                events: None,
                sharing: SharingConfig::default(),
                limits: Limits::default(),
                leader: None,
            };
            let identity = Authenticator::new(service.clone());
            let started = Gateway::start(config, client, identity).await;
            started.expect("the gateway starts")
        });
        Self {
            runtime,
            gateway,
            service,
        }
    }

    /// The address of the gateway.
    pub(crate) fn address(&self) -> SocketAddr {
        self.gateway.addresses().s3.expect("it listens")
    }

    /// Runs a future to its end.
    pub(crate) fn run(&self, one: impl Future<Output = ()>) {
        self.runtime.block_on(one);
    }

    /// Sends a request. `None` if the server closed the connection without a valid answer. It may do that, but it must
    /// not hang.
    pub(crate) async fn send(&self, head: &[u8], body: &[u8]) -> Option<Reply> {
        let request = [head, body].concat();
        try_exchange(self.address(), &request, PATIENCE, LIMIT).await
    }

    /// The same for a request that is complete. The client keeps its side open, since closing it would end a request that
    /// is only slow.
    pub(crate) async fn send_whole(&self, head: &[u8], body: &[u8]) -> Option<Reply> {
        let request = [head, body].concat();
        try_exchange(self.address(), &request, LIMIT, LIMIT).await
    }

    /// Number of calls about buckets and objects.
    pub(crate) fn asked(&self) -> u64 {
        self.service.memory().asked
    }

    /// Removes the stored object.
    pub(crate) fn forget(&self) {
        self.service.memory().stored = None;
    }

    /// Sets whether GETs find the stored object, whatever they ask for.
    pub(crate) fn serve(&self, is_served: bool) {
        self.service.memory().is_served = is_served;
    }

    /// The key of the stored object.
    pub(crate) fn stored_key(&self) -> Option<String> {
        let memory = self.service.memory();
        let stored = memory.stored.as_ref()?;
        Some(stored.key.as_str().to_owned())
    }

    /// The plaintext of the stored object.
    pub(crate) fn stored(&self) -> Option<Vec<u8>> {
        let stored = self.service.memory().stored.take()?;
        let WrittenLocation::Inline { sealed } = stored.place else {
            panic!("more than a row was stored");
        };
        let provider = seal::provider::default();
        let opener = SegmentOpener::new(&*provider, stored.blob, &key());
        let plain = opener.open(0, LastSegment::Yes, &sealed).expect("it opens");
        assert_eq!(plain.len() as u64, stored.length.get());
        Some(plain.to_vec())
    }
}
