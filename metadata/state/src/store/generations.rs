//! Writes all rows into a new set of files while the old one serves: to be rid of deleted keys, or to change the engine.
//!
//! ```text
//! serving --begin--> copying --last slice--> switched --no scan reads the old files--> old files removed
//! ```
//!
//! Both engines keep deleted keys in their files for an unknown time. A new generation only gets the rows that exist.
//! It becomes the current one by a single rename, once it has all rows. A start removes every other generation.

use super::SLICE_BYTES;
use super::engine::{Engine, WriteBatch};
use super::error::StoreError;
use super::generation_folder::{GenerationFolder, GenerationId, sync_all};
use super::lsm::LsmTree;
use super::row_cache::RowCacheConfig;
use super::sled_engine::SledTree;
use crate::store::txn::{Row, RowIter};
use messages::row_cache::RowEngine;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

/// One set of an engine's files. The methods are those of [`Engine`].
pub(super) trait Tree: Send + Sync {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;
    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'static>;
    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError>;
    fn clear(&self) -> Result<(), StoreError>;
    fn flush(&self) -> Result<(), StoreError>;
    fn size_on_disk(&self) -> Result<u64, StoreError>;
}

/// The running engine of a server.
pub(super) struct Generations {
    /// Its engine is that of the next generation.
    config: RowCacheConfig,
    current: RwLock<Arc<Generation>>,
    /// Held by whoever writes.
    rewrite: Mutex<Option<Rewrite>>,
    /// Last, so that it stays locked until the generations are closed.
    folder: GenerationFolder,
}

struct Generation {
    id: GenerationId,
    tree: Box<dyn Tree>,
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

impl Generations {
    /// Opens the rows with the engine that has them. An empty folder gets the engine of `config`.
    pub(super) fn open(config: RowCacheConfig, rows: &Path) -> Result<Self, StoreError> {
        let folder = GenerationFolder::lock(rows)?;
        let engine = config.engine;
        let is_new = folder.is_empty() && engine != RowEngine::Sled;
        let id = match is_new {
            true => GenerationId { number: 1, engine },
            false => folder.current()?,
        };
        let current = Generation::open(&folder, id, config)?;
        if is_new {
            folder.set_current(id)?;
        }
        folder.keep_only(current.id)?;
        Ok(Self {
            config,
            current: RwLock::new(Arc::new(current)),
            rewrite: Mutex::default(),
            folder,
        })
    }

    fn begin_rewrite(&self) -> Result<Rewrite, StoreError> {
        let current = self.current().id;
        // An earlier attempt may have left its files.
        self.folder.keep_only(current)?;
        let next = GenerationId {
            number: current.number + 1,
            engine: self.config.engine,
        };
        Ok(Rewrite::Copying {
            next: Generation::open(&self.folder, next, self.config)?,
            after: Bound::Unbounded,
        })
    }

    /// Copies the next rows. After the last one, `next` becomes the current generation.
    fn copy_slice(&self, next: Generation, after: Bound<Vec<u8>>) -> Result<Rewrite, StoreError> {
        let (mut batch, mut bytes, mut last) = (WriteBatch::default(), 0, None);
        for row in self.scan(after, Bound::Unbounded) {
            let (key, value) = row?;
            bytes += key.len() + value.len();
            last = (bytes >= SLICE_BYTES).then(|| key.clone());
            batch.insert(key, value);
            if last.is_some() {
                break;
            }
        }
        next.tree.apply(batch)?;
        if let Some(last) = last {
            let after = Bound::Excluded(last);
            return Ok(Rewrite::Copying { next, after });
        }
        next.tree.flush()?;
        // Writers would wait too long for this. None runs while the engine changes.
        if next.id.engine != self.current().id.engine {
            sync_all(&self.folder.path_of(next.id))?;
        }
        self.folder.set_current(next.id)?;
        let mut current = self.current.write();
        let old = std::mem::replace(&mut *current, Arc::new(next));
        Ok(Rewrite::Removing(old))
    }

    /// Frees the space of a generation that has failed, which it may have failed for.
    fn discard_next(&self) {
        let current = self.current().id;
        // The switch itself may have failed half-way. Then the next start decides.
        if self.folder.current().is_ok_and(|stored| stored == current)
            && let Err(error) = self.folder.keep_only(current)
        {
            tracing::warn!(%error, "the unfinished copy of the rows stays until the next attempt");
        }
    }

    fn current(&self) -> RwLockReadGuard<'_, Arc<Generation>> {
        self.current.read()
    }

    fn rewrite(&self) -> MutexGuard<'_, Option<Rewrite>> {
        self.rewrite.lock()
    }
}

impl Engine for Generations {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.current().tree.get(key)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let generation = Arc::clone(&self.current());
        Box::new(GenerationScan {
            rows: generation.tree.scan(from, to),
            _in_use: generation,
        })
    }

    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut rewrite = self.rewrite();
        if let Some(Rewrite::Copying { next, .. }) = &*rewrite
            && let Err(error) = next.tree.apply(batch.clone())
        {
            tracing::warn!(%error, "writing the rows into new files failed, and begins again");
            *rewrite = None;
            self.discard_next();
        }
        self.current().tree.apply(batch)
    }

    fn clear(&self) -> Result<(), StoreError> {
        let mut rewrite = self.rewrite();
        *rewrite = None;
        self.current().tree.clear()
    }

    fn flush(&self) -> Result<(), StoreError> {
        let current = Arc::clone(&self.current());
        current.tree.flush()
    }

    fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        let mut rewrite = self.rewrite();
        let step = match rewrite.take() {
            None => self.begin_rewrite(),
            Some(Rewrite::Copying { next, after }) => self.copy_slice(next, after),
            Some(Rewrite::Removing(old)) if Arc::strong_count(&old) > 1 => {
                Ok(Rewrite::Removing(old))
            }
            Some(Rewrite::Removing(old)) => {
                // Large files take long to remove, and writers need not wait for that.
                drop(rewrite);
                drop(old);
                let current = self.current().id;
                return self.folder.keep_only(current).map(|()| true);
            }
        };
        *rewrite = Some(step.inspect_err(|_| self.discard_next())?);
        Ok(false)
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        self.current().tree.size_on_disk()
    }

    fn config(&self) -> Option<RowCacheConfig> {
        Some(RowCacheConfig {
            engine: self.current().id.engine,
            ..self.config
        })
    }
}

impl Generation {
    fn open(
        folder: &GenerationFolder,
        id: GenerationId,
        config: RowCacheConfig,
    ) -> Result<Self, StoreError> {
        let path = folder.path_of(id);
        let tree: Box<dyn Tree> = match id.engine {
            RowEngine::Sled => Box::new(SledTree::open(&path, config.cache)?),
            RowEngine::Lsm => Box::new(LsmTree::open(&path, config.cache)?),
        };
        Ok(Self { id, tree })
    }
}

struct GenerationScan {
    rows: RowIter<'static>,
    /// Its files stay for as long as this scan.
    _in_use: Arc<Generation>,
}

impl Iterator for GenerationScan {
    type Item = Result<Row, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.rows.next()
    }
}
