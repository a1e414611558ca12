//! Samples for multipart uploads.

use super::{Samples, request, sealed_tags};
use crate::fixture::key;
use bytes::Bytes;
use messages::metadata::{AbortUpload, WallTime};
use strongroom_metadata::command::{
    CommitPart, CommittedLocation, CompleteUpload, CreateUpload, ExpectedVersion, NamespaceCommand,
};
use strongroom_metadata::sealed_values::{PartFacts, UploadFacts};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, RequestDigest};
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};
use types::id::{BlobId, BucketId, VersionId};
use types::size::{ByteCount, ByteOffset};

const BUCKET: BucketId = BucketId::new(41);
const UPLOAD: VersionId = VersionId::new([0x51; 16]);

fn create() -> CreateUpload {
    CreateUpload {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        upload: UPLOAD,
        kek_version: 1,
        sealed: Bytes::from_static(b"sealed upload"),
        tags: Some(sealed_tags()),
        lock: Default::default(),
        storage_class: Default::default(),
    }
}

fn commit_part() -> CommitPart {
    CommitPart {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        upload: UPLOAD,
        number: 3,
        length: ByteCount::new(5_000_000),
        kek_version: 1,
        sealed: Bytes::from_static(b"sealed part"),
        blob: BlobId::new(61),
        wrap: Bytes::from_static(b"wrap"),
        wrap_expires_ms: 70_000,
        place: CommittedLocation::Inline {
            sealed: Bytes::from_static(b"sealed segment"),
        },
        copied_from: None,
    }
}

fn complete() -> CompleteUpload {
    CompleteUpload {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        upload: UPLOAD,
        kek_version: 1,
        attributes: Bytes::from_static(b"sealed"),
        parts: vec![(1, 70), (3, 64)],
        macs: vec![Bytes::from_static(b"mac")],
        expected: None,
    }
}

fn abort() -> AbortUpload {
    AbortUpload {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        upload: UPLOAD,
    }
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let expected = Some(ExpectedVersion::Absent);
    let conditional = CompleteUpload {
        expected,
        ..complete()
    };
    let untagged = CreateUpload {
        tags: None,
        ..create()
    };
    let sweep = |kind| N::Sweep {
        kind,
        since_ms: 2001,
        version: UPLOAD,
    };
    vec![
        ("create upload", N::CreateUpload(create())),
        ("create upload untagged", N::CreateUpload(untagged)),
        ("commit part", N::CommitPart(commit_part())),
        ("complete upload", N::CompleteUpload(complete())),
        ("complete upload if absent", N::CompleteUpload(conditional)),
        ("abort upload", N::AbortUpload(abort())),
        (
            "expire uploads",
            N::ExpireUploads {
                began_before_ms: 2001,
            },
        ),
        ("clear bucket", N::ClearBucket { bucket: BUCKET }),
        ("sweep abandoned", sweep(SweepKind::Abandoned)),
        ("sweep superseded", sweep(SweepKind::Superseded)),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("no such upload", Refusal::NoSuchUpload),
        ("part changed", Refusal::PartChanged),
        ("bad parts", Refusal::BadParts),
    ]
}

pub(super) fn asked() -> Vec<(&'static str, RequestDigest)> {
    vec![
        ("create upload", RequestDigest::create_upload(&create())),
        ("commit part", RequestDigest::commit_part(&commit_part())),
        (
            "complete upload",
            RequestDigest::complete_upload(&complete()),
        ),
        ("abort upload", RequestDigest::abort_upload(&abort())),
    ]
}

fn upload_row() -> UploadRow {
    UploadRow {
        upload: UPLOAD,
        initiated: WallTime(1_700_000_000_000),
        began_ms: 2001,
        sealed: Bytes::from_static(b"sealed upload"),
        tags: None,
        lock: Default::default(),
        storage_class: Default::default(),
    }
}

fn part_row() -> PartRow {
    let piece = PieceRow {
        blob: BlobId::new(61),
        offset: ByteOffset::new(7),
        length: ByteCount::new(5_000_000),
        wrap: Bytes::from_static(b"wrap"),
    };
    PartRow {
        born: 70,
        modified: WallTime(1_700_000_000_000),
        length: ByteCount::new(10_000_000),
        sealed: Bytes::from_static(b"sealed part"),
        pieces: vec![piece; 2],
    }
}

fn manifest_row() -> ManifestRow {
    let entry = ManifestEntry {
        part: 3,
        blob: BlobId::new(61),
        offset: ByteOffset::new(7),
        end: ByteOffset::new(6_000_000),
    };
    ManifestRow {
        first: ByteOffset::new(1_000_000),
        mac: Bytes::from_static(b"mac"),
        entries: vec![entry],
    }
}

pub(super) fn head_row() -> HeadRow {
    HeadRow {
        version: UPLOAD,
        born: 71,
        modified: WallTime(1_700_000_000_000),
        length: ByteCount::new(6_000_000),
        attributes: Bytes::from_static(b"sealed"),
        extents: Vec::new(),
        manifest: Some(ManifestHead { parts: 2 }),
        tag_count: 1,
        shows_id: false,
        lock: Default::default(),
        since: None,
        storage_class: Default::default(),
    }
}

/// One row of each kind that is sealed again when a bucket's key is replaced.
pub(super) fn sealed_rows() -> Vec<SealedRow> {
    let (key, version) = (key("a\0key/ä"), UPLOAD);
    let tags = Bytes::from_static(b"sealed tags");
    vec![
        SealedRow::BucketTags(tags.clone()),
        SealedRow::Upload {
            key: key.clone(),
            began: 64,
            row: upload_row(),
        },
        SealedRow::Part {
            key: key.clone(),
            version,
            number: 3,
            row: part_row(),
        },
        SealedRow::Manifest {
            key: key.clone(),
            version,
            total: ByteCount::new(6_000_000),
            end: 6_000_000,
            row: manifest_row(),
        },
        SealedRow::Tags {
            key: key.clone(),
            version,
            sealed: tags,
        },
        SealedRow::Head {
            key,
            row: head_row(),
        },
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let upload_key = (BUCKET, key("a\0key/ä"), 64);
    let upload = upload_row();
    golden.check_row("upload", &UPLOADS, &upload_key, &upload);
    let tagged = UploadRow {
        tags: Some(sealed_tags()),
        ..upload
    };
    golden.check_row("upload tagged", &UPLOADS, &upload_key, &tagged);
    golden.check_row("upload age", &UPLOAD_AGES, &(2001, upload_key), &());
    golden.check_row("part", &PARTS, &(UPLOAD, 3), &part_row());
    let manifest = manifest_row();
    golden.check_row("manifest", &MANIFESTS, &(UPLOAD, 6_000_000), &manifest);
    for (name, kind, parts) in [
        ("sweep abandoned", SweepKind::Abandoned, Some(vec![2, 9])),
        ("sweep superseded", SweepKind::Superseded, None),
    ] {
        let row = SweepRow { born: 10, parts };
        golden.check_row(name, &SWEEPS, &(kind, 2001, UPLOAD), &row);
    }
    golden.check_row("gone bucket", &DELETED_BUCKETS, &BUCKET, &());
    let object = (BUCKET, key("a\0key/ä"));
    golden.check_row("head of parts", &HEADS, &object, &head_row());
    let version = VersionRow {
        born: 71,
        superseded: Some(80),
        began: Some(64),
        length: Some(ByteCount::new(6_000_000)),
        ..VersionRow::default()
    };
    golden.check_row("version of an upload", &VERSION_IDS, &UPLOAD, &version);
}

/// The content of the sealed values in these rows stays readable for later builds.
#[test]
fn sealed_values_are_readable_for_ever() {
    let mut golden = Samples::of("sealed");
    let checksum = (ChecksumAlgorithm::Crc64Nvme, ChecksumKind::FullObject);
    let upload = UploadFacts {
        owner: "ab".repeat(32),
        attributes: Attributes {
            user: vec![("name".to_owned(), "value".to_owned())],
            ..Attributes::default()
        },
        checksum: Some(checksum),
    };
    golden.check("upload", &upload);
    let part = PartFacts {
        etag: "d41d8cd98f00b204e9800998ecf8427e".to_owned(),
        checksums: vec![Checksum {
            algorithm: ChecksumAlgorithm::Sha256,
            kind: ChecksumKind::FullObject,
            value: vec![7; 32],
        }],
        length: ByteCount::new(5_000_000),
    };
    golden.check("part", &part);
    golden.finish();
}
