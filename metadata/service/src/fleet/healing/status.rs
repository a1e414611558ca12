//! What operators see of healing, moves and repairs: what waits and why, the bytes left, the rate and the time left.

use super::outages::Outages;
use super::plan::BlockedSlots;
use crate::fleet::Fleet;
use crate::fleet::disk_reports::MoveGoals;
use crate::fleet::disk_space::{DiskSpace, mean_slot_bytes};
use crate::fleet::placement_index::PlacementIndex;
use crate::fleet::tasks::bounded;
use messages::healing::{
    AwayDisk, DiskProgress, HealingState, HealingStatus, Progress, RepairOrders,
};
use messages::metadata::MetadataError;
use messages::upkeep::RepairBacklog;
use metadata_state::store::Store;
use metadata_state::tables::REPAIR_PACE;
use std::collections::{BTreeMap, BTreeSet};
use types::ByteCount;
use types::id::DiskId;

impl Fleet {
    pub(crate) async fn note_progress(
        &self,
        disks: Vec<DiskProgress>,
    ) -> Result<RepairOrders, MetadataError> {
        bounded(disks.len())?;
        let pace = self.core.read(|store| REPAIR_PACE.get(store, &())).await?;
        let mut reports = self.disk_reports.lock();
        for report in disks {
            reports.space.note(report);
        }
        Ok(RepairOrders {
            pace: pace.unwrap_or_default(),
            away: reports.healing.away.clone(),
        })
    }

    /// The used and the free bytes of each disk that has reported lately.
    pub(crate) fn reported_space(&self) -> BTreeMap<DiskId, (u64, u64)> {
        let reports = self.disk_reports.lock();
        let disks = reports.space.all();
        disks
            .map(|it| (it.disk, (it.used.get(), it.free.get())))
            .collect()
    }

    /// All but the recoding, which is no work of the fleet.
    pub(crate) async fn healing_status_with(
        &self,
        repairs: &[RepairBacklog],
    ) -> Result<HealingStatus, MetadataError> {
        let dying = self.disk_reports.lock().dying();
        let read = move |store: &Store, placement: &PlacementIndex| {
            let goals = MoveGoals::read(store, placement, &dying)?;
            Ok((Outages::read(store, placement)?, goals))
        };
        let (placement, (outages, goals)) = self.read_with_placement(read).await?;
        let reports = self.disk_reports.lock();
        let verdicts = self.judge_absences(&reports, &placement, &outages, &goals);
        let memory = &reports.healing;
        let away = goals.disks.iter().filter_map(|disk| {
            let state = verdicts.states.get(&disk.id)?.clone();
            Some(AwayDisk {
                disk: disk.id,
                node: disk.node,
                away_seconds: outages.away_for(disk.id)?.as_secs(),
                slots: placement.slots_of(disk.id).len() as u64,
                state: unless_blocked(state, memory.blocked.get(&disk.id)),
            })
        });
        let away = away.collect();
        let [healing, moves] = slot_progress(&placement, &goals, &verdicts.due, &reports.space);
        Ok(HealingStatus {
            away,
            healing,
            moves,
            repairs: repair_progress(repairs, &outages, &reports.space),
            pace: outages.pace,
            maintenance: outages.maintenance,
            recoding: None,
        })
    }
}

fn unless_blocked(state: HealingState, blocked: Option<&BlockedSlots>) -> HealingState {
    match blocked.filter(|_| state == HealingState::Healing) {
        None => state,
        Some(&BlockedSlots {
            unreadable: 0,
            no_target: slots,
        }) => HealingState::NoTarget { slots },
        Some(&BlockedSlots {
            unreadable: slots, ..
        }) => HealingState::Unreadable { slots },
    }
}

/// Work that is left, and its speed.
#[derive(Clone, Copy, Default)]
struct Sum {
    left: u64,
    bytes: u64,
    rate: u64,
}

impl Sum {
    fn add(&mut self, left: u64, bytes: u64) {
        self.left = self.left.saturating_add(left);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn progress(self) -> Progress {
        Progress::new(self.left, ByteCount::new(self.bytes), self.rate)
    }
}

/// The progress of healing, and that of drains and rebalancing.
fn slot_progress(
    placement: &PlacementIndex,
    goals: &MoveGoals,
    due: &BTreeSet<DiskId>,
    space: &DiskSpace,
) -> [Progress; 2] {
    let (mut healing, mut moves) = (Sum::default(), Sum::default());
    for disk in due.union(&goals.drained) {
        let sum = if due.contains(disk) {
            &mut healing
        } else {
            &mut moves
        };
        let slots = placement.slots_of(*disk).len() as u64;
        sum.add(slots, space.bytes_left_on(*disk, placement));
    }
    let (mut healers, mut balancing) = (BTreeSet::new(), Sum::default());
    for group in placement.moving.iter().map(|id| &placement.groups[id]) {
        let Some(moving) = group.moving else { continue };
        let from = group.members[usize::from(moving.slot.0)].disk;
        if due.contains(&from) {
            healers.insert(moving.to);
        } else if !goals.drained.contains(&from) {
            balancing.add(1, space.bytes_left_to_move(group, placement));
        }
    }
    // Slots that are moving still count for the disk that they leave.
    let excess = excess_slots(placement, goals, space);
    let rest = std::cmp::max_by_key(balancing, excess, |sum| sum.left);
    moves.add(rest.left, rest.bytes);
    for report in space.all() {
        // A disk works on its healing moves first. Between two moves, its rate is that of the last one.
        let sum = match healers.contains(&report.disk) || moves.left == 0 {
            true => &mut healing,
            false => &mut moves,
        };
        sum.rate = sum.rate.saturating_add(report.move_rate);
    }
    [healing.progress(), moves.progress()]
}

/// What rebalancing has yet to move: the slots that disks have beyond their share by capacity.
fn excess_slots(placement: &PlacementIndex, goals: &MoveGoals, space: &DiskSpace) -> Sum {
    let is_balanced = |report: &&DiskProgress| goals.balance && goals.takers.contains(&report.disk);
    let disks: Vec<&DiskProgress> = space.all().filter(is_balanced).collect();
    let capacity = |it: &DiskProgress| u128::from(it.used.get()) + u128::from(it.free.get());
    let slots = |it: &DiskProgress| placement.slots_of(it.disk).len() as u128;
    let all_capacity: u128 = disks.iter().map(|it| capacity(it)).sum();
    let all_slots: u128 = disks.iter().map(|it| slots(it)).sum();
    let mut excess = Sum::default();
    for disk in disks {
        let share = (all_slots * capacity(disk)).div_ceil(all_capacity.max(1));
        let more = u64::try_from(slots(disk).saturating_sub(share)).unwrap_or(u64::MAX);
        excess.add(more, more.saturating_mul(mean_slot_bytes(disk, placement)));
    }
    excess
}

/// What absent disks lack is left out: it is repaired once they are back, or healed.
fn repair_progress(repairs: &[RepairBacklog], outages: &Outages, space: &DiskSpace) -> Progress {
    let (mut sum, mut stored) = (Sum::default(), Sum::default());
    for report in space.all() {
        stored.add(report.shards, report.used.get());
        sum.rate = sum.rate.saturating_add(report.repair_rate);
    }
    let shard = stored.bytes.checked_div(stored.left).unwrap_or(0);
    for backlog in repairs {
        if !outages.absent.contains_key(&backlog.disk) {
            sum.add(backlog.shards, backlog.shards.saturating_mul(shard));
        }
    }
    sum.progress()
}
