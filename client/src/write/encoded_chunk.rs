//! A full chunk becomes its shards: parity, digests, and the checksums of blocks.
//!
//! ```text
//! block crc block crc … (data)  -->  the same bytes, checksums filled in, then parity blocks
//! ```
//!
//! All of that is computed row by row while the row is in the core's cache, and in the task that sends the shards. Adding
//! each segment to the parity when it is sealed would read and write the parity k times. That costs the same for one upload at
//! 4+2, and twice as much for 64 uploads at 8+3, whose parity fits into no cache.
//!
//! What always holds: payloads share one buffer, and its memory is reserved until the last of them is dropped.

use crate::budget::{BudgetExhausted, BufferBudget, Reservation};
use crate::buffer_pool::ChunkBuffer;
use crate::write::shard_hasher::ShardHasher;
use bytes::Bytes;
use erasure::{ChunkLayout, ErasureCoder};
use std::ops::Range;
use std::sync::Arc;
use tokio::task::yield_now;
use types::block::{self, CHECKSUM_BYTES, FRAMED_BLOCK_BYTES, SEALED_SEGMENT_BYTES};
use types::id::{BlobId, ChunkId, GroupId};
use types::profile::Profile;
use types::shard::{ChunkDescription, ShardDigest, ShardKey};

/// Other tasks get their turn after this many blocks, which take under a millisecond.
const BLOCKS_PER_TURN: usize = 48;

/// A chunk whose data shards are complete.
pub(crate) struct FullChunk {
    pub(super) layout: ChunkLayout,
    pub(super) framed: ChunkBuffer,
    pub(super) memory: Reservation,
    /// Further memory, for the parity of a fallback profile.
    pub(super) more: Option<Reservation>,
}

/// A chunk with its parity, its digests, and block checksums for the shard keys of one place.
pub(crate) struct EncodedChunk {
    pub(crate) layout: ChunkLayout,
    pub(crate) description: ChunkDescription,
    /// The place for which its checksums hold.
    pub(crate) place: (GroupId, ChunkId),
    framed: ChunkBuffer,
    memory: Reservation,
    more: Option<Reservation>,
}

/// One shard's part of the buffer.
struct ShardPayload {
    chunk: Arc<EncodedChunk>,
    range: Range<usize>,
}

impl AsRef<[u8]> for ShardPayload {
    fn as_ref(&self) -> &[u8] {
        &self.chunk.framed[self.range.clone()]
    }
}

/// How many bytes a chunk takes in memory: data, parity and checksums.
pub(crate) fn memory_footprint(layout: &ChunkLayout) -> usize {
    (0..layout.profile().total_shards())
        .map(|shard| layout.framed_length(shard).as_usize())
        .sum()
}

/// The same for a full chunk.
pub(crate) fn full_chunk_footprint(profile: Profile) -> usize {
    profile.total_shards() * profile.segments_per_shard() * FRAMED_BLOCK_BYTES
}

impl FullChunk {
    /// Codes it as a chunk of a group. `first_segment` counts from the blob's first segment.
    pub(crate) async fn encode(
        mut self,
        coder: &ErasureCoder,
        blob: BlobId,
        first_segment: u64,
        place: (GroupId, ChunkId),
    ) -> EncodedChunk {
        let layout = self.layout;
        let digests = encode_rows(&mut self.framed, &layout, coder, place).await;
        self.memory.shrink_to(self.framed.len());
        EncodedChunk {
            layout,
            place,
            description: ChunkDescription {
                blob,
                first_segment,
                profile: layout.profile(),
                data_lengths: layout.data_lengths(),
                digests,
            },
            framed: self.framed,
            memory: self.memory,
            more: self.more,
        }
    }
}

/// Copies runs of framed blocks into the data shards of a layout.
pub(super) fn data_shards_from<'a>(
    runs: impl Iterator<Item = &'a [u8]>,
    layout: &ChunkLayout,
) -> ChunkBuffer {
    let framed = runs.flat_map(|run| run.chunks(FRAMED_BLOCK_BYTES));
    let sealed = framed.map(|block| &block[..block.len() - CHECKSUM_BYTES]);
    let shards = layout.pieces(0..layout.segments());
    let lengths = shards.flat_map(|shard| shard.blocks().map(move |row| shard.within(row).len()));
    ChunkBuffer::filled_by(memory_footprint(layout), |out| {
        block::reframe(sealed, lengths, out)
    })
}

/// Appends the parity of a chunk to its data, fills in the checksums for its place, and returns the digest of each
/// shard.
async fn encode_rows(
    framed: &mut ChunkBuffer,
    layout: &ChunkLayout,
    coder: &ErasureCoder,
    (group, chunk): (GroupId, ChunkId),
) -> Vec<ShardDigest> {
    let profile = layout.profile();
    let data_end = framed.len();
    assert_eq!(coder.profile(), profile, "the parity is that of the layout");
    let data_shards =
        (0..profile.data_shards()).map(|shard| layout.framed_length(shard).as_usize());
    assert_eq!(
        data_end,
        data_shards.sum::<usize>(),
        "the data fills its shards"
    );
    framed.grow_uncleared(memory_footprint(layout));
    let (data, parity) = framed.split_at_mut(data_end);

    let mut digests = vec![ShardHasher::default(); profile.total_shards()];
    let parity_length = layout.framed_length(0).as_usize();
    let rows_per_turn = BLOCKS_PER_TURN.div_ceil(profile.total_shards());
    for row in 0..layout.rows() {
        if row > 0 && row % rows_per_turn == 0 {
            yield_now().await;
        }
        let length = layout.block_length(0, row);
        let blocks: Vec<&[u8]> = (0..profile.data_shards())
            .map(|shard| &data[data_block(layout, shard, row)])
            .collect();
        let mut parities: Vec<&mut [u8]> = parity
            .chunks_exact_mut(parity_length)
            .map(|shard| &mut shard[row * FRAMED_BLOCK_BYTES..][..length])
            .collect();
        coder.encode_row(&blocks, &mut parities);
        let parities = parities.iter().map(|block| &**block);
        for (digest, block) in digests.iter_mut().zip(blocks.into_iter().chain(parities)) {
            digest.update(block);
        }
        let key = |shard| ShardKey::new(group, chunk, shard);
        for shard in 0..profile.data_shards() {
            let block = data_block(layout, shard, row);
            if !block.is_empty() {
                let framed = &mut data[block.start..block.end + CHECKSUM_BYTES];
                write_checksum(key(shard), row, framed);
            }
        }
        for (shard, parity) in (profile.data_shards()..).zip(parity.chunks_exact_mut(parity_length))
        {
            let framed = &mut parity[row * FRAMED_BLOCK_BYTES..][..length + CHECKSUM_BYTES];
            write_checksum(key(shard), row, framed);
        }
    }
    digests.into_iter().map(ShardHasher::finish).collect()
}

/// Fills in the checksum at the end of a shard's block number `row`.
fn write_checksum(key: ShardKey, row: usize, framed: &mut [u8]) {
    let (block, checksum) = framed.split_at_mut(framed.len() - CHECKSUM_BYTES);
    let number = u32::try_from(row).expect("a shard has few blocks");
    checksum.copy_from_slice(&block::checksum(key, number, block));
}

/// Where the sealed bytes of a data block lie among the framed blocks. Empty for a block that does not exist.
fn data_block(layout: &ChunkLayout, shard: usize, row: usize) -> Range<usize> {
    let start = shard * layout.framed_length(0).as_usize() + row * FRAMED_BLOCK_BYTES;
    match layout.block_length(shard, row) {
        0 => 0..0,
        length => start..start + length,
    }
}

impl EncodedChunk {
    /// Computes the checksums of all blocks for the shard keys of `chunk` in `group`.
    fn write_checksums(&mut self, group: GroupId, chunk: ChunkId) {
        self.place = (group, chunk);
        for shard in 0..self.layout.profile().total_shards() {
            let key = ShardKey::new(group, chunk, shard);
            let range = self.shard_range(shard);
            let blocks = self.framed[range].chunks_mut(FRAMED_BLOCK_BYTES);
            for (row, framed) in blocks.enumerate() {
                write_checksum(key, row, framed);
            }
        }
    }

    /// The same sealed bytes under another chunk id. The buffer is copied only if payloads still share it.
    pub(crate) async fn with_new_key(
        this: Arc<Self>,
        budget: &BufferBudget,
        group: GroupId,
        chunk: ChunkId,
    ) -> Result<Self, BudgetExhausted> {
        let mut coded = match Arc::try_unwrap(this) {
            Ok(coded) => coded,
            Err(shared) => Self {
                layout: shared.layout,
                place: shared.place,
                description: shared.description.clone(),
                memory: budget.reserve_for_rescue(shared.framed.len()).await?,
                more: None,
                framed: shared.framed.clone(),
            },
        };
        coded.write_checksums(group, chunk);
        Ok(coded)
    }

    /// The same sealed bytes coded by another profile, in `memory` for as many bytes as [`memory_footprint`] says.
    pub(crate) async fn reencode(
        &self,
        coder: &ErasureCoder,
        memory: Reservation,
        place: (GroupId, ChunkId),
    ) -> Self {
        let layout = self.layout.with_profile(coder.profile());
        let shards =
            (0..self.layout.used_data_shards()).map(|it| &self.framed[self.shard_range(it)]);
        let full = FullChunk {
            layout,
            framed: data_shards_from(shards, &layout),
            memory,
            more: None,
        };
        let ChunkDescription {
            blob,
            first_segment,
            ..
        } = self.description;
        full.encode(coder, blob, first_segment, place).await
    }

    /// A shard as it is sent. `None` for an empty shard.
    pub(crate) fn payload(self: &Arc<Self>, shard: usize) -> Option<Bytes> {
        let range = self.shard_range(shard);
        let more = self.more.as_ref().map_or(0, Reservation::bytes);
        debug_assert!(self.framed.len() <= self.memory.bytes() + more);
        (!range.is_empty()).then(|| {
            Bytes::from_owner(ShardPayload {
                chunk: Arc::clone(self),
                range,
            })
        })
    }

    /// Where the data shards end and the parity shards begin.
    fn data_end(&self) -> usize {
        let profile = self.layout.profile();
        self.framed.len() - profile.parity_shards() * self.layout.framed_length(0).as_usize()
    }

    fn shard_range(&self, shard: usize) -> Range<usize> {
        let profile = self.layout.profile();
        let length = self.layout.framed_length(shard).as_usize();
        let start = match shard.checked_sub(profile.data_shards()) {
            None => shard * self.layout.framed_length(0).as_usize(),
            Some(parity) => self.data_end() + parity * length,
        };
        if length == 0 {
            return 0..0;
        }
        start..start + length
    }
}

const _: () = assert!(FRAMED_BLOCK_BYTES == SEALED_SEGMENT_BYTES + CHECKSUM_BYTES);
