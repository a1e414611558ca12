//! The stored rows that transactions have lately read, scanned or written, so that they are not read again.
//!
//! In a large tree even an absent row costs a question to a dozen filters, and a present one may cost a read from disk.
//! One task applies all commands, so it would wait for these reads one after the other. Rows that are known in advance
//! are read by several threads instead.
//!
//! ```text
//! store --begin--> transaction --into_changes--> store --commit--> batch --written--> store
//! ```
//!
//! The cache has one owner at a time, and is lost if its owner fails. Invariant: while its count of changes is that of
//! the store, it agrees with the engine. It never holds a change that is not committed. Views do not share it.

use super::row_cache::RowCacheConfig;
use super::row_threads::side_by_side;
use super::txn::{Row, RowAge, Rows};
use super::views::Access;
use super::{ChangeSet, Store, StoreError};
use machine::Machine;
use std::collections::HashMap;
use std::ops::Bound;
use std::sync::atomic::Ordering;
use types::size::MIB;

/// A generation may use this part of the engine's memory, in addition to it.
const MEMORY_DIVISOR: u64 = 16;
/// The rows of a usual transaction fit.
const MIN_GENERATION_BYTES: u64 = MIB;
/// Commands wait while a generation is freed.
const MAX_GENERATION_BYTES: u64 = 16 * MIB;
/// What the map and the allocator add to a row.
const ROW_OVERHEAD_BYTES: usize = 96;
/// Each commit looks at all remembered scans.
const MAX_SCANS: usize = 64;
/// With debug assertions, one in so many hits is compared with the engine.
const HITS_PER_CHECK: u64 = 16;

/// `None`: there is no such row.
///
/// The default hasher would take a twentieth of the time of a commit.
type Generation = HashMap<Vec<u8>, Option<Vec<u8>>, foldhash::fast::RandomState>;
type KeyBounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// The default keeps no row.
#[derive(Default)]
pub(super) struct ReadRows {
    /// How often the store had changed when these were its rows.
    changes: u64,
    newer: Generation,
    /// Dropped when `newer` is full. A row that is in both has the same value in both.
    older: Generation,
    newer_bytes: usize,
    generation_bytes: usize,
    /// All stored rows of some short ranges.
    scans: HashMap<KeyBounds, Vec<Row>>,
    hits: u64,
}

impl ReadRows {
    /// Takes over what was left in the store, unless the store has changed or failed since.
    pub(super) fn take_over(store: &Store) -> Self {
        let changes = store.changes.load(Ordering::SeqCst);
        let left = match store.access {
            Access::Present => store.last_read.lock().take(),
            Access::Tentative | Access::View(_) => None,
        };
        let left = left.filter(|left| left.changes == changes && store.check_writable().is_ok());
        left.unwrap_or_else(|| Self {
            changes,
            generation_bytes: generation_bytes(store.engine.config().unwrap_or_default()),
            ..Self::default()
        })
    }

    /// Leaves the rows in the store for the next owner, unless they are outdated.
    pub(super) fn leave(self, store: &Store) {
        let mut left = store.last_read.lock();
        if matches!(store.access, Access::Present)
            && self.changes == store.changes.load(Ordering::SeqCst)
        {
            *left = Some(self);
        }
    }

    /// The same after the engine has applied a batch whose rows were all [kept](Self::keep).
    pub(super) fn leave_after_batch(mut self, store: &Store) {
        store.changes.fetch_add(1, Ordering::SeqCst);
        self.changes += 1;
        self.leave(store);
    }

    /// Drops the cache. If a transaction or a batch has it now, it is dropped when that ends.
    pub(super) fn discard(store: &Store) {
        store.changes.fetch_add(1, Ordering::SeqCst);
        *store.last_read.lock() = None;
    }

    pub(super) fn get(&mut self, store: &Store, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if let Some(value) = self.newer.get(key).cloned() {
            self.check_hit(store, key, value.as_deref());
            return Ok(value);
        }
        let value = match self.older.remove(key) {
            Some(value) => {
                self.check_hit(store, key, value.as_deref());
                value
            }
            None => store.get(key)?,
        };
        self.keep(key.to_vec(), value.clone());
        Ok(value)
    }

    /// A row that cannot be read is left out. The command that needs it gets the error.
    pub(super) fn fetch(&mut self, store: &Store, mut keys: Vec<Vec<u8>>, age: RowAge) {
        keys.retain(|key| !self.newer.contains_key(key) && !self.older.contains_key(key));
        // Waking a thread takes as long as reading dozens of rows from the cache. More threads than cores only help to
        // wait for the disk.
        let per_thread = match age {
            RowAge::Recent => (keys.len() / Machine::this().cores).max(64),
            RowAge::Old => 16,
        };
        if keys.len() < 2 * per_thread {
            return;
        }
        // Neighbours share blocks.
        keys.sort_unstable();
        let read = |key: Vec<u8>| store.get(&key).ok().map(|value| (key, value));
        for (key, value) in side_by_side(keys, per_thread, read).into_iter().flatten() {
            self.keep(key, value);
        }
    }

    /// Commands mostly go on to change the rows that they scan.
    pub(super) fn keep_scanned(&mut self, key: &[u8], value: &[u8]) {
        if !self.newer.contains_key(key) {
            self.keep(key.to_vec(), Some(value.to_vec()));
        }
    }

    /// All stored rows of a short range.
    pub(super) fn scan_whole(
        &mut self,
        store: &Store,
        range: KeyBounds,
    ) -> Result<Vec<Row>, StoreError> {
        if let Some(rows) = self.scans.get(&range) {
            return Ok(rows.clone());
        }
        let rows = store.scan(range.0.clone(), range.1.clone());
        let rows = rows.collect::<Result<Vec<Row>, StoreError>>()?;
        if self.scans.len() >= MAX_SCANS {
            self.scans.clear();
        }
        self.scans.insert(range, rows.clone());
        Ok(rows)
    }

    /// Forgets the ranges in which rows are about to change.
    pub(super) fn forget_scans_of(&mut self, changes: &ChangeSet) {
        self.scans.retain(|(from, to), _| {
            let mut changed = changes.0.range::<Vec<u8>, _>((from.as_ref(), to.as_ref()));
            changed.next().is_none()
        });
    }

    /// The value of a row that is about to change, for the last time.
    pub(super) fn take(
        &mut self,
        store: &Store,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let older = self.older.remove(key);
        let Some((key, value)) = self.newer.remove_entry(key) else {
            return older.map_or_else(|| store.read_row(key), Ok);
        };
        self.newer_bytes -= row_bytes(&key, value.as_ref());
        Ok(value)
    }

    /// Keeps the stored value of a row, or the new value of a row that was [taken](Self::take).
    pub(super) fn keep(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let bytes = row_bytes(&key, value.as_ref());
        if bytes > self.generation_bytes {
            return;
        }
        if self.newer_bytes + bytes > self.generation_bytes {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
            self.newer_bytes = 0;
        }
        self.newer_bytes += bytes;
        self.newer.insert(key, value);
    }

    /// Lets every test that applies commands check the cache. The comparison does not count as a read.
    fn check_hit(&mut self, store: &Store, key: &[u8], kept: Option<&[u8]>) {
        self.hits += 1;
        if cfg!(debug_assertions)
            && self.hits.is_multiple_of(HITS_PER_CHECK)
            && matches!(store.access, Access::Present)
            && store.read_row(key).is_ok_and(|it| it.as_deref() != kept)
            && self.changes == store.changes.load(Ordering::SeqCst)
        {
            // Some tests plant an engine that loses changes. Its rows do not match the digest.
            let is_intact = store.digest().is_ok_and(|it| it == store.running_digest());
            assert!(!is_intact, "a cached row differs from the stored row");
        }
    }
}

fn generation_bytes(config: RowCacheConfig) -> usize {
    let bytes = config.cache.get() / MEMORY_DIVISOR;
    let bytes = bytes.clamp(MIN_GENERATION_BYTES, MAX_GENERATION_BYTES);
    usize::try_from(bytes).expect("a generation has a few megabytes")
}

fn row_bytes(key: &Vec<u8>, value: Option<&Vec<u8>>) -> usize {
    ROW_OVERHEAD_BYTES + key.capacity() + value.map_or(0, Vec::capacity)
}

#[cfg(test)]
mod tests;
