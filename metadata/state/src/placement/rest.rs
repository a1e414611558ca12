//! Tests that the planners together come to rest: none undoes what another has done.

use super::disk_weights::{DiskWeights, is_fallback};
use super::group_growth::{plan_growth, plan_missing_fallback, plan_surplus};
use super::group_planner::plan_groups;
use super::move_planner::MoveRules;
use super::spread::Together;
use super::test_cluster::TestCluster;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeSet;
use types::profile::DiskClass;
use types::{ByteCount, Profile};

/// Changes groups and moves slots as a leader does, until neither is needed. Returns how many slots have moved.
fn come_to_rest(cluster: &mut TestCluster) -> usize {
    let mut moved = 0;
    for _ in 0..8 {
        let before = cluster.groups.clone();
        for profile in profiles(cluster) {
            for plan in [plan_growth, plan_missing_fallback] {
                if let Some(new) = plan(&cluster.layout(), profile) {
                    cluster.add_groups(new.profile, new.groups);
                }
            }
        }
        let has_grown = before != cluster.groups;
        moved += cluster.settle(MoveRules::AUTOMATIC).len();
        for group in plan_surplus(&cluster.layout()) {
            cluster.groups.remove(&group);
        }
        if !has_grown && before == cluster.groups {
            return moved;
        }
    }
    panic!("there is no rest, with {} groups", cluster.groups.len());
}

fn profiles(cluster: &TestCluster) -> BTreeSet<Profile> {
    let all = cluster.groups.values().map(|it| it.profile);
    all.filter(|it| !is_fallback(*it)).collect()
}

/// Two servers, or three in two racks, keep the fallback groups that they begin with.
#[test]
fn two_domains_move_nothing() {
    for (servers, racks) in [(&[4, 4][..], 0), (&[2, 2, 4], 2)] {
        let mut cluster = TestCluster::new(servers, racks).laid_out("2+2");
        cluster.settle(MoveRules::AUTOMATIC);
        assert_eq!(come_to_rest(&mut cluster), 0);
        assert!(cluster.groups.values().any(|it| is_fallback(it.profile)));
    }
}

/// What was written to one of two servers, while the other was away, spreads over both.
#[test]
fn data_in_fallback_groups_spreads() {
    let mut cluster = TestCluster::new(&[4, 4], 0).laid_out("2+2");
    come_to_rest(&mut cluster);
    let (&written, group) = cluster.groups.last_key_value().unwrap();
    assert_eq!(cluster.together(group).on_server, group.members.len());
    let bytes = [(written, ByteCount::new(4096))].into();
    cluster.weights = DiskWeights::default().with_slot_bytes(bytes, ByteCount::new(1 << 40));
    assert_eq!(cluster.settle(MoveRules::AUTOMATIC).len(), 1);
    assert_eq!(plan_surplus(&cluster.layout()), [written]);
    assert_eq!(cluster.together(&cluster.groups[&written]).on_server, 1);
}

#[derive(Clone, Debug)]
enum Change {
    AddDisks {
        server: u64,
        count: u64,
    },
    Drain {
        server: u64,
    },
    Racks(u64),
    /// The first servers get three spinning disks each.
    AddSpinning {
        servers: u64,
    },
    /// This server's disks have four times the size of the others.
    LargeDisks {
        server: u64,
    },
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        3 => (1..=12_u64, 1..=4_u64).prop_map(|(server, count)| Change::AddDisks { server, count }),
        1 => (1..=4_u64).prop_map(|server| Change::Drain { server }),
        1 => (0..=4_u64).prop_map(Change::Racks),
        1 => (1..=3_u64).prop_map(|servers| Change::AddSpinning { servers }),
        1 => (1..=4_u64).prop_map(|server| Change::LargeDisks { server }),
    ]
}

impl Change {
    fn apply(self, cluster: &mut TestCluster) {
        match self {
            Self::AddDisks { server, count } => cluster.add_disks(server, count),
            Self::Drain { server } => cluster.drain(cluster.disks_of(server)),
            Self::Racks(racks) => cluster.racks = TestCluster::new(&[], racks).racks,
            Self::AddSpinning { servers } => {
                let first = cluster.disks.len();
                (1..=servers).for_each(|server| cluster.add_disks(server, 3));
                cluster.disks[first..]
                    .iter_mut()
                    .for_each(|it| it.class = DiskClass::Spinning);
                let profile = Profile::new(2, 1, DiskClass::Spinning).unwrap();
                if !profiles(cluster).contains(&profile) {
                    let planned =
                        plan_groups(&cluster.disks, profile, &cluster.weights, &cluster.racks);
                    cluster.add_groups(profile, planned.unwrap());
                }
            }
            Self::LargeDisks { server } => {
                let size = |is_large| ByteCount::new(if is_large { 4 << 40 } else { 1 << 40 });
                let sizes = cluster
                    .disks
                    .iter()
                    .map(|it| (it.id, size(it.node.get() == server)));
                cluster.weights = DiskWeights::by_capacity(sizes);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(91), failure_persistence: None, ..ProptestConfig::default() })]

    /// After each change a layout comes to rest, with bounded groups and moves, and as far spread as its disks allow.
    #[test]
    fn every_layout_comes_to_rest(
        servers in prop_oneof![3 => 1..=4_usize, 1 => 5..=12_usize].prop_flat_map(|count| vec![1..=4_u64; count]),
        racks in 0..=3_u64,
        code in proptest::sample::select(&["2+1", "2+2", "4+2"][..]),
        changes in proptest::collection::vec(change(), 0..4),
    ) {
        let (cluster, profile) = (TestCluster::new(&servers, racks), code.parse::<Profile>().unwrap());
        prop_assume!(cluster.disks.len() >= profile.total_shards());
        let mut cluster = cluster.laid_out(code);
        for change in [Change::Racks(racks)].into_iter().chain(changes) {
            change.apply(&mut cluster);
            let moved = come_to_rest(&mut cluster);
            let slots: usize = cluster.groups.values().map(|it| it.members.len()).sum();
            prop_assert!(slots <= 500 * cluster.disks.len() && moved <= slots, "{moved} of {slots}");
            for profile in profiles(&cluster) {
                let staying = cluster.disks.iter().filter(|it| cluster.takers.contains(&it.id));
                let best = Together::least(staying, profile, &cluster.racks);
                for group in cluster.groups.values().filter(|it| it.profile == profile) {
                    prop_assert!(cluster.together(group).is_within(best), "{group:?} {best:?}");
                }
            }
        }
    }
}
