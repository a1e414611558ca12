//! Buffers that are used again.
//!
//! The kernel zeroes the pages of a new large buffer and maps them one by one, which takes as long as filling it. A
//! used buffer costs nothing, and is often still in the processor's cache. What always holds: nobody sees the bytes of
//! an earlier use. A [`SegmentBuffer`] is handed on only after all of it was overwritten, and so is the part of a
//! [`ChunkBuffer`] that was not appended.
//!
//! Idle buffers for chunks live on memory that nobody has reserved. An upload that takes memory from the budget frees
//! those for which no room is left.

use bytes::Bytes;
use machine::{Machine, Stripe, Striped};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::LazyLock;
use types::block::SEGMENT_BYTES;

/// Idle buffers for decrypted segments: a pool for every two cores.
static SEGMENT_POOLS: LazyLock<Striped<BufferPool>> =
    LazyLock::new(|| Striped::new(Machine::this().units(), || BufferPool::new(16 << 20)));
/// Idle buffers for chunks on their way to disks: for every two cores, a chunk of the usual profile for each of 16 uploads.
static CHUNK_POOL: LazyLock<BufferPool> =
    LazyLock::new(|| BufferPool::new(Machine::this().scaled(100 << 20)));
/// Plaintext begins this far into its buffer. The allocator begins large buffers at a page, and rustls copies plaintext to
/// the sixth byte of one. AMD's Zen 3 copies 15 times slower if the target is 1 to 31 bytes further into its page than the
/// source, with a C library that uses `rep movsb` there, such as glibc 2.36.
const PLAINTEXT_OFFSET: usize = 2048;
/// A shorter plaintext has no such offset.
const MIN_OFFSET_PLAINTEXT_BYTES: usize = 4 * PLAINTEXT_OFFSET;
const SEGMENT_BUFFER_BYTES: usize = PLAINTEXT_OFFSET + SEGMENT_BYTES;
/// Smaller buffers are not worth keeping.
const MIN_POOLED_CHUNK_BYTES: usize = 1 << 20;
/// So many of the newest buffers are looked at for one that fits, however large the pool is.
const MAX_SEARCHED: usize = 32;

/// Idle buffers, up to a number of bytes.
struct BufferPool {
    kept: Mutex<PooledBuffers>,
    most: usize,
}

struct PooledBuffers {
    /// The newest first.
    buffers: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl BufferPool {
    const fn new(most: usize) -> Self {
        let kept = PooledBuffers {
            buffers: VecDeque::new(),
            bytes: 0,
        };
        Self {
            kept: Mutex::new(kept),
            most,
        }
    }

    /// A buffer for `bytes`, and not for much more. What it has beyond them and all buffers that stay idle fit into
    /// `spare` bytes.
    fn take(&self, bytes: usize, spare: usize) -> Option<Vec<u8>> {
        let mut kept = self.kept.lock();
        let fitting = bytes..=bytes + bytes.min(spare);
        let fits = |buffer: &Vec<u8>| fitting.contains(&buffer.capacity());
        let age = kept.buffers.iter().take(MAX_SEARCHED).position(fits);
        let buffer = age.and_then(|age| kept.buffers.remove(age));
        let capacity = buffer.as_ref().map_or(0, Vec::capacity);
        kept.bytes -= capacity;
        free_beyond(kept, spare - capacity.saturating_sub(bytes));
        buffer
    }

    /// Keeps a buffer, and frees the oldest ones if there are too many. So sizes that are no longer used disappear.
    fn keep(&self, buffer: Vec<u8>) {
        let mut kept = self.kept.lock();
        kept.bytes += buffer.capacity();
        kept.buffers.push_front(buffer);
        free_beyond(kept, self.most);
    }
}

/// Frees the oldest buffers, outside the lock: freeing one may be a system call.
fn free_beyond(mut kept: MutexGuard<'_, PooledBuffers>, bytes: usize) {
    let mut surplus = Vec::new();
    while kept.bytes > bytes {
        let oldest = kept
            .buffers
            .pop_back()
            .expect("the pool has that many bytes");
        kept.bytes -= oldest.capacity();
        surplus.push(oldest);
    }
    drop(kept);
    drop(surplus);
}

/// A buffer for the plaintext of one segment.
pub(crate) struct SegmentBuffer {
    bytes: Vec<u8>,
    offset: usize,
    /// The pool that it returns to. A short segment has none.
    stripe: Option<Stripe>,
}

impl SegmentBuffer {
    /// A buffer that may have the bytes of an earlier segment. The caller overwrites all of them.
    pub(crate) fn uncleared(length: usize) -> Self {
        let offset = match length {
            MIN_OFFSET_PLAINTEXT_BYTES.. => PLAINTEXT_OFFSET,
            _ => 0,
        };
        let stripe = (length == SEGMENT_BYTES).then(|| SEGMENT_POOLS.of_thread());
        let recycled =
            stripe.and_then(|it| SEGMENT_POOLS[it].take(SEGMENT_BUFFER_BYTES, usize::MAX));
        Self {
            bytes: recycled.unwrap_or_else(|| vec![0; offset + length]),
            offset,
            stripe,
        }
    }

    /// For the segment to be decrypted into.
    pub(crate) fn as_mut_slice(&mut self) -> &mut [u8] {
        &mut self.bytes[self.offset..]
    }

    /// Hands it on without copying. The buffer returns to the pool when the last reference is dropped.
    pub(crate) fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for SegmentBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[self.offset..]
    }
}

impl Drop for SegmentBuffer {
    fn drop(&mut self) {
        if let Some(stripe) = self.stripe {
            SEGMENT_POOLS[stripe].keep(std::mem::take(&mut self.bytes));
        }
    }
}

/// A growing buffer for one chunk.
pub(crate) struct ChunkBuffer {
    /// Beyond `length` it may have bytes of an earlier chunk, so that growing needs no zeros.
    bytes: Vec<u8>,
    length: usize,
}

impl ChunkBuffer {
    /// An empty buffer with room for `bytes`. They are reserved, and `spare` more bytes are free in their lane.
    pub(crate) fn within(bytes: usize, spare: usize) -> Self {
        let recycled = CHUNK_POOL.take(bytes, spare);
        Self {
            bytes: recycled.unwrap_or_else(|| Vec::with_capacity(bytes)),
            length: 0,
        }
    }

    /// What `fill` appends to an empty buffer with room for `bytes`, which are reserved in the rescue lane.
    pub(crate) fn filled_by(bytes: usize, fill: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut buffer = Self::within(bytes, usize::MAX);
        buffer.bytes.clear();
        fill(&mut buffer.bytes);
        buffer.length = buffer.bytes.len();
        buffer
    }

    pub(crate) fn extend_from_slice(&mut self, piece: &[u8]) {
        let used_before = &mut self.bytes[self.length..];
        let (overwriting, rest) = piece.split_at(piece.len().min(used_before.len()));
        used_before[..overwriting.len()].copy_from_slice(overwriting);
        self.bytes.extend_from_slice(rest);
        self.length += piece.len();
    }

    /// Grows to `length`. The caller overwrites all new bytes.
    pub(crate) fn grow_uncleared(&mut self, length: usize) {
        // `resize` would write byte by byte in the dev profile.
        static ZEROS: [u8; 4096] = [0; 4096];
        self.make_room(length);
        while let missing @ 1.. = length.saturating_sub(self.bytes.len()) {
            self.bytes
                .extend_from_slice(&ZEROS[..ZEROS.len().min(missing)]);
        }
        self.length = length;
    }

    /// Makes room for `bytes` in all.
    pub(crate) fn make_room(&mut self, bytes: usize) {
        self.bytes
            .reserve_exact(bytes.saturating_sub(self.bytes.len()));
    }

    /// Moves into a buffer with room for `bytes`, if that frees a quarter of this one or more. `Vec::shrink_to` is not
    /// enough: the allocator keeps a whole block while half of it is in use.
    pub(crate) fn release_beyond(&mut self, bytes: usize) {
        if bytes <= self.bytes.capacity() / 4 * 3 {
            let mut smaller = Vec::with_capacity(bytes);
            smaller.extend_from_slice(self);
            *self = Self {
                bytes: smaller,
                length: self.length,
            };
        }
    }
}

impl Clone for ChunkBuffer {
    fn clone(&self) -> Self {
        Self::filled_by(self.length, |copy| copy.extend_from_slice(self))
    }
}

impl Deref for ChunkBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl DerefMut for ChunkBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[..self.length]
    }
}

impl Drop for ChunkBuffer {
    fn drop(&mut self) {
        if self.bytes.capacity() >= MIN_POOLED_CHUNK_BYTES {
            CHUNK_POOL.keep(std::mem::take(&mut self.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A segment keeps its bytes as long as anybody holds it, however many others are decrypted meanwhile.
    /// Method: use more segments than the pool keeps, fill each with its number, drop some early.
    #[test]
    fn buffers_in_use_are_not_overwritten() {
        let pool = &SEGMENT_POOLS[SEGMENT_POOLS.of_thread()];
        let most = pool.most / SEGMENT_BYTES;
        let mut held = Vec::new();
        for number in 0..3 * most {
            let byte = u8::try_from(number % 251).unwrap();
            let mut segment = SegmentBuffer::uncleared(SEGMENT_BYTES);
            segment.as_mut_slice().fill(byte);
            let bytes = segment.freeze();
            assert_eq!(bytes.len(), SEGMENT_BYTES);
            if number % 3 == 0 {
                held.push((byte, bytes.slice(5..900)));
            }
        }
        for (byte, bytes) in held {
            assert!(bytes.iter().all(|one| *one == byte));
        }
        let kept = pool.kept.lock();
        assert!(kept.bytes <= pool.most && kept.bytes >= SEGMENT_BYTES);
    }

    /// Idle buffers, and the unused end of a buffer that is taken, hold no more than the budget has to spare.
    #[test]
    fn idle_buffers_give_way_to_reservations() {
        for (bytes, spare, taken, left) in [
            (1000, 9000, Some(2000), 4000),
            (1000, 4999, Some(2000), 1000),
            (1000, 999, Some(1000), 0),
            (1500, 0, None, 0),
            (3000, 0, Some(3000), 0),
            (100, 3000, None, 3000),
        ] {
            let idle = BufferPool::new(6000);
            for length in [3000, 1000, 2000] {
                idle.keep(Vec::with_capacity(length));
            }
            let found = idle.take(bytes, spare).map(|buffer| buffer.capacity());
            let kept = idle.kept.lock().bytes;
            assert_eq!((found, kept), (taken, left), "{bytes} with {spare}");
        }
    }

    /// A buffer is used again for about the same length, and a chunk begins empty.
    /// Method: return three buffers to a pool with room for two, so that it frees the oldest.
    #[test]
    fn idle_buffers_are_bounded_and_fit() {
        let idle = BufferPool::new(5000);
        for length in [1000, 2000, 2500] {
            idle.keep(Vec::with_capacity(length));
        }
        assert!(idle.take(3000, usize::MAX).is_none(), "none is as long");
        assert!(idle.take(900, usize::MAX).is_none(), "the first was freed");
        assert_eq!(
            idle.take(1500, usize::MAX).map(|buffer| buffer.capacity()),
            Some(2500)
        );
        assert_eq!(
            idle.take(1500, usize::MAX).map(|buffer| buffer.capacity()),
            Some(2000)
        );
        assert_eq!(idle.kept.lock().bytes, 0);

        for pieces in [
            ["an ", "earlier one"],
            ["a ", "later and longer one"],
            ["", "last"],
        ] {
            let mut chunk = ChunkBuffer::within(MIN_POOLED_CHUNK_BYTES, usize::MAX);
            assert!(chunk.is_empty() && chunk.bytes.capacity() >= MIN_POOLED_CHUNK_BYTES);
            for piece in pieces {
                chunk.extend_from_slice(piece.as_bytes());
            }
            assert_eq!(&chunk[..], pieces.concat().as_bytes());
        }
    }
}
