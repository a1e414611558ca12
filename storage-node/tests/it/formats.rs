//! Golden files: every later build must read what was written, and must not mistake anything else for it.
//!
//! If a golden file is missing, the test writes it and fails: look at it, commit it, run again.

use crate::world::{CLUSTER, DISK, NODE, SMALL, delete, node, read_all, run, shard};
use disk::sim::SimDisk;
use disk::{Buffer, DiskIo};
use messages::ShardStore;
use messages::metadata::WallTime;
use std::path::Path;
use std::time::Duration;
use strongroom_storage_node::footer::{self, EntryKind, FooterEntry, FooterError};
use strongroom_storage_node::record::{self, RecordDecodeError, RecordHeader};
use strongroom_storage_node::stamp::{Stamp, StampError};
use strongroom_storage_node::tombstone::{self, Tombstone, TombstoneRecord};
use strongroom_storage_node::upkeep::bookmark::{ScrubBookmark, ScrubPhase};
use strongroom_storage_node::upkeep::limiter::OrphanLimiter;
use strongroom_storage_node::volume::VolumeId;
use strongroom_storage_node::volume_list::{VolumeList, VolumeListError};
use types::{ByteCount, ByteOffset, ChunkId, DiskId, Epoch, GroupId, ShardKey};

const VOLUME: VolumeId = VolumeId(9);

fn golden(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(name);
    if !path.exists() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, bytes).unwrap();
        panic!("{} was missing and has been written", path.display());
    }
    std::fs::read(path).unwrap()
}

fn header() -> RecordHeader {
    let put = shard(DISK, 3, 66_000, 0);
    RecordHeader {
        key: put.key,
        epoch: Epoch(11),
        chunk: put.chunk,
        volume: VOLUME,
        sequence: 12,
        durable_end: ByteOffset::new(8192),
        opened_end: ByteOffset::new(4096),
        position: ByteOffset::ZERO,
    }
}

fn entries() -> Vec<FooterEntry> {
    let entry = |n: u64| FooterEntry {
        at: ByteOffset::new(n * 8192),
        sequence: 2 * n + 1,
        kind: EntryKind::Shard {
            key: shard(DISK, n, 1, 0).key,
            epoch: Epoch(n + 1),
            payload: 3008,
        },
    };
    (0..100).map(entry).collect()
}

fn tombstones(count: u64) -> TombstoneRecord {
    let range = |n: u64| Tombstone {
        group: GroupId::new(5 + n),
        index: u8::try_from(n % 7).unwrap(),
        first: ChunkId::new(n << 40),
        last: ChunkId::new((n << 40) + n),
    };
    TombstoneRecord {
        ranges: (0..count).map(range).collect(),
        volume: VOLUME,
        sequence: 13,
        durable_end: ByteOffset::new(8192),
        opened_end: ByteOffset::new(4096),
        position: ByteOffset::ZERO,
    }
}

fn volume_list() -> VolumeList {
    VolumeList {
        sequence: 9,
        next_id: 4000,
        volumes: (1..4000).filter(|id| id % 7 > 1).map(VolumeId).collect(),
    }
}

/// Shards, and tombstones in one record after them.
fn entries_with_tombstones() -> Vec<FooterEntry> {
    let dead = |range: &Tombstone| FooterEntry {
        at: ByteOffset::new(100 * 8192),
        sequence: 201,
        kind: EntryKind::Tombstone(*range),
    };
    let mut entries = entries();
    entries.extend(tombstones(5).ranges.iter().map(dead));
    entries
}

fn stamp() -> Stamp {
    Stamp {
        cluster: CLUSTER,
        node: NODE,
        disk: DISK,
    }
}

fn decode_footer(
    bytes: &[u8],
    disk: DiskId,
    volume: VolumeId,
) -> Result<Vec<FooterEntry>, FooterError> {
    let start = 1_000 * 4096;
    let file = ByteCount::new(start + bytes.len() as u64);
    let trailer = footer::trailer(bytes, file)?;
    let footer = footer::decode(bytes, trailer, disk, volume)?;
    Ok(footer.entries().collect())
}

/// The record of a known shard, byte for byte.
#[test]
fn record_is_golden() {
    let payload = shard(DISK, 3, 66_000, 0).payload;
    let record = record::encode(DISK, &header(), &payload);
    assert_eq!(record.len(), 17 * 4096);
    let stored = golden("record.bin", &record);
    assert!(stored == record[..]);
    assert_eq!(RecordHeader::decode(&stored, DISK, VOLUME), Ok(header()));
    assert_eq!(stored[1024..1024 + payload.len()], payload);
    assert!(stored[1024 + payload.len()..].iter().all(|byte| *byte == 0));
    // The file is from a build whose records did not have a position.
    let placed = RecordHeader {
        position: ByteOffset::new(5 << 12),
        ..header()
    };
    let bytes = placed.encode(DISK);
    assert_eq!(bytes[968..976], (5_u64 << 12).to_be_bytes());
    assert_eq!(RecordHeader::decode(&bytes, DISK, VOLUME), Ok(placed));
}

/// The footer of a known volume, byte for byte; also in the previous version, without tombstones.
#[test]
fn footer_is_golden() {
    let start = ByteOffset::new(1_000 * 4096);
    let entries = entries_with_tombstones();
    let footer = footer::encode(DISK, VOLUME, start, &entries);
    assert_eq!(ByteCount::of(&footer), footer::length(105));
    let stored = golden("footer-2.bin", &footer);
    assert!(stored == footer[..]);
    assert_eq!(decode_footer(&stored, DISK, VOLUME), Ok(entries));
    let before = golden("footer.bin", &[]);
    assert_eq!(decode_footer(&before, DISK, VOLUME), Ok(self::entries()));
}

/// Records of tombstones, byte for byte: a short one and a full one.
#[test]
fn tombstones_are_golden() {
    for (name, count) in [("tombstones.bin", 3), ("tombstones-full.bin", 125)] {
        let record = tombstones(count).encode(DISK);
        assert_eq!(ByteCount::of(&record), tombstone::LENGTH);
        assert_eq!(record.last(), Some(&0), "no footer ends so");
        let stored = golden(name, &record);
        assert!(stored == record[..]);
        let read = TombstoneRecord::decode(&stored, DISK, VOLUME);
        assert_eq!(read, Ok(tombstones(count)));
    }
}

/// The list of volumes of a known disk, byte for byte. It takes several blocks.
#[test]
fn volume_list_is_golden() {
    let half = volume_list().encode(DISK);
    assert_eq!(half.len(), 2 * 4096);
    let stored = golden("volumes.bin", &half);
    assert!(stored == half[..]);
    assert_eq!(VolumeList::decode(&stored, DISK), Ok(volume_list()));
    let elsewhere = VolumeList::decode(&stored, DiskId::new(71));
    assert_eq!(elsewhere, Err(VolumeListError::Invalid));
    let short = VolumeList::decode(&stored[..4096], DISK);
    assert_eq!(short, Err(VolumeListError::Invalid));
}

fn bookmark() -> ScrubBookmark {
    ScrubBookmark {
        sequence: 3,
        phase: ScrubPhase::Hurried,
        round: 4,
        began: WallTime(1_800_000_000_001),
        ended: WallTime(1_799_000_000_002),
        shards: 5,
        bytes: 60_000,
        damaged: 7,
        next: ShardKey {
            group: GroupId::new(8),
            chunk: ChunkId::new(9 << 40),
            index: 10,
        },
    }
}

/// The scrub bookmark of a known disk, byte for byte. Each phase can be read back. On another disk, or from a
/// later build, the file is ignored.
#[test]
fn bookmark_is_golden() {
    let half = bookmark().encode(DISK);
    let stored = golden("scrub.bin", &half);
    assert!(stored == half[..]);
    assert_eq!(ScrubBookmark::decode(&stored, DISK), Some(bookmark()));
    assert_eq!(ScrubBookmark::decode(&stored, DiskId::new(71)), None);
    assert_eq!(ScrubBookmark::decode(&stored[..4095], DISK), None);
    for phase in [ScrubPhase::Resting, ScrubPhase::Steady, ScrubPhase::Hurried] {
        let other = ScrubBookmark {
            phase,
            ..bookmark()
        };
        assert_eq!(
            ScrubBookmark::decode(&other.encode(DISK), DISK),
            Some(other)
        );
    }
}

/// The orphan limiter of a known disk, byte for byte. On another disk the file is ignored.
#[test]
fn orphan_limiter_is_golden() {
    let half = limiter().encode(DISK);
    let stored = golden("orphans.bin", &half);
    assert!(stored == half[..]);
    assert_eq!(OrphanLimiter::decode(&stored, DISK), Some(limiter()));
    assert_eq!(OrphanLimiter::decode(&stored, DiskId::new(71)), None);
    assert_eq!(OrphanLimiter::decode(&stored[..4095], DISK), None);
    let collecting = OrphanLimiter::default();
    let read = OrphanLimiter::decode(&collecting.encode(DISK), DISK);
    assert_eq!(read, Some(collecting));
}

fn limiter() -> OrphanLimiter {
    OrphanLimiter {
        sequence: 3,
        waiting: Some(4),
        released: 5,
        elapsed_in_hour: Duration::from_millis(6),
        removed_by_hour: std::array::from_fn(|hour| 7 + hour as u64),
    }
}

/// A disk from the version before tombstones opens and can be used. Method: put its files on a simulated
/// disk.
#[test]
fn a_disk_of_the_previous_version_opens() {
    run(async {
        let disk = SimDisk::new(1);
        for name in ["stamp", "volume-00000001", "volume-00000002"] {
            let bytes = golden(&format!("previous/{name}"), &[]);
            let file = disk.create(name).await.unwrap();
            let content = Buffer::copy_of(&bytes);
            file.write(ByteOffset::ZERO, content).await.unwrap();
            file.sync().await.unwrap();
        }
        disk.sync_folder().await.unwrap();
        let mut disk = disk;
        for seed in 0..4 {
            let serving = node(&disk, SMALL).await;
            assert_eq!(serving.damage().count(), 0);
            for chunk in seed..6 {
                let put = shard(DISK, chunk, 5000, 0);
                assert!(read_all(&serving, &put).await.unwrap() == put.payload);
            }
            let removed = delete(&serving, DISK, seed..=seed).await.unwrap();
            assert_eq!(removed.shards, 1);
            serving.put(shard(DISK, 10 + seed, 5000, 0)).await.unwrap();
            assert_eq!(serving.report().await[0].shards, 6);
            drop(serving);
            disk = disk.crash(seed);
        }
    });
}

/// The stamp of a known disk, byte for byte.
#[test]
fn stamp_is_golden() {
    let stored = golden("stamp.bin", &stamp().encode());
    assert!(stored == stamp().encode()[..]);
    assert_eq!(Stamp::decode(&stored), Ok(stamp()));
}

/// No bit of a header, a footer or a stamp can flip unnoticed.
#[test]
fn every_flipped_bit_is_noticed() {
    let header = header().encode(DISK);
    let start = ByteOffset::new(1_000 * 4096);
    let footer = footer::encode(DISK, VOLUME, start, &entries_with_tombstones());
    let tombstones = tombstones(3).encode(DISK);
    let stamp = stamp().encode();
    let each_flip = |bytes: &[u8], accepts: &dyn Fn(&[u8]) -> bool| {
        let mut bytes = bytes.to_vec();
        assert!(accepts(&bytes));
        for bit in 0..8 * bytes.len() {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(!accepts(&bytes), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    };
    each_flip(&header, &|bytes| {
        RecordHeader::decode(bytes, DISK, VOLUME).is_ok()
    });
    each_flip(&footer, &|bytes| decode_footer(bytes, DISK, VOLUME).is_ok());
    each_flip(&tombstones, &|bytes| {
        TombstoneRecord::decode(bytes, DISK, VOLUME).is_ok()
    });
    let volume_list = volume_list().encode(DISK);
    each_flip(&volume_list, &|bytes| {
        VolumeList::decode(bytes, DISK).is_ok()
    });
    let bookmark = bookmark().encode(DISK);
    each_flip(&bookmark, &|bytes| {
        ScrubBookmark::decode(bytes, DISK).is_some()
    });
    let limiter = limiter().encode(DISK);
    each_flip(&limiter, &|bytes| {
        OrphanLimiter::decode(bytes, DISK).is_some()
    });
    each_flip(&stamp, &|bytes| Stamp::decode(bytes).is_ok());
}

/// Data in the wrong volume or on the wrong disk does not verify.
#[test]
fn misplaced_headers_and_footers_are_refused() {
    let header = header().encode(DISK);
    let footer = footer::encode(DISK, VOLUME, ByteOffset::new(1_000 * 4096), &entries());
    for (disk, volume) in [(DiskId::new(71), VOLUME), (DISK, VolumeId(10))] {
        let refused = RecordHeader::decode(&header, disk, volume);
        assert_eq!(refused, Err(RecordDecodeError::Invalid));
        let refused = TombstoneRecord::decode(&tombstones(3).encode(DISK), disk, volume);
        assert_eq!(refused, Err(RecordDecodeError::Invalid));
        let refused = decode_footer(&footer, disk, volume);
        assert_eq!(refused, Err(FooterError::Damaged));
    }
    let short = RecordHeader::decode(&header[..1023], DISK, VOLUME);
    assert_eq!(short, Err(RecordDecodeError::Invalid));
}

/// The last byte of a record is zero, and that of a footer is not. So no payload makes an open volume look
/// sealed. A trailer that claims more than the file holds is ignored.
#[test]
fn no_record_ends_like_a_footer() {
    for payload in (1..3 * 4096).map(ByteCount::new) {
        let length = record::length(payload).get();
        assert!(length.is_multiple_of(4096) && length > 1024 + payload.get());
    }
    let footer = footer::encode(DISK, VOLUME, ByteOffset::new(4096), &entries());
    assert_eq!(footer.last(), Some(&b'R'));
    for file in [0, 4096, footer.len() as u64, 1 << 40] {
        let trailer = footer::trailer(&footer, ByteCount::new(file));
        assert_eq!(trailer, Err(FooterError::Damaged), "{file}");
    }
}

/// Intact data of a later build is not mistaken for damage: this build does not use such a disk.
#[test]
fn later_versions_are_not_damage() {
    // Changes the version, and corrects the checksum accordingly.
    let crc = |pieces: &[&[u8]]| {
        let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc64Nvme);
        pieces.iter().for_each(|piece| digest.update(piece));
        digest.finalize().to_be_bytes()
    };
    let disk = DISK.to_be_bytes();
    let volume = u64::from(VOLUME.0).to_be_bytes();

    let mut bytes = header().encode(DISK);
    bytes[9] = 2;
    let sequence = 12u64.to_be_bytes();
    let sum = crc(&[&disk, &volume, &sequence, &bytes[..1016]]);
    bytes[1016..].copy_from_slice(&sum);
    let later = RecordHeader::decode(&bytes, DISK, VOLUME);
    assert_eq!(later, Err(RecordDecodeError::Version(2)));

    let start = ByteOffset::new(1_000 * 4096);
    let mut bytes = footer::encode(DISK, VOLUME, start, &entries()).to_vec();
    let end = bytes.len();
    bytes[end - 63] = 3;
    let sum = crc(&[&disk, &volume, &bytes[..end - 16]]);
    bytes[end - 16..end - 8].copy_from_slice(&sum);
    let later = decode_footer(&bytes, DISK, VOLUME);
    assert_eq!(later, Err(FooterError::Version(3)));

    let mut bytes = tombstones(3).encode(DISK).to_vec();
    bytes[9] = 2;
    let sequence = 13u64.to_be_bytes();
    let sum = crc(&[&disk, &volume, &sequence, &bytes[..4080], &bytes[4088..]]);
    bytes[4080..4088].copy_from_slice(&sum);
    let later = TombstoneRecord::decode(&bytes, DISK, VOLUME);
    assert_eq!(later, Err(RecordDecodeError::Version(2)));

    let mut bytes = volume_list().encode(DISK).to_vec();
    bytes[9] = 2;
    let sum = crc(&[&disk, &bytes[..56], &bytes[64..]]);
    bytes[56..64].copy_from_slice(&sum);
    let later = VolumeList::decode(&bytes, DISK);
    assert_eq!(later, Err(VolumeListError::Version(2)));

    let mut bytes = stamp().encode().to_vec();
    bytes[9] = 2;
    let sum = crc(&[&bytes[..4088]]);
    bytes[4088..].copy_from_slice(&sum);
    assert_eq!(Stamp::decode(&bytes), Err(StampError::Version(2)));
}
