//! The snapshots on one disk: the current one, and how another one takes its place.

use super::part_file::kind_of;
use super::parts::{LABEL, MANIFEST, MANIFEST_LABEL, PartsChecksum};
use super::receiver::InterruptedSnapshot;
use super::temporary_files::{AbandonedFiles, TemporaryFile};
use super::{
    CURRENT, Manifest, PART_BYTES, RowFiles, SnapshotError, SnapshotFile, SnapshotWriter,
    UNFINISHED, label_piece,
};
use crate::storage::frame_file::{FrameFile, FrameSealer};
use crate::storage::log::VerifiedSnapshot;
use crate::type_config::AppliedMark;
use disk::{BLOCK, DiskIo};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::Mutex;
use types::ByteCount;

/// This server's snapshot files: the current one, and unfinished ones.
pub(crate) struct SnapshotStore {
    pub(crate) rows: Arc<RowFiles>,
    verified: Arc<VerifiedSnapshot>,
    current: Mutex<Option<Arc<SnapshotFile>>>,
    /// Held while this server writes a snapshot of its rows.
    pub(crate) building: Mutex<()>,
    /// Held while layers are merged.
    pub(crate) merging: Mutex<()>,
    /// Whether this server leads a member that catches up. That member needs the latest layers next.
    pub(crate) is_followed: AtomicBool,
    /// Set by each step of a merge into the base, and cleared by [`Self::take_merge_progress`].
    pub(super) has_merged: AtomicBool,
    /// Held from a look at the current snapshot until its successor has replaced it.
    publishing: Mutex<()>,
    /// Why the current snapshot could not be opened, if there is one.
    unread: parking_lot::Mutex<Option<SnapshotError>>,
    leftovers: Arc<AbandonedFiles>,
    written: AtomicU64,
    /// The received parts of a snapshot whose transfer broke off.
    pub(super) kept: InterruptedSnapshot,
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
        let rows = Arc::new(RowFiles::new(Arc::clone(&disk), sealing));
        let entries = disk.list().await?;
        for entry in &entries {
            if entry.name.starts_with(UNFINISHED) {
                disk.remove(&entry.name).await?;
            } else if entry.name == CURRENT {
                match SnapshotFile::open(&rows, CURRENT).await {
                    Ok(file) => current = Some(Arc::new(file)),
                    Err(error @ SnapshotError::Version(_)) => return Err(error),
                    Err(error) => unread = Some(error),
                }
            }
        }
        rows.take_over(&entries, current.as_deref(), unread.is_some())
            .await?;
        Ok(Self {
            rows,
            verified,
            current: Mutex::new(current),
            building: Mutex::default(),
            merging: Mutex::default(),
            is_followed: AtomicBool::new(false),
            has_merged: AtomicBool::new(false),
            publishing: Mutex::default(),
            unread: parking_lot::Mutex::new(unread),
            leftovers: Arc::default(),
            written: AtomicU64::new(0),
            kept: InterruptedSnapshot::default(),
        })
    }

    pub(crate) async fn current(&self) -> Option<Arc<SnapshotFile>> {
        self.current.lock().await.clone()
    }

    /// Whether the current snapshot may not be sent before a merge has ended, and that merge has advanced since the last
    /// call. It never waits for the disk.
    pub(crate) fn take_merge_progress(&self) -> bool {
        let current = self.current.try_lock();
        current.is_ok_and(|current| {
            current
                .as_ref()
                .is_some_and(|file| file.has_destroyed_rows())
                && self.has_merged.swap(false, Ordering::Relaxed)
        })
    }

    /// About how many bytes the rows have: nothing counts them, but the snapshot has about as many.
    pub(crate) async fn likely_row_bytes(&self) -> Option<ByteCount> {
        self.current().await.map(|file| file.bytes)
    }

    /// Whether there is a current snapshot that could not be opened.
    pub(crate) fn is_unread(&self) -> bool {
        self.unread().is_some()
    }

    fn unread(&self) -> parking_lot::MutexGuard<'_, Option<SnapshotError>> {
        self.unread.lock()
    }

    /// The current snapshot's size. Zero if there is none.
    pub(crate) async fn size(&self) -> ByteCount {
        let current = self.current().await;
        current.map_or(ByteCount::ZERO, |file| file.bytes)
    }

    /// About how many bytes the next snapshot writes. Zero if there is none to judge by.
    pub(crate) async fn likely_next(&self) -> ByteCount {
        let current = self.current().await;
        current.map_or(ByteCount::ZERO, |file| file.likely_next())
    }

    /// Lets the log be purged up to the current snapshot without reading its files of rows, which were read back when
    /// they were written. Returns false for a snapshot without a manifest.
    pub(crate) async fn trust_manifest(&self) -> Result<bool, SnapshotError> {
        let current = self.current().await;
        let Some(file) = current.filter(|file| file.manifest.is_some()) else {
            return Ok(false);
        };
        // The last process may have ended between the rename and its sync.
        self.rows.disk.sync_folder().await?;
        self.allow_purge(&file);
        Ok(true)
    }

    fn allow_purge(&self, file: &SnapshotFile) {
        if let Some(at) = file.label.applied {
            self.verified.raise(at.index);
        }
    }

    /// Reads the current snapshot to its end, if there is one. From then on the log may be purged up to it.
    pub(crate) async fn verify_current(&self) -> Result<Option<Arc<SnapshotFile>>, SnapshotError> {
        let Some(file) = self.current().await else {
            return self.unread().take().map_or(Ok(None), Err);
        };
        file.verify().await?;
        self.allow_purge(&file);
        Ok(Some(file))
    }

    /// Stops using an unreadable current snapshot. There is none afterwards.
    pub(crate) async fn forget_current(&self) {
        *self.current.lock().await = None;
    }

    /// Creates a file for a state with this label.
    pub(crate) async fn begin(&self, label: &AppliedMark) -> Result<SnapshotWriter, SnapshotError> {
        self.begin_with(label_piece(LABEL, label)).await
    }

    /// Creates the kind of file that begins with this part.
    pub(super) async fn begin_with(&self, first: Vec<u8>) -> Result<SnapshotWriter, SnapshotError> {
        let kind = kind_of(&first)?;
        self.remove_abandoned_files().await;
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let unfinished = TemporaryFile::new(format!("{UNFINISHED}{number}"), &self.leftovers);
        let (disk, sealing) = (self.rows.disk.as_ref(), &self.rows.sealing);
        let frames =
            FrameFile::create(disk, &unfinished.name, kind, 0, ByteCount::ZERO, sealing).await?;
        let mut writer = SnapshotWriter {
            frames,
            kind,
            unfinished,
            at: BLOCK as u64,
            next: 0,
            sum: PartsChecksum::default(),
            first: Vec::new(),
        };
        writer.add(&first).await?;
        writer.first = first;
        Ok(writer)
    }

    /// Completes a file: syncs it, and reads it back from the disk. It is not the current snapshot yet.
    pub(crate) async fn finish(
        &self,
        mut writer: SnapshotWriter,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        writer.end().await?;
        let mut file = SnapshotFile::open(&self.rows, &writer.unfinished.name).await?;
        file.unfinished = Some(writer.unfinished);
        file.pieces().await?.verify().await?;
        Ok(Arc::new(file))
    }

    /// Removes files that are unfinished or no longer needed, and that nobody uses any more.
    pub(crate) async fn remove_abandoned_files(&self) {
        while let Some(name) = self.leftovers.take() {
            match self.rows.disk.remove(&name).await {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                // The next start removes it.
                Err(error) => {
                    tracing::debug!(%error, name, "an unfinished snapshot stays for now");
                }
            }
        }
        self.rows.remove_unused().await;
    }

    /// Makes a finished file the current snapshot, unless the current one is at least as new. A file on another
    /// server's disk is copied first.
    pub(crate) async fn publish(
        &self,
        file: &Arc<SnapshotFile>,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let received = if Arc::ptr_eq(&file.rows.disk, &self.rows.disk) {
            Arc::clone(file)
        } else {
            self.receive(file).await?
        };
        let _publishing = self.publishing.lock().await;
        match self.current().await {
            Some(newer) if newer.label.applied >= received.label.applied => Ok(newer),
            _ => self.make_current(&received).await,
        }
    }

    /// Replaces the current snapshot by the manifest that `next` makes of it. Its new files must be written and claimed.
    ///
    /// # Errors
    /// [`SnapshotError::Superseded`] when `next` returns nothing, or an older label than the current one.
    pub(crate) async fn revise(
        &self,
        next: impl FnOnce(Option<&SnapshotFile>) -> Option<(AppliedMark, Manifest)>,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let _publishing = self.publishing.lock().await;
        let current = self.current().await;
        let (label, manifest) = next(current.as_deref()).ok_or(SnapshotError::Superseded)?;
        if current.is_some_and(|current| current.label.applied > label.applied) {
            return Err(SnapshotError::Superseded);
        }
        self.make_current(&self.write_manifest(&label, &manifest).await?)
            .await
    }

    pub(super) async fn write_manifest(
        &self,
        label: &AppliedMark,
        manifest: &Manifest,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let mut writer = self.begin_with(label_piece(MANIFEST_LABEL, label)).await?;
        for piece in types::codec::encode(manifest).chunks(PART_BYTES) {
            writer.add(&[&[MANIFEST], piece].concat()).await?;
        }
        self.finish(writer).await
    }

    async fn make_current(
        &self,
        file: &Arc<SnapshotFile>,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let Some(unfinished) = &file.unfinished else {
            return Ok(Arc::clone(file));
        };
        // An abandoned file may still be on its way to being renamed, and must not arrive after this one.
        self.remove_abandoned_files().await;
        let disk = &self.rows.disk;
        if let Some(manifest) = &file.manifest {
            if !self.rows.note_missing(manifest, &disk.list().await?) {
                return Err(SnapshotError::Damaged("a file of rows is missing"));
            }
            disk.sync_folder().await?;
        }
        // Until the folder is synced, a power cut may leave either manifest.
        self.rows.pinned().extend_from_slice(&file.claims);
        let mut current = self.current.lock().await;
        disk.rename(&unfinished.name, CURRENT).await?;
        unfinished.published();
        disk.sync_folder().await?;
        let published = Arc::new(SnapshotFile::open(&self.rows, CURRENT).await?);
        // The log is purged up to this label.
        if (&published.label, &published.manifest) != (&file.label, &file.manifest) {
            return Err(SnapshotError::Damaged("its label"));
        }
        self.rows.pinned().clone_from(&published.claims);
        self.allow_purge(&published);
        // A merge leaves the label as it is, and says nothing about a transfer.
        if (current.as_ref()).is_none_or(|before| before.label != published.label) {
            self.kept.outdated_by(&published.label);
            self.rows.keep_spares(&[]);
        }
        *current = Some(Arc::clone(&published));
        self.rows.changed.notify_one();
        Ok(published)
    }
}
