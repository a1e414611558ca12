//! The state machine's rows, stored in sled. They are a cache that can be thrown away at any time.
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
//! again from the rows before any of them is served; while the rows are few, every start does so. A mismatch, an error
//! or a panic of sled wipes the folder. This module never interprets a row, and nothing outside it sees sled.

mod change_journal;
mod digest;
mod engine;
mod error;
mod full_digest;
mod generation_folder;
mod memory_engine;
mod row_format;
mod shutdown_state;
mod sled_engine;
pub mod txn;
mod verification;
mod write_buffer;

use crate::store::txn::{Row, RowIter, Rows, Txn};
use change_journal::ChangeJournal;
use digest::RowsDigest;
use error::at;
use row_format::{
    FRAME_BYTES, MARK, ROW, add_frame, continuation_key, count_continuations, insert_row, row_key,
    strip_frame,
};
use shutdown_state::ShutdownState;
use std::fs::{self, File};
use std::io;
use std::ops::Bound;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use verification::VerificationScan;

/// Up to this size every start recomputes the digest. Above it, only a start after an unclean stop does.
const ALWAYS_VERIFIED_BYTES: u64 = 1 << 30;
/// Stored rows in one step when all rows are replaced. With 2000, sled takes half as much memory again, and is no
/// faster.
const REPLACE_BATCH: usize = 500;
/// Bytes of rows that a scan of all rows reads between two batches.
pub const SLICE_BYTES: usize = 64 << 10;

/// How long a previous user of a store may take to release it.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

pub use change_journal::JournalPosition;
pub use engine::{Engine, StartEngine, WriteBatch};
pub use error::{StoreError, describe};
pub use memory_engine::InMemory;
pub use sled_engine::RowCacheConfig;
pub use verification::VerificationStep;

/// What `open` found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenOutcome {
    /// Nothing: there are no rows and no mark.
    Fresh,
    /// Rows that can be trusted.
    Intact,
    /// Rows that could not be trusted, and were wiped. There are no rows and no mark.
    Rebuilt {
        /// What was wrong. Names neither keys nor rows.
        reason: String,
    },
}

/// The rows.
pub struct Store {
    folder: PathBuf,
    engine: Box<dyn Engine>,
    head: Mutex<StoreHead>,
    broken: AtomicBool,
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
    /// Opens the rows in `folder`, which is created if it does not exist. Rows that cannot be trusted are wiped. If a
    /// previous user still holds the folder, this waits for a while.
    ///
    /// # Errors
    /// When the folder cannot be read or written, is still in use, or sled cannot start in an empty one.
    pub fn open(folder: &Path) -> Result<(Self, OpenOutcome), StoreError> {
        Self::open_with(&RowCacheConfig::default(), folder)
    }

    /// As [`Store::open`], with other settings for sled, or with another engine.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open_with(
        start: &dyn StartEngine,
        folder: &Path,
    ) -> Result<(Self, OpenOutcome), StoreError> {
        Self::open_within(start, folder, LOCK_TIMEOUT)
    }

    fn open_within(
        start: &dyn StartEngine,
        folder: &Path,
        let_go: Duration,
    ) -> Result<(Self, OpenOutcome), StoreError> {
        make_private(folder).map_err(|source| at(folder, source))?;
        let last = ShutdownState::read(folder);
        let rows = rows_folder(folder);
        let found = match (&last, rows.exists()) {
            (ShutdownState::Lost, _) => return Err(StoreError::CondemnedAgain),
            (ShutdownState::Unknown, false) => Ok(None),
            (_, false) => Err("its folder is gone".to_owned()),
            (ShutdownState::WhileOpening, true) => {
                Err("the last start ended while opening it".to_owned())
            }
            (ShutdownState::Condemned, true) => {
                let noted = condemnation_marker(folder);
                File::create(&noted)
                    .and_then(|file| file.sync_all())
                    .map_err(|source| at(&noted, source))?;
                Err("its rows were wrong".to_owned())
            }
            (_, true) => {
                ShutdownState::WhileOpening.write(folder)?;
                match Self::open_existing(start, folder, &last, let_go) {
                    Err(error @ StoreError::InUse { .. }) => {
                        last.write(folder)?;
                        return Err(error);
                    }
                    found => found.map(Some).map_err(|error| describe(&error)),
                }
            }
        };
        let (store, opened) = match found {
            Ok(Some(store)) => (store, OpenOutcome::Intact),
            Ok(None) => (Self::create(start, folder)?, OpenOutcome::Fresh),
            Err(reason) => (
                Self::create(start, folder)?,
                OpenOutcome::Rebuilt { reason },
            ),
        };
        ShutdownState::WhileRunning.write(folder)?;
        Ok((store, opened))
    }

    fn create(start: &dyn StartEngine, folder: &Path) -> Result<Self, StoreError> {
        let rows = rows_folder(folder);
        if rows.exists() {
            fs::remove_dir_all(&rows).map_err(|source| at(&rows, source))?;
        }
        let engine = start.start(&rows, Duration::ZERO)?;
        Ok(Self::new(folder, engine, StoreHead::default()))
    }

    fn open_existing(
        start: &dyn StartEngine,
        folder: &Path,
        last: &ShutdownState,
        let_go: Duration,
    ) -> Result<Self, StoreError> {
        let engine = start.start(&rows_folder(folder), let_go)?;
        let head = read_head(&*engine)?;
        let store = Self::new(folder, engine, head.clone());
        let size = store.engine.size_on_disk()?;
        let as_it_was_left = *last == ShutdownState::Clean(head.digest);
        match last {
            ShutdownState::Clean(_) if !as_it_was_left => return Err(StoreError::DigestMismatch),
            _ if !as_it_was_left && head.mark.is_none() => return Err(StoreError::Empty),
            _ => {}
        }
        let believed = as_it_was_left && size > ALWAYS_VERIFIED_BYTES;
        if !believed && store.digest()? != head.digest.to_bytes() {
            return Err(StoreError::DigestMismatch);
        }
        Ok(store)
    }

    fn new(folder: &Path, engine: Box<dyn Engine>, head: StoreHead) -> Self {
        Self {
            folder: folder.to_owned(),
            engine,
            head: Mutex::new(head),
            broken: AtomicBool::new(false),
            condemned: OnceLock::new(),
            journal: Mutex::default(),
            rows_read: AtomicU64::new(0),
            bytes_written: AtomicU64::new(0),
        }
    }

    /// Notes from now on which rows with these first bytes change. Returns the present position.
    pub fn watch_tables(&self, tables: &[u8]) -> JournalPosition {
        self.journal().watch(tables)
    }

    /// The keys of watched rows that have changed since then, perhaps repeated. `None` if they are forgotten.
    pub fn changed_since(&self, position: JournalPosition) -> Option<Vec<Vec<u8>>> {
        self.journal().since(position)
    }

    fn journal(&self) -> MutexGuard<'_, ChangeJournal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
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
        let result = self.write(changes, mark);
        self.record_failure(result)
    }

    fn write(&self, changes: ChangeSet, mark: &[u8]) -> Result<(), StoreError> {
        let mut head = self.head();
        let (mut digest, mut examination) = (head.digest, head.examination.take());
        let mut journal = self.journal();
        changes.0.keys().for_each(|key| journal.note(key));
        drop(journal);
        let mut batch = self.batch_of(changes, &mut digest, examination.as_mut())?;
        self.bytes_written
            .fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        batch.insert(MARK.to_vec(), add_frame(MARK, &[&digest.to_bytes(), mark]));
        self.engine.apply(batch)?;
        *head = StoreHead::new(mark, digest, examination);
        Ok(())
    }

    /// The changes for the engine. Updates the digest and the verification under way to match them.
    fn batch_of(
        &self,
        changes: ChangeSet,
        digest: &mut RowsDigest,
        mut examination: Option<&mut VerificationScan>,
    ) -> Result<WriteBatch, StoreError> {
        let mut batch = WriteBatch::default();
        for (key, value) in changes.0 {
            let old = self.read_row(&key)?;
            let old_pieces = old.as_deref().map_or(0, count_continuations);
            if let Some(examination) = &mut examination {
                examination.change(&key, old.as_deref(), value.as_deref());
            }
            if let Some(old) = old {
                digest.remove(&key, &old);
            }
            let pieces = value.as_deref().map_or(0, count_continuations);
            match value {
                Some(value) => {
                    digest.add(&key, &value);
                    insert_row(&mut batch, &key, &value);
                }
                None => batch.remove(row_key(&key)),
            }
            for piece in pieces..old_pieces {
                batch.remove(continuation_key(&key, piece));
            }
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
        let result = self.write_all(parts, mark);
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
                ReplacementPart::Changes(changes) => self.batch_of(changes, &mut digest, None)?,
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
        *head = StoreHead::new(mark, digest, None);
        Ok(())
    }

    /// Goes on writing all rows into new files, so that no file has a deleted row any more. Returns whether that is done.
    /// The store is used as ever meanwhile.
    ///
    /// # Errors
    /// When the store is broken, or the new files cannot be written. The next call tries again.
    pub fn rewrite_next_slice(&self) -> Result<bool, StoreError> {
        self.check_writable()?;
        self.engine.rewrite_next_slice()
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

    /// Marks the rows as wrong. Every read and write fails from now on, and the next start rebuilds the rows. That
    /// happens once: if the rebuilt rows are condemned before a verification succeeds, the server gives up.
    pub fn condemn(&self, why: &str) {
        self.broken.store(true, Ordering::SeqCst);
        if self.condemned.set(why.to_owned()).is_err() {
            return;
        }
        let again = condemnation_marker(&self.folder).exists();
        let state = if again {
            ShutdownState::Lost
        } else {
            ShutdownState::Condemned
        };
        if let Err(error) = state.write(&self.folder) {
            tracing::error!(%error, "that the rows are condemned could not be noted");
        }
    }

    /// Records that the rows were verified, so that a later condemnation rebuilds them again.
    pub fn clear_condemnation(&self) {
        let noted = condemnation_marker(&self.folder);
        if noted.exists()
            && let Err(error) = fs::remove_file(&noted)
        {
            tracing::warn!(%error, "that the rows were found right could not be noted");
        }
    }

    /// Closes the store and records that it was closed cleanly, so that the next start may trust it. After a failure
    /// the next start verifies it. No commit succeeds afterwards.
    ///
    /// # Errors
    /// When its files cannot be made durable.
    pub fn close_clean(&self) -> Result<(), StoreError> {
        let head = self.head();
        if self.broken.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        self.engine.flush()?;
        sync_all(&rows_folder(&self.folder))?;
        ShutdownState::Clean(head.digest).write(&self.folder)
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
        if result.is_err() {
            self.broken.store(true, Ordering::SeqCst);
        }
        result
    }

    fn head(&self) -> MutexGuard<'_, StoreHead> {
        self.head.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rows for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.check_trusted()?;
        self.rows_read.fetch_add(1, Ordering::Relaxed);
        let result = self.read_row(key);
        self.record_failure(result)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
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

/// A file that exists while rebuilt rows have not been verified.
fn condemnation_marker(folder: &Path) -> PathBuf {
    folder.join("condemned")
}

/// Creates a folder that only its owner may enter, since a row's key contains an object's name. An existing folder,
/// perhaps from an earlier build, is closed to others.
fn make_private(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)?;
    let mode = fs::metadata(folder)?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    match fs::set_permissions(folder, fs::Permissions::from_mode(mode & 0o700)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            tracing::warn!(
                folder = %folder.display(),
                "others can read this folder, which holds object names, and it belongs to another user of this machine: \
                 run `chmod 700` on it"
            );
            Ok(())
        }
        closed => closed,
    }
}

fn rows_folder(folder: &Path) -> PathBuf {
    folder.join("rows")
}

fn read_head(engine: &dyn Engine) -> Result<StoreHead, StoreError> {
    let Some(stored) = engine.get(MARK)? else {
        return Ok(StoreHead::default());
    };
    let body = strip_frame(MARK, &stored)?;
    let (digest, mark) = body.split_first_chunk().ok_or(StoreError::Damaged)?;
    Ok(StoreHead::new(mark, RowsDigest::from_bytes(*digest), None))
}

/// Makes every file under `folder` and its name durable, which sled's flush does not.
fn sync_all(folder: &Path) -> Result<(), StoreError> {
    let entries = fs::read_dir(folder).map_err(|source| at(folder, source))?;
    for entry in entries {
        let path = entry.map_err(|source| at(folder, source))?.path();
        if path.is_dir() {
            sync_all(&path)?;
        } else {
            File::open(&path)
                .and_then(|file| file.sync_all())
                .map_err(|source| at(&path, source))?;
        }
    }
    File::open(folder)
        .and_then(|file| file.sync_all())
        .map_err(|source| at(folder, source))
}

#[cfg(test)]
mod tests;
