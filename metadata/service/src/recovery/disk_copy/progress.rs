//! What the rest of the server knows of the copy: which shards may be reclaimed, whether a destruction may end, and the
//! status.

use crate::recovery::Recovery;
use messages::disk_copy::{DiskCopyProgress, DiskCopyStatus};
use messages::metadata::WallTime;
use metadata_core::KnownSettings;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::RECOVERY;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;
use types::DiskId;
use types::cluster_settings::Setting;

const OUT_OF_SPACE: &str = "the disks are full. Delete objects, or add disks: deleted data is reclaimed without waiting for the copy";

#[derive(Default)]
pub(crate) struct CopyProgress {
    /// The copy has every entry from before this cluster time. That stays true under later leaders.
    copied_ms: AtomicU64,
    leadership: Mutex<Option<LeaderProgress>>,
}

/// What is known while this server leads.
pub(super) struct LeaderProgress {
    /// The moment for which `told.complete_at` stands, or else the beginning of the work.
    pub(super) since: Instant,
    pub(super) told: DiskCopyProgress,
    pub(super) is_out_of_space: bool,
    /// No disk that has answered keeps a file that needs an older ring key than this. And the disks that have not.
    pub(super) cleared: Option<(u32, Vec<DiskId>)>,
}

/// Whether the cluster keeps a copy.
pub(super) fn is_wanted(store: &Store, settings: &KnownSettings) -> Result<bool, StoreError> {
    Ok(settings.is_on(Setting::METADATA_ON_DISKS) && has_recovery_key(store)?)
}

pub(super) fn has_recovery_key(store: &Store) -> Result<bool, StoreError> {
    let recovery = RECOVERY.get(store, &())?;
    Ok(recovery.is_some_and(|row| row.key.is_some()))
}

impl CopyProgress {
    /// The last cluster time of which the copy has all deletions. `None` if it has none.
    pub(crate) fn deletions_copied_ms(
        &self,
        store: &Store,
        settings: &KnownSettings,
    ) -> Result<Option<u64>, StoreError> {
        Ok(match is_wanted(store, settings)? {
            true => self.copied_ms.load(Ordering::Acquire).checked_sub(1),
            false => Some(u64::MAX),
        })
    }

    /// The disks that may still have files from before a destruction, which keeps the ring keys from `oldest` on. `None`
    /// while the others are not cleared yet.
    pub(crate) fn uncleared_disks(
        &self,
        store: &Store,
        settings: &KnownSettings,
        oldest: u32,
    ) -> Result<Option<Vec<DiskId>>, StoreError> {
        let was_ever_on = settings.cluster().get(Setting::METADATA_ON_DISKS).is_some()
            || settings.is_on(Setting::METADATA_ON_DISKS);
        if !was_ever_on || !has_recovery_key(store)? {
            return Ok(Some(Vec::new()));
        }
        let cleared = (self.leadership.lock().as_ref()).and_then(|known| known.cleared.clone());
        Ok(cleared.and_then(|(ring, disks)| (ring >= oldest).then_some(disks)))
    }

    pub(crate) fn status(
        &self,
        store: &Store,
        settings: &KnownSettings,
    ) -> Result<DiskCopyStatus, StoreError> {
        Ok(match settings.is_on(Setting::METADATA_ON_DISKS) {
            false => DiskCopyStatus::Off,
            true if !has_recovery_key(store)? => DiskCopyStatus::NoRecoveryKey,
            true => DiskCopyStatus::On(self.told().unwrap_or_default()),
        })
    }

    pub(super) fn told(&self) -> Option<DiskCopyProgress> {
        self.leadership
            .lock()
            .as_ref()
            .map(|known| DiskCopyProgress {
                behind_ms: metadata_raft::time::millis(known.since.elapsed()),
                obstacle: (known.is_out_of_space.then(|| OUT_OF_SPACE.to_owned()))
                    .or(known.told.obstacle.clone()),
                ..known.told.clone()
            })
    }

    pub(super) fn begin(&self) {
        *self.leadership.lock() = Some(LeaderProgress {
            since: Instant::now(),
            told: DiskCopyProgress::default(),
            is_out_of_space: false,
            cleared: None,
        });
    }

    pub(super) fn end(&self) {
        *self.leadership.lock() = None;
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut LeaderProgress)) {
        if let Some(known) = &mut *self.leadership.lock() {
            change(known);
        }
    }

    pub(super) fn note_complete(&self, at: Instant, wall: WallTime, cluster_ms: u64) {
        self.copied_ms.fetch_max(cluster_ms, Ordering::Release);
        self.update(|known| {
            known.since = at;
            known.told.complete_at = Some(wall);
            (known.told.obstacle, known.is_out_of_space) = (None, false);
        });
    }
}

impl Recovery {
    /// Lets everything be reclaimed that was deleted before this cluster time, as if it were in the copy. For full disks,
    /// and for simulations that keep the copy themselves.
    pub fn note_copied(&self, cluster_ms: u64) {
        let copied = &self.disk_copy.copied_ms;
        copied.fetch_max(cluster_ms, Ordering::Release);
    }
}
