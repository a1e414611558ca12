//! The stored rows that a transaction has read, so that neither it nor its commit reads them again.
//!
//! In a large tree even an absent row costs a question to a dozen filters, and a present one may cost a read from disk.
//! One task applies all commands, so it would wait for these reads one after the other. Rows that are known in advance
//! are read by several threads instead.

use super::txn::Rows;
use super::{Store, StoreError};
use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{LazyLock, MutexGuard, PoisonError};

/// For fewer rows, waking a thread takes longer than reading them from the cache.
const KEYS_PER_THREAD: usize = 64;
/// Most of them wait for the disk.
const THREADS: usize = 8;

static FETCHERS: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let threads = ThreadPoolBuilder::new().num_threads(THREADS);
    threads
        .thread_name(|_| "rows-fetch".to_owned())
        .build()
        .ok()
});

#[derive(Default)]
pub(super) struct ReadRows {
    /// How often the store had changed when the first row was read. The rows hold until it changes again.
    changes: u64,
    /// `None`: there is no such row.
    rows: HashMap<Vec<u8>, Option<Vec<u8>>>,
}

impl ReadRows {
    pub(super) fn of(store: &Store) -> Self {
        Self {
            changes: store.changes.load(Ordering::SeqCst),
            rows: HashMap::new(),
        }
    }

    pub(super) fn get(&mut self, store: &Store, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if let Some(value) = self.rows.get(key) {
            return Ok(value.clone());
        }
        let value = store.get(key)?;
        self.rows.insert(key.to_vec(), value.clone());
        Ok(value)
    }

    /// A row that cannot be read is left out. The command that needs it gets the error.
    pub(super) fn fetch(&mut self, store: &Store, mut keys: Vec<Vec<u8>>) {
        if keys.len() < 2 * KEYS_PER_THREAD {
            return;
        }
        let Some(threads) = &*FETCHERS else { return };
        // Neighbours share blocks.
        keys.sort_unstable();
        let keys = keys.into_par_iter().with_min_len(KEYS_PER_THREAD);
        let rows = keys.filter_map(|key| store.get(&key).ok().map(|value| (key, value)));
        self.rows
            .extend(threads.install(|| rows.collect::<Vec<_>>()));
    }

    pub(super) fn leave_for_commit(self, store: &Store) {
        *left_in(store) = self;
    }

    /// What the last transaction has read, unless the store has changed since. The caller is the only writer.
    pub(super) fn left_for_commit(store: &Store) -> Self {
        let left = std::mem::take(&mut *left_in(store));
        match left.changes == store.changes.load(Ordering::SeqCst) {
            true => left,
            false => Self::default(),
        }
    }

    /// The value of a row that is about to change.
    pub(super) fn take(
        &mut self,
        store: &Store,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, StoreError> {
        self.rows
            .remove(key)
            .map_or_else(|| store.read_row(key), Ok)
    }
}

fn left_in(store: &Store) -> MutexGuard<'_, ReadRows> {
    let left = store.last_read.lock();
    left.unwrap_or_else(PoisonError::into_inner)
}
