//! The group table: which disk holds which slot of which group.

use crate::id::{DiskId, GroupId, NodeId};
use crate::profile::{DiskClass, Profile};
use serde::{Deserialize, Serialize};

/// The version of a group. It rises whenever the group is closed or one of its slots moves. Storage servers refuse
/// shard writes of an older epoch; commits and deletes compare it with each slot's own.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Epoch(pub u64);

impl Epoch {
    /// How often the metadata had been restored from a backup at that time.
    pub fn incarnation(self) -> u64 {
        self.0 >> 56
    }
}

/// A position in a group. Shard `i` of each of its chunks is on the disk in slot `i`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Slot(pub u8);

/// Whether a group takes new runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GroupState {
    /// Takes new runs.
    Open,
    /// Takes none, because one of its slots is being moved.
    Closed,
}

/// The disk in a slot, and since which epoch it is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupMember {
    pub disk: DiskId,
    /// The epoch in which it took over the slot. It refuses deletes that were decided before.
    pub joined: Epoch,
}

/// A slot that is moving to another disk. That disk takes it over when it has a verified copy of all its shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlotMove {
    pub slot: Slot,
    /// The new disk.
    pub to: DiskId,
}

/// A placement group: k + m slots on different disks, as few on one server as possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub id: GroupId,
    /// The profile of its chunks.
    pub profile: Profile,
    pub epoch: Epoch,
    /// Whether it takes new runs.
    pub admission: GroupState,
    /// One member for each slot, in order.
    pub members: Vec<GroupMember>,
    /// The slot that is being moved, while the group is closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving: Option<SlotMove>,
}

impl Group {
    /// The slots and their disks.
    pub fn slots(&self) -> impl Iterator<Item = (Slot, &GroupMember)> {
        (0..).map(Slot).zip(&self.members)
    }

    /// Whether a disk has one of its slots.
    pub fn contains_disk(&self, disk: DiskId) -> bool {
        self.members.iter().any(|member| member.disk == disk)
    }

    /// Whether a disk has a slot, or is taking it over.
    pub fn is_assigned_to(&self, slot: Slot, disk: DiskId) -> bool {
        let member = self.members.get(usize::from(slot.0));
        member.is_some_and(|member| member.disk == disk)
            || self.moving == Some(SlotMove { slot, to: disk })
    }
}

/// A disk that an operator admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// Its id, which is also written on the disk.
    pub id: DiskId,
    /// The server that it is in.
    pub node: NodeId,
    pub class: DiskClass,
}

/// One version of the group table. It has some 20 MB for 10 000 disks, and clients cache it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupTable {
    /// Rises with each change.
    pub version: u64,
    /// Sorted by id.
    pub disks: Vec<Disk>,
    /// Sorted by id.
    pub groups: Vec<Group>,
}

impl GroupTable {
    /// How often the metadata had been restored from a backup at that time.
    pub fn incarnation(&self) -> u8 {
        self.version.to_be_bytes()[0]
    }

    /// The group of that id.
    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups
            .binary_search_by_key(&id, |group| group.id)
            .ok()
            .map(|at| &self.groups[at])
    }
}

/// What has changed in the group table since a version that the receiver has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableUpdate {
    /// The sender does not remember that version.
    Whole(GroupTable),
    Changes {
        /// The version afterwards.
        version: u64,
        /// All disks, if any has changed.
        disks: Option<Vec<Disk>>,
        /// The groups that are new or may have changed, sorted by id.
        groups: Vec<Group>,
    },
}

impl TableUpdate {
    /// The new table. `known` has the version with which the update was asked for.
    pub fn applied_to(self, known: &GroupTable) -> GroupTable {
        match self {
            Self::Whole(table) => table,
            Self::Changes {
                version,
                disks,
                groups: changed,
            } => {
                let mut groups = known.groups.clone();
                for group in changed {
                    match groups.binary_search_by_key(&group.id, |known| known.id) {
                        Ok(at) => groups[at] = group,
                        Err(at) => groups.insert(at, group),
                    }
                }
                GroupTable {
                    version,
                    disks: disks.unwrap_or_else(|| known.disks.clone()),
                    groups,
                }
            }
        }
    }
}
