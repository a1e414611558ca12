//! An engine in memory, for tests of what is done to the rows, and for comparisons.

use super::engine::{Engine, StartEngine, WriteBatch};
use super::error::StoreError;
use super::row_cache::RowCacheConfig;
use crate::store::txn::RowIter;
use messages::row_cache::RowEngine;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::time::Duration;

/// Starts the engine. The folder stays empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct InMemory;

impl StartEngine for InMemory {
    fn start(&self, _rows: &Path, _let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        Ok(Box::new(Map::default()))
    }

    fn wanted(&self) -> Option<RowEngine> {
        None
    }
}

/// Rows in memory.
#[derive(Default)]
pub(super) struct Map(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl Map {
    fn rows(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, Vec<u8>>> {
        self.0.lock()
    }
}

impl Engine for Map {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.rows().get(key).cloned())
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let (mut from, to) = (from, to);
        Box::new(std::iter::from_fn(move || {
            let rows = self.rows();
            let next = rows.range((from.clone(), to.clone())).next()?;
            let row = (next.0.clone(), next.1.clone());
            from = Bound::Excluded(row.0.clone());
            Some(Ok(row))
        }))
    }

    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut rows = self.rows();
        for (key, value) in batch {
            match value {
                Some(value) => drop(rows.insert(key, value)),
                None => drop(rows.remove(&key)),
            }
        }
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.rows().clear();
        Ok(())
    }

    fn flush(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        // It has no files.
        Ok(true)
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        Ok(0)
    }

    fn config(&self) -> Option<RowCacheConfig> {
        None
    }
}
