//! Blocks of shards that were read, for downloads that read them again.
//!
//! ```text
//! read -> cached? -> blocks, still encrypted
//!             `----> disks -> blocks -> cached
//! ```
//!
//! A shard never changes, and its id is never used again. So nothing here gets stale, also when the object is gone: who
//! may read it, the metadata service decides before. A read that was rebuilt from other shards is kept like any other.
//!
//! `quick_cache` keeps what is used again, however much is read once meanwhile.

use bytes::Bytes;
use metrics::{Counter, counter, gauge};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::collections::VecDeque;
use std::hash::RandomState;
use std::sync::Arc;
use types::shard::ShardKey;
use types::size::{ByteCount, KIB};

/// Counted for each read beside its blocks: they lie in whole pages of memory, and have an entry.
const ENTRY_BYTES: u64 = 8 * KIB;
/// The usual length of a read, from which the number of entries is estimated.
const USUAL_BYTES: u64 = 256 * KIB;

/// Consecutive blocks of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CachedRead {
    pub(crate) shard: ShardKey,
    pub(crate) first_block: usize,
    pub(crate) blocks: usize,
}

type Blocks = Arc<[Bytes]>;

#[derive(Clone)]
struct BlockWeighter;

impl Weighter<CachedRead, Blocks> for BlockWeighter {
    fn weight(&self, _: &CachedRead, blocks: &Blocks) -> u64 {
        blocks.iter().map(|block| block.len() as u64).sum::<u64>() + ENTRY_BYTES
    }
}

/// The cache of one gateway.
pub(crate) struct ReadCache {
    cache: Option<Cache<CachedRead, Blocks, BlockWeighter, RandomState>>,
    hits: Counter,
    misses: Counter,
}

impl ReadCache {
    /// A cache that takes at most this much memory. With 0, it keeps nothing.
    pub(crate) fn new(size: ByteCount) -> Self {
        let size = size.get();
        if size == 0 {
            return Self {
                cache: None,
                hits: Counter::noop(),
                misses: Counter::noop(),
            };
        }
        let items = usize::try_from(size / USUAL_BYTES).unwrap_or(usize::MAX);
        let options = OptionsBuilder::new()
            .estimated_items_capacity(items.max(1))
            .weight_capacity(size)
            .build()
            .expect("both capacities are set");
        let (weighter, hasher) = (BlockWeighter, RandomState::new());
        let lifecycle = quick_cache::sync::DefaultLifecycle::default();
        let reads = |outcome| counter!("strongroom_gateway_read_cache_total", "outcome" => outcome);
        Self {
            cache: Some(Cache::with_options(options, weighter, hasher, lifecycle)),
            hits: reads("hit"),
            misses: reads("miss"),
        }
    }

    pub(crate) fn contains(&self, read: &CachedRead) -> bool {
        self.cache
            .as_ref()
            .is_some_and(|cache| cache.contains_key(read))
    }

    /// Counts a read that goes to disks.
    pub(crate) fn record_miss(&self) {
        self.misses.increment(1);
    }

    /// A small sample may lie across two blocks, which its neighbours have brought one by one. So such blocks count too.
    pub(crate) fn get(&self, read: &CachedRead) -> Option<VecDeque<Bytes>> {
        let cache = self.cache.as_ref()?;
        let single = |first_block| {
            let one = CachedRead {
                first_block,
                blocks: 1,
                ..*read
            };
            cache.get(&one)?.first().cloned()
        };
        let blocks = match cache.get(read) {
            Some(blocks) => blocks.iter().cloned().collect(),
            None => (read.first_block..)
                .take(read.blocks)
                .map(single)
                .collect::<Option<_>>()?,
        };
        self.hits.increment(1);
        Some(blocks)
    }

    pub(crate) fn insert(&self, read: CachedRead, blocks: &VecDeque<Bytes>) {
        if let Some(cache) = &self.cache {
            cache.insert(read, blocks.iter().cloned().collect());
        }
    }

    /// Updates the metric of its size. That takes the lock of each part of the cache, so no read does it.
    pub(crate) fn report_size(&self) {
        if let Some(cache) = &self.cache {
            gauge!("strongroom_gateway_read_cache_bytes").set(cache.weight() as f64);
        }
    }

    /// Forgets everything of a shard, because one of its blocks is damaged.
    pub(crate) fn forget(&self, read: &CachedRead) {
        if let Some(cache) = &self.cache {
            cache.retain(|kept, _| kept.shard != read.shard);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::id::{ChunkId, GroupId};

    const READ_BYTES: u64 = 64 * KIB;

    fn read(shard: u64) -> CachedRead {
        CachedRead {
            shard: ShardKey::new(GroupId::new(1), ChunkId::new(shard), 0),
            first_block: 0,
            blocks: 1,
        }
    }

    fn blocks() -> VecDeque<Bytes> {
        let length = usize::try_from(READ_BYTES).expect("short");
        VecDeque::from([Bytes::from(vec![7; length])])
    }

    /// What is read again and again stays while other data is read once, and the cache keeps to its size.
    /// Method: a working set of half the cache, read between parts of a scan of ten times the cache.
    #[test]
    fn a_scan_does_not_replace_what_is_used() {
        let entry = READ_BYTES + ENTRY_BYTES;
        let cache = ReadCache::new(ByteCount::new(1000 * entry));
        let used = |cache: &ReadCache| (0..500).filter(|n| cache.get(&read(*n)).is_some()).count();
        for number in 0..500 {
            cache.insert(read(number), &blocks());
        }
        used(&cache);
        for number in 1000..11_000 {
            if cache.get(&read(number)).is_none() {
                cache.insert(read(number), &blocks());
            }
            if number % 1000 == 0 {
                used(&cache);
            }
        }
        let kept = used(&cache);
        assert!(kept >= 450, "{kept} of 500 are left");
        assert!(
            cache
                .cache
                .as_ref()
                .is_some_and(|cache| cache.weight() <= 1000 * entry)
        );
    }

    /// Blocks that were read one by one serve a read of several, if all of them are there.
    #[test]
    fn single_blocks_serve_a_longer_read() {
        let cache = ReadCache::new(ByteCount::new(1 << 30));
        let at = |first_block, blocks| CachedRead {
            first_block,
            blocks,
            ..read(1)
        };
        let block = |number: u8| Bytes::from(vec![number]);
        for number in [3, 4, 6] {
            cache.insert(at(number.into(), 1), &[block(number)].into());
        }
        assert_eq!(cache.get(&at(3, 2)), Some([block(3), block(4)].into()));
        assert_eq!(cache.get(&at(4, 3)), None);
    }

    /// A shard with a damaged block is read from its disk again; others stay. Without memory, nothing is kept.
    #[test]
    fn damaged_shards_are_forgotten() {
        let cache = ReadCache::new(ByteCount::new(1 << 30));
        for number in [1, 2] {
            cache.insert(read(number), &blocks());
        }
        cache.forget(&CachedRead {
            first_block: 5,
            ..read(1)
        });
        assert!(cache.get(&read(1)).is_none());
        assert_eq!(cache.get(&read(2)), Some(blocks()));
        let none = ReadCache::new(ByteCount::new(0));
        none.insert(read(1), &blocks());
        assert!(none.get(&read(1)).is_none());
    }
}
