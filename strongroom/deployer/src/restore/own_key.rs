//! Chooses among the recovery keys in the operator's folder, if the command names none.

use super::super::data_disks::DataDisks;
use anyhow::{Result, ensure};
use messages::recovery::RecoveryKeyId;
use metadata::disk_copy::{CopyReadError, CopySearch, OpeningKeys};
use recovery_commands::backup::kept_keys::KeptKeys;
use recovery_commands::backup::key_folder::KeyFolder;
use recovery_commands::backup::source::BackupSource;
use seal::recovery::RecoveryKey;
use types::ClusterId;

/// At least one key.
pub(super) struct OwnKeys(Vec<RecoveryKey>);

impl OwnKeys {
    pub(super) fn read(folder: &KeyFolder) -> Result<Self> {
        let keys = folder.keys()?;
        ensure!(
            !keys.is_empty(),
            "{} has no recovery key: name what you have kept with --recovery-key or --keys",
            folder.path().display()
        );
        Ok(Self(keys))
    }

    /// The latest key, even if only an earlier one opens the backup: that one would undo a destruction.
    pub(super) fn for_backup(self, source: &BackupSource) -> KeptKeys {
        let is_held = |id: &RecoveryKeyId| self.0.iter().any(|key| key.id() == *id);
        let latest = source.recovery_keys().find(is_held);
        self.take(latest)
    }

    /// The key that the copy on the disks is sealed for.
    pub(super) fn for_copy(
        self,
        cluster: ClusterId,
        disks: &DataDisks<'_>,
        authority: Option<&str>,
        incarnation: Option<u8>,
    ) -> KeptKeys {
        let found = disks.with_copies();
        let search = CopySearch::new(cluster, &found, disks);
        let any = OpeningKeys::RecoveryKey(&self.0[0]);
        let authority = authority.filter(|_| self.0.len() > 1);
        match authority.map(|it| search.newest(it, any, incarnation)) {
            Some(Err(CopyReadError::OtherKey(id))) => self.take(Some(id)),
            _ => self.take(None),
        }
    }

    /// Any key will do if that one is missing: the restore then names the key that it needs.
    fn take(mut self, id: Option<RecoveryKeyId>) -> KeptKeys {
        let at = self.0.iter().position(|key| Some(key.id()) == id);
        KeptKeys::RecoveryKey(self.0.swap_remove(at.unwrap_or(0)))
    }
}
