//! Keeps the files that were read from the disks. A cluster that serves replaces them while a rehearsal reads.

use anyhow::{Context, Result};
use messages::disk_copy::{CopyFileName, KeptName};
use metadata::disk_copy::CopyFiles;
use std::fs;
use std::path::Path;
use tempfile::TempDir;
use types::DiskId;

pub(super) struct Spool<'a> {
    disks: &'a dyn CopyFiles,
    folder: TempDir,
}

impl<'a> Spool<'a> {
    pub(super) fn below(scratch: &Path, disks: &'a dyn CopyFiles) -> Result<Self> {
        let folder = TempDir::with_prefix_in("spool-", scratch);
        let folder = folder.with_context(|| format!("writing in {}", scratch.display()))?;
        Ok(Self { disks, folder })
    }
}

impl CopyFiles for Spool<'_> {
    fn read(&self, disk: DiskId, name: &CopyFileName) -> Option<Vec<u8>> {
        let kept = self.folder.path().join(name.to_string());
        if let Ok(file) = fs::read(&kept)
            && name.names(&file)
        {
            return Some(file);
        }
        let file = self.disks.read(disk, name)?;
        // A file that cannot be kept is read from the disks again.
        drop(fs::write(&kept, &file));
        Some(file)
    }
}
