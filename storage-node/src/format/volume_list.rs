//! The list of volumes that a disk should have, in a file `volumes`. It tells a volume that was deleted on purpose
//! from one that was lost, and keeps ids from being used twice.
//!
//! The file has two halves, which are written in turn and synced. So a torn write leaves the previous list. The
//! file is overwritten in place, because a full file system has no room for another one. It changes when a volume
//! is created or deleted:
//!
//! ```text
//! create:  file created and synced  -> added to the list  -> written to
//! delete:  removed from the list    -> file deleted
//! ```
//!
//! So a volume that is not on the list is new if its id is `next_id` or higher. Otherwise a power cut has undone
//! its deletion, and it has no live shards. When a disk opens while its file system is full, a new volume may not
//! get onto the list. It is then added with the next change, before `next_id` passes it.
//!
//! `docs/reference/formats/storage.md` draws every byte.

use crate::format::fields::{CHECKSUM_BYTES, FieldReader, FieldWriter, keyed_checksum};
use crate::format::volume::VolumeId;
use disk::{BLOCK, Buffer};
use std::collections::BTreeSet;
use types::{ByteCount, DiskId};

pub(crate) const FILE_NAME: &str = "volumes";
/// A list that is not finished.
pub(crate) const TEMPORARY_NAME: &str = "volumes.new";
/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;

const MAGIC: &[u8; 8] = b"STRVOLMS";
const HEADER_BYTES: usize = 64;
const CHECKSUM_AT: usize = HEADER_BYTES - CHECKSUM_BYTES;
const RANGE_BYTES: usize = 8;

/// One half of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeList {
    /// Rises with each write. The half with the higher number counts.
    pub sequence: u64,
    /// Lower ids have been used.
    pub next_id: u32,
    /// Volumes that were created and not deleted.
    pub volumes: BTreeSet<VolumeId>,
}

/// Why bytes are not a valid list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VolumeListError {
    /// It was never written, or is torn or damaged.
    #[error("no list of volumes, or a damaged one")]
    Invalid,
    /// A later build wrote it. This build must not use the disk.
    #[error("version {0} of the list of volumes is not known to this build (it knows {VERSION})")]
    Version(u16),
}

impl VolumeList {
    /// Consecutive ids form one range, so the list is short.
    fn ranges(&self) -> Vec<(u32, u32)> {
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for &VolumeId(id) in &self.volumes {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == id => *last = id,
                _ => ranges.push((id, id)),
            }
        }
        ranges
    }

    /// Encodes one half for that disk, in whole blocks.
    pub fn encode(&self, disk: DiskId) -> Buffer {
        let ranges = self.ranges();
        let mut bytes = Buffer::zeroed(HEADER_BYTES + ranges.len() * RANGE_BYTES);
        FieldWriter::new(&mut bytes)
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .reserve(6)
            .put(&self.sequence.to_be_bytes())
            .put(&u64::from(self.next_id).to_be_bytes())
            .put(&(ranges.len() as u64).to_be_bytes());
        let mut writer = FieldWriter::new(&mut bytes[HEADER_BYTES..]);
        for (first, last) in ranges {
            writer.put(&first.to_be_bytes()).put(&last.to_be_bytes());
        }
        let sum = half_checksum(disk, &bytes);
        bytes[CHECKSUM_AT..HEADER_BYTES].copy_from_slice(&sum);
        bytes
    }

    /// Reads one half of that disk's list.
    ///
    /// # Errors
    /// When it is damaged, and when a later build wrote it.
    pub fn decode(half: &[u8], disk: DiskId) -> Result<Self, VolumeListError> {
        if half.len() < BLOCK || !half.starts_with(MAGIC) {
            return Err(VolumeListError::Invalid);
        }
        let mut reader = FieldReader::new(half);
        let version = reader.skip(MAGIC.len()).u16();
        let sequence = reader.skip(6).u64();
        let next = reader.u64();
        let count = reader.u64();
        let length = usize::try_from(count).ok().and_then(|count| {
            let length = count.checked_mul(RANGE_BYTES)?.checked_add(HEADER_BYTES)?;
            length.checked_next_multiple_of(BLOCK)
        });
        let bytes = length.and_then(|length| half.get(..length));
        let bytes = bytes.ok_or(VolumeListError::Invalid)?;
        if half_checksum(disk, bytes) != bytes[CHECKSUM_AT..HEADER_BYTES] {
            return Err(VolumeListError::Invalid);
        }
        // Magic, version, the number and size of ranges, and the checksum keep their places in every version.
        if version != VERSION {
            return Err(VolumeListError::Version(version));
        }
        let mut reader = FieldReader::new(&bytes[HEADER_BYTES..]);
        let mut volumes = BTreeSet::new();
        for _ in 0..count {
            volumes.extend((reader.u32()..=reader.u32()).map(VolumeId));
        }
        Ok(Self {
            sequence,
            next_id: u32::try_from(next).map_err(|_| VolumeListError::Invalid)?,
            volumes,
        })
    }

    /// The half of a file that counts.
    pub(crate) fn latest(file: &[u8], disk: DiskId) -> Result<Self, VolumeListError> {
        let (one, other) = file.split_at(file.len() / 2);
        match (Self::decode(one, disk), Self::decode(other, disk)) {
            (Ok(one), Ok(other)) if one.sequence > other.sequence => Ok(one),
            (Ok(_), Ok(other)) => Ok(other),
            (Err(version @ VolumeListError::Version(_)), _)
            | (_, Err(version @ VolumeListError::Version(_))) => Err(version),
            (one, other) => one.or(other),
        }
    }

    /// Required length of a half.
    pub(crate) fn length(&self) -> ByteCount {
        let bytes = HEADER_BYTES + self.ranges().len() * RANGE_BYTES;
        ByteCount::new(bytes.next_multiple_of(BLOCK) as u64)
    }
}

fn half_checksum(disk: DiskId, bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    keyed_checksum(disk, &[&bytes[..CHECKSUM_AT], &bytes[HEADER_BYTES..]])
}
