//! The folder in which a restore puts the state together. Its rows have names of objects, so the next run removes what an
//! interrupted one has left.

use anyhow::{Context, Result};
use host::files::{self, FolderLock};
use std::fs;
use std::path::{Path, PathBuf};

pub(super) struct Scratch {
    folder: PathBuf,
    _lock: FolderLock,
}

impl Scratch {
    pub(super) fn below(operator_folder: &Path) -> Result<Self> {
        let folder = operator_folder.join("restore-scratch");
        files::make_folder(&folder)?;
        let lock = files::lock(&folder).context("another restore or rehearsal may be running")?;
        for entry in fs::read_dir(&folder)? {
            let left = entry?.path();
            if left.is_dir() {
                fs::remove_dir_all(&left)
                    .with_context(|| format!("removing {}", left.display()))?;
            }
        }
        Ok(Self {
            folder,
            _lock: lock,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.folder
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            eprintln!("note: delete {}: {error}", self.folder.display());
        }
    }
}
