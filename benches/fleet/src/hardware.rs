//! The storage servers and their disks, and what they know of the group table.

use crate::account::ByteAccount;
use messages::healing::SoleCopy;
use messages::upkeep::{MoveTask, RepairTask};
use messages::upkeep_news::SlotSizes;
use std::collections::BTreeSet;
use types::placement::{Group, GroupTable, TableUpdate};
use types::{ChunkId, DiskId, GroupId, NodeId};

#[derive(Default)]
pub(crate) struct Hardware {
    pub(crate) servers: Vec<Server>,
    /// Dead ones too. The service numbers disks from 1.
    pub(crate) disks: Vec<SimulatedDisk>,
    pub(crate) account: ByteAccount,
    /// The newest table. The servers share it, to save memory and time.
    pub(crate) table: GroupTable,
    /// Groups that may have copies on disks that are not their members.
    pub(crate) untidy: BTreeSet<GroupId>,
    /// Bytes that moves and repairs have written.
    pub(crate) written: u64,
}

pub(crate) struct Server {
    pub(crate) node: NodeId,
    pub(crate) rack: usize,
    /// Without the dead ones.
    pub(crate) disks: Vec<DiskId>,
    pub(crate) is_on: bool,
    pub(crate) table_version: u64,
    pub(crate) access_version: Option<u64>,
    /// Tells the leader that has the sizes of its slots from a later one.
    pub(crate) leader: Option<u64>,
}

pub(crate) struct SimulatedDisk {
    pub(crate) id: DiskId,
    pub(crate) server: usize,
    pub(crate) died_at: Option<u64>,
    /// The groups in which the table gives it a slot, and those in which a slot is moving to it.
    pub(crate) groups: BTreeSet<GroupId>,
    pub(crate) incoming: BTreeSet<GroupId>,
    pub(crate) moves: Vec<MoveTask>,
    pub(crate) repairs: Vec<RepairTask>,
    /// Bytes that it writes in a second.
    pub(crate) rate: u64,
    pub(crate) sole_copies: Vec<SoleCopy>,
    /// The result of its last comparison with the metadata, and whether the leader has it.
    pub(crate) sizes: SlotSizes,
    pub(crate) has_sent_sizes: bool,
    pub(crate) has_stale_sizes: bool,
    pub(crate) next_comparison: u64,
    pub(crate) compared_before: ChunkId,
}

impl Hardware {
    pub(crate) fn plug_in(&mut self, id: DiskId, server: usize) {
        assert_eq!(position(id), self.disks.len());
        self.servers[server].disks.push(id);
        self.disks.push(SimulatedDisk {
            id,
            server,
            died_at: None,
            groups: BTreeSet::new(),
            incoming: BTreeSet::new(),
            moves: Vec::new(),
            repairs: Vec::new(),
            rate: 0,
            sole_copies: Vec::new(),
            sizes: SlotSizes {
                disk: id,
                slots: Vec::new(),
            },
            has_sent_sizes: false,
            has_stale_sizes: true,
            next_comparison: 0,
            compared_before: ChunkId::new(0),
        });
    }

    pub(crate) fn disk(&self, id: DiskId) -> &SimulatedDisk {
        &self.disks[position(id)]
    }

    pub(crate) fn disk_mut(&mut self, id: DiskId) -> &mut SimulatedDisk {
        &mut self.disks[position(id)]
    }

    pub(crate) fn serves(&self, id: DiskId) -> bool {
        let disk = self.disk(id);
        disk.died_at.is_none() && self.servers[disk.server].is_on
    }

    pub(crate) fn living(&self) -> impl Iterator<Item = &SimulatedDisk> {
        self.disks.iter().filter(|disk| disk.died_at.is_none())
    }

    /// The disks that have slots and do not serve.
    pub(crate) fn missed(&self) -> impl Iterator<Item = &SimulatedDisk> {
        let disks = self.disks.iter();
        disks.filter(|disk| !disk.groups.is_empty() && !self.serves(disk.id))
    }

    /// Whether every member of a group serves, and has all of its slot.
    pub(crate) fn is_whole(&self, group: &Group) -> bool {
        group.slots().all(|(slot, member)| {
            self.serves(member.disk) && self.account.lacking(group.id, slot, member.disk) == 0
        })
    }

    /// By how much the fullest disk holds more than the emptiest, as a share of the emptiest.
    pub(crate) fn imbalance(&self) -> f64 {
        let used = || self.living().map(|disk| self.account.used(disk.id));
        let (least, most) = (used().min().unwrap_or(0), used().max().unwrap_or(0));
        (most - least) as f64 / least.max(1) as f64
    }

    pub(crate) fn learn(&mut self, update: TableUpdate) {
        let changed: BTreeSet<GroupId> = match &update {
            TableUpdate::Whole(table) => table
                .groups
                .iter()
                .chain(&self.table.groups)
                .map(|it| it.id)
                .collect(),
            TableUpdate::Changes { groups, .. } => groups.iter().map(|it| it.id).collect(),
        };
        let newer = update.applied_to(&self.table);
        let older = std::mem::replace(&mut self.table, newer);
        for id in changed {
            for (group, is_new) in [(older.group(id), false), (self.table.group(id), true)] {
                let note = |groups: &mut BTreeSet<GroupId>| match is_new {
                    true => groups.insert(id),
                    false => groups.remove(&id),
                };
                for member in group.iter().flat_map(|group| &group.members) {
                    let disk = &mut self.disks[position(member.disk)];
                    note(&mut disk.groups);
                    disk.has_stale_sizes = true;
                }
                if let Some(moving) = group.and_then(|group| group.moving) {
                    note(&mut self.disks[position(moving.to)].incoming);
                }
            }
            self.untidy.insert(id);
        }
    }

    /// Deletes what disks have of slots that are not theirs, where the group is whole. Notes the rest, where the slot's
    /// member is away or lacks bytes. These are the rules of `storage-node/src/upkeep/leftovers.rs`.
    pub(crate) fn clean_up_leftovers(&mut self) {
        self.disks.iter_mut().for_each(|it| it.sole_copies.clear());
        for id in std::mem::take(&mut self.untidy) {
            let Some(group) = self.table.group(id) else {
                continue;
            };
            let mut leftovers = self.account.copies(id).to_vec();
            leftovers.retain(|copy| !group.is_assigned_to(copy.slot, copy.disk));
            let is_whole = !leftovers.is_empty() && self.is_whole(group);
            for copy in leftovers {
                if is_whole && self.serves(copy.disk) {
                    self.account.delete(id, copy);
                    continue;
                }
                self.untidy.insert(id);
                let (slot, shards) = (copy.slot, shards_in(copy.bytes));
                let member = group.members[usize::from(slot.0)].disk;
                if !self.serves(member) || self.account.lacking(id, slot, member) > 0 {
                    self.disks[position(copy.disk)].sole_copies.push(SoleCopy {
                        group: id,
                        slot,
                        shards,
                    });
                }
            }
        }
    }
}

/// A full shard has 1 MiB.
pub(crate) fn shards_in(bytes: u64) -> u64 {
    bytes.div_ceil(types::size::MIB)
}

pub(crate) fn position(disk: DiskId) -> usize {
    disk.get() as usize - 1
}
