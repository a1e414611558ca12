//! The slots of each disk. It is the group table by disk, and is kept until the table's version rises.

use metadata_state::store::{Store, StoreError};
use metadata_state::tables::GROUPS;
use std::collections::{BTreeMap, HashMap};
use types::id::{DiskId, GroupId};
use types::placement::{Group, Slot};

/// The groups by id and the slots of each disk, at one version of the table.
#[derive(Debug, Default)]
pub(crate) struct PlacementIndex {
    pub(crate) version: u64,
    pub(crate) groups: BTreeMap<GroupId, Group>,
    slots: HashMap<DiskId, Vec<(GroupId, Slot)>>,
    /// Groups in which a slot is moving to another disk.
    pub(crate) moving: Vec<GroupId>,
}

impl PlacementIndex {
    /// The slots of a disk, by group. A disk has at most one slot of a group.
    pub(crate) fn slots_of(&self, disk: DiskId) -> &[(GroupId, Slot)] {
        self.slots.get(&disk).map_or(&[], Vec::as_slice)
    }

    /// Whether a disk has a slot.
    pub(crate) fn holds(&self, disk: DiskId, group: GroupId, slot: Slot) -> bool {
        let group = self.groups.get(&group);
        let member = group.and_then(|group| group.members.get(usize::from(slot.0)));
        member.is_some_and(|member| member.disk == disk)
    }

    pub(super) fn read(store: &Store, version: u64) -> Result<Self, StoreError> {
        let mut placement = Self {
            version,
            ..Self::default()
        };
        for row in GROUPS.scan(store, &[]) {
            let (_, group) = row?;
            for (slot, member) in (0..).map(Slot).zip(&group.members) {
                let slots = placement.slots.entry(member.disk).or_default();
                slots.push((group.id, slot));
            }
            placement.moving.extend(group.moving.map(|_| group.id));
            placement.groups.insert(group.id, group);
        }
        Ok(placement)
    }
}
