//! Repairs shards that are missing or damaged.
//!
//! A repair task names a run and a slot that may lack shards. Each of its shards is first read completely,
//! and rebuilt only if it does not verify. So a shard that arrived late costs only one read. A task is
//! reported as done when all of its shards are intact and durable. Until then it remains.

mod decode;
pub(crate) mod peers;
pub(crate) mod rebuild;
mod vote;

use super::pace::{CONCURRENT_SHARDS, Purpose};
use super::{PAUSED, RETRY_INTERVAL, UpkeepWorker, none_if_removed};
use crate::disks::open_disk::queue::Allowance;
use crate::node::Node;
use decode::RebuildError;
use futures::StreamExt;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::shard_store::PutShard;
use messages::upkeep::{CompletedRepair, MAX_TASKS, RepairTask, RunSlot};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::GroupTable;
use types::{ByteCount, ChunkId, DiskId, ShardKey};

/// Runs whose repair is reported in one call.
const RUNS_PER_REPORT: usize = 32;
/// A long repair looks again for urgent tasks after this time.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(300);

/// Result for one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RepairOutcome {
    /// The shard is on the disk, and intact.
    Whole,
    /// The shard cannot be rebuilt now.
    Later,
}

pub(super) struct Repairs;

impl Job<UpkeepWorker> for Repairs {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, turn: &Turn) -> Result<Outcome, Failure> {
        let table = worker.refresh_table().await;
        worker.report_suspects(turn).await;
        if worker.pacer.is_paused() {
            return Ok(Outcome::waiting(PAUSED));
        }
        if !worker.hints.repairs.is_time_to_ask() && !turn.is_retry() {
            return Ok(Outcome::Idle);
        }
        let disks = worker.serving_disks().await.into_iter();
        let repairs = disks
            .map(|disk| worker.while_serving(disk, worker.run_repair_tasks(disk, &table, turn)));
        if !futures::future::join_all(repairs)
            .await
            .contains(&Some(true))
        {
            return Ok(Outcome::Idle);
        }
        turn.pause_for(RETRY_INTERVAL);
        Ok(Outcome::waiting(
            "some shards cannot be rebuilt now: strongroom repair status",
        ))
    }
}

impl UpkeepWorker {
    /// Reports missing and damaged shards to the metadata service. No repair runs meanwhile: one that
    /// verified the shard before it was damaged could otherwise report it as intact after this report.
    async fn report_suspects(&self, turn: &Turn) {
        let suspects = self.node.suspects();
        let bad = suspects.to_vec();
        let of_disk = |one: &(DiskId, ShardKey), next: &(DiskId, ShardKey)| one.0 == next.0;
        let reports = bad
            .chunk_by(of_disk)
            .flat_map(|shards| shards.chunks(MAX_TASKS as usize));
        for some in reports {
            let disk = some[0].0;
            let shards = some.iter().map(|(_, key)| *key).collect();
            match self.upkeep.report_bad(disk, shards).await {
                Ok(()) => suspects.remove(some),
                // The disk belongs to another server, which finds its bad shards itself.
                Err(MetadataError::Malformed(why)) => {
                    tracing::debug!(%disk, why, "bad shards of a foreign disk are not reported");
                    suspects.remove_disk(disk);
                }
                Err(error) => {
                    turn.fail(format!("{disk}: {error}"));
                }
            }
        }
    }

    /// Works through the repair tasks of a disk. Returns whether some have to wait.
    async fn run_repair_tasks(&self, disk: DiskId, table: &GroupTable, turn: &Turn) -> bool {
        let waits = self.repair_by_urgency(disk, table, turn).await;
        waits
            .inspect_err(|error| turn.fail(format!("{disk}: {error}")))
            .unwrap_or(true)
            && !self.pacer.is_paused()
    }

    /// Tasks come in pages by group, so the urgent ones take a pass of their own.
    async fn repair_by_urgency(
        &self,
        disk: DiskId,
        table: &GroupTable,
        turn: &Turn,
    ) -> Result<bool, MetadataError> {
        let (mut others_after, mut waits) = (None, false);
        let mut newer: Option<Arc<GroupTable>> = None;
        loop {
            let table = newer.as_deref().unwrap_or(table);
            let (mut after, mut has_others) = (None, false);
            while let Some(mut tasks) = self.next_tasks(disk, &mut after).await? {
                has_others |= tasks.iter().any(|task| !task.is_urgent);
                tasks.retain(|task| task.is_urgent);
                waits |= self.repair_runs(disk, &tasks, table, turn).await;
            }
            if !has_others {
                return Ok(waits);
            }
            let began = Instant::now();
            while began.elapsed() < LOOK_AGAIN_AFTER {
                let Some(tasks) = self.next_tasks(disk, &mut others_after).await? else {
                    return Ok(waits);
                };
                waits |= self.repair_runs(disk, &tasks, table, turn).await;
            }
            newer = Some(self.refresh_table().await);
        }
    }

    /// `None` after the last page, and while repairs are paused.
    async fn next_tasks(
        &self,
        disk: DiskId,
        after: &mut Option<RunSlot>,
    ) -> Result<Option<Vec<RepairTask>>, MetadataError> {
        let tasks = none_if_removed(self.upkeep.repairs(disk, *after).await)?;
        *after = tasks.last().map(|task| task.at);
        Ok((after.is_some() && !self.pacer.is_paused()).then_some(tasks))
    }

    /// Returns whether some have to wait.
    async fn repair_runs(
        &self,
        disk: DiskId,
        tasks: &[RepairTask],
        table: &GroupTable,
        turn: &Turn,
    ) -> bool {
        let mut waits = false;
        turn.report(format!(
            "shards rebuilt since the server started: {}",
            self.totals().shards
        ));
        for some in tasks.chunks(RUNS_PER_REPORT) {
            let repairs = some.iter().copied().map(async |task| {
                let RepairTask { at, epoch, .. } = task;
                let is_whole = self.repair_run(disk, task, table).await;
                is_whole.then_some(CompletedRepair { at, epoch })
            });
            let repairs = futures::stream::iter(Vec::from_iter(repairs));
            let done: Vec<_> = repairs.buffered(CONCURRENT_SHARDS).collect().await;
            let done: Vec<CompletedRepair> = done.into_iter().flatten().collect();
            waits |= done.len() < some.len();
            if !done.is_empty()
                && let Err(error) = self.upkeep.repaired(disk, done).await
            {
                turn.fail(format!("{disk}: {error}"));
                waits = true;
            }
        }
        waits
    }

    /// Makes sure that a disk has every shard of the run's slot. Returns whether all are intact now.
    pub(super) async fn repair_run(
        &self,
        disk: DiskId,
        task: RepairTask,
        table: &GroupTable,
    ) -> bool {
        let first = task.at.first_chunk;
        let shards = (0..u64::from(task.chunks)).map(|n| first.plus(n));
        let shards = shards.map(|chunk| self.repair_shard(disk, task, chunk, table));
        let done = futures::stream::iter(shards).buffer_unordered(CONCURRENT_SHARDS);
        done.all(async |shard| shard == RepairOutcome::Whole).await
    }

    async fn repair_shard(
        &self,
        disk: DiskId,
        task: RepairTask,
        chunk: ChunkId,
        table: &GroupTable,
    ) -> RepairOutcome {
        let key = ShardKey {
            group: task.at.group,
            chunk,
            index: task.at.slot.0,
        };
        let Some(_turn) = self.pacer.turn(disk).await else {
            return RepairOutcome::Later;
        };
        match self.restore_shard(disk, task, key, table).await {
            Ok(made) => {
                if made > ByteCount::ZERO {
                    self.counters.count_repair(made);
                    let group = table.group(key.group);
                    let purpose = match group.is_some_and(|group| group.contains_disk(disk)) {
                        true => Purpose::Repair,
                        false => Purpose::Move(key.group),
                    };
                    self.pacer.count(disk, purpose, made);
                }
                RepairOutcome::Whole
            }
            Err(why) => {
                tracing::debug!(%disk, %key, why, "a shard is rebuilt later");
                RepairOutcome::Later
            }
        }
    }

    /// Rebuilds a shard unless it is intact. Returns the number of bytes written. The error says why it has
    /// to wait.
    async fn restore_shard(
        &self,
        disk: DiskId,
        task: RepairTask,
        key: ShardKey,
        table: &GroupTable,
    ) -> Result<ByteCount, String> {
        let node: &Node = &self.node;
        match node.verify(disk, key).await {
            Ok(()) => return Ok(ByteCount::ZERO),
            Err(error) if error.needs_shard_repair() => {}
            Err(error) => return Err(error.to_string()),
        }
        let group = table.group(key.group).ok_or("the group is not known yet")?;
        if !group.is_assigned_to(task.at.slot, disk) || group.epoch < task.epoch {
            return Err("the slot has moved".into());
        }
        let mut bad = Vec::new();
        let (rebuilder, throttle) = (&self.rebuilder, node.throttle());
        let rebuilt = rebuilder
            .rebuild(group, key.chunk, (key.index, disk), throttle, &mut bad)
            .await;
        self.node.suspects().add(bad);
        let rebuilt = rebuilt.map_err(|error| {
            if error == RebuildError::NoMajority {
                tracing::error!(%key, "{error}");
            }
            error.to_string()
        })?;
        let length = ByteCount::of(&rebuilt.payload);
        if length == ByteCount::ZERO {
            return Ok(length);
        }
        let put = PutShard {
            disk,
            key,
            epoch: group.epoch,
            chunk: rebuilt.chunk,
            payload: rebuilt.payload,
        };
        // A slot that moves here can go to another disk.
        let allowance = match group.contains_disk(disk) {
            true => Allowance::Reserve,
            false => Allowance::Free,
        };
        let stored = node.put_shard(put, None, allowance).await;
        stored.map(|()| length).map_err(|error| error.to_string())
    }
}
