//! Refuses deletes and puts that were decided with an outdated group table.
//!
//! A delete names the disk, the slot and the epoch in which it was decided. If the disk joined the slot later, the
//! delete is not about the shards that are there now, and is refused. See `docs/design/placement.md`, Epochs and
//! fencing.
//!
//! Refusing puts is not needed for safety, because the commit's epoch protects the data. It saves repairs, and tells a
//! gateway that its table is old.

use crate::disks::open_disk::queue::DeleteError;
use std::collections::HashMap;
use types::placement::{GroupMember, GroupTable, Slot, SlotMove};
use types::{DiskId, Epoch, GroupId};

/// The groups' epochs and members, as far as this server knows them.
#[derive(Debug, Default)]
pub(crate) struct EpochFences {
    groups: HashMap<GroupId, GroupFence>,
}

#[derive(Debug)]
struct GroupFence {
    epoch: Epoch,
    members: Vec<GroupMember>,
    moving: Option<SlotMove>,
}

impl EpochFences {
    /// Learns the groups that are newer than what is known.
    pub(crate) fn update(&mut self, table: &GroupTable) {
        for group in &table.groups {
            let known = self.groups.get(&group.id);
            if known.is_none_or(|known| known.epoch <= group.epoch) {
                let known = GroupFence {
                    epoch: group.epoch,
                    members: group.members.clone(),
                    moving: group.moving,
                };
                self.groups.insert(group.id, known);
            }
        }
    }

    /// A group's epoch. An unknown group has the oldest one.
    pub(crate) fn epoch(&self, group: GroupId) -> Epoch {
        let known = self.groups.get(&group);
        known.map_or_else(Epoch::default, |known| known.epoch)
    }

    /// Fails unless the shards in the slot were left behind: in this epoch, another disk holds the slot, and
    /// it is not moving back.
    pub(crate) fn check_leftover_delete(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        sent: Epoch,
    ) -> Result<(), DeleteError> {
        let known = self.groups.get(&group).filter(|known| {
            let member = known.members.get(usize::from(slot.0));
            let is_back = known.moving == Some(SlotMove { slot, to: disk });
            known.epoch == sent && !is_back && member.is_some_and(|member| member.disk != disk)
        });
        match known {
            Some(_) => Ok(()),
            None => Err(DeleteError::NotHeld { disk, group, slot }),
        }
    }

    /// Fails unless a delete of that epoch concerns the shards that are in the slot now.
    pub(crate) fn check_delete(
        &self,
        disk: DiskId,
        group: GroupId,
        slot: Slot,
        sent: Epoch,
    ) -> Result<(), DeleteError> {
        let members = self.groups.get(&group).map(|known| &known.members);
        let member = members.and_then(|members| members.get(usize::from(slot.0)));
        match member.filter(|member| member.disk == disk) {
            None => Err(DeleteError::NotHeld { disk, group, slot }),
            Some(&GroupMember { joined, .. }) if sent < joined => {
                Err(DeleteError::StaleEpoch { sent, joined })
            }
            Some(_) => Ok(()),
        }
    }
}
