//! Which shards a disk has, by its volumes. A rehearsal compares that with a backup.

use serde::{Deserialize, Serialize};
use types::id::{ChunkId, DiskId, GroupId};
use types::placement::Slot;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskInventory {
    pub disk: DiskId,
    pub slots: Vec<SlotInventory>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotInventory {
    pub group: GroupId,
    pub slot: Slot,
    /// The first and the last chunk of each run of consecutive ones, in order.
    pub chunks: Vec<(ChunkId, ChunkId)>,
}

impl SlotInventory {
    /// `chunks` are in order.
    pub fn new(group: GroupId, slot: Slot, chunks: impl IntoIterator<Item = ChunkId>) -> Self {
        let mut runs: Vec<(ChunkId, ChunkId)> = Vec::new();
        for chunk in chunks {
            match runs.last_mut() {
                Some((_, last)) if last.get() + 1 == chunk.get() => *last = chunk,
                _ => runs.push((chunk, chunk)),
            }
        }
        Self {
            group,
            slot,
            chunks: runs,
        }
    }

    pub fn has(&self, chunk: ChunkId) -> bool {
        let at = self.chunks.partition_point(|(_, last)| *last < chunk);
        self.chunks
            .get(at)
            .is_some_and(|(first, _)| *first <= chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs have exactly the chunks that they were made of.
    #[test]
    fn runs_have_their_chunks() {
        let held = [3, 4, 5, 7, 10, 11];
        let slot = SlotInventory::new(GroupId::new(1), Slot(0), held.map(ChunkId::new));
        assert_eq!(slot.chunks.len(), 3);
        for chunk in 0..14 {
            assert_eq!(
                slot.has(ChunkId::new(chunk)),
                held.contains(&chunk),
                "{chunk}"
            );
        }
    }
}
