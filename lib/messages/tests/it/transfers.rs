//! Compares messages about sites, transfers, mirrors and erased records with their golden files.

use super::*;
use messages::approvals::ApprovalSubject;
use messages::destruction::DestructionTarget;
use messages::sites::*;
use types::attributes::WritePurpose;
use types::id::TransferId;
use types::secret::OutsideKey;

const BUCKET: BucketId = BucketId::new(1);
const DATASET: BucketId = BucketId::new(2);
const BASE: BucketId = BucketId::new(3);
const TRANSFER: TransferId = TransferId::new([0x7a; 16]);
const VERSION: VersionId = VersionId::new([9; 16]);
const DATE: WallTime = WallTime(1_700_000_000_000);

pub(super) fn site() -> Site {
    Site {
        name: "north".into(),
        identity: SiteIdentity {
            cluster: ClusterId::new([0xc1; 16]),
            key: recovery::key(),
        },
        authority: CaCertificate(vec![0x30, 0x82]),
        labels: vec![LabelPair {
            here: label(),
            there: Label::default(),
        }],
        keep_ms: 86_400_000,
    }
}

pub(super) fn scope() -> ExportScope {
    ExportScope {
        bucket: BUCKET,
        site: "north".into(),
        label: label(),
        version: Some((DATASET, 3)),
    }
}

pub(super) fn list_changes() -> ListChanges {
    ListChanges {
        bucket: DATASET,
        since: Some(BASE),
        after: Some(ChangePosition::Key(key())),
        limit: 1000,
        scope: None,
    }
}

pub(super) fn wanted() -> WantedExport {
    WantedExport::Version {
        number: 3,
        since: Some(2),
    }
}

pub(super) fn storing() -> MirrorStage {
    let place = |number| PackPlace {
        number,
        link: [5; 16],
    };
    MirrorStage::Storing {
        next: place(4),
        upload: Some((VERSION, place(2))),
    }
}

pub(super) fn amendment() -> MirrorChange {
    MirrorChange::Amend {
        tags: tags(),
        lock: lock(),
    }
}

fn tags() -> Tags {
    Tags(vec![("split".into(), "train".into())])
}

fn lock() -> ObjectLock {
    ObjectLock {
        retention: None,
        legal_hold: Some(LegalHold::On),
    }
}

fn export_record() -> ExportRecord {
    ExportRecord {
        bucket: BUCKET,
        number: 7,
        id: TRANSFER,
        site: "north".into(),
        version: 3,
        identity: datasets::IDENTITY,
        since: Some(2),
        operators: Some([1, 2]),
        exported: DATE,
        confirmed: Some(WallTime(1_700_000_001_000)),
        is_continuous: false,
        is_outdated: false,
    }
}

fn lag() -> ReplicationLag {
    ReplicationLag {
        bucket: BUCKET,
        site: "north".into(),
        seconds: 60,
        bytes: 5 << 30,
        lacks_more: false,
        contact_seconds: None,
        is_lost: false,
    }
}

fn record_target() -> DestructionTarget {
    DestructionTarget::Record {
        bucket: BUCKET,
        name: name(),
        key: key(),
        member: Some("0001.jpg".into()),
        versions: Vec::new(),
    }
}

fn erased(ranges: Vec<(u64, u64)>) -> Attributes {
    let erasure = Erasure {
        destruction: 7,
        approved: 1_700_000_000,
        ranges,
        former_etags: Vec::new(),
    };
    Attributes {
        erased: Some(Box::new(erasure)),
        ..attributes()
    }
}

#[test]
fn messages_about_sites() {
    let report = SitesReport {
        more_erasures: 0,
        buckets: Vec::new(),
        sites: vec![site()],
        approvals: vec![ExportApproval {
            scope: scope(),
            operators: [1, 2],
            since_ms: 2001,
        }],
        lags: vec![lag()],
        erasures: vec![RequestedErasure {
            site: "north".into(),
            target: record_target(),
            destruction: 7,
            after: 0,
        }],
        outstanding: Vec::new(),
    };
    golden("sites-report", &report);
    golden(
        "sites-health",
        &SitesHealth {
            lags: vec![lag()],
            requested_erasures: 1,
        },
    );
    let subjects = [
        ApprovalSubject::Site {
            name: "north".into(),
            digest: [6; 32],
        },
        ApprovalSubject::Export(scope()),
    ];
    golden("approvals-of-sites", &subjects);
}

#[test]
fn messages_about_changes() {
    let state = ObjectState {
        version: VERSION,
        length: ByteCount::new(5 << 30),
        modified: DATE,
        attributes: attributes(),
        tags: tags(),
        lock: lock(),
        parts: 2,
    };
    let changed = ChangedObject {
        key: key(),
        position: ChangePosition::Arrival(8),
        before: None,
        now: Some(state),
        left_out: None,
    };
    let page = ChangePage {
        changes: vec![changed],
        next: Some(ChangePosition::Departure(9)),
    };
    golden("change-page", &page);
}

/// Media outlast builds, and the other site may run another build.
#[test]
fn headers_and_receipts_stay_the_same() {
    let header = TransferHeader {
        transfer: TRANSFER.to_string(),
        from: "c0".repeat(16),
        to: "c1".repeat(16),
        site_key: "09".repeat(8),
        key: "0a".into(),
        contents: "0b".into(),
        signed: 1_700_000_000,
    };
    golden("transfer-header", &header);
    let contents = TransferContents {
        record: export_record(),
        prefix: Some(key()),
        created: DATE,
        base: Some(DatasetIdentity([0x1c; 16])),
        label: label(),
        expected_label: Label::default(),
        is_locked: true,
        is_automatic: false,
        description: datasets::description(),
        erasures: vec![ErasedRecord {
            key: key(),
            member: Some("0001.jpg".into()),
            destruction: 7,
            is_exact: false,
        }],
        mail: None,
        sender: None,
    };
    golden("transfer-contents", &contents);
    let receipt = TransferReceipt {
        received: header.transfer,
        from: header.from,
        to: header.to,
        identity: datasets::IDENTITY.to_string(),
        number: 7,
        signed: 1_700_000_001,
        letter: None,
    };
    golden("transfer-receipt", &receipt);
}

#[test]
fn messages_about_exports() {
    let next = WantedExport::Next {
        known: vec!["1d".repeat(16)],
        shown: Some("1d".repeat(16)),
        round: Default::default(),
    };
    golden("wanted-exports", &[wanted(), next]);
    golden(
        "export",
        &Export {
            record: export_record(),
            header: "signed lines".into(),
        },
    );
    let source = ExportSource {
        record: export_record(),
        dataset: DATASET,
        base: Some(BASE),
        key: OutsideKey::new([7; 32]),
        may_be_partial: false,
    };
    golden("export-source", &source);
    let transfers = BucketTransfers {
        unanswered_erasures: 0,
        exports: vec![export_record()],
        replications: vec![lag()],
        mirror: Some(MirrorStatus {
            site: Some("north".into()),
            shown: None,
            is_receiving: true,
            is_demoted: false,
            sender: None,
        }),
        current: Vec::new(),
        left_out: Vec::new(),
        protection: None,
    };
    golden("bucket-transfers", &transfers);
}

#[test]
fn messages_about_mirrors() {
    let import = Import {
        site: "north".into(),
        number: 7,
        version: 3,
        erasures: 1,
        receipt: Some("signed lines".into()),
        is_repeated: false,
        is_older: false,
    };
    golden("import", &import);
    let work = MirrorWork {
        turn: 9,
        stage: MirrorStage::Settling {
            after: Some(ChangePosition::Arrival(8)),
        },
        base: Some((BASE, 2)),
        transfer: Some((TRANSFER, OutsideKey::new([7; 32]))),
    };
    golden("mirror-work", &work);
    let note = MirrorChange::Erased {
        length: ByteCount::new(5000),
        modified: DATE,
        attributes: Box::new(erased(Vec::new())),
    };
    golden("mirror-changes", &[MirrorChange::Remove, amendment(), note]);
    let purposes = [
        WritePurpose::Received {
            turn: 9,
            modified: DATE,
        },
        WritePurpose::Rewrite {
            replaces: VERSION,
            ranges: vec![(512, 2048)],
        },
    ];
    let written = purposes.map(|purpose| Attributes {
        purpose: Some(Box::new(purpose)),
        ..attributes()
    });
    golden("attributes-with-purposes", &written);
}

#[test]
fn messages_about_erased_records() {
    golden("attributes-of-redacted-shard", &erased(vec![(512, 2048)]));
    let pending = PendingRewrite {
        at: None,
        member: "0001.jpg".into(),
        version: VERSION,
        dataset: Some(3),
        is_rewritten: false,
        other_members: Vec::new(),
    };
    golden("pending-rewrite", &pending);
    let exports = OutstandingExports {
        site: "north".into(),
        bucket: BUCKET,
        transfers: vec![6, 7],
        name: None,
    };
    golden("outstanding-exports", &exports);
}
