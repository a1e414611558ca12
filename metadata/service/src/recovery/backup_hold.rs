//! The leader's part in holding deleted data for the newest scheduled backup: it records the backups, and decides when
//! the hold ends early. `metadata-state` has the rules for each blob.

use super::Recovery;
use messages::metadata::MetadataError;
use messages::recovery::{BackupHold, HeldFor};
use metadata_core::KnownSettings;
use metadata_state::command::{Command, HoldCommand, NamespaceCommand};
use metadata_state::feature_level::{self, HELD_SHARDS};
use metadata_state::queries::ring_seals::kept_keys;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BACKUP_HOLD, DELETION_HOLD, HoldingBackup};
use std::sync::Arc;
use types::DiskId;
use types::cluster_settings::Setting;

const HOUR_MS: u64 = 3_600_000;

impl Recovery {
    /// Proposes a change of the hold. Does nothing below its feature level.
    ///
    /// # Errors
    /// When this server does not lead.
    pub async fn change_hold(&self, command: HoldCommand) -> Result<(), MetadataError> {
        if self.core.read_few(has_holds).await? {
            let command = Command::Namespace(NamespaceCommand::Hold(command));
            self.core.propose(command).await?;
        }
        Ok(())
    }

    /// Whether the hold needs a new scheduled backup: it has none, its backup is `backup_hours` old or has other keys, or
    /// an earlier leader has left one unfinished. Not after a restore, while all deletions are held anyway.
    ///
    /// # Errors
    /// When the rows cannot be read now.
    pub async fn hold_needs_backup(&self) -> Result<bool, MetadataError> {
        let every_ms = backup_interval_ms(&self.core.settings);
        let read = move |store: &Store| {
            if !has_holds(store)? || DELETION_HOLD.contains(store, &())? {
                return Ok(false);
            }
            let hold = BACKUP_HOLD.get(store, &())?.unwrap_or_default();
            let (Some(newest), None) = (hold.newest, hold.writing) else {
                return Ok(true);
            };
            let kept = kept_keys(store)?;
            if kept.recovery_key.is_some() && hold.keys != (kept.ring, kept.recovery_key) {
                return Ok(true);
            }
            let age_ms = cluster_time_ms(store)?.saturating_sub(newest.began_ms);
            Ok(every_ms.is_some_and(|every_ms| age_ms >= every_ms))
        };
        self.core.read_few(read).await
    }

    /// What is held for which backup. `None` below the feature level, and without a schedule.
    ///
    /// # Errors
    /// When the rows cannot be read now.
    pub async fn backup_hold(&self) -> Result<Option<BackupHold>, MetadataError> {
        let settings = Arc::clone(&self.core.settings);
        let read = move |store: &Store| status(store, &settings);
        self.core.read_few(read).await
    }
}

/// The next command that ends a hold or releases blobs. `full_disk` is a disk that is too full for held shards.
pub(crate) fn due_command(
    store: &Store,
    settings: &KnownSettings,
    full_disk: Option<DiskId>,
) -> Result<Option<HoldCommand>, StoreError> {
    let Some(hold) = BACKUP_HOLD.get(store, &())? else {
        return Ok(None);
    };
    let now_ms = cluster_time_ms(store)?;
    let intervals_ago = |count: u64| match backup_interval_ms(settings) {
        Some(every_ms) => now_ms.saturating_sub(every_ms.saturating_mul(count)),
        None => u64::MAX,
    };
    let (began_before_ms, earlier_before_ms) = (intervals_ago(2), intervals_ago(1));
    if hold.backups().any(|it| it.began_ms < began_before_ms)
        || hold
            .earlier
            .iter()
            .any(|it| it.began_ms < earlier_before_ms)
    {
        return Ok(Some(HoldCommand::Expire {
            began_before_ms,
            earlier_before_ms,
        }));
    }
    if let Some(disk) = full_disk
        && hold.held.blobs > 0
    {
        return Ok(Some(HoldCommand::ReleaseEarly { disk }));
    }
    Ok(hold.unchecked_from.map(|_| HoldCommand::ReleaseUnnamed))
}

pub(super) fn status(
    store: &Store,
    settings: &KnownSettings,
) -> Result<Option<BackupHold>, StoreError> {
    if !has_holds(store)? || backup_interval_ms(settings).is_none() {
        return Ok(None);
    }
    let hold = BACKUP_HOLD.get(store, &())?.unwrap_or_default();
    let shown = |backup: HoldingBackup| HeldFor {
        name: backup.name,
        server: backup.server,
        released_early: backup.released_early,
    };
    Ok(Some(BackupHold {
        bytes: hold.held.bytes,
        backup: hold.newest.map(shown),
        earlier: hold.earlier.into_iter().map(shown).collect(),
    }))
}

fn has_holds(store: &Store) -> Result<bool, StoreError> {
    Ok(feature_level::of_namespace(store)? >= HELD_SHARDS)
}

/// `None` without a schedule.
fn backup_interval_ms(settings: &KnownSettings) -> Option<u64> {
    let hours = settings.number(Setting::BACKUP_HOURS)?;
    Some(hours.saturating_mul(HOUR_MS))
}
