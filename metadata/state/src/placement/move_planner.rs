//! Plans which slots move next.
//!
//! | first to last | slots | to |
//! | --- | --- | --- |
//! | drain | all of a drained disk | the emptiest of the disks that are farthest from the group's others |
//! | spread | those of groups with more disks in a rack or on a server than the cluster needs | the same |
//! | balance | those of disks that hold more than their share | disks that hold less |
//!
//! Each class of disks is planned on its own, so that slow moves between spinning disks do not hold up flash.
//!
//! The plan depends only on its inputs, so a new leader continues it. A slot that is moving counts as arrived. Each move
//! makes a group less crowded, or the fuller of two disks emptier without crowding a group, so the moves come to an end.

use crate::placement::disk_weights::{DiskLoad, is_fallback};
use crate::placement::fallback_profile::reachable_spread;
use crate::placement::group_planner::shuffle_rank;
pub use crate::placement::slot_layout::SlotLayout;
use crate::placement::spread::Together;
use crate::placement::target_disks::{DiskTally, TargetChooser, TargetOrder};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Group, Slot};
use types::profile::DiskClass;

/// Slots that move to one disk at the same time. It copies them one after the other, without waiting for the leader in
/// between.
const MAX_INCOMING_PER_DISK: usize = 8;
/// Groups of a class that are closed for moves at the same time: this many, or one for each disk if there are more disks. Never
/// more than a quarter of them, since the others accept new data meanwhile.
const MAX_MOVING_GROUPS: usize = 32;

/// A slot that should move to another disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub group: GroupId,
    pub slot: Slot,
    /// The target disk.
    pub to: DiskId,
}

/// What a plan may do, and when it is content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveRules {
    /// Whether a drain may put up to m disks of a group on a server that had fewer.
    pub last_resort: bool,
    /// Disks that are this close to their share are balanced.
    pub tolerance_per_mille: u64,
}

impl MoveRules {
    /// For what an operator asks for.
    pub const EXACT: Self = Self {
        last_resort: true,
        tolerance_per_mille: 0,
    };
    /// For what the cluster does by itself. Ordinary uploads and deletions then move nothing.
    pub const AUTOMATIC: Self = Self {
        last_resort: true,
        tolerance_per_mille: 15,
    };
}

/// The moves to begin now. Groups are spread and disks balanced only if `layout.balanced` names disks.
pub fn plan_moves(layout: &SlotLayout<'_>, rules: MoveRules) -> Vec<PlannedMove> {
    let mut planner = MovePlanner::new(layout, rules, MAX_INCOMING_PER_DISK);
    for class in DiskClass::ALL {
        planner.turn_to(class);
        planner.drain();
        let is_balanced = |disk: &Disk| disk.class == class && layout.balanced.contains(&disk.id);
        if layout.disks.iter().any(is_balanced) {
            planner.spread();
            planner.balance(BalanceStep::AcrossTheShare);
            // While slots move, some disks are busy. Others would take slots in their place, and pass them on later.
            if planner.closed.is_empty() {
                planner.balance(BalanceStep::BetweenAny);
            }
        }
    }
    planner.planned
}

/// A group that cannot give up its slot on a drained disk, because no other disk can take it.
pub fn find_stuck_group(layout: &SlotLayout<'_>, rules: MoveRules) -> Option<GroupId> {
    let planner = MovePlanner::new(layout, rules, usize::MAX);
    let stuck = layout.groups.values().find(|group| {
        let mut after = None;
        let slots = group.slots();
        let mut slots = slots.filter(|(_, member)| layout.drained.contains(&member.disk));
        !slots.all(|(slot, _)| {
            let after = after.get_or_insert_with(|| Group {
                moving: None,
                ..Group::clone(group)
            });
            let taker = planner.successor(after, slot);
            taker.is_some_and(|to| {
                after.members[usize::from(slot.0)].disk = to;
                true
            })
        })
    });
    stuck.map(|group| group.id)
}

/// Why a slot of a drained disk does not move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockReason {
    /// The disks that could take it are full.
    Full,
    /// The disks that could take it do not answer.
    Silent,
    /// No disk could take it.
    NoDisk,
}

/// For each drained disk, how many slots no disk can take now, and why. `full` and `silent` are disks that
/// could take slots otherwise.
pub fn count_blocked_slots(
    layout: &SlotLayout<'_>,
    rules: MoveRules,
    full: &BTreeSet<DiskId>,
    silent: &BTreeSet<DiskId>,
) -> BTreeMap<(DiskId, BlockReason), usize> {
    let mut waiting = BTreeMap::new();
    if layout.drained.is_empty() {
        return waiting;
    }
    let with = |others: &BTreeSet<DiskId>| layout.takers | others;
    let (full, silent) = (with(full), with(silent));
    let planner = |takers| MovePlanner::new(&SlotLayout { takers, ..*layout }, rules, usize::MAX);
    let now = planner(layout.takers);
    let others = [
        (BlockReason::Full, planner(&full)),
        (BlockReason::Silent, planner(&silent)),
    ];
    for (group, slot) in now.drained_slots() {
        if group.moving.is_some() || now.successor(group, slot).is_some() {
            continue;
        }
        let mut others = others.iter();
        let wait = others.find(|(_, planner)| planner.successor(group, slot).is_some());
        let wait = wait.map_or(BlockReason::NoDisk, |(wait, _)| *wait);
        *waiting.entry((disk_of(group, slot), wait)).or_default() += 1;
    }
    waiting
}

type HeldSlot<'a> = (&'a Group, Slot);

#[derive(Clone, Copy, PartialEq, Eq)]
enum BalanceStep {
    /// From a disk above its share to one below, and neither overshoots. No byte moves twice.
    AcrossTheShare,
    /// From any disk to an emptier one. Racks or servers may keep some disks from their share.
    BetweenAny,
}

/// The load that all balanced disks of a class would have if they were even, and the loads that count as even.
#[derive(Clone, Copy)]
struct Share {
    low: DiskLoad,
    even: DiskLoad,
    high: DiskLoad,
}

struct MovePlanner<'a> {
    layout: SlotLayout<'a>,
    rules: MoveRules,
    chooser: TargetChooser<'a>,
    held: HashMap<DiskId, Vec<HeldSlot<'a>>>,
    /// The class that is being planned.
    class: DiskClass,
    /// Its groups with a slot that moves, or is planned to.
    closed: BTreeSet<GroupId>,
    max_closed: usize,
    planned: Vec<PlannedMove>,
}

impl<'a> MovePlanner<'a> {
    fn new(layout: &SlotLayout<'a>, rules: MoveRules, max_incoming: usize) -> Self {
        let mut held: HashMap<DiskId, Vec<HeldSlot<'a>>> = HashMap::new();
        for group in layout.groups.values() {
            for (slot, member) in group.slots() {
                held.entry(member.disk).or_default().push((group, slot));
            }
        }
        Self {
            layout: *layout,
            rules,
            chooser: TargetChooser::new(layout, TargetOrder::Emptiest, max_incoming),
            held,
            class: DiskClass::Flash,
            closed: BTreeSet::new(),
            max_closed: 0,
            planned: Vec::new(),
        }
    }

    fn turn_to(&mut self, class: DiskClass) {
        let SlotLayout { disks, groups, .. } = self.layout;
        let groups = || groups.values().filter(|it| it.profile.class() == class);
        let disks = disks.iter().filter(|disk| disk.class == class).count();
        self.class = class;
        self.closed = groups().filter_map(|it| it.moving.map(|_| it.id)).collect();
        self.max_closed = MAX_MOVING_GROUPS
            .max(disks)
            .min(groups().count().div_ceil(4));
    }

    fn has_room(&self) -> bool {
        self.closed.len() < self.max_closed
    }

    fn may_move(&self, group: &Group) -> bool {
        group.profile.class() == self.class && self.has_room() && !self.closed.contains(&group.id)
    }

    fn begin(&mut self, (group, slot): HeldSlot<'a>, to: DiskId) {
        self.chooser.note(group, slot, to);
        let group = group.id;
        self.closed.insert(group);
        self.planned.push(PlannedMove { group, slot, to });
    }

    fn held_by(&self, disk: DiskId) -> &[HeldSlot<'a>] {
        self.held.get(&disk).map_or(&[], Vec::as_slice)
    }

    fn drained_slots(&self) -> Vec<HeldSlot<'a>> {
        let drained = self.layout.drained.iter();
        drained
            .flat_map(|disk| self.held_by(*disk))
            .copied()
            .collect()
    }

    fn drain(&mut self) {
        for (group, slot) in self.drained_slots() {
            if self.may_move(group)
                && let Some(to) = self.successor(group, slot)
            {
                self.begin((group, slot), to);
            }
        }
    }

    /// The disk that takes a slot of a drained disk.
    fn successor(&self, group: &Group, slot: Slot) -> Option<DiskId> {
        let vacancy = self.chooser.vacancy(group, slot);
        let limit = match self.rules.last_resort {
            true => vacancy.last_resort(),
            false => vacancy.no_worse(),
        };
        self.chooser.find(&vacancy, limit, DiskLoad::MOST, |_| true)
    }

    fn spread(&mut self) {
        let (layout, mut reachable) = (self.layout, HashMap::new());
        let staying = layout
            .disks
            .iter()
            .filter(|it| !layout.drained.contains(&it.id));
        for group in self.layout.groups.values() {
            if !self.may_move(group) {
                continue;
            }
            let mut goal = self.chooser.best(group.profile);
            if is_fallback(group.profile) {
                goal.on_server = goal.on_server.max(group.profile.parity_shards());
                // It avoids one rack or server on purpose. If it spreads there, a new group has to take its place. So it
                // does that only for the sake of its data.
                if layout.weights.slot_size(group) == 0 {
                    let find = || reachable_spread(staying.clone(), group.profile, layout.racks);
                    let reachable = reachable.entry(group.profile).or_insert_with(find);
                    goal = goal.at_least(reachable.unwrap_or(goal));
                }
            }
            let mut crowded = self.chooser.crowded_slots(group, goal).into_iter();
            let next = crowded.find_map(|slot| {
                let vacancy = self.chooser.vacancy(group, slot);
                // One number falls to the goal, and the other does not rise above it. Racks come first.
                let mut limit = vacancy.now.at_least(goal);
                match vacancy.now.in_rack > goal.in_rack {
                    true => limit.in_rack = goal.in_rack,
                    false => limit.on_server = goal.on_server,
                }
                let limit = limit.at_most(vacancy.last_resort());
                let to = self.chooser.find(&vacancy, limit, DiskLoad::MOST, |_| true);
                Some((slot, to?))
            });
            if let Some((slot, to)) = next {
                self.begin((group, slot), to);
            }
        }
    }

    /// Takes slots from the fullest disks. A disk that can give none is not looked at again.
    fn balance(&mut self, step: BalanceStep) {
        let share = self.share();
        let ranked = |disk: &DiskTally| (disk.load_with(0), disk.id);
        let mut fullest: BinaryHeap<_> = self.balanced().map(ranked).collect();
        while self.has_room()
            && let Some((_, from)) = fullest.pop()
        {
            let source = self.chooser.disk(from).expect("it was found before");
            if let Some((held, to)) = self.slot_to_give(source, share, step) {
                self.begin(held, to);
                fullest.extend(self.chooser.disk(from).map(ranked));
            }
        }
    }

    fn balanced(&self) -> impl Iterator<Item = &DiskTally> {
        let balanced = self.layout.balanced.iter();
        let balanced = balanced.filter_map(|disk| self.chooser.disk(*disk));
        balanced.filter(|disk| disk.class == self.class)
    }

    fn share(&self) -> Share {
        let (mut held, mut weight) = (0_u64, 0_u64);
        for disk in self.balanced() {
            held = held.saturating_add(disk.held);
            weight = weight.saturating_add(disk.weight);
        }
        let even = DiskLoad::new(held, weight);
        let tolerance = self.rules.tolerance_per_mille;
        Share {
            low: even.per_mille(1000 - tolerance),
            even,
            high: even.per_mille(1000 + tolerance),
        }
    }

    fn slot_to_give(
        &self,
        source: &DiskTally,
        share: Share,
        step: BalanceStep,
    ) -> Option<(HeldSlot<'a>, DiskId)> {
        let load = source.load_with(0);
        let is_across = step == BalanceStep::AcrossTheShare;
        if is_across && load <= share.even {
            return None;
        }
        // One of the two disks is beyond the tolerance.
        let target_below = match (load > share.high, step) {
            (false, _) => share.low,
            (true, BalanceStep::AcrossTheShare) => share.even,
            (true, BalanceStep::BetweenAny) => load,
        };
        let usual_slot = DiskLoad::new(self.chooser.usual_slot(self.class), source.weight);
        let below = load.min(target_below.plus(usual_slot));
        if !self.chooser.has_taker_below(source.class, below) {
            return None;
        }
        let (floor, ceiling) = match is_across && self.rules.tolerance_per_mille > 0 {
            true => (share.low, load.min(share.high)),
            false => (DiskLoad::NONE, load),
        };
        // The search begins anywhere, so that a new disk gets slots of old and young groups alike.
        let held = self.held_by(source.id);
        let start = shuffle_rank(source.held, source.id.get()).checked_rem(held.len() as u64)?;
        let (before, after) = held.split_at(usize::try_from(start).ok()?);
        after.iter().chain(before).find_map(|&(group, slot)| {
            let size = self.layout.weights.slot_size(group);
            let left = DiskLoad::new(source.held.saturating_sub(size), source.weight);
            if !self.may_move(group) || is_fallback(group.profile) || left < floor {
                return None;
            }
            let vacancy = self.chooser.vacancy(group, slot);
            let limit = vacancy.no_worse().at_least(Together {
                in_rack: 1,
                on_server: vacancy.best.on_server.min(group.profile.parity_shards()),
            });
            let fits = |target: &DiskTally| target.load_with(size) < ceiling;
            let to = self.chooser.find(&vacancy, limit, below, fits)?;
            Some(((group, slot), to))
        })
    }
}

fn disk_of(group: &Group, slot: Slot) -> DiskId {
    group.members[usize::from(slot.0)].disk
}

#[cfg(test)]
mod tests;
