//! Rows of recoding: walks, the queue that they fill, and the locations that recoded blobs have left.

use bytes::Bytes;
use messages::metadata::WallTime;
use messages::recoding::{BlobTally, RecodeFailure, RecodeGoal};
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BlobId, BucketId, ChunkId, VersionId};
use types::name::ObjectKey;
use types::profile::Profile;
use types::size::ByteCount;

/// The recoding of a bucket or a data set version. The row stays for a week after its walk has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodingRow {
    pub goal: RecodeGoal,
    /// The revision that began it.
    pub born: u64,
    /// When it began, for display.
    pub began: WallTime,
    /// The same in cluster time.
    pub began_ms: u64,
    /// Profiles that the bucket had before. Uploads that were under way still have one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<Profile>,
    pub walk: RecodingWalk,
    /// Bytes that the walk has yet to look at, by the usage at its beginning.
    pub unseen: ByteCount,
    pub queued: BlobTally,
    pub failed: BlobTally,
    pub done: BlobTally,
}

/// How far a walk is.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecodingWalk {
    At {
        position: RecodingPosition,
        /// If the object or upload there is still this one, its parts before this number were seen.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        part: Option<(VersionId, u32)>,
    },
    Ended {
        /// In cluster time.
        at_ms: u64,
    },
}

/// Where a walk goes on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecodingPosition {
    Start,
    /// At the upload with this row key, or after it.
    Upload(Bytes),
    /// At the newest version of this key that was created before the revision, or after it. `None`: at the first key.
    Version(Option<(ObjectKey, u64)>),
    /// At the kept head with this row key, or after it.
    KeptHead(Bytes),
    /// At this key of a data set version, or after it.
    DatasetKey(ObjectKey),
}

/// Names one recoding. A later one of the same bucket has another revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodingId {
    /// The bucket or data set version.
    pub of: BucketId,
    pub born: u64,
}

/// A blob that should get another profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedBlobRow {
    pub wanted: Profile,
    /// Plaintext length.
    pub length: ByteCount,
    /// A bucket that refers to it. Its label says which gateways may recode it.
    pub bucket: BucketId,
    /// The recodings that count it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recodings: Vec<RecodingId>,
    /// Whether it was asked for by itself. It then stays in the queue when recodings are stopped.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub is_single: bool,
    /// Whether it only waits to leave a fallback profile.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub is_narrow: bool,
    /// Present exactly in table `recode failures`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<RecodeFailure>,
}

/// An object version whose parts are still to be queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedVersionRow {
    pub bucket: BucketId,
    pub goal: RecodeGoal,
    pub length: ByteCount,
    pub next_part: u32,
}

/// The sums of the tables of recoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecodeTotalsRow {
    pub queued: BlobTally,
    pub failed: BlobTally,
    /// Counts object versions, not blobs.
    pub versions: BlobTally,
    /// With their parity.
    pub retired: BlobTally,
    /// Those of `queued` that only wait to leave a fallback profile.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub narrow: BlobTally,
}

impl RecodeTotalsRow {
    /// The blobs that count against the limit of the queue. Narrow ones may wait for the room that others would make.
    pub fn limited_blobs(&self) -> u64 {
        self.queued.blobs.saturating_sub(self.narrow.blobs)
    }
}

/// A location that a blob had before it was recoded. Its runs belong to a blob without references, whose id is the
/// row's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredBlobRow {
    /// The blob that was recoded.
    pub of: BlobId,
    /// The revision that replaced the location.
    pub revision: u64,
    /// Cluster time of that.
    pub at_ms: u64,
    /// The highest chunk id of its runs.
    pub last_chunk: ChunkId,
    /// With its parity.
    pub bytes: ByteCount,
}

impl RecodingRow {
    pub fn is_walking(&self) -> bool {
        matches!(self.walk, RecodingWalk::At { .. })
    }

    /// Whether every blob has been recoded or has failed.
    pub fn has_ended(&self) -> bool {
        !self.is_walking() && self.queued.blobs == 0
    }

    /// An estimate while the walk goes on.
    pub fn bytes_left(&self) -> ByteCount {
        ByteCount::new(self.unseen.get().saturating_add(self.queued.bytes.get()))
    }
}

impl RecodingWalk {
    pub const START: Self = Self::At {
        position: RecodingPosition::Start,
        part: None,
    };
}

/// Never prints a name.
impl std::fmt::Debug for RecodingWalk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::At { .. } => f.write_str("At(..)"),
            Self::Ended { at_ms } => write!(f, "Ended({at_ms})"),
        }
    }
}
