//! Which storage servers this gateway is near, and what the leader has said about all gateways.

use messages::near::{GatewayId, NearGateway};
use parking_lot::RwLock;
use std::sync::Arc;
use types::{ClusterId, NodeId};

/// By default, no gateway is near anything.
#[derive(Debug, Default)]
pub struct Nearness {
    id: GatewayId,
    servers: RwLock<Vec<NodeId>>,
    gateways: RwLock<Arc<[NearGateway]>>,
}

impl Nearness {
    /// A gateway keeps its id through restarts, so that the hints of readers stay right.
    pub fn of_gateway(cluster: ClusterId, node: NodeId) -> Self {
        let own = [&cluster.as_bytes()[..], &node.get().to_be_bytes()].concat();
        let hash = blake3::derive_key("strongroom id of a gateway for readers", &own);
        Self {
            id: GatewayId(u64::from_be_bytes(
                *hash.first_chunk().expect("it is longer"),
            )),
            ..Self::default()
        }
    }

    /// `None`: it is near no disk.
    pub fn id(&self) -> Option<GatewayId> {
        (!self.servers.read().is_empty()).then_some(self.id)
    }

    pub fn gateways(&self) -> Arc<[NearGateway]> {
        Arc::clone(&self.gateways.read())
    }

    pub fn set_servers(&self, servers: Vec<NodeId>) {
        *self.servers.write() = servers;
    }

    pub fn set_gateways(&self, gateways: Vec<NearGateway>) {
        *self.gateways.write() = gateways.into();
    }

    /// For the leader.
    pub(crate) fn report(&self) -> Option<NearGateway> {
        Some(NearGateway {
            id: self.id()?,
            servers: self.servers.read().clone(),
            clearance: None,
        })
    }

    pub(crate) fn has_server(&self, server: NodeId) -> bool {
        self.servers.read().contains(&server)
    }
}
