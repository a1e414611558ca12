//! Aligned buffers.
//!
//! A buffer's memory begins on a [`BLOCK`] boundary and is whole blocks long, as O_DIRECT requires.
//!
//! A bounded pool keeps the memory of dropped buffers: fresh pages cost a fault for every 4 KiB, which takes as long as
//! the copy into them. [`free_idle_buffers`] frees what was not needed for a while. Pooled memory holds earlier
//! contents, so only [`Buffer::recycled`] returns it as it is.

use crate::pool::Pool;
use bytes::Bytes;
use machine::{Machine, Stripe, Striped};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::LazyLock;

/// Alignment of every offset, length and buffer.
pub const BLOCK: usize = 4096;

/// Limit of the idle memory in each pool.
const POOL_BYTES: usize = 64 << 20;

/// Aligned memory of a whole number of blocks.
pub struct Buffer {
    /// At least `length` long; its size is one of the pool's classes.
    blocks: Vec<AlignedBlock>,
    /// In blocks.
    length: usize,
    /// The pool that it returns to.
    stripe: Stripe,
}

#[derive(Clone, Copy)]
#[repr(C, align(4096))]
struct AlignedBlock([u8; BLOCK]);

impl Buffer {
    /// Zeros: `length` rounded up to whole blocks.
    pub fn zeroed(length: usize) -> Self {
        let mut buffer = Self::recycled(length);
        buffer.fill(0);
        buffer
    }

    /// A copy of `bytes`, padded with zeros to whole blocks.
    pub fn copy_of(bytes: &[u8]) -> Self {
        let mut buffer = Self::recycled(bytes.len());
        let (content, padding) = buffer.split_at_mut(bytes.len());
        content.copy_from_slice(bytes);
        padding.fill(0);
        buffer
    }

    /// A buffer with arbitrary earlier contents, for callers that overwrite every byte. `length` is rounded up to whole
    /// blocks.
    pub fn recycled(length: usize) -> Self {
        let length = length.div_ceil(BLOCK);
        let class = size_class(length);
        let stripe = POOLS.of_thread();
        let blocks = POOLS[stripe]
            .take(class)
            .unwrap_or_else(|| vec![AlignedBlock([0; BLOCK]); class]);
        Self {
            blocks,
            length,
            stripe,
        }
    }

    /// Converts the buffer without copying it.
    pub fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl Deref for Buffer {
    type Target = [u8];
    fn deref(&self) -> &[u8] {
        // SAFETY: `AlignedBlock` is `repr(C)` over exactly BLOCK bytes without padding (its size is its
        // alignment), so the vector's elements are one run of initialised bytes, and there are at
        // least `length` of them.
        unsafe { std::slice::from_raw_parts(self.blocks.as_ptr().cast(), self.length * BLOCK) }
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        let length = self.length * BLOCK;
        // SAFETY: as in `deref`; the borrow is unique because `self` is.
        unsafe { std::slice::from_raw_parts_mut(self.blocks.as_mut_ptr().cast(), length) }
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl fmt::Debug for Buffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Buffer({} blocks)", self.length)
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let blocks = std::mem::take(&mut self.blocks);
        if !blocks.is_empty() {
            let _freed_if_full = POOLS[self.stripe].give(blocks.len(), blocks);
        }
    }
}

/// Rounds a size up by a sixteenth at most, so that the pool has few sizes. Powers of two alone would waste almost
/// half: a whole shard's record is a little longer than one.
fn size_class(blocks: usize) -> usize {
    let step = (blocks.next_power_of_two() / 32).max(1);
    blocks.div_ceil(step) * step
}

/// Frees the idle memory that no buffer needed since the last call. Called about once a second, it leaves what the load
/// of the last seconds needs, and nothing in an idle process.
pub fn free_idle_buffers() {
    POOLS.iter().for_each(|pool| drop(pool.unused()));
}

/// One for every two cores. Sizes are in blocks.
static POOLS: LazyLock<Striped<Pool<Vec<AlignedBlock>>>> =
    LazyLock::new(|| Striped::new(Machine::this().units(), || Pool::new(POOL_BYTES / BLOCK)));

#[cfg(test)]
mod tests {
    use super::*;

    /// O_DIRECT accepts any buffer, and buffers that promise zeros or a copy show no earlier content.
    #[test]
    fn buffers_are_aligned_whole_blocks_and_clean() {
        for length in [
            0,
            1,
            BLOCK,
            BLOCK + 1,
            17 * BLOCK,
            1 << 20,
            (1 << 20) + 5000,
        ] {
            let mut dirty = Buffer::recycled(length);
            dirty.fill(0xaa);
            drop(dirty);
            let zeros = Buffer::zeroed(length);
            assert_eq!(zeros.as_ptr() as usize % BLOCK, 0);
            assert_eq!(zeros.len(), length.next_multiple_of(BLOCK));
            assert!(zeros.iter().all(|byte| *byte == 0));
            drop(zeros);

            let mut dirty = Buffer::recycled(length);
            dirty.fill(0xaa);
            drop(dirty);
            let content = vec![7; length];
            let copy = Buffer::copy_of(&content);
            assert_eq!(copy[..length], content);
            assert!(copy[length..].iter().all(|byte| *byte == 0));
        }
    }

    #[test]
    fn size_classes_waste_at_most_a_sixteenth() {
        for blocks in 1..5000 {
            let class = size_class(blocks);
            assert!(
                class >= blocks && class * 16 <= blocks * 17,
                "{blocks} -> {class}"
            );
        }
    }
}
