//! Rows of the hold that the newest scheduled backup has on the shards of deleted data.

use super::{BlobRow, BlobRowLocation};
use messages::recoding::BlobTally;
use messages::recovery::{EarlyRelease, RecoveryKeyId};
use serde::{Deserialize, Serialize};
use types::codec::is_default;
use types::id::{BlobId, NodeId};
use types::size::ByteCount;

/// The backups for which dead blobs are held.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHoldRow {
    /// The newest complete scheduled backup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub newest: Option<HoldingBackup>,
    /// The backups before it, the oldest first. A new leader or a revoked server causes a backup at once, just when
    /// operators may need an earlier one. So these hold until their regular successor would be due.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<HoldingBackup>,
    /// The version of the ring key, and the recovery key, that open the newest backup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keys: (u32, Option<RecoveryKeyId>),
    /// The scheduled backup that is being written. It holds beside the newest one, because it may fail.
    #[serde(default, skip_serializing_if = "is_default")]
    pub writing: Option<HoldingBackup>,
    /// The sum of table `held blobs`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub held: BlobTally,
    /// A backup has stopped holding. The held blobs from this id on have not been checked since.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unchecked_from: Option<BlobId>,
    /// The cluster time and the revision at which the last destruction began.
    #[serde(default, skip_serializing_if = "is_default")]
    pub destruction: Option<(u64, u64)>,
}

/// A scheduled backup. Its snapshot lies between the revisions `began` and `completed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingBackup {
    pub name: String,
    /// The metadata server whose folder has it.
    pub server: NodeId,
    pub began: u64,
    /// The same moment in cluster time.
    pub began_ms: u64,
    /// `None` while it is being written.
    #[serde(default, skip_serializing_if = "is_default")]
    pub completed: Option<u64>,
    /// Present if a blob that it names was released to make room.
    #[serde(default, skip_serializing_if = "is_default")]
    pub released_early: Option<EarlyRelease>,
}

/// A dead blob whose reclaim delay has passed, and that a backup may name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldBlobRow {
    /// The revision that wrote its shards.
    pub born: u64,
    /// The revision of its death.
    pub died: u64,
    /// The same moment in cluster time.
    pub died_ms: u64,
    /// With its parity.
    pub bytes: ByteCount,
}

impl BackupHoldRow {
    pub fn backups(&self) -> impl Iterator<Item = &HoldingBackup> {
        self.newest.iter().chain(&self.earlier).chain(&self.writing)
    }

    /// Ends the hold of all backups.
    pub(crate) fn forget_backups(&mut self) {
        (self.newest, self.writing) = (None, None);
        self.earlier.clear();
        self.check_again();
    }

    pub(crate) fn check_again(&mut self) {
        self.unchecked_from = (self.held.blobs > 0).then_some(BlobId::new(0));
    }
}

impl HoldingBackup {
    /// Whether the blob may have been alive in the snapshot.
    pub fn may_name(&self, blob: &HeldBlobRow) -> bool {
        self.began < blob.died && self.completed.is_none_or(|last| blob.born <= last)
    }
}

impl BlobRow {
    /// Whether a run is recorded as missing on more slots than it has parity.
    pub(crate) fn is_beyond_repair(&self) -> bool {
        let BlobRowLocation::Runs { profile, runs } = &self.place else {
            return false;
        };
        runs.iter()
            .any(|run| run.missing.len() > run.profile_in(*profile).parity_shards())
    }
}
