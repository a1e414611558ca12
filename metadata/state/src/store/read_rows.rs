//! The stored rows that a transaction has read, so that neither it nor its commit reads them again.
//!
//! In a large tree even an absent row costs a question to a dozen filters, and a present one may cost a read from disk.
//! One task applies all commands, so it would wait for these reads one after the other. Rows that are known in advance
//! are read by several threads instead.

use super::row_threads::side_by_side;
use super::txn::{RowAge, Rows};
use super::{Store, StoreError};
use parking_lot::MutexGuard;
use std::collections::HashMap;
use std::sync::atomic::Ordering;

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
    pub(super) fn fetch(&mut self, store: &Store, mut keys: Vec<Vec<u8>>, age: RowAge) {
        // Waking a thread takes as long as reading dozens of rows from the cache.
        let per_thread = match age {
            RowAge::Recent => 64,
            RowAge::Old => 16,
        };
        keys.retain(|key| !self.rows.contains_key(key));
        if keys.len() < 2 * per_thread {
            return;
        }
        // Neighbours share blocks.
        keys.sort_unstable();
        let read = |key: Vec<u8>| store.get(&key).ok().map(|value| (key, value));
        let rows = side_by_side(keys, per_thread, read);
        self.rows.extend(rows.into_iter().flatten());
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

    /// The value of a row that is about to change, for the last time.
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
    store.last_read.lock()
}
