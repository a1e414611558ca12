//! The folders in a storage server's configuration, and the class that a new disk gets in each.

use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};
use types::profile::DiskClass;

/// The keys `disks` and `spinning_disks`. A disk keeps the class with which it was admitted, wherever it is listed later.
#[derive(Clone, Debug, Default)]
pub struct ConfiguredFolders {
    /// Those for flash come first.
    all: Vec<PathBuf>,
    flash: usize,
}

impl ConfiguredFolders {
    pub fn new(flash: Vec<PathBuf>, spinning: Vec<PathBuf>) -> Result<Self> {
        ensure!(
            !flash.is_empty() || !spinning.is_empty(),
            "neither disks nor spinning_disks names a folder; a storage server needs at least one"
        );
        for folder in &spinning {
            ensure!(
                !flash.contains(folder),
                "{} is in both disks and spinning_disks; name it in one of them",
                folder.display()
            );
        }
        let mut folders = Self::flash(flash);
        folders.all.extend(spinning);
        Ok(folders)
    }

    pub(crate) fn flash(all: Vec<PathBuf>) -> Self {
        let flash = all.len();
        Self { all, flash }
    }

    pub fn all(&self) -> &[PathBuf] {
        &self.all
    }

    /// A folder that is missing is mistyped, or its disk is not mounted. Creating it would put a disk on the system's drive.
    pub(crate) fn ensure_present(&self) -> Result<()> {
        for folder in &self.all {
            ensure!(
                folder.is_dir(),
                "nothing was admitted, because {} is no folder; mount its disk there, or correct the name",
                folder.display()
            );
        }
        Ok(())
    }

    pub fn class_of(&self, folder: &Path) -> DiskClass {
        match self.all[self.flash..].iter().any(|it| it == folder) {
            true => DiskClass::Spinning,
            false => DiskClass::Flash,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_one_class() {
        let new = |flash: &[&str], spinning: &[&str]| {
            let paths = |all: &[&str]| all.iter().map(PathBuf::from).collect();
            ConfiguredFolders::new(paths(flash), paths(spinning))
        };
        let both = new(&["/a"], &["/b"]).unwrap();
        let classes = both.all().iter().map(|folder| both.class_of(folder));
        assert!(classes.eq(DiskClass::ALL));
        assert!(new(&[], &["/b"]).is_ok());
        assert!(new(&[], &[]).is_err() && new(&["/a"], &["/b", "/a/"]).is_err());
    }
}
