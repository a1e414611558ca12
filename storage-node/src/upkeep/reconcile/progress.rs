//! How far each slot of a disk is known to agree with the metadata, so that the next comparison begins there.
//!
//! A chunk id that is issued and not leased is committed or dead for good. Once its shard was found as it should be, only
//! three things change that: a delete task, which needs no comparison; damage, which reads and the scrub find; and a shard
//! that arrives late, which makes the number of such shards rise. This module does no I/O.
//!
//! A deletion in the same slot and hour can hide a late shard. The next full comparison finds it.

use crate::node::InventoryEntry;
use messages::upkeep::ChunkCoverage;
use std::collections::BTreeMap;
use types::placement::{Group, Slot};
use types::{ByteCount, ChunkId, Epoch, GroupId};

/// The slots of one disk after a comparison.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskProgress(BTreeMap<GroupId, SlotProgress>);

#[derive(Clone, Copy, Debug)]
struct SlotProgress {
    tenure: Tenure,
    /// All earlier chunks are as they should be.
    agreed_before: ChunkId,
    /// The disk's shards of these chunks.
    agreed_shards: usize,
    bytes: ByteCount,
}

/// Since when the disk has had the slot, and how often the metadata was restored.
type Tenure = (Epoch, u64);

fn tenure(group: &Group, slot: Slot) -> Tenure {
    let member = group.members[usize::from(slot.0)];
    (member.joined, group.epoch.incarnation())
}

fn count_before(held: &[InventoryEntry], chunk: ChunkId) -> usize {
    held.partition_point(|shard| shard.chunk < chunk)
}

impl DiskProgress {
    /// The first chunk that has to be compared in a slot with these shards.
    pub(super) fn start(&self, group: &Group, slot: Slot, held: &[InventoryEntry]) -> ChunkId {
        let known = self.0.get(&group.id).filter(|known| {
            known.tenure == tenure(group, slot)
                && count_before(held, known.agreed_before) <= known.agreed_shards
        });
        known.map_or(ChunkId::new(0), |known| known.agreed_before)
    }

    pub(super) fn note(
        &mut self,
        group: &Group,
        slot: Slot,
        held: &[InventoryEntry],
        agreed_before: ChunkId,
    ) {
        let progress = SlotProgress {
            tenure: tenure(group, slot),
            agreed_before,
            agreed_shards: count_before(held, agreed_before),
            bytes: ByteCount::new(held.iter().map(|shard| shard.payload.get()).sum()),
        };
        self.0.insert(group.id, progress);
    }

    /// Whether no slot was compared.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The bytes in each slot that has any.
    pub(super) fn slot_sizes(&self) -> impl Iterator<Item = (GroupId, ByteCount)> {
        let sizes = self.0.iter().map(|(group, slot)| (*group, slot.bytes));
        sizes.filter(|(_, bytes)| bytes.get() > 0)
    }
}

/// The first chunk that may still be written or committed, in an answer about the chunks from `start` on.
pub(super) fn first_unsettled(covered: &ChunkCoverage, start: ChunkId) -> ChunkId {
    let leased = covered.leased.iter().map(|lease| lease.first);
    leased.fold(covered.unissued, ChunkId::min).max(start)
}
