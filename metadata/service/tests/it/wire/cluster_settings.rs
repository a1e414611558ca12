//! A change of a setting reaches every server.

use super::audit::{bucket, call};
use super::downtime::operator;
use super::{IDS, World, eventually, real_disks};
use crate::fixture::profile;
use ca::Role;
use messages::metadata::MetadataError;
use messages::trail::{AuditRecord, TrailPage};
use std::collections::BTreeMap;
use strongroom_metadata::{ServerConfig, TrailReading};
use types::cluster_settings::{Setting, SettingChange};
use types::placement::Disk;
use types::profile::DiskClass;
use types::{NodeId, codec};

/// Changes a setting at the leader, without telling the other servers afterwards.
fn change(world: &World, by: u64, name: &str, value: &str) -> Result<SettingChange, MetadataError> {
    let host = &world.hosts[world.leader()];
    let running = host.supervised.running().unwrap();
    host.block_on(running.registrar().change_setting(by, name.into(), value))
}

/// Lists the buckets at one server, which is a read that the audit records.
fn read_at(world: &World, server: NodeId) {
    eventually("the server answers", || {
        call(world, Role::Gateway, server, "/metadata/buckets").0 == 200
    });
}

/// The reads and the changes of the audit in a server's trail.
fn recorded(world: &World, server: NodeId) -> Vec<String> {
    let (_, page) = call(world, Role::Operator, server, "/members/trails/trail");
    let page: Result<TrailPage, MetadataError> = codec::decode(&page).unwrap();
    let mut reading = TrailReading::new(&IDS, &[], &[], &BTreeMap::new());
    let mut calls = Vec::new();
    for piece in page.unwrap().pieces {
        let mut take = |_, record: AuditRecord| calls.push(record.call);
        reading.read(server, &piece, &mut take).unwrap();
    }
    calls.retain(|call| call != "trail");
    calls
}

/// Once the audit is turned on, the very next read at any server has a record. That includes a server that was away,
/// which the report names. One operator cannot turn the audit off, also under a new leader.
#[test]
fn the_audit_is_turned_on_for_every_server() {
    let world = World::start_all(ServerConfig::new(profile()), &real_disks(), |_| {}, true);
    let remote = operator(&world, None);
    world.until_level(&remote);
    for server in IDS {
        read_at(&world, server);
    }
    let leader = &world.hosts[world.leader()];
    let away = world.hosts.iter().find(|it| it.id != leader.id).unwrap();
    let frozen = away.freeze();
    assert_eq!(change(&world, 1, "audit", "true"), Ok(SettingChange::Done));
    let present = IDS.into_iter().filter(|server| *server != away.id);
    present.for_each(|server| read_at(&world, server));
    let running = leader.supervised.running().unwrap();
    let report = leader.block_on(running.registrar().settings_report());
    let files = report.unwrap().files;
    assert!(files[&away.id].is_none() && files[&leader.id].is_some());
    drop(frozen);
    read_at(&world, away.id);
    for server in IDS {
        assert_eq!(recorded(&world, server), ["audit_on", "buckets"]);
    }

    let waits = change(&world, 1, "audit", "false");
    assert!(
        matches!(waits, Ok(SettingChange::Waiting { .. })),
        "{waits:?}"
    );
    world.agree();
    let leader = &world.hosts[world.leader()];
    let running = leader.supervised.running().unwrap();
    leader
        .block_on(running.node().transfer_leadership(None))
        .unwrap();
    assert_eq!(change(&world, 1, "audit", "false"), waits);
    assert_eq!(change(&world, 2, "audit", "false"), Ok(SettingChange::Done));
    for server in IDS {
        let ended = ["audit_on", "buckets", "audit_off"];
        eventually("the trail ends", || recorded(&world, server) == ended);
        read_at(&world, server);
        assert_eq!(recorded(&world, server), ended);
    }
}

/// New buckets get the cluster's profile, which gets groups first. A profile that the disks cannot hold is refused.
#[test]
fn new_buckets_get_the_profile_of_the_cluster() {
    let world = World::start(&real_disks(), |_| {});
    world.until_level(&operator(&world, None));
    let host = &world.hosts[world.leader()];
    let running = host.supervised.running().unwrap();
    let server = running.server();
    host.block_on(async {
        for _ in 0..profile().total_shards() {
            let disk = Disk {
                id: server.fleet.reserve_disk_id().await.unwrap(),
                node: server.fleet.admit_node().await.unwrap(),
                class: DiskClass::Flash,
            };
            server.fleet.admit_disk(disk).await.unwrap();
        }
        server.fleet.create_groups(profile()).await.unwrap();
    });
    let name = Setting::PROFILE.name;
    let refused = change(&world, 1, name, "8+3");
    assert!(
        matches!(refused, Err(MetadataError::DisksUnchanged(_))),
        "{refused:?}"
    );
    assert_eq!(change(&world, 1, name, "1+1"), Ok(SettingChange::Done));
    let client = world.client(NodeId::new(101));
    let made = world.outside.block_on(bucket(&client, "later", 0));
    assert_eq!(made.profile.to_string(), "1+1");
}
