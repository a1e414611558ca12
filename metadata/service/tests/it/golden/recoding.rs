//! Samples for recoding.

use super::{Samples, written_run};
use crate::fixture::{key, profile};
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::recoding::{BlobTally, RecodeFailure, RecodeGoal, RecodedBlob};
use strongroom_metadata::command::{NamespaceCommand, RecodeCommand};
use strongroom_metadata::tables::*;
use types::id::{BlobId, BucketId, ChunkId, SessionId, VersionId};
use types::size::ByteCount;

const BUCKET: BucketId = BucketId::new(2);
const BLOB: BlobId = BlobId::new(61);
const RETIRED: BlobId = BlobId::new(90);
const VERSION: VersionId = VersionId::new([7; 16]);
const LENGTH: ByteCount = ByteCount::new(5 << 20);
const TALLY: BlobTally = BlobTally {
    blobs: 1,
    bytes: LENGTH,
};

fn goal() -> RecodeGoal {
    RecodeGoal::profile(profile())
}

pub(super) fn commands() -> [(&'static str, NamespaceCommand); 8] {
    let recoded = RecodedBlob {
        session: SessionId::new(5),
        blob: BLOB,
        generation: 1,
        profile: profile(),
        runs: vec![written_run()],
    };
    let failures = [
        RecodeFailure::Unreadable,
        RecodeFailure::NoGroups,
        RecodeFailure::Unwritten,
    ];
    let (goal, blobs) = (goal(), failures.map(|failure| (BLOB, failure)).into());
    [
        (
            "recode start",
            RecodeCommand::Start {
                buckets: vec![BUCKET],
                goal,
            },
        ),
        (
            "recode stop",
            RecodeCommand::Stop {
                buckets: vec![BUCKET],
            },
        ),
        ("recode walk", RecodeCommand::Walk { bucket: BUCKET }),
        ("recode parts", RecodeCommand::QueueParts),
        ("recode prune", RecodeCommand::Prune { blobs: vec![BLOB] }),
        ("recode fail", RecodeCommand::Fail { blobs }),
        ("recode switch", RecodeCommand::Switch(recoded)),
        (
            "recode release",
            RecodeCommand::Release {
                retired: vec![RETIRED],
            },
        ),
    ]
    .map(|(name, command)| (name, NamespaceCommand::Recode(command)))
}

pub(super) fn rows(g: &mut Samples) {
    recodings(g);
    let mut queued = QueuedBlobRow {
        wanted: profile(),
        length: LENGTH,
        bucket: BUCKET,
        recodings: vec![RecodingId {
            of: BUCKET,
            born: 9,
        }],
        is_single: true,
        is_narrow: false,
        failure: None,
    };
    g.check_row("recode queue", &RECODE_QUEUE, &BLOB, &queued);
    queued.failure = Some(RecodeFailure::Unreadable);
    g.check_row("recode failure", &RECODE_FAILURES, &BLOB, &queued);
    let version = QueuedVersionRow {
        bucket: BUCKET,
        goal: goal(),
        length: LENGTH,
        next_part: 3,
    };
    g.check_row("recode version", &RECODE_VERSIONS, &VERSION, &version);
    let totals = RecodeTotalsRow {
        queued: TALLY,
        failed: TALLY,
        versions: TALLY,
        retired: TALLY,
        ..RecodeTotalsRow::default()
    };
    g.check_row("recode totals", &RECODE_TOTALS, &(), &totals);
    let retired = RetiredBlobRow {
        of: BLOB,
        revision: 12,
        at_ms: 2001,
        last_chunk: ChunkId::new(0x1_0001),
        bytes: LENGTH,
    };
    g.check_row("retired blob", &RETIRED_BLOBS, &RETIRED, &retired);
    g.check_row("retired of", &RETIRED_OF, &(BLOB, RETIRED), &());
}

fn recodings(g: &mut Samples) {
    let (row_key, part) = (Bytes::from_static(b"row key"), Some((VERSION, 3)));
    let at = |position| RecodingWalk::At { position, part };
    for (name, walk) in [
        ("start", RecodingWalk::START),
        ("upload", at(RecodingPosition::Upload(row_key.clone()))),
        (
            "version",
            at(RecodingPosition::Version(Some((key("a"), 8)))),
        ),
        ("kept head", at(RecodingPosition::KeptHead(row_key))),
        ("data set key", at(RecodingPosition::DatasetKey(key("a")))),
        ("end", RecodingWalk::Ended { at_ms: 3001 }),
    ] {
        let row = RecodingRow {
            goal: goal(),
            born: 9,
            began: WallTime(1_798_000_000_000),
            began_ms: 2001,
            former: vec![profile()],
            walk,
            unseen: LENGTH,
            queued: TALLY,
            failed: TALLY,
            done: TALLY,
        };
        g.check_row(&format!("recoding at {name}"), &RECODINGS, &BUCKET, &row);
    }
}
