//! Backups: writes a snapshot file that the cluster's ring key opens. `restore.rs` makes a new metadata server from one.
//!
//! ```text
//! NAME/snapshot   like a server's own snapshot file, but sealed under the cluster's backup key (`seal::key`)
//! NAME/rows-…     the files that it names. Backups share them by hard links
//! NAME/settings   the settings of the server that wrote it
//! NAME/keys       if there is a recovery key: the cluster's keys, sealed for it
//! NAME/about      text: the cluster, the keys that open it, and the last log entry in the backup
//! ```
//!
//! A folder under its final name is complete: it is written under another name, synced, read back, and then renamed.
//! Whoever has the ring key can open it. Every metadata server's key file contains it.
//!
//! A file that is shared with an earlier backup is verified, and written again if it is damaged. Otherwise it would spoil
//! every later backup.

mod builder;
mod export;
mod folder;
mod log_entries;
mod restore;
mod ring_sealer;
mod sealed_block;

pub use builder::{BackupBuilder, is_log_file};
pub use export::{SnapshotExport, applied_position};
pub use folder::{
    BackupDescription, BackupPosition, ClusterHistory, DESCRIPTION_FILE, KEYS_FILE, SETTINGS_FILE,
    SNAPSHOT_FILE, StoredBackup, all_stored_backups, stored_backups,
};
pub use log_entries::LogEntries;
pub use restore::Restore;
pub use ring_sealer::RingSealer;
pub use sealed_block::{BlockPurpose, BlockSealer};

use super::node::RaftNode;
use crate::replicated_log::LogError;
use crate::start_error::RebuildError;
use crate::state_machine::snapshot_schedule::take_snapshot;
use crate::storage::blocking::BlockingMode;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log::LogOpenError;
use crate::storage::snapshot::{Manifest, SnapshotError, SnapshotFile, SnapshotStore};
use disk::{DiskIo, EngineChoice};
use folder::{is_name, prepare, sweep, unfinished};
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use messages::recoding::BackupSpan;
use messages::recovery::RecoveryKeyId;
use metadata_state::queries::recoding::first_unissued_chunk;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::restore::restored_rows::RestoreRowsError;
use metadata_state::store::StoreError;
use metadata_state::tables::{INCARNATION, REVISION, RING_KEY};
use seal::{Provider, RingKey, StorageKey};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use types::{ByteCount, ClusterId};

/// How long writing a snapshot may take. Ten million names take minutes.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// Why a backup or a restore failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The server could not write a snapshot.
    #[error("writing a snapshot of what is applied now")]
    Snapshot(#[from] LogError),
    /// A name is one word of letters, digits, dots, dashes and underscores, and does not begin with a dot.
    #[error("{0:?} is no name for a backup")]
    Name(String),
    /// There is a backup with this name.
    #[error("{} exists", .0.display())]
    Exists(PathBuf),
    /// A folder or file cannot be used.
    #[error("using {}", path.display())]
    Io {
        path: PathBuf,
        /// What went wrong.
        #[source]
        source: io::Error,
    },
    /// The description does not make sense to this build.
    #[error("{} is not the description of a backup", .0.display())]
    About(PathBuf),
    /// The backup's ring key is missing.
    #[error("it was sealed under master key {0}, which these keys do not hold")]
    NoRingKey(u32),
    /// Some of the backup's rows need ring keys that a destruction has erased.
    #[error(
        "some of it is sealed under master keys before {0}, which a destruction has erased: restore a later backup"
    )]
    ErasedRingKeys(u32),
    /// The log after the snapshot has a gap.
    #[error("entry {0} of the log is missing or damaged")]
    Entry(u64),
    /// Somebody who was shut out meanwhile knows the backup's ring key.
    #[error("the master key was replaced meanwhile")]
    RingReplaced,
    /// The backup's snapshot file cannot be read or written.
    #[error("the backup's snapshot")]
    File(#[from] SnapshotError),
    /// The new server's store cannot be created.
    #[error("the new server's store")]
    Store(#[from] StoreError),
    /// The new server's store cannot be filled.
    #[error("loading the backup")]
    Load(#[from] RebuildError),
    /// The rows cannot be changed into those of a cluster that goes on.
    #[error("changing the rows of the backup")]
    Rows(#[from] RestoreRowsError),
    /// The new server's log cannot be created.
    #[error("creating the new server's log")]
    Log(#[from] LogOpenError),
}

/// What a backup has besides the rows. The caller has sealed it.
#[derive(Clone, Debug)]
pub struct BackupAttachments {
    /// Now.
    pub written: WallTime,
    /// Whether deletions are held since a restore.
    pub is_unreleased: bool,
    /// The content of [`SETTINGS_FILE`].
    pub settings: Vec<u8>,
    /// The recovery key, and the content of [`KEYS_FILE`].
    pub keys: Option<(RecoveryKeyId, Vec<u8>)>,
}

fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    let path = path.to_owned();
    |source| BackupError::Io { path, source }
}

fn folder_disk(folder: &Path) -> Result<Arc<dyn DiskIo>, BackupError> {
    disk::open(folder, EngineChoice::Threads).map_err(io_error_at(folder))
}

/// The snapshot files of a backup.
async fn open(
    disk: Arc<dyn DiskIo>,
    provider: Arc<dyn Provider>,
    ring: &RingKey,
    cluster: ClusterId,
) -> Result<SnapshotStore, BackupError> {
    let sealing = FrameSealer::new(provider, StorageKey::for_backups(ring, cluster));
    Ok(SnapshotStore::open(disk, sealing, Arc::default()).await?)
}

impl RaftNode {
    /// Writes a backup of everything that is applied now, as a folder `name` under `under`, which is created if it does
    /// not exist. It writes only the files that no backup there has, finished or not. Unfinished backups are removed,
    /// since only one backup runs at a time.
    ///
    /// # Errors
    /// When a backup with this name exists, this server cannot take a snapshot, or a disk fails.
    pub fn backup<'a>(
        &'a self,
        under: &'a Path,
        name: &'a str,
        provider: Arc<dyn Provider>,
        ring: &'a RingKey,
        cluster: ClusterId,
        attachments: Option<BackupAttachments>,
    ) -> BoxFuture<'a, Result<BackupDescription, BackupError>> {
        Box::pin(async move {
            if !is_name(name) {
                return Err(BackupError::Name(name.to_owned()));
            }
            let (whole, folder) = (under.join(name), unfinished(under, name));
            if whole.exists() {
                return Err(BackupError::Exists(whole));
            }
            // Unfinished backups may take the room that the snapshot needs.
            if self.room.is_short(self.snapshots.likely_next().await).await {
                let left = under.to_owned();
                let swept = BlockingMode::Offload.run(move || sweep(&left)).await;
                swept.map_err(io_error_at(under))??;
            }
            let (current, span) = self.take_current_snapshot(SNAPSHOT_TIMEOUT).await?;
            // The snapshot may have entries from after a replacement that began while it was taken.
            let in_use = RING_KEY.get(&*self.applied_rows(), &())?;
            if in_use.is_some_and(|row| row.is_due() || row.used != ring.version()) {
                return Err(BackupError::RingReplaced);
            }
            let files = current.manifest.as_ref().map(Manifest::names);
            let (place, own, keys) = (under.to_owned(), folder.clone(), (cluster, ring.version()));
            let prepared = move || prepare(&place, &own, keys, &files.unwrap_or_default());
            let prepared = BlockingMode::Offload.run(prepared).await;
            prepared.map_err(io_error_at(under))??;
            let backup = open(folder_disk(&folder)?, provider, ring, cluster).await?;
            let mut about = write_onto(&backup, &current, span, ring, cluster).await?;
            if let Some(attachments) = attachments {
                about.written = Some(attachments.written);
                about.is_unreleased = attachments.is_unreleased;
                write_file(&folder.join(SETTINGS_FILE), &attachments.settings)?;
                if let Some((id, keys)) = attachments.keys {
                    about.recovery_key = Some(id);
                    write_file(&folder.join(KEYS_FILE), &keys)?;
                }
            }
            write_file(&folder.join(DESCRIPTION_FILE), about.text().as_bytes())?;
            let named = sync_folder(&folder)
                .and_then(|()| fs::rename(&folder, &whole))
                .and_then(|()| sync_folder(under));
            named.map_err(io_error_at(&whole))?;
            Ok(about)
        })
    }

    /// The cluster's history, as far as this server has applied the log. In doubt it is shorter.
    pub fn history(&self, cluster: ClusterId) -> ClusterHistory {
        let incarnation = INCARNATION.get(&*self.applied_rows(), &());
        let incarnation = incarnation.ok().flatten().unwrap_or(0);
        ClusterHistory {
            cluster,
            incarnation,
        }
    }

    /// The bytes that a running backup has written, and about how many there will be: first those of the snapshot, then
    /// those of its copy. The second number is 0 until there is a first snapshot to judge by.
    pub fn backup_progress<'a>(
        &'a self,
        under: &'a Path,
        name: &'a str,
    ) -> BoxFuture<'a, (u64, u64)> {
        Box::pin(async move {
            let size = self.snapshots.size().await.get();
            let written = match fs::read_dir(unfinished(under, name)) {
                Ok(files) => {
                    let lengths = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
                    size + lengths.sum::<u64>()
                }
                // The snapshot is written first. A disk that does not answer fails elsewhere.
                Err(_) => self.snapshots.unfinished().await.map_or(0, ByteCount::get),
            };
            (written, 2 * size)
        })
    }

    /// A snapshot file with everything that is applied now, or more, and which locations of blobs it may name.
    async fn take_current_snapshot(
        &self,
        patience: Duration,
    ) -> Result<(Arc<SnapshotFile>, BackupSpan), BackupError> {
        let unreadable = |error: StoreError| LogError::Unavailable(error.to_string());
        // The snapshot lies between these two reads.
        let revision = REVISION
            .get(&*self.applied_rows(), &())
            .map_err(unreadable)?;
        take_snapshot(&self.raft, &self.snapshots, &self.room, patience).await?;
        self.upkeep.mend().await?;
        // A backup under a destruction's new ring key outlives it, and must not have what was deleted.
        let open = open_destruction(&*self.applied_rows()).map_err(unreadable)?;
        let lingers = |file: Arc<SnapshotFile>| {
            (file.manifest.as_ref()).is_some_and(Manifest::has_destroyed_rows)
        };
        if open.is_some_and(|(_, row)| row.begun.is_some())
            || self.snapshots.current().await.is_some_and(lingers)
        {
            self.upkeep.merger().merge_all().await?;
        }
        let current = self.snapshots.current().await;
        let current =
            current.ok_or_else(|| LogError::Unavailable("there is no snapshot".into()))?;
        let span = BackupSpan {
            revision: revision.unwrap_or(0),
            unissued: first_unissued_chunk(&*self.applied_rows()).map_err(unreadable)?,
        };
        Ok((current, span))
    }

    /// Writes the snapshot of a backup to an otherwise empty disk. The caller keeps the description with it.
    ///
    /// # Errors
    /// When this server cannot take a snapshot, or a disk fails.
    pub fn backup_onto<'a>(
        &'a self,
        disk: Arc<dyn DiskIo>,
        provider: Arc<dyn Provider>,
        ring: &'a RingKey,
        cluster: ClusterId,
    ) -> BoxFuture<'a, Result<BackupDescription, BackupError>> {
        Box::pin(async move {
            let (current, span) = self.take_current_snapshot(self.patience).await?;
            let backup = open(disk, provider, ring, cluster).await?;
            write_onto(&backup, &current, span, ring, cluster).await
        })
    }
}

async fn write_onto(
    backup: &SnapshotStore,
    current: &Arc<SnapshotFile>,
    span: BackupSpan,
    ring: &RingKey,
    cluster: ClusterId,
) -> Result<BackupDescription, BackupError> {
    let written = backup.publish(current).await?;
    Ok(BackupDescription {
        cluster,
        ring: ring.version(),
        entry: written.label.applied.map_or(0, |at| at.index),
        written: None,
        recovery_key: None,
        is_unreleased: false,
        span: Some(span),
    })
}

fn write_file(path: &Path, bytes: &[u8]) -> Result<(), BackupError> {
    let written = fs::File::create(path).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync_all()
    });
    written.map_err(io_error_at(path))
}

fn sync_folder(folder: &Path) -> io::Result<()> {
    fs::File::open(folder)?.sync_all()
}
