//! Where the bytes of an object version are.
//!
//! An object version consists of *extents* of blobs. A blob is usually stored as a list of *runs*: consecutive chunk
//! ids in one group.

use crate::id::{BlobId, ChunkId, GroupId};
use crate::placement::Slot;
use crate::profile::Profile;
use crate::secret::DataKey;
use crate::size::{ByteCount, ByteOffset};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// An object of at most this many bytes is encrypted as one segment and stored in a metadata row.
pub const INLINE_LIMIT: u64 = 4 << 10;
/// After this many chunks, a blob continues in another group, so that large blobs use many disks.
pub const CHUNKS_PER_RUN: u32 = 64;

/// Consecutive chunk ids of one blob in one group. All chunks are full, except for the last one of the blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkRun {
    /// The group that holds all of them.
    pub group: GroupId,
    pub first_chunk: ChunkId,
    /// The number of chunks.
    pub chunks: u32,
    /// Index in the blob of the first chunk: it begins at plaintext offset `first_index × k × S × 64 KiB`.
    pub first_index: u64,
    /// Slots in which shards of this run may be missing. Each is a repair task.
    #[serde(default)]
    pub missing: Vec<Slot>,
    /// The profile of its chunks, if it is not the blob's: a fallback profile was used while no group of the blob's
    /// profile could take them. These chunks are as long as the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
}

impl ChunkRun {
    /// The indexes of its chunks in the blob.
    pub fn indexes(&self) -> Range<u64> {
        self.first_index..self.first_index + u64::from(self.chunks)
    }

    /// The profile of its group, in a blob of `profile`.
    pub fn profile_in(&self, profile: Profile) -> Profile {
        self.profile.unwrap_or(profile.without_cut())
    }
}

/// Where a blob's bytes are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BlobLocation {
    /// Encrypted as one segment in a metadata row.
    Inline {
        /// nonce ‖ ciphertext ‖ tag.
        sealed: Bytes,
    },
    /// In chunks on disks.
    Runs {
        profile: Profile,
        /// Sorted by `first_index`, without gaps. A lookup returns only the runs of the requested range.
        runs: Vec<ChunkRun>,
    },
}

/// A part of a blob that belongs to an object version, with everything that is needed to read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LocatedExtent {
    /// Where in the object it begins.
    pub object_offset: ByteOffset,
    pub blob: BlobId,
    /// Where in the blob it begins.
    pub blob_offset: ByteOffset,
    pub length: ByteCount,
    /// The length of the whole blob, which determines its last segment.
    pub blob_length: ByteCount,
    /// The blob's data key.
    pub key: DataKey,
    /// Where the blob is.
    pub place: BlobLocation,
}
