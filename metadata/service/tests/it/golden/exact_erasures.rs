//! Samples for feature level 9: exact erasures, past states, and objects that replication leaves out. And for level 11:
//! marks, and destroyed mirrors.

use super::Samples;
use super::transfers::incoming;
use crate::fixture::{bucket_name, key};
use messages::destruction::DestructionTarget;
use messages::metadata::{
    BucketSetting, DatasetIdentity, ErasureObstacle, LeftOutObject, LeftOutReason, Protection,
    SenderState, ShardVerdict, Versioning, WallTime,
};
use messages::records::RemainingVersion;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{
    ClusterCommand, Command, DestructionCommand, EraseStep, IncomingTransfer, TransferCommand,
};
use strongroom_metadata::reply::TransferRefusal;
use strongroom_metadata::tables::*;
use types::id::{BucketId, ClusterId, VersionId};

const BUCKET: BucketId = BucketId::new(41);
const VERSION: VersionId = VersionId::new([0x51; 16]);
const IDENTITY: DatasetIdentity = DatasetIdentity([0x1d; 16]);

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    use TransferCommand as T;
    let (bucket, object, version) = (BUCKET, object(), VERSION);
    let verdict = ShardVerdict {
        at: None,
        version,
        obstacle: Some(ErasureObstacle::Linked),
    };
    let objects = vec![LeftOutObject {
        key: key("a"),
        reason: LeftOutReason::ClientKey,
    }];
    let sender = SenderState {
        ledger_ends: vec![7, 1_000_000_002],
        received: Vec::new(),
        replaced: vec![IDENTITY],
        left_out: 1,
        protection: protection(),
    };
    let way_back = IncomingTransfer {
        sender: Some(SenderState {
            received: vec![(bucket, 7)],
            ..sender.clone()
        }),
        ..incoming()
    };
    let open = IncomingTransfer {
        sender: Some(sender),
        may_go_back: true,
        ..incoming()
    };
    let (site, shown) = ("north".to_owned(), Some(IDENTITY));
    let steps = [
        (
            "name copy",
            T::Erase(EraseStep::Name {
                object,
                key: Some(key("a")),
            }),
        ),
        (
            "remove erased version",
            T::Erase(EraseStep::Remove { object, version }),
        ),
        (
            "judge shard",
            T::Erase(EraseStep::Judge { object, verdict }),
        ),
        ("forget erasure queue", T::Erase(EraseStep::Forget)),
        (
            "leave out",
            T::LeaveOut {
                bucket,
                number: 7,
                objects,
            },
        ),
        (
            "contact",
            T::Contact {
                bucket,
                site,
                shown,
            },
        ),
        (
            "recall state",
            T::Recall {
                bucket,
                revision: 9,
                for_erasure: false,
            },
        ),
        ("leave mark", T::Erase(EraseStep::Mark(mark()))),
        (
            "admit destroyed",
            T::Admit {
                by: 1,
                destroyed: bucket,
            },
        ),
        ("open guarded transfer", T::Open(open)),
        ("open the way back", T::Open(way_back)),
    ];
    let ask = DestructionCommand::Ask {
        by: 1,
        reason: "asked".to_owned(),
        after_ms: 0,
        targets: vec![DestructionTarget::Record {
            bucket,
            name: bucket_name("corpus"),
            key: key("a"),
            member: None,
            versions: vec![version],
        }],
    };
    let ask = (
        "ask for exact erasure",
        Command::Cluster(ClusterCommand::Destruction(ask)),
    );
    let steps = steps.map(|(name, step)| (name, Command::Transfer(Box::new(step))));
    steps.into_iter().chain([ask]).collect()
}

fn mark() -> NewMark {
    let digest = |kind, value| MarkedDigest { kind, value };
    NewMark {
        place: (object(), VERSION),
        index: 1,
        row: MarkRow {
            destruction: 7,
            length: 11,
            digests: vec![digest(None, 12), digest(Some(13), 14)],
            ranges: vec![15],
        },
    }
}

pub(super) fn refusals() -> [(&'static str, Refusal); 11] {
    [
        ("inexact erasure", TransferRefusal::Inexact),
        ("sender behind", TransferRefusal::SenderBehind(7)),
        ("state kept", TransferRefusal::StateKept),
        ("no such state", TransferRefusal::NoSuchState),
        ("awaits destruction", TransferRefusal::AwaitsDestruction),
        ("other list", TransferRefusal::OtherList),
        ("former source", TransferRefusal::FormerSource),
        ("receipt forgotten", TransferRefusal::ReceiptForgotten(7)),
        ("mirror destroyed", TransferRefusal::MirrorDestroyed(7)),
        ("version destroyed", TransferRefusal::VersionDestroyed(7)),
        ("not destroyed", TransferRefusal::NotDestroyed(7)),
    ]
    .map(|(name, refusal)| (name, Refusal::Transfer(refusal)))
}

pub(super) fn rows(g: &mut Samples) {
    let queued = QueuedRow {
        at: (7, 1),
        key: Some(key("a")),
        is_named: true,
        is_rewritten: true,
        followed: Some(VERSION),
        end: Some(QueueEnd::Remains(ErasureObstacle::NoTar)),
    };
    g.check_row(
        "queued version",
        &ERASURE_QUEUE,
        &(QueueStage::Done, object(), VERSION),
        &queued,
    );
    let outcome = OutcomeRow {
        erased: 2,
        remaining: 1,
        first_remaining: vec![RemainingVersion {
            bucket: BUCKET,
            version: VERSION,
            obstacle: ErasureObstacle::Locked,
        }],
        buckets: vec![BUCKET],
        is_final: true,
        marks: 0,
    };
    g.check_row("erasure outcome", &ERASURE_OUTCOMES, &(7, 1), &outcome);
    g.check_row("erased version", &ERASED_VERSIONS, &VERSION, &());
    g.check_row("mark", &MARKS, &mark().place, &mark().row);
    let source = format!("version/{IDENTITY}");
    g.check_row("destroyed source", &DESTROYED_SOURCES, &source, &BUCKET);
    let state = PastStateRow {
        number: 4_000_000_001,
        created: WallTime(1_700_000_000_000),
        identity: Some(IDENTITY),
        left_out: 1,
        kept_until_ms: 86_400_000,
    };
    g.check_row("past state", &PAST_STATES, &(BUCKET, 9), &state);
    g.check_row("past states ended", &PAST_STATES_ENDED, &BUCKET, &9);
    g.check_row(
        "inherited head",
        &INHERITED,
        &(BUCKET, 9),
        &(BucketId::new(42), key("a")),
    );
    let copy = CopyRow {
        to: object(),
        born: 9,
        is_whole: true,
    };
    g.check_row("whole copy", &COPIES, &(object(), VERSION, VERSION), &copy);
    let unsent = UnsentRow {
        key: key("a"),
        bytes: 5,
        at_ms: 1000,
        sites: vec![UnsentAt {
            to: ClusterId::new([0xc1; 16]),
            transfer: 7,
            reason: LeftOutReason::Unreadable,
        }],
    };
    g.check_row("unsent object", &UNSENT, &(BUCKET, 9), &unsent);
    let contact = ContactRow {
        at_ms: 2000,
        revision: Some(9),
        since_ms: 1000,
    };
    g.check_row(
        "contact",
        &CONTACTS,
        &(BUCKET, "north".to_owned()),
        &contact,
    );
    let mirror = MirrorRow {
        shown_by: Some(7),
        is_demoted: true,
        sender: Some(protection()),
        ..MirrorRow::default()
    };
    g.check_row("guarded mirror", &MIRRORS, &BUCKET, &mirror);
}

fn object() -> HashedObject {
    HashedObject::new(BUCKET, &key("a"))
}

fn protection() -> Protection {
    Protection {
        versioning: Versioning::Enabled,
        lock: None,
        settings: vec![BucketSetting::Policy],
        older_versions: 3,
    }
}
