//! Rows of the namespace half: sessions, buckets, objects, blobs, groups as commits see them.

use super::{LockRow, ManifestHead};
use crate::reply::Reply;
use bytes::Bytes;
use messages::metadata::{Bucket, WallTime};
use serde::{Deserialize, Serialize};
use types::Profile;
use types::StorageClass;
use types::id::{BlobId, ChunkId, NodeId, VersionId};
use types::manifest::ChunkRun;
use types::placement::Epoch;
use types::size::{ByteCount, ByteOffset};

/// Cluster time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRow {
    /// Milliseconds for which the cluster has been running, plus the downtime that operators have added.
    pub now_ms: u64,
    /// How much downtime operators have added.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub added_ms: u64,
    /// Cluster time when they last added some.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub added_at_ms: u64,
    /// The leader's wall clock at the last tick, from feature level 10 on. It may be wrong, and may go back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wall: Option<WallTime>,
}

impl ClockRow {
    /// For how long the cluster has been running. No operator can move this time, so object locks last by it.
    pub fn running_ms(&self) -> u64 {
        self.now_ms.saturating_sub(self.added_ms)
    }

    /// The clock once the cluster has run for this much longer.
    #[must_use]
    pub fn after(self, ms: u64) -> Self {
        Self {
            now_ms: self.now_ms.saturating_add(ms),
            wall: self.wall.map(|wall| WallTime(wall.0.saturating_add(ms))),
            ..self
        }
    }
}

/// The last proposal to add downtime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DowntimeRow {
    /// Counts proposals from 1.
    pub number: u64,
    /// How long it is.
    pub length_ms: u64,
    /// Why it is to be added.
    pub reason: String,
    /// The operator who proposed it.
    pub proposed_by: u64,
    /// Cluster time from which on nobody may approve it.
    pub expires_ms: u64,
    /// The operator who approved it. The time was added then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionRow {
    /// The gateway that opened it.
    pub gateway: NodeId,
    /// Cluster time at which it expires.
    pub expires_ms: u64,
    /// Requests below this number have been answered.
    pub answered_below: u64,
    /// No answer below this number is stored any more.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub forgotten_below: u64,
}

/// The answer to a numbered request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyRow {
    pub asked: RequestDigest,
    /// The answer.
    pub reply: Reply,
}

/// A digest of what a numbered request asks for, so that no other request under the same number gets its answer
/// (`command/request_digest.rs` makes it).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestDigest(#[serde(with = "serde_bytes")] [u8; 32]);

impl RequestDigest {
    /// Wraps a digest that was stored.
    pub const fn new(digest: [u8; 32]) -> Self {
        Self(digest)
    }

    /// The 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

/// A range of chunk ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRow {
    pub first: ChunkId,
    /// How many.
    pub count: u64,
    /// Cluster time at which it was opened.
    pub opened_ms: u64,
    /// No run that was committed under it has more chunks. 0: not known, or too many to be of use.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub longest_run: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketRow {
    /// The bucket, as the service shows it.
    pub bucket: Bucket,
    /// The version of its key that new objects use.
    pub kek_version: u32,
    /// Versions of its key under which commits may still be sealed.
    pub live_keks: Vec<u32>,
    /// Cluster time of the last rotation. 0: the key was never rotated.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub rotated_ms: u64,
    /// The revision that created it.
    pub born: u64,
    /// The last revision that a version of a data set names. 0: none ever did.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub named: u64,
    /// The labels that it had before, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_labels: Vec<EarlierLabel>,
    /// Whether it has a row in table `mirrors`. Lookups would otherwise read that table each time.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_mirror: bool,
    /// How many object versions a note or a rewritten shard has replaced, from level 10 on.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub erasures: u64,
}

/// The state of a bucket's id while no bucket has it.
///
/// ```text
/// reserved --MakeBucket--> in use --DeleteBucket--> retired --its keys are destroyed--> forgotten
///     `------------RetireBucketId--------------------^
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketIdRow {
    /// A key may be installed and the bucket created.
    Reserved {
        /// Cluster time of the reservation.
        since_ms: u64,
    },
    /// No bucket can be created under it any more, and its keys have to be destroyed.
    Retired,
}

/// A version with data: the current one of a key, or one that is kept behind it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadRow {
    pub version: VersionId,
    /// The revision that created it.
    pub born: u64,
    /// When it was committed. Conditional requests compare it, and lifecycle rules count the following midnight from it.
    pub modified: WallTime,
    /// Length of the object.
    pub length: ByteCount,
    /// `types::Attributes`, sealed, with the version of the bucket's key.
    pub attributes: Bytes,
    /// Its pieces, in order. Empty if it has a manifest.
    pub extents: Vec<ExtentRow>,
    /// Present if the object consists of parts. Table `manifests` lists its pieces then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<ManifestHead>,
    /// How many tags table `tags` has for it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub tag_count: u32,
    /// Whether S3 shows its id. If not, it is the null version.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub shows_id: bool,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: LockRow,
    /// The revision since which its key shows it as it is, if not since `born`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// Not sealed, so that lifecycle rules can change it. The rows of its blobs show their disks anyway.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub storage_class: StorageClass,
}

impl HeadRow {
    /// Whether it stands in the place of an erased object. Even an empty object has a piece.
    pub fn is_note(&self) -> bool {
        self.extents.is_empty() && self.manifest.is_none()
    }

    /// The revision since which its key shows it as it is.
    pub fn shown_since(&self) -> u64 {
        self.since.unwrap_or(self.born)
    }
}

/// A piece of a blob that a version refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentRow {
    pub blob: BlobId,
    /// Where in the blob it begins.
    pub offset: ByteOffset,
    /// How long it is.
    pub length: ByteCount,
    /// Number of the part that it came from; 0 for a plain PUT.
    pub part: u32,
    /// The blob's key, wrapped for this reference, with the version of the bucket's key.
    pub wrap: Bytes,
}

/// A version id in use, by an object version or by an upload that may become one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRow {
    /// The revision that created it.
    pub born: u64,
    /// The revision at which the bucket lost the version, or the upload was aborted. A kept version has none.
    pub superseded: Option<u64>,
    /// The revision at which the upload began. It leads to the upload's row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began: Option<u64>,
    /// Length of a replaced or deleted object with a manifest, until the manifest is swept. Requests that name the
    /// version may go on reading it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub length: Option<ByteCount>,
    /// Cluster time at which a plain object was replaced or deleted. It leads to the row in table `pasts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_ms: Option<u64>,
    /// How many rows of table `kept heads` have it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub kept: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobRow {
    /// Plaintext length.
    pub length: ByteCount,
    /// How many extents refer to it. It never rises from zero.
    pub references: u32,
    /// Raised whenever its location changes.
    pub generation: u64,
    /// Where its bytes are. Of a condemned blob, where some of them may still be.
    pub place: BlobRowLocation,
    /// Cluster time of its death, once it is condemned. Nobody may read it any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condemned: Option<u64>,
    /// The revision that wrote its shards. 0 for an inline blob, and below feature level 12.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub born: u64,
}

/// Where a blob's bytes are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BlobRowLocation {
    /// In table `inline`.
    Inline,
    /// In chunks.
    Runs {
        /// How the chunks are coded.
        profile: Profile,
        /// Sorted by `first_index`, without gaps.
        runs: Vec<ChunkRun>,
    },
}

/// A run as its group sees it. The row's key holds its last chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRunRow {
    pub first: ChunkId,
    pub blob: BlobId,
    /// Whether disks were told to remove it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub condemned: bool,
    /// The number that it got in its group's queue of deletions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queued_as: Option<u64>,
}

/// A group as commits see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupEpochRow {
    pub epoch: Epoch,
    /// The profile of its chunks.
    pub profile: Profile,
    /// For each slot, the epoch that last closed or moved it.
    pub changed: Vec<Epoch>,
}

/// Shards of a run that may be missing on one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairRow {
    /// How many chunks the run has.
    pub chunks: u32,
    pub blob: BlobId,
    /// The revision that recorded it.
    pub born: u64,
}

/// Deletions are held, because the backup does not know what was written after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionHoldRow {
    /// When the metadata was restored, for display.
    pub since: WallTime,
    /// The last log entry that the backup contains.
    pub entry: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadBlobRow {
    /// The revision of its death, or an earlier one if later backups must not hold the blob.
    pub born: u64,
}

/// A plain object that was replaced or deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastVersionRow {
    pub length: ByteCount,
    /// Its pieces, in order.
    pub extents: Vec<ExtentRow>,
}

/// Shards of a condemned run that a disk still has to remove from one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardDeletionRow {
    /// How many chunks the run has.
    pub chunks: u32,
}

/// How far the slots of a group have come in removing its condemned runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionQueueRow {
    /// The number that the next run gets.
    pub end: u64,
    /// For each slot, the number of the first run that it has not passed.
    pub positions: Vec<u64>,
}

impl DeletionQueueRow {
    /// How many runs the slots have not passed, in sum.
    pub fn pending(&self) -> u64 {
        let behind = self.positions.iter();
        behind.map(|at| self.end.saturating_sub(*at)).sum()
    }
}

/// A condemned run in the queue of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedRunRow {
    pub first: ChunkId,
    /// How many chunks it has.
    pub chunks: u32,
    /// Whether a slot has passed it without a report, and so got a row in table `deletes`.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub was_skipped: bool,
}

/// A label that a bucket had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierLabel {
    /// The last version of the bucket's key that was used under it.
    pub last_kek: u32,
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
}
