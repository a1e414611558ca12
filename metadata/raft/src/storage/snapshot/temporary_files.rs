//! Removes snapshot files that did not become the current one, once nobody uses them.
//!
//! Building or receiving a file may end anywhere, even because its future is dropped, and a destructor cannot wait for
//! a disk. So the destructor only records the file's name, and the next sweep removes the file. The next start removes
//! files that a process has left behind.

use super::{Manifest, SnapshotStore, UNFINISHED, is_row_file};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use types::ByteCount;

impl SnapshotStore {
    /// Bytes of unfinished files, including those that are about to be removed.
    pub(crate) async fn unfinished(&self) -> io::Result<ByteCount> {
        let files = self.rows.disk.list().await?.into_iter();
        let unfinished = files.filter(|file| file.name.starts_with(UNFINISHED));
        let bytes = unfinished.map(|file| file.length.get()).sum();
        Ok(ByteCount::new(bytes))
    }

    /// Removes the files of earlier snapshots and of interrupted transfers. Returns whether only the files of the current
    /// snapshot are left, for good. Others stay while they are written, sent, copied or verified.
    pub(crate) async fn remove_all_but_current(&self) -> io::Result<bool> {
        let Some(current) = self.current().await else {
            return Ok(false);
        };
        self.kept.outdated_by(&current.label);
        self.rows.keep_spares(&[]);
        let disk = &self.rows.disk;
        let named = current.manifest.iter().flat_map(Manifest::files);
        let named: BTreeSet<&str> = named.map(|file| file.id.name.as_str()).collect();
        let others = async || {
            let names = disk.list().await?.into_iter().map(|entry| entry.name);
            let others = names.filter(|name| is_row_file(name) && !named.contains(name.as_str()));
            io::Result::Ok(others.collect::<Vec<_>>())
        };
        // A removal may have failed before. A claim that ends has it tried again.
        drop(self.rows.claim(others().await?).await);
        self.remove_abandoned_files().await;
        if !others().await?.is_empty() || self.unfinished().await? > ByteCount::ZERO {
            return Ok(false);
        }
        disk.sync_folder().await?;
        Ok(true)
    }
}

/// Names of files that nobody uses any more.
#[derive(Default)]
pub(super) struct AbandonedFiles(Mutex<Vec<String>>);

impl AbandonedFiles {
    /// Takes one of the names.
    pub(super) fn take(&self) -> Option<String> {
        self.names().pop()
    }

    fn names(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock()
    }
}

/// A file that is removed after this is dropped, unless it was published.
pub(super) struct TemporaryFile {
    pub(super) name: String,
    leftovers: Arc<AbandonedFiles>,
    published: AtomicBool,
}

impl TemporaryFile {
    /// Must exist before the file is created.
    pub(super) fn new(name: String, leftovers: &Arc<AbandonedFiles>) -> Self {
        Self {
            name,
            leftovers: Arc::clone(leftovers),
            published: AtomicBool::new(false),
        }
    }

    /// The file has its final name now, and stays.
    pub(super) fn published(&self) {
        self.published.store(true, Ordering::Relaxed);
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if !*self.published.get_mut() {
            let name = std::mem::take(&mut self.name);
            self.leftovers.names().push(name);
        }
    }
}
