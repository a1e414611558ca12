//! Each class of disks on its own: its space, and whether it takes uploads.

use super::availability::upload_refusal;
use super::capacity::Capacity;
use messages::shard_store::DiskReport;
use serde::{Deserialize, Serialize};
use types::placement::GroupTable;
use types::profile::DiskClass;
use types::{DiskId, Profile};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClassStatus {
    pub class: DiskClass,
    /// Sorted.
    pub disks: Vec<DiskId>,
    /// How new data is coded. `None`: the class has no groups yet, and nothing of it is usable.
    pub profile: Option<Profile>,
    pub capacity: Capacity,
    /// Why uploads to these disks are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

impl ClassStatus {
    /// The classes that have disks, flash first. None in a cluster that has only flash. `profiles` are those of new data,
    /// as far as they are known; the first one of each class counts.
    pub fn all(table: &GroupTable, profiles: &[Profile], reports: &[DiskReport]) -> Vec<Self> {
        if table
            .disks
            .iter()
            .all(|disk| disk.class == DiskClass::Flash)
        {
            return Vec::new();
        }
        let of_class = |class| {
            let disks = table.disks.iter().filter(|disk| disk.class == class);
            let disks: Vec<DiskId> = disks.map(|disk| disk.id).collect();
            let own = reports
                .iter()
                .filter(|it| disks.binary_search(&it.disk).is_ok());
            let own: Vec<DiskReport> = own.cloned().collect();
            let laid_out = || table.groups.iter().map(|group| group.profile);
            let wanted = profiles.iter().copied();
            let wanted = wanted.filter(|profile| laid_out().any(|it| it == *profile));
            let profile = wanted.chain(laid_out()).find(|it| it.class() == class);
            let capacity = match profile {
                Some(profile) => Capacity::of(table, profile, &own),
                None => Capacity::unusable(&own),
            };
            Self {
                class,
                disks,
                profile,
                capacity,
                refused: profile.and_then(|profile| upload_refusal(Some(table), profile, &own)),
            }
        };
        let classes = DiskClass::ALL.into_iter().map(of_class);
        classes.filter(|it| !it.disks.is_empty()).collect()
    }

    /// The reason why some uploads are refused, with their class.
    pub fn refusal(&self) -> Option<String> {
        let why = self.refused.as_ref()?;
        Some(format!("on {} disks, {why}", self.class))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::availability::ensure_readable;
    use crate::availability::tests::{disks, group};
    use types::NodeId;
    use types::placement::Disk;

    /// A full or absent class says nothing about the other one.
    /// Method: three disks of each class with 1 GiB free, at 2+1.
    #[test]
    fn each_class_has_its_own_room() {
        let flash: Profile = "2+1".parse().unwrap();
        let spinning = flash.on(DiskClass::Spinning);
        let disk = |id| Disk {
            id: DiskId::new(id),
            node: NodeId::new(1),
            class: DiskClass::ALL[usize::from(id > 3)],
        };
        let mut table = GroupTable {
            version: 1,
            disks: (1..=6).map(disk).collect(),
            groups: vec![group(flash, 1..=3)],
        };
        let shown = |table: &GroupTable, full| {
            let classes = ClassStatus::all(table, &[flash], &disks(&[], full)).into_iter();
            let shown = classes.map(|it| (it.capacity.usable_free >> 30, it.refusal().is_some()));
            shown.collect::<Vec<_>>()
        };
        assert_eq!(shown(&table, &[]), [(2, false), (0, false)]);
        table
            .groups
            .extend([group(spinning, 4..=6), group(spinning, 4..=6)]);
        assert_eq!(shown(&table, &[]), [(2, false), (2, false)]);
        assert_eq!(shown(&table, &[1]), [(0, true), (2, false)]);
        assert_eq!(shown(&table, &[4]), [(2, false), (0, true)]);
        assert!(ensure_readable(&table, &disks(&[4, 5, 6], &[])).is_ok());
        assert!(ensure_readable(&table, &disks(&[1, 2, 4, 5], &[])).is_err());
    }
}
