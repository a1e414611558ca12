//! What storage servers ask and report, over a log in memory.

use crate::fixture::{OverMemoryLog, at_old_level, key, profile};
use crate::service::Gateway;
use messages::metadata::{Lookup, LookupRange, MetadataError, WrittenLocation};
use messages::upkeep::{
    ChunkRange, ClusterHealth, CompletedRepair, DeleteTask, MAX_COVERED_RUNS, MAX_TASKS,
    RepairTask, RunSlot,
};
use messages::{MetadataService, UpkeepService};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use strongroom_metadata::ServerConfig;
use strongroom_metadata::command::{Command, NamespaceCommand};
use strongroom_metadata::feature_level::QUEUED_DELETIONS;
use strongroom_metadata::tables::*;
use types::id::{ChunkId, DiskId, GroupId, VersionId};
use types::placement::{Epoch, Group, GroupTable, Slot};
use types::shard::ShardKey;

pub(crate) const DELAY: Duration = Duration::from_secs(20);

pub(crate) async fn gateway() -> Gateway {
    let config = ServerConfig {
        reclaim_after: DELAY,
        ..ServerConfig::new(profile())
    };
    Gateway::with(config).await
}

impl Gateway {
    pub(crate) async fn table(&self) -> GroupTable {
        self.server.group_table(0).await.unwrap().unwrap()
    }

    /// Writes an object of this many chunks into the first group. Returns its version, and its run's first chunk.
    pub(crate) async fn write(
        &mut self,
        name: &str,
        chunks: u64,
        missing: &[u8],
    ) -> (VersionId, ChunkId) {
        let length = chunks * crate::fixture::chunk_bytes();
        let (mut commit, _) = self.chunked(name, length).await;
        let WrittenLocation::Runs { runs, .. } = &mut commit.place else {
            panic!()
        };
        runs[0].missing = missing.iter().copied().map(Slot).collect();
        let written = (commit.version, runs[0].first_chunk);
        self.server.commit_object(commit).await.unwrap();
        written
    }

    pub(crate) async fn pinned(
        &self,
        name: &str,
        version: VersionId,
    ) -> Result<u64, MetadataError> {
        let lookup = Lookup {
            bucket: self.bucket.id,
            key: key(name),
            wanted: LookupRange::All,
            version: Some(version),
            fence: None,
            with_fillers: false,
            purpose: Default::default(),
        };
        let located = self.server.lookup(lookup).await?;
        assert_eq!(located.extents.len(), 1);
        Ok(located.valid_for_ms)
    }

    pub(crate) async fn all_deletes(&self) -> BTreeMap<DiskId, Vec<DeleteTask>> {
        let page = async |disk, after| self.server.deletes(disk, after).await.unwrap();
        self.all(page, |task| task.at).await
    }

    pub(crate) async fn all_repairs(&self) -> BTreeMap<DiskId, Vec<RepairTask>> {
        let page = async |disk, after| self.server.repairs(disk, after).await.unwrap();
        let all: BTreeMap<DiskId, Vec<RepairTask>> = self.all(page, |task| task.at).await;
        for tasks in all.values() {
            assert!(tasks.is_sorted_by_key(|task| task.at));
        }
        all
    }

    /// Every disk's tasks, page by page. They come group by group, each once.
    async fn all<T>(
        &self,
        page: impl AsyncFn(DiskId, Option<RunSlot>) -> Vec<T>,
        at: fn(&T) -> RunSlot,
    ) -> BTreeMap<DiskId, Vec<T>> {
        let mut all = BTreeMap::new();
        for disk in self.table().await.disks {
            let mut tasks: Vec<T> = Vec::new();
            loop {
                let page = page(disk.id, tasks.last().map(at)).await;
                assert!(page.len() <= MAX_TASKS as usize);
                if page.is_empty() {
                    break;
                }
                tasks.extend(page);
            }
            assert!(tasks.iter().map(at).is_sorted_by_key(|run| run.group));
            let distinct: BTreeSet<RunSlot> = tasks.iter().map(at).collect();
            assert_eq!(distinct.len(), tasks.len());
            all.insert(disk.id, tasks);
        }
        all
    }

    fn applied(&self) -> Option<Vec<u8>> {
        self.store().mark()
    }

    async fn propose(&self, command: NamespaceCommand) {
        let reply = self
            .server
            .memory_log()
            .0
            .apply(Command::Namespace(command));
        assert!(reply.into_result().is_ok());
    }
}

pub(crate) fn member(group: &Group, slot: u8) -> DiskId {
    group.members[usize::from(slot)].disk
}

/// Until the reclaim delay is over, a deleted object can be read by its version, and no disk gets a task. Then each
/// disk gets tasks for its own slots, until it reports that the shards are removed.
#[tokio::test(start_paused = true)]
async fn disks_are_told_of_the_dead_after_the_delay() {
    let mut gateway = gateway().await;
    let (version, first_chunk) = gateway.write("object", 3, &[]).await;
    let (kept, _) = gateway.write("kept", 1, &[]).await;
    let delay_ms = u64::try_from(DELAY.as_millis()).unwrap();
    assert_eq!(gateway.pinned("object", version).await, Ok(delay_ms / 2));
    gateway.delete(gateway.bucket.id, "object").await;
    tokio::time::sleep(DELAY / 2).await;
    let left_ms = gateway.pinned("object", version).await.unwrap();
    assert!((delay_ms / 4..delay_ms / 3).contains(&left_ms), "{left_ms}");
    assert!(gateway.all_deletes().await.values().all(Vec::is_empty));
    assert_eq!(gateway.server.health(vec![]).await.unwrap().waiting, 1);
    tokio::time::sleep(DELAY).await;
    let gone = Err(MetadataError::NoSuchObject);
    assert_eq!(gateway.pinned("object", version).await, gone);
    assert_eq!(gateway.pinned("kept", kept).await, Ok(delay_ms / 2));

    let group = gateway.table().await.groups.remove(0);
    let told = gateway.all_deletes().await;
    for (slot, member) in (0..).zip(&group.members) {
        let at = RunSlot {
            group: group.id,
            first_chunk,
            slot: Slot(slot),
        };
        let (chunks, epoch) = (3, Epoch(1));
        assert_eq!(told[&member.disk], [DeleteTask { at, chunks, epoch }]);
    }
    let task = told[&member(&group, 2)][0];
    // Reports of another disk do not count, and neither do reports without a task.
    let before = gateway.applied();
    let other = gateway.server.deleted(member(&group, 3), vec![task.at]);
    assert_eq!(other.await, Ok(()));
    let done = gateway
        .server
        .deleted(member(&group, 2), vec![task.at; 300]);
    assert!(matches!(done.await, Err(MetadataError::Malformed(_))));
    assert_eq!(gateway.applied(), before);
    for _ in 0..2 {
        let done = gateway.server.deleted(member(&group, 2), vec![task.at]);
        assert_eq!(done.await, Ok(()));
        let once = gateway.applied();
        let again = gateway.server.deleted(member(&group, 2), vec![task.at]);
        assert_eq!(again.await, Ok(()));
        assert_eq!(gateway.applied(), once);
    }
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(gateway.server.health(vec![]).await.unwrap().deletes, 5);
    for (disk, tasks) in gateway.all_deletes().await {
        let done = tasks.iter().map(|task| task.at).collect();
        gateway.server.deleted(disk, done).await.unwrap();
    }
    assert!(gateway.all_deletes().await.values().all(Vec::is_empty));
    let runs = |gateway: &Gateway| GROUP_RUNS.scan(gateway.store(), &[]).count();
    assert_eq!(runs(&gateway), 2);
    // The session is not renewed, and so its lease ends as well.
    tokio::time::sleep(Duration::from_secs(90)).await;
    assert_eq!(runs(&gateway), 1);
}

/// If there are more tasks than one answer holds, they come in pages, each once.
#[tokio::test(start_paused = true)]
async fn tasks_come_in_pages() {
    let mut gateway = gateway().await;
    let mut firsts = BTreeSet::new();
    for number in 0..300 {
        let (_, first) = gateway.write(&format!("object-{number}"), 1, &[1, 4]).await;
        firsts.insert(first);
    }
    let group = gateway.table().await.groups.remove(0);
    let repairs = gateway.all_repairs().await;
    for slot in 0..6 {
        let tasks = &repairs[&member(&group, slot)];
        let chunks: BTreeSet<_> = tasks.iter().map(|task| task.at.first_chunk).collect();
        let lacks = slot == 1 || slot == 4;
        assert_eq!(chunks == firsts && tasks.len() == 300, lacks, "{slot}");
        assert_eq!(tasks.is_empty(), !lacks);
    }
    for number in 0..300 {
        gateway
            .delete(gateway.bucket.id, &format!("object-{number}"))
            .await;
    }
    tokio::time::sleep(DELAY * 2).await;
    assert!(gateway.all_repairs().await.values().all(Vec::is_empty));
    for tasks in gateway.all_deletes().await.values() {
        assert_eq!(tasks.len(), 300);
    }
}

/// The tasks of a disk and the count in the status cover separate rows and queued runs alike.
/// Method: runs are condemned at an old level, and then by the leader. Two groups get both kinds, and two get one kind each.
#[tokio::test(start_paused = true)]
async fn tasks_cover_separate_rows_and_queues() {
    let mut gateway = gateway().await;
    let groups = gateway.table().await.groups;
    let (mut queued, mut separate) = (Vec::new(), Vec::new());
    let mut expected: BTreeSet<(GroupId, ChunkId)> = BTreeSet::new();
    // The queued runs have the lower chunk ids, and are handed out later.
    for (names, chosen) in [(&mut queued, [0_usize, 2, 3]), (&mut separate, [0, 1, 3])] {
        for index in chosen.repeat(60) {
            let name = format!("object-{}", expected.len());
            let (mut commit, _) = gateway.chunked(&name, crate::fixture::chunk_bytes()).await;
            let WrittenLocation::Runs { runs, .. } = &mut commit.place else {
                panic!()
            };
            runs[0].group = groups[index].id;
            expected.insert((runs[0].group, runs[0].first_chunk));
            gateway.server.commit_object(commit).await.unwrap();
            names.push(name);
        }
    }
    for name in &separate {
        gateway.delete(gateway.bucket.id, name).await;
    }
    let (machine, died_before_ms) = (&gateway.server.memory_log().0, u64::MAX);
    at_old_level(machine, QUEUED_DELETIONS - 1, || {
        // Each command condemns at least one.
        for _ in &separate {
            let condemn = NamespaceCommand::Condemn { died_before_ms };
            assert_eq!(machine.namespace(condemn), strongroom_metadata::Reply::Done);
        }
    });
    for name in queued {
        gateway.delete(gateway.bucket.id, &name).await;
    }
    tokio::time::sleep(DELAY * 2).await;
    assert_eq!(SHARD_DELETIONS.scan(gateway.store(), &[]).count(), 6 * 180);
    assert_eq!(QUEUED_RUNS.scan(gateway.store(), &[]).count(), 180);

    let mut left: u64 = 6 * 360;
    for (disk, tasks) in gateway.all_deletes().await {
        assert_eq!(gateway.server.health(vec![]).await.unwrap().deletes, left);
        let done: Vec<RunSlot> = tasks.iter().map(|task| task.at).collect();
        let told: BTreeSet<_> = done.iter().map(|at| (at.group, at.first_chunk)).collect();
        assert_eq!(told, expected);
        for page in done.chunks(MAX_TASKS as usize) {
            gateway.server.deleted(disk, page.to_vec()).await.unwrap();
        }
        left -= 360;
        tokio::time::sleep(Duration::from_secs(11)).await;
    }
    assert_eq!(gateway.server.health(vec![]).await.unwrap().deletes, 0);
    assert!(gateway.all_deletes().await.values().all(Vec::is_empty));
}

/// A shard that is reported as bad is a task for its disk until the disk has repaired it. Readers avoid it meanwhile. A
/// report without news costs nothing.
#[tokio::test(start_paused = true)]
async fn bad_shards_are_repaired() {
    let mut gateway = gateway().await;
    let (_, first) = gateway.write("object", 3, &[]).await;
    let (_, dead) = gateway.write("dead", 1, &[]).await;
    gateway.delete(gateway.bucket.id, "dead").await;
    let group = gateway.table().await.groups.remove(0);
    let shard = |chunk: ChunkId, index| ShardKey {
        group: group.id,
        chunk,
        index,
    };
    let missing = async |gateway: &Gateway| {
        let located = gateway.lookup("object", LookupRange::All).await.unwrap();
        match &located.extents[0].place {
            types::manifest::BlobLocation::Runs { runs, .. } => runs[0].missing.clone(),
            other => panic!("{other:?}"),
        }
    };
    let before = gateway.applied();
    // In a dead run, in no run, in another disk's slot, and in no slot.
    for (disk, shard) in [
        (member(&group, 2), shard(dead, 2)),
        (member(&group, 2), shard(dead.plus(1), 2)),
        (member(&group, 1), shard(first, 2)),
        (member(&group, 1), shard(first, 200)),
    ] {
        gateway.server.report_bad(disk, vec![shard]).await.unwrap();
    }
    assert_eq!(gateway.applied(), before);
    for _ in 0..2 {
        let shards = vec![shard(first, 2), shard(first.plus(2), 2)];
        let reported = gateway.server.report_bad(member(&group, 2), shards).await;
        reported.unwrap();
    }
    let counted = |bytes: Option<Vec<u8>>| u64::from_be_bytes(bytes.unwrap().try_into().unwrap());
    assert_eq!(counted(gateway.applied()), counted(before) + 1);
    assert_eq!(missing(&gateway).await, [Slot(2)]);
    let tasks = gateway
        .server
        .repairs(member(&group, 2), None)
        .await
        .unwrap();
    let at = RunSlot {
        group: group.id,
        first_chunk: first,
        slot: Slot(2),
    };
    let epoch = Epoch(1);
    let task = RepairTask {
        at,
        chunks: 3,
        profile: profile(),
        epoch,
        is_urgent: false,
    };
    assert_eq!(tasks, [task]);

    // The slot is closed meanwhile, so the report does not apply to its new disk.
    let raise = NamespaceCommand::RaiseEpoch {
        group: group.id,
        epoch: Epoch(2),
        slots: vec![Slot(2)],
    };
    gateway.propose(raise).await;
    let repaired = |epoch| {
        vec![CompletedRepair {
            at,
            epoch: Epoch(epoch),
        }]
    };
    let late = gateway
        .server
        .repaired(member(&group, 2), repaired(1))
        .await;
    assert_eq!((late, missing(&gateway).await), (Ok(()), vec![Slot(2)]));
    // The table has to reach that epoch first, since a task names the table's epoch.
    let tasks = async || gateway.server.repairs(member(&group, 2), None).await;
    assert_eq!(tasks().await, Ok(vec![]));
    assert_eq!(tasks().await.unwrap()[0].epoch, Epoch(2));
    let other = gateway
        .server
        .repaired(member(&group, 3), repaired(2))
        .await;
    assert_eq!((other, missing(&gateway).await), (Ok(()), vec![Slot(2)]));
    let done = gateway
        .server
        .repaired(member(&group, 2), repaired(2))
        .await;
    assert_eq!((done, missing(&gateway).await), (Ok(()), vec![]));
    assert!(gateway.all_repairs().await.values().all(Vec::is_empty));
}

/// Storage servers learn in pages what chunk ids belong to, which are leased, and which were never issued.
#[tokio::test(start_paused = true)]
async fn what_is_covered_is_told() {
    let mut gateway = gateway().await;
    let group = gateway.table().await.groups.remove(0).id;
    let from = ChunkId::new(0);
    let first = gateway.server.covered(group, from).await.unwrap();
    let leased = first.leased.clone();
    assert_eq!((leased.len(), first.runs.len(), first.up_to), (1, 0, None));
    assert_eq!(leased[0].last.plus(1), first.unissued);
    let mut runs = Vec::new();
    for number in 0..u64::from(MAX_COVERED_RUNS) + 5 {
        let chunks = 1 + number % 2;
        let missing: &[u8] = if number % 100 == 3 { &[1, 4] } else { &[] };
        let name = format!("object-{number}");
        let (_, chunk) = gateway.write(&name, chunks, missing).await;
        runs.push((chunk, chunk.plus(chunks - 1), missing.to_vec()));
    }
    gateway.delete(gateway.bucket.id, "object-7").await;
    gateway.server.renew_session(gateway.session).await.unwrap();
    tokio::time::sleep(DELAY * 2).await;
    let mut told = Vec::new();
    let mut next = ChunkId::new(0);
    loop {
        let page = gateway.server.covered(group, next).await.unwrap();
        assert_eq!((&page.leased, page.epoch), (&leased, Epoch(1)));
        told.extend(page.runs);
        match page.up_to {
            Some(up_to) => {
                assert_eq!(up_to, told.last().unwrap().chunks.last);
                next = up_to.plus(1);
            }
            None => break,
        }
    }
    assert_eq!(told.len(), runs.len());
    for (number, (run, (first, last, missing))) in told.iter().zip(runs).enumerate() {
        assert_eq!(run.chunks, ChunkRange { first, last });
        assert_eq!(run.condemned, number == 7);
        assert!(run.missing.iter().map(|slot| slot.0).eq(missing));
    }
    // From the middle of a run: the page includes that run.
    let within = told[1].chunks.last;
    let page = gateway.server.covered(group, within).await.unwrap();
    assert_eq!(page.runs[0], told[1]);
    let no_group = GroupId::new(999_999);
    assert!(gateway.server.covered(no_group, from).await.is_err());
    // An ended lease is not listed, and its ids count as issued.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let page = gateway.server.covered(group, from).await.unwrap();
    assert_eq!((page.leased, page.unissued), (vec![], first.unissued));
}

/// The number of disks that may still fail equals the result of looking at every run.
#[tokio::test(start_paused = true)]
async fn health_is_what_a_look_at_every_run_says() {
    let mut gateway = gateway().await;
    let table = gateway.table().await;
    let group = table.groups[0].clone();
    let disks: Vec<_> = table.disks.iter().map(|disk| disk.id).collect();
    let health = async |gateway: &Gateway, away: &[DiskId]| -> ClusterHealth {
        tokio::time::sleep(Duration::from_secs(2)).await;
        gateway.server.health(away.to_vec()).await.unwrap()
    };
    let none = health(&gateway, &disks[..2]).await;
    let away = none.away.clone();
    assert_eq!(away.len(), 2);
    assert_eq!(
        none,
        ClusterHealth {
            away,
            ..ClusterHealth::default()
        }
    );
    gateway.write("whole", 1, &[]).await;
    assert_eq!(health(&gateway, &[]).await.tolerates, Some(2));
    gateway.write("one", 2, &[3]).await;
    gateway.write("two", 1, &[0, 3]).await;
    for away in [
        vec![],
        vec![0],
        vec![3],
        vec![0, 3],
        vec![1, 2],
        vec![0, 1, 2, 4],
    ] {
        let lacks: BTreeSet<u8> = [0, 3].into_iter().chain(away.clone()).collect();
        let expected = 2 - i32::try_from(lacks.len()).unwrap();
        let away: Vec<_> = away.into_iter().map(|slot| member(&group, slot)).collect();
        let told = health(&gateway, &away).await;
        assert_eq!(told.tolerates, Some(expected), "{lacks:?}");
        let of = |slot| {
            let disk = member(&group, slot);
            let mut repairs = told.repairs.iter();
            repairs
                .find(|log| log.disk == disk)
                .map(|log| (log.runs, log.shards))
        };
        assert_eq!((of(0), of(3), of(1)), (Some((1, 1)), Some((2, 3)), None));
    }
    // Dead data does not count. What waits to be condemned is reported.
    gateway.delete(gateway.bucket.id, "two").await;
    let told = health(&gateway, &[]).await;
    assert_eq!((told.tolerates, told.waiting), (Some(1), 1));
    for name in ["one", "whole"] {
        gateway.delete(gateway.bucket.id, name).await;
    }
    assert_eq!(health(&gateway, &[disks[0]]).await.tolerates, None);
}
