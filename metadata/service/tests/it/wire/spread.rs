//! Which servers answer a gateway's reads, and what a read does not have to wait for.

use super::cleared::gateway;
use super::downtime::operator;
use super::load::{Registers, key};
use super::{World, eventually, real_disks};
use client::{KnownBucket, RemoteMetadata, WantedRange};
use futures::{StreamExt, stream};
use messages::metadata::{CallRepetition, LookupRange};
use std::collections::BTreeSet;
use std::sync::mpsc;
use strongroom_metadata::Store;
use strongroom_metadata::tables::HEADS;
use types::NodeId;

/// Keys that are read in a round. Only the first [`WRITTEN`] have objects.
const KEYS: u64 = 600;
const WRITTEN: u64 = 24;

/// Reads every key, so many at a time. Returns how many of the lookups each server got.
fn read_round(world: &World, registers: &Registers, readers: usize) -> Vec<u64> {
    let before: Vec<u64> = world.hosts.iter().map(|host| host.reads()).collect();
    let read = async |register| {
        let expected = (register < WRITTEN).then_some(register);
        assert_eq!(registers.read(register).await.unwrap(), expected);
    };
    let round = stream::iter(0..KEYS).for_each_concurrent(readers, read);
    world.outside.block_on(round);
    let after = world.hosts.iter().map(|host| host.reads());
    after.zip(before).map(|(now, then)| now - then).collect()
}

/// The servers that a gateway would ask for some key.
pub(super) fn replicas(remote: &RemoteMetadata) -> BTreeSet<NodeId> {
    let replica = |register| remote.replica_for(&key(register));
    (0..KEYS).filter_map(replica).collect()
}

/// A lone reader is answered by the leader. Of the lookups of many readers, the busiest of three servers gets at most
/// 0.4. No read fails because a follower is frozen or cut off, and the follower gets its share again afterwards.
#[test]
fn many_readers_are_spread_and_wait_for_no_follower() {
    let world = World::start(&real_disks(), |_| {});
    world.until_level(&operator(&world, None));
    let (remote, client) = gateway(&world, 101, None);
    let registers = Registers::make(&world, &client, "registers");
    for register in 0..WRITTEN {
        let written = registers.write(register, register);
        world.outside.block_on(written).unwrap();
    }
    let alone = read_round(&world, &registers, 1);
    assert_eq!(alone[world.leader()], KEYS, "{alone:?}");
    assert_eq!(replicas(&remote), [].into());

    let until_spread = || {
        eventually("the busiest has at most 0.4", || {
            let shares = read_round(&world, &registers, 48);
            eprintln!("lookups of each server: {shares:?}");
            shares.iter().all(|share| share * 10 <= KEYS * 4)
        });
    };
    until_spread();

    // A batch is split among the servers, and its answers keep their order.
    let wanted = (0..64).map(|register| WantedRange {
        with_fillers: false,
        purpose: Default::default(),
        bucket: KnownBucket::from(&registers.bucket),
        key: key(register),
        version: None,
        range: LookupRange::All,
    });
    let wanted: Vec<_> = wanted.collect();
    eventually("every server gets part of a batch", || {
        let before: Vec<u64> = world.hosts.iter().map(|host| host.reads()).collect();
        let located = world.outside.block_on(client.locate(&wanted));
        for (register, found) in (0_u64..).zip(located) {
            let expected = (register < WRITTEN).then(|| register.to_string().len() as u64);
            assert_eq!(found.ok().map(|found| found.length()), expected);
        }
        let mut hosts = world.hosts.iter().zip(before);
        hosts.all(|(host, before)| host.reads() > before)
    });

    let follower = &world.hosts[(world.leader() + 1) % 3];
    let frozen = follower.freeze();
    read_round(&world, &registers, 48);
    assert!(!replicas(&remote).contains(&follower.id));
    drop(frozen);
    until_spread();
    world.proxies.cut_off(follower.id, true);
    read_round(&world, &registers, 48);
    assert!(!replicas(&remote).contains(&follower.id));
}

/// A scan holds up neither a commit nor a lookup, and sees the rows of its beginning.
/// Method: the leader's runtime has one thread. A scan there is held after its first row.
#[test]
fn a_held_scan_holds_up_nothing() {
    let world = World::start(&real_disks(), |_| {});
    let registers = Registers::make(&world, &world.client(NodeId::new(101)), "registers");
    let write = |register, value| world.outside.block_on(registers.write(register, value));
    (1..=3).for_each(|register| write(register, 7).unwrap());
    let ((arrive, arrived), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let scan = move |store: &Store| {
        let mut lengths = Vec::new();
        for row in HEADS.scan(store, &[]) {
            lengths.push(row?.1.length.get());
            if lengths.len() == 1 {
                arrive.send(()).unwrap();
                released.recv().unwrap_err();
            }
        }
        Ok(lengths)
    };
    let leader = &world.hosts[world.leader()];
    let replica = leader.supervised.running().unwrap();
    let scan = async move { replica.server().read(scan).await };
    let scan = leader.runtime.spawn(scan);
    arrived.recv().unwrap();

    for register in [3, 4] {
        write(register, 1000).unwrap();
        let found = world.outside.block_on(registers.read(register));
        assert_eq!(found.unwrap(), Some(1000));
    }
    assert!(!scan.is_finished());
    drop(release);
    assert_eq!(leader.block_on(scan).unwrap(), Ok(vec![1, 1, 1]));
}
