//! A cluster for the tests of the planners.

use crate::placement::disk_weights::DiskWeights;
use crate::placement::group_planner;
use crate::placement::move_planner::SlotLayout;
use crate::placement::racks::{Rack, Racks};
use crate::placement::spread::Together;
use std::collections::{BTreeMap, BTreeSet};
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Group};
use types::profile::DiskClass;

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
        for members in planned.unwrap() {
            let id = GroupId::new(self.groups.len() as u64 + 1);
            let group = group_planner::group(id, profile, members);
            self.groups.insert(id, group);
        }
        self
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
