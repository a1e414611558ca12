//! The interface to the engine that stores the rows: an ordered map that applies a batch as a whole or not at all.
//!
//! A server uses sled or an LSM tree (`row_cache.rs`). Tests and benchmarks bring other engines, which run under the
//! same frames, checksums and digest. An engine never has to be durable, since the rows are a cache.

use super::error::StoreError;
use super::row_cache::RowCacheConfig;
use crate::store::txn::RowIter;
use messages::row_cache::RowEngine;
use std::ops::Bound;
use std::path::Path;
use std::time::Duration;

/// The running engine of a store.
pub trait Engine: Send + Sync {
    /// The value under a key.
    ///
    /// # Errors
    /// When the engine fails.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// The stored rows between two keys, in order of key.
    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_>;

    /// Applies all of these changes in one step.
    ///
    /// # Errors
    /// When the engine fails. Then no change was made, or the engine is not used again.
    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError>;

    /// Removes everything.
    ///
    /// # Errors
    /// When the engine fails.
    fn clear(&self) -> Result<(), StoreError>;

    /// Hands everything to the file system. The LSM tree also syncs it.
    ///
    /// # Errors
    /// When the engine fails.
    fn flush(&self) -> Result<(), StoreError>;

    /// Goes on writing all rows into new files, and then removes the old files, which may still have deleted rows. Returns
    /// whether that is done; the next call then begins again. Rows are read and written meanwhile.
    ///
    /// # Errors
    /// When the new files cannot be written. The rows stay usable.
    fn rewrite_next_slice(&self) -> Result<bool, StoreError>;

    /// The size of its files, in bytes.
    ///
    /// # Errors
    /// When the engine fails.
    fn size_on_disk(&self) -> Result<u64, StoreError>;

    /// Which of a server's engines has the rows now, and with how much memory. `None` for any other engine, which the
    /// store never trusts after a crash.
    fn config(&self) -> Option<RowCacheConfig>;
}

pub trait StartEngine {
    /// Starts the engine in a folder of its own. A previous user has `let_go` to release the folder.
    ///
    /// # Errors
    /// When the existing files cannot be used, or are still in use.
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError>;

    /// The engine that the rows are moved to, if they are found in another one. `None`: they stay where they are.
    fn wanted(&self) -> Option<RowEngine>;
}

/// Changes that are applied in one step.
#[derive(Clone, Default)]
pub struct WriteBatch(Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl WriteBatch {
    pub(super) fn with_capacity(changes: usize) -> Self {
        Self(Vec::with_capacity(changes))
    }

    pub(super) fn insert(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.0.push((key, Some(value)));
    }

    pub(super) fn remove(&mut self, key: Vec<u8>) {
        self.0.push((key, None));
    }

    /// The keys that get a value.
    pub(super) fn inserted_keys(&self) -> impl Iterator<Item = &[u8]> {
        let inserted = self.0.iter().filter(|(_, value)| value.is_some());
        inserted.map(|(key, _)| key.as_slice())
    }

    /// The length of all keys and values.
    pub(super) fn bytes(&self) -> usize {
        let changes = self.0.iter();
        changes
            .map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len))
            .sum()
    }
}

impl FromIterator<(Vec<u8>, Option<Vec<u8>>)> for WriteBatch {
    /// Each key at most once, in any order. An engine must not depend on the order.
    fn from_iter<T: IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>>(changes: T) -> Self {
        Self(changes.into_iter().collect())
    }
}

impl IntoIterator for WriteBatch {
    type Item = (Vec<u8>, Option<Vec<u8>>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    /// Each key once, with its new value, or `None` if it is deleted.
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
