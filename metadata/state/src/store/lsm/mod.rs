//! Rows in a log-structured merge tree, the engine for large clusters.
//!
//! ```text
//! batch --> memtable --full--> sealed --flush--> table in level 0 --merge--> tables in lower levels
//! ```
//!
//! The crate `lsm-tree` has no journal; Raft's log is the journal. A table never changes, and is synced before a new
//! list of tables names it. That list is synced before a rename makes it the current one.
//!
//! Invariant: a memtable is sealed only between two batches. So a power cut leaves the rows, digest and mark of some
//! batch, and at least those of the last finished flush. `power_cuts.rs` tests that at every write.
//!
//! A deleted row is stored with an empty value until it reaches the last level, so that scans can count deleted rows
//! (`gaps.rs`). No stored row is empty, since each has a checksum.
//!
//! A B-tree would rewrite pages all over its file, because version ids are random.
//!
//! Limits: lookups and commits wait while the tree syncs the end of a merge, and lookups also wait while commits wait for a
//! flush or a merge. A merge needs room for its output: usually less than 1 GiB, at times 4 GiB.

mod background;
mod files;
mod gaps;
mod high_water;
mod scan;

use super::engine::WriteBatch;
use super::error::StoreError;
use super::generations::Tree;
use crate::store::txn::RowIter;
use background::Background;
use files::{Sizes, guarded};
use gaps::{CUT_OUT, Gaps};
use high_water::HighWaterMarks;
use lsm_tree::{AbstractTree, AnyTree, Guard, SeqNo};
use parking_lot::{Mutex, MutexGuard};
use scan::LsmScan;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use types::ByteCount;

/// Reads see the newest version of each row, and merges keep no other. A scan holds on to the files of its beginning.
const NEWEST: SeqNo = SeqNo::MAX;
/// `lsm-tree` panics at keys of 64 KiB, also in a lookup or as the end of a range.
const MAX_KEY_BYTES: usize = 60 << 10;
/// With debug assertions, one in so many keys above a high-water mark is looked up all the same.
const MISSES_PER_CHECK: u64 = 16;

/// One set of the tree's files.
pub(super) struct LsmTree {
    tree: AnyTree,
    sizes: Sizes,
    /// The sequence number of the last batch. Held by whoever writes, seals the memtable or changes the marks.
    last_batch: Mutex<SeqNo>,
    gaps: Arc<Gaps>,
    marks: HighWaterMarks,
    /// Lookups that the marks have answered. Counted only with debug assertions.
    misses: AtomicU64,
    background: Background,
}

impl LsmTree {
    pub(super) fn open(path: &Path, memory: ByteCount) -> Result<Self, StoreError> {
        let sizes = Sizes::within(memory);
        let (tree, versions) = files::open(path, sizes)?;
        Ok(Self {
            last_batch: Mutex::new(tree.get_highest_persisted_seqno().unwrap_or(0)),
            gaps: Arc::default(),
            marks: HighWaterMarks::default(),
            misses: AtomicU64::new(0),
            background: Background::start(tree.clone(), versions, sizes)?,
            sizes,
            tree,
        })
    }

    /// After an error the gap is forgotten, and a scan reports it.
    fn key_after_cut(&self, range: Range<&[u8]>) -> Option<Vec<u8>> {
        let key = guarded(|| {
            let stored = self.tree.range(range, NEWEST, None).nth(CUT_OUT);
            stored.map(Guard::key).transpose()
        });
        key.ok().flatten().map(|key| key.to_vec())
    }

    /// It may be the key of a deleted row.
    fn last_key(&self, prefix: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let key = guarded(|| {
            let stored = self.tree.prefix(prefix, NEWEST, None).next_back();
            stored.map(Guard::key).transpose()
        })?;
        Ok(key.map(|key| key.to_vec()))
    }

    fn read(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let found = guarded(|| self.tree.get(key, NEWEST))?;
        let found = found.filter(|value| !value.is_empty());
        Ok(found.map(|value| value.to_vec()))
    }

    /// Whether a sampled key has a row though it is above its mark. A batch may have written the row just now, so the
    /// mark is asked again afterwards.
    fn hides_row(&self, key: &[u8]) -> bool {
        let misses = self.misses.fetch_add(1, Ordering::Relaxed);
        misses.is_multiple_of(MISSES_PER_CHECK)
            && matches!(self.read(key), Ok(Some(_)))
            && self.marks.excludes(key)
    }

    fn last_batch(&self) -> MutexGuard<'_, SeqNo> {
        self.last_batch.lock()
    }
}

impl Tree for LsmTree {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if key.len() > MAX_KEY_BYTES {
            return Ok(None);
        }
        if self.marks.excludes(key) {
            debug_assert!(!self.hides_row(key), "a row is above its high-water mark");
            return Ok(None);
        }
        self.read(key)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'static> {
        let (tree, gaps) = (self.tree.clone(), Arc::clone(&self.gaps));
        Box::new(LsmScan::new(tree, gaps, from, to))
    }

    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError> {
        if batch.inserted_keys().any(|key| key.len() > MAX_KEY_BYTES) {
            return Err(StoreError::Engine("a row's key is too long".into()));
        }
        self.background.wait_for_room()?;
        let mut last_batch = self.last_batch();
        *last_batch += 1;
        let last_key = |prefix: &[u8]| self.last_key(prefix);
        self.marks.raise(batch.inserted_keys(), last_key);
        let resume = |range: Range<&[u8]>| self.key_after_cut(range);
        let _writing = self.gaps.begin_batch(batch.inserted_keys(), resume);
        let mut filled = 0;
        let written = guarded(|| {
            for (key, value) in batch {
                if key.len() <= MAX_KEY_BYTES {
                    let value = value.unwrap_or_default();
                    (_, filled) = self.tree.insert(key, value, *last_batch);
                }
            }
            Ok(())
        });
        // A part of a batch must never reach a file.
        written.inspect_err(|error| self.background.fail(error))?;
        if filled >= self.sizes.memtable {
            self.background.seal_memtable()?;
        }
        Ok(())
    }

    /// The tree's own `clear` would leave the files behind.
    fn clear(&self) -> Result<(), StoreError> {
        self.flush()?;
        {
            let _between_batches = self.last_batch();
            self.marks.clear();
        }
        guarded(|| self.tree.drop_range::<&[u8], _>(..))
    }

    fn flush(&self) -> Result<(), StoreError> {
        let sealed = {
            let _between_batches = self.last_batch();
            self.background.seal_memtable()?
        };
        self.background.wait_until_flushed(sealed)
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        guarded(|| Ok(self.tree.disk_space()))
    }
}

impl Drop for LsmTree {
    fn drop(&mut self) {
        // If this fails, the next start applies the entries again.
        drop(self.flush());
    }
}

#[cfg(test)]
mod tests;
