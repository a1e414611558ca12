//! Snapshot files: this server's state at one log entry. Together with the log they are the only truth.
//!
//! ```text
//! header block | label | rows … | mutations … | trailer
//! ```
//!
//! Every part after the header is one sealed frame (`frame_file.rs`). Its first byte says what it contains:
//!
//! ```text
//! L   `types::codec` of the label: last entry in the state, and the membership
//!     (a server that scans its own rows leaves room for it, filled with zeros, since it knows the last entry only at the end)
//! R   rows in order of key:      (u32 length ‖ key ‖ u32 length ‖ value)*
//! M   changes of rows that were already scanned, in order, between rows or after them:
//!                                (u32 length ‖ key ‖ 0 | 1 ‖ u32 length ‖ value)*
//! T   `types::codec` of the trailer: the counts, and SHA-256 over (u32 length ‖ frame)* before it
//! ```
//!
//! The state at the label consists of all rows with all mutations applied. If a row changes before it is scanned, the
//! scan sees the change. If it changes afterwards, the change is a mutation. Some changes are both.
//!
//! Invariants: a file named `snapshot` is always complete and verified, because each file is written under another
//! name, synced and read back before it is renamed. An older snapshot never replaces a newer one. [`VerifiedSnapshot`]
//! rises only after all of this, and only then may the log be purged.

mod part_file;
mod parts;
mod receiver;
mod temporary_files;

pub(crate) use part_file::{SnapshotParts, SnapshotWriter};
pub(crate) use parts::{RowChanges, decode_part, encode_mutations, encode_rows};
pub(crate) use receiver::{IncomingSnapshot, ResumePoint, SnapshotReceiver};

use crate::storage::frame_file::{FrameError, FrameFile, FrameFileKind, FrameSealer};
use crate::storage::log::VerifiedSnapshot;
use crate::storage::throttle::Throttle;
use crate::type_config::AppliedMark;
use disk::{BLOCK, DiskIo};
use parts::{LABEL, PartsChecksum};
use receiver::InterruptedSnapshot;
use seal::frame::FileId;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError};
use temporary_files::{AbandonedFiles, TemporaryFile};
use tokio::sync::Mutex;
use types::{ByteCount, ByteOffset};

pub(crate) const CURRENT: &str = "snapshot";
const UNFINISHED: &str = "snapshot-new-";

/// Why a snapshot cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The disk failed.
    #[error("the snapshot's disk failed")]
    Disk(#[from] io::Error),
    /// A later build has written it.
    #[error("the snapshot has format version {0}, which this build does not know")]
    Version(u32),
    /// Another snapshot was installed while this one was made.
    #[error("another snapshot was installed meanwhile")]
    Superseded,
    /// The bytes are damaged, or come from another server.
    #[error("the snapshot file is damaged: {0}")]
    Damaged(&'static str),
}

impl From<FrameError> for SnapshotError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(source) => Self::Disk(source),
            FrameError::Version(version) => Self::Version(version),
            FrameError::Header => Self::Damaged("its header"),
            FrameError::Damaged { .. } => Self::Damaged("a frame"),
            FrameError::DoesNotOpen { .. } => {
                Self::Damaged("a frame does not open under this server's storage key")
            }
        }
    }
}

/// A snapshot file on this server's disk.
pub(crate) struct SnapshotFile {
    disk: Arc<dyn DiskIo>,
    frames: FrameFile,
    /// Present until the file is the current snapshot.
    unfinished: Option<TemporaryFile>,
    pub(crate) label: AppliedMark,
    pub(crate) bytes: ByteCount,
}

impl std::fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "snapshot at {:?}", self.label.applied)
    }
}

impl SnapshotFile {
    async fn open(
        disk: &Arc<dyn DiskIo>,
        name: &str,
        sealing: &FrameSealer,
    ) -> Result<Self, SnapshotError> {
        let frames = FrameFile::open(disk.as_ref(), name, FrameFileKind::Snapshot, sealing).await?;
        let bytes = frames.file.length().await?;
        let first = frames.frames().await?.next().await?;
        let label = label_of(first.as_ref().map_or(&[], |frame| &frame.plain))?;
        Ok(Self {
            disk: Arc::clone(disk),
            frames,
            unfinished: None,
            label,
            bytes,
        })
    }

    /// The file's id, which no other file has.
    pub(crate) fn id(&self) -> FileId {
        self.frames.id()
    }

    /// Reads the whole file, and compares it with its trailer.
    pub(crate) async fn verify(&self) -> Result<(), SnapshotError> {
        let mut pieces = self.pieces().await?;
        while pieces.next().await?.is_some() {}
        Ok(())
    }

    /// The label, rows and mutations of the file, in order. The end is reached only if everything before it matches the
    /// trailer.
    pub(crate) async fn pieces(&self) -> Result<SnapshotParts<'_>, SnapshotError> {
        Ok(SnapshotParts {
            frames: self.frames.frames().await?,
            sum: PartsChecksum::default(),
        })
    }
}

/// How much longer a label may become during a scan: enough for some tens of servers.
const LABEL_ROOM: usize = 2048;

/// Encodes a label as the first part.
fn label_piece(label: &AppliedMark) -> Vec<u8> {
    let mut piece = vec![LABEL];
    piece.extend_from_slice(&types::codec::encode(label));
    piece
}

/// Decodes the label from the first part.
pub(crate) fn label_of(piece: &[u8]) -> Result<AppliedMark, SnapshotError> {
    let body = piece.strip_prefix(&[LABEL]);
    let label = body.and_then(|body| types::codec::decode(body).ok());
    label.ok_or(SnapshotError::Damaged("its label"))
}

/// This server's snapshot files: the current one, and unfinished ones.
pub(crate) struct SnapshotStore {
    disk: Arc<dyn DiskIo>,
    sealing: FrameSealer,
    verified: Arc<VerifiedSnapshot>,
    current: Mutex<Option<Arc<SnapshotFile>>>,
    /// Why the current snapshot could not be opened, if there is one.
    unread: std::sync::Mutex<Option<SnapshotError>>,
    leftovers: Arc<AbandonedFiles>,
    written: AtomicU64,
    /// The received parts of a snapshot whose transfer broke off.
    kept: InterruptedSnapshot,
}

impl SnapshotStore {
    /// Finds the current snapshot, and removes unfinished ones. If the current one is unreadable,
    /// [`SnapshotStore::verify_current`] returns the error, since the snapshot may not be needed.
    ///
    /// # Errors
    /// When the disk cannot be listed, or a later build has written the file.
    pub(crate) async fn open(
        disk: Arc<dyn DiskIo>,
        sealing: FrameSealer,
        verified: Arc<VerifiedSnapshot>,
    ) -> Result<Self, SnapshotError> {
        let (mut current, mut unread) = (None, None);
        for entry in disk.list().await? {
            if entry.name.starts_with(UNFINISHED) {
                disk.remove(&entry.name).await?;
            } else if entry.name == CURRENT {
                match SnapshotFile::open(&disk, CURRENT, &sealing).await {
                    Ok(file) => current = Some(Arc::new(file)),
                    Err(error @ SnapshotError::Version(_)) => return Err(error),
                    Err(error) => unread = Some(error),
                }
            }
        }
        Ok(Self {
            disk,
            sealing,
            verified,
            current: Mutex::new(current),
            unread: std::sync::Mutex::new(unread),
            leftovers: Arc::default(),
            written: AtomicU64::new(0),
            kept: InterruptedSnapshot::default(),
        })
    }

    pub(crate) async fn current(&self) -> Option<Arc<SnapshotFile>> {
        self.current.lock().await.clone()
    }

    /// Whether there is a current snapshot that could not be opened.
    pub(crate) fn is_unread(&self) -> bool {
        self.unread().is_some()
    }

    fn unread(&self) -> std::sync::MutexGuard<'_, Option<SnapshotError>> {
        self.unread.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current snapshot's size. Zero if there is none.
    pub(crate) async fn size(&self) -> ByteCount {
        let current = self.current().await;
        current.map_or(ByteCount::ZERO, |file| file.bytes)
    }

    /// Reads the current snapshot to its end, if there is one. From then on the log may be purged up to it.
    pub(crate) async fn verify_current(&self) -> Result<Option<Arc<SnapshotFile>>, SnapshotError> {
        let Some(file) = self.current().await else {
            return self.unread().take().map_or(Ok(None), Err);
        };
        file.verify().await?;
        if let Some(at) = file.label.applied {
            self.verified.raise(at.index);
        }
        Ok(Some(file))
    }

    /// Stops using an unreadable current snapshot. There is none afterwards.
    pub(crate) async fn forget_current(&self) {
        *self.current.lock().await = None;
    }

    /// Creates a file for a state with this label.
    pub(crate) async fn begin(&self, label: &AppliedMark) -> Result<SnapshotWriter, SnapshotError> {
        self.begin_with(label_piece(label)).await
    }

    /// Creates a file for a scan of the rows. It gets the current label for now, and has room for the final one.
    pub(crate) async fn begin_scan(
        &self,
        label: &AppliedMark,
    ) -> Result<SnapshotWriter, SnapshotError> {
        let mut piece = label_piece(label);
        piece.resize(piece.len() + LABEL_ROOM, 0);
        self.begin_with(piece).await
    }

    async fn begin_with(&self, label: Vec<u8>) -> Result<SnapshotWriter, SnapshotError> {
        self.remove_abandoned_files().await;
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let unfinished = TemporaryFile::new(format!("{UNFINISHED}{number}"), &self.leftovers);
        let disk = self.disk.as_ref();
        let frames = FrameFile::create(
            disk,
            &unfinished.name,
            FrameFileKind::Snapshot,
            0,
            ByteCount::ZERO,
            &self.sealing,
        )
        .await?;
        let mut writer = SnapshotWriter {
            frames,
            unfinished,
            at: BLOCK as u64,
            next: 0,
            sum: PartsChecksum::default(),
            label: 0,
        };
        writer.add(&label).await?;
        writer.label = label.len();
        Ok(writer)
    }

    /// Completes a file whose label is only known now. Reads everything back from the disk to compute the trailer, and
    /// then reads the trailer back as well. The file is not the current snapshot yet.
    pub(crate) async fn finish_scan(
        &self,
        mut writer: SnapshotWriter,
        label: &AppliedMark,
        mut rests: Throttle,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let mut piece = label_piece(label);
        if piece.len() > writer.label {
            return Err(io::Error::other("the membership grew beyond the room for it").into());
        }
        piece.resize(writer.label, 0);
        let first = writer.frames.encode(0, &piece);
        let at = ByteOffset::new(BLOCK as u64);
        writer.frames.file.write(at, first).await?;
        writer.frames.file.sync().await?;
        let mut sum = PartsChecksum::default();
        let mut frames = writer.frames.frames().await?;
        for number in 0..writer.next {
            let frame = frames.next().await?;
            let frame = frame.ok_or(SnapshotError::Damaged("it ends early"))?;
            if number == 0 && frame.plain != piece {
                return Err(SnapshotError::Damaged("its label"));
            }
            sum.add(&frame.plain)?;
            rests.pause().await;
        }
        drop(frames);
        if sum.trailer().counts() != writer.sum.trailer().counts() {
            return Err(SnapshotError::Damaged("it is not what was written"));
        }
        writer.sum = sum;
        let at = u32::try_from(writer.at / BLOCK as u64).expect("files stay below 16 TiB");
        let trailer = writer.end().await?;
        if writer.frames.read(at).await? != trailer {
            return Err(SnapshotError::Damaged("its trailer"));
        }
        self.finished(writer).await
    }

    /// Completes a file: syncs it, and reads it back from the disk. It is not the current snapshot yet.
    pub(crate) async fn finish(
        &self,
        mut writer: SnapshotWriter,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        writer.end().await?;
        let file = self.finished(writer).await?;
        file.verify().await?;
        Ok(file)
    }

    /// Opens a completely written file.
    async fn finished(&self, writer: SnapshotWriter) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let name = &writer.unfinished.name;
        let mut file = SnapshotFile::open(&self.disk, name, &self.sealing).await?;
        file.unfinished = Some(writer.unfinished);
        Ok(Arc::new(file))
    }

    /// Removes files that are unfinished or no longer needed, and that nobody uses any more.
    pub(crate) async fn remove_abandoned_files(&self) {
        while let Some(name) = self.leftovers.take() {
            match self.disk.remove(&name).await {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                // The next start removes it.
                Err(error) => {
                    tracing::debug!(%error, name, "an unfinished snapshot stays for now");
                }
            }
        }
    }

    /// Makes a finished file the current snapshot, unless the current one is at least as new. A file on another
    /// server's disk is copied first.
    pub(crate) async fn publish(
        &self,
        file: &Arc<SnapshotFile>,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let received = if Arc::ptr_eq(&file.disk, &self.disk) {
            Arc::clone(file)
        } else {
            self.receive(file).await?
        };
        let file = &received;
        let mut current = self.current.lock().await;
        if let Some(newer) = current.as_ref()
            && newer.label.applied >= file.label.applied
        {
            return Ok(Arc::clone(newer));
        }
        let Some(unfinished) = &file.unfinished else {
            return Ok(received);
        };
        self.disk.rename(&unfinished.name, CURRENT).await?;
        unfinished.published();
        self.disk.sync_folder().await?;
        let published = SnapshotFile::open(&self.disk, CURRENT, &self.sealing).await?;
        // The log is purged up to this label.
        if published.label != file.label {
            return Err(SnapshotError::Damaged("its label"));
        }
        let published = Arc::new(published);
        if let Some(at) = published.label.applied {
            self.verified.raise(at.index);
        }
        self.kept.outdated_by(&published.label);
        *current = Some(Arc::clone(&published));
        Ok(published)
    }

    /// Copies another server's snapshot into a finished file, sealed under this server's key. An interrupted copy is
    /// removed later.
    pub(crate) async fn receive(
        &self,
        from: &SnapshotFile,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let mut writer = self.begin(&from.label).await?;
        let mut pieces = from.pieces().await?;
        while let Some(piece) = pieces.next().await? {
            if piece.first() != Some(&LABEL) {
                writer.add(&piece).await?;
            }
        }
        self.finish(writer).await
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) use tests::contents;
