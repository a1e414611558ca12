//! Rows in sled, the default engine.
//!
//! Never read sled backwards. To step left, sled 0.34 seeks a key that ends in four bytes `FF`, and it can loop and panic
//! on keys with more of them. So sled has no high-water marks.

use super::engine::WriteBatch;
use super::error::{StoreError, without_panic};
use super::generations::Tree;
use crate::store::txn::RowIter;
use std::ops::Bound;
use std::path::Path;
use types::ByteCount;

/// One set of sled's files.
pub(super) struct SledTree {
    /// Kept with its tree, because dropping it ends sled's threads.
    db: sled::Db,
    tree: sled::Tree,
}

impl SledTree {
    pub(super) fn open(path: &Path, cache: ByteCount) -> Result<Self, StoreError> {
        let opened = guarded(|| {
            let config = sled::Config::new().path(path).cache_capacity(cache.get());
            let db = config.open()?;
            let tree = db.open_tree(b"rows")?;
            Ok(Self { db, tree })
        });
        opened.map_err(|error| match is_locked(&error) {
            true => StoreError::InUse {
                path: path.to_owned(),
            },
            false => error,
        })
    }
}

impl Tree for SledTree {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(guarded(|| self.tree.get(key))?.map(|value| value.to_vec()))
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'static> {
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

fn guarded<T>(use_sled: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
    without_panic(|| use_sled().map_err(|error| StoreError::Engine(Box::new(error))))
}
