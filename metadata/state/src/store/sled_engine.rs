//! The sled engine: starts sled, and survives its panics.
//!
//! sled's file is a log, in which deleted keys stay readable until their space is used again. To be rid of them, all
//! rows are copied into a second sled while the first one serves.

use super::SLICE_BYTES;
use super::engine::{Engine, StartEngine, WriteBatch};
use super::error::StoreError;
use super::generation_folder::GenerationFolder;
use super::write_buffer::{MAX_DELAY, WriteBuffer};
use crate::store::txn::RowIter;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};
use types::ByteCount;
use types::size::MIB;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Settings for sled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowCacheConfig {
    /// Size of its page cache. Its table of all pages comes on top.
    pub cache: ByteCount,
}

impl Default for RowCacheConfig {
    fn default() -> Self {
        Self {
            cache: ByteCount::new(128 * MIB),
        }
    }
}

/// A running sled.
struct SledEngine {
    config: RowCacheConfig,
    folder: GenerationFolder,
    current: RwLock<Arc<Generation>>,
    /// Held by whoever writes.
    rewrite: Mutex<Option<Rewrite>>,
}

/// One set of sled's files.
struct Generation {
    number: u64,
    /// Kept with its tree, because dropping it ends sled's threads.
    db: sled::Db,
    tree: sled::Tree,
}

/// How far the rows are written again.
enum Rewrite {
    /// The next generation has the rows up to a key, and gets every change.
    Copying {
        next: Generation,
        after: Bound<Vec<u8>>,
    },
    /// The next generation is the current one. Scans may still read this one.
    Removing(Arc<Generation>),
}

impl StartEngine for RowCacheConfig {
    /// sled's threads hold its lock a little longer than their owner. So a locked folder is no sign of damage.
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        let folder = GenerationFolder(rows.to_owned());
        let since = Instant::now();
        let current = loop {
            match self.open(&folder, folder.current()) {
                Err(error) if is_locked(&error) => {
                    if since.elapsed() >= let_go {
                        return Err(StoreError::InUse {
                            path: rows.to_owned(),
                        });
                    }
                    std::thread::sleep(LOCK_RETRY_INTERVAL);
                }
                started => break started?,
            }
        };
        folder.keep_only(current.number)?;
        let engine = SledEngine {
            config: *self,
            folder,
            current: RwLock::new(Arc::new(current)),
            rewrite: Mutex::default(),
        };
        Ok(Box::new(WriteBuffer::new(engine, MAX_DELAY)))
    }
}

impl RowCacheConfig {
    fn open(self, folder: &GenerationFolder, number: u64) -> Result<Generation, StoreError> {
        guarded(|| {
            let db = sled::Config::new()
                .path(folder.path_of(number))
                .cache_capacity(self.cache.get())
                .open()?;
            let tree = db.open_tree(b"rows")?;
            Ok(Generation { number, db, tree })
        })
    }
}

impl Engine for SledEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let current = self.current();
        Ok(guarded(|| current.tree.get(key))?.map(|value| value.to_vec()))
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let current = Arc::clone(&self.current());
        let mut stored = current.tree.range((from, to));
        Box::new(std::iter::from_fn(move || {
            // Its files stay for as long as this scan.
            let _in_use = &current;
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
        let mut rewrite = self.rewrite();
        if let Some(Rewrite::Copying { next, .. }) = &*rewrite
            && let Err(error) = guarded(|| next.tree.apply_batch(batch.clone()))
        {
            tracing::warn!(%error, "writing the rows into new files failed, and begins again");
            *rewrite = None;
        }
        let current = self.current();
        guarded(|| current.tree.apply_batch(batch))
    }

    fn clear(&self) -> Result<(), StoreError> {
        let mut rewrite = self.rewrite();
        *rewrite = None;
        let current = self.current();
        guarded(|| current.tree.clear())
    }

    fn flush(&self) -> Result<(), StoreError> {
        let current = self.current();
        guarded(|| current.tree.flush()).map(drop)
    }

    fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        let mut rewrite = self.rewrite();
        *rewrite = Some(match rewrite.take() {
            None => self.begin_rewrite()?,
            Some(Rewrite::Copying { next, after }) => self.copy_slice(next, after)?,
            Some(Rewrite::Removing(old)) if Arc::strong_count(&old) > 1 => Rewrite::Removing(old),
            Some(Rewrite::Removing(old)) => {
                // Large files take long to remove, and writers need not wait for that.
                drop(rewrite);
                drop(old);
                let current = self.current().number;
                return self.folder.keep_only(current).map(|()| true);
            }
        });
        Ok(false)
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        let current = self.current();
        guarded(|| current.db.size_on_disk())
    }
}

impl SledEngine {
    fn begin_rewrite(&self) -> Result<Rewrite, StoreError> {
        let current = self.current().number;
        // An earlier attempt may have left its files.
        self.folder.keep_only(current)?;
        Ok(Rewrite::Copying {
            next: self.config.open(&self.folder, current + 1)?,
            after: Bound::Unbounded,
        })
    }

    /// Copies the next rows. After the last one, `next` becomes the current generation.
    fn copy_slice(&self, next: Generation, after: Bound<Vec<u8>>) -> Result<Rewrite, StoreError> {
        let (mut batch, mut bytes, mut last) = (sled::Batch::default(), 0, None);
        for row in self.scan(after, Bound::Unbounded) {
            let (key, value) = row?;
            bytes += key.len() + value.len();
            batch.insert(&key[..], value);
            if bytes >= SLICE_BYTES {
                last = Some(key);
                break;
            }
        }
        guarded(|| next.tree.apply_batch(batch))?;
        if let Some(last) = last {
            let after = Bound::Excluded(last);
            return Ok(Rewrite::Copying { next, after });
        }
        guarded(|| next.tree.flush())?;
        self.folder.set_current(next.number)?;
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        Ok(Rewrite::Removing(std::mem::replace(
            &mut *current,
            Arc::new(next),
        )))
    }

    fn current(&self) -> RwLockReadGuard<'_, Arc<Generation>> {
        self.current.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn rewrite(&self) -> MutexGuard<'_, Option<Rewrite>> {
        self.rewrite.lock().unwrap_or_else(PoisonError::into_inner)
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
