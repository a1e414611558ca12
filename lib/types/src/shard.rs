//! The key of a shard, and what each shard records about its chunk.

use crate::block;
use crate::id::BlobId;
use crate::profile::Profile;
pub use crate::shard_key::ShardKey;
use crate::size::ByteCount;
use serde::{Deserialize, Serialize};

/// The header of a shard's record on a disk.
pub const RECORD_HEADER_BYTES: usize = 1024;
/// Records begin at multiples of it.
pub const RECORD_ALIGNMENT: usize = 4096;

/// The space that a shard with this payload takes on its disk. At least one zero follows the payload.
pub fn record_length(payload: ByteCount) -> ByteCount {
    let end = RECORD_HEADER_BYTES as u64 + payload.get() + 1;
    ByteCount::new(end.next_multiple_of(RECORD_ALIGNMENT as u64))
}

/// BLAKE3 of a shard's encrypted bytes, without block checksums.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ShardDigest(#[serde(with = "serde_bytes")] pub [u8; 32]);

/// What the header of every shard records about its whole chunk. That is enough to verify a rebuilt shard, and to
/// outvote a disk with wrong data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkDescription {
    pub blob: BlobId,
    /// Index in the blob of the chunk's first segment.
    pub first_segment: u64,
    pub profile: Profile,
    /// The encrypted length of each of the k data shards, without block checksums. 0 for an empty shard.
    pub data_lengths: Vec<u32>,
    /// One digest for each of the k + m shards. An empty shard has the digest of no bytes.
    pub digests: Vec<ShardDigest>,
}

impl ChunkDescription {
    /// The encrypted length of the shard with this index. Parity shards are as long as shard 0.
    pub fn sealed_length(&self, index: u8) -> ByteCount {
        let at = if usize::from(index) < self.profile.data_shards() {
            usize::from(index)
        } else {
            0
        };
        ByteCount::new(u64::from(self.data_lengths[at]))
    }

    /// The length of that shard as blocks with their checksums.
    pub fn payload_length(&self, index: u8) -> ByteCount {
        block::framed_length(self.sealed_length(index))
    }
}
