//! One shard on disk: a header of 1 KiB, the shard's blocks, and zeros up to a multiple of 4 KiB.
//!
//! The header's checksum is keyed by disk, volume and sequence number, and the header names its position. So a
//! record that was written elsewhere, or that an earlier use of the file left behind, is not mistaken for one.
//! Blocks have their own checksums (`types::block`).
//!
//! At least one zero follows the blocks. So no file of records ends like a sealed volume, whatever a client stores
//! (see `footer`).
//!
//! After a torn header, a scan looks for records at every 4 KiB. So no part of a shard may look like a record
//! there: a client could forge a tombstone. If one would, all bytes of the shard are stored inverted. The blocks'
//! checksums tell which form was stored.
//!
//! `docs/reference/formats/storage.md` draws every byte.

use crate::format::fields::{CHECKSUM_BYTES, FieldReader, FieldWriter, record_checksum};
use crate::format::volume::VolumeId;
use bytes::Bytes;
use disk::{BLOCK, Buffer};
use types::block::CorruptBlock;
use types::profile::{DiskClass, ErasureCode, MAX_SHARDS, ProfileError};
use types::shard::{ChunkDescription, ShardDigest};
use types::{
    BlobId, ByteCount, ByteOffset, ChunkId, DiskId, Epoch, GroupId, Profile, ShardKey, block,
};

pub use types::shard::{RECORD_HEADER_BYTES as HEADER_BYTES, record_length as length};

const _: () = assert!(types::shard::RECORD_ALIGNMENT == BLOCK);

/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;

const MAGIC: &[u8; 8] = b"STRSHARD";
pub(super) const TOMBSTONE_MAGIC: &[u8; 8] = b"STRTOMBS";
const LENGTHS_AT: usize = 96;
const DIGESTS_AT: usize = LENGTHS_AT + 4 * MAX_SHARDS;
const OPENED_AT: usize = DIGESTS_AT + 32 * MAX_SHARDS;
const CHECKSUM_AT: usize = HEADER_BYTES - CHECKSUM_BYTES;
/// The payload is stored as it is …
const PLAIN: u8 = 0;
/// … or inverted.
const INVERTED: u8 = 0xff;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    pub key: ShardKey,
    /// The group's epoch according to the writer.
    pub epoch: Epoch,
    /// The same in all shards of the chunk.
    pub chunk: ChunkDescription,
    /// The volume for which the record was written.
    pub volume: VolumeId,
    /// Rises with each record of a volume. No number is used twice.
    pub sequence: u64,
    /// Everything in the volume before this position was durable when the record was written.
    pub durable_end: ByteOffset,
    /// Where the volume ended when it was last opened. A bad record between here and `durable_end` is damage.
    /// An earlier one may have been torn by a power cut before that opening.
    pub opened_end: ByteOffset,
    /// The position for which the record was written. Elsewhere it is not valid. Zero in records of earlier
    /// builds.
    pub position: ByteOffset,
}

/// Why bytes are not a valid header.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordDecodeError {
    /// There is no header that belongs here, or it is damaged.
    #[error("no record header, or a damaged one")]
    Invalid,
    /// An intact header of a later build. This build must not use the disk.
    #[error("record version {0} is not known to this build (it knows {VERSION})")]
    Version(u16),
}

/// A description of a chunk contradicts itself.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the description of the chunk contradicts itself")]
pub struct InvalidDescription;

/// Checks that a description fits its profile, and that the shard of this index has any bytes.
///
/// # Errors
/// When it does not.
pub fn check_description(chunk: &ChunkDescription, index: u8) -> Result<(), InvalidDescription> {
    let profile = chunk.profile;
    let longest = profile.segments_per_shard() * block::SEALED_SEGMENT_BYTES;
    let fits = chunk.data_lengths.len() == profile.data_shards()
        && chunk.digests.len() == profile.total_shards()
        && usize::from(index) < profile.total_shards()
        && chunk
            .data_lengths
            .iter()
            .all(|length| *length as usize <= longest)
        && chunk.sealed_length(index) > ByteCount::ZERO
        // The index and the footers store it in 32 bits.
        && u32::try_from(chunk.payload_length(index).get()).is_ok();
    fits.then_some(()).ok_or(InvalidDescription)
}

/// Encodes a whole record, with a copy of the payload.
///
/// # Panics
/// When `payload` is not as long as the header says, or the description contradicts itself.
pub fn encode(disk: DiskId, header: &RecordHeader, payload: &[u8]) -> Buffer {
    assert_eq!(header.payload(), ByteCount::of(payload));
    let mut record = Buffer::recycled(header.length().as_usize());
    record[HEADER_BYTES..][..payload.len()].copy_from_slice(payload);
    encode_in_place(disk, header, record)
}

/// Completes a record in the buffer that already has its payload in place.
///
/// # Panics
/// When the buffer is not as long as the header says, or the description contradicts itself.
pub(crate) fn encode_in_place(disk: DiskId, header: &RecordHeader, mut record: Buffer) -> Buffer {
    assert_eq!(header.length(), ByteCount::of(&record));
    record[..HEADER_BYTES].copy_from_slice(&header.encode(disk));
    let (blocks, padding) = record[HEADER_BYTES..].split_at_mut(header.payload().as_usize());
    padding.fill(0);
    if contains_magic(blocks, PLAIN) {
        blocks.iter_mut().for_each(|byte| *byte ^= INVERTED);
    }
    record
}

/// Whether a payload can be stored so that none of it looks like a record. Of sealed payloads, one in 2^110
/// cannot. So a client that sends one has made it on purpose.
pub(crate) fn is_storable(payload: &[u8]) -> bool {
    !contains_magic(payload, PLAIN) || !contains_magic(payload, INVERTED)
}

/// Restores blocks as they were sent, from what is stored. `first` is the number of the first block.
///
/// # Errors
/// When a block fails its checksum.
pub(crate) fn restore_payload(
    key: ShardKey,
    first: u32,
    stored: Bytes,
) -> Result<Bytes, CorruptBlock> {
    let Err(corrupt) = block::check(key, first, &stored) else {
        return Ok(stored);
    };
    let inverted: Bytes = stored.iter().map(|byte| byte ^ INVERTED).collect();
    let proved = block::check(key, first, &inverted);
    proved.map(|()| inverted).map_err(|_| corrupt)
}

/// Whether any part of a payload that is stored in this form looks like the beginning of a record.
fn contains_magic(payload: &[u8], form: u8) -> bool {
    let begins = |block: &[u8], magic: &[u8; 8]| {
        let start = block.first_chunk::<8>();
        start.is_some_and(|start| start.map(|byte| byte ^ form) == *magic)
    };
    let blocks = payload.get(BLOCK - HEADER_BYTES..).unwrap_or_default();
    let mut blocks = blocks.chunks(BLOCK);
    blocks.any(|block| begins(block, MAGIC) || begins(block, TOMBSTONE_MAGIC))
}

impl RecordHeader {
    /// Length of the shard's blocks with their checksums.
    pub fn payload(&self) -> ByteCount {
        self.chunk.payload_length(self.key.index)
    }

    /// Length of the whole record.
    pub fn length(&self) -> ByteCount {
        length(self.payload())
    }

    /// Encodes the header for that disk.
    ///
    /// # Panics
    /// When the description contradicts itself.
    pub fn encode(&self, disk: DiskId) -> [u8; HEADER_BYTES] {
        check_description(&self.chunk, self.key.index).expect("checked when the shard arrived");
        let profile = self.chunk.profile;
        let small = |count: usize| u8::try_from(count).expect("a profile's k and m are small");
        let segments = u16::try_from(profile.segments_per_shard()).expect("a profile's S is small");
        let mut bytes = [0; HEADER_BYTES];
        FieldWriter::new(&mut bytes)
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .put(&[u8::from(profile.code()), u8::from(profile.class())])
            .put(&[small(profile.data_shards()), small(profile.parity_shards())])
            .put(&segments.to_be_bytes())
            .put(&self.key.to_be_bytes())
            .reserve(7)
            .put(&self.epoch.0.to_be_bytes())
            .put(&self.chunk.blob.to_be_bytes())
            .put(&self.chunk.first_segment.to_be_bytes())
            .put(&self.payload().get().to_be_bytes())
            .put(&u64::from(self.volume.0).to_be_bytes())
            .put(&self.sequence.to_be_bytes())
            .put(&self.durable_end.get().to_be_bytes());
        let mut lengths = FieldWriter::new(&mut bytes[LENGTHS_AT..DIGESTS_AT]);
        for length in &self.chunk.data_lengths {
            lengths.put(&length.to_be_bytes());
        }
        let mut digests = FieldWriter::new(&mut bytes[DIGESTS_AT..OPENED_AT]);
        for digest in &self.chunk.digests {
            digests.put(&digest.0);
        }
        FieldWriter::new(&mut bytes[OPENED_AT..])
            .put(&self.opened_end.get().to_be_bytes())
            .put(&self.position.get().to_be_bytes());
        let sum = record_checksum(disk, self.volume, self.sequence, &[&bytes[..CHECKSUM_AT]]);
        bytes[CHECKSUM_AT..].copy_from_slice(&sum);
        bytes
    }

    /// Reads the header at the beginning of `bytes`, which lie in that volume of that disk.
    ///
    /// # Errors
    /// When there is no header that belongs there, and when a later build wrote it.
    pub fn decode(bytes: &[u8], disk: DiskId, volume: VolumeId) -> Result<Self, RecordDecodeError> {
        let bytes = bytes
            .first_chunk::<HEADER_BYTES>()
            .filter(|bytes| bytes.starts_with(MAGIC))
            .ok_or(RecordDecodeError::Invalid)?;
        let mut reader = FieldReader::new(bytes);
        let mut later_fields = FieldReader::new(&bytes[OPENED_AT..]);
        let version = reader.skip(MAGIC.len()).u16();
        let raw = RawHeader {
            code: reader.u8(),
            class: reader.u8(),
            data: reader.u8(),
            parity: reader.u8(),
            segments: reader.u16(),
            key: ShardKey {
                group: GroupId::new(reader.u64()),
                chunk: ChunkId::new(reader.u64()),
                index: reader.u8(),
            },
            epoch: reader.skip(7).u64(),
            blob: reader.u64(),
            first_segment: reader.u64(),
            payload: reader.u64(),
            volume: reader.u64(),
            sequence: reader.u64(),
            durable_end: reader.u64(),
            opened_end: later_fields.u64(),
            position: later_fields.u64(),
        };
        // Magic, version, sequence and checksum keep their places in every version. So a later version is not
        // mistaken for damage.
        let sum = record_checksum(disk, volume, raw.sequence, &[&bytes[..CHECKSUM_AT]]);
        if sum != bytes[CHECKSUM_AT..] {
            return Err(RecordDecodeError::Invalid);
        }
        if version != VERSION {
            return Err(RecordDecodeError::Version(version));
        }
        raw.header(bytes, volume).ok_or(RecordDecodeError::Invalid)
    }
}

/// The fixed fields, not checked yet.
struct RawHeader {
    code: u8,
    class: u8,
    data: u8,
    parity: u8,
    segments: u16,
    key: ShardKey,
    epoch: u64,
    blob: u64,
    first_segment: u64,
    payload: u64,
    volume: u64,
    sequence: u64,
    durable_end: u64,
    opened_end: u64,
    position: u64,
}

impl RawHeader {
    fn profile(&self) -> Result<Profile, ProfileError> {
        let code = ErasureCode::try_from(self.code)?;
        let class = DiskClass::try_from(self.class)?;
        Profile::from_parts(code, self.data, self.parity, self.segments, class)
    }

    fn header(&self, bytes: &[u8; HEADER_BYTES], volume: VolumeId) -> Option<RecordHeader> {
        let profile = self.profile().ok()?;
        let mut lengths = FieldReader::new(&bytes[LENGTHS_AT..]);
        let mut digests = FieldReader::new(&bytes[DIGESTS_AT..]);
        let chunk = ChunkDescription {
            blob: BlobId::new(self.blob),
            first_segment: self.first_segment,
            profile,
            data_lengths: (0..profile.data_shards()).map(|_| lengths.u32()).collect(),
            digests: (0..profile.total_shards())
                .map(|_| ShardDigest(digests.read_array()))
                .collect(),
        };
        check_description(&chunk, self.key.index).ok()?;
        let header = RecordHeader {
            key: self.key,
            epoch: Epoch(self.epoch),
            chunk,
            volume,
            sequence: self.sequence,
            durable_end: ByteOffset::new(self.durable_end),
            opened_end: ByteOffset::new(self.opened_end),
            position: ByteOffset::new(self.position),
        };
        let agrees = header.payload().get() == self.payload && u64::from(volume.0) == self.volume;
        agrees.then_some(header)
    }
}
