//! A server that has lost its cache and its snapshot, but not its log, and one whose folder is an older copy.

use super::load::Registers;
use super::{World, eventually, real_disks};
use messages::UpkeepService;
use messages::checkup::ReplicaProgress;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use types::NodeId;

/// The server takes no part until the leader has sent its snapshot. Afterwards it has the same rows.
/// Method: take snapshots and purge the logs on all servers. Stop a follower, delete its cache, and flip a bit in its
/// snapshot. Write without it, restart it, and compare digests.
#[test]
fn a_server_that_lost_its_state_is_sent_it() {
    let world = World::start(&real_disks(), |raft| raft.keep_entries = 0);
    let gateway = world.client(NodeId::new(101));
    let registers = Registers::make(&world, &gateway, "registers");
    let outside = world.outside.handle().clone();
    let write = |from: u64, to: u64| {
        for value in from..to {
            outside.block_on(registers.write(value, value)).unwrap();
        }
    };
    write(0, 60);
    world.agree();
    for host in &world.hosts {
        let replica = host.supervised.running().unwrap();
        host.block_on(replica.node().snapshot_now()).unwrap();
        eventually("the log is purged", || {
            replica.node().status().purged.is_some()
        });
    }
    let lost = (world.leader() + 1) % 3;
    world.hosts[lost].supervised.set_away(true);
    eventually("it is away", || world.statuses().len() == 2);
    let folder = &world.hosts[lost].folder;
    // Its last tasks may still be closing the cache.
    eventually("its cache is deleted", || {
        std::fs::remove_dir_all(folder.join("sled")).is_ok()
    });
    let snapshot = folder.join("log/snapshot");
    let file = OpenOptions::new().read(true).write(true).open(snapshot);
    let file = file.unwrap();
    let middle = file.metadata().unwrap().len() / 2;
    let mut byte = [0];
    file.read_exact_at(&mut byte, middle).unwrap();
    file.write_all_at(&[byte[0] ^ 1], middle).unwrap();
    drop(file);
    write(60, 80);
    world.hosts[lost].supervised.set_away(false);
    eventually("it takes part again", || world.statuses().len() == 3);
    write(80, 90);
    world.agree();
    for value in [0, 59, 79, 89] {
        let found = outside.block_on(registers.read(value)).unwrap();
        assert_eq!(found, Some(value));
    }
    outside.block_on(gateway.shutdown());
    world.assert_same_rows();
}

/// A server whose log lacks what it has acknowledged stops, gets everything from the leader, and counts again.
/// Method: copy the log of a stopped follower, write with it, and put the copy back.
#[test]
fn a_reverted_server_is_found_and_catches_up() {
    let world = World::start(&real_disks(), |raft| {
        raft.log_file = types::ByteCount::new(1 << 20)
    });
    let gateway = world.client(NodeId::new(101));
    let registers = Registers::make(&world, &gateway, "registers");
    let outside = world.outside.handle().clone();
    let leader = &world.hosts[world.leader()];
    let host = &world.hosts[(world.leader() + 1) % 3];
    let leading = leader.supervised.running().unwrap();
    let state = || {
        let checks = leader.block_on(leading.node().check_replicas(Duration::from_millis(200)));
        checks
            .into_iter()
            .find(|it| it.node == host.id)
            .unwrap()
            .state
    };
    let (log, older) = (host.folder.join("log"), host.folder.join("older"));
    let while_away = |change: &dyn Fn()| {
        host.supervised.set_away(true);
        eventually("it is silent", || state() == ReplicaProgress::Silent);
        eventually("its cache is deleted", || {
            std::fs::remove_dir_all(host.folder.join("sled")).is_ok()
        });
        change();
        host.supervised.set_away(false);
    };
    while_away(&|| {
        std::fs::create_dir(&older).unwrap();
        for file in std::fs::read_dir(&log).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), older.join(file.file_name())).unwrap();
        }
    });
    for value in 0..20 {
        outside.block_on(registers.write(value, value)).unwrap();
    }
    eventually("it has acknowledged them", || {
        state() == ReplicaProgress::Current
    });
    while_away(&|| {
        std::fs::rename(&log, host.folder.join("newer")).unwrap();
        std::fs::rename(&older, &log).unwrap();
    });
    eventually("it has caught up", || state() == ReplicaProgress::Current);
    let purged = host.supervised.running().unwrap().node().status().purged;
    assert!(
        purged.is_some(),
        "its log begins after the leader's snapshot"
    );
    let checkup = UpkeepService::checkup(&**leading.server(), 0);
    assert_eq!(leader.block_on(checkup).unwrap().replicas.len(), 3);
    assert!(!log.join("reverted").exists());
    outside.block_on(gateway.shutdown());
    drop(leading);
    world.assert_same_rows();
}
