//! Compares records and pages of the audit trail with their golden files.

use super::{golden, label};
use messages::metadata::WallTime;
use messages::origin::RequestOrigin;
use messages::trail::{
    AuditFilter, AuditKind, AuditRecord, AuditRow, BucketReport, BucketReportPage, GapRow,
    Handover, HandoverPart, Landmark, RefusedRequest, TrailAnchor, TrailHead, TrailPage,
    TrailPiece, TrailPosition, TrailQuery, TrailSpan, WantedRecords,
};
use types::{BucketId, NodeId, VersionId};

pub(super) fn position() -> TrailPosition {
    TrailPosition {
        file: 2,
        records: 17,
    }
}

pub(super) fn bucket_report() -> BucketReport {
    BucketReport {
        bucket: BucketId::new(3),
        label: label(),
        filter: AuditFilter {
            buckets: vec!["corpus".into()],
            object: Some("a/b".into()),
            user: Some("ada".into()),
            since: WallTime(1_800_000_000_000),
            until: Some(WallTime(1_800_000_000_009)),
        },
        after: Some("token".into()),
    }
}

pub(super) fn query() -> TrailQuery {
    TrailQuery {
        wanted: WantedRecords::Matching {
            filter: bucket_report().filter,
            label: Some(label()),
        },
        ends: vec![(NodeId::new(2), 17)],
        awaited: [(NodeId::new(2), 5)].into(),
        former: Some(NodeId::new(2)),
    }
}

#[test]
fn searches() {
    let verification = TrailQuery {
        wanted: WantedRecords::After(17),
        ..query()
    };
    golden("trail-verification", &verification);
    let time = WallTime(1_800_000_000_000);
    let lost = Handover {
        server: NodeId::new(2),
        part: HandoverPart::Lost,
    };
    let span = TrailSpan {
        before: TrailHead::default(),
        after: TrailHead {
            records: 3,
            hash: [0xAB; 32],
        },
        outline: vec![
            Landmark::Switch {
                time,
                call: AuditRecord::AUDIT_ON.into(),
                subject: "restart".into(),
            },
            Landmark::Calls(time, time),
            Landmark::Handover(time, lost),
        ],
    };
    golden("trail-span", &TrailPiece::Skipped(span));
}

#[test]
fn readers_and_handovers() {
    let origin = RequestOrigin {
        user: "trainer/job".into(),
        via: "ada".into(),
        label: Some(label()),
        ..RequestOrigin::default()
    };
    let named = AuditRecord {
        origin: origin.clone(),
        dataset_of: Some(BucketId::new(3)),
        covers_all: true,
        ..AuditRecord::default()
    };
    let parts = [
        HandoverPart::Pieces(vec![TrailPiece::Frame(vec![1, 2, 3])]),
        HandoverPart::End(TrailHead::default()),
        HandoverPart::Lost,
    ];
    let handed = parts.map(|part| AuditRecord {
        handover: Some(Handover {
            server: NodeId::new(2),
            part,
        }),
        ..AuditRecord::default()
    });
    let page = BucketReportPage {
        rows: vec![AuditRow::new(2, &named, "", &Default::default())],
        not_covered: vec![GapRow {
            server: Some(NodeId::new(2)),
            from: Some("2027-01-15T08:00:00Z".into()),
            until: None,
            why: "its audit was off".into(),
        }],
        next: Some("token".into()),
    };
    golden("bucket-report-page", &page);
    golden("audit-record-of-role", &named);
    golden("audit-handover", &handed.to_vec());
    let refused = RefusedRequest {
        origin,
        bucket_id: Some(BucketId::new(3)),
        version: Some(VersionId::new([7; 16])),
        ..RefusedRequest::default()
    };
    golden("refused-item", &refused);
}

#[test]
fn trails() {
    let read = AuditRecord {
        time: WallTime(1_800_000_000_000),
        kind: AuditKind::Read,
        call: "lookup".into(),
        caller: "gateway 4".into(),
        origin: RequestOrigin {
            request: "0A1B2C3D4E5F6071".into(),
            operation: "GetObject".into(),
            key: "AKIA".into(),
            user: "ada".into(),
            address: "10.0.0.7".into(),
            ..RequestOrigin::default()
        },
        bucket: "corpus".into(),
        bucket_id: Some(BucketId::new(3)),
        label: label(),
        object: "a/b".into(),
        version: Some(VersionId::new([7; 16])),
        range: Some((0, 10_240)),
        ..AuditRecord::default()
    };
    let command = AuditRecord {
        time: WallTime(1_800_000_000_001),
        kind: AuditKind::Command,
        call: "remove_key".into(),
        caller: "operator 1".into(),
        subject: "id: \"AKIA\"".into(),
        command: Some(17),
        ..AuditRecord::default()
    };
    let outcome = AuditRecord {
        kind: AuditKind::Outcome,
        refused: "no such access key".into(),
        ..command.clone()
    };
    golden("audit-records", &vec![read, command, outcome]);
    let head = TrailHead {
        records: 3,
        hash: [0xAB; 32],
    };
    golden(
        "trail-page",
        &TrailPage {
            on: true,
            pieces: vec![
                TrailPiece::Frame(vec![1, 2, 3]),
                TrailPiece::Damage("trail-00000001: frame 2 is damaged".into()),
            ],
            next: Some(position()),
            head,
            checkpoint: None,
        },
    );
    let anchor = TrailAnchor {
        node: NodeId::new(2),
        head,
        noted: WallTime(1_800_000_000_002),
        lost: None,
        begins: TrailHead::default(),
        is_stored: false,
    };
    let cut = TrailAnchor {
        lost: Some(head),
        ..anchor
    };
    golden("trail-anchors", &vec![anchor, cut]);
}
