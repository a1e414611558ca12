//! The repair tasks of a disk.
//!
//! Repair rows are sorted by group and run, and not by slot, and there may be a million of them. So they are read in
//! pages, and no read delays `apply` for long. Beyond the first page the tally says which groups are worth reading. It
//! may be some seconds old.

use super::Fleet;
use super::listed_groups::ListedGroups;
use super::placement_index::PlacementIndex;
use super::repair_tally::{END, PAGE_ROWS, RepairTally};
use super::slot_moves::closing_epoch;
use super::tasks::first_behind;
use messages::metadata::MetadataError;
use messages::upkeep::{MAX_TASKS, RepairTask, RunSlot};
use metadata_state::apply::MAX_MOVES;
use metadata_state::command::{ClusterCommand, EndMove};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{GROUP_EPOCHS, REPAIRS, REPLACEMENTS, TableKey};
use std::sync::Arc;
use types::id::{ChunkId, DiskId, GroupId};

/// The progress of the search for a disk's tasks.
struct RepairSearch {
    disk: DiskId,
    /// Where to go on: a group, and a chunk in it.
    from: (GroupId, ChunkId),
    tally: Option<Arc<RepairTally>>,
    away: Vec<DiskId>,
    tasks: Vec<RepairTask>,
    /// Groups whose table is behind the namespace in this slot, though no slot of theirs is moving.
    behind: Vec<EndMove>,
    done: bool,
}

impl Fleet {
    pub(crate) async fn repairs(
        &self,
        disk: DiskId,
        after: Option<RunSlot>,
    ) -> Result<Vec<RepairTask>, MetadataError> {
        let group = after.map_or(GroupId::new(0), |at| at.group);
        let away = self.disk_reports.lock().healing.away.clone();
        let mut search = RepairSearch {
            away,
            disk,
            from: (group, first_behind(group, after)),
            tally: None,
            tasks: Vec::new(),
            behind: Vec::new(),
            done: false,
        };
        loop {
            search = self
                .read_placed(move |store, placement| search.page(store, placement, PAGE_ROWS))
                .await?;
            if search.done {
                self.catch_up(search.behind).await;
                return Ok(search.tasks);
            }
            if search.tally.is_none() {
                search.tally = Some(self.tally().await?);
            }
        }
    }

    /// Raises groups to the epoch at which the namespace has closed a slot. A replacement that opened the group during
    /// a move can leave it behind. Then commits would record the slot as missing for ever, and no report about it would
    /// count.
    async fn catch_up(&self, behind: Vec<EndMove>) {
        for moves in behind.chunks(MAX_MOVES) {
            let moves = moves.to_vec();
            if let Err(error) = self
                .core
                .propose_cluster_change(ClusterCommand::EndMoves { moves })
                .await
            {
                tracing::debug!(%error, "raising the epoch of groups failed, and will be tried again");
            }
        }
    }
}

impl RepairSearch {
    /// Looks at the next rows.
    fn page(
        mut self,
        store: &Store,
        placement: &PlacementIndex,
        mut rows_left: usize,
    ) -> Result<Self, StoreError> {
        let (first_group, mut from) = self.from;
        let mut listed = ListedGroups::new(|from: GroupId| {
            let row = REPAIRS.entries_between(store, &from.bytes(), &END).next();
            Ok(row.transpose()?.map(|((group, _, _), _)| group))
        });
        let is_lost = REPLACEMENTS.contains(store, &self.disk)?;
        for (group, slot) in placement.slots_of(self.disk).iter().copied() {
            if group < first_group || !listed.has_rows(group)? {
                continue;
            }
            let known = self.tally.as_ref();
            let lacks = known.is_none_or(|tally| tally.has_repairs(group, slot));
            // Reports about a moving slot are refused. Its new disk gets the task once it has the slot.
            let moving = placement.groups[&group].moving;
            if !lacks || moving.is_some_and(|moving| moving.slot == slot) {
                continue;
            }
            if group > first_group {
                from = ChunkId::new(0);
            }
            let to = (group, ChunkId::new(u64::MAX)).bytes();
            for row in REPAIRS.entries_between(store, &(group, from).bytes(), &to) {
                let ((_, first_chunk, of_slot), row) = row?;
                if rows_left == 0 {
                    self.from = (group, first_chunk);
                    return Ok(self);
                }
                rows_left -= 1;
                if of_slot != slot {
                    continue;
                }
                let at = RunSlot {
                    group,
                    first_chunk,
                    slot,
                };
                let of = &placement.groups[&group];
                let seen = GROUP_EPOCHS.get(store, &group)?;
                if let Some(seen) =
                    seen.filter(|seen| closing_epoch(of, slot, Some(seen)).is_some())
                    && !is_lost
                {
                    self.behind.push(EndMove {
                        group,
                        expects: of.epoch,
                        epoch: seen.epoch,
                        taken: false,
                    });
                    break;
                }
                let mut lacking = 0;
                for (other, member) in of.slots() {
                    lacking += usize::from(
                        self.away.contains(&member.disk)
                            || REPAIRS.contains(store, &(group, first_chunk, other))?,
                    );
                }
                self.tasks.push(RepairTask {
                    is_urgent: lacking >= of.profile.parity_shards(),
                    at,
                    chunks: row.chunks,
                    profile: of.profile,
                    epoch: of.epoch,
                });
                if self.tasks.len() == MAX_TASKS as usize {
                    self.done = true;
                    return Ok(self);
                }
            }
        }
        self.done = true;
        Ok(self)
    }
}
