//! The end of a sealed volume: a list of its records, so that opening a disk need not read them.
//!
//! ```text
//! records … | entries, 48 bytes each | zeros | trailer, the file's last 64 bytes
//! ```
//!
//! A file of records always ends with a zero byte, and a trailer with the last letter of its magic. So nobody who
//! can store shards can make an open volume look sealed, and thereby hide its shards.

use crate::format::fields::{CHECKSUM_BYTES, FieldReader, FieldWriter, keyed_checksum};
use crate::format::record;
use crate::format::tombstone;
use crate::format::tombstone::Tombstone;
use crate::format::volume::VolumeId;
use disk::{BLOCK, Buffer};
use types::{ByteCount, ByteOffset, ChunkId, DiskId, Epoch, GroupId, ShardKey};

/// The version that this build writes. Version 1 is the same without tombstones.
pub const VERSION: u16 = 2;

const MAGIC: &[u8; 8] = b"STRFOOTR";
const ENTRY_BYTES: usize = 48;
/// Kinds of entries. Version 1 had only shards, and wrote zero.
const SHARD_ENTRY: u8 = 0;
const TOMBSTONE_ENTRY: u8 = 1;
const TRAILER_BYTES: usize = 64;
const CHECKED_TRAILER: usize = TRAILER_BYTES - MAGIC.len() - CHECKSUM_BYTES;

/// What a volume says about one shard, or about one range of deleted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FooterEntry {
    /// Where the record begins.
    pub at: ByteOffset,
    /// The record's sequence number. A record of tombstones has one entry for each of them.
    pub sequence: u64,
    /// What is there.
    pub kind: EntryKind,
}

impl FooterEntry {
    /// Whether this entry may come after `last`, whose record ends at `end`. The entries of one record of
    /// tombstones share its position.
    fn follows(&self, last: Option<&Self>, end: ByteOffset) -> bool {
        let sequence = last.map_or(0, |last| last.sequence);
        let beside = last.is_some_and(|last| {
            let dead = matches!(
                (last.kind, self.kind),
                (EntryKind::Tombstone(_), EntryKind::Tombstone(_))
            );
            dead && (last.at, last.sequence) == (self.at, self.sequence)
        });
        beside || (self.at >= end && self.sequence > sequence)
    }

    /// Length of the record.
    fn length(&self) -> ByteCount {
        match self.kind {
            EntryKind::Shard { payload, .. } => record::length(ByteCount::new(u64::from(payload))),
            EntryKind::Tombstone(_) => tombstone::LENGTH,
        }
    }
}

/// What an entry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    Shard {
        key: ShardKey,
        /// The epoch in the record's header.
        epoch: Epoch,
        /// Length of the blocks with their checksums.
        payload: u32,
    },
    /// Shards that are dead, if their records come before this one.
    Tombstone(Tombstone),
}

/// Position and size of a footer, from its trailer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trailer {
    /// Where the footer begins: after the last record.
    pub start: ByteOffset,
    /// Number of entries.
    pub entries: u64,
}

/// Why bytes are not a valid footer.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FooterError {
    /// The volume is not sealed.
    #[error("no footer")]
    Missing,
    /// The volume is sealed, but its footer is damaged or belongs to another volume.
    #[error("the footer is damaged")]
    Damaged,
    /// A later build wrote the footer. This build must not use the disk.
    #[error("footer version {0} is not known to this build (it knows {VERSION})")]
    Version(u16),
}

/// Length of a footer with this many entries.
pub fn length(entries: usize) -> ByteCount {
    let bytes = (entries * ENTRY_BYTES + TRAILER_BYTES).next_multiple_of(BLOCK);
    ByteCount::new(bytes as u64)
}

/// Encodes a whole footer that will be written at `start`.
pub fn encode(
    disk: DiskId,
    volume: VolumeId,
    start: ByteOffset,
    entries: &[FooterEntry],
) -> Buffer {
    let mut footer = Buffer::zeroed(length(entries.len()).as_usize());
    let mut writer = FieldWriter::new(&mut footer);
    for entry in entries {
        match entry.kind {
            EntryKind::Shard {
                key,
                epoch,
                payload,
            } => writer
                .put(&key.to_be_bytes())
                .put(&[SHARD_ENTRY])
                .reserve(2)
                .put(&payload.to_be_bytes())
                .put(&epoch.0.to_be_bytes()),
            EntryKind::Tombstone(range) => writer
                .put(&range.group.to_be_bytes())
                .put(&range.first.to_be_bytes())
                .put(&[range.index, TOMBSTONE_ENTRY])
                .reserve(6)
                .put(&range.last.to_be_bytes()),
        };
        writer
            .put(&entry.at.get().to_be_bytes())
            .put(&entry.sequence.to_be_bytes());
    }
    let trailer_at = footer.len() - TRAILER_BYTES;
    FieldWriter::new(&mut footer[trailer_at..])
        .put(&VERSION.to_be_bytes())
        .reserve(6)
        .put(&disk.to_be_bytes())
        .put(&u64::from(volume.0).to_be_bytes())
        .put(&(entries.len() as u64).to_be_bytes())
        .put(&start.get().to_be_bytes())
        .reserve(8);
    let checked = trailer_at + CHECKED_TRAILER;
    let sum = footer_checksum(disk, volume, &footer[..checked]);
    FieldWriter::new(&mut footer[checked..])
        .put(&sum)
        .put(MAGIC);
    footer
}

/// Reads the trailer at the end of a file's last block. Only [`decode`] verifies it.
///
/// # Errors
/// When there is no trailer, or it contradicts the file's length.
pub fn trailer(last_block: &[u8], file: ByteCount) -> Result<Trailer, FooterError> {
    let trailer = last_block
        .last_chunk::<TRAILER_BYTES>()
        .ok_or(FooterError::Missing)?;
    if !trailer.ends_with(MAGIC) {
        return Err(FooterError::Missing);
    }
    let mut reader = FieldReader::new(trailer);
    let entries = reader.skip(2 + 6 + 8 + 8).u64();
    let start = reader.u64();
    let footer = usize::try_from(entries)
        .ok()
        .filter(|entries| *entries as u64 <= file.get() / ENTRY_BYTES as u64)
        .map(length);
    if footer.and_then(|footer| file.get().checked_sub(footer.get())) != Some(start) {
        return Err(FooterError::Damaged);
    }
    Ok(Trailer {
        start: ByteOffset::new(start),
        entries,
    })
}

/// A verified footer. It stays encoded: decoding a quarter of a million entries at once would need the memory
/// twice.
#[derive(Clone, Copy, Debug)]
pub struct Footer<B> {
    bytes: B,
    entries: usize,
    version: u16,
}

impl<B: AsRef<[u8]>> Footer<B> {
    /// The entries, in order.
    pub fn entries(&self) -> impl Iterator<Item = FooterEntry> {
        let entries = self.bytes.as_ref().as_chunks::<ENTRY_BYTES>().0[..self.entries].iter();
        entries.map(|entry| decode_entry(entry, self.version).expect("`decode` has verified it"))
    }
}

/// Reads and verifies a whole footer: from the start that its trailer names to the end of the file.
///
/// # Errors
/// When any byte differs from what was written for this volume, when an entry is impossible, and when a later
/// build wrote the footer.
pub fn decode<B: AsRef<[u8]>>(
    bytes: B,
    trailer: Trailer,
    disk: DiskId,
    volume: VolumeId,
) -> Result<Footer<B>, FooterError> {
    let footer = bytes.as_ref();
    let checked = footer
        .len()
        .checked_sub(CHECKSUM_BYTES + MAGIC.len())
        .ok_or(FooterError::Damaged)?;
    if footer[checked..checked + CHECKSUM_BYTES]
        != footer_checksum(disk, volume, &footer[..checked])
    {
        return Err(FooterError::Damaged);
    }
    // Version, checksum and magic keep their places in every version. So a later version is not mistaken for
    // damage.
    let mut reader = FieldReader::new(&footer[footer.len() - TRAILER_BYTES..]);
    let version = reader.u16();
    if !(1..=VERSION).contains(&version) {
        return Err(FooterError::Version(version));
    }
    let named = (DiskId::new(reader.skip(6).u64()), reader.u64());
    if named != (disk, u64::from(volume.0)) {
        return Err(FooterError::Damaged);
    }
    let entries = usize::try_from(trailer.entries).unwrap_or(usize::MAX);
    let listed = entries
        .checked_mul(ENTRY_BYTES)
        .and_then(|length| footer.get(..length));
    let (mut last, mut end) = (None, ByteOffset::ZERO);
    for bytes in listed
        .ok_or(FooterError::Damaged)?
        .as_chunks::<ENTRY_BYTES>()
        .0
    {
        let entry = decode_entry(bytes, version).ok_or(FooterError::Damaged)?;
        let aligned = entry.at.get().is_multiple_of(BLOCK as u64);
        let inside = entry.at < trailer.start && entry.length() <= trailer.start - entry.at;
        if !aligned || !inside || !entry.follows(last.as_ref(), end) {
            return Err(FooterError::Damaged);
        }
        end = entry.at + entry.length();
        last = Some(entry);
    }
    Ok(Footer {
        bytes,
        entries,
        version,
    })
}

fn decode_entry(bytes: &[u8], version: u16) -> Option<FooterEntry> {
    let mut reader = FieldReader::new(bytes);
    let (group, chunk) = (GroupId::new(reader.u64()), ChunkId::new(reader.u64()));
    let (index, kind) = (reader.u8(), reader.u8());
    let payload = reader.skip(2).u32();
    let field = reader.u64();
    let what = match kind {
        SHARD_ENTRY => EntryKind::Shard {
            key: ShardKey {
                group,
                chunk,
                index,
            },
            epoch: Epoch(field),
            payload,
        },
        TOMBSTONE_ENTRY if version > 1 && chunk.get() <= field => EntryKind::Tombstone(Tombstone {
            group,
            index,
            first: chunk,
            last: ChunkId::new(field),
        }),
        _ => return None,
    };
    Some(FooterEntry {
        at: ByteOffset::new(reader.u64()),
        sequence: reader.u64(),
        kind: what,
    })
}

fn footer_checksum(disk: DiskId, volume: VolumeId, footer: &[u8]) -> [u8; CHECKSUM_BYTES] {
    keyed_checksum(disk, &[&u64::from(volume.0).to_be_bytes(), footer])
}
