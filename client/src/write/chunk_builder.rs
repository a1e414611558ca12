//! A chunk in memory, from its first sealed segment to the shards that are sent.
//!
//! ```text
//! filling                            coded
//! block crc block crc … (data)  -->  the same bytes, checksums filled in, then parity blocks
//! ```
//!
//! Bytes are copied once, to their final place in a data shard, and are sealed there. That works because data shards
//! are contiguous: the framed blocks of the chunk, in order, are the data shards one after the other, wherever each of
//! them ends. Only an even cut copies them again. Payloads share this buffer.
//!
//! What always holds: the buffer's memory is reserved until the last payload
//! that shares it is dropped.

use crate::budget::{BudgetExhausted, BufferBudget, FurtherMemory, Reservation};
use crate::buffer_pool;
use crate::write::shard_hasher::ShardHasher;
use bytes::Bytes;
use erasure::{ChunkLayout, ErasureCoder};
use seal::provider::{NONCE_BYTES, TAG_BYTES};
use seal::segment::{LastSegment, SegmentSealer};
use std::ops::Range;
use std::sync::Arc;
use types::block::{self, CHECKSUM_BYTES, FRAMED_BLOCK_BYTES, SEALED_SEGMENT_BYTES, SEGMENT_BYTES};
use types::id::{BlobId, ChunkId, GroupId};
use types::profile::{Cut, Profile};
use types::shard::{ChunkDescription, ShardDigest, ShardKey};

/// Decides which client is slow: one that fills less than 1/8 of a chunk in 1/8 of the time for which others wait for
/// memory. They would wait in vain for the rest of its chunk.
pub(crate) const PARTS_PER_CHUNK: u32 = 8;
/// A client has stalled if it completes no segment in so many of these intervals.
const STALLED_LOOKS: u32 = 4;

/// How fast a client fills its chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientPace {
    Brisk,
    Slow,
    Stalled,
}

/// A chunk that is being filled. Its last segment is not sealed before the next byte comes, or the upload ends: only
/// then is it known whether this is the last segment of the blob.
pub(crate) struct ChunkBuilder {
    profile: Profile,
    framed: buffer_pool::ChunkBuffer,
    /// The most bytes that it will have, parity included.
    capacity: usize,
    /// Its length when [`Self::pace`] was last called.
    seen: Option<usize>,
    /// Calls of [`Self::pace`] since it got memory or sealed a segment.
    idle_looks: u32,
    /// The gateway itself holds back the next bytes.
    is_held_back: bool,
    /// It has waited for the rest of its memory, and keeps that unless its client stalls.
    has_waited: bool,
    /// Sealed segments.
    segments: usize,
    /// Where the unsealed segment begins, with the room for its nonce. If the buffer ends here, none has begun.
    begins: usize,
    last_plain: usize,
    memory: Reservation,
    /// Whether `memory` is of the finishing lane.
    is_finishing: bool,
    /// Further memory, for the parity of a fallback profile.
    more: Option<Reservation>,
}

/// A chunk with its parity, its digests, and block checksums for the shard keys of one place.
pub(crate) struct EncodedChunk {
    pub(crate) layout: ChunkLayout,
    pub(crate) description: ChunkDescription,
    /// The place for which its checksums hold.
    pub(crate) place: (GroupId, ChunkId),
    framed: buffer_pool::ChunkBuffer,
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

impl ChunkBuilder {
    /// An empty chunk that will have at most as many bytes as `memory`, parity included.
    pub(crate) fn new(budget: &BufferBudget, profile: Profile, memory: Reservation) -> Self {
        let capacity = memory.bytes();
        Self {
            profile: profile.without_cut(),
            framed: buffer_pool::ChunkBuffer::within(capacity, budget.free_for_uploads()),
            capacity,
            seen: None,
            idle_looks: 0,
            is_held_back: false,
            has_waited: false,
            segments: 0,
            begins: 0,
            last_plain: 0,
            memory,
            is_finishing: false,
            more: None,
        }
    }

    /// How many segments are sealed.
    pub(crate) fn segments(&self) -> usize {
        self.segments
    }

    /// Its layout, if nothing more is added.
    pub(crate) fn layout(&self) -> ChunkLayout {
        ChunkLayout::new(self.profile, self.segments, self.last_plain)
    }

    /// The cut depends on the blob's length, so it is chosen last. No cut needs more memory than the usual one.
    pub(crate) fn set_cut(&mut self, cut: Cut) {
        self.profile = self.profile.with_cut(cut);
    }

    /// Takes as much of `data` as fits into the unsealed segment.
    pub(crate) fn take(&mut self, data: &mut Bytes) {
        self.is_held_back = false;
        if self.framed.len() == self.begins {
            self.framed.extend_from_slice(&[0; NONCE_BYTES]);
        }
        let room = SEGMENT_BYTES - self.unsealed().len();
        let piece = data.split_to(room.min(data.len()));
        self.framed.extend_from_slice(&piece);
    }

    /// The plaintext of the unsealed segment.
    pub(crate) fn unsealed(&self) -> &[u8] {
        self.framed
            .get(self.begins + NONCE_BYTES..)
            .unwrap_or_default()
    }

    /// Seals the unsealed segment. `index` counts from the blob's first segment.
    pub(crate) fn seal(&mut self, sealer: &SegmentSealer, index: u64, last: LastSegment) {
        let block = self.segments * FRAMED_BLOCK_BYTES;
        assert_eq!(self.begins, block, "nothing follows a short segment");
        self.last_plain = self.unsealed().len();
        self.framed.extend_from_slice(&[0; TAG_BYTES]);
        sealer.seal_in_place(index, last, &mut self.framed[self.begins..]);
        self.framed.extend_from_slice(&[0; CHECKSUM_BYTES]);
        self.begins = self.framed.len();
        self.segments += 1;
        self.idle_looks = 0;
    }

    /// Adds a segment that is sealed already.
    pub(crate) fn push_sealed(&mut self, sealed: &[u8]) {
        let block = self.segments * FRAMED_BLOCK_BYTES;
        assert_eq!(self.framed.len(), block, "nothing follows a short segment");
        self.last_plain = sealed.len() - NONCE_BYTES - TAG_BYTES;
        self.framed.extend_from_slice(sealed);
        self.framed.extend_from_slice(&[0; CHECKSUM_BYTES]);
        self.begins = self.framed.len();
        self.segments += 1;
    }

    /// How much has come since the last calls, which are a part of the memory's timeout apart.
    pub(crate) fn pace(&mut self) -> ClientPace {
        let length = self.framed.len();
        self.idle_looks = self.idle_looks.saturating_add((!self.is_held_back).into());
        match self.seen.replace(length) {
            _ if self.idle_looks > STALLED_LOOKS => ClientPace::Stalled,
            Some(before) if length - before < self.part_bytes() && !self.has_waited => {
                ClientPace::Slow
            }
            _ => ClientPace::Brisk,
        }
    }

    /// Until the next bytes come, its client does not count as stalled.
    pub(crate) fn hold_back(&mut self) {
        (self.is_held_back, self.idle_looks) = (true, 0);
    }

    pub(crate) fn is_finishing(&self) -> bool {
        self.is_finishing
    }

    pub(crate) fn reserved_bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// Returns the memory of segments that have not begun. A chunk in the finishing lane does so only if the common lane
    /// has room for its segments.
    pub(crate) fn release_unused(&mut self, budget: &BufferBudget) {
        let kept = self.begun_bytes();
        if self.is_finishing {
            let Some(memory) = budget.try_reserve_for_upload(kept) else {
                return;
            };
            (self.memory, self.is_finishing) = (memory, false);
        }
        self.framed.release_beyond(kept);
        self.memory.shrink_to(kept);
    }

    /// Waits until it has memory for `bytes` in total, if it returned some. It then reserves a further part of the
    /// chunk, so that it does not ask for each segment. If it has to wait, it takes all that it will need: memory that all
    /// begun chunks share in small pieces lets none of them end.
    pub(crate) async fn reacquire(
        &mut self,
        budget: &BufferBudget,
        bytes: usize,
    ) -> Result<(), BudgetExhausted> {
        let held = self.memory.bytes();
        if held >= bytes {
            return Ok(());
        }
        let wanted = self.capacity.min(bytes + self.part_bytes());
        if let Some(more) = budget.try_reserve_for_upload(wanted - held) {
            self.memory.join(more);
        } else {
            match budget
                .reserve_further(self.capacity - held, self.capacity)
                .await?
            {
                FurtherMemory::More(more) => self.memory.join(more),
                FurtherMemory::Whole(whole) => (self.memory, self.is_finishing) = (whole, true),
            }
            self.has_waited = true;
        }
        (self.seen, self.idle_looks) = (None, 0);
        let length = self.framed.len();
        self.framed.reserve_exact(self.memory.bytes() - length);
        Ok(())
    }

    /// The memory that it needs once its unsealed segment is full. That includes parity: an upload that ends must not
    /// wait for memory behind others that wait for its own. A single segment has none, because no more may ever come.
    pub(crate) fn begun_bytes(&self) -> usize {
        let begun = match self.segments {
            0 => FRAMED_BLOCK_BYTES,
            segments => {
                let segments = self.profile.segments_per_chunk().min(segments + 1);
                memory_footprint(&ChunkLayout::new(self.profile, segments, SEGMENT_BYTES))
            }
        };
        self.capacity.min(begun)
    }

    fn part_bytes(&self) -> usize {
        self.capacity / PARTS_PER_CHUNK as usize
    }

    /// Selects a fallback profile for the coding. Its parity may need more memory than is reserved.
    pub(crate) async fn set_fallback_profile(
        &mut self,
        budget: &BufferBudget,
        profile: Profile,
    ) -> Result<(), BudgetExhausted> {
        self.profile = profile.with_cut(self.profile.cut());
        let more = memory_footprint(&self.layout()).saturating_sub(self.memory.bytes());
        if more > 0 {
            self.more = Some(budget.reserve_for_rescue(more).await?);
        }
        Ok(())
    }

    /// Codes it as chunk `chunk` of `group`. `first_segment` counts from the blob's first segment. Takes about a
    /// millisecond of one core for each 4 MiB.
    pub(crate) fn encode(
        self,
        coder: &ErasureCoder,
        blob: BlobId,
        first_segment: u64,
        place: (GroupId, ChunkId),
    ) -> EncodedChunk {
        assert_eq!(self.framed.len(), self.begins, "no plaintext is left");
        let layout = self.layout();
        let mut framed = match layout.cut() {
            Cut::Segments => self.framed,
            Cut::Even => data_shards_from(std::iter::once(&self.framed[..]), &layout),
        };
        let digests = encode_rows(&mut framed, &layout, coder, place);
        let mut memory = self.memory;
        memory.shrink_to(framed.len());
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
            framed,
            memory,
            more: self.more,
        }
    }
}

/// Copies runs of framed blocks into the data shards of a layout.
fn data_shards_from<'a>(
    runs: impl Iterator<Item = &'a [u8]>,
    layout: &ChunkLayout,
) -> buffer_pool::ChunkBuffer {
    let framed = runs.flat_map(|run| run.chunks(FRAMED_BLOCK_BYTES));
    let sealed = framed.map(|block| &block[..block.len() - CHECKSUM_BYTES]);
    let shards = layout.pieces(0..layout.segments());
    let lengths = shards.flat_map(|shard| shard.blocks().map(move |row| shard.within(row).len()));
    let mut out = buffer_pool::ChunkBuffer::with_capacity(memory_footprint(layout));
    block::reframe(sealed, lengths, &mut out);
    out
}

/// Appends the parity of a chunk to its data, fills in the checksums for its place, and returns the digest of each
/// shard. It does all of this row by row, while the row is in the processor's cache.
fn encode_rows(
    framed: &mut Vec<u8>,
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
    pad_with_zeros(framed, memory_footprint(layout));
    let (data, parity) = framed.split_at_mut(data_end);

    let mut digests = vec![ShardHasher::default(); profile.total_shards()];
    let parity_length = layout.framed_length(0).as_usize();
    for row in 0..layout.rows() {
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

/// `resize` would write byte by byte in the dev profile, for a seventh of an upload's time.
fn pad_with_zeros(bytes: &mut Vec<u8>, length: usize) {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.reserve_exact(length - bytes.len());
    while bytes.len() < length {
        bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(length - bytes.len())]);
    }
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
    pub(crate) fn reencode(
        &self,
        coder: &ErasureCoder,
        memory: Reservation,
        place: (GroupId, ChunkId),
    ) -> Self {
        let layout = self.layout.with_profile(coder.profile());
        let shards =
            (0..self.layout.used_data_shards()).map(|it| &self.framed[self.shard_range(it)]);
        let mut framed = data_shards_from(shards, &layout);
        let digests = encode_rows(&mut framed, &layout, coder, place);
        Self {
            layout,
            place,
            description: ChunkDescription {
                profile: coder.profile(),
                data_lengths: layout.data_lengths(),
                digests,
                ..self.description
            },
            framed,
            memory,
            more: None,
        }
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
