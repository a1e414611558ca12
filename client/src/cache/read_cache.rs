//! Blocks of shards that were read, for downloads that read them again.
//!
//! ```text
//! read -> cached? -> blocks, still encrypted
//!             `----> disks -> blocks -> asked for before? -> cached
//!                                              `----------> only its key is noted
//! ```
//!
//! Training reads most bytes once. Blocks that the cache has cannot be decrypted in place, and each takes memory that
//! the processor has not seen for long, or never. So blocks are kept only when they are asked for the second time.
//!
//! A shard never changes, and its id is never used again. So nothing here gets stale, also when the object is gone: who
//! may read it, the metadata service decides before. A read that was rebuilt from other shards is kept like any other.

use crate::cache::in_flight::{CachedRead, Claim, MAX_READ_BLOCKS};
use bytes::Bytes;
use metrics::{Counter, counter, gauge};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::collections::VecDeque;
use std::hash::RandomState;
use std::sync::Arc;
use types::size::{ByteCount, KIB};

/// Counted for each read beside its blocks: they lie in whole pages of memory, and have an entry.
const ENTRY_BYTES: u64 = 8 * KIB;
/// The usual length of a read, from which the number of entries is estimated.
const USUAL_BYTES: u64 = 256 * KIB;
/// A first read is remembered until up to this many times the size of the cache were read. Of a larger data set, the cache
/// could serve too little to be worth its copies.
const REMEMBERED_SIZES: u64 = 4;

type Blocks = Arc<[Bytes]>;

#[derive(Clone)]
struct BlockWeighter;

impl Weighter<CachedRead, Blocks> for BlockWeighter {
    fn weight(&self, _: &CachedRead, blocks: &Blocks) -> u64 {
        weight(blocks.iter())
    }
}

impl Weighter<CachedRead, u64> for BlockWeighter {
    fn weight(&self, _: &CachedRead, weight: &u64) -> u64 {
        *weight
    }
}

/// The cache of one gateway.
pub(crate) struct ReadCache {
    cache: Option<Cache<CachedRead, Blocks, BlockWeighter, RandomState>>,
    /// Reads that were made once, with the weight that they would have. Most are forgotten in their order.
    read_once: Cache<CachedRead, u64, BlockWeighter, RandomState>,
    hits: Counter,
    misses: Counter,
}

impl ReadCache {
    /// A cache whose blocks take at most this much memory. With 0, it keeps nothing.
    pub(crate) fn new(size: ByteCount) -> Self {
        let size = size.get();
        let reads = |outcome| match size {
            0 => Counter::noop(),
            _ => counter!("strongroom_gateway_read_cache_total", "outcome" => outcome),
        };
        let mut oldest_first = options(size.saturating_mul(REMEMBERED_SIZES));
        // The hot part keeps its entries for good. It cannot be empty: no entry may be heavier than it.
        oldest_first.hot_allocation(0.2).ghost_allocation(0.0);
        Self {
            cache: (size > 0).then(|| cache_with(&options(size))),
            read_once: cache_with(&oldest_first),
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

    /// Takes the blocks of a read from disks. Keeps them if they were read before, or if other downloads wait for
    /// them. Then passes them on to those downloads.
    pub(crate) fn offer(&self, read: CachedRead, blocks: &VecDeque<Bytes>, claim: Option<Claim>) {
        if let Some(cache) = &self.cache {
            if claim.as_ref().is_some_and(Claim::is_awaited)
                || self.read_once.remove(&read).is_some()
            {
                cache.insert(read, blocks.iter().cloned().collect());
            } else {
                self.read_once.insert(read, weight(blocks.iter()));
            }
        }
        if let Some(claim) = claim {
            claim.deliver(blocks);
        }
    }

    /// Updates the metric of its size. That takes the lock of each part of the cache, so no read does it.
    pub(crate) fn report_size(&self) {
        if let Some(cache) = &self.cache {
            gauge!("strongroom_gateway_read_cache_bytes").set(cache.weight() as f64);
        }
    }

    /// Forgets each read that has the first block of this one, which is damaged. A search of all entries would hold up
    /// other downloads for as long as a disk returns bad bytes.
    pub(crate) fn forget_first_block(&self, read: &CachedRead) {
        let Some(cache) = &self.cache else { return };
        let damaged = read.first_block;
        for blocks in 1..=MAX_READ_BLOCKS {
            for first_block in damaged.saturating_sub(blocks - 1)..=damaged {
                cache.remove(&CachedRead {
                    first_block,
                    blocks,
                    ..*read
                });
            }
        }
    }
}

fn weight<'a>(blocks: impl Iterator<Item = &'a Bytes>) -> u64 {
    blocks.map(|block| block.len() as u64).sum::<u64>() + ENTRY_BYTES
}

fn options(size: u64) -> OptionsBuilder {
    let items = usize::try_from(size / USUAL_BYTES).unwrap_or(usize::MAX);
    let mut options = OptionsBuilder::new();
    options
        .estimated_items_capacity(items.max(1))
        .weight_capacity(size);
    options
}

fn cache_with<V: Clone>(
    options: &OptionsBuilder,
) -> Cache<CachedRead, V, BlockWeighter, RandomState>
where
    BlockWeighter: Weighter<CachedRead, V>,
{
    let options = options.build().expect("both capacities are set");
    let lifecycle = quick_cache::sync::DefaultLifecycle::default();
    Cache::with_options(options, BlockWeighter, RandomState::new(), lifecycle)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::id::{ChunkId, GroupId};
    use types::shard::ShardKey;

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

    impl ReadCache {
        fn insert(&self, read: CachedRead, blocks: &VecDeque<Bytes>) {
            for _ in 0..2 {
                self.offer(read, blocks, None);
            }
        }
    }

    /// A read is kept the second time, however much was read once before it.
    /// Method: a cache of 1000 reads, a scan of twenty times as many, and then two epochs of half as many.
    #[test]
    fn only_a_second_read_is_kept() {
        let cache = ReadCache::new(ByteCount::new(1000 * (READ_BYTES + ENTRY_BYTES)));
        let blocks = blocks();
        let epoch = |set: std::ops::Range<u64>| {
            set.clone()
                .for_each(|n| cache.offer(read(n), &blocks, None));
            set.filter(|n| cache.contains(&read(*n))).count()
        };
        let kept = [0..20_000, 20_000..20_500, 20_000..20_500].map(epoch);
        assert_eq!(kept, [0, 0, 500]);
    }

    /// What is read again and again stays while other data is read twice, and the cache keeps to its size.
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

    /// Each read with a damaged block goes to its disk again; others stay. Without memory, nothing is kept.
    #[test]
    fn damaged_blocks_are_forgotten() {
        let cache = ReadCache::new(ByteCount::new(1 << 30));
        let at = |shard, first_block, blocks| CachedRead {
            first_block,
            blocks,
            ..read(shard)
        };
        let with_it = [at(1, 20, 1), at(1, 5, 16), at(1, 20, 16), at(1, 19, 3)];
        let without = [at(1, 4, 16), at(1, 21, 2), at(2, 20, 1)];
        for read in with_it.iter().chain(&without) {
            cache.insert(*read, &blocks());
        }
        cache.forget_first_block(&at(1, 20, 4));
        assert!(!with_it.iter().any(|read| cache.contains(read)));
        assert!(without.iter().all(|read| cache.contains(read)));
        let none = ReadCache::new(ByteCount::new(0));
        none.insert(read(1), &blocks());
        assert!(none.get(&read(1)).is_none());
    }
}
