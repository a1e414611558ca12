//! Recoding: a stored blob gets another profile, and keeps its id, its key and its sealed segments.
//!
//! ```text
//! operator --RecodeGoal--> a walk fills the queue --RecodeTask--> gateway --RecodedBlob--> the blob's row
//! ```
//!
//! The calls of gateways belong to [`MetadataService`](super::MetadataService). docs/design/placement.md#recoding explains the
//! whole.

use super::healing::Progress;
use super::metadata::{WallTime, WrittenRun};
use super::service::service;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::codec;
use types::id::{BlobId, BucketId, ChunkId, DiskId, NodeId, SessionId};
use types::manifest::ChunkRun;
use types::name::BucketName;
use types::profile::{Cut, DiskClass, Profile};
use types::size::ByteCount;

/// The most blobs that one gateway recodes at a time.
pub const MAX_RECODE_TASKS: usize = 32;
/// The most failures and backups that a status lists.
pub const MAX_LISTED: usize = 20;

/// Which profile a blob should have, depending on the one that it has.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodeGoal {
    /// A profile with the wanted k and m. `None`: each blob keeps its own.
    coding: Option<Profile>,
    /// `None`: each blob keeps its class.
    class: Option<DiskClass>,
    /// The profile of the blobs that change their class. `None`: they get `coding`, or keep their k and m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    arrival: Option<Profile>,
    /// `None`: each blob keeps its own, or gets that of `arrival`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cut: Option<Cut>,
}

/// A number of blobs, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobTally {
    pub blobs: u64,
    pub bytes: ByteCount,
}

/// A gateway asks for blobs to recode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodeRequest {
    pub session: SessionId,
    /// The blobs that it still works on. No other gateway gets them.
    pub working: Vec<BlobId>,
    /// The blobs that it has given up since its last request.
    pub failed: Vec<(BlobId, RecodeFailure)>,
    /// How many more it takes.
    pub most: u32,
    /// Always true. Without it, a leader of 0.5.0 hands out no blobs with an even cut.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub knows_cuts: bool,
}

/// The answer to a [`RecodeRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodeOrders {
    pub tasks: Vec<RecodeTask>,
    /// When to ask again, unless a task ends before.
    pub ask_again_ms: u64,
    /// The disks that the leader does not hear from.
    pub away: Vec<DiskId>,
}

/// One blob to recode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodeTask {
    pub blob: BlobId,
    /// Plaintext length.
    pub length: ByteCount,
    /// The generation of the location below.
    pub generation: u64,
    pub profile: Profile,
    pub runs: Vec<ChunkRun>,
    pub wanted: Profile,
    /// The most bytes to write to one disk in a second.
    pub limit: Option<ByteCount>,
    /// An earlier attempt has failed. So all of the blob is read before any of it is written.
    pub is_retry: bool,
}

/// A blob's new location, all of whose shards are durable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodedBlob {
    /// The session whose leases cover the runs.
    pub session: SessionId,
    pub blob: BlobId,
    /// As in the task.
    pub generation: u64,
    pub profile: Profile,
    pub runs: Vec<WrittenRun>,
}

/// Why a blob was not recoded. It stays as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecodeFailure {
    /// Too few shards of a chunk can be read and verified.
    Unreadable,
    /// The wanted profile does not fit the disks.
    NoGroups,
    /// No group stored every shard of a chunk, or the commit failed.
    Unwritten,
}

/// Which locations of blobs a backup may name. Both bounds err towards more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSpan {
    /// It names no location that was replaced at this revision of the namespace, or before.
    pub revision: u64,
    /// It names no chunk from this id on.
    pub unissued: ChunkId,
}

/// A backup from which the cluster may be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptBackup {
    pub name: String,
    /// The metadata server whose folder has it. `None`: it is in the off-site bucket.
    pub server: Option<NodeId>,
    pub span: BackupSpan,
    /// About when the schedule removes it. `None`: it stays until an operator removes it.
    pub expires: Option<WallTime>,
}

/// Why no blob is being recoded, although some wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecodingWait {
    Paused,
    /// The disks would be fuller than so many percent.
    WouldFill {
        percent: u8,
    },
    /// Every group of the wanted profile is closed, or has a disk that does not answer.
    DisksAway,
    NoGateway,
}

/// How far all recoding is. It has no names of buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodingSummary {
    /// In bytes of objects, without parity. `left` counts the queued blobs and the walks that have not ended.
    pub progress: Progress,
    pub waits: Option<RecodingWait>,
    /// Blobs whose recoding has failed. They are tried again from time to time.
    pub failed: BlobTally,
    /// Replaced locations that are not reclaimed yet, with their parity.
    pub retired: BlobTally,
    /// The backups that name some of these, those that stay longest first.
    pub kept_for: Vec<KeptBackup>,
    /// Why it is not known which backups there are. All replaced locations stay meanwhile.
    pub backups_unknown: Option<String>,
}

/// The recoding of one bucket or data set version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recoding {
    pub bucket: BucketId,
    pub name: BucketName,
    pub goal: RecodeGoal,
    pub began: WallTime,
    /// Whether every blob has been recoded or has failed.
    pub has_ended: bool,
    /// An estimate while not all objects have been looked at.
    pub bytes_left: ByteCount,
    pub done: BlobTally,
    pub failed: BlobTally,
}

/// A blob whose recoding has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedBlob {
    pub blob: BlobId,
    pub bucket: BucketId,
    pub failure: RecodeFailure,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodingStatus {
    pub summary: RecodingSummary,
    /// Those under way, and those that have ended lately.
    pub recodings: Vec<Recoding>,
    /// The first [`MAX_LISTED`] of them.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub failures: Vec<FailedBlob>,
}

/// What the blobs of a bucket take on disks. Those that lie in the metadata do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSpace {
    pub counted: BlobTally,
    /// With parity, headers and padding.
    pub stored: ByteCount,
    /// Of a large bucket, only the first blobs are counted.
    pub is_complete: bool,
}

service! {
    /// Gives stored data another profile.
    pub trait Recodings at "/members/recodings/" in recoding_calls {
        /// Begins to recode a bucket or a data set version. A bucket gets the goal for new uploads at once.
        #[call(Idempotent, by: Operator, audit: BucketCommand("recodes the bucket"), scope: none)]
        fn recode_bucket(bucket: BucketId, goal: RecodeGoal) -> ();
        /// The same for every bucket. Returns how many there are.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn recode_all(goal: RecodeGoal) -> u64;
        /// Stops the recoding of a bucket or a data set version, or all of them. Returns how many had not ended.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn stop_recoding(bucket: Option<BucketId>) -> u64;
        /// What is being recoded, and what is kept for backups.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn recoding_status() -> RecodingStatus;
        /// Reads the locations of a bucket's blobs, for about a second at most.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn bucket_space(bucket: BucketId) -> BucketSpace;
    }
}

impl RecodeGoal {
    /// The k and m of this profile. Each blob stays on its class of disks.
    pub fn coding(profile: Profile) -> Self {
        Self {
            coding: Some(profile),
            class: None,
            arrival: None,
            cut: None,
        }
    }

    /// This class of disks. Each blob keeps its k and m.
    pub fn class(class: DiskClass) -> Self {
        Self {
            coding: None,
            class: Some(class),
            arrival: None,
            cut: None,
        }
    }

    /// This cut. Each blob keeps the rest of its profile.
    pub fn cut(cut: Cut) -> Self {
        Self {
            coding: None,
            class: None,
            arrival: None,
            cut: Some(cut),
        }
    }

    pub fn wanted_cut(self) -> Option<Cut> {
        self.cut
    }

    /// The k, m and class of this profile.
    pub fn profile(profile: Profile) -> Self {
        Self::coding(profile).then(Self::class(profile.class()))
    }

    /// The class of this profile. Blobs on other disks get the profile, and the others stay as they are.
    pub fn move_to(profile: Profile) -> Self {
        let arrival = Some(profile);
        Self {
            arrival,
            ..Self::class(profile.class())
        }
    }

    /// `None`: each blob keeps its class.
    pub fn wanted_class(self) -> Option<DiskClass> {
        self.class
    }

    /// The class, if the goal says nothing about the coding.
    pub fn class_alone(self) -> Option<DiskClass> {
        self.class
            .filter(|_| self.coding.is_none() && self.arrival.is_none())
    }

    /// The same goal for blobs that have to keep their class.
    #[must_use]
    pub fn without_class(self) -> Self {
        Self {
            class: None,
            arrival: None,
            ..self
        }
    }

    /// This goal, as far as a later one leaves it.
    #[must_use]
    pub fn then(self, later: Self) -> Self {
        Self {
            coding: later.coding.or(self.coding),
            class: later.class.or(self.class),
            arrival: match later.cut.map(Self::cut) == Some(later) {
                true => self.arrival,
                false => later.arrival,
            },
            cut: later.cut.or(self.cut),
        }
    }

    /// The profile that a blob or a bucket with `present` should get.
    pub fn applied_to(self, present: Profile) -> Profile {
        let arrival = self.arrival.filter(|it| it.class() != present.class());
        let coding = arrival.or(self.coding).unwrap_or(present);
        let class = self.class.unwrap_or(present.class());
        let placed = if coding.class() == class {
            coding
        } else {
            coding.on(class)
        };
        placed.with_cut(self.cut.unwrap_or(arrival.unwrap_or(present).cut()))
    }
}

impl fmt::Display for RecodeGoal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let coding = self
            .coding
            .map(|it| format!("{}+{}", it.data_shards(), it.parity_shards()));
        let class = self.class.map(|class| match class {
            DiskClass::Spinning => "spinning disks".to_owned(),
            other => other.to_string(),
        });
        let parts: Vec<String> = coding.into_iter().chain(class).collect();
        let profile = (!parts.is_empty()).then(|| parts.join(" on "));
        let cut = self.cut.map(|cut| match cut {
            Cut::Even => "even shards",
            Cut::Segments => "whole segments",
        });
        f.write_str(&Vec::from_iter(profile.as_deref().into_iter().chain(cut)).join(" with "))
    }
}

/// The audit and the log of events show this.
impl fmt::Debug for RecodeGoal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl BlobTally {
    pub fn add(&mut self, bytes: ByteCount) {
        self.blobs = self.blobs.saturating_add(1);
        self.bytes = ByteCount::new(self.bytes.get().saturating_add(bytes.get()));
    }

    pub fn remove(&mut self, bytes: ByteCount) {
        self.blobs = self.blobs.saturating_sub(1);
        self.bytes = ByteCount::new(self.bytes.get().saturating_sub(bytes.get()));
    }
}

impl BackupSpan {
    /// The span of a backup that does not tell its own.
    pub const EVERYTHING: Self = Self {
        revision: 0,
        unissued: ChunkId::new(u64::MAX),
    };

    /// Whether the backup may name a location with this highest chunk id, which was replaced at this revision.
    pub fn may_name(self, last_chunk: ChunkId, replaced: u64) -> bool {
        self.revision < replaced && last_chunk < self.unissued
    }
}

/// The space that a blob takes on disks, with its parity.
pub fn stored_bytes(length: ByteCount, profile: Profile) -> ByteCount {
    let shard = length.get().div_ceil(profile.data_shards() as u64);
    ByteCount::new(shard.saturating_mul(profile.total_shards() as u64))
}

impl fmt::Display for RecodeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreadable => "too few of its shards can be read",
            Self::NoGroups => "the wanted coding does not fit the disks that its storage class or its bucket chooses; add such disks, or stop the recoding",
            Self::Unwritten => "the disks did not store all of its new shards",
        })
    }
}

/// For operators: why it waits, and what they can do.
impl fmt::Display for RecodingWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused => f.write_str("it is paused until `strongroom repair resume`"),
            Self::WouldFill { percent } => write!(
                f,
                "it would fill the disks to more than {percent} %. Add disks, or remove the backups for which old \
                 shards are kept"
            ),
            Self::DisksAway => f.write_str(
                "no group of the new coding has all its disks. It goes on when they are back or healed",
            ),
            Self::NoGateway => f.write_str(
                "no gateway takes the work. Start a gateway whose label covers the bucket, with the newest program",
            ),
        }
    }
}
