//! Finds the objects of restored rows whose shards the disks no longer have. It needs no running server.

use super::unreadable_objects::{RunJudge, all_unreadable};
use super::wanted_chunks::chunks_with;
use messages::admin::UnreadableObject;
use messages::inventory::{DiskInventory, SlotInventory};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::GROUPS;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use types::manifest::ChunkRun;
use types::placement::{Group, Slot};
use types::profile::Profile;
use types::{ByteCount, DiskId, GroupId};

/// The shards that the disks have. Any disk counts, since a restore follows slots that have moved.
pub struct ShardInventory {
    groups: BTreeMap<GroupId, Group>,
    slots: BTreeMap<(GroupId, Slot), Vec<SlotInventory>>,
    listed: BTreeSet<DiskId>,
}

impl ShardInventory {
    /// # Errors
    /// When the store is broken.
    pub fn new(store: &Store, disks: Vec<DiskInventory>) -> Result<Self, StoreError> {
        let groups = GROUPS
            .scan(store, &[])
            .map(|row| row.map(|(_, it)| (it.id, it)));
        let groups: BTreeMap<GroupId, Group> = groups.collect::<Result<_, _>>()?;
        let listed = disks.iter().map(|it| it.disk).collect();
        let mut slots: BTreeMap<_, Vec<SlotInventory>> = BTreeMap::new();
        for held in disks.into_iter().flat_map(|it| it.slots) {
            slots.entry((held.group, held.slot)).or_default().push(held);
        }
        Ok(Self {
            groups,
            slots,
            listed,
        })
    }

    /// The disks that have slots, and were not listed.
    pub fn missing_disks(&self) -> Vec<DiskId> {
        let members = self.groups.values().flat_map(|group| &group.members);
        let members: BTreeSet<DiskId> = members.map(|member| member.disk).collect();
        members.difference(&self.listed).copied().collect()
    }

    /// # Errors
    /// When the store is broken.
    pub fn unreadable_objects(&self, store: &Store) -> Result<Vec<UnreadableObject>, StoreError> {
        all_unreadable(store, self)
    }
}

impl RunJudge for ShardInventory {
    fn is_readable(
        &self,
        _: &Store,
        blob: (Profile, ByteCount),
        run: &ChunkRun,
        bytes: &Range<u64>,
    ) -> Result<bool, StoreError> {
        let Some(group) = self.groups.get(&run.group) else {
            return Ok(false);
        };
        Ok(chunks_with(blob, run, bytes).all(|chunk| {
            let held = |slot| self.slots.get(&(run.group, slot)).into_iter().flatten();
            let has = |slot| held(slot).any(|it| it.has(chunk.id));
            let lacking = chunk.slots(group).filter(|(slot, _)| !has(*slot));
            lacking.count() <= group.profile.parity_shards()
        }))
    }
}
