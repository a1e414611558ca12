//! The row store of a metadata server: either engine, or sled with a planted bug that sometimes loses a row. The rows are
//! a cache that is rebuilt from the log, but a running server relies on them.

use crate::plant::Plant;
use messages::row_cache::RowEngine;
use metadata::StoreError;
use metadata::store::{Engine, RowCacheConfig, StartEngine, WriteBatch};
use metadata::txn::RowIter;
use parking_lot::Mutex;
use std::ops::Bound;
use std::path::Path;
use std::time::Duration;
use types::ByteCount;

/// The way in which rows are lost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaky {
    Never,
    /// At regular intervals, the removal of a row is skipped.
    Removals,
    /// A row is missing after the store was emptied and loaded again.
    Loads,
}

impl Flaky {
    /// The bug that a plant asks for.
    pub(crate) fn of(plant: Option<Plant>) -> Self {
        match plant {
            Some(Plant::LossyRows) => Self::Removals,
            Some(Plant::LossyLoads) => Self::Loads,
            _ => Self::Never,
        }
    }

    /// The engines take turns: servers of one cluster differ, and each changes its engine at every second start. So
    /// the invariants compare the digests of both with those of rows in memory.
    pub(crate) fn engine(self, server: u64, starts: u64) -> Box<dyn StartEngine> {
        match self {
            Self::Never if (server + starts / 2) % 2 == 1 => Box::new(RowCacheConfig {
                engine: RowEngine::Lsm,
                // Small enough for flushes and merges.
                cache: ByteCount::new(1 << 20),
            }),
            Self::Never => Box::new(RowCacheConfig::default()),
            flaky => Box::new(flaky),
        }
    }
}

impl StartEngine for Flaky {
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        let sled = RowCacheConfig::default().start(rows, let_go)?;
        Ok(Box::new(Losing {
            sled,
            flaky: *self,
            due: Mutex::default(),
        }))
    }

    fn wanted(&self) -> Option<RowEngine> {
        None
    }
}

/// A row store that loses rows.
struct Losing {
    sled: Box<dyn Engine>,
    flaky: Flaky,
    /// Whether the next batch loses a row.
    due: Mutex<bool>,
}

impl Engine for Losing {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.sled.get(key)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        self.sled.scan(from, to)
    }

    fn apply(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut changes: Vec<_> = batch.into_iter().collect();
        let removals = self.flaky == Flaky::Removals;
        // The last change is the mark of the applied entry, and the one before it the head of what follows.
        let lost = changes
            .iter()
            .position(|(_, value)| value.is_none() == removals);
        let lost = lost.filter(|at| at + 1 < changes.len());
        let mut due = self.due.lock();
        if let Some(lost) = lost
            && (removals || std::mem::take(&mut *due))
        {
            changes.remove(lost);
        }
        self.sled.apply(changes.into_iter().collect())
    }

    fn clear(&self) -> Result<(), StoreError> {
        *self.due.lock() = true;
        self.sled.clear()
    }

    fn flush(&self) -> Result<(), StoreError> {
        self.sled.flush()
    }

    fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        self.sled.rewrite_next_slice()
    }

    fn size_on_disk(&self) -> Result<u64, StoreError> {
        self.sled.size_on_disk()
    }

    fn config(&self) -> Option<RowCacheConfig> {
        self.sled.config()
    }
}
