//! Which chunks and shards have a range of a blob's bytes.

use erasure::{BlobLayout, ChunkLayout};
use std::ops::Range;
use types::block::SEGMENT_BYTES;
use types::manifest::ChunkRun;
use types::placement::{Group, Slot};
use types::{ByteCount, ChunkId, DiskId, Profile};

/// A chunk with some of the bytes that are asked for.
pub(super) struct WantedChunk {
    pub(super) id: ChunkId,
    layout: ChunkLayout,
    /// Its segments with such bytes.
    wanted: Range<usize>,
}

impl WantedChunk {
    /// The slots that store a shard of it.
    pub(super) fn slots(&self, group: &Group) -> impl Iterator<Item = (Slot, DiskId)> {
        let slots = group.slots().map(|(slot, member)| (slot, member.disk));
        slots.filter(move |(slot, _)| self.layout.blocks(slot.0.into()) > 0)
    }

    /// Whether a slot's shard has such bytes itself. If all those shards are there, a read needs no other.
    pub(super) fn is_read_from(&self, slot: Slot) -> bool {
        self.layout
            .pieces(self.wanted.clone())
            .any(|it| it.shard == usize::from(slot.0))
    }
}

/// The chunks of a run that have any of these bytes of a blob.
pub(super) fn chunks_with(
    (profile, length): (Profile, ByteCount),
    run: &ChunkRun,
    bytes: &Range<u64>,
) -> impl Iterator<Item = WantedChunk> + use<> {
    let (in_chunk, in_segment) = (profile.segments_per_chunk() as u64, SEGMENT_BYTES as u64);
    let (first, last) = (bytes.start / in_segment, (bytes.end - 1) / in_segment);
    let wanted = first / in_chunk..=last / in_chunk;
    let (blob, group) = (BlobLayout::new(profile, length), run.profile_in(profile));
    let (first_chunk, first_index) = (run.first_chunk, run.first_index);
    let indexes = run.indexes().filter(move |index| wanted.contains(index));
    indexes.map(move |index| {
        let within = |segment: u64| {
            let segment = segment.saturating_sub(index * in_chunk).min(in_chunk);
            usize::try_from(segment).expect("a chunk has few segments")
        };
        WantedChunk {
            id: ChunkId::new(first_chunk.get() + index - first_index),
            layout: blob.chunk(index).with_profile(group),
            wanted: within(first)..within(last + 1),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::id::GroupId;

    /// A range is read from the data shards that have its segments, in a full chunk and in the short one after it.
    #[test]
    fn a_range_is_read_from_its_own_shards() {
        let profile: Profile = "4+2".parse().unwrap();
        let (segment, shard) = (SEGMENT_BYTES as u64, profile.segments_per_shard() as u64);
        let (shard, chunk) = (shard * segment, 4 * shard * segment);
        let length = chunk + 5 * segment;
        let run = ChunkRun {
            group: GroupId::new(1),
            first_chunk: ChunkId::new(7),
            chunks: 2,
            first_index: 0,
            missing: Vec::new(),
            profile: None,
        };
        for (bytes, wanted) in [
            (0..length, vec![vec![0, 1, 2, 3], vec![0, 1, 2]]),
            (3 * shard..chunk, vec![vec![3]]),
            (3 * shard - 1..chunk + 1, vec![vec![2, 3], vec![0]]),
            (chunk + 2 * segment..length - segment, vec![vec![1]]),
        ] {
            let chunks = chunks_with((profile, ByteCount::new(length)), &run, &bytes);
            let read = |chunk: WantedChunk| -> Vec<u8> {
                let is_read = |slot: &u8| chunk.is_read_from(Slot(*slot));
                (0..6).filter(is_read).collect()
            };
            assert_eq!(chunks.map(read).collect::<Vec<_>>(), wanted, "{bytes:?}");
        }
    }
}
