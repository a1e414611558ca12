//! A storage server can only make calls about its own disks.

use super::{CLUSTER, IDS, World, credentials, eventually, real_disks};
use ca::Role;
use client::{MetadataRouter, RemoteMetadata};
use messages::UpkeepService;
use messages::calls::RemoteServices;
use messages::metadata::MetadataError;
use rpc::AddressResolver;
use std::sync::Arc;
use strongroom_metadata::Replica;
use types::placement::{Disk, GroupTable};
use types::profile::DiskClass;
use types::{DiskId, NodeId};

fn node(world: &World, id: NodeId) -> RemoteMetadata {
    let credentials = credentials(&world.authority, Role::Storage, id);
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    RemoteServices(MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap())
}

/// A new storage server's id, from the current leader. On a busy machine the leader may change at any time.
fn admitted(world: &World) -> NodeId {
    let mut id = None;
    eventually("a node is admitted", || {
        let leader = world.hosts[world.leader()].supervised.running();
        let admit =
            |leader: Arc<Replica>| world.outside.block_on(leader.server().fleet.admit_node());
        id = leader.and_then(|leader| admit(leader).ok());
        id.is_some()
    });
    id.unwrap()
}

fn disk(id: DiskId, node: NodeId) -> Disk {
    Disk {
        id,
        node,
        class: DiskClass::Flash,
    }
}

fn refused<T: std::fmt::Debug>(answer: Result<T, MetadataError>) {
    assert!(
        matches!(answer, Err(MetadataError::Malformed(_))),
        "{answer:?}"
    );
}

/// A storage server can admit its own disks and get their tasks. It can neither admit, nor work for, nor replace the
/// disks of another server.
#[test]
fn a_storage_node_asks_for_its_own_disks() {
    let world = World::start(&real_disks(), |_| {});
    let (mine, other) = (admitted(&world), admitted(&world));
    let (my_node, other_node) = (node(&world, mine), node(&world, other));
    world.outside.block_on(async {
        let my_disk = my_node.reserve_disk_id().await.unwrap();
        let other_disk = other_node.reserve_disk_id().await.unwrap();
        refused(my_node.admit_disk(disk(other_disk, other)).await);
        my_node.admit_disk(disk(my_disk, mine)).await.unwrap();
        my_node.admit_disk(disk(my_disk, mine)).await.unwrap();
        other_node
            .admit_disk(disk(other_disk, other))
            .await
            .unwrap();
        let table: GroupTable = my_node.table(0).await.unwrap().unwrap();
        assert_eq!(table.disks, [disk(my_disk, mine), disk(other_disk, other)]);

        assert_eq!(my_node.deletes(my_disk, None).await, Ok(Vec::new()));
        assert_eq!(my_node.repairs(my_disk, None).await, Ok(Vec::new()));
        my_node.deleted(my_disk, Vec::new()).await.unwrap();
        my_node.repaired(my_disk, Vec::new()).await.unwrap();
        my_node.report_bad(my_disk, Vec::new()).await.unwrap();
        refused(my_node.deletes(other_disk, None).await);
        refused(my_node.repairs(other_disk, None).await);
        refused(my_node.deleted(other_disk, Vec::new()).await);
        refused(my_node.repaired(other_disk, Vec::new()).await);
        refused(my_node.report_bad(other_disk, Vec::new()).await);
        let new = my_node.reserve_disk_id().await.unwrap();
        refused(my_node.replace_disk(other_disk, disk(new, mine)).await);
        refused(my_node.replace_disk(my_disk, disk(new, other)).await);
        assert_eq!(my_node.successor(my_disk).await, Ok(None));
        // The second call is as after a lost answer.
        for _ in 0..2 {
            let replaced = my_node.replace_disk(my_disk, disk(new, mine));
            replaced.await.unwrap();
            assert_eq!(my_node.successor(my_disk).await, Ok(Some(new)));
        }
        assert!(other_node.successor(my_disk).await.is_err());
    });
}
