//! Disks that share a device, with each other or with the system. They fail together.

use super::status::ClusterStatus;
use messages::shard_store::{Device, DiskReport};
use std::collections::{BTreeMap, BTreeSet};
use types::placement::{Group, GroupTable};

/// How many more devices may fail at least, while `spare_disks` may. `None` if that is no fewer.
pub fn spare_devices(table: &GroupTable, disks: &[DiskReport], spare_disks: i32) -> Option<u32> {
    let spare_disks = u32::try_from(spare_disks).ok()?;
    let devices = BTreeMap::from_iter(in_use(disks).map(|it| (it.disk, &it.devices)));
    let of_group = |group: &Group| {
        let mut shards = BTreeMap::<&Device, u32>::new();
        for device in group
            .members
            .iter()
            .filter_map(|it| devices.get(&it.disk).copied())
            .flatten()
        {
            *shards.entry(device).or_default() += 1;
        }
        let mut shards = Vec::from_iter(shards.into_values());
        shards.sort_unstable();
        let (mut left, mut spare) = (spare_disks, 0);
        while let Some(rest) = left.checked_sub(shards.pop().unwrap_or(1)) {
            (left, spare) = (rest, spare + 1);
        }
        spare
    };
    table
        .groups
        .iter()
        .map(of_group)
        .min()
        .filter(|spare| *spare < spare_disks)
}

impl ClusterStatus {
    /// A sentence for each shared device.
    pub fn shared_devices(&self) -> Vec<String> {
        let shared = self
            .by_device()
            .into_iter()
            .filter(|(device, disks)| device.has_system || disks.len() > 1);
        let sentence = |(device, disks): (&Device, Vec<&DiskReport>)| {
            let names = Vec::from_iter(disks.iter().map(|it| it.disk.to_string()));
            let servers = BTreeSet::from_iter(disks.iter().filter_map(|it| it.node));
            let servers = Vec::from_iter(
                servers
                    .into_iter()
                    .map(|it| format!(" of {}", self.server_names.shown(it))),
            );
            sharing(
                &names,
                device.has_system,
                &format!("the device {}{}", device.name, servers.join(" and")),
            )
        };
        shared.map(sentence).collect()
    }

    /// A cluster on a single device is for trials, and nobody expects it to outlive that device.
    pub(crate) fn depends_on_one_of_its_devices(&self) -> bool {
        let all = in_use(&self.disks)
            .filter(|it| !it.devices.is_empty())
            .count();
        self.spare_devices == Some(0) && self.by_device().values().all(|disks| disks.len() < all)
    }

    fn by_device(&self) -> BTreeMap<&Device, Vec<&DiskReport>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for disk in in_use(&self.disks) {
            disk.devices
                .iter()
                .for_each(|device| all.entry(device).or_default().push(disk));
        }
        all
    }
}

/// Says that disks share a device.
pub fn sharing(disks: &[String], has_system: bool, device: &str) -> String {
    let (system, advice) = match has_system {
        true => (" and the system", "; is a disk not mounted?"),
        false => ("", ""),
    };
    format!(
        "{}{system} share {device}, and fail together{advice}",
        disks.join(", ")
    )
}

fn in_use(disks: &[DiskReport]) -> impl Iterator<Item = &DiskReport> {
    disks.iter().filter(|it| it.is_readable() && !it.removed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::availability::tests::group;
    use crate::checkup::Level;
    use crate::status::samples::sound;
    use crate::verdict::Verdict;

    /// Each letter is the device of a disk, in a group of 4+2. `s` has the system.
    #[test]
    fn the_tolerance_counts_devices() {
        for (devices, spare, lines, level) in [
            ("abcdef", "2 more disks may fail", 0, Level::Good),
            ("abcdes", "2 more disks may fail", 1, Level::Good),
            ("aabbcc", "1 more device may fail", 3, Level::Good),
            ("abcsss", "no further device may fail", 1, Level::Warn),
            ("ssssss", "no further device may fail", 1, Level::Good),
        ] {
            let mut status = sound();
            for (disk, name) in status.disks.iter_mut().zip(devices.chars()) {
                disk.devices = vec![Device {
                    machine: String::new(),
                    name: name.into(),
                    has_system: name == 's',
                }];
            }
            let table = GroupTable {
                groups: vec![group(status.profile, 1..=6)],
                ..GroupTable::default()
            };
            status.spare_devices = spare_devices(&table, &status.disks, 2);
            let verdict = Verdict::of(&status);
            assert!(
                status.to_string().contains(spare)
                    && verdict.text.contains(spare)
                    && status.is_whole(),
                "{status}"
            );
            assert_eq!(
                (status.shared_devices().len(), verdict.level),
                (lines, level),
                "{devices}"
            );
        }
    }
}
