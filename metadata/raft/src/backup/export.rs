//! A running server's snapshot and log in plain text, for the copy on the data disks. The caller seals them.

use super::{BackupError, LogEntries, SNAPSHOT_FILE, SNAPSHOT_TIMEOUT};
use crate::node::RaftNode;
use crate::state_machine::snapshot_loader::mark_of;
use crate::storage::frame_file::FrameFile;
use crate::storage::snapshot::{Manifest, SnapshotError, SnapshotFile, SnapshotParts};
use crate::type_config::LogPosition;
use futures::future::BoxFuture;
use metadata_state::store::Store;
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

/// A block ends with the part that takes it beyond this length.
const BLOCK_BYTES: usize = 4 << 20;

/// A snapshot whose files stay on the server's disk while this exists.
pub struct SnapshotExport(Arc<SnapshotFile>);

impl SnapshotExport {
    /// The last entry in it.
    pub fn last(&self) -> Option<LogPosition> {
        self.0.label.applied
    }

    /// Its files with their lengths. The last one is [`SNAPSHOT_FILE`]. The others never change under their names.
    pub fn files(&self) -> Vec<(String, u64)> {
        let rows = self.0.manifest.iter().flat_map(Manifest::files);
        let mut files: Vec<_> = rows.map(|it| (it.id.name.clone(), it.bytes)).collect();
        let of_rows: u64 = files.iter().map(|(_, bytes)| bytes).sum();
        files.push((SNAPSHOT_FILE.to_owned(), self.0.bytes.get() - of_rows));
        files
    }

    /// Sends a file as blocks of `(u32 length ‖ part)*`, until the receiver is gone. Only `Ok` says that they are right.
    pub fn send<'a>(
        &'a self,
        name: &'a str,
        blocks: mpsc::Sender<Vec<u8>>,
    ) -> BoxFuture<'a, Result<(), SnapshotError>> {
        Box::pin(async move {
            if name == SNAPSHOT_FILE {
                return send_blocks(&self.0.frames, blocks).await;
            }
            let sent = async { send_blocks(&self.0.rows.open(name).await?, blocks).await }.await;
            sent.inspect_err(|error| self.0.rows.note_failure(name, error))
        })
    }
}

async fn send_blocks(file: &FrameFile, blocks: mpsc::Sender<Vec<u8>>) -> Result<(), SnapshotError> {
    let (mut parts, mut block) = (SnapshotParts::of(file).await?, Vec::new());
    loop {
        let part = parts.next().await?;
        if let Some(part) = &part {
            let length = u32::try_from(part.len()).expect("a part is far below 4 GiB");
            block.extend_from_slice(&length.to_be_bytes());
            block.extend_from_slice(part);
        }
        if block.len() >= BLOCK_BYTES || part.is_none() && !block.is_empty() {
            let sent = blocks.send(std::mem::take(&mut block)).await;
            sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        }
        if part.is_none() {
            return Ok(());
        }
    }
}

/// The last entry that these rows contain.
pub fn applied_position(store: &Store) -> Option<LogPosition> {
    mark_of(store).ok()?.applied
}

impl RaftNode {
    /// The snapshot that this server has.
    pub fn export_snapshot(&self) -> BoxFuture<'_, Option<SnapshotExport>> {
        Box::pin(async move { self.snapshots.current().await.map(SnapshotExport) })
    }

    /// A snapshot of everything that is applied now. Like a backup, it has no row that a destruction has deleted.
    ///
    /// # Errors
    /// When this server cannot take a snapshot.
    pub fn export_new_snapshot(&self) -> BoxFuture<'_, Result<SnapshotExport, BackupError>> {
        Box::pin(async move {
            let (file, _) = self.take_current_snapshot(SNAPSHOT_TIMEOUT).await?;
            Ok(SnapshotExport(file))
        })
    }

    /// Entries from `first` on, up to `last` or until they have about `bytes`. `None` if the log no longer has `first`.
    /// `last` must be applied.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn export_entries(
        &self,
        first: u64,
        last: u64,
        bytes: usize,
    ) -> BoxFuture<'_, io::Result<Option<LogEntries>>> {
        Box::pin(LogEntries::read(&self.log, (first, last), bytes))
    }
}
