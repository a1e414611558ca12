//! Access to a storage server: by function calls, or over the network. Both must pass the same tests.

use crate::world::{CLUSTER, NODE};
use ca::{Authority, Credentials, Identity, Role};
use client::RemoteStorageNode;
use messages::{ScrubService, ShardStore};
use rpc::bulk::PoolLimits;
use rpc::{AddressBook, AddressResolver};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::sync::Arc;
use strongroom_storage_node::{ExtraServices, Node, ServeLimits, ShardServer};
use types::{ClusterId, NodeId};

pub(crate) const GATEWAY: NodeId = NodeId::new(40);

/// How the tests call a storage server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// By function calls.
    Direct,
    /// Over loopback, with mutual TLS.
    Wire,
}

impl Way {
    pub(crate) const BOTH: [Self; 2] = [Self::Direct, Self::Wire];

    /// Makes a storage server accessible in this way.
    pub(crate) async fn to(self, node: Node) -> NodeAccess {
        let node = Arc::new(node);
        match self {
            Self::Direct => NodeAccess {
                shards: Arc::clone(&node) as Arc<dyn ShardStore>,
                node,
                server: None,
            },
            Self::Wire => {
                let certificates = ClusterCertificates::new();
                let server = certificates.serve(Arc::clone(&node) as _, ServeLimits::default());
                let server = server.await;
                let gateway = certificates.gateway();
                let shards = certificates.caller(&gateway, &server, PoolLimits::default());
                NodeAccess {
                    shards: Arc::new(shards),
                    node,
                    server: Some(server),
                }
            }
        }
    }
}

/// A storage server, and the service through which it is called.
pub(crate) struct NodeAccess {
    shards: Arc<dyn ShardStore>,
    pub(crate) node: Arc<Node>,
    server: Option<ShardServer>,
}

impl Deref for NodeAccess {
    type Target = dyn ShardStore;

    fn deref(&self) -> &Self::Target {
        &*self.shards
    }
}

impl NodeAccess {
    /// The service.
    pub(crate) fn shards(&self) -> Arc<dyn ShardStore> {
        Arc::clone(&self.shards)
    }

    /// Stops the storage server, and its listener if there is one.
    pub(crate) async fn shutdown(&self) {
        if let Some(server) = &self.server {
            server.shutdown().await;
        }
        self.node.shutdown().await;
    }
}

/// The certificate authority of a cluster.
pub(crate) struct ClusterCertificates {
    authority: Authority,
}

impl ClusterCertificates {
    pub(crate) fn new() -> Self {
        Self {
            authority: Authority::load(&Authority::generate().unwrap()).unwrap(),
        }
    }

    /// Issues a server's certificate.
    pub(crate) fn of(&self, cluster: ClusterId, role: Role, node: NodeId) -> Credentials {
        let identity = Identity::server(cluster, role, node);
        self.authority.credentials(&identity, &[]).unwrap()
    }

    pub(crate) fn gateway(&self) -> Credentials {
        self.of(CLUSTER, Role::Gateway, GATEWAY)
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Serves shards as [`NODE`].
    pub(crate) async fn serve(
        &self,
        shards: Arc<dyn ShardStore>,
        limits: ServeLimits,
    ) -> ShardServer {
        let own = self.of(CLUSTER, Role::Storage, NODE);
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        ShardServer::start(anywhere, &own, shards, limits)
            .await
            .unwrap()
    }

    /// The same, with the scrub of the disks, like a real storage server.
    pub(crate) async fn serve_with_scrubs(
        &self,
        node: NodeId,
        shards: Arc<dyn ShardStore>,
        scrubs: Arc<dyn ScrubService>,
    ) -> ShardServer {
        let own = self.of(CLUSTER, Role::Storage, node);
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let beside = ExtraServices {
            scrubs: Some(scrubs),
            operators: None,
        };
        ShardServer::start_with(anywhere, &own, shards, beside, ServeLimits::default())
            .await
            .unwrap()
    }

    /// A client of that server.
    pub(crate) fn caller(
        &self,
        credentials: &Credentials,
        server: &ShardServer,
        limits: PoolLimits,
    ) -> RemoteStorageNode {
        let book = AddressBook::default();
        book.set(NODE, server.address());
        let addresses: Arc<dyn AddressResolver> = Arc::new(book);
        RemoteStorageNode::new(credentials, CLUSTER, NODE, addresses, limits).unwrap()
    }
}
