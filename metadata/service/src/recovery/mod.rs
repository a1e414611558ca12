//! What a restore needs: the folder of backups, the keys that go into them, the shards that they name, and the copy on the data disks.

pub(crate) mod backup_folder;
pub(crate) mod backup_hold;
pub(crate) mod config;
pub mod disk_copy;

use backup_folder::BackupFolder;
use disk_copy::progress::CopyProgress;
use messages::metadata::MetadataError;
use messages::recovery::{BackupSummary, RecoveryStatus, ServerBackups};
use metadata_core::Core;
use metadata_raft::{ClusterHistory, stored_backups};
use metadata_state::apply::MAX_RETIRED;
use metadata_state::queries::copy_labels::open_copies;
use metadata_state::queries::datasets::versions_left;
use metadata_state::queries::ring_seals::{is_ready_to_remove_keys, kept_keys, open_destruction};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, DELETION_HOLD, INCARNATION, RECOVERY, RING_KEY};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use types::BucketId;

/// Knows this server's backups, and how far the copy on the data disks is.
pub struct Recovery {
    core: Arc<Core>,
    /// The state of this server's backups. `None` if it has no folder for them.
    backups: Mutex<Option<ServerBackups>>,
    disk_copy: Arc<CopyProgress>,
    versions: Arc<Mutex<VersionCount>>,
    needs_key: AtomicBool,
}

/// The last result of [`versions_left`], which reads a row for each data set version.
#[derive(Default)]
struct VersionCount {
    left: Option<(BucketId, u32)>,
    kept_until: Option<Instant>,
}

impl VersionCount {
    /// However often gateways ask, counting takes a hundredth of a core.
    fn recent(&mut self, store: &Store) -> Result<Option<(BucketId, u32)>, StoreError> {
        let now = Instant::now();
        if self.kept_until.is_none_or(|until| until <= now) {
            self.left = versions_left(store)?;
            self.kept_until = Some(now + now.elapsed() * 100);
        }
        Ok(self.left)
    }
}

impl Recovery {
    pub(crate) fn new(core: &Arc<Core>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            backups: Mutex::default(),
            disk_copy: Arc::default(),
            versions: Arc::default(),
            needs_key: AtomicBool::new(true),
        })
    }

    /// For a cluster in one folder, whose metadata and disks are lost together.
    pub fn do_without_key(&self) {
        self.needs_key.store(false, Ordering::Relaxed);
    }

    /// The state of this server's backups. `None` if it has no folder for them.
    pub(super) fn own_backups(&self) -> MutexGuard<'_, Option<ServerBackups>> {
        self.backups.lock()
    }

    pub(crate) fn copy_progress(&self) -> &Arc<CopyProgress> {
        &self.disk_copy
    }

    /// Whether the cluster could be restored. `None` if this server writes no backups.
    pub(crate) async fn recovery(&self) -> Result<Option<RecoveryStatus>, MetadataError> {
        let Some(backups) = self.own_backups().clone() else {
            return Ok(None);
        };
        let versions = Arc::clone(&self.versions);
        let (copy, settings) = (Arc::clone(&self.disk_copy), Arc::clone(&self.core.settings));
        let needs_key = self.needs_key.load(Ordering::Relaxed);
        let read = move |store: &Store| {
            let retired = RECOVERY.get(store, &())?.unwrap_or_default().retired.len();
            let keys = kept_keys(store)?;
            Ok(Some(RecoveryStatus {
                lacks_key: needs_key && keys.recovery_key.is_none(),
                waiting_destruction: waiting_destruction(store)?,
                replacements_left: (retired >= MAX_RETIRED / 2)
                    .then(|| MAX_RETIRED.saturating_sub(retired)),
                versions_left: versions.lock().recent(store)?,
                open_copies: open_copies(store)?,
                disk_copy: Some(copy.status(store, &settings)?),
                backup_hold: backup_hold::status(store, &settings)?,
                keys,
                backups,
                deletions_held: DELETION_HOLD.contains(store, &())?,
                owner_only_buckets: count_owner_only(store)?,
            }))
        };
        self.core.read(read).await
    }

    /// Records the newest backup in a folder, for the status and the metrics.
    pub(super) fn record_newest_backup(&self, folder: &BackupFolder, history: ClusterHistory) {
        let unlisted = folder.list().err();
        metrics::gauge!("strongroom_metadata_backups_unlisted").set(u8::from(unlisted.is_some()));
        let mut stored = stored_backups(&folder.path).unwrap_or_default();
        stored.retain(|backup| history.includes(&backup.about));
        let newest = stored.pop().map(BackupSummary::from);
        let written = newest.as_ref().map_or(0, |newest| newest.written.0);
        metrics::gauge!("strongroom_metadata_backup_timestamp_seconds")
            .set(Duration::from_millis(written).as_secs_f64());
        if let Some(backups) = &mut *self.own_backups() {
            (backups.newest, backups.unlisted) = (newest, unlisted);
        }
    }
}

/// The destruction that waits for a new recovery key.
pub(crate) fn waiting_destruction(store: &Store) -> Result<Option<u64>, StoreError> {
    let Some((number, row)) = open_destruction(store)? else {
        return Ok(None);
    };
    let ring = RING_KEY.get(store, &())?.unwrap_or_default();
    let recovery = RECOVERY.get(store, &())?.unwrap_or_default();
    let waits = row.below == 0
        && recovery.is_stale_for(number)
        && is_ready_to_remove_keys(store, &row, &ring)?;
    Ok(waits.then_some(number))
}

fn count_owner_only(store: &Store) -> Result<u64, StoreError> {
    // Only a restore closes buckets.
    if !INCARNATION.contains(store, &())? {
        return Ok(0);
    }
    let buckets = BUCKETS.scan(store, &[]);
    buckets
        .map(|row| Ok(u64::from(row?.1.bucket.owner_only)))
        .sum()
}
