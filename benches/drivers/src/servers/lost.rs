//! Disks of Strongroom that are missing for a while.

use super::Server;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Two disks that are missing until this is dropped.
pub(crate) struct Lost<'a> {
    server: &'a Server,
    moved: Vec<(PathBuf, PathBuf)>,
}

impl<'a> Lost<'a> {
    /// Moves the folders of two disks away, and waits until the cluster has noticed.
    pub(crate) fn two(server: &'a Server) -> Result<Self> {
        let mut lost = Self {
            server,
            moved: Vec::new(),
        };
        for folder in server.two_disks()? {
            let aside = folder.with_extension("aside");
            fs::rename(&folder, &aside).context("moving a disk away")?;
            lost.moved.push((aside, folder));
        }
        server.serves_with(4)?;
        Ok(lost)
    }

    /// Moves the folders back, and waits until the disks serve.
    pub(crate) fn back(mut self) -> Result<()> {
        for (aside, folder) in std::mem::take(&mut self.moved) {
            fs::rename(aside, folder).context("putting a disk back")?;
        }
        self.server.serves_with(6)
    }
}

impl Drop for Lost<'_> {
    fn drop(&mut self) {
        for (aside, folder) in &self.moved {
            // An error does not matter: the cluster's folder is removed as a whole.
            let _ = fs::rename(aside, folder);
        }
    }
}
