//! How much each disk should hold compared with others, and how much each slot counts.
//!
//! A disk that holds much for its size fills up first, and then its groups accept nothing more. Groups of one age and
//! profile hold about the same, but later ones hold less. Storage servers report capacities and the sizes of slots.

use crate::placement::group_planner::SLOTS_PER_DISK;
use std::collections::{BTreeMap, HashMap};
use types::ByteCount;
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Group};
use types::profile::{DiskClass, Profile};

/// Disks count as equally large while the largest is at most this many quarters of the smallest.
const ALIKE: u64 = 5;
/// An empty slot counts as this part of a full one. So the slots of an empty cluster are spread by their number.
const EMPTY_SLOT_PART: u64 = 128;
/// On small disks, a few objects do not make a slot large.
const MIN_EMPTY_SLOT: u64 = 256 << 20;

/// The weight of each disk. All disks weigh the same if no capacity is known, or if they are equally large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskWeights {
    of: HashMap<DiskId, u64>,
    /// Weight of a disk whose capacity is not known: that of the median disk.
    usual: u64,
    /// The bytes in one slot of each group, as far as they are known.
    slot_bytes: HashMap<GroupId, ByteCount>,
    /// What a slot counts beyond its bytes. `None`: all slots count alike.
    empty_slot: Option<u64>,
    /// The same for the classes whose usual capacity is known.
    empty_slots: BTreeMap<DiskClass, u64>,
}

/// What the slots of a disk count, divided by its weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DiskLoad(u128);

impl DiskLoad {
    pub(crate) const MOST: Self = Self(u128::MAX);
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn new(held: u64, weight: u64) -> Self {
        Self((u128::from(held) << 64) / u128::from(weight.max(1)))
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    pub(crate) fn per_mille(self, parts: u64) -> Self {
        Self(self.0.saturating_mul(u128::from(parts)) / 1000)
    }
}

impl Default for DiskWeights {
    fn default() -> Self {
        Self {
            of: HashMap::new(),
            usual: 1,
            slot_bytes: HashMap::new(),
            empty_slot: None,
            empty_slots: BTreeMap::new(),
        }
    }
}

impl DiskWeights {
    /// Weights for disks with these capacities.
    pub fn by_capacity(capacities: impl IntoIterator<Item = (DiskId, ByteCount)>) -> Self {
        let of = capacities.into_iter();
        let of: HashMap<DiskId, u64> = of.map(|(disk, held)| (disk, held.get().max(1))).collect();
        let mut sorted: Vec<u64> = of.values().copied().collect();
        sorted.sort_unstable();
        match (sorted.first(), sorted.last()) {
            (Some(least), Some(most)) if most / ALIKE > least / 4 => Self {
                usual: sorted[sorted.len() / 2],
                of,
                ..Self::default()
            },
            _ => Self::default(),
        }
    }

    /// Weights for disks of any classes. A disk is compared only with those of its class.
    pub fn by_class(disks: &[Disk], capacities: &HashMap<DiskId, ByteCount>) -> Self {
        let (mut all, mut are_alike) = (Self::default(), true);
        for class in DiskClass::ALL {
            let ids = || disks.iter().filter(|it| it.class == class).map(|it| it.id);
            let known = || ids().filter_map(|id| Some((id, *capacities.get(&id)?)));
            let own = Self::by_capacity(known());
            are_alike &= own.are_alike();
            all.of.extend(ids().map(|id| (id, own.weight(id))));
            let mut sizes: Vec<ByteCount> = known().map(|(_, size)| size).collect();
            sizes.sort_unstable();
            let usual = sizes.get(sizes.len() / 2);
            all.empty_slots
                .extend(usual.map(|usual| (class, empty_slot(*usual))));
        }
        if are_alike {
            all.of.clear();
        }
        all
    }

    /// Whether all disks of a class weigh the same.
    pub(crate) fn are_alike(&self) -> bool {
        self.of.is_empty()
    }

    /// Counts slots by their bytes, and not all alike. `capacity` is that of a usual disk, unless [`Self::by_class`] has
    /// found one.
    #[must_use]
    pub fn with_slot_bytes(
        self,
        slot_bytes: HashMap<GroupId, ByteCount>,
        capacity: ByteCount,
    ) -> Self {
        Self {
            slot_bytes,
            empty_slot: Some(empty_slot(capacity)),
            ..self
        }
    }

    /// What a slot of this group counts. A fallback group gets no data while all is well, so only its bytes count.
    pub(crate) fn slot_size(&self, group: &Group) -> u64 {
        let bytes = self.slot_bytes.get(&group.id).map_or(0, |held| held.get());
        let of_class = self.empty_slots.get(&group.profile.class());
        match (is_fallback(group.profile), self.empty_slot) {
            (true, _) => bytes,
            (false, None) => 1,
            (false, Some(usual)) => bytes + of_class.unwrap_or(&usual),
        }
    }

    pub(crate) fn weight(&self, disk: DiskId) -> u64 {
        self.of.get(&disk).copied().unwrap_or(self.usual)
    }

    /// The load of a disk with this many slots, if all count alike.
    pub(crate) fn load(&self, disk: DiskId, slots: usize) -> DiskLoad {
        DiskLoad::new(slots as u64, self.weight(disk))
    }
}

fn empty_slot(capacity: ByteCount) -> u64 {
    (capacity.get() / SLOTS_PER_DISK as u64 / EMPTY_SLOT_PART).max(MIN_EMPTY_SLOT)
}

/// Whether no bucket can have this profile: its shards are longer than those of its class.
pub fn is_fallback(profile: Profile) -> bool {
    let plain = Profile::new(1, 1, profile.class()).expect("1+1 is a profile");
    profile.segments_per_shard() > plain.segments_per_shard()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Disks of about the same size weigh the same. Other disks have a load according to their size.
    #[test]
    fn disks_weigh_what_they_hold() {
        let weights = |gigabytes: &[u64]| {
            let disks = (1..).map(DiskId::new).zip(gigabytes);
            DiskWeights::by_capacity(
                disks.map(|(id, size)| (id, ByteCount::new(size * 1_000_000_000))),
            )
        };
        for alike in [&[][..], &[4000], &[4000, 4800, 4900]] {
            assert!(weights(alike).are_alike(), "{alike:?}");
        }
        let uneven = weights(&[2, 60, 60]);
        let load = |disk, slots| uneven.load(DiskId::new(disk), slots);
        assert!(!uneven.are_alike());
        assert_eq!(load(1, 3), load(2, 90));
        assert!(load(1, 4) > load(2, 90));
        assert_eq!(load(2, 7), load(9, 7), "nothing is known of it");
    }

    /// Large spinning disks do not make flash disks of about the same size differ, nor their empty slots large.
    #[test]
    fn disks_are_compared_within_their_class() {
        let disk = |(id, class)| Disk {
            id: DiskId::new(id),
            node: types::NodeId::new(1),
            class,
        };
        let [flash, spinning] = DiskClass::ALL;
        let disks = [
            (1, flash),
            (2, flash),
            (3, spinning),
            (4, spinning),
            (5, spinning),
        ]
        .map(disk);
        let weights = |gibibytes: [u64; 5]| {
            let sizes = gibibytes.map(|size| ByteCount::new(size << 30));
            DiskWeights::by_class(&disks, &(1..).map(DiskId::new).zip(sizes).collect())
        };
        assert!(weights([3200, 3300, 25_600, 25_600, 25_600]).are_alike());
        let uneven = weights([3200, 3300, 12_800, 25_600, 25_600]);
        let load = |disk, slots| uneven.load(DiskId::new(disk), slots);
        assert_eq!((load(1, 9), load(3, 5)), (load(2, 9), load(4, 10)));
        let counted = uneven.with_slot_bytes(HashMap::new(), ByteCount::new(25_600 << 30));
        let empty = |class| {
            let profile = Profile::new(1, 1, class).unwrap();
            let group =
                crate::placement::group_planner::group(GroupId::new(1), profile, Vec::new());
            counted.slot_size(&group) >> 20
        };
        assert_eq!((empty(flash), empty(spinning)), (264, 2048));
    }
}
