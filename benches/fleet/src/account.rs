//! Which disk really has which slot's bytes.
//!
//! Only uploads, copies, deletions and deaths change it. It never asks the metadata, so it can tell that data is lost
//! whatever the service believes. All slots of a group are equally large, and a copy grows from its beginning.

use std::collections::{BTreeMap, BTreeSet};
use types::placement::Group;
use types::{DiskId, GroupId, Slot};

#[derive(Default)]
pub(crate) struct ByteAccount {
    groups: BTreeMap<GroupId, GroupBytes>,
    used: BTreeMap<DiskId, u64>,
    /// Groups of which fewer than k slots have been whole on any disk, at some time.
    pub(crate) lost: BTreeSet<GroupId>,
    /// The fewest slots beyond k that any group has had after a death or a deletion.
    pub(crate) least_spare: Option<i64>,
}

struct GroupBytes {
    data_shards: usize,
    slot_bytes: u64,
    copies: Vec<SlotCopy>,
}

#[derive(Clone, Copy)]
pub(crate) struct SlotCopy {
    pub(crate) slot: Slot,
    pub(crate) disk: DiskId,
    pub(crate) bytes: u64,
}

impl ByteAccount {
    /// 0 for a group without data.
    pub(crate) fn slot_bytes(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(0, |it| it.slot_bytes)
    }

    pub(crate) fn used(&self, disk: DiskId) -> u64 {
        self.used.get(&disk).copied().unwrap_or(0)
    }

    /// The bytes of all slots, each counted once.
    pub(crate) fn stored(&self, groups: &[Group]) -> u64 {
        let of_group = |group: &Group| self.slot_bytes(group.id) * group.members.len() as u64;
        groups.iter().map(of_group).sum()
    }

    pub(crate) fn copies(&self, group: GroupId) -> &[SlotCopy] {
        self.groups.get(&group).map_or(&[], |it| &it.copies)
    }

    /// The bytes of a slot that a disk does not have.
    pub(crate) fn lacking(&self, group: GroupId, slot: Slot, disk: DiskId) -> u64 {
        let Some(group) = self.groups.get(&group) else {
            return 0;
        };
        let mut copies = group.copies.iter();
        let copy = copies.find(|copy| (copy.slot, copy.disk) == (slot, disk));
        group.slot_bytes - copy.map_or(0, |copy| copy.bytes)
    }

    /// Adds so many bytes to each slot of a group.
    pub(crate) fn upload(&mut self, group: &Group, bytes: u64) {
        let known = self.groups.entry(group.id).or_insert(GroupBytes {
            data_shards: group.profile.data_shards(),
            slot_bytes: 0,
            copies: Vec::new(),
        });
        known.slot_bytes += bytes;
        for (slot, member) in group.slots() {
            self.write(group.id, slot, member.disk, bytes);
        }
    }

    pub(crate) fn write(&mut self, group: GroupId, slot: Slot, disk: DiskId, bytes: u64) {
        let copies = &mut self.groups.get_mut(&group).expect("it has data").copies;
        let is_it = |copy: &&mut SlotCopy| (copy.slot, copy.disk) == (slot, disk);
        match copies.iter_mut().find(is_it) {
            Some(copy) => copy.bytes += bytes,
            None => copies.push(SlotCopy { slot, disk, bytes }),
        }
        *self.used.entry(disk).or_default() += bytes;
    }

    pub(crate) fn delete(&mut self, id: GroupId, gone: SlotCopy) {
        let group = self.groups.get_mut(&id).expect("it has data");
        let stays = |copy: &SlotCopy| (copy.slot, copy.disk) != (gone.slot, gone.disk);
        group.copies.retain(stays);
        *self.used.entry(gone.disk).or_default() -= gone.bytes;
        let whole = group.copies.iter();
        let whole = whole.filter(|copy| copy.bytes == group.slot_bytes);
        let slots: BTreeSet<Slot> = whole.map(|copy| copy.slot).collect();
        let spare = slots.len() as i64 - group.data_shards as i64;
        self.least_spare = Some(self.least_spare.map_or(spare, |least| least.min(spare)));
        if spare < 0 {
            self.lost.insert(id);
        }
    }

    /// A disk dies with all that it has.
    pub(crate) fn erase(&mut self, disk: DiskId) {
        let copies = self.groups.iter().flat_map(|(id, group)| {
            let copies = group.copies.iter().filter(|copy| copy.disk == disk);
            copies.map(|copy| (*id, *copy))
        });
        for (group, copy) in Vec::from_iter(copies) {
            self.delete(group, copy);
        }
    }
}
