//! Decodes a lost shard from k others, row by row, and verifies all of them on the way.
//!
//! Only after the last row is it known whether all digests match the chunk's description. So nothing is used
//! before. This module does no I/O, and never more work at once than one row.

use bytes::Bytes;
use erasure::ErasureCoder;
use types::block::{self, SEALED_SEGMENT_BYTES};
use types::placement::Group;
use types::shard::ChunkDescription;
use types::{ChunkId, ShardKey};

/// Why a shard cannot be rebuilt now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RebuildError {
    /// Fewer than k other shards are available.
    #[error("{available} other shards are available, and {needed} are needed")]
    TooFew {
        /// Available shards.
        available: usize,
        /// Required shards: the k of the profile.
        needed: usize,
    },
    /// No description is in more than half of the records.
    #[error("the records of the chunk contradict each other")]
    NoMajority,
}

/// A shard that must be rebuilt.
pub(in crate::upkeep) struct LostShard<'a> {
    pub(in crate::upkeep) group: &'a Group,
    pub(in crate::upkeep) chunk: ChunkId,
    pub(in crate::upkeep) wanted: u8,
    pub(in crate::upkeep) description: ChunkDescription,
}

impl LostShard<'_> {
    pub(in crate::upkeep) fn key(&self, index: u8) -> ShardKey {
        shard_key(self.group, self.chunk, index)
    }

    /// Number of blocks of a shard of the chunk.
    pub(in crate::upkeep) fn blocks(&self, index: u8) -> u32 {
        block::count(self.description.sealed_length(index))
    }

    /// Length of one block of the lost shard. 0 after its last block.
    fn block_length(&self, number: u32) -> usize {
        let before = number as usize * SEALED_SEGMENT_BYTES;
        let length = self.description.sealed_length(self.wanted).as_usize();
        length.saturating_sub(before).min(SEALED_SEGMENT_BYTES)
    }
}

pub(in crate::upkeep) fn shard_key(group: &Group, chunk: ChunkId, index: u8) -> ShardKey {
    ShardKey {
        group: group.id,
        chunk,
        index,
    }
}

/// Result of an attempt with k shards.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::upkeep) enum DecodeOutcome {
    /// The blocks of the lost shard with their checksums. All digests match.
    Verified(Vec<u8>),
    /// The digests of the k shards match, but not that of the result.
    Contradiction,
    /// Some of the k shards are not usable.
    BadSources(Vec<(u8, SourceError)>),
}

/// Why a shard is not usable as a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::upkeep) enum SourceError {
    /// It is missing or damaged.
    Bad,
    Unavailable,
}

pub(in crate::upkeep) struct ShardDecoder<'a> {
    lost: &'a LostShard<'a>,
    coder: &'a ErasureCoder,
    sources: Vec<(u8, blake3::Hasher)>,
    digest: blake3::Hasher,
    row: u32,
    payload: Vec<u8>,
}

impl<'a> ShardDecoder<'a> {
    /// Starts to decode from the k shards in `from`.
    pub(in crate::upkeep) fn new(
        lost: &'a LostShard<'a>,
        from: &[u8],
        coder: &'a ErasureCoder,
    ) -> Self {
        let length = lost.description.payload_length(lost.wanted);
        let source = |index: &u8| (*index, blake3::Hasher::new());
        Self {
            lost,
            coder,
            sources: from.iter().map(source).collect(),
            digest: blake3::Hasher::new(),
            row: 0,
            payload: Vec::with_capacity(length.as_usize()),
        }
    }

    /// Number of rows of the longest source. The lost shard may have fewer.
    pub(in crate::upkeep) fn rows(&self) -> u32 {
        let blocks = |(index, _): &(u8, blake3::Hasher)| self.lost.blocks(*index);
        self.sources.iter().map(blocks).max().unwrap_or(0)
    }

    /// Adds the next row: one block of each source. A source that has none there passes an empty one.
    pub(in crate::upkeep) fn add_row(&mut self, blocks: &[Bytes]) {
        let mut present = vec![None; self.lost.group.profile.total_shards()];
        for ((index, digest), block) in self.sources.iter_mut().zip(blocks) {
            digest.update(block);
            present[usize::from(*index)] = Some(&block[..]);
        }
        let mut block = vec![0; self.lost.block_length(self.row)];
        let wanted = usize::from(self.lost.wanted);
        let rebuilt = self.coder.rebuild_row(&present, wanted, &mut block);
        rebuilt.expect("there are k sources");
        self.digest.update(&block);
        let key = self.lost.key(self.lost.wanted);
        block::frame(key, self.row, &block, &mut self.payload);
        self.row += 1;
    }

    /// Checks all digests after the last row.
    pub(in crate::upkeep) fn finish(self) -> DecodeOutcome {
        let digests = &self.lost.description.digests;
        let is = |digest: &blake3::Hasher, index: u8| {
            *digest.finalize().as_bytes() == digests[usize::from(index)].0
        };
        let wrong = self
            .sources
            .iter()
            .filter(|(index, digest)| !is(digest, *index));
        let wrong: Vec<_> = wrong.map(|(index, _)| (*index, SourceError::Bad)).collect();
        if !wrong.is_empty() {
            DecodeOutcome::BadSources(wrong)
        } else if is(&self.digest, self.lost.wanted) {
            DecodeOutcome::Verified(self.payload)
        } else {
            DecodeOutcome::Contradiction
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::placement::GroupState;
    use types::shard::ShardDigest;
    use types::{BlobId, Epoch, GroupId};

    const LENGTH: usize = SEALED_SEGMENT_BYTES + 50;

    /// Two data shards of two rows, the second one shorter, and their parity.
    fn shards() -> Vec<Vec<u8>> {
        let shard =
            |factor: usize, length| (0..length).map(move |at| (at * factor).to_le_bytes()[0]);
        let data: [Vec<u8>; 2] = [shard(7, LENGTH).collect(), shard(31, 500).collect()];
        let mut parity = vec![0; LENGTH];
        let coder = ErasureCoder::new("2+1".parse().unwrap());
        for (row, out) in parity.chunks_mut(SEALED_SEGMENT_BYTES).enumerate() {
            let blocks: Vec<Bytes> = data.iter().map(|shard| block_of(shard, row)).collect();
            let blocks: Vec<&[u8]> = blocks.iter().map(|block| &block[..]).collect();
            coder.encode_row(&blocks, &mut [out]);
        }
        let [first, second] = data;
        vec![first, second, parity]
    }

    fn block_of(shard: &[u8], row: usize) -> Bytes {
        let block = shard
            .chunks(SEALED_SEGMENT_BYTES)
            .nth(row)
            .unwrap_or_default();
        Bytes::copy_from_slice(block)
    }

    /// Decodes shard `wanted` from the two others. `described` are the shards whose digests the description
    /// has.
    fn decode(wanted: u8, given: &[Vec<u8>], described: &[Vec<u8>]) -> DecodeOutcome {
        let profile = "2+1".parse().unwrap();
        let digest = |shard: &Vec<u8>| ShardDigest(*blake3::hash(shard).as_bytes());
        let group = Group {
            id: GroupId::new(1),
            profile,
            epoch: Epoch(1),
            admission: GroupState::Open,
            moving: None,
            members: Vec::new(),
        };
        let lost = LostShard {
            group: &group,
            chunk: ChunkId::new(2),
            wanted,
            description: ChunkDescription {
                blob: BlobId::new(3),
                first_segment: 0,
                profile,
                data_lengths: vec![u32::try_from(LENGTH).unwrap(), 500],
                digests: described.iter().map(digest).collect(),
            },
        };
        let from: Vec<u8> = (0..3).filter(|index| *index != wanted).collect();
        let coder = ErasureCoder::new(profile);
        let mut decoder = ShardDecoder::new(&lost, &from, &coder);
        for row in 0..decoder.rows() as usize {
            let block = |index: &u8| block_of(&given[usize::from(*index)], row);
            let blocks: Vec<Bytes> = from.iter().map(block).collect();
            decoder.add_row(&blocks);
        }
        decoder.finish()
    }

    /// Every shard is decoded as it was stored, also one with fewer rows than the others.
    #[test]
    fn every_shard_comes_out_as_it_was() {
        let shards = shards();
        for wanted in 0..3 {
            let key = ShardKey {
                group: GroupId::new(1),
                chunk: ChunkId::new(2),
                index: wanted,
            };
            let mut framed = Vec::new();
            block::frame(key, 0, &shards[usize::from(wanted)], &mut framed);
            assert_eq!(
                decode(wanted, &shards, &shards),
                DecodeOutcome::Verified(framed)
            );
        }
    }

    /// A source with one wrong byte is named. A description that contradicts itself is recognised as such.
    #[test]
    fn what_does_not_hash_is_not_believed() {
        let good = shards();
        let mut bad = good.clone();
        *bad[2].last_mut().unwrap() ^= 1;
        let expected = DecodeOutcome::BadSources(vec![(2, SourceError::Bad)]);
        assert_eq!(decode(1, &bad, &good), expected);
        let mut other = good.clone();
        other[1][7] ^= 1;
        assert_eq!(decode(1, &good, &other), DecodeOutcome::Contradiction);
    }
}
