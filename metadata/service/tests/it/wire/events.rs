//! The log of events across a change of leader, and who sees what of it.

use super::downtime::operator;
use super::{CLUSTER, IDS, World, credentials, eventually, real_disks};
use ca::Role;
use client::{MetadataRouter, RemoteMetadata};
use messages::calls::RemoteServices;
use messages::events::Event;
use messages::redundancy::DiskContent;
use messages::upkeep::DiskCapacityReport;
use messages::{AdminService, EventLog, UpkeepService};
use rpc::AddressResolver;
use std::sync::Arc;
use strongroom_metadata::tables::DISK_CONTENTS;
use types::placement::Disk;
use types::profile::DiskClass;
use types::{ByteCount, NodeId};

fn caller(world: &World, role: Role, node: NodeId) -> RemoteMetadata {
    let own = credentials(&world.authority, role, node);
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    RemoteServices(MetadataRouter::start(&own, CLUSTER, &IDS, &addresses).unwrap())
}

/// A new leader has the events of the old one, and knows what a disk held that it has never heard. A monitor sees who
/// has changed something, but not the arguments.
#[test]
fn a_new_leader_knows_events_and_what_is_lost() {
    let world = World::start(&real_disks(), |_| {});
    let second = operator(&world, Some(2));
    world.until_level(&second);
    let events = |of: &RemoteMetadata| -> Vec<Event> {
        let logged = world
            .outside
            .block_on(of.events(None, 100))
            .unwrap_or_default();
        logged.into_iter().map(|logged| logged.event).collect()
    };
    let host = &world.hosts[world.leader()];
    let server = Arc::clone(host.supervised.running().unwrap().server());
    let node = host.block_on(server.fleet.admit_node()).unwrap();
    let storage = caller(&world, Role::Storage, node);
    let (shards, bytes) = (250, ByteCount::new(1 << 28));
    let held = DiskContent { shards, bytes };
    let disk = world.outside.block_on(async {
        second
            .name_server(node, Some("node1".into()))
            .await
            .unwrap();
        assert_eq!(
            storage.server_names().await.unwrap().name(node),
            Some("node1")
        );
        let (mut disks, class) = (Vec::new(), DiskClass::Flash);
        for _ in 0..6 {
            let id = storage.reserve_disk_id().await.unwrap();
            storage.admit_disk(Disk { id, node, class }).await.unwrap();
            disks.push(id);
        }
        second.create_groups(None).await.unwrap();
        let id = disks[0];
        let report = DiskCapacityReport {
            open_seconds: None,
            disk: id,
            capacity: None,
            failing_seconds: None,
            content: Some(held),
            full: false,
        };
        storage.note_disks(vec![report]).await.unwrap();
        id
    });
    eventually("the content is in the rows", || {
        let rows = host.supervised.running().unwrap().node().applied_rows();
        DISK_CONTENTS.contains(&*rows, &disk).unwrap()
    });

    let leader = world
        .outside
        .block_on(second.transfer(host.id, None))
        .unwrap();
    assert_ne!(leader, host.id);
    eventually("the new leader is an event", || {
        let leads = format!("{leader} leads the metadata servers");
        events(&second).iter().any(|event| event.text == leads)
    });
    let health = world.outside.block_on(storage.health(vec![disk])).unwrap();
    assert_eq!(health.content_of(&[disk]), Some(held));
    let named = Event::change(2, "name server", &format!("{node}, name \"node1\""));
    assert!(events(&second).contains(&named), "{:?}", events(&second));
    let monitored = events(&caller(&world, Role::Monitor, NodeId::new(1)));
    assert!(
        monitored.contains(&Event::change(2, "name server", "")),
        "{monitored:?}"
    );
}
