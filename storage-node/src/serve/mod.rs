//! The shard service over the network: HTTP/1.1 with mutual TLS.
//!
//! ```text
//! gateways       put, read, describe, report, scrub ─┐
//! other servers  read, describe, report ─────────────┴─► certificate ─► route ─► memory ─► shard service
//! metadata       files of the metadata's copy ─────────► certificate ─► disks
//! operators      admin API of the process ─────────────► certificate ─► admin API
//! ```
//!
//! The service behind it decides everything; this module only adds limits. The number of connections is limited,
//! and each has one request in progress. Memory for bodies is reserved from two budgets, one for each direction,
//! before a body or a disk is read. If a budget is used up, a request waits in line, and at last gets `Busy`. The same holds for a disk
//! that already has more than is free, so that one that hangs does not take the memory of the others. A connection
//! that is too slow is closed. A response holds its memory until it is sent, but nothing of the disk.

mod budget;
mod handler;
mod meter;

use ca::{Credentials, Identity, Role};
use handler::RequestHandler;
use machine::Machine;
use messages::{ScrubService, ShardStore};
use rpc::Service;
use rpc::bulk::{BulkLimits, BulkListener, WithLinkSpeed};
use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use types::ByteCount;
use types::size::MIB;

/// Roles that may connect: gateways, and other storage servers, which read the shards from which they rebuild others.
pub const SHARD_CLIENT_ROLES: &[Role] = &[Role::Gateway, Role::Storage];
/// The same for a whole storage server, which also serves operators, and keeps the metadata's copy.
const ALL_CALLER_ROLES: &[Role] = &[Role::Gateway, Role::Storage, Role::Operator, Role::Metadata];

/// Further services on the same address.
#[derive(Clone, Default)]
pub struct ExtraServices {
    /// The scrub of the disks, for gateways.
    pub scrubs: Option<Arc<dyn ScrubService>>,
    /// The admin API, for operators. They reach it here even if the admin address is only open to the machine
    /// itself.
    pub operators: Option<Arc<dyn Service>>,
}

/// Shards that are being received take one part in this many of a machine's memory, and those that are sent twice as much.
const RECEIVE_PART: u64 = 48;
/// With less, a few disks would not get a batch each. More would only wait for the disks until its time runs out.
const RECEIVE_MIB: RangeInclusive<u64> = 128..=4096;

/// Limits of the service. The defaults are those of a machine with 24 GiB.
#[derive(Clone, Debug)]
pub struct ServeLimits {
    /// Memory for shards that are being received, or wait to be written. A disk that holds more than is free
    /// gets no more.
    pub receive_memory: ByteCount,
    /// Memory for responses that are being read from disks or sent.
    pub send_memory: ByteCount,
    /// How long a request waits for either while none ahead of it is served. It is shorter than the time after which
    /// gateways take a disk for silent. Five times as long, the longest wait, is shorter than their timeout.
    pub memory_wait: Duration,
    /// Limits of connections and of their speed.
    pub bulk: BulkLimits,
}

impl Default for ServeLimits {
    fn default() -> Self {
        Self {
            receive_memory: ByteCount::new(512 * MIB),
            send_memory: ByteCount::new(1024 * MIB),
            memory_wait: Duration::from_millis(1500),
            bulk: BulkLimits::default(),
        }
    }
}

impl ServeLimits {
    /// The limits that suit a machine's memory.
    pub fn for_machine(machine: Machine) -> Self {
        let mut limits = Self::default();
        limits.bulk.connections = machine.connections();
        if let Some(memory) = machine.memory {
            let mib = (memory / MIB / RECEIVE_PART).clamp(*RECEIVE_MIB.start(), *RECEIVE_MIB.end());
            limits.receive_memory = ByteCount::new(mib * MIB);
            limits.send_memory = ByteCount::new(2 * mib * MIB);
        }
        limits
    }
}

/// Why the service did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The storage server's certificate is not usable.
    #[error("using the node's certificate")]
    Tls(#[from] rustls::Error),
    /// The address cannot be used.
    #[error("listening for shards on {address}")]
    Listen {
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
}

/// The shard service on a network address. Dropping it closes all connections.
pub struct ShardServer(BulkListener);

impl ShardServer {
    /// Serves `shards` to clients of the same cluster that have one of the [`SHARD_CLIENT_ROLES`].
    ///
    /// # Errors
    /// When the certificate is not usable, or the address is taken.
    pub async fn start(
        address: SocketAddr,
        credentials: &Credentials,
        shards: Arc<dyn ShardStore>,
        limits: ServeLimits,
    ) -> Result<Self, ServeError> {
        Self::start_with(
            address,
            credentials,
            shards,
            ExtraServices::default(),
            limits,
        )
        .await
    }

    /// Like `start`, with further services.
    ///
    /// # Errors
    /// As for [`ShardServer::start`].
    pub async fn start_with(
        address: SocketAddr,
        credentials: &Credentials,
        shards: Arc<dyn ShardStore>,
        extra_services: ExtraServices,
        limits: ServeLimits,
    ) -> Result<Self, ServeError> {
        let roles = match extra_services.operators {
            Some(_) => ALL_CALLER_ROLES,
            None => SHARD_CLIENT_ROLES,
        };
        let tls = credentials.mutual_tls_server(roles)?;
        let requests = Arc::new(RequestHandler::new(shards, extra_services, &limits));
        let requests = Arc::new(WithLinkSpeed(requests));
        let listener = BulkListener::bind(address, tls, requests, limits.bulk).await;
        let listener = listener.map_err(|source| ServeError::Listen { address, source })?;
        Ok(Self(listener))
    }

    /// Serves the gateways of this host also without a wire. If that fails, they use the network address.
    pub fn listen_locally(&mut self, own: &Identity, credentials: &Credentials) {
        let tls = credentials.mutual_tls_server(&[Role::Gateway]);
        let listening = tls
            .map_err(io::Error::other)
            .and_then(|tls| self.0.listen_locally(own, tls));
        if let Err(error) = listening {
            tracing::warn!(%error, "there is no local socket, so no gateway is near these disks");
        }
    }

    /// The address, with the port that was chosen.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Accepts no new requests. Returns when all running ones are finished, or the drain time is over.
    pub async fn shutdown(&self) {
        self.0.close().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_follow_the_memory() {
        for (gib, receive_mib) in [
            (None, 512),
            (Some(2), 128),
            (Some(24), 512),
            (Some(96), 2048),
            (Some(1024), 4096),
        ] {
            let limits = ServeLimits::for_machine(Machine {
                memory: gib.map(|gib: u64| gib << 30),
                ..Machine::SMALLEST
            });
            let found = [limits.receive_memory, limits.send_memory].map(|bytes| bytes.get() / MIB);
            assert_eq!(found, [receive_mib, 2 * receive_mib], "{gib:?}");
        }
    }
}
