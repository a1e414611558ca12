use super::*;
use crate::placement::disk_weights::DiskWeights;
use crate::placement::test_cluster::TestCluster;
use proptest::prelude::*;
use types::ByteCount;

/// Gives the slots of the drained disks to their targets. Returns how many each target got, or `None` if a slot has none.
fn take_over(cluster: &mut TestCluster) -> Option<BTreeMap<DiskId, usize>> {
    let slots = cluster.groups.values().flat_map(|group| {
        let lost = group.slots();
        let lost = lost.filter(|(_, member)| cluster.drained.contains(&member.disk));
        lost.map(|(slot, _)| (group.id, slot))
    });
    let slots: Vec<_> = slots.collect();
    let targets = choose_targets(&cluster.layout(), slots.iter().copied());
    let mut got = BTreeMap::new();
    for ((group, slot), to) in slots.into_iter().zip(targets) {
        assert!(cluster.takers.contains(&to?));
        cluster.groups.get_mut(&group).unwrap().members[usize::from(slot.0)].disk = to?;
        *got.entry(to?).or_default() += 1;
    }
    Some(got)
}

/// A server gets several disks of a group only if there is no other way, and no server or rack gets more than m.
#[test]
fn a_lost_server_is_taken_over_as_far_apart_as_possible() {
    // disks of each server, racks, the most on one server afterwards
    let cases: [(&[u64], u64, Option<usize>); 9] = [
        (&[2; 7], 0, Some(1)),
        (&[2; 6], 0, Some(2)),
        (&[2; 5], 0, Some(2)),
        (&[2; 4], 0, Some(2)),
        (&[4; 3], 0, None),
        (&[1; 6], 0, None),
        (&[2; 6], 3, Some(2)),
        // The rack's other server has one disk, and the other racks have their two.
        (&[2, 2, 2, 1, 2, 2], 3, None),
        // Two racks never tolerated the loss of one.
        (&[1; 7], 2, Some(1)),
    ];
    for (servers, racks, expected) in cases {
        let mut cluster = TestCluster::new(servers, racks).laid_out("4+2");
        cluster.drain(cluster.disks_of(1));
        let after = take_over(&mut cluster).map(|_| cluster.most_together());
        assert_eq!(after.map(|it| it.on_server), expected, "{servers:?}");
        assert!(racks == 2 || after.is_none_or(|after| after.in_rack <= 2));
    }
}

/// Among 1000 disks, no disk and no server gets much more of a lost disk or server than the others, not even an empty
/// server. Disks that are away get nothing.
#[test]
fn all_disks_and_servers_rebuild_together() {
    let mut whole = TestCluster::new(&[10; 99], 0).laid_out("8+3");
    whole.add_disks(100, 10);
    for away in whole.disks_of(2) {
        whole.takers.remove(&away);
    }
    for (lost, for_a_disk, for_a_server) in [(1, 1, 2), (10, 2, 13)] {
        let mut cluster = whole.clone();
        cluster.drain(whole.disks_of(1).into_iter().take(lost));
        let got = take_over(&mut cluster).unwrap();
        let mut of_servers: BTreeMap<u64, usize> = BTreeMap::new();
        for (disk, slots) in &got {
            *of_servers.entry(disk.get() / 100).or_default() += slots;
        }
        assert_eq!(got.values().sum::<usize>(), 110 * lost);
        assert_eq!(got.values().max(), Some(&for_a_disk));
        assert!(of_servers.values().all(|slots| *slots <= for_a_server));
        assert_eq!(cluster.most_together().on_server, 1);
    }
}

#[test]
fn a_disk_of_twice_the_size_rebuilds_twice_as_much() {
    let mut cluster = TestCluster::new(&[2; 9], 0);
    let size = |disk: DiskId| ByteCount::new((1 + disk.get() % 2) << 40);
    cluster.weights = DiskWeights::by_capacity(cluster.takers.iter().map(|id| (*id, size(*id))));
    let mut cluster = cluster.laid_out("2+1");
    cluster.drain(cluster.disks_of(1));
    let got = take_over(&mut cluster).unwrap();
    let small = got.values().sum::<usize>() / 24;
    assert_eq!(got.len(), 16);
    for (disk, slots) in &got {
        let expected = if disk.get() % 2 == 1 {
            2 * small
        } else {
            small
        };
        assert!(slots.abs_diff(expected) <= 2, "{got:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    /// Whatever disks are lost: the others take over exactly if they can hold a group with at most m disks in a rack.
    #[test]
    fn the_others_take_over_whenever_a_layout_exists(
        servers in prop::collection::vec(1..4_u64, 3..8),
        racks in prop::sample::select(vec![0, 3, 4]),
        lost in prop::collection::vec(any::<prop::sample::Index>(), 1..5),
    ) {
        let fits = |cluster: &TestCluster| {
            let left = cluster.disks.iter().filter(|disk| cluster.takers.contains(&disk.id));
            cluster.racks.sizes(left).iter().map(|disks| disks.min(&2)).sum::<usize>() >= 6
        };
        let cluster = TestCluster::new(&servers, racks);
        prop_assume!(fits(&cluster));
        let mut cluster = cluster.laid_out("4+2");
        let lost: Vec<DiskId> = lost.iter().map(|at| at.get(&cluster.disks).id).collect();
        cluster.drain(lost);
        prop_assert_eq!(take_over(&mut cluster).is_some(), fits(&cluster));
        prop_assert!(cluster.most_together().in_rack <= 2);
    }
}
