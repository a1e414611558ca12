//! Makes the folder of a backup from what is left of a cluster: the copy on its data disks, or a surviving server.
//!
//! Besides a snapshot, such a folder has the log entries after it, in the files `log-0`, `log-1` and so on. It lives only
//! as long as the restore that it serves.
//!
//! A surviving server contributes its whole log. Clients may have got answers for entries that it did not know to be
//! committed.

use super::{
    BackupDescription, BackupError, BlockPurpose, BlockSealer, DESCRIPTION_FILE, LogEntries,
    folder_disk, io_error_at, open, write_file,
};
use crate::storage::frame_file::FrameSealer;
use crate::storage::log::{self, LogConfig};
use crate::storage::snapshot::{
    IncomingSnapshot, SnapshotError, SnapshotReceiver, SnapshotStore, encode_rows,
};
use crate::type_config::{AppliedMark, LogPosition};
use futures::future::LocalBoxFuture;
use messages::metadata::WallTime;
use seal::{RingKey, StorageKey};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use types::{ByteCount, codec};

const LOG_PREFIX: &str = "log-";
/// About how long a file of entries is that comes from a surviving server.
const LOG_FILE_BYTES: usize = 8 << 20;

pub(super) fn log_file(number: u64) -> String {
    format!("{LOG_PREFIX}{number}")
}

/// Whether this is the name of a file with log entries in a backup.
pub fn is_log_file(name: &str) -> bool {
    let number = name.strip_prefix(LOG_PREFIX);
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

/// A backup that is being put together.
pub struct BackupBuilder {
    folder: PathBuf,
    sealer: BlockSealer,
    ring: RingKey,
    snapshots: Arc<SnapshotStore>,
    incoming: Option<(SnapshotReceiver, IncomingSnapshot)>,
    log_files: u64,
    last: Option<LogPosition>,
}

impl BackupBuilder {
    /// Begins a backup under this ring key in an empty folder.
    ///
    /// # Errors
    /// When the folder cannot be used.
    pub fn new(
        folder: &Path,
        sealer: BlockSealer,
        ring: RingKey,
    ) -> LocalBoxFuture<'_, Result<Self, BackupError>> {
        Box::pin(async move {
            let provider = Arc::clone(&sealer.provider);
            let snapshots = open(folder_disk(folder)?, provider, &ring, sealer.cluster).await?;
            Ok(Self {
                folder: folder.to_owned(),
                sealer,
                ring,
                snapshots: Arc::new(snapshots),
                incoming: None,
                log_files: 0,
                last: None,
            })
        })
    }

    /// Adds the next block of a file, as [`super::SnapshotExport::send`] has made it.
    ///
    /// # Errors
    /// When it is no such block, or the folder cannot be written.
    pub fn add_block<'a>(
        &'a mut self,
        mut block: &'a [u8],
    ) -> LocalBoxFuture<'a, Result<(), BackupError>> {
        Box::pin(async move {
            while !block.is_empty() {
                let split = block.split_first_chunk().and_then(|(length, rest)| {
                    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
                });
                let (part, rest) = split.ok_or(SnapshotError::Damaged("a block"))?;
                match &mut self.incoming {
                    Some((_, incoming)) => incoming.add(part).await?,
                    None => {
                        let mut receiver = SnapshotReceiver::of(&self.snapshots).await;
                        let incoming = receiver.begin(None, part).await?;
                        self.incoming = Some((receiver, incoming));
                    }
                }
                block = rest;
            }
            Ok(())
        })
    }

    /// Completes the file whose blocks were added. The files of rows come before the manifest.
    ///
    /// # Errors
    /// When the file is not whole, or the folder cannot be written.
    pub fn end_file(&mut self) -> LocalBoxFuture<'_, Result<(), BackupError>> {
        Box::pin(async move {
            let incoming = self.incoming.take();
            let (receiver, incoming) = incoming.ok_or(SnapshotError::Damaged("a file is empty"))?;
            if let Some(file) = receiver.finish(incoming).await? {
                self.last = self.snapshots.publish(&file).await?.label.applied;
            }
            Ok(())
        })
    }

    /// Adds entries after the snapshot. They may begin with some that the backup has.
    ///
    /// # Errors
    /// When entries before them are missing, or the folder cannot be written.
    pub fn add_entries(&mut self, entries: &LogEntries) -> Result<(), BackupError> {
        let next = self.last.map_or(0, |at| at.index + 1);
        if entries.first().is_some_and(|first| first.index > next) {
            return Err(BackupError::Entry(next));
        }
        let sealed = (self.sealer).seal(&self.ring, BlockPurpose::Log, &codec::encode(entries));
        write_file(&self.folder.join(log_file(self.log_files)), &sealed)?;
        self.log_files += 1;
        self.last = self.last.max(entries.last());
        Ok(())
    }

    /// Adds the snapshot and the whole log of a stopped server, also the entries that it did not know to be committed:
    /// their clients may have got an answer. `log` is a copy of its folder `log`, and is changed as by a start.
    ///
    /// # Errors
    /// When its files are damaged, or the folder cannot be written.
    pub fn add_server<'a>(
        &'a mut self,
        log: &'a Path,
        storage: StorageKey,
    ) -> LocalBoxFuture<'a, Result<(), BackupError>> {
        Box::pin(async move {
            let disk = folder_disk(log)?;
            let sealing = FrameSealer::new(Arc::clone(&self.sealer.provider), storage);
            let sizes = LogConfig {
                segment: ByteCount::new(1 << 20),
                cache: ByteCount::ZERO,
            };
            let opened = log::open(Arc::clone(&disk), sizes, sealing.clone(), Arc::default());
            let (writer, view, task) = opened.await?;
            let own = SnapshotStore::open(disk, sealing, Arc::default()).await?;
            let snapshot = match own.verify_current().await? {
                Some(file) => file,
                None => {
                    let mut empty = self.snapshots.begin(&AppliedMark::default()).await?;
                    empty.add(&encode_rows(&[])).await?;
                    self.snapshots.finish(empty).await?
                }
            };
            self.last = self.snapshots.publish(&snapshot).await?.label.applied;
            while let Some(last) = view.last().filter(|last| Some(*last) > self.last) {
                let next = self.last.map_or(0, |at| at.index + 1);
                let read = LogEntries::read(&view, (next, last.index), LOG_FILE_BYTES).await;
                let read = read.map_err(io_error_at(log))?;
                let read = read.filter(|entries| entries.last() > self.last);
                self.add_entries(&read.ok_or(BackupError::Entry(next))?)?;
            }
            drop(writer);
            task.ended().await;
            Ok(())
        })
    }

    /// The last entry so far.
    pub fn last(&self) -> Option<LogPosition> {
        self.last
    }

    /// Completes the backup. `written` is the time of its last entry, as far as that is known.
    ///
    /// # Errors
    /// When it has no entry, or the folder cannot be written.
    pub fn finish(self, written: WallTime) -> Result<BackupDescription, BackupError> {
        let about = BackupDescription {
            cluster: self.sealer.cluster,
            ring: self.ring.version(),
            entry: self.last.ok_or(BackupError::Entry(0))?.index,
            written: Some(written),
            recovery_key: None,
            is_unreleased: false,
            span: None,
        };
        write_file(&self.folder.join(DESCRIPTION_FILE), about.text().as_bytes())?;
        Ok(about)
    }
}
