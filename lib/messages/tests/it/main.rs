//! Compares every stored or sent value of this crate and of `types` with its golden file.

extern crate strongroom_messages as messages;

mod arguments;
mod calls;
mod checkup;
mod datasets;
mod directories;
mod encryption;
mod healing;
mod label_catalogue;
mod members;
mod object_lock;
mod recoding;
mod recovery;
mod scrub;
mod shares;
mod trail;
mod transfers;
mod upkeep;
mod uploads;
mod usage;
mod variants;
mod versions;

use bytes::Bytes;
use golden::{check, written_once};
use messages::metadata::*;
use messages::shard_store::{self, DiskCheck, DiskReport, DiskState, PutShard, ReadShard};
use messages::upkeep_news::{UpkeepNews, WaitingTasks};
use messages::{shard_batches, shard_http};
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind, ContentHeaders};
use types::manifest::{BlobLocation, ChunkRun, LocatedExtent};
use types::placement::{
    Disk, Group, GroupMember, GroupState, GroupTable, Slot, SlotMove, TableUpdate,
};
use types::profile::DiskClass;
use types::secret::DataKey;
use types::shard::{ChunkDescription, ShardDigest};
use types::*;

/// Checks that a value is encoded as in its golden file, and that the file is decoded as the same value.
fn golden<T: Serialize + DeserializeOwned + Debug>(name: &str, value: &T) {
    let file = check(
        env!("CARGO_MANIFEST_DIR"),
        &format!("{name}.mp"),
        &codec::encode(value),
    );
    let read: T = codec::decode(&file).unwrap();
    assert_eq!(codec::encode(&read), file, "{name} reads back as itself");
}

/// Decodes a golden file that another test compares.
fn stored<T: DeserializeOwned>(name: &str) -> T {
    let missing = || panic!("{name} is to be written first, by its own test");
    let file = written_once(env!("CARGO_MANIFEST_DIR"), &format!("{name}.mp"), missing);
    codec::decode(&file).unwrap()
}

fn profile() -> Profile {
    "4+2".parse().unwrap()
}

fn label() -> Label {
    Label {
        level: 2,
        compartments: [7, 9].into(),
        releasability: [276].into(),
    }
}

fn name() -> BucketName {
    "corpus".to_owned().try_into().unwrap()
}

fn key() -> ObjectKey {
    "train/∞ \u{1}.tar".to_owned().try_into().unwrap()
}

fn request() -> RequestId {
    RequestId {
        session: SessionId::new(5),
        sequence: 6,
        answered_below: 4,
    }
}

fn shard() -> ShardKey {
    ShardKey {
        group: GroupId::new(1),
        chunk: ChunkId::new(2),
        index: 3,
    }
}

fn attributes() -> Attributes {
    Attributes {
        etag: "d41d8cd98f00b204e9800998ecf8427e".into(),
        content: ContentHeaders {
            media_type: Some("application/x-tar".into()),
            ..ContentHeaders::default()
        },
        user: vec![("source".into(), "tape 7".into())],
        checksums: vec![Checksum {
            algorithm: ChecksumAlgorithm::Crc64Nvme,
            kind: ChecksumKind::FullObject,
            value: vec![1; 8],
        }],
        encryption: None,
        ..Attributes::default()
    }
}

#[test]
fn attributes_and_buckets() {
    golden("attributes", &attributes());
    golden(
        "bucket",
        &Bucket {
            id: BucketId::new(1),
            tenant: TenantId::new(0),
            owner: "SRKEY".into(),
            name: name(),
            label: label(),
            profile: profile(),
            created: WallTime(1_700_000_000_000),
            versioning: Default::default(),
            settings: Vec::new(),
            lock: None,
            dataset: None,
            owner_only: false,
            has_marks: false,
        },
    );
}

#[test]
fn the_group_table() {
    let group = |admission, moving| Group {
        id: GroupId::new(1),
        profile: profile(),
        epoch: Epoch(4),
        admission,
        moving,
        members: vec![GroupMember {
            disk: DiskId::new(1),
            joined: Epoch(2),
        }],
    };
    let table = |group| GroupTable {
        version: 3,
        disks: vec![Disk {
            id: DiskId::new(1),
            node: NodeId::new(2),
            class: DiskClass::Flash,
        }],
        groups: vec![group],
    };
    golden("group-table", &table(group(GroupState::Open, None)));
    let (slot, to) = (Slot(0), DiskId::new(9));
    let moving = group(GroupState::Closed, Some(SlotMove { slot, to }));
    golden("group-table-moving", &table(moving.clone()));
    let changes = TableUpdate::Changes {
        version: 4,
        disks: None,
        groups: vec![moving.clone()],
    };
    let news = [changes, TableUpdate::Whole(table(moving))].map(|update| UpkeepNews {
        table: Some(update),
        waiting: WaitingTasks {
            deletes: true,
            repairs: true,
        },
    });
    golden("upkeep-news", &news);
}

#[test]
fn requests_to_the_metadata_service() {
    golden(
        "create-bucket",
        &CreateBucket {
            request: request(),
            tenant: TenantId::new(0),
            owner: "SRKEY".into(),
            name: name(),
            label: label(),
            profile: Some(profile()),
        },
    );
    golden(
        "delete-bucket",
        &DeleteBucket {
            request: request(),
            bucket: BucketId::new(1),
        },
    );
    let commit = |place| CommitObject {
        request: request(),
        bucket: BucketId::new(1),
        key: key(),
        version: VersionId::new([9; 16]),
        attributes: attributes(),
        blob: BlobId::new(8),
        wrap: Bytes::from_static(b"wrap"),
        wrap_expires_ms: 90_000,
        length: ByteCount::new(5),
        place,
        tags: Tags::default(),
        condition: WriteCondition::default(),
        lock: Default::default(),
        copied_from: None,
        fence: None,
    };
    golden(
        "commit-inline",
        &commit(WrittenLocation::Inline {
            sealed: Bytes::from_static(b"sealed"),
        }),
    );
    let run = WrittenRun {
        lease: LeaseId::new(3),
        group: GroupId::new(1),
        epoch: Epoch(4),
        first_chunk: ChunkId::new(2),
        chunks: 64,
        first_index: 0,
        missing: vec![Slot(5)],
    };
    golden(
        "commit-runs",
        &commit(WrittenLocation::Runs {
            profile: profile(),
            runs: vec![run],
        }),
    );
    golden(
        "delete-object",
        &DeleteObject {
            request: request(),
            bucket: BucketId::new(1),
            key: key(),
            condition: WriteCondition::default(),
        },
    );
    let wanted = [
        LookupRange::Nothing,
        LookupRange::All,
        LookupRange::From(ByteOffset::new(1)),
        LookupRange::Range(ByteOffset::new(1), ByteCount::new(2)),
        LookupRange::Last(ByteCount::new(3)),
    ];
    golden(
        "lookups",
        &wanted.map(|wanted| Lookup {
            bucket: BucketId::new(1),
            key: key(),
            wanted,
            version: None,
            fence: None,
            with_fillers: false,
            purpose: Default::default(),
        }),
    );
    golden(
        "list",
        &ListObjects {
            bucket: BucketId::new(1),
            prefix: "train/".into(),
            delimiter: Some("/".into()),
            after: Some("train/a".into()),
            limit: 1000,
        },
    );
}

#[test]
fn answers_of_the_metadata_service() {
    golden(
        "session",
        &Session {
            id: SessionId::new(5),
            ttl_ms: 60_000,
        },
    );
    golden(
        "write-lease",
        &WriteLease {
            id: LeaseId::new(3),
            first: ChunkId::new(2),
            count: 65_536,
            opens_for_ms: 600_000,
            ttl_ms: 60_000,
        },
    );
    golden(
        "issued-blob",
        &IssuedBlob {
            blob: BlobId::new(8),
            key: DataKey::new([7; 32]),
            wrap: Bytes::from_static(b"wrap"),
            expires_ms: 90_000,
        },
    );
    let place = BlobLocation::Runs {
        profile: profile(),
        runs: vec![ChunkRun {
            group: GroupId::new(1),
            first_chunk: ChunkId::new(2),
            chunks: 64,
            first_index: 0,
            missing: vec![Slot(5)],
            profile: None,
        }],
    };
    let extent = |place| LocatedExtent {
        object_offset: ByteOffset::new(0),
        blob: BlobId::new(8),
        blob_offset: ByteOffset::new(0),
        length: ByteCount::new(5),
        blob_length: ByteCount::new(5),
        key: DataKey::new([7; 32]),
        place,
    };
    golden(
        "located",
        &LocatedObject {
            version: VersionId::new([9; 16]),
            length: ByteCount::new(10),
            modified: WallTime(1_700_000_000_000),
            attributes: attributes(),
            first: ByteOffset::ZERO,
            wanted: ByteCount::ZERO,
            parts: 0,
            tags: 0,
            extents: vec![
                extent(BlobLocation::Inline {
                    sealed: Bytes::from_static(b"sealed"),
                }),
                extent(place),
            ],
            places: Vec::new(),
            valid_for_ms: 0,
            lock: Default::default(),
        },
    );
    golden(
        "list-page",
        &ListPage {
            entries: vec![
                ListEntry::CommonPrefix("train/a/".into()),
                ListEntry::Object {
                    key: key(),
                    length: ByteCount::new(10),
                    modified: WallTime(1_700_000_000_000),
                    etag: "d41d8cd98f00b204e9800998ecf8427e".into(),
                    checksums: Vec::new(),
                    owner: None,
                    storage_class: Default::default(),
                    first_etag: None,
                },
            ],
            truncated: true,
        },
    );
    golden(
        "metadata-errors",
        &vec![
            MetadataError::Unavailable("no leader".into()),
            MetadataError::NoSuchBucket,
            MetadataError::BucketExists {
                owner: "SRKEY".into(),
            },
            MetadataError::BucketNotEmpty,
            MetadataError::NoSuchObject,
            MetadataError::RangeNotSatisfiable { length: 10 },
            MetadataError::SessionExpired,
            MetadataError::LeaseInvalid,
            MetadataError::RunOverlaps,
            MetadataError::WrapInvalid,
            MetadataError::VersionExists,
            MetadataError::Malformed("what".into()),
            MetadataError::RowDamaged,
        ],
    );
}

#[test]
fn messages_of_the_shard_service() {
    let disk = DiskId::new(1);
    golden(
        "put-shard",
        &PutShard {
            disk,
            key: shard(),
            epoch: Epoch(4),
            chunk: ChunkDescription {
                blob: BlobId::new(8),
                first_segment: 64,
                profile: profile(),
                data_lengths: vec![65_564, 0, 0, 0],
                digests: vec![ShardDigest([3; 32]); 6],
            },
            payload: Bytes::from_static(b"blocks"),
        },
    );
    golden(
        "read-shard",
        &ReadShard {
            disk,
            key: shard(),
            first_block: 1,
            blocks: 2,
            check: DiskCheck::Checksums,
        },
    );
    let key = shard();
    golden(
        "put-errors",
        &vec![
            shard_store::PutError::DiskUnavailable { disk },
            shard_store::PutError::Full {
                disk,
                by_shards: false,
            },
            shard_store::PutError::StaleEpoch {
                sent: Epoch(1),
                current: Epoch(2),
            },
            shard_store::PutError::Conflict { key },
            shard_store::PutError::Damaged { key },
            shard_store::PutError::Busy { disk },
            shard_store::PutError::DiskFailed { disk },
        ],
    );
    golden(
        "read-errors",
        &vec![
            shard_store::ReadError::DiskUnavailable { disk },
            shard_store::ReadError::Missing { key },
            shard_store::ReadError::Corrupt { key, block: 4 },
            shard_store::ReadError::OutOfRange { key },
            shard_store::ReadError::Busy { disk },
            shard_store::ReadError::Io { disk, key },
        ],
    );
    let request = PutShard {
        disk,
        key,
        epoch: Epoch(1),
        chunk: ChunkDescription {
            blob: BlobId::new(1),
            first_segment: 704,
            profile: profile(),
            data_lengths: vec![65_564, 65_564, 30, 0],
            digests: vec![ShardDigest([7; 32]); 6],
        },
        payload: Bytes::from_static(b"behind it"),
    };
    golden(
        "shard-preamble",
        &shard_http::Preamble {
            epoch: request.epoch,
            chunk: request.chunk.clone(),
        },
    );
    let body = [&shard_http::encode_preamble(&request)[..], &request.payload].concat();
    let file = check(env!("CARGO_MANIFEST_DIR"), "shard-body.bin", &body);
    assert_eq!(
        shard_http::parse_put(disk, key, file.into()).unwrap(),
        request
    );
    let writes = [request.clone(), request.clone()];
    let body = shard_batches::encode_writes(&writes).concat();
    let file = check(env!("CARGO_MANIFEST_DIR"), "shard-writes.bin", &body);
    assert_eq!(
        shard_batches::parse_writes(disk, file.into()).unwrap(),
        writes
    );
    golden("chunk-description", &request.chunk);
    let report = |state| DiskReport {
        disk,
        state,
        slow: None,
        uncompared: false,
        readable: false,
        full: false,
        removed: false,
        orphans: None,
        engine: "io_uring".into(),
        shards: 10,
        used: ByteCount::new(4096),
        free: ByteCount::new(8192),
        node: None,
        folder: None,
        serial: None,
        devices: Vec::new(),
        file_system: None,
    };
    let states = [
        DiskState::Serving,
        DiskState::Absent("empty".into()),
        DiskState::Failed("fsync".into()),
    ];
    golden("disk-reports", &states.map(report));
    let slow = DiskReport {
        slow: Some("three times as late as the others".into()),
        uncompared: true,
        ..report(DiskState::Serving)
    };
    let stalled = report(DiskState::Stalled("a write has not returned".into()));
    golden("disk-reports-unwell", &[slow, stalled]);
    let stopped = DiskReport {
        orphans: Some(7000),
        ..DiskReport::unavailable(disk, DiskState::Serving)
    };
    golden("disk-report-orphans", &stopped);
    let read_only = DiskReport {
        readable: true,
        ..report(DiskState::Failed("fsync".into()))
    };
    let full = DiskReport {
        full: true,
        ..report(DiskState::Serving)
    };
    golden("disk-reports-of-limits", &[read_only, full]);
    let placed = DiskReport {
        node: Some(NodeId::new(4)),
        folder: Some("/srv/disk-0".into()),
        serial: Some("S5G9NS0T".into()),
        ..report(DiskState::Serving)
    };
    golden("disk-report-placed", &placed);
}
