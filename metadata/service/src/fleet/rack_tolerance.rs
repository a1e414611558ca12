//! How many racks may fail. A rack takes its disks and its metadata servers with it.

use super::placement_index::PlacementIndex;
use super::repair_tally::{RepairTally, slot_bit};
use messages::redundancy::RackTolerance;
use metadata_state::placement::racks::{Rack, Racks};
use metadata_state::placement::spread::Together;
use std::collections::{BTreeSet, HashMap};
use types::placement::Slot;
use types::{DiskId, NodeId};

/// The metadata servers that vote, and whether each answers.
pub(crate) type Voters = Vec<(NodeId, bool)>;

/// `None` while no rack is named, or no shard is stored.
pub(super) fn rack_tolerance(
    tally: &RepairTally,
    placement: &PlacementIndex,
    racks: &Racks,
    away: &BTreeSet<DiskId>,
    voters: &Voters,
) -> Option<RackTolerance> {
    if !racks.are_named() {
        return None;
    }
    let disks = placement.disks.iter();
    let rack_of: HashMap<DiskId, Rack<'_>> = disks.map(|it| (it.id, racks.of(it.node))).collect();
    let (mut spare, mut is_crowded, mut least) = (None::<u32>, false, HashMap::new());
    for group in placement.groups.values().filter(|it| tally.is_used(it.id)) {
        let profile = group.profile;
        let spare_without = |lacked| {
            let members = (0..).map(Slot).zip(&group.members);
            let readable = members
                .filter(|(slot, it)| lacked & slot_bit(*slot) == 0 && !away.contains(&it.disk));
            let places = readable.filter_map(|(_, it)| rack_of.get(&it.disk).copied());
            spare_racks(places.collect(), profile.data_shards())
        };
        let of_whole_runs = spare_without(0);
        let of_runs = tally.lacked_slots(group.id).map(spare_without);
        let of_group = of_runs.fold(of_whole_runs, u32::min);
        spare = Some(spare.map_or(of_group, |others| others.min(of_group)));
        if of_whole_runs == 0 && group.members.iter().all(|it| !away.contains(&it.disk)) {
            let find = || Together::least(&placement.disks, profile, racks);
            is_crowded |=
                least.entry(profile).or_insert_with(find).in_rack <= profile.parity_shards();
        }
    }
    let mut spare = spare?;
    if !voters.is_empty() {
        let answering = voters.iter().filter(|(_, answers)| *answers);
        let places = answering.map(|(node, _)| racks.of(*node)).collect();
        spare = spare.min(spare_racks(places, voters.len() / 2 + 1));
    }
    Some(RackTolerance { spare, is_crowded })
}

/// How many racks may fail, the fullest first, while `needed` of the things in these places are left.
fn spare_racks(mut places: Vec<Rack<'_>>, needed: usize) -> u32 {
    places.sort_unstable();
    let mut sizes = Vec::from_iter(places.chunk_by(PartialEq::eq).map(<[_]>::len));
    sizes.sort_unstable();
    let (mut left, mut spare) = (places.len(), 0);
    while let Some(size) = sizes.pop()
        && left - size >= needed
    {
        (left, spare) = (left - size, spare + 1);
    }
    spare
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::GroupId;
    use types::placement::{Disk, Epoch, Group, GroupMember, GroupState};
    use types::profile::DiskClass;

    /// Method: each letter is the rack of a server with one disk. The first six form a group of 4+2. The metadata servers
    /// stand beside the disks with the given numbers.
    #[test]
    fn the_fullest_racks_fail_first() {
        for (letters, away, lacked, metadata, expected) in [
            ("abcdef", None, 0, &[0, 1, 2, 3, 4][..], (2, false)),
            ("abcdef", None, 0, &[0, 1, 2], (1, false)),
            ("aabbcc", None, 0, &[0, 2, 4], (1, false)),
            ("aabbcc", None, 0, &[0, 1, 4], (0, false)),
            ("aabbcc", Some(0), 0, &[0, 2, 4], (0, false)),
            ("aabbcc", None, 0b100, &[0, 2, 4], (0, false)),
            ("aabcde", Some(0), 0, &[0, 2, 4], (1, false)),
            ("aaabbb", None, 0, &[], (0, false)),
            ("aaaaaa", None, 0, &[], (0, false)),
            ("aaabbcc", None, 0, &[], (0, true)),
        ] {
            let names = (0..)
                .map(NodeId::new)
                .zip(letters.chars().map(String::from));
            let racks: Racks = names.collect();
            let disk = |number| Disk {
                id: DiskId::new(number),
                node: NodeId::new(number),
                class: DiskClass::Flash,
            };
            let member = |number| GroupMember {
                disk: DiskId::new(number),
                joined: Epoch(1),
            };
            let group = Group {
                id: GroupId::new(1),
                profile: "4+2".parse().unwrap(),
                epoch: Epoch(1),
                admission: GroupState::Open,
                members: (0..6).map(member).collect(),
                moving: None,
            };
            let tally = RepairTally::of_one_group(group.id, lacked);
            let mut placement = PlacementIndex::default();
            placement.disks = (0..letters.len() as u64).map(disk).collect();
            placement.groups.insert(group.id, group);
            let away = away.map(DiskId::new).into_iter().collect();
            let voters = metadata.iter().map(|it| (NodeId::new(*it), true)).collect();
            let of = |racks| rack_tolerance(&tally, &placement, racks, &away, &voters);
            let found = of(&racks).unwrap();
            assert_eq!((found.spare, found.is_crowded), expected, "{letters}");
            assert_eq!(of(&Racks::default()), None);
        }
    }
}
