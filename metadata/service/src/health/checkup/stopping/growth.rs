//! Asks whether each server may stop, after each round of moves of the real planner.

use super::*;
use metadata_state::placement::disk_weights::DiskWeights;
use metadata_state::placement::group_planner::{group, plan_groups};
use metadata_state::placement::move_planner::{MoveRules, SlotLayout, plan_moves};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeMap;
use types::GroupId;
use types::profile::DiskClass;

/// `None`: no object would be unreadable. Otherwise whether commands stop the server all the same.
fn answer(disks: &[Disk], groups: &BTreeMap<GroupId, Group>, server: NodeId) -> Option<bool> {
    let number = |count| i32::try_from(count).unwrap();
    let answer = decide(Situation {
        question: &StopQuestion {
            servers: vec![server],
            ..StopQuestion::default()
        },
        in_maintenance: Vec::new(),
        checkup: &Checkup::default(),
        disks,
        usable: disks,
        groups: groups.values().collect(),
        spare: &|group, away| {
            Some(number(group.profile.parity_shards()) - number(count(group, away)))
        },
    });
    let unreadable = answer
        .obstacles
        .iter()
        .find(|it| matches!(it.harm, StopHarm::Unreadable { .. }));
    unreadable.map(|it| it.unavoidable)
}

fn is_readable_without(disks: &[Disk], group: &Group, server: NodeId) -> bool {
    let left = disks
        .iter()
        .filter(|it| it.node != server && group.contains_disk(it.id));
    left.count() >= group.profile.data_shards()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(91), failure_persistence: None, ..ProptestConfig::default() })]

    /// The answer agrees with stopping. Commands wait exactly if the cluster at rest tolerates the loss of any server.
    #[test]
    fn may_stop_agrees_with_stopping_while_a_cluster_grows(
        first in proptest::collection::vec(1..=2_u64, 6),
        added in proptest::collection::vec(1..=12_u64, 0..6),
        code in proptest::sample::select(&["2+1", "2+2", "4+2"][..]),
    ) {
        let disk = |(id, node): (u64, &u64)| Disk { id: DiskId::new(id), node: NodeId::new(*node), class: DiskClass::Flash };
        let disks = Vec::from_iter((1..).zip(first.iter().chain(&added)).map(disk));
        let (profile, weights, racks) = (code.parse().unwrap(), &DiskWeights::default(), &Racks::default());
        let planned = (1..).map(GroupId::new).zip(plan_groups(&disks[..6], profile, weights, racks).unwrap());
        let mut groups = BTreeMap::from_iter(planned.map(|(id, members)| (id, group(id, profile, members))));
        let (takers, drained) = (&BTreeSet::from_iter(disks.iter().map(|it| it.id)), &BTreeSet::new());
        let mut unavoidable = BTreeSet::new();
        loop {
            let mut is_tolerant = true;
            for server in BTreeSet::from_iter(disks.iter().map(|it| it.node)) {
                let answer = answer(&disks, &groups, server);
                prop_assert_eq!(answer.is_none(), groups.values().all(|it| is_readable_without(&disks, it, server)));
                is_tolerant &= answer.is_none();
                unavoidable.extend(answer);
            }
            let layout = SlotLayout { disks: &disks, takers, drained, balanced: takers, weights, racks, groups: &groups };
            let moves = plan_moves(&layout, MoveRules::AUTOMATIC);
            if moves.is_empty() {
                prop_assert!(!unavoidable.contains(&is_tolerant));
                break;
            }
            for planned in moves {
                groups.get_mut(&planned.group).unwrap().members[usize::from(planned.slot.0)].disk = planned.to;
            }
        }
    }
}
