//! Which racks may be away as a whole, such as for a restart.

use crate::placement::disk_weights::is_fallback;
use crate::placement::fallback_profile::min_bearing;
use crate::placement::racks::Rack;
use crate::placement::slot_layout::SlotLayout;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use types::id::DiskId;
use types::profile::Profile;

/// The named racks without which all data can be read and uploads of every profile go on, if all other disks serve.
pub fn dispensable_racks(layout: &SlotLayout<'_>) -> Vec<String> {
    let named = layout
        .disks
        .iter()
        .filter_map(|disk| match layout.racks.of(disk.node) {
            Rack::Named(rack) => Some((disk.id, rack)),
            Rack::Server(_) => None,
        });
    let rack_of: HashMap<DiskId, &str> = named.collect();
    let mut racks: BTreeSet<&str> = rack_of.values().copied().collect();
    let mut groups: BTreeMap<Profile, usize> = BTreeMap::new();
    let mut unwritable: BTreeMap<(&str, Profile), usize> = BTreeMap::new();
    for group in layout.groups.values() {
        *groups.entry(group.profile).or_default() += 1;
        let members = group.members.iter();
        let mut places: Vec<&str> = members
            .filter_map(|it| rack_of.get(&it.disk).copied())
            .collect();
        places.sort_unstable();
        for together in places.chunk_by(PartialEq::eq) {
            if together.len() > group.profile.parity_shards() {
                racks.remove(together[0]);
            }
            if together.len() > group.profile.max_disks_away() {
                *unwritable.entry((together[0], group.profile)).or_default() += 1;
            }
        }
    }
    let takes_uploads = |rack: &str, profile: Profile| {
        let serving = groups
            .iter()
            .filter(|(of, _)| **of == profile || of.is_fallback_for(profile));
        let writable = serving.map(|(of, all)| all - unwritable.get(&(rack, *of)).unwrap_or(&0));
        writable.sum::<usize>() >= min_bearing(groups[&profile])
    };
    racks.retain(|rack| {
        (groups.keys()).all(|profile| is_fallback(*profile) || takes_uploads(rack, *profile))
    });
    racks.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::group_growth::plan_missing_fallback;
    use crate::placement::test_cluster::TestCluster;

    #[test]
    fn a_rack_may_be_away_if_reads_and_uploads_go_on() {
        // racks, how many may be away without and with fallback groups
        for (racks, without, with) in [(0, 0, 0), (2, 0, 0), (3, 0, 3), (6, 6, 6)] {
            let mut cluster = TestCluster::new(&[2; 12], racks).laid_out("4+2");
            assert_eq!(
                dispensable_racks(&cluster.layout()).len(),
                without,
                "{racks}"
            );
            if let Some(new) = plan_missing_fallback(&cluster.layout(), "4+2".parse().unwrap()) {
                cluster.add_groups(new.profile, new.groups);
            }
            assert_eq!(dispensable_racks(&cluster.layout()).len(), with, "{racks}");
        }
    }
}
