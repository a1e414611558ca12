//! A server that was away while the log was purged, and a snapshot whose transfer breaks off.

use super::downtime::operator;
use super::load::Registers;
use super::{World, eventually, real_disks};
use std::io::Read;
use strongroom_metadata::raft::is_row_file;
use types::NodeId;

/// Objects that each task writes to fill the rows.
const FILLED: u64 = 120;

/// Has all servers but one write a snapshot, and purge their logs beyond an entry.
fn purge_beyond(world: &World, away: usize, had: u64) {
    for (at, host) in world.hosts.iter().enumerate() {
        if at != away {
            let replica = host.supervised.running().unwrap();
            host.block_on(replica.node().snapshot_now()).unwrap();
            let purged = || replica.node().status().purged;
            eventually("the log is purged", || purged() > Some(had));
        }
    }
}

/// A server that is behind the purged log gets a snapshot over the network, and has the same rows afterwards. Nothing
/// is sent or stored in plain text.
/// Method: stop a follower. Write, take a snapshot and purge without it. Restart it, and compare digests.
#[test]
fn a_server_that_was_away_gets_a_snapshot_over_the_wire() {
    let world = World::start(&real_disks(), |raft| raft.keep_entries = 0);
    let gateway = world.client(NodeId::new(101));
    let registers = Registers::make(&world, &gateway, "registers");
    let outside = world.outside.handle().clone();
    let write = |from: u64, to: u64| {
        for value in from..to {
            outside.block_on(registers.write(value, value)).unwrap();
        }
    };
    write(0, 20);
    world.agree();
    let away = (world.leader() + 1) % 3;
    let had = world.statuses()[&away].last.unwrap();
    world.hosts[away].supervised.set_away(true);
    eventually("it is away", || world.statuses().len() == 2);
    write(20, 150);
    purge_beyond(&world, away, had);
    world.hosts[away].supervised.set_away(false);
    eventually("it has a snapshot", || {
        let status = world.statuses().remove(&away);
        status.is_some_and(|status| status.snapshot.is_some_and(|at| at > had))
    });
    write(150, 160);
    world.agree();
    for value in [0, 19, 149, 159] {
        let found = outside.block_on(registers.read(value)).unwrap();
        assert_eq!(found, Some(value));
    }
    outside.block_on(gateway.shutdown());
    let log = world.hosts[away].folder.join("log");
    let mut bytes = Vec::new();
    for entry in std::fs::read_dir(log).unwrap() {
        let mut file = std::fs::File::open(entry.unwrap().path()).unwrap();
        file.read_to_end(&mut bytes).unwrap();
    }
    assert!(bytes.len() > 10_000, "there are files");
    let name = b"register-1";
    assert!(!bytes.windows(name.len()).any(|window| window == name));
    world.assert_same_rows();
}

/// A snapshot whose connection breaks continues from there, and not from its beginning. The next snapshot comes
/// without the files that the server has. The rows are the same afterwards.
/// Method: a follower is away while the rows grow to several megabytes. When it is back, its snapshot's connection
/// breaks three times, each time after half a snapshot. In total hardly more than one snapshot is sent.
#[test]
fn a_snapshot_goes_on_where_it_broke_off() {
    let world = World::start(&real_disks(), |raft| raft.keep_entries = 0);
    let gateway = world.client(NodeId::new(101));
    let registers = Registers::make(&world, &gateway, "registers");
    let outside = world.outside.handle().clone();
    world.until_level(&operator(&world, Some(1)));
    outside.block_on(registers.write(0, 0)).unwrap();
    world.agree();
    let away = (world.leader() + 1) % 3;
    let had = world.statuses()[&away].last.unwrap();
    world.hosts[away].supervised.set_away(true);
    eventually("it is away", || world.statuses().len() == 2);
    let fill = |from: u64| registers.fill(from, FILLED);
    outside.block_on(futures::future::join_all(
        (0..16).map(|one| fill(one * FILLED)),
    ));
    purge_beyond(&world, away, had);
    let files = std::fs::read_dir(world.hosts[world.leader()].folder.join("log"));
    let files = files.unwrap().map(Result::unwrap);
    let rows = files.filter(|file| is_row_file(file.file_name().to_str().unwrap()));
    let length: u64 = rows.map(|file| file.metadata().unwrap().len()).sum();
    assert!(length > 4 << 20, "{length}");
    let flow = world.proxies.flow(world.hosts[away].id);
    let (before, mut breaks) = (flow.bytes(), 0);
    flow.break_at(before + length / 2);
    world.hosts[away].supervised.set_away(false);
    eventually("it has a snapshot", || {
        if !flow.is_whole() && breaks < 3 {
            breaks += 1;
            flow.break_at(before + length * (breaks + 2) / 4);
        }
        let status = world.statuses().remove(&away);
        status.is_some_and(|status| status.snapshot.is_some_and(|at| at > had))
    });
    let flown = flow.bytes() - before;
    eprintln!("{length} bytes, {flown} have flown, {breaks} breaks");
    assert!(breaks >= 1, "it never broke off");
    // If each transfer had begun again, it would be two snapshots.
    assert!(flown < length * 3 / 2, "{flown} of {length}");
    world.agree();

    world.hosts[away].supervised.set_away(true);
    eventually("it is away", || world.statuses().len() == 2);
    let had = world.statuses()[&world.leader()].last.unwrap();
    outside.block_on(registers.write(0, 1)).unwrap();
    eventually("the others have it", || {
        (world.statuses().values()).all(|status| status.applied > Some(had))
    });
    purge_beyond(&world, away, had);
    let before = flow.bytes();
    world.hosts[away].supervised.set_away(false);
    world.agree();
    let flown = flow.bytes() - before;
    assert!(flown < length / 10, "{flown} of {length}");
    outside.block_on(gateway.shutdown());
    world.assert_same_rows();
}
