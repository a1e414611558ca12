use super::*;
use crate::placement::disk_weights::DiskWeights;
use crate::placement::group_planner;
use crate::placement::racks::Racks;
use crate::placement::test_cluster::TestCluster;
use proptest::prelude::*;
use types::ByteCount;
use types::id::NodeId;
use types::placement::{Disk, GroupMember, GroupState, SlotMove};

fn disk(node: u64, number: u64) -> Disk {
    Disk {
        id: DiskId::new(100 * node + number),
        node: NodeId::new(node),
        class: DiskClass::Flash,
    }
}

fn laid_out(disks: &[Disk], profile: &str) -> BTreeMap<GroupId, Group> {
    let profile = profile.parse().unwrap();
    let planned =
        group_planner::plan_groups(disks, profile, &DiskWeights::default(), &Racks::default())
            .unwrap();
    let groups = (1..).map(GroupId::new).zip(planned);
    let groups = groups.map(|(id, members)| (id, group_planner::group(id, profile, members)));
    groups.collect()
}

/// Carries out all plans until there is nothing left to move.
fn settle(layout: &SlotLayout<'_>) -> BTreeMap<GroupId, Group> {
    let mut groups = layout.groups.clone();
    for _ in 0..100_000 {
        let now = SlotLayout {
            groups: &groups,
            ..*layout
        };
        let planned = plan_moves(&now, MoveRules::EXACT);
        if planned.is_empty() {
            return groups;
        }
        assert!(planned.len() <= MAX_MOVING_GROUPS);
        for PlannedMove { group, slot, to } in planned {
            let group = groups.get_mut(&group).unwrap();
            group.members[usize::from(slot.0)].disk = to;
        }
    }
    panic!("it goes on for ever");
}

/// The ids of the first disks, and of the others.
fn split(disks: &[Disk], at: usize) -> (BTreeSet<DiskId>, BTreeSet<DiskId>) {
    let ids = |disks: &[Disk]| disks.iter().map(|disk| disk.id).collect();
    let (first, others) = disks.split_at(at);
    (ids(first), ids(others))
}

fn counts(groups: &BTreeMap<GroupId, Group>) -> BTreeMap<DiskId, usize> {
    let mut counts = BTreeMap::new();
    for GroupMember { disk, .. } in groups.values().flat_map(|group| &group.members) {
        *counts.entry(*disk).or_default() += 1;
    }
    counts
}

/// The most disks of a group on one server.
fn most_together(group: &Group) -> usize {
    let node = |member: &GroupMember| member.disk.get() / 100;
    let mut nodes: BTreeMap<u64, usize> = BTreeMap::new();
    for member in &group.members {
        *nodes.entry(node(member)).or_default() += 1;
    }
    nodes.into_values().max().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// Whatever disks are added and drained: drained ones end without slots, and the others with equally many. No
    /// disk has two slots of a group, and no server more of a group's disks than some server had before.
    #[test]
    fn slots_settle(
        nodes in 1..9_u64,
        each in 1..4_u64,
        new in 0..4_u64,
        gone in 0..3_usize,
    ) {
        let mut disks: Vec<Disk> =
            (1..=nodes).flat_map(|node| (0..each).map(move |number| disk(node, number))).collect();
        prop_assume!(disks.len() >= 3);
        let groups = laid_out(&disks, "2+1");
        disks.extend((0..new).map(|number| disk(1 + number % nodes, 50 + number)));
        let (drained, takers) = split(&disks, gone);
        let layout = SlotLayout {
            disks: &disks,
            takers: &takers,
            drained: &drained,
            balanced: &takers,
            weights: &DiskWeights::default(),
            racks: &Racks::default(),
            groups: &groups,
        };
        prop_assume!(find_stuck_group(&layout, MoveRules::EXACT).is_none());
        let settled = settle(&layout);
        let counts = counts(&settled);
        prop_assert!(drained.iter().all(|disk| !counts.contains_key(disk)));
        for (id, group) in &settled {
            let distinct: BTreeSet<_> = group.members.iter().map(|member| member.disk).collect();
            prop_assert_eq!(distinct.len(), 3);
            prop_assert!(most_together(group) <= most_together(&groups[id]));
        }
        if nodes == 1 {
            let (least, most) = (counts.values().min(), counts.values().max());
            prop_assert!(most.unwrap() - least.unwrap() <= 1, "{:?}", counts);
        }
    }
}

/// Disks end with slots according to their size.
#[test]
fn large_disks_get_more_slots() {
    let disks: Vec<Disk> = (0..9).map(|number| disk(1, number)).collect();
    let groups = laid_out(&disks, "2+1");
    let sizes = [2, 60, 60, 60, 60, 60, 30, 30, 30];
    let capacities = disks.iter().map(|disk| disk.id).zip(sizes);
    let capacities = capacities.map(|(id, size)| (id, ByteCount::new(size << 30)));
    let (_, takers) = split(&disks, 0);
    let settled = settle(&SlotLayout {
        disks: &disks,
        takers: &takers,
        drained: &BTreeSet::new(),
        balanced: &takers,
        weights: &DiskWeights::by_capacity(capacities),
        racks: &Racks::default(),
        groups: &groups,
    });
    let (counts, slots) = (counts(&settled), 3 * groups.len());
    for (disk, size) in disks.iter().zip(sizes) {
        let expected = slots * usize::try_from(size).unwrap() / 392;
        assert!(
            counts[&disk.id].abs_diff(expected) <= 2,
            "{size}: {counts:?}"
        );
    }
}

/// The reason why a drained disk keeps slots is reported: full disks, silent disks, or no disk at all that could
/// take them.
#[test]
fn what_a_drain_waits_for_is_told() {
    let disks: Vec<Disk> = (0..4).map(|number| disk(1, number)).collect();
    let groups = laid_out(&disks[..3], "2+1");
    let (drained, rest) = split(&disks, 1);
    let (_, spare) = split(&disks, 3);
    let held = counts(&groups)[&disks[0].id];
    let nobody = BTreeSet::new();
    let waits = |takers: &BTreeSet<DiskId>, full: &BTreeSet<DiskId>, silent: &BTreeSet<DiskId>| {
        let layout = SlotLayout {
            disks: &disks,
            takers,
            drained: &drained,
            balanced: &nobody,
            weights: &DiskWeights::default(),
            racks: &Racks::default(),
            groups: &groups,
        };
        let waiting = count_blocked_slots(&layout, MoveRules::EXACT, full, silent).into_iter();
        let waiting = waiting.map(|((disk, wait), slots)| {
            assert_eq!((disk, slots), (disks[0].id, held));
            wait
        });
        waiting.collect::<Vec<_>>()
    };
    assert_eq!(waits(&rest, &nobody, &nobody), []);
    let others = &rest - &spare;
    assert_eq!(waits(&others, &spare, &nobody), [BlockReason::Full]);
    assert_eq!(waits(&others, &nobody, &spare), [BlockReason::Silent]);
    assert_eq!(waits(&others, &nobody, &nobody), [BlockReason::NoDisk]);
}

/// If too few disks would remain, this is known before anything moves.
#[test]
fn a_slot_without_a_taker_is_found() {
    let disks: Vec<Disk> = (1..=3).map(|node| disk(node, 0)).collect();
    let groups = laid_out(&disks, "2+1");
    let mut more = disks.clone();
    // It is on the server of another disk of the group.
    more.push(disk(2, 1));
    let is_stuck = |disks: &[Disk], gone: usize| {
        let mut disks = disks.to_vec();
        disks.swap(0, gone);
        let (drained, takers) = split(&disks, 1);
        let layout = SlotLayout {
            disks: &disks,
            takers: &takers,
            drained: &drained,
            balanced: &BTreeSet::new(),
            weights: &DiskWeights::default(),
            racks: &Racks::default(),
            groups: &groups,
        };
        find_stuck_group(&layout, MoveRules::EXACT).is_some()
    };
    assert!(is_stuck(&disks, 0));
    assert!(is_stuck(&more, 0));
    assert!(!is_stuck(&more, 1));
}

/// Moving slots count: no disk gets everything at once, and no group moves two slots.
#[test]
fn what_is_on_its_way_counts() {
    let mut disks: Vec<Disk> = (0..4).map(|number| disk(1, number)).collect();
    let mut groups = laid_out(&disks, "2+1");
    disks.push(disk(1, 4));
    let (from, new) = (disks[0].id, disks[4].id);
    let (drained, takers) = split(&disks, 1);
    let mut begun = BTreeSet::new();
    for _ in 0..3 {
        let planned = plan_moves(
            &SlotLayout {
                disks: &disks,
                takers: &takers,
                drained: &drained,
                balanced: &BTreeSet::new(),
                weights: &DiskWeights::default(),
                racks: &Racks::default(),
                groups: &groups,
            },
            MoveRules::EXACT,
        );
        for PlannedMove { group, slot, to } in planned {
            assert!(begun.insert(group));
            let group = groups.get_mut(&group).unwrap();
            assert_eq!(disk_of(group, slot), from);
            (group.admission, group.moving) = (GroupState::Closed, Some(SlotMove { slot, to }));
        }
    }
    assert_eq!(begun.len(), 4 * MAX_INCOMING_PER_DISK);
    let to_new = groups.values().filter_map(|group| group.moving);
    let to_new = to_new.filter(|moving| moving.to == new).count();
    assert_eq!(to_new, MAX_INCOMING_PER_DISK);
}

/// Balancing spreads groups that were laid out on fewer servers, or before racks had names.
/// Method: a server for each disk. Racks are named afterwards; in the second case, half of the servers are new.
#[test]
fn groups_are_spread() {
    let racks: Racks = (1..=12)
        .map(|node| (NodeId::new(node), format!("{}", node % 3)))
        .collect();
    let together = |group: &Group, racks: &Racks| {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for member in &group.members {
            let rack = racks.of(NodeId::new(member.disk.get() / 100));
            *counts.entry(format!("{rack:?}")).or_default() += 1;
        }
        counts.into_values().max().unwrap()
    };
    let apart: Vec<Disk> = (1..=12).map(|node| disk(node, 0)).collect();
    let crowded: Vec<Disk> = (1..=12)
        .map(|number| disk(1 + number % 2, number))
        .collect();
    let later = [&crowded[..], &apart[2..]].concat();
    for (disks, laid_out_on, racks, most) in [
        (&apart, &apart, racks, 2),
        (&later, &crowded, Racks::default(), 1),
    ] {
        let groups = laid_out(laid_out_on, "4+2");
        let before = groups.values().map(|group| together(group, &racks)).max();
        assert!(before > Some(2), "{before:?}");
        let takers: BTreeSet<DiskId> = disks.iter().map(|disk| disk.id).collect();
        let settled = settle(&SlotLayout {
            disks,
            takers: &takers,
            drained: &BTreeSet::new(),
            balanced: &takers,
            weights: &DiskWeights::default(),
            racks: &racks,
            groups: &groups,
        });
        let after = settled.values().map(|group| together(group, &racks)).max();
        assert_eq!(after, Some(most));
        // A server has one disk of a group at most, so one with many disks cannot fill them.
        let counts = counts(&settled);
        let alone = apart[2..].iter().map(|disk| counts[&disk.id]);
        let (least, most) = (alone.clone().min(), alone.max());
        assert!(most.unwrap() - least.unwrap() <= 2, "{counts:?}");
    }
}

/// With four to seven servers at 4+2, any server can leave. When another one joins, the groups spread again, and
/// hardly more slots move than the new server gets.
#[test]
fn the_last_resort_is_taken_and_undone() {
    for (servers, meanwhile, afterwards) in [(4, 2, 2), (5, 2, 2), (6, 2, 1), (7, 1, 1)] {
        let mut cluster = TestCluster::new(&vec![2; servers], 0).laid_out("4+2");
        cluster.drain(cluster.disks_of(1));
        let strict = MoveRules {
            last_resort: false,
            ..MoveRules::EXACT
        };
        let is_stuck = |rules| find_stuck_group(&cluster.layout(), rules).is_some();
        assert_eq!(
            (is_stuck(strict), is_stuck(MoveRules::EXACT)),
            (servers < 7, false)
        );
        cluster.settle(MoveRules::AUTOMATIC);
        assert!(cluster.held(|_| 1).keys().eq(&cluster.takers));
        assert_eq!(cluster.most_together().on_server, meanwhile, "{servers}");

        cluster.add_disks(9, 2);
        let moved = cluster.settle(MoveRules::AUTOMATIC).len();
        assert_eq!(cluster.most_together().on_server, afterwards, "{servers}");
        let share = 6 * cluster.groups.len() / servers;
        assert!(
            moved >= share * 9 / 10 && moved <= share * 12 / 10,
            "{servers}: {moved} {share}"
        );
    }
}

/// Servers join one by one while the data grows with them. Each time at most 1.2 times the new server's share moves, and
/// the disks end within 5 % of each other. Uploads alone move next to nothing.
/// Method: 8+3 on disks of 20 TB, three quarters full. Uploads go to all groups alike, so later groups hold less.
#[test]
fn a_growing_cluster_moves_little_and_stays_even() {
    const CAPACITY: u64 = 20_000_000_000_000;
    const SERVERS: u64 = 20;
    let mut cluster = TestCluster::new(&[10; 12], 0).laid_out("8+3");
    let mut bytes: HashMap<GroupId, ByteCount> = HashMap::new();
    for node in 13..=SERVERS {
        let stored: u64 = bytes.values().map(|slot| 11 * slot.get()).sum();
        let full = cluster.disks.len() as u64 * CAPACITY / 4 * 3;
        let more = (full - stored) / 11 / cluster.groups.len() as u64;
        for group in cluster.groups.keys() {
            let slot = bytes.entry(*group).or_default();
            *slot = ByteCount::new(slot.get() + more);
        }
        let capacity = ByteCount::new(CAPACITY);
        cluster.weights = DiskWeights::default().with_slot_bytes(bytes.clone(), capacity);
        let size = |group: GroupId| bytes.get(&group).map_or(0, |slot| slot.get());
        let mut moves = cluster.settle(MoveRules::AUTOMATIC);

        cluster.add_disks(node, 10);
        cluster.grow("8+3");
        moves.extend(cluster.settle(MoveRules::AUTOMATIC));
        let moved: u64 = moves.iter().map(|planned| size(planned.group)).sum();
        let least = full / node;
        let held = cluster.held(|group| size(group.id));
        let (emptiest, fullest) = (held.values().min().unwrap(), held.values().max().unwrap());
        let (moved, apart) = (moved * 100 / least, (fullest - emptiest) * 1000 / emptiest);
        assert!(
            moved <= 120 && apart <= 50,
            "{node}: {moved} %, {apart} per mille"
        );
    }
    assert_eq!(cluster.most_together().on_server, 1);
    assert!(11 * cluster.groups.len() >= 66 * cluster.disks.len());
}
