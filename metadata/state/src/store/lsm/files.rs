//! Opens the tree's files: their sizes and layout, and what the tree's errors mean.

use crate::store::error::{StoreError, at, leaves_files_intact, without_panic};
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use lsm_tree::config::{
    BlockSizePolicy, BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry,
    PartitioningPolicy,
};
use lsm_tree::{AnyTree, Cache, CompressionType, Config, DescriptorTable, SequenceNumberCounter};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use types::ByteCount;
use types::size::MIB;

/// A lookup that misses the cache reads one block for each row. Larger blocks need a smaller index.
const BLOCK_BYTES: u32 = 8 << 10;
/// A filter then lets about one in a thousand absent keys pass. A lookup asks up to a dozen filters for each row.
const FILTER_BITS_PER_KEY: f32 = 14.0;
const OPEN_TABLES: usize = 512;

/// In bytes.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    /// Up to three exist at once. After a crash their entries are applied again.
    pub(super) memtable: u64,
    pub(super) table: u64,
    block_cache: u64,
}

impl Sizes {
    pub(super) fn within(memory: ByteCount) -> Self {
        let memtable = (memory.get() / 16).min(64 * MIB);
        Self {
            memtable,
            table: (memory.get() / 4).min(64 * MIB),
            // A memtable counts less than it takes from the allocator.
            block_cache: memory.get() - 4 * memtable,
        }
    }
}

/// Returns the tree, and a counter that rises with each new list of its tables.
pub(super) fn open(
    path: &Path,
    sizes: Sizes,
) -> Result<(AnyTree, SequenceNumberCounter), StoreError> {
    verify_table_list(path)?;
    let versions = SequenceNumberCounter::default();
    let filter = BloomConstructionPolicy::BitsPerKey(FILTER_BITS_PER_KEY);
    // All levels are alike, because a table that overlaps no other moves down as it is. Partitioned, the indexes and
    // filters share the cache with the rows, and a start reads none of them.
    let config = Config::new(path, versions.clone(), SequenceNumberCounter::default())
        .use_cache(Arc::new(Cache::with_capacity_bytes(sizes.block_cache)))
        .use_descriptor_table(Some(Arc::new(DescriptorTable::new(OPEN_TABLES))))
        .data_block_size_policy(BlockSizePolicy::all(BLOCK_BYTES))
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        .filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(filter)))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .with_compaction_filter_factory(Some(Arc::new(DropDeletedRows)));
    Ok((guarded(|| config.open())?, versions))
}

/// `lsm-tree` writes a checksum of its list of tables, and does not compare it. With a flipped bit in the list it could
/// leave out tables, or prefer old rows to new ones.
fn verify_table_list(tree: &Path) -> Result<(), StoreError> {
    let path = tree.join("current");
    let current = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read.map_err(|source| at(&path, source))?,
    };
    let (number, rest) = current.split_first_chunk().ok_or(StoreError::Damaged)?;
    let checksum = rest.first_chunk().ok_or(StoreError::Damaged)?;
    let path = tree.join(format!("v{}", u64::from_le_bytes(*number)));
    let list = fs::read(&path).map_err(|source| at(&path, source))?;
    match xxhash_rust::xxh3::xxh3_128(&list) == u128::from_le_bytes(*checksum) {
        true => Ok(()),
        false => Err(StoreError::Damaged),
    }
}

/// Removes deleted rows in the last level, where they hide nothing any more.
struct DropDeletedRows;

impl Factory for DropDeletedRows {
    fn name(&self) -> &str {
        "drop deleted rows"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Self)
    }
}

impl CompactionFilter for DropDeletedRows {
    fn filter_item(&mut self, row: ItemAccessor<'_>, merge: &Context) -> lsm_tree::Result<Verdict> {
        match merge.is_last_level && row.value()?.is_empty() {
            true => Ok(Verdict::Remove),
            false => Ok(Verdict::Keep),
        }
    }
}

/// Calls the tree. Whatever is not a lack of resources or rights counts as damage, for which the rows are rebuilt.
pub(super) fn guarded<T>(use_tree: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, StoreError> {
    without_panic(|| {
        use_tree().map_err(|error| match error {
            lsm_tree::Error::Io(error) if leaves_files_intact(&error) => {
                StoreError::Engine(Box::new(error))
            }
            error => {
                tracing::error!(%error, "a file of the row cache is damaged");
                StoreError::Damaged
            }
        })
    })
}
