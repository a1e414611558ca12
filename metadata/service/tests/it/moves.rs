//! Slots move from disk to disk: the steps of leader and disks, over a log in memory.

use crate::fixture::OverMemoryLog;
use crate::fixture::chunk_bytes;
use crate::service::Gateway;
use crate::upkeep::{gateway, member};
use messages::metadata::{MetadataError, WrittenLocation};
use messages::upkeep::{DiskCapacityReport, MoveTask};
use messages::{MetadataService, UpkeepService};
use std::time::Duration;
use strongroom_metadata::Reply;
use strongroom_metadata::command::{BeginMove, ClusterCommand, Command, EndMove, NamespaceCommand};
use strongroom_metadata::tables::*;
use types::id::DiskId;
use types::placement::{Disk, Epoch, GroupState, GroupTable, Slot, SlotMove};
use types::{ByteCount, ShardKey};

const ROUND: Duration = Duration::from_millis(1100);
/// For so long a new leader waits for the sizes of slots.
const SIZES_WITHIN: Duration = Duration::from_secs(15);

impl Gateway {
    pub(crate) async fn add_disk(&self) -> DiskId {
        let new = self.new_disk().await;
        self.server.admit_disk(new.clone()).await.unwrap();
        new.id
    }

    pub(crate) async fn drain(&self, disk: DiskId, drain: bool) -> Result<(), MetadataError> {
        self.server.fleet.drain_disk(disk, drain).await
    }

    /// The slots that all disks have to take over now.
    async fn tasks(&self) -> Vec<(DiskId, MoveTask)> {
        let mut tasks = Vec::new();
        for Disk { id, .. } in self.table().await.disks {
            let of_disk = self.server.moves(id, 16).await.unwrap();
            tasks.extend(of_disk.into_iter().map(|task| (id, task)));
        }
        tasks
    }

    /// Every disk takes over its slots, until there are none left.
    pub(crate) async fn settle(&self) {
        let mut idle = 0;
        for _ in 0..1000 {
            let tasks = self.tasks().await;
            let slots = self.server.fleet.slots().await.unwrap();
            let is_idle = tasks.is_empty() && slots.moving == 0;
            idle = if is_idle { idle + 1 } else { 0 };
            if idle == 3 {
                return;
            }
            for (disk, task) in tasks {
                self.server.moved(disk, task).await.unwrap();
            }
            tokio::time::sleep(ROUND).await;
        }
        panic!("it goes on for ever");
    }

    /// Some rounds in which every disk asks, and none has copied anything yet.
    pub(crate) async fn pass(&self) {
        for _ in 0..3 {
            self.tasks().await;
            tokio::time::sleep(ROUND).await;
        }
    }

    fn lacks(&self, table: &GroupTable, chunk: u64) -> Vec<u8> {
        let repairs = REPAIRS.scan(self.store(), &table.groups[0].id.bytes());
        let repairs = repairs.map(|row| row.unwrap().0);
        let of_run = repairs.filter(|key| key[8..16] == chunk.to_be_bytes());
        of_run.map(|key| key[16]).collect()
    }
}

fn count(table: &GroupTable, disk: DiskId) -> usize {
    let members = table.groups.iter().flat_map(|group| &group.members);
    members.filter(|member| member.disk == disk).count()
}

/// All slots of a drained disk move to others, a few at a time, and then the disk can be removed, not earlier. Without
/// another disk it cannot be drained. Its id is never used again.
#[tokio::test(start_paused = true)]
async fn a_drained_disk_can_be_removed() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let before = gateway.table().await;
    let old = before.disks[2].clone();
    let refused = gateway.drain(old.id, true).await;
    assert!(matches!(refused, Err(MetadataError::DisksUnchanged(_))));
    let new = gateway.add_disk().await;
    gateway.drain(old.id, true).await.unwrap();
    let refused = gateway.server.fleet.remove_disk(old.id).await;
    assert!(matches!(refused, Err(MetadataError::DisksUnchanged(_))));
    gateway.settle().await;
    let after = gateway.table().await;
    assert_eq!(count(&after, old.id), 0);
    assert_eq!(count(&after, new), count(&before, old.id));
    for (was, group) in before.groups.iter().zip(&after.groups) {
        assert_eq!((group.admission, group.moving), (GroupState::Open, None));
        let stays = |slot: usize| was.members[slot] == group.members[slot];
        let moved = (0..6).filter(|slot| !stays(*slot));
        for slot in moved {
            assert_eq!(was.members[slot].disk, old.id);
            assert_eq!(group.members[slot].joined, group.epoch);
        }
        let seen = GROUP_EPOCHS.get(gateway.store(), &group.id).unwrap();
        assert!(seen.unwrap().epoch >= group.epoch);
    }
    gateway.server.fleet.remove_disk(old.id).await.unwrap();
    gateway.server.fleet.remove_disk(old.id).await.unwrap();
    assert!(!gateway.table().await.disks.contains(&old));
    assert!(gateway.server.admit_disk(old).await.is_err());
}

/// Data that was acknowledged before a slot began to move, and is committed afterwards, is recorded as missing there,
/// because the new disk did not see it. Data that is committed before is copied.
#[tokio::test(start_paused = true)]
async fn commits_race_with_a_move() {
    let mut gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let old = member(&gateway.table().await.groups[0], 1);
    let (_, seen) = gateway.write("seen", 1, &[]).await;
    let (late, _) = gateway.chunked("late", chunk_bytes()).await;
    let WrittenLocation::Runs { runs, .. } = &late.place else {
        panic!()
    };
    let late_chunk = runs[0].first_chunk;
    gateway.add_disk().await;
    gateway.drain(old, true).await.unwrap();
    let task = loop {
        gateway.pass().await;
        let group = gateway.table().await.groups[0].id;
        let tasks = gateway.tasks().await;
        if let Some(task) = tasks.iter().find(|(_, task)| task.group == group) {
            break *task;
        }
        for (disk, task) in tasks {
            gateway.server.moved(disk, task).await.unwrap();
        }
    };
    gateway.server.commit_object(late).await.unwrap();
    let table = gateway.table().await;
    assert_eq!(table.groups[0].admission, GroupState::Closed);
    assert!(gateway.lacks(&table, seen.get()).is_empty());
    assert_eq!(gateway.lacks(&table, late_chunk.get()), [1]);
    // A bad shard on the new disk is recorded like those that the old one lacks.
    let bad = ShardKey {
        group: table.groups[0].id,
        chunk: seen,
        index: 1,
    };
    gateway.server.report_bad(task.0, vec![bad]).await.unwrap();
    assert_eq!(gateway.lacks(&table, seen.get()), [1]);
    // The disk that still has the slot gets no tasks for them.
    assert_eq!(gateway.all_repairs().await[&old], []);
    gateway.server.moved(task.0, task.1).await.unwrap();
    gateway.pass().await;
    assert_eq!(gateway.all_repairs().await[&task.0].len(), 2);
    gateway.settle().await;
}

/// If a drain is cancelled, every moving slot stays where it was, and the groups accept writes as before.
#[tokio::test(start_paused = true)]
async fn a_move_is_given_up() {
    let mut gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let before = gateway.table().await;
    let old = member(&before.groups[0], 1);
    gateway.add_disk().await;
    gateway.drain(old, true).await.unwrap();
    gateway.pass().await;
    let tasks = gateway.tasks().await;
    assert!(!tasks.is_empty());
    gateway.drain(old, false).await.unwrap();
    gateway.pass().await;
    for (disk, task) in tasks {
        gateway.server.moved(disk, task).await.unwrap();
    }
    let after = gateway.table().await;
    for (was, group) in before.groups.iter().zip(&after.groups) {
        assert_eq!(group.members, was.members);
        assert_eq!((group.admission, group.moving), (GroupState::Open, None));
    }
    let (mut commit, _) = gateway.chunked("after", chunk_bytes()).await;
    let WrittenLocation::Runs { runs, .. } = &mut commit.place else {
        panic!()
    };
    runs[0].epoch = after.groups[0].epoch;
    let chunk = runs[0].first_chunk;
    gateway.server.commit_object(commit).await.unwrap();
    assert!(gateway.lacks(&after, chunk.get()).is_empty());
}

/// A disk that is lost while it takes over slots, or while it is drained, is replaced as usual, and the rest continues.
#[tokio::test(start_paused = true)]
async fn disks_are_lost_while_slots_move() {
    for target_is_lost in [true, false] {
        let gateway = gateway().await;
        tokio::time::sleep(ROUND).await;
        let old = gateway.table().await.disks[0].id;
        let target = gateway.add_disk().await;
        gateway.drain(old, true).await.unwrap();
        gateway.pass().await;
        let tasks = gateway.tasks().await;
        assert!(tasks.iter().all(|(disk, _)| *disk == target) && !tasks.is_empty());
        let lost = if target_is_lost { target } else { old };
        let new = gateway.new_disk().await;
        gateway.server.replace_disk(lost, new).await.unwrap();
        for (disk, task) in &tasks {
            gateway.server.moved(*disk, *task).await.unwrap();
        }
        gateway.pass().await;
        assert_eq!(count(&gateway.table().await, lost), 0);
        gateway.settle().await;
        assert_eq!(count(&gateway.table().await, old), 0);
    }
}

/// New disks get as many slots as the others have. Then balancing ends by itself.
#[tokio::test(start_paused = true)]
async fn disks_are_balanced() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    tokio::time::sleep(SIZES_WITHIN).await;
    gateway.add_disk().await;
    gateway.add_disk().await;
    gateway.server.fleet.balance(true).await.unwrap();
    gateway.settle().await;
    gateway.pass().await;
    let slots = gateway.server.fleet.slots().await.unwrap();
    let counts = slots.disks.iter().map(|disk| disk.slots);
    assert!(counts.clone().max().unwrap() - counts.min().unwrap() <= 1);
    assert!(!slots.balancing);
}

/// Both the beginning and the end of a move are compared with the current group.
#[tokio::test(start_paused = true)]
async fn a_move_compares() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let to = gateway.add_disk().await;
    let table = gateway.table().await;
    let group = &table.groups[0];
    let changes = |command| {
        let version = || GROUP_TABLE_VERSION.get(gateway.store(), &()).unwrap();
        let before = version();
        let reply = gateway
            .server
            .memory_log()
            .0
            .apply(Command::Cluster(command));
        assert_eq!(reply, Reply::Done);
        version() != before
    };
    let begins = |slot, to, expects| {
        let begin = BeginMove {
            group: group.id,
            slot: Slot(slot),
            to,
            expects: Epoch(expects),
        };
        let moves = vec![begin];
        changes(ClusterCommand::BeginMoves { moves })
    };
    let ends = |expects, epoch| {
        let end = EndMove {
            group: group.id,
            expects: Epoch(expects),
            epoch: Epoch(epoch),
            taken: true,
        };
        let moves = vec![end];
        changes(ClusterCommand::EndMoves { moves })
    };
    assert!(!ends(1, 2));
    let member = group.members[3].disk;
    for (slot, to, expects) in [
        (0, to, 2),
        (9, to, 1),
        (0, member, 1),
        (0, DiskId::new(99), 1),
    ] {
        assert!(!begins(slot, to, expects));
    }
    assert!(begins(0, to, 1));
    assert!(!begins(1, to, 2));
    let now = &gateway.table().await.groups[0];
    let moving = Some(SlotMove { slot: Slot(0), to });
    assert_eq!((now.epoch, now.moving), (Epoch(2), moving));
    assert!(!ends(1, 3));
    assert!(!ends(2, 2));
    assert!(ends(2, 3));
    let now = &gateway.table().await.groups[0];
    assert_eq!((now.members[0].disk, now.members[0].joined), (to, Epoch(3)));
}

/// Disks end with slots according to their size, whatever they had before. Their capacities are reported.
#[tokio::test(start_paused = true)]
async fn disks_are_balanced_by_size() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    tokio::time::sleep(SIZES_WITHIN).await;
    for _ in 0..3 {
        gateway.add_disk().await;
    }
    let size = |at: usize| if at == 0 { 20 } else { 60 };
    let disks = gateway.table().await.disks;
    let note = |(at, disk): (usize, &Disk)| DiskCapacityReport {
        open_seconds: None,
        disk: disk.id,
        capacity: Some(ByteCount::new(size(at) << 30)),
        failing_seconds: None,
        content: None,
        full: false,
    };
    let notes = disks.iter().enumerate().map(note).collect();
    gateway.server.note_disks(notes).await.unwrap();
    gateway.server.fleet.balance(true).await.unwrap();
    gateway.settle().await;
    let slots = gateway.server.fleet.slots().await.unwrap().disks;
    let all: u64 = slots.iter().map(|disk| disk.slots).sum();
    for (at, disk) in slots.iter().enumerate() {
        assert_eq!(disk.capacity, Some(ByteCount::new(size(at) << 30)));
        assert!(disk.slots.abs_diff(all * size(at) / 500) <= 2, "{slots:?}");
    }
}

/// A disk that refuses writes for ten minutes gives its slots to others, like a drained one. If it recovers, it keeps
/// those that it still has.
#[tokio::test(start_paused = true)]
async fn a_dying_disk_is_emptied() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let old = gateway.table().await.disks[0].id;
    gateway.add_disk().await;
    let note = async |failing_seconds| {
        let note = DiskCapacityReport {
            open_seconds: None,
            disk: old,
            capacity: None,
            failing_seconds,
            content: None,
            full: false,
        };
        gateway.server.note_disks(vec![note]).await.unwrap();
    };
    let moving = async || gateway.server.fleet.slots().await.unwrap().moving;
    for (failing, moves) in [(Some(599), false), (Some(600), true), (None, false)] {
        note(failing).await;
        gateway.pass().await;
        assert_eq!(moving().await > 0, moves, "{failing:?}");
        let told = gateway.server.fleet.slots().await.unwrap().disks[0];
        assert_eq!((told.failing, told.draining), (failing.is_some(), false));
    }
    let before = count(&gateway.table().await, old);
    for round in 0.. {
        note(Some(700 + round)).await;
        for (disk, task) in gateway.tasks().await {
            gateway.server.moved(disk, task).await.unwrap();
        }
        tokio::time::sleep(ROUND).await;
        if count(&gateway.table().await, old) == 0 {
            break;
        }
        assert!(round < 1000, "{before}");
    }
}

/// A silent or full disk gets no slots, and loses those that were moving to it. The operator who drains another disk
/// sees the reason.
#[tokio::test(start_paused = true)]
async fn a_disk_that_cannot_take_slots_gets_none() {
    let gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let old = gateway.table().await.disks[0].id;
    let target = gateway.add_disk().await;
    gateway.drain(old, true).await.unwrap();
    let moving = async || gateway.server.fleet.slots().await.unwrap().moving;
    tokio::time::sleep(ROUND * 5).await;
    assert_eq!(moving().await, 0, "nobody has asked");
    let waits = async || {
        let mut waiting = gateway.server.fleet.slots().await.unwrap().waiting;
        assert_eq!((waiting.len(), waiting[0].disk), (1, old));
        waiting.remove(0).why
    };
    assert!(waits().await.contains("silent"), "{}", waits().await);
    gateway.pass().await;
    assert!(moving().await > 0);
    tokio::time::sleep(Duration::from_secs(500)).await;
    assert!(moving().await > 0);
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert_eq!(moving().await, 0, "it was silent for too long");
    gateway.pass().await;
    assert!(moving().await > 0);
    gateway.server.moves(target, 0).await.unwrap();
    tokio::time::sleep(ROUND * 3).await;
    assert_eq!(moving().await, 0, "it is full");
    let full = format!("{target} is almost full");
    assert!(waits().await.contains(&full), "{}", waits().await);
    gateway.settle().await;
    assert_eq!(count(&gateway.table().await, old), 0);
}

/// If a lost disk is replaced during a move, no slot is recorded as missing for ever.
#[tokio::test(start_paused = true)]
async fn a_group_comes_to_its_epoch() {
    let mut gateway = gateway().await;
    tokio::time::sleep(ROUND).await;
    let table = gateway.table().await;
    let raise = NamespaceCommand::RaiseEpoch {
        group: table.groups[0].id,
        epoch: Epoch(5),
        slots: vec![Slot(1)],
    };
    let raised = gateway
        .server
        .memory_log()
        .0
        .apply(Command::Namespace(raise));
    assert_eq!(raised, Reply::Done);
    gateway.write("object", 1, &[]).await;
    let disk = member(&table.groups[0], 1);
    assert_eq!(gateway.all_repairs().await[&disk], []);
    let tasks = gateway.all_repairs().await.remove(&disk).unwrap();
    assert_eq!((tasks.len(), tasks[0].epoch), (1, Epoch(5)));
}
