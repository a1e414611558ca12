//! A cluster for the tests of the planners.

use crate::placement::disk_weights::DiskWeights;
use crate::placement::group_growth;
use crate::placement::group_planner::{self, NewGroups};
use crate::placement::move_planner::{MoveRules, PlannedMove, plan_moves};
use crate::placement::racks::{Rack, Racks};
use crate::placement::slot_layout::SlotLayout;
use crate::placement::spread::Together;
use std::collections::{BTreeMap, BTreeSet};
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Group, GroupMember, SlotMove};
use types::profile::{DiskClass, Profile};

/// Disk 305 is in server 3.
#[derive(Clone, Default)]
pub(super) struct TestCluster {
    pub(super) disks: Vec<Disk>,
    pub(super) takers: BTreeSet<DiskId>,
    pub(super) drained: BTreeSet<DiskId>,
    pub(super) weights: DiskWeights,
    pub(super) racks: Racks,
    pub(super) groups: BTreeMap<GroupId, Group>,
}

impl TestCluster {
    /// Servers with so many disks each, which take turns in so many racks. 0: racks have no names.
    pub(super) fn new(servers: &[u64], racks: u64) -> Self {
        let mut cluster = Self::default();
        for (node, disks) in (1..).zip(servers) {
            cluster.add_disks(node, *disks);
        }
        let named = (1..=200).filter(|_| racks > 0);
        let named = named.map(|node| (NodeId::new(node), (node % racks).to_string()));
        cluster.racks = named.collect();
        cluster
    }

    pub(super) fn add_disks(&mut self, node: u64, count: u64) {
        let first = 100 * node + self.disks_of(node).len() as u64;
        for id in (first..first + count).map(DiskId::new) {
            let (node, class) = (NodeId::new(node), DiskClass::Flash);
            self.disks.push(Disk { id, node, class });
            self.takers.insert(id);
        }
    }

    pub(super) fn disks_of(&self, node: u64) -> Vec<DiskId> {
        let disks = self.disks.iter().filter(|disk| disk.node.get() == node);
        disks.map(|disk| disk.id).collect()
    }

    pub(super) fn laid_out(mut self, profile: &str) -> Self {
        let profile = profile.parse().unwrap();
        let planned = group_planner::plan_groups(&self.disks, profile, &self.weights, &self.racks);
        self.add_groups(profile, planned.unwrap());
        self
    }

    pub(super) fn add_groups(&mut self, profile: Profile, planned: Vec<Vec<GroupMember>>) {
        for members in planned {
            let id = GroupId::new(
                self.groups
                    .keys()
                    .next_back()
                    .map_or(1, |last| last.get() + 1),
            );
            let group = group_planner::group(id, profile, members);
            self.groups.insert(id, group);
        }
    }

    /// Adds the groups that the cluster lacks. Returns how many.
    pub(super) fn grow(&mut self, profile: &str) -> usize {
        let before = self.groups.len();
        let planned = group_growth::plan_growth(&self.layout(), profile.parse().unwrap());
        if let Some(NewGroups { profile, groups }) = planned {
            self.add_groups(profile, groups);
        }
        self.groups.len() - before
    }

    /// Carries out all plans until there is nothing left to move, and returns their moves. Half of the moving slots
    /// arrive in each round.
    pub(super) fn settle(&mut self, rules: MoveRules) -> Vec<PlannedMove> {
        let (mut moved, mut arrived) = (Vec::new(), 0);
        for _ in 0..10_000 {
            for planned in plan_moves(&self.layout(), rules) {
                let PlannedMove { group, slot, to } = planned;
                let moving = &mut self.groups.get_mut(&group).unwrap().moving;
                assert_eq!(moving.replace(SlotMove { slot, to }), None);
                moved.push(planned);
            }
            let moving = &moved[arrived..];
            if moving.is_empty() {
                return moved;
            }
            for PlannedMove { group, slot, to } in
                &moving[..moving.len().div_ceil(2).max(moving.len().min(16))]
            {
                let group = self.groups.get_mut(group).unwrap();
                (group.members[usize::from(slot.0)].disk, group.moving) = (*to, None);
                arrived += 1;
            }
        }
        panic!("it goes on for ever");
    }

    /// What the slots of each taker add up to.
    pub(super) fn held(&self, size: impl Fn(&Group) -> u64) -> BTreeMap<DiskId, u64> {
        let mut held: BTreeMap<DiskId, u64> = self.takers.iter().map(|id| (*id, 0)).collect();
        for group in self.groups.values() {
            for member in &group.members {
                *held.entry(member.disk).or_default() += size(group);
            }
        }
        held
    }

    pub(super) fn drain(&mut self, disks: impl IntoIterator<Item = DiskId>) {
        self.drained.extend(disks);
        self.takers = &self.takers - &self.drained;
    }

    /// All takers are balanced.
    pub(super) fn layout(&self) -> SlotLayout<'_> {
        SlotLayout {
            disks: &self.disks,
            takers: &self.takers,
            drained: &self.drained,
            balanced: &self.takers,
            weights: &self.weights,
            racks: &self.racks,
            groups: &self.groups,
        }
    }

    /// The most disks of a group in one rack, and on one server. No disk has two of its slots.
    pub(super) fn together(&self, group: &Group) -> Together {
        let disks: BTreeSet<DiskId> = group.members.iter().map(|member| member.disk).collect();
        assert_eq!(disks.len(), group.members.len());
        let most = |racks: &Racks| {
            let mut counts: BTreeMap<Rack<'_>, usize> = BTreeMap::new();
            for disk in &disks {
                let node = NodeId::new(disk.get() / 100);
                *counts.entry(racks.of(node)).or_default() += 1;
            }
            counts.into_values().max().unwrap()
        };
        Together {
            in_rack: most(&self.racks),
            on_server: most(&Racks::default()),
        }
    }

    /// The same over all groups.
    pub(super) fn most_together(&self) -> Together {
        let all = self.groups.values().map(|group| self.together(group));
        all.reduce(Together::at_least).unwrap()
    }
}
