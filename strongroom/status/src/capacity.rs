//! How many bytes of objects still fit into the cluster.
//!
//! The free space of each disk is divided evenly among its slots. A group is full when its smallest share is, and of each
//! chunk only the data shards count. So a disk without slots adds nothing, and neither does the rest of a large disk
//! whose groups have small ones. Disks that do not serve are left out, as uploads leave them out.

use messages::shard_store::{DiskReport, DiskState};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use types::placement::{Group, GroupTable};
use types::{DiskId, Profile};

/// The space of the disks that serve, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// On the disks, parity included.
    pub(crate) raw_used: u64,
    pub(crate) raw_free: u64,
    /// Of objects in new buckets that still fit.
    pub(crate) usable_free: u64,
    /// The same, plus the objects that the used space would hold.
    pub(crate) usable: u64,
}

impl Capacity {
    /// `profile` is that of new buckets.
    pub fn of(table: &GroupTable, profile: Profile, disks: &[DiskReport]) -> Self {
        let serving = || disks.iter().filter(|disk| disk.state == DiskState::Serving);
        let free = serving().map(|disk| (disk.disk, if disk.full { 0 } else { disk.free.get() }));
        let free: BTreeMap<DiskId, u64> = free.collect();
        let in_groups = |suits: &dyn Fn(Profile) -> bool| {
            room(
                table.groups.iter().filter(|group| suits(group.profile)),
                &free,
            )
        };
        let usable_free = match in_groups(&|of| of == profile) {
            0 => in_groups(&|of| of.is_fallback_for(profile)),
            room => room,
        };
        let raw = Self::unusable(disks);
        let stored = raw.raw_used / profile.total_shards() as u64 * profile.data_shards() as u64;
        Self {
            usable_free,
            usable: stored + usable_free,
            ..raw
        }
    }

    /// Of disks without groups.
    pub(crate) fn unusable(disks: &[DiskReport]) -> Self {
        let serving = || disks.iter().filter(|disk| disk.state == DiskState::Serving);
        Self {
            raw_used: serving().map(|disk| disk.used.get()).sum(),
            raw_free: serving().map(|disk| disk.free.get()).sum(),
            ..Self::default()
        }
    }

    pub fn plus(self, other: Self) -> Self {
        Self {
            raw_used: self.raw_used + other.raw_used,
            raw_free: self.raw_free + other.raw_free,
            usable_free: self.usable_free + other.usable_free,
            usable: self.usable + other.usable,
        }
    }
}

/// The bytes of objects that these groups can take. `free` has the disks that serve.
fn room<'g>(groups: impl Iterator<Item = &'g Group>, free: &BTreeMap<DiskId, u64>) -> u64 {
    let serving = |group: &Group| -> Vec<DiskId> {
        let disks = group.members.iter().map(|member| member.disk);
        disks.filter(|disk| free.contains_key(disk)).collect()
    };
    let writable = groups.map(|group| (group.profile, serving(group)));
    let writable: Vec<_> = writable
        .filter(|(profile, disks)| disks.len() >= profile.min_write_quorum())
        .collect();
    let mut slots: BTreeMap<DiskId, u64> = BTreeMap::new();
    for disk in writable.iter().flat_map(|(_, disks)| disks) {
        *slots.entry(*disk).or_default() += 1;
    }
    let of_group = |(profile, disks): &(Profile, Vec<DiskId>)| {
        let shares = disks.iter().map(|disk| free[disk] / slots[disk]);
        shares.min().unwrap_or(0) * profile.data_shards() as u64
    };
    writable.iter().map(of_group).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::availability::tests::{disks, group};
    use messages::shard_store::{Device, share_free_space};
    use types::ByteCount;

    /// Parity, the rest of a larger disk and disks without slots are not usable.
    /// Method: six disks with 1 GiB free, in two groups of 2+1.
    #[test]
    fn only_what_objects_can_use_counts() {
        const GIB: u64 = 1 << 30;
        let profile: Profile = "2+1".parse().unwrap();
        let mut table = GroupTable {
            groups: vec![group(profile, 1..=3), group(profile, 4..=6)],
            ..GroupTable::default()
        };
        let mut all = disks(&[], &[]);
        all[0].free = ByteCount::new(9 * GIB);
        all[1].used = ByteCount::new(3 * GIB);
        let expected = Capacity {
            raw_used: 3 * GIB,
            raw_free: 14 * GIB,
            usable_free: 4 * GIB,
            usable: 6 * GIB,
        };
        assert_eq!(Capacity::of(&table, profile, &all), expected);
        let free = |table: &GroupTable, away, full| {
            Capacity::of(table, profile, &disks(away, full)).usable_free
        };
        assert_eq!(free(&table, &[], &[1]), 2 * GIB);
        assert_eq!(free(&table, &[1], &[4]), 0);
        table.groups[1] = group(profile, 1..=3);
        assert_eq!(free(&table, &[], &[]), 2 * GIB);
    }

    /// Method: six disks that each report 1 GiB free. Each pair is a machine and the number of a file system on its one drive.
    #[test]
    fn a_file_system_counts_once() {
        let profile: Profile = "4+2".parse().unwrap();
        let table = GroupTable {
            groups: vec![group(profile, 1..=6)],
            ..GroupTable::default()
        };
        for (places, away, raw_mib, usable_mib) in [
            ("a1 a2 b1 b2 c1 c2", &[][..], 6144, 4096),
            ("a1 a1 b1 b1 c1 c1", &[], 3072, 2048),
            ("a1 a1 a1 a1 b1 b2", &[], 3072, 1024),
            ("a1 a1 b1 b2 c1 c2", &[1], 5120, 4096),
        ] {
            let mut all = disks(away, &[]);
            for (disk, place) in all.iter_mut().zip(places.split(' ')) {
                disk.file_system = place[1..].parse().ok();
                disk.devices = vec![Device {
                    machine: place[..1].to_owned(),
                    name: "sda".to_owned(),
                    has_system: false,
                }];
            }
            share_free_space(&mut all);
            let space = Capacity::of(&table, profile, &all);
            let found = (space.raw_free >> 20, space.usable_free >> 20);
            assert_eq!(found, (raw_mib, usable_mib), "{places}");
        }
    }
}
