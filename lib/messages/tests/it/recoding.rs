//! Golden files of recoding.

use super::{golden, name, profile};
use messages::healing::Progress;
use messages::metadata::{WallTime, WrittenRun};
use messages::recoding::*;
use types::manifest::ChunkRun;
use types::profile::DiskClass;
use types::*;

const BLOB: BlobId = BlobId::new(61);
const BUCKET: BucketId = BucketId::new(1);
const SESSION: SessionId = SessionId::new(5);
const LENGTH: ByteCount = ByteCount::new(5 << 20);

pub(super) fn goal() -> RecodeGoal {
    RecodeGoal::coding(profile())
}

pub(super) fn request() -> RecodeRequest {
    RecodeRequest {
        session: SESSION,
        working: vec![BLOB],
        failed: vec![(BlobId::new(62), RecodeFailure::Unwritten)],
        most: 7,
        knows_cuts: false,
    }
}

pub(super) fn recoded() -> RecodedBlob {
    let run = WrittenRun {
        lease: LeaseId::new(3),
        group: GroupId::new(11),
        epoch: Epoch(2),
        first_chunk: ChunkId::new(65_537),
        chunks: 2,
        first_index: 0,
        missing: Vec::new(),
    };
    RecodedBlob {
        session: SESSION,
        blob: BLOB,
        generation: 1,
        profile: profile(),
        runs: vec![run],
    }
}

#[test]
fn orders() {
    let run = ChunkRun {
        group: GroupId::new(4),
        first_chunk: ChunkId::new(9),
        chunks: 2,
        first_index: 0,
        missing: vec![Slot(1)],
        profile: None,
    };
    let task = RecodeTask {
        blob: BLOB,
        length: LENGTH,
        generation: 1,
        profile: profile(),
        runs: vec![run],
        wanted: "8+3".parse().unwrap(),
        limit: Some(LENGTH),
        is_retry: true,
    };
    let orders = RecodeOrders {
        tasks: vec![task],
        ask_again_ms: 1000,
        away: vec![DiskId::new(4)],
    };
    golden("recode-orders", &orders);
}

#[test]
fn status() {
    let tally = BlobTally {
        blobs: 1,
        bytes: LENGTH,
    };
    let (began, bucket) = (WallTime(1_798_000_000_000), BUCKET);
    let backup = KeptBackup {
        name: "monday".to_owned(),
        server: Some(NodeId::new(2)),
        span: BackupSpan::EVERYTHING,
        expires: Some(began),
    };
    let status = RecodingStatus {
        summary: RecodingSummary {
            progress: Progress::new(1, LENGTH, 1 << 20),
            waits: Some(RecodingWait::WouldFill { percent: 85 }),
            failed: tally,
            retired: tally,
            kept_for: vec![backup],
            backups_unknown: Some("server3 does not answer".to_owned()),
        },
        recodings: vec![Recoding {
            bucket,
            name: name(),
            goal: RecodeGoal::class(DiskClass::Spinning),
            began,
            has_ended: false,
            bytes_left: LENGTH,
            done: tally,
            failed: tally,
        }],
        failures: vec![FailedBlob {
            blob: BLOB,
            bucket,
            failure: RecodeFailure::Unreadable,
        }],
    };
    golden("recoding-status", &status);
    let waits = [
        RecodingWait::Paused,
        RecodingWait::DisksAway,
        RecodingWait::NoGateway,
    ];
    golden("recoding-waits", &waits);
}
