//! The engines of a server: which one it uses, and how it is started.
//!
//! ```text
//! Store -> WriteBuffer -> Generations -> SledTree or LsmTree
//! ```

use super::engine::{Engine, StartEngine};
use super::error::StoreError;
use super::generations::Generations;
use super::write_buffer::{MAX_DELAY, WriteBuffer};
use messages::row_cache::{LARGE_SNAPSHOT_BYTES, RowEngine};
use std::path::Path;
use std::time::{Duration, Instant};
use types::ByteCount;
use types::size::MIB;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Settings of the row cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowCacheConfig {
    pub engine: RowEngine,
    /// Memory for rows. sled's table of all pages comes on top, and so do the rows that commands have lately used.
    pub cache: ByteCount,
}

impl Default for RowCacheConfig {
    fn default() -> Self {
        Self {
            engine: RowEngine::default(),
            cache: ByteCount::new(128 * MIB),
        }
    }
}

/// For a tool, which has no configuration. It leaves rows in the engine that has them.
pub(super) struct AsFound(RowCacheConfig);

impl AsFound {
    /// An empty folder gets the engine that suits the rows of a snapshot of this size.
    pub(super) fn or_for(snapshot: ByteCount) -> Self {
        let engine = match snapshot.get() > LARGE_SNAPSHOT_BYTES {
            true => RowEngine::Lsm,
            false => RowEngine::Sled,
        };
        Self(RowCacheConfig {
            engine,
            ..RowCacheConfig::default()
        })
    }
}

impl StartEngine for AsFound {
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        self.0.start(rows, let_go)
    }

    fn wanted(&self) -> Option<RowEngine> {
        None
    }
}

impl StartEngine for RowCacheConfig {
    /// sled's threads hold its lock a little longer than their owner. So a locked folder is no sign of damage.
    fn start(&self, rows: &Path, let_go: Duration) -> Result<Box<dyn Engine>, StoreError> {
        let since = Instant::now();
        loop {
            match Generations::open(*self, rows) {
                Err(StoreError::InUse { .. }) if since.elapsed() < let_go => {
                    std::thread::sleep(LOCK_RETRY_INTERVAL);
                }
                opened => return Ok(Box::new(WriteBuffer::new(opened?, MAX_DELAY))),
            }
        }
    }

    fn wanted(&self) -> Option<RowEngine> {
        Some(self.engine)
    }
}
