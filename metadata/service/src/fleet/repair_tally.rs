//! Counts what is recorded for repair and for deletion, a page of rows at a time.

use super::placement_index::PlacementIndex;
use messages::upkeep::{ClusterHealth, RepairBacklog};
use messages::usage::WalkProgress;
use metadata_raft::time::millis;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{RowCount, Store, StoreError};
use metadata_state::tables::{
    BLOBS, DEAD_BLOBS, DELETION_QUEUES, GROUP_RUNS, REPAIRS, SHARD_DELETIONS, TableKey,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use types::id::{BlobId, ChunkId, DiskId, GroupId};
use types::placement::{Group, Slot};

/// Most rows that one read looks at.
pub(crate) const PAGE_ROWS: usize = 4096;

/// Shortest time for which a tally is kept.
const KEPT: Duration = Duration::from_secs(1);

const KEPT_FACTOR: u32 = 10;

/// Groups that were found to have a living run are looked at again at about this rate, in groups a second. Until then
/// they count as having one, which errs on the safe side.
const USED_GROUPS_PER_SECOND: usize = 250;

/// If the first this many runs of a group are dead, the group counts as having a living one. That errs on the safe
/// side.
const RUNS_LOOKED_AT: usize = 1024;

/// Reclaiming is behind once the oldest dead blob has been due for this long.
const OVERDUE_MS: u64 = 10_000;

/// Slots of a group, one bit each. There are at most 24.
pub(crate) type SlotSet = u32;

/// The counted records.
#[derive(Debug)]
pub(crate) struct RepairTally {
    pub(super) counted: Instant,
    pub(super) took: Duration,
    /// Runs and shards to repair.
    repairs: BTreeMap<(GroupId, Slot), (u64, u64)>,
    /// The non-empty sets of slots that living runs lack.
    lacked: BTreeMap<GroupId, BTreeSet<SlotSet>>,
    /// Groups with a living run.
    used: BTreeSet<GroupId>,
    /// When all of them were last looked at.
    used_counted: Instant,
    deletes: u64,
    waiting: RowCount,
    /// When reclaiming was first found to be behind, and how many dead blobs had gone by then.
    behind_since: Option<(Instant, u64)>,
}

impl RepairTally {
    /// Whether any run is recorded as missing on a slot.
    pub(crate) fn has_repairs(&self, group: GroupId, slot: Slot) -> bool {
        self.repairs.contains_key(&(group, slot))
    }

    pub(super) fn has_any_repairs(&self) -> bool {
        !self.repairs.is_empty()
    }

    /// Whether a group has a living run.
    pub(crate) fn is_used(&self, group: GroupId) -> bool {
        self.used.contains(&group)
    }

    /// Each set of slots that some living run of a group lacks.
    pub(super) fn lacked_slots(&self, group: GroupId) -> impl Iterator<Item = SlotSet> {
        self.lacked.get(&group).into_iter().flatten().copied()
    }

    #[cfg(test)]
    pub(super) fn of_one_group(group: GroupId, lacked: SlotSet) -> Self {
        let mut tally = TallyBuilder::new(None, 0).tally;
        tally.used.insert(group);
        tally.lacked.entry(group).or_default().insert(lacked);
        tally
    }

    pub(super) fn is_fresh(&self) -> bool {
        self.counted.elapsed() < KEPT.max(self.took * KEPT_FACTOR)
    }

    pub(super) fn health(
        &self,
        placement: &PlacementIndex,
        away: &BTreeSet<DiskId>,
    ) -> ClusterHealth {
        let used = self.used.iter().filter_map(|id| placement.groups.get(id));
        let tolerates = used.map(|group| self.spare_failures(group, away)).min();
        let mut repairs: BTreeMap<DiskId, RepairBacklog> = BTreeMap::new();
        for ((group, slot), (runs, shards)) in &self.repairs {
            let group = placement.groups.get(group);
            let member = group.and_then(|group| group.members.get(usize::from(slot.0)));
            let Some(disk) = member.map(|member| member.disk) else {
                continue;
            };
            let backlog = repairs.entry(disk).or_insert(RepairBacklog {
                disk,
                runs: 0,
                shards: 0,
            });
            backlog.runs += runs;
            backlog.shards += shards;
        }
        ClusterHealth {
            tolerates,
            repairs: repairs.into_values().collect(),
            deletes: self.deletes,
            waiting: self.waiting.rows,
            reclaiming: self.behind_since.map(|(since, deleted)| {
                let done = self.waiting.deleted.saturating_sub(deleted);
                let took_ms = millis(self.counted.saturating_duration_since(since));
                WalkProgress::estimate(done, done + self.waiting.rows, took_ms)
            }),
            ..ClusterHealth::default()
        }
    }

    /// How many more disks every run of a group can lose.
    pub(crate) fn spare_failures(&self, group: &Group, away: &BTreeSet<DiskId>) -> i32 {
        let members = (0..).map(Slot).zip(&group.members);
        let gone = members
            .filter(|(_, member)| away.contains(&member.disk))
            .fold(0, |gone, (slot, _)| gone | slot_bit(slot));
        let lacked = self.lacked_slots(group.id);
        let lacks = lacked.map(|lacked| (lacked | gone).count_ones());
        let worst = lacks.max().unwrap_or(0).max(gone.count_ones());
        let count = |slots: u32| i32::try_from(slots).expect("a group has few slots");
        let parity = u32::try_from(group.profile.parity_shards()).expect("a group has few slots");
        count(parity) - count(worst)
    }
}

pub(super) fn slot_bit(slot: Slot) -> SlotSet {
    1_u32.checked_shl(u32::from(slot.0)).unwrap_or(0)
}

/// What is counted next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TallyStage {
    Repairs,
    Queues,
    Deletes,
    Waiting,
    Groups,
    Done,
}

/// A tally that is being made.
pub(super) struct TallyBuilder {
    pub(super) tally: RepairTally,
    stage: TallyStage,
    reclaim_after_ms: u64,
    /// Where to go on in the current table.
    from: Vec<u8>,
    /// The run whose repair rows are being read: its place, the slots that it lacks, its blob.
    run: Option<(GroupId, ChunkId, SlotSet, BlobId)>,
}

/// After every key of a table.
pub(super) const END: [u8; 32] = [0xff; 32];

impl TallyBuilder {
    pub(super) fn new(earlier: Option<&RepairTally>, reclaim_after_ms: u64) -> Self {
        let behind_since = earlier.and_then(|earlier| earlier.behind_since);
        let earlier = earlier.filter(|earlier| {
            let seconds = earlier.used.len() / USED_GROUPS_PER_SECOND;
            earlier.used_counted.elapsed() < Duration::from_secs(seconds as u64)
        });
        Self {
            tally: RepairTally {
                counted: Instant::now(),
                took: Duration::ZERO,
                repairs: BTreeMap::new(),
                lacked: BTreeMap::new(),
                used: earlier.map(|it| it.used.clone()).unwrap_or_default(),
                used_counted: earlier.map_or_else(Instant::now, |it| it.used_counted),
                deletes: 0,
                waiting: RowCount::default(),
                behind_since,
            },
            reclaim_after_ms,
            stage: TallyStage::Repairs,
            from: Vec::new(),
            run: None,
        }
    }

    pub(super) fn done(&self) -> bool {
        self.stage == TallyStage::Done
    }

    /// Counts the next rows of a table. After the last one, goes on with the next table.
    pub(super) fn page(
        mut self,
        store: &Store,
        placement: &PlacementIndex,
    ) -> Result<Self, StoreError> {
        let (rows, next) = match self.stage {
            TallyStage::Repairs => (self.repairs(store)?, TallyStage::Queues),
            TallyStage::Queues => (self.queues(store)?, TallyStage::Deletes),
            TallyStage::Deletes => match store.count_rows(SHARD_DELETIONS.prefix())? {
                None => return Ok(self),
                Some(count) => {
                    self.tally.deletes += count.rows;
                    (0, TallyStage::Waiting)
                }
            },
            TallyStage::Waiting => match store.count_rows(DEAD_BLOBS.prefix())? {
                None => return Ok(self),
                Some(count) => {
                    self.note_dead_blobs(store, count)?;
                    (0, TallyStage::Groups)
                }
            },
            TallyStage::Groups => (self.groups(store, placement)?, TallyStage::Done),
            TallyStage::Done => return Ok(self),
        };
        if rows < PAGE_ROWS {
            (self.stage, self.from) = (next, Vec::new());
        }
        Ok(self)
    }

    fn note_dead_blobs(&mut self, store: &Store, count: RowCount) -> Result<(), StoreError> {
        let allowed_ms = self.reclaim_after_ms.saturating_add(OVERDUE_MS);
        let overdue_before = cluster_time_ms(store)?.saturating_sub(allowed_ms);
        let mut overdue = DEAD_BLOBS.range(store, &0_u64.bytes(), &overdue_before.bytes());
        let is_behind = overdue_before > 0
            && !removals_are_held(store)?
            && overdue.next().transpose()?.is_some();
        let tally = &mut self.tally;
        let since = tally.behind_since.unwrap_or((tally.counted, count.deleted));
        (tally.waiting, tally.behind_since) = (count, is_behind.then_some(since));
        Ok(())
    }

    fn go_on_behind(&mut self, row_key: Vec<u8>) {
        self.from = row_key;
        self.from.push(0);
    }

    fn repairs(&mut self, store: &Store) -> Result<usize, StoreError> {
        let mut counted = 0;
        let rows = REPAIRS.entries_between(store, &self.from, &END);
        for row in rows.take(PAGE_ROWS) {
            let (key, row) = row?;
            let (group, first, slot) = key;
            let (runs, shards) = self.tally.repairs.entry((group, slot)).or_default();
            *runs += 1;
            *shards += u64::from(row.chunks);
            match &mut self.run {
                Some((in_group, at, slots, _)) if (*in_group, *at) == (group, first) => {
                    *slots |= slot_bit(slot);
                }
                _ => {
                    self.end_run(store)?;
                    self.run = Some((group, first, slot_bit(slot), row.blob));
                }
            }
            self.go_on_behind(key.bytes());
            counted += 1;
        }
        if counted < PAGE_ROWS {
            self.end_run(store)?;
        }
        Ok(counted)
    }

    fn queues(&mut self, store: &Store) -> Result<usize, StoreError> {
        let mut counted = 0;
        let rows = DELETION_QUEUES.range(store, &self.from, &END);
        for row in rows.take(PAGE_ROWS) {
            let (key, queue) = row?;
            self.tally.deletes += queue.pending();
            self.go_on_behind(key);
            counted += 1;
        }
        Ok(counted)
    }

    /// Records what the run lacks, unless it is dead.
    fn end_run(&mut self, store: &Store) -> Result<(), StoreError> {
        let Some((group, _, slots, blob)) = self.run.take() else {
            return Ok(());
        };
        let lacked = self.tally.lacked.entry(group).or_default();
        if !lacked.contains(&slots) && is_living(store, blob)? {
            lacked.insert(slots);
        }
        Ok(())
    }

    /// Looks for a living run in each of the next groups. Returns how many rows that took.
    fn groups(&mut self, store: &Store, placement: &PlacementIndex) -> Result<usize, StoreError> {
        let from = self
            .from
            .as_slice()
            .try_into()
            .map_or(0, u64::from_be_bytes);
        let mut looked_at = 0;
        for id in placement.groups.range(GroupId::new(from)..) {
            let (id, _) = id;
            if self.tally.used.contains(id) {
                continue;
            }
            if looked_at >= PAGE_ROWS {
                self.from = id.bytes();
                return Ok(looked_at);
            }
            looked_at += 1;
            let mut dead = 0;
            for row in GROUP_RUNS.scan(store, &id.bytes()).take(RUNS_LOOKED_AT) {
                let (_, row) = row?;
                looked_at += 1;
                if !row.condemned && is_living(store, row.blob)? {
                    self.tally.used.insert(*id);
                    break;
                }
                dead += 1;
            }
            if dead == RUNS_LOOKED_AT {
                self.tally.used.insert(*id);
            }
        }
        Ok(0)
    }
}

fn is_living(store: &Store, blob: BlobId) -> Result<bool, StoreError> {
    Ok(BLOBS
        .get(store, &blob)?
        .is_some_and(|row| row.references > 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata_state::store::txn::Txn;
    use metadata_state::tables::{CLOCK, ClockRow, DeadBlobRow};

    /// The time left is shown only while dead blobs are overdue, and follows from how fast they have gone.
    #[tokio::test(start_paused = true)]
    async fn reclaiming_that_is_behind_shows_its_time_left() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let write = |change: &dyn Fn(&mut Txn<'_>)| {
            let mut txn = store.begin();
            change(&mut txn);
            store.commit(txn.into_changes(), b"mark").unwrap();
        };
        let set_time = |now_ms| {
            let clock = ClockRow {
                now_ms,
                ..ClockRow::default()
            };
            write(&|txn| CLOCK.put(txn, &(), &clock));
        };
        let (placement, mut earlier) = (PlacementIndex::default(), None);
        let mut shown = || {
            let mut builder = TallyBuilder::new(earlier.as_ref(), 60_000);
            while !builder.done() {
                builder = builder.page(&store, &placement).unwrap();
            }
            let health = earlier
                .insert(builder.tally)
                .health(&placement, &BTreeSet::new());
            (
                health.waiting,
                health.reclaiming.map(|walk| walk.to_string()),
            )
        };
        let dead = |ids: std::ops::Range<u64>| ids.map(|id| (1000, BlobId::new(id)));
        write(&|txn| {
            dead(0..4000).for_each(|key| DEAD_BLOBS.put(txn, &key, &DeadBlobRow { born: 1 }))
        });
        set_time(65_000);
        assert_eq!(shown(), (4000, None));
        set_time(75_000);
        assert_eq!(shown(), (4000, Some("0 %".into())));
        tokio::time::advance(Duration::from_secs(60)).await;
        write(&|txn| dead(0..1000).for_each(|key| DEAD_BLOBS.delete(txn, &key)));
        assert_eq!(shown(), (3000, Some("25 %, 3 min 0 s left".into())));
        write(&|txn| dead(1000..4000).for_each(|key| DEAD_BLOBS.delete(txn, &key)));
        assert_eq!(shown(), (0, None));
    }
}
