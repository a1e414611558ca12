//! What a restore would need, and whether operators have it: a backup, and keys that open it.
//!
//! Operators keep one of two things outside the cluster. A *recovery key* opens every backup, whichever ring key sealed
//! it; the servers have only its public half. Copies of a server's *key files* open backups until the ring key is
//! replaced. The cluster records what operators have confirmed, so it can tell when that is no longer enough.

use super::admin::UnreadableObject;
use super::disk_copy::DiskCopyStatus;
use super::metadata::WallTime;
use super::service::service;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use types::codec::is_default;
use types::id::{BucketId, DiskId, NodeId};
use types::name::ObjectKey;
use types::sha256::LengthPrefixedHasher;
use types::size::ByteCount;

/// While any disk is fuller than this, the shards that are held for a backup are released.
pub const MAX_HOLD_FILL_PERCENT: u8 = 80;

/// Names a recovery key: 16 hexadecimal digits of a digest of its public half.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RecoveryKeyId(pub [u8; 8]);

impl fmt::Display for RecoveryKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for RecoveryKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for RecoveryKeyId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(|number| Self(number.to_be_bytes()))
    }
}

impl TryFrom<String> for RecoveryKeyId {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<RecoveryKeyId> for String {
    fn from(id: RecoveryKeyId) -> Self {
        id.to_string()
    }
}

/// The public half of a recovery key: an uncompressed point of P-384.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RecoveryPublicKey(#[serde(with = "serde_bytes")] pub Vec<u8>);

impl RecoveryPublicKey {
    /// The name of the key.
    pub fn id(&self) -> RecoveryKeyId {
        let mut hash = LengthPrefixedHasher::default();
        hash.field(b"strongroom recovery key");
        hash.field(&self.0);
        RecoveryKeyId(*hash.finish().first_chunk().expect("a digest is longer"))
    }
}

/// Logs and audit records have the id alone.
impl fmt::Debug for RecoveryPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recovery key {}", self.id())
    }
}

/// Shows that a copy of key files holds a ring key, without revealing the key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyFilesProof {
    /// The version of the ring key.
    pub ring: u32,
    /// A value that is derived from it.
    #[serde(with = "serde_bytes")]
    pub proof: [u8; 32],
}

impl fmt::Debug for KeyFilesProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key files with ring key {}", self.ring)
    }
}

/// What is known about the copies of key files that operators keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyFilesState {
    /// Operators keep a recovery key instead.
    NotNeeded,
    /// None were confirmed. The ring key was never replaced, so any copy would open every backup.
    Unconfirmed,
    /// The confirmed copies open new backups.
    Current,
    /// The ring key was replaced since copies were last confirmed, or is about to be. They open no later backup.
    Outdated,
}

/// What operators keep, as the log has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptKeys {
    /// The recovery key for which new backups are sealed.
    pub recovery_key: Option<RecoveryKeyId>,
    /// The copies of key files.
    pub key_files: KeyFilesState,
    /// The version of the ring key in use.
    pub ring: u32,
}

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    /// The name of its folder.
    pub name: String,
    /// When it was written.
    pub written: WallTime,
    /// The version of the ring key that opens it.
    pub ring: u32,
    /// The recovery key that opens it.
    pub recovery_key: Option<RecoveryKeyId>,
}

/// How far a server is with copying its backups off site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupCopyStatus {
    /// When the newest of its backups was written that has a whole copy.
    pub newest: Option<WallTime>,
    /// How many of its backups wait to be copied.
    pub waiting: u32,
    /// Why the last attempt failed. `None` if it did not.
    pub failure: Option<String>,
}

/// The backups of one metadata server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerBackups {
    pub server: NodeId,
    /// The newest one in its folder.
    pub newest: Option<BackupSummary>,
    /// Why its last backup failed. `None` if it did not.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failure: Option<String>,
    /// `None` if it copies them nowhere.
    pub copies: Option<BackupCopyStatus>,
    /// Why it is not known which backups its folder has. `None` if that is known.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unlisted: Option<String>,
}

/// Whether the cluster could be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryStatus {
    /// What operators keep.
    pub keys: KeptKeys,
    /// The backups of the leader, which writes the next one.
    pub backups: ServerBackups,
    /// Whether the cluster was restored, and nothing is deleted until an operator releases that.
    pub deletions_held: bool,
    /// How many buckets a restore has left open to their owners alone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub owner_only_buckets: u64,
    /// How often the recovery key can still be replaced, once half of the limit is used.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replacements_left: Option<usize>,
    /// The bucket with the most data set versions and how many more it can get, if that is few.
    #[serde(default, skip_serializing_if = "is_default")]
    pub versions_left: Option<(types::BucketId, u32)>,
    /// The copy on the data disks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disk_copy: Option<DiskCopyStatus>,
    /// The cluster has no recovery key, and is not one of `strongroom dev`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_key: bool,
    /// The destruction that waits for a new recovery key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub waiting_destruction: Option<u64>,
    /// The first copies that wait for an operator since the label of their source was raised.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_copies: Vec<OpenCopies>,
    /// `None` below feature level 12, and without scheduled backups.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backup_hold: Option<BackupHold>,
}

/// Deleted data that stays on the disks, so that a restore from the newest scheduled backup brings it back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHold {
    /// With parity.
    pub bytes: ByteCount,
    /// `None` until the next scheduled backup is complete.
    pub backup: Option<HeldFor>,
    /// The earlier backups that still hold, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<HeldFor>,
}

/// The scheduled backup for which deleted data is held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldFor {
    pub name: String,
    /// The metadata server that has written it.
    pub server: NodeId,
    /// Present if some of the data that it names is gone.
    pub released_early: Option<EarlyRelease>,
}

/// Held shards were released because a disk was fuller than [`MAX_HOLD_FILL_PERCENT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlyRelease {
    pub disk: DiskId,
    /// The last time that this happened.
    pub at: WallTime,
}

/// A bucket has copies of another one, and a label that does not cover that one's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenCopies {
    pub source: BucketId,
    pub holder: BucketId,
}

/// How far the giving up of lost objects has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GiveUpStep {
    /// A second operator has to ask for the same.
    Waiting { request: u64 },
    Deleted {
        /// An object for each of its versions that was deleted.
        deleted: Vec<UnreadableObject>,
        /// Where the next call goes on. `None` at the end.
        next: Option<(BucketId, ObjectKey)>,
    },
}

service! {
    /// Records what operators keep for a restore.
    pub trait Recovery at "/members/recovery/" in recovery_calls {
        /// Whether the cluster could be restored.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn recovery_status() -> RecoveryStatus;
        /// Has new backups sealed for this key. Returns whether they are: if two operators approve access keys, a
        /// second one has to confirm the same key within a day.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn confirm_recovery_key(key: RecoveryPublicKey) -> bool;
        /// Records that an operator keeps key files with the ring key in use.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn confirm_key_files(proof: KeyFilesProof) -> ();
        /// Deletes the object versions after a key whose data no disk has, for a few seconds. Two operators must name the
        /// same number of unreadable objects.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn give_up_lost_objects(objects: u64, after: Option<(BucketId, ObjectKey)>) -> GiveUpStep;
        /// Opens a bucket again that a restore has left open to its owner alone.
        #[call(Idempotent, by: Operator, audit: BucketCommand("opens the bucket after a restore"), scope: none)]
        fn release_restored_bucket(bucket: BucketId) -> ();
    }
}
