//! What storage servers ask and report: tasks to keep data whole, and to remove dead data.
//!
//! Tasks carry the current epoch of the group *table*, and never the namespace's. A slot that is about to move is
//! closed in the namespace first, so that reports of its old disk are refused from then on (`docs/design/placement.md`,
//! "Epochs and fencing"). Reports that change nothing are not proposed, so repeated reports cost no log entries.

use super::Fleet;
use super::listed_groups::ListedGroups;
use super::repair_tally::END;
use messages::metadata::MetadataError;
use messages::upkeep::{CompletedRepair, DeleteTask, MAX_TASKS, RunSlot};
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::queries::recoding::is_kept_whole;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::shard_deletions::{new_reports, pending_runs};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BLOBS, DELETION_QUEUES, GROUP_RUNS, REPAIRS, SHARD_DELETIONS, TableKey,
};
use std::collections::BTreeSet;
use types::id::{ChunkId, DiskId, GroupId};
use types::placement::{Group, GroupTable, Slot};
use types::shard::ShardKey;

impl Fleet {
    pub(crate) async fn table(&self, known: u64) -> Result<Option<GroupTable>, MetadataError> {
        self.group_table(known).await
    }

    pub(crate) async fn deletes(
        &self,
        disk: DiskId,
        after: Option<RunSlot>,
    ) -> Result<Vec<DeleteTask>, MetadataError> {
        self.read_placed(move |store, placement| {
            let mut tasks = Vec::new();
            if removals_are_held(store)? {
                return Ok(tasks);
            }
            let mut separate = ListedGroups::new(|from: GroupId| {
                let row = SHARD_DELETIONS
                    .entries_between(store, &from.bytes(), &END)
                    .next();
                Ok(row.transpose()?.map(|((group, _, _), _)| group))
            });
            let mut queued = ListedGroups::new(|from: GroupId| {
                let row = DELETION_QUEUES
                    .entries_between(store, &from.bytes(), &END)
                    .next();
                Ok(row.transpose()?.map(|(group, _)| group))
            });
            for (group, slot) in from_group(placement.slots_of(disk), after) {
                if tasks.len() == MAX_TASKS as usize {
                    break;
                }
                let has_separate = separate.has_rows(group)?;
                if !has_separate && !queued.has_rows(group)? {
                    continue;
                }
                let Group { epoch, moving, .. } = placement.groups[&group];
                // The disk that takes over the slot may have copied the shard already, so it gets the task.
                if moving.is_some_and(|moving| moving.slot == slot) {
                    continue;
                }
                let after = after.filter(|at| at.group == group);
                let after = after.map(|at| at.first_chunk);
                let most = MAX_TASKS as usize - tasks.len();
                let runs = pending_runs(store, (group, slot), after, has_separate, most)?;
                for (first_chunk, chunks) in runs {
                    let at = RunSlot {
                        group,
                        first_chunk,
                        slot,
                    };
                    tasks.push(DeleteTask { at, chunks, epoch });
                }
            }
            Ok(tasks)
        })
        .await
    }

    pub(crate) async fn deleted(
        &self,
        disk: DiskId,
        done: Vec<RunSlot>,
    ) -> Result<(), MetadataError> {
        bounded(done.len())?;
        let slots = self
            .read_placed(move |store, placement| {
                let is_own = |at: &RunSlot| placement.holds(disk, at.group, at.slot);
                let own: Vec<RunSlot> = done.into_iter().filter(is_own).collect();
                new_reports(store, &own)
            })
            .await?;
        self.propose_some(slots, |slots| NamespaceCommand::Deleted { slots })
            .await
    }

    pub(crate) async fn repaired(
        &self,
        disk: DiskId,
        done: Vec<CompletedRepair>,
    ) -> Result<(), MetadataError> {
        bounded(done.len())?;
        let done = self
            .read_placed(move |store, placement| {
                let mut recorded = Vec::new();
                for report in done {
                    let at = report.at;
                    if placement.holds(disk, at.group, at.slot)
                        && REPAIRS.contains(store, &(at.group, at.first_chunk, at.slot))?
                    {
                        recorded.push(report);
                    }
                }
                Ok(recorded)
            })
            .await?;
        self.propose_some(done, |done| NamespaceCommand::ClearRepairs { done })
            .await
    }

    pub(crate) async fn report_bad(
        &self,
        disk: DiskId,
        shards: Vec<ShardKey>,
    ) -> Result<(), MetadataError> {
        bounded(shards.len())?;
        let slots = self
            .read_placed(move |store, placement| {
                let mut slots = BTreeSet::new();
                for shard in shards {
                    let group = placement.groups.get(&shard.group);
                    if group.is_some_and(|group| group.is_assigned_to(Slot(shard.index), disk)) {
                        slots.extend(unrecorded(store, &shard)?);
                    }
                }
                Ok(Vec::from_iter(slots))
            })
            .await?;
        if slots.is_empty() {
            return Ok(());
        }
        self.propose_some(slots, |slots| NamespaceCommand::RecordMissing { slots })
            .await?;
        self.invalidate_tally().await;
        Ok(())
    }

    async fn propose_some<T>(
        &self,
        items: Vec<T>,
        command: impl FnOnce(Vec<T>) -> NamespaceCommand,
    ) -> Result<(), MetadataError> {
        if items.is_empty() {
            return Ok(());
        }
        let command = Command::Namespace(command(items));
        self.core.propose(command).await.map(drop)
    }
}

/// The slots of groups from the group of `after` on.
fn from_group(
    slots: &[(GroupId, Slot)],
    after: Option<RunSlot>,
) -> impl Iterator<Item = (GroupId, Slot)> {
    let from = after.map(|at| at.group);
    let begins = move |slot: &&(GroupId, Slot)| from.is_none_or(|from| slot.0 >= from);
    slots.iter().filter(begins).copied()
}

/// The first chunk of a group where a task after `after` may begin. A disk has one slot of a group.
pub(super) fn first_behind(group: GroupId, after: Option<RunSlot>) -> ChunkId {
    let after = after.filter(|at| at.group == group);
    let next = after.map_or(0, |at| at.first_chunk.get().saturating_add(1));
    ChunkId::new(next)
}

pub(super) fn bounded(reports: usize) -> Result<(), MetadataError> {
    if reports > MAX_TASKS as usize {
        let text = format!("{reports} reports in one; {MAX_TASKS} are allowed");
        return Err(MetadataError::Malformed(text));
    }
    Ok(())
}

/// The slot of a living run with this bad shard, unless it is recorded already.
fn unrecorded(store: &Store, shard: &ShardKey) -> Result<Option<RunSlot>, StoreError> {
    let from = (shard.group, shard.chunk).bytes();
    let to = (shard.group, ChunkId::new(u64::MAX)).bytes();
    let row = GROUP_RUNS.range(store, &from, &to).next().transpose()?;
    let Some((_, row)) = row.filter(|(_, row)| row.first <= shard.chunk) else {
        return Ok(None);
    };
    let slot = Slot(shard.index);
    if REPAIRS.contains(store, &(shard.group, row.first, slot))? {
        return Ok(None);
    }
    let blob = BLOBS.get(store, &row.blob)?;
    let living = blob.map_or(Ok(false), |blob| is_kept_whole(store, row.blob, &blob))?;
    Ok(living.then_some(RunSlot {
        group: shard.group,
        first_chunk: row.first,
        slot,
    }))
}
