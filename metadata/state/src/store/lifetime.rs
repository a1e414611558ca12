//! Opening and closing a store: whether its rows can be trusted, and what the next start is told.

use super::digest::RowsDigest;
use super::engine::{Engine, StartEngine};
use super::error::{StoreError, at, describe};
use super::row_format::{MARK, strip_frame};
use super::shutdown_state::ShutdownState;
use super::{RowCacheConfig, Store, StoreHead};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Up to this size every start recomputes the digest. Above it, only a start after an unclean stop does.
const ALWAYS_VERIFIED_BYTES: u64 = 1 << 30;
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
