//! The row that says what operators keep for a restore.

use super::RingRow;
use messages::recovery::{KeptKeys, KeyFilesState, RecoveryKeyId, RecoveryPublicKey};
use serde::{Deserialize, Serialize};
use types::codec::is_default;

/// What operators have confirmed that they keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRow {
    /// The recovery key for which backups are sealed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub key: Option<RecoveryPublicKey>,
    /// Earlier recovery keys. Each still opens the backups of its time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retired: Vec<RecoveryKeyId>,
    /// The last destruction for which there is a new recovery key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub renewed_for: Option<u64>,
    /// No ring key below this version is sealed for the key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub oldest_ring: u32,
    /// The newest ring key in the confirmed copies of key files.
    #[serde(default, skip_serializing_if = "is_default")]
    pub key_files: Option<u32>,
}

impl RecoveryRow {
    /// Makes this the recovery key, and retires the present one.
    pub(crate) fn replace_key(&mut self, key: &RecoveryPublicKey) {
        let old = self.key.replace(key.clone());
        self.retired.extend(old.map(|old| old.id()));
    }

    /// Whether a destruction has to wait for a new recovery key.
    pub fn is_stale_for(&self, destruction: u64) -> bool {
        self.key.is_some() && self.renewed_for != Some(destruction)
    }

    /// What operators keep, compared with the ring key in use.
    pub fn kept_keys(&self, ring: &RingRow) -> KeptKeys {
        // Every copy has the cluster's first ring key.
        let held = self.key_files.unwrap_or(RingRow::default().used);
        let key_files = match (self.key_files, &self.key) {
            (None, Some(_)) => KeyFilesState::NotNeeded,
            _ if held < ring.used || ring.is_due() => KeyFilesState::Outdated,
            (None, None) => KeyFilesState::Unconfirmed,
            (Some(_), _) => KeyFilesState::Current,
        };
        KeptKeys {
            recovery_key: self.key.as_ref().map(RecoveryPublicKey::id),
            key_files,
            ring: ring.used,
        }
    }
}
