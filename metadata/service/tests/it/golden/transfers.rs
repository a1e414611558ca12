//! Samples for sites, transfers, mirrors, erased records and the index of changes.

use super::{Samples, commit, label, sealed_tags};
use crate::fixture::{bucket_name, key};
use bytes::Bytes;
use messages::destruction::DestructionTarget;
use messages::metadata::{
    ChangePosition, DatasetIdentity, ExportRecord, LegalHold, MirrorStage, PackPlace, WallTime,
};
use messages::sites::{CaCertificate, ExportApproval, ExportScope, LabelPair, Site, SiteIdentity};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{
    ClusterCommand, Command, CommittedLocation, DestructionCommand, IncomingTransfer,
    NamespaceCommand, NewExport, ReplaceVersion, SealedMirrorChange, TransferCommand,
};
use strongroom_metadata::reply::TransferRefusal;
use strongroom_metadata::tables::*;
use types::id::{BucketId, ClusterId, TransferId, VersionId};
use types::{ByteCount, Label};

const BUCKET: BucketId = BucketId::new(41);
const DATASET: BucketId = BucketId::new(43);
const BASE: BucketId = BucketId::new(42);
const OTHER_CLUSTER: ClusterId = ClusterId::new([0xc1; 16]);
const OTHER_BUCKET: BucketId = BucketId::new(5);
const TRANSFER: TransferId = TransferId::new([0x7a; 16]);
const VERSION: VersionId = VersionId::new([0x51; 16]);
const IDENTITY: DatasetIdentity = DatasetIdentity([0x1d; 16]);
const DATE: WallTime = WallTime(1_700_000_000_000);

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let steps = site_commands().into_iter().chain(transfer_commands());
    let steps = steps.map(|(name, step)| (name, Command::Transfer(Box::new(step))));
    let writes = mirror_writes().map(|(name, write)| (name, Command::Namespace(write)));
    let others = cluster_commands().map(|(name, command)| (name, Command::Cluster(command)));
    steps.chain(writes).chain(others).collect()
}

pub(super) fn refusals() -> [(&'static str, Refusal); 17] {
    use TransferRefusal as R;
    [
        ("no such site", R::NoSuchSite),
        ("bad site", R::BadSite),
        ("label not paired", R::LabelNotPaired),
        ("export not approved", R::NotApproved),
        ("not replicated", R::NotReplicated),
        ("is mirror", R::IsMirror),
        ("mirror uses version", R::VersionInUse),
        ("mirror not empty", R::NotEmpty),
        ("mirror of other source", R::OtherSource),
        ("mirror label too low", R::LabelTooLow),
        ("transfer outdated", R::Outdated(7)),
        ("base missing", R::BaseMissing(2)),
        ("mirror has version", R::VersionExists(3)),
        ("turn over", R::TurnOver),
        ("promoting", R::Promoting),
        ("awaits rewrite", R::AwaitsRewrite),
        ("erasure not due", R::NotDue),
    ]
    .map(|(name, refusal)| (name, Refusal::Transfer(refusal)))
}

pub(super) fn rows(g: &mut Samples) {
    g.check_row("site", &SITES, &site_name(), &site());
    for (name, at) in [
        ("site key", SiteSecret::KEY.to_owned()),
        ("key of export", SiteSecret::export(TRANSFER)),
        ("requested erasures", SiteSecret::erasures(BUCKET)),
    ] {
        g.check_row(name, &SITE_SECRETS, &at, &sealed());
    }
    let approval = ExportApproval {
        scope: scope(),
        operators: [1, 2],
        since_ms: 2001,
    };
    g.check_row(
        "export approval",
        &EXPORT_APPROVALS,
        &(BUCKET, site_name(), 3),
        &approval,
    );
    let export = ExportRow {
        record: export_record(),
        to: OTHER_CLUSTER,
        dataset: DATASET,
        base: Some(BASE),
        revision: Some(9),
        is_automatic: false,
        destructions: 2..4,
        protection: None,
        earlier_ends: Vec::new(),
    };
    g.check_row("export", &EXPORTS, &(BUCKET, 7), &export);
    let restored = ExportRow {
        earlier_ends: vec![6],
        ..export
    };
    g.check_row(
        "export after a restore",
        &EXPORTS,
        &(BUCKET, 1_000_000_001),
        &restored,
    );
    g.check_row("carry-over", &CARRY_OVERS, &BUCKET, &86_400_000);
    for (name, kind, bytes) in [("arrival", ARRIVAL, 5000), ("departure", DEPARTURE, 0)] {
        let change = ChangeRow {
            key: key("a\0key/ä"),
            at_ms: 2001,
            bytes,
        };
        g.check_row(name, &CHANGES, &(BUCKET, kind, 9), &change);
    }
    let work = MirrorWorkRow {
        turn: 9,
        stage: storing(),
        base: Some(BASE),
        prefix: Some(key("train/")),
        transfer: Some((TRANSFER, sealed())),
    };
    let mirror = MirrorRow {
        source: Some((OTHER_CLUSTER, OTHER_BUCKET)),
        shown: Some(BASE),
        work: Some(work),
        is_demoted: false,
        sender: None,
        shown_by: None,
    };
    g.check_row("mirror", &MIRRORS, &BUCKET, &mirror);
    let received = ReceivedRow {
        site: site_name(),
        number: 7,
        id: TRANSFER,
        mirror: BUCKET,
        version: 3,
    };
    let source = (OTHER_CLUSTER.to_string(), OTHER_BUCKET);
    g.check_row("received transfer", &RECEIVED, &source, &received);
    let automatic = AutomaticRow {
        kept_until_ms: 86_402_001,
        held_until_ms: 602_001,
    };
    g.check_row(
        "automatic version",
        &AUTOMATIC,
        &(BUCKET, DATASET),
        &automatic,
    );
    g.check_row("clean version", &CLEAN_VERSIONS, &VERSION, &(7, 1));
}

fn site_commands() -> Vec<(&'static str, TransferCommand)> {
    use TransferCommand as T;
    let set_secret = T::SetSecret {
        name: SiteSecret::KEY.to_owned(),
        was: None,
        now: Some(sealed()),
    };
    vec![
        ("set site secret", set_secret),
        (
            "add site",
            T::AddSite {
                by: 1,
                site: site(),
            },
        ),
        ("remove site", T::RemoveSite { name: site_name() }),
        (
            "approve export",
            T::Approve {
                by: 1,
                scope: scope(),
            },
        ),
        (
            "withdraw exports",
            T::Withdraw {
                bucket: BUCKET,
                site: site_name(),
            },
        ),
    ]
}

fn transfer_commands() -> Vec<(&'static str, TransferCommand)> {
    use TransferCommand as T;
    let bucket = BUCKET;
    let export = NewExport {
        id: TRANSFER,
        bucket,
        site: site_name(),
        dataset: Some(DATASET),
        base: Some(BASE),
        is_continuous: false,
        destructions: 2..4,
        key: sealed(),
    };
    let publish = T::Publish {
        transfer: incoming(),
        created: DATE,
        kek_version: 1,
        description: Some(sealed()),
        inputs: Vec::new(),
    };
    let note = |from, to| T::Note {
        bucket,
        turn: 9,
        from,
        to,
    };
    let after = Some(ChangePosition::Departure(8));
    let replace = ReplaceVersion {
        bucket,
        key: key("a\0key/ä"),
        old: VersionId::new([0x50; 16]),
        new: VERSION,
        kek_version: 1,
        was: vec![[0x71; 32]],
        now: vec![SealedRow::Tags {
            key: key("a\0key/ä"),
            version: VERSION,
            sealed: sealed(),
        }],
        shard: Some(commit(CommittedLocation::Inline { sealed: sealed() })),
        keeps_bytes: false,
    };
    let note_clean = T::NoteClean {
        bucket,
        key: key("a\0key/ä"),
        version: VERSION,
    };
    vec![
        ("begin export", T::Export(export)),
        ("confirm export", T::Confirm { bucket, number: 7 }),
        ("open import", T::Open(incoming())),
        ("publish import", publish),
        (
            "note mirror settled",
            note(MirrorStage::Settling { after }, storing()),
        ),
        (
            "note mirror complete",
            note(storing(), MirrorStage::Complete),
        ),
        ("promote mirror", T::Promote { bucket }),
        (
            "demote bucket",
            T::Demote {
                bucket,
                identity: IDENTITY,
            },
        ),
        ("hold automatic version", T::Hold { dataset: DATASET }),
        ("prune automatic versions", T::Prune { bucket }),
        ("replace erased version", T::Replace(Box::new(replace))),
        ("note clean version", note_clean),
        (
            "allow carry-over",
            T::AllowCarryOver {
                bucket,
                for_ms: 86_400_000,
            },
        ),
    ]
}

fn mirror_writes() -> [(&'static str, NamespaceCommand); 5] {
    let inline = commit(CommittedLocation::Inline { sealed: sealed() });
    let carried = NamespaceCommand::CarriedOver {
        modified: DATE,
        command: Box::new(NamespaceCommand::Commit(inline.clone())),
    };
    let received = NamespaceCommand::Received {
        turn: 9,
        modified: DATE,
        command: Box::new(NamespaceCommand::Commit(inline)),
    };
    let change = |change| NamespaceCommand::ChangeMirror {
        bucket: BUCKET,
        key: key("a\0key/ä"),
        turn: 9,
        change,
    };
    let remove = SealedMirrorChange::Remove { marker: VERSION };
    let amend = SealedMirrorChange::Amend {
        version: VERSION,
        kek_version: 1,
        tags: Some(sealed_tags()),
        lock: LockRow {
            retention: None,
            legal_hold: Some(LegalHold::On),
        },
    };
    let erased = SealedMirrorChange::Erased {
        version: VERSION,
        kek_version: 1,
        length: ByteCount::new(5000),
        modified: DATE,
        attributes: sealed(),
    };
    [
        ("commit received", received),
        ("commit carried over", carried),
        ("remove from mirror", change(remove)),
        ("amend in mirror", change(amend)),
        ("note erased in mirror", change(erased)),
    ]
}

fn cluster_commands() -> [(&'static str, ClusterCommand); 2] {
    let record = DestructionTarget::Record {
        bucket: BUCKET,
        name: bucket_name("corpus"),
        key: key("a\0key/ä"),
        member: Some("0001.jpg".to_owned()),
        versions: Vec::new(),
    };
    let ask = DestructionCommand::Ask {
        by: 1,
        reason: "consent was withdrawn".to_owned(),
        after_ms: 86_400_000,
        targets: vec![record],
    };
    let secret = || SealedAccount::SiteSecret {
        name: SiteSecret::KEY.to_owned(),
        sealed: sealed(),
    };
    let (was, now) = (secret(), secret());
    [
        (
            "ask for destruction of a record",
            ClusterCommand::Destruction(ask),
        ),
        (
            "reseal site secret",
            ClusterCommand::ResealAccount { was, now },
        ),
    ]
}

fn sealed() -> Bytes {
    Bytes::from_static(b"sealed")
}

fn site_name() -> String {
    "north".to_owned()
}

fn site() -> Site {
    Site {
        name: site_name(),
        identity: SiteIdentity {
            cluster: OTHER_CLUSTER,
            key: super::recovery::key(),
        },
        authority: CaCertificate(vec![0x30, 0x82]),
        labels: vec![LabelPair {
            here: label(),
            there: Label::default(),
        }],
        keep_ms: 86_400_000,
    }
}

fn scope() -> ExportScope {
    ExportScope {
        bucket: BUCKET,
        site: site_name(),
        label: label(),
        version: Some((DATASET, 3)),
    }
}

fn export_record() -> ExportRecord {
    ExportRecord {
        bucket: BUCKET,
        number: 7,
        id: TRANSFER,
        site: site_name(),
        version: 3,
        identity: IDENTITY,
        since: Some(2),
        operators: Some([1, 2]),
        exported: DATE,
        confirmed: None,
        is_continuous: false,
        is_outdated: false,
    }
}

pub(super) fn incoming() -> IncomingTransfer {
    IncomingTransfer {
        bucket: BUCKET,
        from: OTHER_CLUSTER,
        record: export_record(),
        prefix: Some(key("train/")),
        base: Some(DatasetIdentity([0x1c; 16])),
        label: Label::default(),
        expected_label: label(),
        is_locked: true,
        is_automatic: false,
        key: sealed(),
        may_go_back: false,
        sender: None,
    }
}

fn storing() -> MirrorStage {
    let place = |number| PackPlace {
        number,
        link: [5; 16],
    };
    MirrorStage::Storing {
        next: place(4),
        upload: Some((VERSION, place(2))),
    }
}
