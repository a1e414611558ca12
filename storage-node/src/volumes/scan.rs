//! Reads one volume: its footer, or record by record.
//!
//! A scan goes from header to header. Where there is no valid header, it tries every 4 KiB. It also verifies
//! the blocks of records that were not known to be durable when the last header was written. Unreadable bytes
//! are skipped, except in a volume that will be written to.

use crate::format::footer;
use crate::format::footer::{EntryKind, Footer, FooterEntry, FooterError};
use crate::format::record;
use crate::format::record::{RecordDecodeError, RecordHeader};
use crate::format::tombstone;
use crate::format::tombstone::TombstoneRecord;
use crate::format::volume::VolumeId;
use crate::volumes::damage::{Damage, OpenError};
use bytes::Bytes;
use disk::{BLOCK, Buffer, File};
use std::io;
use types::{ByteCount, ByteOffset, DiskId, Epoch, ShardKey};

/// Bytes that a scan reads at once: several small records, or one header with little waste.
const SCAN_WINDOW: u64 = 128 << 10;
const BLOCK_BYTES: u64 = BLOCK as u64;
/// Maximum number of unreadable blocks that are skipped. A bad track of a spinning disk has no more. With
/// more of them the disk itself fails, and each attempt may take seconds.
const MAX_UNREADABLE_BLOCKS: usize = 512;
/// No valid record has a higher number: a volume has room for 2^32 records, and there must be a number for
/// the next one.
const SEQUENCE_LIMIT: u64 = 1 << 48;

/// A volume that is being opened.
pub(crate) struct VolumeReader<'a> {
    pub(crate) file: &'a dyn File,
    pub(crate) disk: DiskId,
    pub(crate) volume: VolumeId,
    /// Whether the volume may be truncated and written to.
    pub(crate) is_writable: bool,
    pub(crate) length: ByteCount,
}

/// Result of a scan.
pub(crate) struct VolumeScan {
    pub(crate) entries: Vec<FooterEntry>,
    pub(crate) damage: Vec<Damage>,
    /// End of the last valid record.
    pub(crate) end: ByteOffset,
    /// Earlier records with a valid header but invalid blocks. Nothing proves that they were ever complete.
    pub(crate) torn_records: Vec<ByteOffset>,
    /// Blocks that could not be read. Each may be the header of a record.
    pub(crate) unreadable_blocks: usize,
}

/// Why a volume has no usable footer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoFooter {
    #[error(transparent)]
    Footer(#[from] FooterError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A record with a valid header.
enum ScannedRecord {
    Shard(ShardSummary),
    Tombstones(TombstoneRecord),
}

/// The part of a shard's header that is needed. A volume has up to a quarter of a million of them, all in
/// memory at once.
struct ShardSummary {
    key: ShardKey,
    epoch: Epoch,
    payload: u32,
    sequence: u64,
    opened_end: ByteOffset,
    durable_end: ByteOffset,
    position: ByteOffset,
}

impl From<RecordHeader> for ShardSummary {
    fn from(header: RecordHeader) -> Self {
        Self {
            key: header.key,
            epoch: header.epoch,
            payload: u32::try_from(header.payload().get()).expect("checked when it was decoded"),
            sequence: header.sequence,
            opened_end: header.opened_end,
            durable_end: header.durable_end,
            position: header.position,
        }
    }
}

impl ScannedRecord {
    fn decode(bytes: &[u8], disk: DiskId, volume: VolumeId) -> Result<Self, RecordDecodeError> {
        match RecordHeader::decode(bytes, disk, volume) {
            Err(RecordDecodeError::Invalid) => {
                TombstoneRecord::decode(bytes, disk, volume).map(Self::Tombstones)
            }
            header => header.map(|header| Self::Shard(header.into())),
        }
    }

    fn sequence(&self) -> u64 {
        match self {
            Self::Shard(shard) => shard.sequence,
            Self::Tombstones(record) => record.sequence,
        }
    }

    /// What was durable when the record was written: from where the volume was last opened, up to this
    /// position.
    fn durable_range(&self) -> (ByteOffset, ByteOffset) {
        match self {
            Self::Shard(shard) => (shard.opened_end, shard.durable_end),
            Self::Tombstones(record) => (record.opened_end, record.durable_end),
        }
    }

    /// Whether the record was written for this position. Records of earlier builds do not name one.
    fn belongs_at(&self, at: ByteOffset) -> bool {
        let position = match self {
            Self::Shard(shard) => shard.position,
            Self::Tombstones(record) => record.position,
        };
        position == at || position == ByteOffset::ZERO
    }

    fn length(&self) -> ByteCount {
        match self {
            Self::Shard(shard) => record::length(ByteCount::new(u64::from(shard.payload))),
            Self::Tombstones(_) => tombstone::LENGTH,
        }
    }

    fn entries(&self, at: ByteOffset) -> Vec<FooterEntry> {
        let sequence = self.sequence();
        let entry = |kind| FooterEntry { at, sequence, kind };
        match self {
            Self::Shard(shard) => vec![entry(EntryKind::Shard {
                key: shard.key,
                epoch: shard.epoch,
                payload: shard.payload,
            })],
            Self::Tombstones(record) => {
                let ranges = record.ranges.iter();
                ranges
                    .map(|range| entry(EntryKind::Tombstone(*range)))
                    .collect()
            }
        }
    }
}

impl VolumeReader<'_> {
    /// Reads the footer.
    pub(crate) async fn footer(&self) -> Result<Footer<Bytes>, NoFooter> {
        let Some(last) = self.length.get().checked_sub(BLOCK_BYTES) else {
            return Err(FooterError::Missing.into());
        };
        if !self.length.get().is_multiple_of(BLOCK_BYTES) {
            return Err(FooterError::Missing.into());
        }
        let block = self.read(ByteOffset::new(last), BLOCK_BYTES).await?;
        let trailer = footer::trailer(&block, self.length)?;
        let length = (ByteOffset::ZERO + self.length) - trailer.start;
        let footer = self.file.read(trailer.start, length).await?;
        Ok(footer::decode(footer, trailer, self.disk, self.volume)?)
    }

    /// Finds all valid records.
    pub(crate) async fn scan(&self) -> Result<VolumeScan, OpenError> {
        let (mut found, unreadable_blocks) = self.find_records().await?;
        let durable = found
            .iter()
            .map(|(_, record)| record.durable_range().1)
            .max();
        let durable = durable.unwrap_or(ByteOffset::ZERO);
        let first_unsure = found.partition_point(|(at, _)| *at < durable);
        let mut torn = Vec::new();
        for (at, record) in found.split_off(first_unsure) {
            match self.verify_record(at, &record).await {
                Err(error) if self.is_writable => return Err(error.into()),
                Ok(false) => torn.push(at),
                // If it cannot be read now, its readers will notice.
                Ok(true) | Err(_) => found.push((at, record)),
            }
        }
        let mut scan = self.to_scan(&found);
        torn.retain(|at| *at < scan.end);
        scan.torn_records = torn;
        scan.unreadable_blocks = unreadable_blocks;
        Ok(scan)
    }

    /// Erases a torn record. Otherwise its header would count as that of a durable record as soon as another
    /// one follows. Then an intact copy of the shard elsewhere would count as dead.
    pub(crate) async fn erase_record(&self, torn: ByteOffset) -> io::Result<()> {
        self.file.write(torn, Buffer::zeroed(BLOCK)).await
    }

    /// Also returns the number of blocks that could not be read.
    async fn find_records(&self) -> Result<(Vec<(ByteOffset, ScannedRecord)>, usize), OpenError> {
        let mut found: Vec<(ByteOffset, ScannedRecord)> = Vec::new();
        let end = ByteOffset::new(self.length.get() / BLOCK_BYTES * BLOCK_BYTES);
        let mut window = (ByteOffset::ZERO, Bytes::new());
        let mut at = ByteOffset::ZERO;
        let mut last_sequence = 0;
        let mut unreadable = 0;
        while at < end {
            let range_end = window.0 + ByteCount::of(&window.1);
            if at < window.0 || at >= range_end {
                match self.read_window(at, end).await {
                    Ok(bytes) => window = (at, bytes),
                    Err(_) if !self.is_writable && unreadable < MAX_UNREADABLE_BLOCKS => {
                        unreadable += 1;
                        at = at + ByteCount::new(BLOCK_BYTES);
                        continue;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            let bytes = &window.1[(at - window.0).as_usize()..];
            match ScannedRecord::decode(bytes, self.disk, self.volume) {
                Ok(record)
                    if record.sequence() > last_sequence && is_plausible(&record, at, end) =>
                {
                    last_sequence = record.sequence();
                    let next = at + record.length();
                    found.push((at, record));
                    at = next;
                }
                Err(source @ RecordDecodeError::Version(_)) => {
                    let volume = self.volume;
                    return Err(OpenError::Header { volume, source });
                }
                Ok(_) | Err(RecordDecodeError::Invalid) => at = at + ByteCount::new(BLOCK_BYTES),
            }
        }
        Ok((found, unreadable))
    }

    /// Reads the next part of the volume. If that fails, only a single block, because the bad spot may be
    /// after it.
    async fn read_window(&self, at: ByteOffset, end: ByteOffset) -> io::Result<Bytes> {
        match self.read(at, SCAN_WINDOW.min((end - at).get())).await {
            Err(_) if !self.is_writable => self.read(at, BLOCK_BYTES).await,
            read => read,
        }
    }

    /// Verifies the blocks of a record. Tombstones were verified when they were decoded.
    async fn verify_record(&self, at: ByteOffset, record: &ScannedRecord) -> io::Result<bool> {
        let ScannedRecord::Shard(shard) = record else {
            return Ok(true);
        };
        let bytes = self.read(at, record.length().get()).await?;
        let payload = record::HEADER_BYTES..record::HEADER_BYTES + shard.payload as usize;
        Ok(record::restore_payload(shard.key, 0, bytes.slice(payload)).is_ok())
    }

    fn to_scan(&self, found: &[(ByteOffset, ScannedRecord)]) -> VolumeScan {
        let was_durable = |gap: ByteOffset| {
            let proofs = found.iter().map(|(_, record)| record.durable_range());
            proofs
                .into_iter()
                .any(|(opened, durable)| opened <= gap && gap < durable)
        };
        let mut scan = VolumeScan {
            entries: Vec::new(),
            damage: Vec::new(),
            end: ByteOffset::ZERO,
            torn_records: Vec::new(),
            unreadable_blocks: 0,
        };
        for (at, record) in found {
            if *at > scan.end {
                scan.damage.push(Damage::Record {
                    volume: self.volume,
                    at: scan.end,
                    length: *at - scan.end,
                    durable: was_durable(scan.end),
                });
            }
            scan.entries.extend(record.entries(*at));
            scan.end = *at + record.length();
        }
        scan
    }

    /// Whether damage is only a gap of zeros. Punched holes look like that.
    pub(crate) async fn is_hole(&self, damage: &Damage) -> bool {
        let Damage::Record { at, length, .. } = *damage else {
            return false;
        };
        let range_end = at + length;
        let mut at = at;
        while at < range_end {
            let read = self.read(at, SCAN_WINDOW.min((range_end - at).get())).await;
            match read {
                Ok(bytes) if bytes.iter().all(|byte| *byte == 0) => at = at + ByteCount::of(&bytes),
                _ => return false,
            }
        }
        true
    }

    async fn read(&self, at: ByteOffset, length: u64) -> io::Result<Bytes> {
        self.file.read(at, ByteCount::new(length)).await
    }
}

/// Whether a record can lie there, and what it calls durable lies before it.
fn is_plausible(record: &ScannedRecord, at: ByteOffset, end: ByteOffset) -> bool {
    let (opened, durable) = record.durable_range();
    let fits = opened <= durable && durable <= at && at + record.length() <= end;
    fits && record.belongs_at(at) && record.sequence() < SEQUENCE_LIMIT
}
