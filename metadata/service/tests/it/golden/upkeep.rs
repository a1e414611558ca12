//! Samples for repairs and for the removal of dead data.

use super::{Samples, disk, group};
use crate::fixture::profile;
use bytes::Bytes;
use messages::upkeep::{CompletedRepair, RunSlot};
use strongroom_metadata::command::{
    BeginMove, ClusterCommand, Command, EndMove, MemberSwap, NamespaceCommand,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, Reply};
use types::id::{BlobId, ChunkId, DiskId, GroupId, VersionId};
use types::manifest::ChunkRun;
use types::placement::{Epoch, Group, GroupState, Slot, SlotMove};
use types::size::{ByteCount, ByteOffset};

const GROUP: GroupId = GroupId::new(11);
const CHUNK: ChunkId = ChunkId::new(0x1_0001);
const BLOB: BlobId = BlobId::new(61);

fn at() -> RunSlot {
    RunSlot {
        group: GROUP,
        first_chunk: CHUNK,
        slot: Slot(4),
    }
}

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let lost = DiskId::new(3);
    let swap = MemberSwap {
        group: GROUP,
        slot: Slot(4),
        expects: Epoch(3),
        epoch: Epoch(5),
    };
    let repaired = CompletedRepair {
        at: at(),
        epoch: Epoch(3),
    };
    let begin = ClusterCommand::BeginReplacement { lost, new: disk() };
    let swaps = vec![swap];
    let record = NamespaceCommand::RecordSlot {
        group: GROUP,
        slot: Slot(4),
        from: CHUNK,
    };
    let before = 2001;
    let begin_move = BeginMove {
        group: GROUP,
        slot: Slot(4),
        to: DiskId::new(9),
        expects: Epoch(3),
    };
    let end_move = EndMove {
        group: GROUP,
        expects: Epoch(4),
        epoch: Epoch(5),
        taken: true,
    };
    let drain = ClusterCommand::DrainDisk {
        disk: lost,
        drain: true,
    };
    vec![
        ("drain disk", Command::Cluster(drain)),
        (
            "remove disk",
            Command::Cluster(ClusterCommand::RemoveDisk { disk: lost }),
        ),
        (
            "balance",
            Command::Cluster(ClusterCommand::Balance { on: true }),
        ),
        (
            "stop balancing",
            Command::Cluster(ClusterCommand::StopBalancing),
        ),
        (
            "begin moves",
            Command::Cluster(ClusterCommand::BeginMoves {
                moves: vec![begin_move],
            }),
        ),
        (
            "end moves",
            Command::Cluster(ClusterCommand::EndMoves {
                moves: vec![end_move],
            }),
        ),
        ("begin replacement", Command::Cluster(begin)),
        (
            "swap members",
            Command::Cluster(ClusterCommand::SwapMembers { lost, swaps }),
        ),
        (
            "end replacement",
            Command::Cluster(ClusterCommand::EndReplacement { lost }),
        ),
        (
            "condemn",
            Command::Namespace(NamespaceCommand::Condemn {
                died_before_ms: before,
            }),
        ),
        (
            "deleted",
            Command::Namespace(NamespaceCommand::Deleted { slots: vec![at()] }),
        ),
        (
            "forget",
            Command::Namespace(NamespaceCommand::Forget {
                died_before_ms: before,
            }),
        ),
        (
            "record missing",
            Command::Namespace(NamespaceCommand::RecordMissing { slots: vec![at()] }),
        ),
        ("record slot", Command::Namespace(record)),
        (
            "clear repairs",
            Command::Namespace(NamespaceCommand::ClearRepairs {
                done: vec![repaired],
            }),
        ),
    ]
}

pub(super) fn walked() -> Reply {
    Reply::Walked { next: Some(CHUNK) }
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("no such disk", Refusal::NoSuchDisk),
        ("disk in use", Refusal::DiskInUse),
        ("other class", Refusal::OtherClass),
        ("group changed", Refusal::GroupChanged),
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let version = VersionId::new([0x52; 16]);
    for (name, done) in [("replacement", false), ("replacement done", true)] {
        let new = DiskId::new(4);
        let row = ReplacementRow { new, done };
        golden.check_row(name, &REPLACEMENTS, &DiskId::new(3), &row);
    }
    for (name, removed) in [("drain", false), ("drain removed", true)] {
        golden.check_row(name, &DRAINS, &DiskId::new(3), &DrainRow { removed });
    }
    golden.check_row("balance", &BALANCING, &(), &());
    golden.check_row("balancing stopped", &BALANCING_STOPPED, &(), &());
    let moving = Group {
        admission: GroupState::Closed,
        moving: Some(SlotMove {
            slot: Slot(4),
            to: DiskId::new(9),
        }),
        ..group()
    };
    golden.check_row("group moving", &GROUPS, &GROUP, &moving);
    let extent = ExtentRow {
        blob: BLOB,
        offset: ByteOffset::ZERO,
        length: ByteCount::new(5_000_000),
        part: 0,
        wrap: Bytes::from_static(b"wrap"),
    };
    let past = PastVersionRow {
        length: ByteCount::new(5_000_000),
        extents: vec![extent],
    };
    golden.check_row("past", &PAST_VERSIONS, &(2001, version), &past);
    let row = VersionRow {
        born: 9,
        superseded: Some(10),
        superseded_ms: Some(2001),
        ..VersionRow::default()
    };
    golden.check_row("version past", &VERSION_IDS, &version, &row);
    let delete = ShardDeletionRow { chunks: 2 };
    golden.check_row(
        "delete",
        &SHARD_DELETIONS,
        &(GROUP, Slot(4), CHUNK),
        &delete,
    );
    golden.check_row("spent run", &SPENT_RUNS, &(CHUNK.plus(1), GROUP), &());
    golden.check_row("condemned", &CONDEMNED_BLOBS, &(2001, BLOB), &());
    let row = GroupRunRow {
        first: CHUNK,
        blob: BLOB,
        condemned: true,
        queued_as: None,
    };
    golden.check_row(
        "group run condemned",
        &GROUP_RUNS,
        &(GROUP, CHUNK.plus(1)),
        &row,
    );
    let row = GroupRunRow {
        queued_as: Some(7),
        ..row
    };
    golden.check_row(
        "group run queued",
        &GROUP_RUNS,
        &(GROUP, CHUNK.plus(1)),
        &row,
    );
    let queue = DeletionQueueRow {
        end: 9,
        positions: vec![9, 8, 9, 7, 9, 9],
    };
    golden.check_row("deletion queue", &DELETION_QUEUES, &GROUP, &queue);
    for (name, was_skipped) in [("queued run", false), ("queued run skipped", true)] {
        let row = QueuedRunRow {
            first: CHUNK,
            chunks: 2,
            was_skipped,
        };
        golden.check_row(name, &QUEUED_RUNS, &(GROUP, 7), &row);
    }
    let run = ChunkRun {
        group: GROUP,
        first_chunk: CHUNK,
        chunks: 2,
        first_index: 0,
        missing: Vec::new(),
        profile: None,
    };
    let row = BlobRow {
        length: ByteCount::new(5_000_000),
        references: 0,
        generation: 1,
        place: BlobRowLocation::Runs {
            profile: profile(),
            runs: vec![run],
        },
        condemned: Some(2001),
        born: 0,
    };
    golden.check_row("blob condemned", &BLOBS, &BLOB, &row);
}
