//! Compares the tasks and reports of storage servers with their golden files.

use super::{golden, profile, shard};
use messages::redundancy::{DiskContent, DiskLoss};
use messages::upkeep::*;
use types::placement::{Disk, Epoch, Slot};
use types::profile::DiskClass;
use types::{ByteCount, ChunkId, DiskId, GroupId, NodeId};

const CONTENT: DiskContent = DiskContent {
    shards: 250,
    bytes: ByteCount::new(1 << 28),
};

fn at() -> RunSlot {
    RunSlot {
        group: GroupId::new(1),
        first_chunk: ChunkId::new(64),
        slot: Slot(3),
    }
}

fn range(first: u64, last: u64) -> ChunkRange {
    ChunkRange {
        first: ChunkId::new(first),
        last: ChunkId::new(last),
    }
}

#[test]
fn tasks_and_reports() {
    let (at, chunks, epoch) = (at(), 64, Epoch(7));
    golden("delete-tasks", &vec![DeleteTask { at, chunks, epoch }]);
    let repair = RepairTask {
        at,
        chunks,
        profile: profile(),
        epoch,
        is_urgent: false,
    };
    golden("repair-tasks", &vec![repair]);
    golden("repaired", &vec![CompletedRepair { at, epoch }]);
    let RunSlot { group, slot, .. } = at;
    golden("move-task", &MoveTask { group, slot, epoch });
    let note = |disk, capacity: Option<u64>, failing_seconds| DiskCapacityReport {
        open_seconds: None,
        disk: DiskId::new(disk),
        capacity: capacity.map(ByteCount::new),
        failing_seconds,
        content: None,
        full: false,
    };
    let notes = vec![note(4, Some(60 << 30), None), note(5, None, Some(700))];
    golden("disk-notes", &notes);
    let (content, full) = (Some(CONTENT), true);
    golden(
        "disk-note-with-content",
        &DiskCapacityReport {
            content,
            full,
            ..notes[0]
        },
    );
    golden("bad-shards", &(DiskId::new(4), vec![shard()]));
    let new = Disk {
        id: DiskId::new(9),
        node: NodeId::new(1),
        class: DiskClass::Flash,
    };
    golden("replace-disk", &(DiskId::new(4), new));
    let (version, sealed) = (7, b"sealed".to_vec().into());
    golden("sealed-access", &SealedAccess { version, sealed });
}

#[test]
fn coverage_and_health() {
    let run = |first, last, condemned, missing| CoveredRun {
        dead: false,
        chunks: range(first, last),
        last_segments: 3,
        condemned,
        missing,
    };
    let covered = ChunkCoverage {
        epoch: Epoch(7),
        runs: vec![
            run(64, 127, false, vec![Slot(3)]),
            run(128, 130, true, vec![]),
        ],
        up_to: Some(ChunkId::new(130)),
        leased: vec![range(4096, 8191)],
        unissued: ChunkId::new(8192),
    };
    golden("covered", &covered);
    let backlog = RepairBacklog {
        disk: DiskId::new(4),
        runs: 2,
        shards: 67,
    };
    let health = ClusterHealth {
        tolerates: Some(-1),
        repairs: vec![backlog],
        deletes: 5,
        waiting: 6,
        ..ClusterHealth::default()
    };
    golden("health", &health);
    let (disk, content) = (DiskId::new(4), Some(CONTENT));
    let reduced = ClusterHealth {
        away: vec![DiskLoss {
            disk,
            slots: 96,
            content,
        }],
        silent_members: vec![NodeId::new(2)],
        ..health
    };
    golden("health-with-losses", &reduced);
}
