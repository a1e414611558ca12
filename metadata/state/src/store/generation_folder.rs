//! Where sled's files are. They move to another folder each time all rows are written again.
//!
//! ```text
//! rows/                  generation 0: sled's files are right here
//! rows/generation-2/     a later generation
//! rows/current           its number, once it has all rows
//! ```
//!
//! sled opens files by their path while it runs, so no folder is ever renamed. A build that does not know generations
//! finds no rows, and rebuilds them.

use super::error::{StoreError, at};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

const CURRENT: &str = "current";
const PREFIX: &str = "generation-";

/// The folder of all generations.
pub(super) struct GenerationFolder(pub(super) PathBuf);

impl GenerationFolder {
    /// The generation that has the rows. If its number is lost, the store finds no rows and rebuilds them.
    pub(super) fn current(&self) -> u64 {
        let text = fs::read_to_string(self.0.join(CURRENT)).unwrap_or_default();
        text.trim().parse().unwrap_or(0)
    }

    pub(super) fn path_of(&self, generation: u64) -> PathBuf {
        match generation {
            0 => self.0.clone(),
            _ => self.0.join(format!("{PREFIX}{generation}")),
        }
    }

    pub(super) fn set_current(&self, generation: u64) -> Result<(), StoreError> {
        let (path, new) = (self.0.join(CURRENT), self.0.join("current.new"));
        let written = File::create(&new).and_then(|mut file| {
            writeln!(file, "{generation}")?;
            file.sync_all()
        });
        let replaced = written.and_then(|()| fs::rename(&new, &path));
        replaced.map_err(|source| at(&path, source))
    }

    /// Removes the files of all other generations, durably.
    pub(super) fn keep_only(&self, generation: u64) -> Result<(), StoreError> {
        let is_other = |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            match generation {
                0 => name.starts_with(PREFIX),
                _ => name != CURRENT && path != self.path_of(generation),
            }
        };
        let remove_others = || {
            for entry in fs::read_dir(&self.0)? {
                let path = entry?.path();
                match (is_other(&path), path.is_dir()) {
                    (false, _) => continue,
                    (true, true) => fs::remove_dir_all(&path)?,
                    (true, false) => fs::remove_file(&path)?,
                }
                File::open(&self.0)?.sync_all()?;
            }
            Ok(())
        };
        remove_others().map_err(|source| at(&self.0, source))
    }
}
