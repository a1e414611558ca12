//! Shards of one chunk that several reads of it share.
//!
//! If a data shard cannot be read, each range of it needs the same rows of k other shards. A download that continues
//! through the chunk needs most of these shards as well. So each of them is read once, by the first read that needs it:
//!
//! ```text
//! shards 0 and 1 of 4+2 lost    separate   0: 2 3 4 5   1: 2 3 4 5   2   3    ten shards are read
//!                               shared     2 3 4 5                            four shards are read
//! ```
//!
//! What always holds: the blocks matched their checksums; their memory comes from the part of the budget that slow
//! clients may hold; a download shares the shards of one chunk at a time.

use crate::budget::{BufferBudget, Reservation};
use crate::read::plan::{ChunkLocation, ShardRead};
use bytes::Bytes;
use std::future::Future;
use std::ops::Range;
use tokio::sync::OnceCell;
use types::block::FRAMED_BLOCK_BYTES;
use types::id::{ChunkId, GroupId};

/// The shards of one chunk, each read when it is first needed. A shard that could not be read is not tried again.
pub(crate) struct SharedShardReads {
    chunk: (GroupId, ChunkId),
    rows: Range<usize>,
    shards: Vec<OnceCell<Option<Vec<Bytes>>>>,
    _memory: Reservation,
}

impl SharedShardReads {
    /// For the remaining reads of a chunk, of which the first is about to begin. `None` if they would share nothing, if
    /// the first one needs fewer rows than others and would wait for too much, or if not enough memory is free.
    pub(crate) fn new(
        chunk: &ChunkLocation<'_>,
        reads: &[ShardRead],
        budget: &BufferBudget,
    ) -> Option<Self> {
        let (first, others) = reads.split_first()?;
        let rows = first.rows();
        let inside = |read: &ShardRead| contains_range(&read.rows(), &rows);
        if others.is_empty() || !others.iter().all(inside) {
            return None;
        }
        let profile = chunk.layout.profile();
        // For all shards, because it is not known yet which k of them can be read.
        let memory =
            budget.try_reserve_spare(profile.total_shards() * rows.len() * FRAMED_BLOCK_BYTES)?;
        Some(Self {
            chunk: (chunk.run.group, chunk.id),
            rows,
            shards: vec![OnceCell::new(); profile.total_shards()],
            _memory: memory,
        })
    }

    /// Whether it has all rows for a read of a chunk.
    pub(crate) fn covers(&self, chunk: &ChunkLocation<'_>, read: &ShardRead) -> bool {
        self.chunk == (chunk.run.group, chunk.id) && contains_range(&read.rows(), &self.rows)
    }

    /// The block rows that are read of each shard. A shard may be shorter.
    pub(crate) fn rows(&self) -> Range<usize> {
        self.rows.clone()
    }

    /// Returns `rows` of a shard. The first call for a shard gets all its rows with `read`. `None` if it cannot be
    /// read.
    pub(crate) async fn read_rows<F>(
        &self,
        shard: usize,
        rows: Range<usize>,
        read: impl FnOnce() -> F,
    ) -> Option<Vec<Bytes>>
    where
        F: Future<Output = Option<Vec<Bytes>>>,
    {
        let blocks = self.shards.get(shard)?.get_or_init(read).await;
        let from = rows.start.checked_sub(self.rows.start)?;
        let blocks = blocks.as_ref()?.get(from..from + rows.len())?;
        Some(blocks.to_vec())
    }
}

fn contains_range(inner: &Range<usize>, outer: &Range<usize>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}
