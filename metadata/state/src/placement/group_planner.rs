//! Plans new groups: which disk holds which slot.
//!
//! The disks are shuffled into a circle. At each position a group begins that takes the next k + m disks. Then the
//! disks are shuffled again, until each disk has about 100 slots. So each disk holds each slot number equally often,
//! data and parity alike, and shares groups with all other disks, which rebuild it together when it is lost.
//!
//! Where disks differ in size, or stand in named racks, each group takes the disks with the fewest slots for their size.
//! A disk of twice the size has twice the slots, but never two slots of one group.

use crate::placement::disk_weights::DiskWeights;
use crate::placement::racks::Racks;
use crate::placement::spread::Together;
use std::collections::{BTreeMap, HashMap};
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Epoch, Group, GroupMember, GroupState};
use types::profile::Profile;

/// Slots that a disk should have: enough for all other disks to take part in its rebuild.
pub const SLOTS_PER_DISK: usize = 100;

/// Why there is no plan.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A group needs one disk for each shard.
    #[error("profile {profile} needs {needed} disks of its class ({}), and there are {found}", profile.class())]
    TooFewDisks {
        profile: Profile,
        /// k + m.
        needed: usize,
        /// Admitted disks of the profile's class.
        found: usize,
    },
}

/// Groups that are to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewGroups {
    pub profile: Profile,
    /// The members of each.
    pub groups: Vec<Vec<GroupMember>>,
}

/// Plans groups of `profile` on the disks of its class. The groups get their ids later.
///
/// At most m disks of a group are in one rack, if there are enough racks. Within that, as few as possible are on one
/// server.
///
/// # Errors
/// When there are fewer disks than a group has shards.
pub fn plan_groups(
    disks: &[Disk],
    profile: Profile,
    weights: &DiskWeights,
    racks: &Racks,
) -> Result<Vec<Vec<GroupMember>>, PlanError> {
    let width = profile.total_shards();
    let mut by_node: BTreeMap<NodeId, Vec<&Disk>> = BTreeMap::new();
    let usable: Vec<&Disk> = disks
        .iter()
        .filter(|disk| disk.class == profile.class())
        .collect();
    for disk in &usable {
        by_node.entry(disk.node).or_default().push(disk);
    }
    if usable.len() < width {
        return Err(PlanError::TooFewDisks {
            profile,
            needed: width,
            found: usable.len(),
        });
    }
    let most = Together::least(disks, profile, racks);
    if !weights.are_alike() || racks.are_named() {
        // Equal servers take turns. Otherwise a group may leave some out, and give up several slots when one is added.
        let mut sizes = by_node.values().map(Vec::len);
        let are_equal =
            weights.are_alike() && sizes.all(|size| size * by_node.len() == usable.len());
        let first_on_server = if are_equal { 1 } else { most.on_server };
        let spread = Spread {
            racks,
            most,
            first_on_server,
        };
        return Ok(plan_weighted(&usable, width, &spread, weights));
    }
    let mut groups = Vec::new();
    for round in 0..SLOTS_PER_DISK.div_ceil(width) {
        let circle = shuffled_disks(&by_node, round as u64);
        for start in 0..circle.len() {
            let mut chosen: Vec<&Disk> = Vec::with_capacity(width);
            for disk in circle[start..].iter().chain(&circle[..start]) {
                if chosen.len() == width {
                    break;
                }
                let beside = chosen.iter().filter(|one| one.node == disk.node);
                if beside.count() < most.on_server {
                    chosen.push(disk);
                }
            }
            groups.push(members(&chosen));
        }
    }
    Ok(groups)
}

/// How many disks of a group may be together.
struct Spread<'r> {
    racks: &'r Racks,
    most: Together,
    /// A server gets more disks of a group than this only if no other server can take one.
    first_on_server: usize,
}

impl Spread<'_> {
    /// Whether a disk may be in a group with these.
    fn allows(&self, chosen: &[&Disk], disk: &Disk, most_on_server: usize) -> bool {
        let rack = |disk: &Disk| self.racks.of(disk.node);
        let on_server = chosen.iter().filter(|other| other.node == disk.node);
        let in_rack = chosen.iter().filter(|other| rack(other) == rack(disk));
        on_server.count() < most_on_server && in_rack.count() < self.most.in_rack
    }
}

/// As many groups as disks of equal size would get.
fn plan_weighted(
    disks: &[&Disk],
    width: usize,
    spread: &Spread<'_>,
    weights: &DiskWeights,
) -> Vec<Vec<GroupMember>> {
    let mut slots: HashMap<DiskId, Vec<usize>> = HashMap::new();
    // Among disks with the same load the choice varies, so that a disk shares groups with all others.
    let rank = |disk: &Disk, held: usize, round: u64| {
        let load = weights.load(disk.id, held + 1);
        (load, shuffle_rank(round, disk.id.get()), disk.id)
    };
    let mut ranked: BTreeMap<_, &Disk> =
        disks.iter().map(|disk| (rank(disk, 0, 0), *disk)).collect();
    let groups = disks.len() * SLOTS_PER_DISK.div_ceil(width);
    let mut planned = Vec::with_capacity(groups);
    for group in 1..=groups {
        let mut chosen: Vec<&Disk> = Vec::with_capacity(width);
        while chosen.len() < width {
            let next = (spread.first_on_server..=spread.most.on_server).find_map(|on_server| {
                let mut ranks = ranked.iter();
                ranks.find(|(_, disk)| spread.allows(&chosen, disk, on_server))
            });
            let (rank, _) = next.expect("so many fit");
            let rank = *rank;
            chosen.extend(ranked.remove(&rank));
        }
        let (mut left, mut members) = (chosen.clone(), chosen.clone());
        for slot in (group..group + width).map(|at| at % width) {
            // The disk that has held this slot number least often.
            let times = |disk: &Disk| slots.get(&disk.id).map_or(0, |held| held[slot]);
            let next = (0..left.len()).min_by_key(|at| times(left[*at]));
            let disk = left.swap_remove(next.expect("as many disks as slots"));
            slots.entry(disk.id).or_insert_with(|| vec![0; width])[slot] += 1;
            members[slot] = disk;
        }
        planned.push(self::members(&members));
        for disk in chosen {
            let held = slots[&disk.id].iter().sum();
            ranked.insert(rank(disk, held, group as u64), disk);
        }
    }
    planned
}

/// The groups of a plan that do not exist yet. A plan may contain the same members twice. If the existing groups come
/// from another plan, because disks have reported their sizes since, this only fills up their number.
pub fn missing_groups(planned: Vec<Vec<GroupMember>>, existing: &[Group]) -> Vec<Vec<GroupMember>> {
    let disks = |members: &[GroupMember]| members.iter().map(|member| member.disk).collect();
    let mut made: BTreeMap<Vec<DiskId>, usize> = BTreeMap::new();
    for group in existing {
        *made.entry(disks(&group.members)).or_default() += 1;
    }
    let most = planned.len().saturating_sub(existing.len());
    let mut missing = planned;
    missing.retain(|members| match made.get_mut(&disks(members)) {
        Some(left) if *left > 0 => {
            *left -= 1;
            false
        }
        _ => true,
    });
    missing.truncate(most);
    missing
}

/// Planned members as a group with this id, at its first epoch.
pub fn group(id: GroupId, profile: Profile, members: Vec<GroupMember>) -> Group {
    Group {
        id,
        profile,
        epoch: Epoch(1),
        admission: GroupState::Open,
        moving: None,
        members,
    }
}

fn members(disks: &[&Disk]) -> Vec<GroupMember> {
    let joined = Epoch(1);
    let member = |disk: &&Disk| GroupMember {
        disk: disk.id,
        joined,
    };
    disks.iter().map(member).collect()
}

/// All disks in a different order for each round, with the servers taking turns.
fn shuffled_disks<'d>(by_node: &BTreeMap<NodeId, Vec<&'d Disk>>, round: u64) -> Vec<&'d Disk> {
    let mut nodes: Vec<Vec<&Disk>> = by_node.values().cloned().collect();
    for disks in &mut nodes {
        disks.sort_by_key(|disk| shuffle_rank(round, disk.id.get()));
    }
    nodes.sort_by_key(|disks| shuffle_rank(round, disks[0].node.get()));
    let deepest = nodes.iter().map(Vec::len).max().unwrap_or(0);
    (0..deepest)
        .flat_map(|rank| {
            nodes
                .iter()
                .filter_map(move |disks| disks.get(rank).copied())
        })
        .collect()
}

/// A fixed pseudo-random number for an id in a round (SplitMix64, Steele et al. 2014).
pub(super) fn shuffle_rank(round: u64, id: u64) -> u64 {
    let mut z = id.wrapping_add((round + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Whether domains of these sizes can hold a group of k + m disks, with at most m of them in one domain.
pub(super) fn can_hold_group(domains: &[usize], data: usize, parity: usize) -> bool {
    let disks = domains.iter().map(|disks| disks.min(&parity));
    disks.sum::<usize>() >= data + parity
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use types::ByteCount;
    use types::profile::DiskClass;

    fn disks(nodes: u64, each: u64) -> Vec<Disk> {
        let disk = |node, number| Disk {
            id: DiskId::new(node * 100 + number),
            node: NodeId::new(node),
            class: DiskClass::Flash,
        };
        (1..=nodes)
            .flat_map(|node| (1..=each).map(move |number| disk(node, number)))
            .collect()
    }

    /// Disks of one size, in racks without names.
    fn plan(disks: &[Disk], profile: Profile) -> Result<Vec<Vec<GroupMember>>, PlanError> {
        plan_groups(disks, profile, &DiskWeights::default(), &Racks::default())
    }

    /// Each disk holds each slot number equally often, and never two slots of one group.
    #[test]
    fn disks_and_slots_are_balanced() {
        for (nodes, each, profile) in [(1, 6, "4+2"), (1, 9, "4+2"), (1, 3, "2+1"), (12, 2, "8+3")]
        {
            let profile: Profile = profile.parse().unwrap();
            let groups = plan(&disks(nodes, each), profile).unwrap();
            let mut counts: BTreeMap<(usize, DiskId), usize> = BTreeMap::new();
            for group in &groups {
                let distinct: BTreeSet<_> = group.iter().map(|member| member.disk).collect();
                assert_eq!(distinct.len(), profile.total_shards());
                for (slot, member) in group.iter().enumerate() {
                    *counts.entry((slot, member.disk)).or_default() += 1;
                }
            }
            let per_slot = SLOTS_PER_DISK.div_ceil(profile.total_shards());
            assert!(counts.values().all(|count| *count == per_slot), "{profile}");
            assert_eq!(
                counts.len(),
                profile.total_shards() * disks(nodes, each).len()
            );
        }
    }

    /// Every other disk helps to rebuild a lost one.
    #[test]
    fn a_disk_shares_groups_with_all_its_peers() {
        let groups = plan(&disks(1, 20), "4+2".parse().unwrap()).unwrap();
        let lost = DiskId::new(101);
        let peers: BTreeSet<_> = groups
            .iter()
            .filter(|group| group.iter().any(|member| member.disk == lost))
            .flat_map(|group| group.iter().map(|member| member.disk))
            .collect();
        assert_eq!(peers.len(), 20);
    }

    /// With enough servers, no server holds two shards of a chunk, even if the servers differ in size.
    #[test]
    fn servers_are_failure_domains_once_there_are_enough() {
        let mut uneven = disks(7, 3);
        uneven.remove(0);
        for disks in [disks(6, 4), uneven] {
            let groups = plan(&disks, "4+2".parse().unwrap()).unwrap();
            assert!(!groups.is_empty());
            for group in groups {
                let nodes: BTreeSet<_> =
                    group.iter().map(|member| member.disk.get() / 100).collect();
                assert_eq!(nodes.len(), 6);
            }
        }
    }

    /// Disks have slots according to their size, each slot number about equally often. No group has a disk twice, or a
    /// server twice if there are enough. A disk that is too large for that is in every group.
    #[test]
    fn large_disks_have_more_slots() {
        let sizes = |nodes, each, sizes: &[u64]| {
            let disks = disks(nodes, each);
            let sizes = sizes.iter().cycle().copied();
            let sizes: BTreeMap<DiskId, u64> =
                disks.iter().map(|disk| disk.id).zip(sizes).collect();
            (disks, sizes)
        };
        for ((disks, sizes), profile, capped) in [
            (sizes(1, 12, &[2, 60, 60]), "4+2", 0),
            (sizes(12, 1, &[4, 8, 16]), "4+2", 0),
            (sizes(12, 2, &[4, 8]), "4+2", 0),
            (sizes(1, 6, &[1, 1, 1, 1, 1, 60]), "2+1", 60),
        ] {
            let profile: Profile = profile.parse().unwrap();
            let capacities = sizes
                .iter()
                .map(|(id, size)| (*id, ByteCount::new(size << 30)));
            let groups = plan_groups(
                &disks,
                profile,
                &DiskWeights::by_capacity(capacities),
                &Racks::default(),
            )
            .unwrap();
            let count = disks.len() * SLOTS_PER_DISK.div_ceil(profile.total_shards());
            assert_eq!(groups.len(), count);
            let servers: BTreeSet<_> = disks.iter().map(|disk| disk.node).collect();
            let apart = servers.len() >= profile.total_shards();
            let mut held: BTreeMap<DiskId, Vec<usize>> = BTreeMap::new();
            for group in &groups {
                let nodes: BTreeSet<_> = group.iter().map(|m| m.disk.get() / 100).collect();
                let distinct: BTreeSet<_> = group.iter().map(|member| member.disk).collect();
                assert_eq!(distinct.len(), profile.total_shards());
                assert!(!apart || nodes.len() == profile.total_shards());
                for (slot, member) in group.iter().enumerate() {
                    let of_disk = held
                        .entry(member.disk)
                        .or_insert(vec![0; profile.total_shards()]);
                    of_disk[slot] += 1;
                }
            }
            let total: u64 = sizes.values().filter(|size| **size != capped).sum();
            let in_every = sizes.values().filter(|size| **size == capped).count();
            let shared = (profile.total_shards() - in_every) * count;
            for (disk, of_disk) in &held {
                let slots: usize = of_disk.iter().sum();
                let expected = match sizes[disk] {
                    size if size == capped => count,
                    size => {
                        shared * usize::try_from(size).unwrap() / usize::try_from(total).unwrap()
                    }
                };
                assert!(slots.abs_diff(expected) <= 2, "{disk}: {slots} {expected}");
                let (least, most) = (of_disk.iter().min(), of_disk.iter().max());
                assert!(most.unwrap() - least.unwrap() <= 12, "{of_disk:?}");
            }
        }
    }

    /// With fewer servers than shards, no server has more of a group than necessary, even if the servers differ in
    /// size.
    #[test]
    fn servers_share_a_group_evenly() {
        let mut uneven = disks(3, 3);
        uneven.remove(0);
        uneven.remove(0);
        for (disks, most) in [
            (disks(3, 2), 2),
            (disks(2, 3), 3),
            (disks(4, 5), 2),
            (uneven, 3),
        ] {
            for group in plan(&disks, "4+2".parse().unwrap()).unwrap() {
                assert_eq!(group.len(), 6);
                let on = |node| {
                    group
                        .iter()
                        .filter(move |member| member.disk.get() / 100 == node)
                };
                assert_eq!((1..=4).map(|node| on(node).count()).max(), Some(most));
            }
        }
    }

    /// No rack has more of a group than may be lost, as soon as there are enough racks. Disks have equally many slots.
    #[test]
    fn racks_share_a_group() {
        for (servers, in_rack, profile, most) in [
            (12, 4, "4+2", 2),
            (6, 2, "4+2", 2),
            (12, 3, "8+3", 3),
            (12, 6, "1+2", 2),
            (12, 6, "4+2", 6),
        ] {
            let profile: Profile = profile.parse().unwrap();
            let racks: Racks = (1..=servers)
                .map(|node| (NodeId::new(node), format!("{}", (node - 1) / in_rack)))
                .collect();
            let disks = disks(servers, 2);
            let groups = plan_groups(&disks, profile, &DiskWeights::default(), &racks).unwrap();
            let mut slots: BTreeMap<DiskId, usize> = BTreeMap::new();
            for group in &groups {
                let mut together: BTreeMap<u64, usize> = BTreeMap::new();
                for member in group {
                    *slots.entry(member.disk).or_default() += 1;
                    *together
                        .entry((member.disk.get() / 100 - 1) / in_rack)
                        .or_default() += 1;
                }
                assert!(
                    together.values().all(|count| *count <= most),
                    "{profile} {together:?}"
                );
            }
            let (least, most) = (slots.values().min().unwrap(), slots.values().max().unwrap());
            assert!(
                slots.len() == disks.len() && most - least <= 2,
                "{profile}: {slots:?}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        /// However disks are spread over servers and racks, there are groups if there are enough disks, and each has as
        /// many as it needs.
        #[test]
        fn any_hall_has_groups(
            servers in prop::collection::vec((1..5_u64, prop::option::of(0..4_u8)), 1..9),
            profile in prop::sample::select(vec!["2+1", "4+2", "1+2", "3+3"]),
        ) {
            let profile: Profile = profile.parse().unwrap();
            let mut all = Vec::new();
            for (node, (count, _)) in (1..).zip(&servers) {
                let of_server = disks(node, *count).into_iter();
                all.extend(of_server.filter(|disk| disk.node == NodeId::new(node)));
            }
            let racks = (1..).zip(&servers);
            let racks: Racks = racks
                .filter_map(|(node, (_, rack))| Some((NodeId::new(node), rack.as_ref()?.to_string())))
                .collect();
            let planned = plan_groups(&all, profile, &DiskWeights::default(), &racks);
            prop_assert_eq!(planned.is_ok(), all.len() >= profile.total_shards());
            for group in planned.unwrap_or_default() {
                let distinct: BTreeSet<_> = group.iter().map(|member| member.disk).collect();
                prop_assert_eq!(distinct.len(), profile.total_shards());
            }
        }
    }

    /// An interrupted layout is completed, even if members occur in it twice.
    #[test]
    fn what_is_missing_of_a_plan_is_found() {
        let profile: Profile = "2+1".parse().unwrap();
        let planned = plan(&disks(1, 3), profile).unwrap();
        let distinct: BTreeSet<_> = planned
            .iter()
            .map(|members| format!("{members:?}"))
            .collect();
        assert!(distinct.len() < planned.len(), "members occur twice");
        for made in 0..=planned.len() {
            let existing: Vec<_> = (1..)
                .zip(planned.iter().take(made).cloned())
                .map(|(id, members)| group(GroupId::new(id), profile, members))
                .collect();
            let missing = missing_groups(planned.clone(), &existing);
            let mut all: Vec<_> = existing.into_iter().map(|group| group.members).collect();
            all.extend(missing);
            let sorted = |mut groups: Vec<Vec<GroupMember>>| {
                groups.sort_by_key(|members| format!("{members:?}"));
                groups
            };
            assert_eq!(sorted(all), sorted(planned.clone()));
        }
    }

    #[test]
    fn too_few_disks_are_said_so() {
        let error = plan(&disks(1, 5), "4+2".parse().unwrap()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "profile 4+2 needs 6 disks of its class (flash), and there are 5"
        );
    }
}
