//! The state machine's rows, stored in sled or in an LSM tree. They are a cache that can be thrown away at any time.
//!
//! The truth is the snapshot file and the log. sled does not fsync what it reports as flushed, and abrupt stops have
//! corrupted it. So nothing that it returns is trusted without a check:
//!
//! ```text
//! stored key                          stored value (at most 6 KiB)
//! `r` ‖ key                           CRC ‖ u16 continuation rows ‖ first piece
//! `c` ‖ u16 key length ‖ key ‖ u16 n  CRC ‖ piece n, for values that do not fit one row
//! `m`                                 CRC ‖ digest (32) ‖ mark
//! ```
//!
//! The CRC is CRC-64/NVME over `u32 length of the stored key ‖ stored key ‖ rest of the value`, big-endian. The *mark*
//! is opaque here: Raft records in it up to which entry the rows are applied. The *digest* is the sum (four 64-bit
//! lanes, wrapping) of a SHA-256 of each row. It is updated row by row, and equals the digest computed from the stored
//! rows. Two servers with the same applied index have the same digest.
//!
//! Invariant: rows, digest and mark change together, in one atomic batch. After an unclean stop the digest is computed
//! again from the rows (`lifetime.rs`). This module never interprets a row, and nothing outside it sees an engine.

mod change_journal;
mod digest;
mod engine;
mod error;
mod full_digest;
mod generation_folder;
mod generations;
mod key_range;
mod lifetime;
mod lsm;
mod memory_engine;
mod read_rows;
mod row_cache;
mod row_counts;
mod row_format;
mod row_sum;
mod row_threads;
mod row_walks;
mod shutdown_state;
mod sled_engine;
mod table_changes;
pub mod txn;
mod verification;
mod verification_file;
mod views;
mod write_buffer;

use crate::store::txn::{Row, RowIter, Rows, Txn};
use change_journal::ChangeJournal;
use digest::RowsDigest;
use parking_lot::{Mutex, MutexGuard};
use read_rows::ReadRows;
use row_format::{
    FRAME_BYTES, MARK, ROW, add_frame, continuation_key, count_continuations, insert_row, row_key,
    strip_frame,
};
use row_walks::RowWalks;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use verification::VerificationScan;
use views::{Access, Readers};

/// Stored rows in one step when all rows are replaced. With 2000, sled takes half as much memory again, and is no
/// faster.
const REPLACE_BATCH: usize = 500;
/// Bytes of rows that a scan of all rows reads between two batches.
pub const SLICE_BYTES: usize = 64 << 10;

pub use change_journal::JournalPosition;
pub use engine::{Engine, StartEngine, WriteBatch};
pub use error::{StoreError, describe};
pub use lifetime::OpenOutcome;
pub use memory_engine::InMemory;
pub use row_cache::RowCacheConfig;
pub use row_counts::RowCount;
pub use row_sum::RowSum;
pub use verification::VerificationStep;
pub use views::{RowChange, RowObserver};

/// The rows.
pub struct Store {
    state: Arc<StoreState>,
    access: Access,
}

/// What a store shares with its [views](Store::view).
pub struct StoreState {
    readers: Mutex<Readers>,
    folder: PathBuf,
    engine: Box<dyn Engine>,
    head: Mutex<StoreHead>,
    broken: AtomicBool,
    verified: AtomicBool,
    progress: Mutex<RowWalks>,
    /// Rises after each change of the rows, and when the cache of read rows is discarded.
    changes: AtomicU64,
    /// `None` while a transaction or a batch has the cache.
    last_read: Mutex<Option<ReadRows>>,
    /// Why the rows are no longer trusted.
    condemned: OnceLock<String>,
    journal: Mutex<ChangeJournal>,
    rows_read: AtomicU64,
    bytes_written: AtomicU64,
}

/// What the mark row holds.
#[derive(Clone, Default)]
struct StoreHead {
    mark: Option<Vec<u8>>,
    digest: RowsDigest,
    /// Present while the rows are compared with the digest.
    examination: Option<VerificationScan>,
}

impl Store {
    fn new(folder: &Path, engine: Box<dyn Engine>, head: StoreHead) -> Self {
        let state = Arc::new(StoreState {
            readers: Mutex::default(),
            folder: folder.to_owned(),
            engine,
            head: Mutex::new(head),
            broken: AtomicBool::new(false),
            verified: AtomicBool::new(true),
            progress: Mutex::default(),
            changes: AtomicU64::new(0),
            last_read: Mutex::default(),
            condemned: OnceLock::new(),
            journal: Mutex::default(),
            rows_read: AtomicU64::new(0),
            bytes_written: AtomicU64::new(0),
        });
        let access = Access::Present;
        Self { state, access }
    }

    /// Notes from now on which rows with these first bytes change. Returns the present position.
    pub fn watch_tables(&self, tables: &[u8]) -> JournalPosition {
        let position = self.journal().watch(tables);
        self.note_unseen_changes();
        position
    }

    /// The keys of watched rows that have changed since then, perhaps repeated. `None` if they are forgotten.
    pub fn changed_since(&self, position: JournalPosition) -> Option<Vec<Vec<u8>>> {
        self.journal().since(position)
    }

    fn journal(&self) -> MutexGuard<'_, ChangeJournal> {
        self.journal.lock()
    }

    /// How many rows were looked up or scanned since the store was opened.
    pub fn rows_read(&self) -> u64 {
        self.rows_read.load(Ordering::Relaxed)
    }

    /// How many bytes were committed since the store was opened.
    pub fn bytes_written(&self) -> u64 {
        self.bytes_written.load(Ordering::Relaxed)
    }

    /// What Raft stored with the last batch. `None` before the first.
    pub fn mark(&self) -> Option<Vec<u8>> {
        self.head().mark.clone()
    }

    /// Whether there is a [mark](Self::mark).
    pub fn has_mark(&self) -> bool {
        self.head().mark.is_some()
    }

    /// A transaction over the current rows. There may only be one at a time.
    pub fn begin(&self) -> Txn<'_> {
        Txn::new(self)
    }

    /// Applies a transaction's changes together with their mark, in one atomic batch.
    ///
    /// # Errors
    /// When the store is broken. Then none of the changes was made, or this copy must not be used again.
    pub fn commit(&self, changes: ChangeSet, mark: &[u8]) -> Result<(), StoreError> {
        self.check_writable()?;
        let write = |changes, read| self.write(changes, read, mark);
        let result = self.beside_readers(changes, write);
        self.record_failure(result)
    }

    fn write(&self, changes: ChangeSet, mut read: ReadRows, mark: &[u8]) -> Result<(), StoreError> {
        let mut head = self.head();
        let (mut digest, mut examination) = (head.digest, head.examination.take());
        let mut journal = self.journal();
        changes.0.keys().for_each(|key| journal.note(key));
        drop(journal);
        let mut batch = self.batch_of(changes, &mut read, &mut digest, examination.as_mut())?;
        self.bytes_written
            .fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        batch.insert(MARK.to_vec(), add_frame(MARK, &[&digest.to_bytes(), mark]));
        self.engine.apply(batch)?;
        read.leave_after_batch(self);
        *head = StoreHead::new(mark, digest, examination);
        Ok(())
    }

    /// The changes for the engine. Updates the read rows, the digest and the verification under way to match them.
    fn batch_of(
        &self,
        changes: ChangeSet,
        read: &mut ReadRows,
        digest: &mut RowsDigest,
        mut examination: Option<&mut VerificationScan>,
    ) -> Result<WriteBatch, StoreError> {
        // One more for the mark.
        let mut batch = WriteBatch::with_capacity(changes.0.len() + 1);
        read.forget_scans_of(&changes);
        for (key, value) in changes.0 {
            let old = read.take(self, &key)?;
            let old_pieces = old.as_deref().map_or(0, count_continuations);
            if let Some(examination) = &mut examination {
                examination.change(&key, old.as_deref(), value.as_deref());
            }
            if let Some(old) = old {
                digest.remove(&key, &old);
            }
            let pieces = value.as_deref().map_or(0, count_continuations);
            match &value {
                Some(value) => {
                    digest.add(&key, value);
                    insert_row(&mut batch, &key, value);
                }
                None => batch.remove(row_key(&key)),
            }
            for piece in pieces..old_pieces {
                batch.remove(continuation_key(&key, piece));
            }
            read.keep(key, value);
        }
        Ok(batch)
    }

    /// Has the engine load the next [`SLICE_BYTES`] of rows, so that a scan that follows soon does not wait for a disk.
    /// Rows may be written meanwhile, so the result is ignored, errors included.
    pub fn prefetch(&self, from: Bound<Vec<u8>>) {
        let mut bytes = 0;
        let stored = self.engine.scan(first(from), last(Bound::Unbounded));
        for (stored, value) in stored.map_while(Result::ok) {
            let key = &stored[1..];
            let whole = self.assemble(key, &stored, value);
            bytes += key.len() + whole.map_or(0, |whole| whole.len());
            if bytes >= SLICE_BYTES {
                break;
            }
        }
    }

    /// All rows in order of key, for a snapshot.
    pub fn rows(&self) -> RowIter<'_> {
        self.scan(Bound::Unbounded, Bound::Unbounded)
    }

    /// Replaces all rows and the mark, one part after the other, as installing a snapshot does. There is no mark until
    /// it returns, so the next start notices if it was interrupted.
    ///
    /// # Errors
    /// The first error of `parts` or of the store. This copy must not be used again then.
    pub fn replace<E: From<StoreError>>(
        &self,
        parts: impl IntoIterator<Item = Result<ReplacementPart, E>>,
        mark: &[u8],
    ) -> Result<(), E> {
        self.check_writable()?;
        self.dismiss_readers();
        ReadRows::discard(self);
        let result = self.write_all(parts, mark);
        self.forget_counts();
        if result.is_err() {
            self.broken.store(true, Ordering::SeqCst);
        }
        result
    }

    fn write_all<E: From<StoreError>>(
        &self,
        parts: impl IntoIterator<Item = Result<ReplacementPart, E>>,
        mark: &[u8],
    ) -> Result<(), E> {
        let mut head = self.head();
        *head = StoreHead::default();
        self.journal().forget();
        let mut unmarked = WriteBatch::default();
        unmarked.remove(MARK.to_vec());
        self.engine.apply(unmarked)?;
        self.engine.clear()?;
        let mut digest = RowsDigest::default();
        for part in parts {
            let batch = match part? {
                ReplacementPart::Rows(rows) => {
                    let mut batch = WriteBatch::default();
                    for (key, value) in rows {
                        digest.add(&key, &value);
                        insert_row(&mut batch, &key, &value);
                    }
                    batch
                }
                ReplacementPart::Changes(changes) => {
                    self.batch_of(changes, &mut ReadRows::default(), &mut digest, None)?
                }
            };
            let mut changes = batch.into_iter();
            while changes.len() > 0 {
                let few = changes.by_ref().take(REPLACE_BATCH).collect();
                self.engine.apply(few)?;
            }
        }
        let mut marked = WriteBatch::default();
        marked.insert(MARK.to_vec(), add_frame(MARK, &[&digest.to_bytes(), mark]));
        self.engine.apply(marked)?;
        ReadRows::discard(self);
        self.persist()?;
        *head = StoreHead::new(mark, digest, None);
        self.verified.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Goes on writing all rows into new files, so that no file has a deleted row any more. Returns whether that is done.
    /// The store is used as ever meanwhile.
    ///
    /// # Errors
    /// When the store is broken, or the new files cannot be written. The next call tries again.
    pub fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        self.check_writable()?;
        let is_done = self.engine.rewrite_next_slice()?;
        if is_done {
            // The cache has the keys of deleted rows, too.
            ReadRows::discard(self);
        }
        Ok(is_done)
    }

    /// Computes the digest of the stored rows now.
    ///
    /// # Errors
    /// When a row is damaged.
    pub fn digest(&self) -> Result<[u8; 32], StoreError> {
        Ok(full_digest::digest(self, full_digest::BYTES_PER_SHARE)?.to_bytes())
    }

    /// The digest that was updated row by row. It equals [`Self::digest`] unless the store is broken.
    pub fn running_digest(&self) -> [u8; 32] {
        self.head().digest.to_bytes()
    }

    fn read_row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let stored = row_key(key);
        match self.engine.get(&stored)? {
            None => Ok(None),
            Some(value) => self.assemble(key, &stored, value).map(Some),
        }
    }

    /// Assembles the value of the row `key`, whose first piece is stored as `value`.
    fn assemble(&self, key: &[u8], stored: &[u8], value: Vec<u8>) -> Result<Vec<u8>, StoreError> {
        let body = strip_frame(stored, &value)?;
        let count = body.first_chunk().ok_or(StoreError::Damaged)?;
        let count = u16::from_be_bytes(*count);
        let mut whole = value;
        whole.drain(..FRAME_BYTES);
        for piece in 0..count {
            let stored = continuation_key(key, piece);
            let value = self.engine.get(&stored)?.ok_or(StoreError::Damaged)?;
            whole.extend_from_slice(strip_frame(&stored, &value)?);
        }
        Ok(whole)
    }

    fn check_writable(&self) -> Result<(), StoreError> {
        self.check_trusted()?;
        match self.broken.load(Ordering::SeqCst) {
            true => Err(StoreError::Closed),
            false => Ok(()),
        }
    }

    fn check_trusted(&self) -> Result<(), StoreError> {
        match self.condemned.get() {
            Some(why) => Err(StoreError::Condemned { why: why.clone() }),
            None => Ok(()),
        }
    }

    /// Remembers a failure, so that this run does not count as closed cleanly.
    fn record_failure<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if matches!(self.access, Access::Tentative) {
            return result;
        }
        if let Err(error) = &result {
            self.broken.store(true, Ordering::SeqCst);
            if error.is_damage() {
                self.note_damage();
            }
        }
        result
    }

    fn head(&self) -> MutexGuard<'_, StoreHead> {
        self.head.lock()
    }
}

impl Rows for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if let Access::View(view) = &self.access {
            return view.get(key);
        }
        self.check_trusted()?;
        self.rows_read.fetch_add(1, Ordering::Relaxed);
        let result = self.read_row(key);
        self.record_failure(result)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        if let Access::View(view) = &self.access {
            return view.scan(from, to);
        }
        let stored = self.engine.scan(first(from), last(to));
        Box::new(stored.map(|row| {
            self.rows_read.fetch_add(1, Ordering::Relaxed);
            let row = row.and_then(|(stored, value)| {
                self.check_trusted()?;
                let key = stored[1..].to_vec();
                let value = self.assemble(&key, &stored, value)?;
                Ok((key, value))
            });
            self.record_failure(row)
        }))
    }
}

/// What a transaction changed: the new value of each row, or `None` if the row is deleted.
#[derive(Clone, Debug, Default)]
pub struct ChangeSet(pub std::collections::BTreeMap<Vec<u8>, Option<Vec<u8>>>);

impl ChangeSet {
    /// The changes in order of key.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.0
            .iter()
            .map(|(key, value)| (key.as_slice(), value.as_deref()))
    }

    /// The changes of the rows whose keys begin with this byte.
    fn of_table(&self, table: u8) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let later = self.0.range(vec![table]..);
        let changes = later.take_while(move |(key, _)| key.first() == Some(&table));
        changes.map(|(key, value)| (key.as_slice(), value.as_deref()))
    }
}

/// A part of the rows that replace all rows.
#[derive(Clone, Debug)]
pub enum ReplacementPart {
    /// Rows. Their keys occur in no earlier part.
    Rows(Vec<Row>),
    /// Changes to the rows of all earlier parts.
    Changes(ChangeSet),
}

/// The stored key at which a range of rows begins.
fn first(from: Bound<Vec<u8>>) -> Bound<Vec<u8>> {
    match from {
        Bound::Unbounded => Bound::Included(vec![ROW]),
        bound => bound.map(|key| row_key(&key)),
    }
}

/// The stored key at which a range of rows ends.
fn last(to: Bound<Vec<u8>>) -> Bound<Vec<u8>> {
    match to {
        Bound::Unbounded => Bound::Excluded(vec![ROW + 1]),
        bound => bound.map(|key| row_key(&key)),
    }
}

#[cfg(test)]
mod power_cuts;
#[cfg(test)]
mod tests;
