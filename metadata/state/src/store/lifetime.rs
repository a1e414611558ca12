//! Opening and closing a store: whether its rows can be trusted, and what the next start is told.
//!
//! ```text
//! last use       few rows          many rows in sled   many rows in the LSM tree
//! clean stop     verified first    trusted             trusted
//! crash          verified first    verified first      served at once, verified in the background
//! ```
//!
//! A mismatch, an error or a panic of the engine wipes the rows. A lack of space, memory, descriptors or rights does not:
//! the opening fails, and the rows stay. They may be all that a server with a damaged snapshot has.

use super::digest::RowsDigest;
use super::engine::{Engine, StartEngine};
use super::error::{StoreError, at, describe};
use super::generation_folder::{GenerationFolder, sync_all};
use super::row_cache::AsFound;
use super::row_format::{MARK, strip_frame};
use super::row_walks::RowWalks;
use super::shutdown_state::ShutdownState;
use super::verification_file::SavedVerification;
use super::{Store, StoreHead};
use messages::row_cache::{RowCacheState, RowEngine};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;
use types::ByteCount;

/// Up to this size on disk every start recomputes the digest, which takes a few seconds at most.
const ALWAYS_VERIFIED_BYTES: u64 = 1 << 30;
/// The same for the LSM tree, whose files hold several times as many rows.
const ALWAYS_VERIFIED_LSM_BYTES: u64 = 128 << 20;
/// How long a previous user of a store may take to release it.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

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

impl Store {
    /// Opens the rows in `folder`, which is created if it does not exist. Rows that cannot be trusted are wiped. If a
    /// previous user still holds the folder, this waits for a while.
    ///
    /// # Errors
    /// When the folder cannot be read or written, is still in use, the engine lacks resources, or it cannot start in an
    /// empty folder.
    pub fn open(folder: &Path) -> Result<(Self, OpenOutcome), StoreError> {
        Self::open_for(ByteCount::ZERO, folder)
    }

    /// As [`Store::open`], to load a snapshot of this size. A new folder gets the engine that suits it.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open_for(snapshot: ByteCount, folder: &Path) -> Result<(Self, OpenOutcome), StoreError> {
        Self::open_with(&AsFound::or_for(snapshot), folder)
    }

    /// As [`Store::open`], with other settings, or with another engine. Rows that are in another engine than the
    /// configured one are copied into it first.
    ///
    /// # Errors
    /// As [`Store::open`], and when that copy cannot be written.
    pub fn open_with(
        start: &dyn StartEngine,
        folder: &Path,
    ) -> Result<(Self, OpenOutcome), StoreError> {
        Self::open_within(start, folder, LOCK_TIMEOUT)
    }

    /// The engine that has the rows in `folder`. `None` if there are no rows.
    ///
    /// # Errors
    /// When the folder cannot be read.
    pub fn engine_in(folder: &Path) -> Result<Option<RowEngine>, StoreError> {
        let rows = rows_folder(folder);
        fs::read_dir(&rows)
            .is_ok_and(|mut entries| entries.next().is_some())
            .then(|| Ok(GenerationFolder::current_in(&rows)?.engine))
            .transpose()
    }

    pub fn was_closed_cleanly(folder: &Path) -> bool {
        matches!(ShutdownState::read(folder), ShutdownState::Clean(_))
    }

    pub(super) fn open_within(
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
            (_, true) if damage_marker(folder).exists() => Err("its files were damaged".to_owned()),
            (_, true) => {
                ShutdownState::WhileOpening.write(folder)?;
                match Self::open_existing(start, folder, &last, let_go) {
                    Err(error @ StoreError::InUse { .. }) => {
                        last.write(folder)?;
                        return Err(error);
                    }
                    Err(error) if error.is_shortage() => {
                        last.write_after_shortage(folder)?;
                        return Err(error);
                    }
                    found => found.map(Some).map_err(|error| describe(&error)),
                }
            }
        };
        let found = match (found, start.wanted()) {
            (Ok(Some(store)), Some(wanted)) => store.moved_to(wanted)?.map(Some),
            (found, _) => found,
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
        let noted = damage_marker(folder);
        if noted.exists() {
            // Else a power cut could bring back the damaged files without their marker.
            sync_all(folder)?;
            fs::remove_file(&noted).map_err(|source| at(&noted, source))?;
        }
        Ok(Self::new(folder, engine, StoreHead::default()))
    }

    fn open_existing(
        start: &dyn StartEngine,
        folder: &Path,
        last: &ShutdownState,
        let_go: Duration,
    ) -> Result<Self, StoreError> {
        let saved = SavedVerification::take(&rows_folder(folder));
        let engine = start.start(&rows_folder(folder), let_go)?;
        let mut head = read_head(&*engine)?;
        head.examination = saved.and_then(|saved| saved.resume(head.digest));
        let store = Self::new(folder, engine, head.clone());
        let size = store.engine.size_on_disk()?;
        let as_it_was_left = *last == ShutdownState::Clean(head.digest);
        match last {
            ShutdownState::Clean(_) if !as_it_was_left => return Err(StoreError::DigestMismatch),
            _ if !as_it_was_left && head.mark.is_none() => return Err(StoreError::Empty),
            _ => {}
        }
        let has_many_rows = size > store.always_verified_bytes();
        if has_many_rows && *last == ShutdownState::WhileRunning && store.survives_power_cuts() {
            store.verified.store(false, Ordering::SeqCst);
        } else if !(has_many_rows && as_it_was_left) {
            store.verify_at_once()?;
        }
        Ok(store)
    }

    fn always_verified_bytes(&self) -> u64 {
        match self.engine.config() {
            // Rows that do not fit the cache are not few.
            Some(config) if config.engine == RowEngine::Lsm => {
                ALWAYS_VERIFIED_LSM_BYTES.min(config.cache.get())
            }
            _ => ALWAYS_VERIFIED_BYTES,
        }
    }

    fn survives_power_cuts(&self) -> bool {
        let config = self.engine.config();
        config.is_some_and(|config| config.engine == RowEngine::Lsm)
    }

    fn verify_at_once(&self) -> Result<(), StoreError> {
        if self.digest()? != self.running_digest() {
            return Err(StoreError::DigestMismatch);
        }
        self.head().examination = None;
        self.verified.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Copies the rows into the engine `to`, unless they are in it. The inner error says why they have to be rebuilt.
    ///
    /// They are copied and not rebuilt, because a server whose snapshot is damaged has nothing but its rows.
    fn moved_to(self, to: RowEngine) -> Result<Result<Self, String>, StoreError> {
        let found = self.engine.config().map(|config| config.engine);
        let Some(from) = found.filter(|from| *from != to) else {
            return Ok(Ok(self));
        };
        ShutdownState::WhileRunning.write(&self.folder)?;
        tracing::info!(%from, %to, "the rows are moved to another engine; this server serves afterwards");
        let copy = || {
            while !self.engine.rewrite_next_slice()? {}
            self.verify_at_once()
        };
        match copy() {
            Ok(()) => Ok(Ok(self)),
            Err(error) if error.is_damage() => {
                self.note_damage();
                Ok(Err(describe(&error)))
            }
            Err(error) => {
                let source = Box::new(error);
                Err(StoreError::EngineChange { from, to, source })
            }
        }
    }

    /// Whether the rows are known to match their digest. After a crash they may be served before that. Then the server
    /// must not remove anything because of what they say (`queries::removals`).
    pub fn is_verified(&self) -> bool {
        self.verified.load(Ordering::SeqCst)
    }

    /// What operators are shown. `None` if the engine is none of a server's.
    pub fn cache_state(&self) -> Option<RowCacheState> {
        let RowWalks {
            verifying,
            rewriting,
            ..
        } = *self.progress();
        Some(RowCacheState {
            engine: self.engine.config()?.engine,
            bytes: ByteCount::new(self.engine.size_on_disk().ok()?),
            verified: self.is_verified(),
            verifying,
            rewriting,
        })
    }

    /// Makes sure that a start after a power cut finds at least the present rows, if the engine can promise that. Rows
    /// that are behind the snapshot would be rebuilt, so this comes before a snapshot is published. It may take seconds.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn persist(&self) -> Result<(), StoreError> {
        match self.survives_power_cuts() {
            true => self.record_failure(self.engine.flush()),
            false => Ok(()),
        }
    }

    /// Has the next start wipe the rows. It might serve them without reading the damaged part first, and fail again.
    pub(super) fn note_damage(&self) {
        let noted = damage_marker(&self.folder);
        if self.survives_power_cuts()
            && !noted.exists()
            && let Err(error) = File::create(&noted)
        {
            tracing::error!(%error, "that the rows are damaged could not be noted");
        }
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

    /// Closes the store and records that it was closed cleanly, so that the next start may trust it. After a failure,
    /// or before a verification has ended, the next start treats it as after a crash, though the LSM tree goes on with
    /// that verification. No commit succeeds afterwards.
    ///
    /// # Errors
    /// When its files cannot be made durable.
    pub fn close_clean(&self) -> Result<(), StoreError> {
        let head = self.head();
        if self.broken.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        self.engine.flush()?;
        if !self.survives_power_cuts() {
            sync_all(&rows_folder(&self.folder))?;
        } else if let Some(scan) = &head.examination {
            SavedVerification::write(&rows_folder(&self.folder), head.digest, scan)?;
        }
        if !self.is_verified() {
            return Ok(());
        }
        ShutdownState::Clean(head.digest).write(&self.folder)
    }
}

/// A file that exists while rebuilt rows have not been verified.
fn condemnation_marker(folder: &Path) -> PathBuf {
    folder.join("condemned")
}

/// A file that exists from when damage was found until the rows are wiped.
fn damage_marker(folder: &Path) -> PathBuf {
    folder.join("damaged")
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
