//! Tombstones: which of the shards written so far are dead. One block holds up to 125 ranges of chunk ids, of
//! any slots.
//!
//! A tombstone applies to records before it: in earlier volumes, and in its own volume with lower sequence
//! numbers. A shard that is later written again under the same key is live.
//!
//! The last byte of the block is zero, like that of every record (see `footer`).
//!
//! `docs/reference/formats/storage.md` draws every byte.

use crate::format::fields::{CHECKSUM_BYTES, FieldReader, FieldWriter, record_checksum};
use crate::format::record::{self, RecordDecodeError};
use crate::format::volume::VolumeId;
use disk::{BLOCK, Buffer};
use types::{ByteCount, ByteOffset, ChunkId, DiskId, GroupId, ShardKey};

/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;
/// Maximum number of ranges in one record.
pub const MAX_RANGES: usize = 125;
/// Length of a record: one block.
pub const LENGTH: ByteCount = ByteCount::new(BLOCK as u64);

const MAGIC: &[u8; 8] = record::TOMBSTONE_MAGIC;
const HEADER_BYTES: usize = 64;
const RANGE_BYTES: usize = 32;
const CHECKSUM_AT: usize = BLOCK - 2 * CHECKSUM_BYTES;

/// A range of chunk ids in one slot. All their shards are dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tombstone {
    pub group: GroupId,
    /// The slot, which is the index of its shards.
    pub index: u8,
    pub first: ChunkId,
    /// The last chunk, which is included.
    pub last: ChunkId,
}

impl Tombstone {
    /// Whether it applies to a shard with this key.
    pub fn covers(&self, key: ShardKey) -> bool {
        let slot = (key.group, key.index) == (self.group, self.index);
        slot && (self.first..=self.last).contains(&key.chunk)
    }
}

/// A record with up to [`MAX_RANGES`] tombstones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TombstoneRecord {
    /// The tombstones, at least one.
    pub ranges: Vec<Tombstone>,
    /// The volume for which the record was written.
    pub volume: VolumeId,
    /// Like in a shard's header, with which it shares the numbers.
    pub sequence: u64,
    /// Like in a shard's header.
    pub durable_end: ByteOffset,
    /// Like in a shard's header.
    pub opened_end: ByteOffset,
    /// Like in a shard's header.
    pub position: ByteOffset,
}

impl TombstoneRecord {
    /// Encodes the record for that disk.
    ///
    /// # Panics
    /// When there are no ranges, or too many.
    pub fn encode(&self, disk: DiskId) -> Buffer {
        assert!((1..=MAX_RANGES).contains(&self.ranges.len()));
        let count = u16::try_from(self.ranges.len()).expect("at most MAX_RANGES");
        let mut block = Buffer::zeroed(BLOCK);
        FieldWriter::new(&mut block)
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .put(&count.to_be_bytes())
            .reserve(4)
            .put(&u64::from(self.volume.0).to_be_bytes())
            .put(&self.sequence.to_be_bytes())
            .put(&self.durable_end.get().to_be_bytes())
            .put(&self.opened_end.get().to_be_bytes())
            .put(&self.position.get().to_be_bytes());
        let mut writer = FieldWriter::new(&mut block[HEADER_BYTES..]);
        for range in &self.ranges {
            writer
                .put(&range.group.to_be_bytes())
                .put(&range.first.to_be_bytes())
                .put(&range.last.to_be_bytes())
                .put(&[range.index])
                .reserve(7);
        }
        let sum = block_checksum(disk, self.volume, self.sequence, &block);
        block[CHECKSUM_AT..CHECKSUM_AT + CHECKSUM_BYTES].copy_from_slice(&sum);
        block
    }

    /// Reads the record at the beginning of `bytes`, which lie in that volume of that disk.
    ///
    /// # Errors
    /// When there is no record that belongs there, and when a later build wrote it.
    pub fn decode(bytes: &[u8], disk: DiskId, volume: VolumeId) -> Result<Self, RecordDecodeError> {
        let block = bytes
            .first_chunk::<BLOCK>()
            .filter(|block| block.starts_with(MAGIC))
            .ok_or(RecordDecodeError::Invalid)?;
        let mut reader = FieldReader::new(block);
        let version = reader.skip(MAGIC.len()).u16();
        let count = usize::from(reader.u16());
        let named = reader.skip(4).u64();
        let sequence = reader.u64();
        // Magic, version, sequence and checksum keep their places in every version.
        if block_checksum(disk, volume, sequence, block)
            != block[CHECKSUM_AT..CHECKSUM_AT + CHECKSUM_BYTES]
        {
            return Err(RecordDecodeError::Invalid);
        }
        if version != VERSION {
            return Err(RecordDecodeError::Version(version));
        }
        let mut record = Self {
            ranges: Vec::with_capacity(count.min(MAX_RANGES)),
            volume,
            sequence,
            durable_end: ByteOffset::new(reader.u64()),
            opened_end: ByteOffset::new(reader.u64()),
            position: ByteOffset::new(reader.u64()),
        };
        if !(1..=MAX_RANGES).contains(&count) || named != u64::from(volume.0) {
            return Err(RecordDecodeError::Invalid);
        }
        let mut reader = FieldReader::new(&block[HEADER_BYTES..HEADER_BYTES + count * RANGE_BYTES]);
        for _ in 0..count {
            let range = Tombstone {
                group: GroupId::new(reader.u64()),
                first: ChunkId::new(reader.u64()),
                last: ChunkId::new(reader.u64()),
                index: reader.u8(),
            };
            reader.skip(7);
            if range.first > range.last {
                return Err(RecordDecodeError::Invalid);
            }
            record.ranges.push(range);
        }
        Ok(record)
    }
}

/// Covers the zeros after the checksum as well, so that no flipped bit goes unnoticed.
fn block_checksum(
    disk: DiskId,
    volume: VolumeId,
    sequence: u64,
    block: &[u8],
) -> [u8; CHECKSUM_BYTES] {
    let (before, behind) = (
        &block[..CHECKSUM_AT],
        &block[CHECKSUM_AT + CHECKSUM_BYTES..],
    );
    record_checksum(disk, volume, sequence, &[before, behind])
}
