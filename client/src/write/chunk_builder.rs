//! A chunk in memory while it is filled with sealed segments.
//!
//! Bytes are copied once, to their final place in a data shard, and are sealed there. That works because data shards
//! are contiguous: the framed blocks of the chunk, in order, are the data shards one after the other, wherever each of
//! them ends. Only an even cut copies them again.

use crate::budget::{BudgetExhausted, BufferBudget, FurtherMemory, Reservation};
use crate::buffer_pool;
use crate::write::encoded_chunk::{FullChunk, data_shards_from, memory_footprint};
use bytes::Bytes;
use erasure::ChunkLayout;
use seal::provider::{NONCE_BYTES, TAG_BYTES};
use seal::segment::{LastSegment, SegmentSealer};
use types::block::{CHECKSUM_BYTES, FRAMED_BLOCK_BYTES, SEGMENT_BYTES};
use types::profile::{Cut, Profile};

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
        self.framed.make_room(self.memory.bytes());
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

    /// Ends it, and puts its segments into the data shards of its layout.
    pub(crate) fn finish(self) -> FullChunk {
        assert_eq!(self.framed.len(), self.begins, "no plaintext is left");
        let layout = self.layout();
        FullChunk {
            layout,
            framed: match layout.cut() {
                Cut::Segments => self.framed,
                Cut::Even => data_shards_from(std::iter::once(&self.framed[..]), &layout),
            },
            memory: self.memory,
            more: self.more,
        }
    }
}
