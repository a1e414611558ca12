//! Computes which chunk, shard and block contains each segment.
//!
//! The data shards of a chunk are its n ≤ k × S sealed segments in order, cut into pieces of one length. With the usual
//! [`Cut`], that length is L = ⌈n / k⌉ segments, so each segment is one block. With the even cut, a segment may lie in
//! several blocks and shards. Parity shards are as long as shard 0. What always holds:
//!
//! - Only the last segment of a blob may be short, and only the last block of a shard.
//! - The even cut never has more framed bytes than the usual one.
//! - No block of a row is longer than that of shard 0.
//! - All chunks of a blob are full, except for the last.
//!
//! Lengths are those of sealed segments without block checksums, unless a name says *framed*.

use std::ops::Range;
use types::Profile;
use types::block::{self, SEAL_OVERHEAD, SEALED_SEGMENT_BYTES, SEGMENT_BYTES};
use types::profile::Cut;
use types::shard::record_length;
use types::size::{ByteCount, ByteOffset};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkLayout {
    profile: Profile,
    segments: usize,
    /// Sealed length of all data shards but the last with bytes.
    shard_bytes: usize,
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

/// What a data shard has of some segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardPiece {
    pub shard: usize,
    /// Counted from the shard's first sealed byte. Never empty.
    pub bytes: Range<usize>,
}

impl ShardPiece {
    /// The blocks that have its bytes.
    pub fn blocks(&self) -> Range<usize> {
        self.bytes.start / SEALED_SEGMENT_BYTES..self.bytes.end.div_ceil(SEALED_SEGMENT_BYTES)
    }

    /// Its bytes within one of those blocks.
    pub fn within(&self, block: usize) -> Range<usize> {
        let start = block * SEALED_SEGMENT_BYTES;
        self.bytes.start.saturating_sub(start)..SEALED_SEGMENT_BYTES.min(self.bytes.end - start)
    }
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
        let (plain, data) = (
            (segments - 1) * SEGMENT_BYTES + last_plain,
            profile.data_shards(),
        );
        let shard_bytes = match profile.cut() {
            Cut::Segments => segments.div_ceil(data) * SEALED_SEGMENT_BYTES,
            Cut::Even => {
                let shards = plain.div_ceil(ByteCount::new(Cut::EVEN_SHARD_BYTES).as_usize());
                (plain + segments * SEAL_OVERHEAD).div_ceil(shards.clamp(1, data))
            }
        };
        Self {
            profile,
            segments,
            shard_bytes,
            last_sealed: last_plain + SEAL_OVERHEAD,
        }
    }

    /// The same segments and cut in a group of another profile, whose chunks have the same length.
    pub fn with_profile(&self, profile: Profile) -> Self {
        Self::new(
            profile.with_cut(self.cut()),
            self.segments,
            self.last_sealed - SEAL_OVERHEAD,
        )
    }

    /// The profile of its group.
    pub fn profile(&self) -> Profile {
        self.profile.without_cut()
    }

    pub fn cut(&self) -> Cut {
        self.profile.cut()
    }

    /// n: the number of segments.
    pub fn segments(&self) -> usize {
        self.segments
    }

    /// L: the number of rows, which is that of the blocks in shard 0 and in each parity shard.
    pub fn rows(&self) -> usize {
        self.blocks(0)
    }

    /// Where the bytes of these segments are, in order. They count from the chunk's first.
    pub fn pieces(&self, segments: Range<usize>) -> impl Iterator<Item = ShardPiece> + use<> {
        let (start, each) = (segments.start * SEALED_SEGMENT_BYTES, self.shard_bytes);
        let end = self.sealed_bytes().min(segments.end * SEALED_SEGMENT_BYTES);
        let shards = (start / each..end.div_ceil(each)).filter(move |_| start < end);
        shards.map(move |shard| ShardPiece {
            shard,
            bytes: start.saturating_sub(shard * each)..each.min(end - shard * each),
        })
    }

    /// How many data shards have bytes. They are the first ones.
    pub fn used_data_shards(&self) -> usize {
        self.sealed_bytes().div_ceil(self.shard_bytes)
    }

    /// The number of blocks of a data or parity shard.
    pub fn blocks(&self, shard: usize) -> usize {
        block::count(self.sealed_length(shard)) as usize
    }

    /// Sealed length of a data or parity shard.
    pub fn sealed_length(&self, shard: usize) -> ByteCount {
        let before = self.equally_long_data_shard(shard) * self.shard_bytes;
        ByteCount::new(
            self.sealed_bytes()
                .saturating_sub(before)
                .min(self.shard_bytes) as u64,
        )
    }

    /// Length of a shard with the checksums of its blocks, as it is sent and stored.
    pub fn framed_length(&self, shard: usize) -> ByteCount {
        block::framed_length(self.sealed_length(shard))
    }

    /// Sealed length of a block; 0 if the shard has no such block.
    pub fn block_length(&self, shard: usize, block: usize) -> usize {
        let length = self.sealed_length(shard).as_usize();
        length
            .saturating_sub(block * SEALED_SEGMENT_BYTES)
            .min(SEALED_SEGMENT_BYTES)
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

    /// The block in which a segment begins, counted from the chunk's first.
    ///
    /// # Panics
    /// When the chunk has no such segment.
    pub fn locate(&self, segment: usize) -> BlockPosition {
        assert!(segment < self.segments, "the chunk ends before {segment}");
        let start = segment * SEALED_SEGMENT_BYTES;
        BlockPosition {
            shard: start / self.shard_bytes,
            block: start % self.shard_bytes / SEALED_SEGMENT_BYTES,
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

    fn sealed_bytes(&self) -> usize {
        (self.segments - 1) * SEALED_SEGMENT_BYTES + self.last_sealed
    }

    fn stored_bytes(&self) -> u64 {
        let shards = (0..self.profile.total_shards()).filter(|shard| self.blocks(*shard) > 0);
        shards
            .map(|shard| record_length(self.framed_length(shard)).get())
            .sum()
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
        let profile = profile.for_length(length);
        Self { profile, length }
    }

    /// The space that some of its chunks take in a group of this profile: with parity, headers and padding.
    pub fn stored_bytes(&self, chunks: Range<u64>, group: Profile) -> u64 {
        let stored = |chunk| self.chunk(chunk).with_profile(group).stored_bytes();
        let last = chunks.clone().next_back();
        last.map_or(0, |last| (last - chunks.start) * stored(0) + stored(last))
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
