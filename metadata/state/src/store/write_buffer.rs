//! Gathers batches in memory, and gives them to an engine as one.
//!
//! For each batch, however small, sled starts a write to its file on another thread, and waits for the disk there. With
//! uploads of 4 KiB that takes a third of a server's processor time. Most batches also change the same few rows, of which
//! an LSM tree would keep every version until its next flush.
//!
//! A row that is written and deleted meanwhile never reaches the engine. That is usual for the stored answer to a request.
//!
//! Readers see gathered changes at once. A crash loses them, together with their mark, so the log is applied again from
//! an earlier entry. A batch that comes after a pause is passed on at once: a quiet server gathers nothing.

use super::engine::{Engine, WriteBatch};
use super::error::StoreError;
use super::row_cache::RowCacheConfig;
use super::txn::{RowIter, is_empty_range, with_changes};
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Batches are passed on when they have this many bytes. Readers wait meanwhile, for some milliseconds.
const MAX_BYTES: usize = 256 << 10;
/// Or when a batch comes, and nothing was passed on for this long.
pub(super) const MAX_DELAY: Duration = Duration::from_millis(100);

/// The new value of each row, or `None` if it is deleted.
type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// An engine, and the changes that it does not have yet.
pub(super) struct WriteBuffer<E: Engine> {
    engine: E,
    /// A scan keeps those of its beginning. So it misses no row that moves to the engine meanwhile.
    changes: RwLock<Arc<Changes>>,
    /// Held by whoever writes.
    backlog: Mutex<Backlog>,
    delay: Duration,
}

#[derive(Default)]
struct Backlog {
    /// Of all gathered batches, also of changes that later ones have replaced.
    bytes: usize,
    passed_on: Option<Instant>,
    /// Passing on has failed. A generation that is being written may have rows that lookups in the engine do not find.
    is_partly_passed_on: bool,
}

impl<E: Engine> WriteBuffer<E> {
    pub(super) fn new(engine: E, delay: Duration) -> Self {
        Self {
            engine,
            changes: RwLock::default(),
            backlog: Mutex::default(),
            delay,
        }
    }

    fn gather(&self, batch: WriteBatch, backlog: &Backlog) {
        // Readers do not wait for these reads. After an error of the engine, the deletion stays.
        let is_only_here = |key: &[u8]| {
            !backlog.is_partly_passed_on
                && self.read_changes(|changes| changes.contains_key(key))
                && matches!(self.engine.get(key), Ok(None))
        };
        let (forgotten, kept): (Vec<_>, Vec<_>) = batch
            .into_iter()
            .partition(|(key, value)| value.is_none() && is_only_here(key));
        let mut changes = self.changes.write();
        let changes = Arc::make_mut(&mut changes);
        for (key, _) in forgotten {
            changes.remove(&key);
        }
        changes.extend(kept);
    }

    /// Gives the engine all gathered changes as one batch. Readers find them here until the engine has all of them, so
    /// no lookup sees a part of a batch.
    fn pass_on(&self, backlog: &mut Backlog) -> Result<(), StoreError> {
        let all = self.read_changes(Arc::clone);
        if !all.is_empty() {
            let all = all.iter().map(|(key, value)| (key.clone(), value.clone()));
            let applied = self.engine.apply(all.collect());
            backlog.is_partly_passed_on = applied.is_err();
            applied?;
        }
        *self.changes.write() = Arc::default();
        backlog.bytes = 0;
        backlog.passed_on = Some(Instant::now());
        Ok(())
    }

    fn read_changes<T>(&self, read: impl FnOnce(&Arc<Changes>) -> T) -> T {
        read(&self.changes.read())
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }
}

impl<E: Engine> Engine for WriteBuffer<E> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.read_changes(|changes| changes.get(key).cloned()) {
            Some(changed) => Ok(changed),
            None => self.engine.get(key),
        }
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let changes = self.read_changes(Arc::clone);
        if changes.is_empty() || is_empty_range(&from, &to) {
            return self.engine.scan(from, to);
        }
        let stored = self.engine.scan(from.clone(), to.clone());
        let mut range = (from, to);
        let changed = std::iter::from_fn(move || {
            if is_empty_range(&range.0, &range.1) {
                return None;
            }
            let (key, value) = changes
                .range::<Vec<u8>, _>((range.0.as_ref(), range.1.as_ref()))
                .next()?;
            range.0 = Bound::Excluded(key.clone());
            Some((key.clone(), value.clone()))
        });
        with_changes(stored, changed)
    }

    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut backlog = self.backlog();
        backlog.bytes += batch.bytes();
        self.gather(batch, &backlog);
        let is_recent = |at: Instant| at.elapsed() < self.delay;
        if backlog.bytes >= MAX_BYTES || !backlog.passed_on.is_some_and(is_recent) {
            return self.pass_on(&mut backlog);
        }
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        // Earlier batches come first: one of them removes the mark, so that a crash from here on is noticed.
        let mut backlog = self.backlog();
        self.pass_on(&mut backlog)?;
        self.engine.clear()
    }

    fn flush(&self) -> Result<(), StoreError> {
        self.pass_on(&mut self.backlog())?;
        self.engine.flush()
    }

    fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        // A gathered deletion would carry its key into the new files.
        self.pass_on(&mut self.backlog())?;
        self.engine.rewrite_next_slice()
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        self.engine.size_on_disk()
    }

    fn config(&self) -> Option<RowCacheConfig> {
        self.engine.config()
    }
}

impl<E: Engine> Drop for WriteBuffer<E> {
    fn drop(&mut self) {
        // If this fails, the next start applies the entries again.
        drop(self.pass_on(&mut self.backlog()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::memory_engine::Map;
    use crate::store::txn::Row;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    const NEVER: Duration = Duration::MAX;

    fn rows(engine: &dyn Engine, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> Vec<Row> {
        engine.scan(from, to).map(Result::unwrap).collect()
    }

    fn all_rows(engine: &dyn Engine) -> Vec<Row> {
        rows(engine, Bound::Unbounded, Bound::Unbounded)
    }

    fn put(key: u8, length: usize) -> WriteBatch {
        WriteBatch::from_iter([(vec![key], Some(vec![key; length]))])
    }

    fn batch() -> impl Strategy<Value = Changes> {
        let value = (any::<u8>(), 0..MAX_BYTES / 8).prop_map(|(byte, length)| vec![byte; length]);
        let key = (0..12_u8).prop_map(|key| vec![key]);
        prop::collection::btree_map(key, prop::option::of(value), 0..4)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Readers see every batch at once, and the engine always has the rows after some whole batch.
        /// Method: random batches, also applied to an engine without a buffer.
        #[test]
        fn readers_see_all_batches_and_a_crash_leaves_whole_ones(
            steps in prop::collection::vec((batch(), 0..12_u8, 0..6_u8), 1..40),
        ) {
            let (buffer, plain) = (WriteBuffer::new(Map::default(), NEVER), Map::default());
            let mut history = Vec::new();
            for (batch, key, span) in steps {
                buffer.apply(batch.clone().into_iter().collect()).unwrap();
                plain.apply(batch.into_iter().collect()).unwrap();
                history.push(all_rows(&plain));
                prop_assert!(buffer.get(&[key]).unwrap() == plain.get(&[key]).unwrap());
                let range = |engine| rows(engine, Bound::Included(vec![key]), Bound::Included(vec![key + span]));
                prop_assert!(range(&buffer as &dyn Engine) == range(&plain));
                prop_assert!(all_rows(&buffer) == all_rows(&plain));
                prop_assert!(history.contains(&all_rows(&buffer.engine)));
            }
            buffer.flush().unwrap();
            prop_assert!(all_rows(&buffer.engine) == all_rows(&plain));
        }
    }

    /// The first batch is passed on, later ones when they are large enough or late.
    #[test]
    fn little_is_gathered_and_not_for_long() {
        let buffer = WriteBuffer::new(Map::default(), NEVER);
        for (key, length, stored) in [(0, 1, 1), (1, 1, 1), (2, MAX_BYTES, 3), (3, 1, 3)] {
            buffer.apply(put(key, length)).unwrap();
            assert_eq!(all_rows(&buffer.engine).len(), stored, "{key}");
        }
        let quiet = WriteBuffer::new(Map::default(), Duration::ZERO);
        (0..3).for_each(|key| quiet.apply(put(key, 1)).unwrap());
        assert_eq!(all_rows(&quiet.engine).len(), 3);
    }

    /// A deletion is forgotten together with its row only if the engine is known to have no value of the row.
    #[test]
    fn a_short_lived_row_never_reaches_the_engine() {
        let buffer = WriteBuffer::new(Map::default(), NEVER);
        let delete = |key| WriteBatch::from_iter([(vec![key], None)]);
        for batch in [put(1, 1), put(1, 2), put(2, 1), delete(1), delete(2)] {
            buffer.apply(batch).unwrap();
        }
        assert_eq!(**buffer.changes.read(), Changes::from([(vec![1], None)]));
        buffer.apply(put(3, 1)).unwrap();
        buffer.backlog().is_partly_passed_on = true;
        buffer.apply(delete(3)).unwrap();
        assert_eq!(buffer.changes.read().get(&vec![3]), Some(&None));
    }

    /// A scan finds each row once, also if the row moves to the engine meanwhile.
    #[test]
    fn a_scan_outlives_the_gathered_changes() {
        let buffer = WriteBuffer::new(Map::default(), NEVER);
        for key in [9, 1, 2, 3] {
            buffer.apply(put(key, 1)).unwrap();
        }
        let mut keys = buffer
            .scan(Bound::Unbounded, Bound::Unbounded)
            .map(|row| row.unwrap().0[0]);
        assert_eq!(keys.next(), Some(1));
        buffer.flush().unwrap();
        assert_eq!(keys.collect::<Vec<_>>(), [2, 3, 9]);
    }
}
