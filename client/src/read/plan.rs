//! Plans the reads that cover a range of plaintext. Arithmetic only.
//!
//! A plan goes through the segments of a blob in order, and divides them into shard reads. What always holds:
//!
//! - the reads cover each segment of the range exactly once, in order, and no other;
//! - a read stays within one data shard of one chunk, so that it is one request to one disk. An even chunk is the
//!   exception: it is planned and cached as if shard 0 had all its segments, and read in [pieces](ShardRead::pieces);
//! - a plan holds two positions only, so that one for terabytes is as small as one for bytes.

use crate::cache::in_flight::CachedRead;
use bytes::Bytes;
use erasure::layout::ShardPiece;
use erasure::{BlobLayout, ChunkLayout, ErasureCoder};
use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use types::block::{self, FRAMED_BLOCK_BYTES, SEGMENT_BYTES};
use types::id::ChunkId;
use types::manifest::ChunkRun;
use types::profile::{Cut, Profile};
use types::shard::ShardKey;
use types::size::{ByteCount, ByteOffset};

/// Consecutive blocks of one data shard of one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShardRead {
    /// The index of the chunk in the blob.
    pub(crate) chunk: u64,
    /// The data shard.
    pub(crate) shard: usize,
    pub(crate) first_block: usize,
    /// How many blocks. At least one.
    pub(crate) blocks: usize,
    /// The index in the blob of the segment in the first block.
    pub(crate) first_segment: u64,
}

impl ShardRead {
    /// The only block of an inline blob, which is in no chunk.
    pub(crate) const WHOLE: Self = Self {
        chunk: 0,
        shard: 0,
        first_block: 0,
        blocks: 1,
        first_segment: 0,
    };

    /// The memory for its blocks.
    pub(crate) fn bytes(&self) -> usize {
        self.blocks * FRAMED_BLOCK_BYTES
    }

    pub(crate) fn cache_key(&self, chunk: &ChunkLocation<'_>) -> CachedRead {
        CachedRead {
            shard: ShardKey::new(chunk.run.group, chunk.id, self.shard),
            first_block: self.first_block,
            blocks: self.blocks,
        }
    }

    /// What is left of it after some blocks.
    pub(crate) fn after(self, blocks: usize) -> Self {
        Self {
            first_block: self.first_block + blocks,
            first_segment: self.first_segment + blocks as u64,
            blocks: self.blocks - blocks,
            ..self
        }
    }

    /// The reads of disks that it needs. Under an even cut, they may have a part of a block too much at either end,
    /// which is not reserved.
    pub(crate) fn pieces(self, layout: &ChunkLayout) -> impl Iterator<Item = Self> + use<> {
        layout.pieces(self.segments(layout)).map(move |piece| Self {
            shard: piece.shard,
            first_block: piece.blocks().start,
            blocks: piece.blocks().len(),
            ..self
        })
    }

    /// Its segments as framed blocks, copied from the blocks of its [pieces](Self::pieces).
    pub(crate) fn join(self, layout: &ChunkLayout, pieces: &[VecDeque<Bytes>]) -> Bytes {
        fn wanted((piece, blocks): (ShardPiece, &VecDeque<Bytes>)) -> impl Iterator<Item = &[u8]> {
            piece
                .blocks()
                .zip(blocks)
                .map(move |(row, block)| &block[piece.within(row)])
        }
        let sealed = layout
            .pieces(self.segments(layout))
            .zip(pieces)
            .flat_map(wanted);
        let lengths = self.segments(layout).map(|it| layout.segment_length(it));
        let mut framed =
            Vec::with_capacity(lengths.clone().map(|it| it + block::CHECKSUM_BYTES).sum());
        block::reframe(sealed, lengths, &mut framed);
        framed.into()
    }

    /// Counted from the chunk's first.
    fn segments(self, layout: &ChunkLayout) -> Range<usize> {
        let first = self.shard * layout.rows() + self.first_block;
        first..first + self.blocks
    }

    /// The block rows that it reads.
    pub(crate) fn rows(&self) -> Range<usize> {
        self.first_block..self.first_block + self.blocks
    }
}

/// The layout of a blob's chunks, some of which may be coded by a fallback profile.
#[derive(Clone, Debug)]
pub(crate) struct ChunkLayouts {
    blob: BlobLayout,
    /// Usually none.
    recoded: Option<Arc<[RecodedChunks]>>,
}

/// The indexes of consecutive chunks, and their profile.
type RecodedChunks = (Range<u64>, Profile);

impl ChunkLayouts {
    /// For a blob whose requested chunks are in these runs.
    pub(crate) fn new(blob: BlobLayout, runs: &[ChunkRun]) -> Self {
        let recoded = runs.iter();
        let recoded: Vec<_> = recoded
            .filter_map(|run| Some((run.indexes(), run.profile?)))
            .collect();
        Self {
            blob,
            recoded: (!recoded.is_empty()).then(|| recoded.into()),
        }
    }

    /// The layout of the chunk with this index in the blob.
    pub(crate) fn layout(&self, chunk: u64) -> ChunkLayout {
        let layout = self.blob.chunk(chunk);
        let mut recoded = self.recoded.iter().flat_map(|runs| runs.iter());
        match recoded.find(|(chunks, _)| chunks.contains(&chunk)) {
            Some((_, profile)) => layout.with_profile(*profile),
            None => layout,
        }
    }
}

/// The remaining reads for a range of a blob.
#[derive(Clone, Debug)]
pub(crate) struct ReadPlan {
    layouts: ChunkLayouts,
    segments: Range<u64>,
}

impl ReadPlan {
    /// A plan for `length` bytes of a blob from `start`.
    pub(crate) fn new(layouts: ChunkLayouts, start: ByteOffset, length: ByteCount) -> Self {
        let segments = layouts.blob.segment_range(start, length);
        Self { layouts, segments }
    }

    /// The next read, of at most `most` blocks, but at least one. An even chunk is one read, because two would
    /// share blocks. `None` when the range is covered.
    pub(crate) fn next(&mut self, most: usize) -> Option<ShardRead> {
        if self.segments.is_empty() {
            return None;
        }
        let first_segment = self.segments.start;
        let (chunk, within) = self.layouts.blob.chunk_of(first_segment);
        let layout = self.layouts.layout(chunk);
        let wanted = usize::try_from(self.segments.end - first_segment).unwrap_or(usize::MAX);
        let (shard, first_block, blocks) = match layout.cut() {
            Cut::Even => (0, within, wanted),
            Cut::Segments => {
                let place = layout.locate(within);
                let in_shard = layout.blocks(place.shard) - place.block;
                (
                    place.shard,
                    place.block,
                    in_shard.min(wanted).min(most.max(1)),
                )
            }
        };
        self.segments.start += blocks as u64;
        Some(ShardRead {
            chunk,
            shard,
            first_block,
            blocks,
            first_segment,
        })
    }

    /// The chunks of the remaining reads. `None` when the range is covered.
    pub(crate) fn chunks(&self) -> Option<RangeInclusive<u64>> {
        let last = self.segments.end.checked_sub(1)?;
        let chunk = |segment| self.layouts.blob.chunk_of(segment).0;
        (!self.segments.is_empty()).then(|| chunk(self.segments.start)..=chunk(last))
    }

    /// The remaining reads of one chunk: one for each of its shards.
    pub(crate) fn reads_of_chunk(&self, chunk: u64) -> impl Iterator<Item = ShardRead> + use<> {
        let mut plan = self.clone();
        let first = self.layouts.blob.first_segment(chunk);
        plan.segments.start = first.max(plan.segments.start);
        let reads = std::iter::from_fn(move || plan.next(usize::MAX));
        reads.take_while(move |read| read.chunk == chunk)
    }
}

/// The bytes of a segment's plaintext that are in the blob range `wanted`.
pub(crate) fn segment_slice(segment: u64, wanted: &Range<u64>) -> Range<usize> {
    let start = segment * SEGMENT_BYTES as u64;
    let within = |position: u64| {
        let distance = position.saturating_sub(start).min(SEGMENT_BYTES as u64);
        usize::try_from(distance).expect("at most a segment")
    };
    within(wanted.start)..within(wanted.end)
}

/// One chunk of an extent's blob.
pub(crate) struct ChunkLocation<'a> {
    pub(crate) coder: &'a ErasureCoder,
    pub(crate) run: &'a ChunkRun,
    pub(crate) id: ChunkId,
    pub(crate) layout: ChunkLayout,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use types::{ChunkId, GroupId};

    fn bytes(count: u64) -> ByteCount {
        ByteCount::new(count)
    }

    fn at(position: u64) -> ByteOffset {
        ByteOffset::new(position)
    }

    /// Runs of one chunk each. Every third one is coded by a fallback profile.
    fn runs(fallback: Profile, chunks: u64) -> Vec<ChunkRun> {
        let run = |first_index| ChunkRun {
            group: GroupId::new(1),
            first_chunk: ChunkId::new(0),
            chunks: 1,
            first_index,
            missing: Vec::new(),
            profile: (first_index % 3 == 1).then_some(fallback),
        };
        (0..chunks).map(run).collect()
    }

    /// The place of each segment of a blob, found by placing one segment after the other.
    fn naive(profile: Profile, runs: &[ChunkRun], segments: u64) -> Vec<(u64, usize, usize)> {
        let per_chunk = profile.segments_per_chunk() as u64;
        let mut places = Vec::new();
        let mut left = segments;
        for (chunk, run) in (0..).zip(runs) {
            let profile = run.profile_in(profile);
            let here = left.min(per_chunk);
            let rows = usize::try_from(here.div_ceil(profile.data_shards() as u64)).unwrap();
            let (mut shard, mut block) = (0, 0);
            for _ in 0..here {
                places.push((chunk, shard, block));
                block += 1;
                if block == rows {
                    (shard, block) = (shard + 1, 0);
                }
            }
            left -= here;
        }
        places
    }

    proptest! {
        /// The reads cover the requested segments once each, in order, where a naive layout places them.
        #[test]
        fn reads_cover_the_range_once(
            (profile, data, parity) in prop::sample::select(vec![
                ("4+2", 2, 2),
                ("8+3", 4, 3),
                ("2+1", 1, 1),
                ("1+2", 2, 1),
                ("3+2", 1, 1),
            ]),
            length in 1u64..30_000_000,
            start in 0u64..30_000_000,
            count in 0u64..30_000_000,
            most in 1usize..20,
        ) {
            let profile: Profile = profile.parse().unwrap();
            let layout = BlobLayout::new(profile, bytes(length));
            let runs = runs(profile.with_shard_counts(data, parity).unwrap(), layout.chunks());
            let layouts = ChunkLayouts::new(layout, &runs);
            let mut plan = ReadPlan::new(layouts, at(start), bytes(count));
            let segment = SEGMENT_BYTES as u64;
            let places = naive(profile, &runs, length.div_ceil(segment));
            let end = (start + count).min(length);
            let mut expected = start / segment;
            let mut covered = 0;
            while let Some(read) = plan.next(most) {
                prop_assert!((1..=most).contains(&read.blocks));
                prop_assert_eq!(read.first_segment, expected);
                for i in 0..read.blocks {
                    let place = (read.chunk, read.shard, read.first_block + i);
                    prop_assert_eq!(places[usize::try_from(expected).unwrap()], place);
                    covered += segment_slice(expected, &(start..end)).len() as u64;
                    expected += 1;
                }
            }
            prop_assert_eq!(covered, end.saturating_sub(start));
        }
    }
}
