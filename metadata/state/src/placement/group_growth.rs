//! Plans the groups that a cluster comes to lack as its disks change.
//!
//! New disks take slots from the others, so each disk has fewer and larger ones. Then fewer disks rebuild a lost one, and
//! disks cannot be filled evenly. Moves may also bring one server or rack into all groups, so that uploads would stop
//! without it. Data stays in its group, so only empty groups are ever removed.

use crate::placement::disk_weights::is_fallback;
use crate::placement::fallback_profile::{plan_fallback, surplus_groups};
use crate::placement::group_planner::{NewGroups, SLOTS_PER_DISK, plan_groups};
use crate::placement::slot_layout::SlotLayout;
use crate::placement::spread::Together;
use std::collections::BTreeSet;
use types::GroupId;
use types::placement::Disk;
use types::profile::Profile;

/// More groups of a profile on the takers, once it has no more than two thirds of those that they would get today.
pub fn plan_growth(layout: &SlotLayout<'_>, profile: Profile) -> Option<NewGroups> {
    let disks = takers(layout, profile);
    let groups = layout.groups.values();
    let present = groups.filter(|group| group.profile == profile).count();
    let wanted = disks.len() * SLOTS_PER_DISK.div_ceil(profile.total_shards());
    if present == 0 || 3 * present > 2 * wanted {
        return None;
    }
    // Full disks may leave takers on so few servers that the new groups would be more crowded than the old ones.
    let staying = layout.disks.iter();
    let staying = staying.filter(|disk| !layout.drained.contains(&disk.id));
    let best = Together::least(staying, profile, layout.racks);
    if Together::least(&disks, profile, layout.racks) != best {
        return None;
    }
    let mut groups = plan_groups(&disks, profile, layout.weights, layout.racks).ok()?;
    // Whole rounds of the plan give each disk its share.
    groups.truncate((wanted - present).next_multiple_of(disks.len()));
    Some(NewGroups { profile, groups })
}

/// The fallback groups that a profile lacks, on the takers.
pub fn plan_missing_fallback(layout: &SlotLayout<'_>, profile: Profile) -> Option<NewGroups> {
    let disks = takers(layout, profile);
    plan_fallback(&disks, layout.groups.values(), profile, layout.racks)
}

/// The fallback groups that can go once they are empty.
pub fn plan_surplus(layout: &SlotLayout<'_>) -> Vec<GroupId> {
    let profiles = layout.groups.values().map(|group| group.profile);
    let fallbacks = BTreeSet::from_iter(profiles.filter(|it| is_fallback(*it)));
    let surplus = |fallback| {
        surplus_groups(
            &takers(layout, fallback),
            layout.groups,
            fallback,
            layout.racks,
        )
    };
    fallbacks.into_iter().flat_map(surplus).collect()
}

fn takers(layout: &SlotLayout<'_>, profile: Profile) -> Vec<Disk> {
    let takes = |disk: &&Disk| disk.class == profile.class() && layout.takers.contains(&disk.id);
    layout.disks.iter().filter(takes).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::disk_weights::DiskWeights;
    use crate::placement::move_planner::MoveRules;
    use crate::placement::test_cluster::TestCluster;
    use types::ByteCount;
    use types::id::DiskId;

    /// The servers without which no group takes uploads.
    fn needed_servers(cluster: &TestCluster) -> Vec<u64> {
        let is_needed = |node: &u64| {
            let disks = cluster.disks_of(*node);
            cluster.groups.values().all(|group| {
                let lost = disks.iter().filter(|disk| group.contains_disk(**disk));
                lost.count() > group.profile.max_disks_away()
            })
        };
        (1..=9).filter(is_needed).collect()
    }

    /// Moves slots and adds fallback groups, until neither is needed.
    fn follow(cluster: &mut TestCluster) {
        for _ in 0..3 {
            cluster.settle(MoveRules::AUTOMATIC);
            match plan_missing_fallback(&cluster.layout(), "4+2".parse().unwrap()) {
                Some(new) => cluster.add_groups(new.profile, new.groups),
                None => return,
            }
        }
        panic!("groups are added for ever");
    }

    /// A server with larger disks comes to be in every group twice. Uploads still go on without it, or any other server.
    #[test]
    fn no_upload_needs_a_server_with_larger_disks() {
        for (servers, racks) in [(3, 0), (4, 0), (4, 1)] {
            let mut cluster = TestCluster::new(&vec![2; servers], racks).laid_out("4+2");
            follow(&mut cluster);
            assert!(needed_servers(&cluster).is_empty());
            cluster.add_disks(9, 2);
            let size =
                |disk: DiskId| ByteCount::new(if disk.get() >= 900 { 8 << 40 } else { 1 << 40 });
            let sizes = cluster.takers.iter().map(|disk| (*disk, size(*disk)));
            cluster.weights = DiskWeights::by_capacity(sizes);
            cluster.settle(MoveRules::AUTOMATIC);
            // Three servers had fallback groups before, and those do not use the new one.
            assert_eq!(needed_servers(&cluster) == [9], servers == 4);
            follow(&mut cluster);
            assert!(needed_servers(&cluster).is_empty());
        }
    }

    /// Three servers that are left of four need fallback groups, which the four did not.
    #[test]
    fn fallback_groups_follow_a_server_that_leaves() {
        let mut cluster = TestCluster::new(&[2; 4], 0).laid_out("4+2");
        cluster.drain(cluster.disks_of(1));
        cluster.settle(MoveRules::AUTOMATIC);
        assert_eq!(needed_servers(&cluster), [2, 3, 4]);
        follow(&mut cluster);
        assert!(needed_servers(&cluster).is_empty());
    }

    #[test]
    fn groups_are_added_once_the_disks_have_grown_by_half() {
        let mut cluster = TestCluster::new(&[2; 6], 0).laid_out("4+2");
        for (node, added) in [(7, 0), (8, 0), (9, 108), (10, 0)] {
            cluster.add_disks(node, 2);
            assert_eq!(cluster.grow("4+2"), added, "{node}");
        }
        assert_eq!(cluster.grow("8+3"), 0, "no bucket has that profile");
    }
}
