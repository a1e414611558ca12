//! The sled engine: starts sled, and survives its panics.

use super::engine::{Engine, StartEngine, WriteBatch};
use super::error::StoreError;
use super::write_buffer::{MAX_DELAY, WriteBuffer};
use crate::store::txn::RowIter;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};
use types::ByteCount;
use types::size::MIB;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Settings for sled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SledConfig {
    /// Size of its page cache. Its table of all pages comes on top.
    pub cache: ByteCount,
}

impl Default for SledConfig {
    fn default() -> Self {
        Self {
            cache: ByteCount::new(128 * MIB),
        }
    }
}

/// A running sled.
struct SledEngine {
    /// Kept with its tree, because dropping it ends sled's threads.
    db: sled::Db,
    tree: sled::Tree,
}

impl StartEngine for SledConfig {
    /// sled's threads hold its lock a little longer than their owner. So a locked folder is no sign of damage.
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        let since = Instant::now();
        loop {
            let started = guarded(|| {
                let db = sled::Config::new()
                    .path(rows)
                    .cache_capacity(self.cache.get())
                    .open()?;
                let tree = db.open_tree(b"rows")?;
                Ok(SledEngine { db, tree })
            });
            match started {
                Err(error) if is_locked(&error) => {
                    if since.elapsed() >= let_go {
                        return Err(StoreError::InUse {
                            path: rows.to_owned(),
                        });
                    }
                    std::thread::sleep(LOCK_RETRY_INTERVAL);
                }
                started => return Ok(Box::new(WriteBuffer::new(started?, MAX_DELAY))),
            }
        }
    }
}

impl Engine for SledEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(guarded(|| self.tree.get(key))?.map(|value| value.to_vec()))
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let mut stored = self.tree.range((from, to));
        Box::new(std::iter::from_fn(move || {
            let next = guarded(|| stored.next().transpose()).transpose()?;
            Some(next.map(|(key, value)| (key.to_vec(), value.to_vec())))
        }))
    }

    fn apply(&self, changes: WriteBatch) -> Result<(), StoreError> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        guarded(|| self.tree.apply_batch(batch))
    }

    fn clear(&self) -> Result<(), StoreError> {
        guarded(|| self.tree.clear())
    }

    fn flush(&self) -> Result<(), StoreError> {
        guarded(|| self.tree.flush()).map(drop)
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        guarded(|| self.db.size_on_disk())
    }
}

/// Whether another user holds sled's lock. sled has no error kind for it.
fn is_locked(error: &StoreError) -> bool {
    let StoreError::Engine(error) = error else {
        return false;
    };
    match error.downcast_ref() {
        Some(sled::Error::Io(error)) => error.to_string().contains("could not acquire lock"),
        _ => false,
    }
}

/// Turns a panic of sled into an error. sled panics on some kinds of damage.
fn guarded<T>(use_engine: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
    match catch_unwind(AssertUnwindSafe(use_engine)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(StoreError::Engine(Box::new(error))),
        Err(_) => Err(StoreError::Panicked),
    }
}
