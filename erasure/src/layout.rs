//! Computes which chunk, shard and block contains each segment.
//!
//! A chunk has n ≤ k × S segments, in L = ⌈n / k⌉ rows. Data shard i has the segments [min(iL, n), min((i + 1)L, n)).
//! Parity shards are as long as shard 0. What always holds:
//!
//! - Each segment is in exactly one block of one data shard, and the order is kept.
//! - Only the last segment of a blob may be short, so only the last block of a shard may be.
//! - No block of a row is longer than that of shard 0.
//! - All chunks of a blob are full, except for the last.
//!
//! Lengths are those of sealed segments without block checksums, unless a name says *framed*.

use std::ops::Range;
use types::Profile;
use types::block::{self, SEAL_OVERHEAD, SEALED_SEGMENT_BYTES, SEGMENT_BYTES};
use types::size::{ByteCount, ByteOffset};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkLayout {
    profile: Profile,
    segments: usize,
    rows: usize,
    last_sealed: usize,
}

/// The position of a segment in its chunk: a block of a data shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockPosition {
    /// The data shard.
    pub shard: usize,
    /// The block in that shard, which is also the row in the chunk.
    pub block: usize,
}

impl ChunkLayout {
    /// The layout of a chunk with this many segments. All are full except for the last, which has `last_plain` bytes of
    /// plaintext.
    ///
    /// # Panics
    /// When there are no segments or more than k × S, or the last one is too long.
    pub fn new(profile: Profile, segments: usize, last_plain: usize) -> Self {
        assert!(
            (1..=profile.segments_per_chunk()).contains(&segments) && last_plain <= SEGMENT_BYTES,
            "{segments} segments, the last of {last_plain} bytes, are no chunk at {profile}"
        );
        Self {
            profile,
            segments,
            rows: segments.div_ceil(profile.data_shards()),
            last_sealed: last_plain + SEAL_OVERHEAD,
        }
    }

    /// The layout of the same segments under another profile, whose chunks have the same length.
    pub fn with_profile(&self, profile: Profile) -> Self {
        Self::new(profile, self.segments, self.last_sealed - SEAL_OVERHEAD)
    }

    pub fn profile(&self) -> Profile {
        self.profile
    }

    /// n: the number of segments.
    pub fn segments(&self) -> usize {
        self.segments
    }

    /// L: the number of rows, which is that of the blocks in shard 0 and in each parity shard.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// The segments of a data shard, counted from the chunk's first. Empty if the chunk ends before this shard.
    ///
    /// # Panics
    /// When it is not a data shard.
    pub fn shard_segments(&self, shard: usize) -> Range<usize> {
        assert!(
            shard < self.profile.data_shards(),
            "shard {shard} holds parity"
        );
        let start = (shard * self.rows).min(self.segments);
        start..(start + self.rows).min(self.segments)
    }

    /// The number of blocks of a data or parity shard.
    pub fn blocks(&self, shard: usize) -> usize {
        self.shard_segments(self.equally_long_data_shard(shard))
            .len()
    }

    /// Sealed length of a data or parity shard.
    pub fn sealed_length(&self, shard: usize) -> ByteCount {
        let segments = self.shard_segments(self.equally_long_data_shard(shard));
        let missing = if segments.end == self.segments && !segments.is_empty() {
            SEALED_SEGMENT_BYTES - self.last_sealed
        } else {
            0
        };
        ByteCount::new((segments.len() * SEALED_SEGMENT_BYTES - missing) as u64)
    }

    /// Length of a shard with the checksums of its blocks, as it is sent and stored.
    pub fn framed_length(&self, shard: usize) -> ByteCount {
        block::framed_length(self.sealed_length(shard))
    }

    /// Sealed length of a block; 0 if the shard has no such block.
    pub fn block_length(&self, shard: usize, block: usize) -> usize {
        let mut segments = self.shard_segments(self.equally_long_data_shard(shard));
        segments
            .nth(block)
            .map_or(0, |segment| self.segment_length(segment))
    }

    /// Sealed length of a segment, counted from the chunk's first.
    pub fn segment_length(&self, segment: usize) -> usize {
        assert!(segment < self.segments, "the chunk ends before {segment}");
        if segment + 1 == self.segments {
            self.last_sealed
        } else {
            SEALED_SEGMENT_BYTES
        }
    }

    /// The position of a segment, counted from the chunk's first.
    ///
    /// # Panics
    /// When the chunk has no such segment.
    pub fn locate(&self, segment: usize) -> BlockPosition {
        assert!(segment < self.segments, "the chunk ends before {segment}");
        BlockPosition {
            shard: segment / self.rows,
            block: segment % self.rows,
        }
    }

    /// Sealed lengths of the k data shards, as the header of a shard record contains them.
    pub fn data_lengths(&self) -> Vec<u32> {
        (0..self.profile.data_shards())
            .map(|shard| {
                let length = self.sealed_length(shard).get();
                u32::try_from(length).expect("S segments are far below 4 GiB")
            })
            .collect()
    }

    fn equally_long_data_shard(&self, shard: usize) -> usize {
        assert!(shard < self.profile.total_shards(), "no shard {shard}");
        if shard < self.profile.data_shards() {
            shard
        } else {
            0
        }
    }
}

/// The layout of a whole blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobLayout {
    profile: Profile,
    length: ByteCount,
}

impl BlobLayout {
    /// The layout of a blob with `length` bytes of plaintext.
    pub fn new(profile: Profile, length: ByteCount) -> Self {
        Self { profile, length }
    }

    /// The number of segments. An empty blob has one, which is empty.
    pub fn segments(&self) -> u64 {
        self.length.get().div_ceil(SEGMENT_BYTES as u64).max(1)
    }

    /// Whether a segment, counted from the blob's first, is the last one.
    pub fn is_last(&self, segment: u64) -> bool {
        segment + 1 == self.segments()
    }

    /// Plaintext length of a segment, counted from the blob's first.
    ///
    /// # Panics
    /// When the blob has no such segment.
    pub fn segment_plain(&self, segment: u64) -> usize {
        assert!(segment < self.segments(), "the blob ends before {segment}");
        if self.is_last(segment) {
            ByteCount::new(self.length.get() - segment * SEGMENT_BYTES as u64).as_usize()
        } else {
            SEGMENT_BYTES
        }
    }

    /// The number of chunks.
    pub fn chunks(&self) -> u64 {
        self.segments().div_ceil(self.segments_per_chunk())
    }

    /// The layout of a chunk, counted from the blob's first.
    ///
    /// # Panics
    /// When the blob has no such chunk.
    pub fn chunk(&self, chunk: u64) -> ChunkLayout {
        let first = self.first_segment(chunk);
        let end = (first + self.segments_per_chunk()).min(self.segments());
        assert!(first < end, "the blob ends before chunk {chunk}");
        let segments = usize::try_from(end - first).expect("at most k × S");
        ChunkLayout::new(self.profile, segments, self.segment_plain(end - 1))
    }

    /// The index of a chunk's first segment in the blob.
    pub fn first_segment(&self, chunk: u64) -> u64 {
        chunk * self.segments_per_chunk()
    }

    /// The chunk that contains a segment of the blob, and the segment's index in that chunk.
    pub fn chunk_of(&self, segment: u64) -> (u64, usize) {
        let within = segment % self.segments_per_chunk();
        (
            segment / self.segments_per_chunk(),
            usize::try_from(within).expect("less than k × S"),
        )
    }

    /// The segments that contain a range of plaintext, up to the blob's end. Empty if the range has no bytes.
    pub fn segment_range(&self, start: ByteOffset, length: ByteCount) -> Range<u64> {
        let end = start
            .get()
            .saturating_add(length.get())
            .min(self.length.get());
        let first = start.get() / SEGMENT_BYTES as u64;
        if start.get() >= end {
            return first..first;
        }
        first..end.div_ceil(SEGMENT_BYTES as u64)
    }

    fn segments_per_chunk(&self) -> u64 {
        self.profile.segments_per_chunk() as u64
    }
}
