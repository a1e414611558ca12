//! Where an engine's files are. They move to another folder each time all rows are written again.
//!
//! ```text
//! rows/                  generation 0: sled's files are right here
//! rows/generation-2/     a later generation
//! rows/current           its number, once it has all rows: `2` for sled, `2 lsm` for the LSM tree
//! ```
//!
//! Engines open files by their path while they run, so no folder is ever renamed. A build that does not know
//! generations, or the LSM tree, finds no rows, and rebuilds them.

use super::error::{StoreError, at, leaves_files_intact};
use messages::row_cache::RowEngine;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

const CURRENT: &str = "current";
const PREFIX: &str = "generation-";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct GenerationId {
    pub(super) number: u64,
    pub(super) engine: RowEngine,
}

/// The folder of all generations, locked against other users.
pub(super) struct GenerationFolder {
    path: PathBuf,
    locked: File,
}

impl GenerationFolder {
    /// Creates the folder if it is missing.
    pub(super) fn lock(path: &Path) -> Result<Self, StoreError> {
        let opened = fs::create_dir_all(path).and_then(|()| File::open(path));
        let locked = opened.map_err(|source| at(path, source))?;
        let path = path.to_owned();
        match locked.try_lock() {
            Ok(()) => Ok(Self { path, locked }),
            Err(TryLockError::WouldBlock) => Err(StoreError::InUse { path }),
            Err(TryLockError::Error(source)) => Err(at(&path, source)),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        fs::read_dir(&self.path).is_ok_and(|mut entries| entries.next().is_none())
    }

    /// The generation that has the rows. If its number is lost, the store finds no rows and rebuilds them.
    pub(super) fn current(&self) -> Result<GenerationId, StoreError> {
        Self::current_in(&self.path)
    }

    /// The same without the lock.
    pub(super) fn current_in(folder: &Path) -> Result<GenerationId, StoreError> {
        let path = folder.join(CURRENT);
        let text = match fs::read_to_string(&path) {
            // The number is not lost, and the caller would remove its generation.
            Err(error) if leaves_files_intact(&error) => return Err(at(&path, error)),
            read => read.unwrap_or_default(),
        };
        let text = text.trim();
        let (number, engine) = text.split_once(' ').unwrap_or((text, "sled"));
        match (number.parse(), engine.parse()) {
            (Ok(number @ 1..), Ok(engine)) => Ok(GenerationId { number, engine }),
            _ => Ok(GenerationId::default()),
        }
    }

    pub(super) fn path_of(&self, generation: GenerationId) -> PathBuf {
        match generation.number {
            0 => self.path.clone(),
            number => self.path.join(format!("{PREFIX}{number}")),
        }
    }

    /// Durably, and only after the name of the generation's folder is durable.
    pub(super) fn set_current(&self, generation: GenerationId) -> Result<(), StoreError> {
        let (path, new) = (self.path.join(CURRENT), self.path.join("current.new"));
        let replace = || {
            let mut file = File::create(&new)?;
            match generation.engine {
                RowEngine::Sled => writeln!(file, "{}", generation.number)?,
                engine => writeln!(file, "{} {engine}", generation.number)?,
            }
            file.sync_all()?;
            self.locked.sync_all()?;
            fs::rename(&new, &path)?;
            self.locked.sync_all()
        };
        replace().map_err(|source| at(&path, source))
    }

    /// Removes the files of all other generations, durably.
    pub(super) fn keep_only(&self, generation: GenerationId) -> Result<(), StoreError> {
        let is_other = |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            match generation.number {
                0 => name.starts_with(PREFIX),
                _ => name != CURRENT && path != self.path_of(generation),
            }
        };
        let remove_others = || {
            for entry in fs::read_dir(&self.path)? {
                let path = entry?.path();
                match (is_other(&path), path.is_dir()) {
                    (false, _) => continue,
                    (true, true) => fs::remove_dir_all(&path)?,
                    (true, false) => fs::remove_file(&path)?,
                }
                self.locked.sync_all()?;
            }
            Ok(())
        };
        remove_others().map_err(|source| at(&self.path, source))
    }
}

/// Makes every file under `path` and its name durable, which sled's flush does not. An engine's threads may remove files
/// meanwhile.
pub(super) fn sync_all(path: &Path) -> Result<(), StoreError> {
    if path.is_dir() {
        for entry in fs::read_dir(path).map_err(|source| at(path, source))? {
            sync_all(&entry.map_err(|source| at(path, source))?.path())?;
        }
    }
    match File::open(path).and_then(|file| file.sync_all()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(at(path, error)),
        _ => Ok(()),
    }
}
