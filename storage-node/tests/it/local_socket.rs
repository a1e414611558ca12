//! The shard service on its local socket.

use crate::face::{ClusterCertificates, GATEWAY};
use crate::wire::{Fake, blocks, content};
use crate::world::{CLUSTER, DISK, run, shard};
use ca::{Credentials, Identity, Role};
use client::RemoteStorageNode;
use messages::ShardStore;
use rpc::AddressBook;
use rpc::bulk::PoolLimits;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use strongroom_storage_node::{ServeLimits, ShardServer};
use types::NodeId;

/// Only a gateway of the cluster is served there, and only until it is removed.
/// Method: callers that know no network address of the server.
#[test]
fn the_local_socket_serves_only_gateways() {
    run(async {
        // All tests on a machine share the names of local sockets.
        let node = NodeId::new(1000 + u64::from(std::process::id()));
        let (certificates, disks) = (ClusterCertificates::new(), Fake::new());
        let own = certificates.of(CLUSTER, Role::Storage, node);
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let server = ShardServer::start(anywhere, &own, disks.clone(), ServeLimits::default());
        let mut server = server.await.unwrap();
        let caller = |credentials: &Credentials, local_socket| {
            let limits = PoolLimits {
                local_socket,
                ..PoolLimits::default()
            };
            let nowhere = Arc::new(AddressBook::default());
            RemoteStorageNode::new(credentials, CLUSTER, node, nowhere, limits).unwrap()
        };
        let gateway = caller(&certificates.gateway(), true);
        assert!(gateway.read(blocks(0, 16)).await.is_err());

        server.listen_locally(&Identity::server(CLUSTER, Role::Storage, node), &own);
        disks.answers.add_permits(1);
        gateway.put(shard(DISK, 1, 1, 0)).await.unwrap();
        for (first, count) in [(0, 16), (3, 1), (1, 15)] {
            assert!(gateway.read(blocks(first, count)).await.unwrap() == content(first, count));
        }
        for refused in [
            caller(&certificates.gateway(), false),
            caller(&certificates.of(CLUSTER, Role::Storage, GATEWAY), true),
            caller(&ClusterCertificates::new().gateway(), true),
        ] {
            assert!(refused.read(blocks(0, 16)).await.is_err());
        }
        own.trust().remove([GATEWAY]);
        assert!(gateway.read(blocks(0, 16)).await.is_err());
        server.shutdown().await;
    });
}
