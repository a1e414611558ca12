//! The name of a shard, on the wire and on a disk.

use crate::id::{ChunkId, GroupId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a shard. A disk stores at most one record for each key, ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardKey {
    /// The placement group. The disk in its slot `index` has the shard.
    pub group: GroupId,
    pub chunk: ChunkId,
    /// 0..k are data shards, k..k+m parity.
    pub index: u8,
}

impl ShardKey {
    /// The key of shard number `index` of a chunk.
    ///
    /// # Panics
    /// If `index` does not fit into a byte. No profile has that many shards.
    pub fn new(group: GroupId, chunk: ChunkId, index: usize) -> Self {
        let index = u8::try_from(index).expect("a profile has few shards");
        Self {
            group,
            chunk,
            index,
        }
    }

    /// Group, chunk and index in big-endian order, as in checksums and headers.
    pub fn to_be_bytes(self) -> [u8; 17] {
        let mut bytes = [0; 17];
        bytes[..8].copy_from_slice(&self.group.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.chunk.to_be_bytes());
        bytes[16] = self.index;
        bytes
    }
}

impl fmt::Display for ShardKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.group, self.chunk, self.index)
    }
}
