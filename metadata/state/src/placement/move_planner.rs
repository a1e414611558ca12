//! Plans which slots move next: those of drained disks, and some from disks with many slots for their size to disks
//! with few.
//!
//! Balancing first spreads groups that have more disks on one server or in one rack than may be lost, as far as others
//! can take them.
//!
//! The plan depends only on the group table, so a new leader continues it. A slot that is moving counts as arrived. No
//! server ends up with more disks of a group than some server had before, and no rack with more than before, or than may
//! be lost.

use crate::placement::disk_weights::{DiskLoad, DiskWeights};
use crate::placement::group_planner::can_hold_group;
use crate::placement::racks::{Rack, Racks};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Group, Slot};
use types::profile::{DiskClass, Profile};

/// Slots that move to one disk at the same time. It copies them one after the other, without waiting for the leader in
/// between.
const MAX_INCOMING_PER_DISK: usize = 8;
/// Groups that are closed for moves at the same time: this many, or one for each disk if there are more disks. Never
/// more than a quarter of all groups, since the others accept new data meanwhile.
const MAX_MOVING_GROUPS: usize = 32;

/// A slot that should move to another disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub group: GroupId,
    pub slot: Slot,
    /// The target disk.
    pub to: DiskId,
}

/// Disks and groups as they are, and where slots should go.
#[derive(Clone, Copy, Debug)]
pub struct SlotLayout<'a> {
    /// All admitted disks.
    pub disks: &'a [Disk],
    /// Disks that may get slots.
    pub takers: &'a BTreeSet<DiskId>,
    /// Disks that have to give up all slots.
    pub drained: &'a BTreeSet<DiskId>,
    /// Disks that should not have more slots for their size than others of their class.
    pub balanced: &'a BTreeSet<DiskId>,
    pub weights: &'a DiskWeights,
    /// The racks of the servers.
    pub racks: &'a Racks,
    /// All groups, by id.
    pub groups: &'a BTreeMap<GroupId, Group>,
}

/// The moves to begin now.
pub fn plan_moves(layout: &SlotLayout<'_>) -> Vec<PlannedMove> {
    let moving = layout.groups.values();
    let moving = moving.filter(|group| group.moving.is_some()).count();
    let most = MAX_MOVING_GROUPS.max(layout.disks.len());
    let most = most.min(layout.groups.len().div_ceil(4));
    let mut planner = MovePlanner::new(layout, MAX_INCOMING_PER_DISK);
    let mut planned = Vec::new();
    while moving + planned.len() < most
        && let Some(next) = planner.next()
    {
        planner.note(next);
        planned.push(next);
    }
    planned
}

/// A group that cannot give up its slot on a drained disk, because no other disk can take it.
pub fn find_stuck_group(layout: &SlotLayout<'_>) -> Option<GroupId> {
    let planner = MovePlanner::new(layout, usize::MAX);
    let mut groups: Vec<&Group> = planner.drained().map(|(group, _)| group).collect();
    groups.dedup_by_key(|group| group.id);
    let stuck = groups.into_iter().find(|group| {
        let mut after = Group::clone(group);
        let drained = group
            .slots()
            .filter(|(_, of)| layout.drained.contains(&of.disk));
        let mut slots = drained.map(|(slot, _)| slot);
        !slots.all(|slot| {
            let taker = planner.find_target_disk(&after, slot, DiskLoad::MOST);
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
    full: &BTreeSet<DiskId>,
    silent: &BTreeSet<DiskId>,
) -> BTreeMap<(DiskId, BlockReason), usize> {
    let with = |others: &BTreeSet<DiskId>| layout.takers | others;
    let (full, silent) = (with(full), with(silent));
    let planner = |takers| {
        let layout = SlotLayout { takers, ..*layout };
        MovePlanner::new(&layout, usize::MAX)
    };
    let now = planner(layout.takers);
    let others = [
        (BlockReason::Full, planner(&full)),
        (BlockReason::Silent, planner(&silent)),
    ];
    let mut waiting = BTreeMap::new();
    for (group, slot) in now.drained().filter(|(group, _)| group.moving.is_none()) {
        if now.find_target_disk(group, slot, DiskLoad::MOST).is_some() {
            continue;
        }
        let mut others = others.iter();
        let wait = others.find(|(_, planner)| {
            planner
                .find_target_disk(group, slot, DiskLoad::MOST)
                .is_some()
        });
        let wait = wait.map_or(BlockReason::NoDisk, |(wait, _)| *wait);
        *waiting.entry((disk_of(group, slot), wait)).or_default() += 1;
    }
    waiting
}

type HeldSlot<'a> = (&'a Group, Slot);
/// Disks, ordered by load.
type DisksByLoad = BTreeSet<(DiskLoad, DiskId)>;

/// Whether there are enough servers, or racks, for groups that can lose any one of them.
#[derive(Clone, Copy)]
struct Spreadable {
    over_servers: bool,
    over_racks: bool,
}

/// Where a disk is.
#[derive(Clone, Copy)]
struct DiskSite<'r> {
    disk: DiskId,
    node: NodeId,
    rack: Rack<'r>,
}

struct MovePlanner<'a> {
    layout: SlotLayout<'a>,
    disks: HashMap<DiskId, &'a Disk>,
    held: HashMap<DiskId, Vec<HeldSlot<'a>>>,
    /// Slots of each disk. A moving slot counts for its target disk.
    counts: HashMap<DiskId, usize>,
    /// How many slots are moving to each disk.
    incoming: HashMap<DiskId, usize>,
    /// Disks of each class that may get more slots, by their load with one more.
    takers: BTreeMap<DiskClass, DisksByLoad>,
    /// Disks that may give up slots, by their load.
    balanced: DisksByLoad,
    closed: BTreeSet<GroupId>,
    /// Slots of groups of which too many disks are together.
    crowded: Vec<HeldSlot<'a>>,
    max_incoming: usize,
}

impl<'a> MovePlanner<'a> {
    fn new(layout: &SlotLayout<'a>, most_coming: usize) -> Self {
        let disks = layout.disks.iter().map(|disk| (disk.id, disk));
        let mut planner = Self {
            layout: *layout,
            disks: disks.collect(),
            held: HashMap::new(),
            counts: HashMap::new(),
            incoming: HashMap::new(),
            takers: BTreeMap::new(),
            balanced: DisksByLoad::new(),
            closed: BTreeSet::new(),
            crowded: Vec::new(),
            max_incoming: most_coming,
        };
        for group in layout.groups.values() {
            for (slot, member) in group.slots() {
                let held = planner.held.entry(member.disk).or_default();
                held.push((group, slot));
                *planner.counts.entry(member.disk).or_default() += 1;
            }
        }
        for disk in layout.disks {
            planner.rank(disk.id);
        }
        for group in layout.groups.values() {
            if let Some(moving) = group.moving {
                planner.note(PlannedMove {
                    group: group.id,
                    slot: moving.slot,
                    to: moving.to,
                });
            }
        }
        if !layout.balanced.is_empty() {
            planner.crowded = planner.crowded_slots();
        }
        planner
    }

    /// The slots of groups of which more disks are together than may be lost, where others could take them.
    fn crowded_slots(&self) -> Vec<HeldSlot<'a>> {
        let mut spreadable: HashMap<Profile, Spreadable> = HashMap::new();
        let mut crowded = Vec::new();
        for group in self.layout.groups.values() {
            let may = spreadable.entry(group.profile);
            let may = *may.or_insert_with(|| self.spreadable(group.profile));
            if !may.over_servers && !may.over_racks {
                continue;
            }
            let sites = group
                .slots()
                .map(|(slot, member)| (slot, self.site(member.disk)));
            let sites: Vec<_> = sites.collect();
            let all: Vec<DiskSite<'_>> = sites.iter().filter_map(|(_, site)| *site).collect();
            let most = group.profile.parity_shards();
            for (slot, site) in sites {
                let (on_server, in_rack) = together(&all, site);
                if may.over_servers && on_server > most || may.over_racks && in_rack > most {
                    crowded.push((group, slot));
                }
            }
        }
        crowded
    }

    fn spreadable(&self, profile: Profile) -> Spreadable {
        let (data, parity) = (profile.data_shards(), profile.parity_shards());
        let may_take =
            |disk: &&Disk| disk.class == profile.class() && self.layout.takers.contains(&disk.id);
        let fits = |racks: &Racks| {
            let takers = self.layout.disks.iter().filter(may_take);
            can_hold_group(&racks.sizes(takers), data, parity)
        };
        Spreadable {
            // Without names, each server is a rack.
            over_servers: fits(&Racks::default()),
            over_racks: fits(self.layout.racks),
        }
    }

    /// Where a disk is. `None`: it was not admitted.
    fn site(&self, disk: DiskId) -> Option<DiskSite<'a>> {
        let node = self.disks.get(&disk)?.node;
        let rack = self.layout.racks.of(node);
        Some(DiskSite { disk, node, rack })
    }

    /// The group's disks except the one in a slot, and how many of them are on its server and in its rack.
    fn others(&self, group: &Group, slot: Slot) -> (Vec<DiskSite<'a>>, (usize, usize)) {
        let others = group.slots().filter(|(other, _)| *other != slot);
        let others = others.filter_map(|(_, member)| self.site(member.disk));
        let others: Vec<_> = others.collect();
        let beside = together(&others, self.site(disk_of(group, slot)));
        (others, beside)
    }

    /// Counts a move as begun.
    fn note(&mut self, planned: PlannedMove) {
        let from = disk_of(&self.layout.groups[&planned.group], planned.slot);
        for disk in [from, planned.to] {
            self.unrank(disk);
        }
        *self.counts.entry(from).or_default() -= 1;
        *self.counts.entry(planned.to).or_default() += 1;
        *self.incoming.entry(planned.to).or_default() += 1;
        for disk in [from, planned.to] {
            self.rank(disk);
        }
        self.closed.insert(planned.group);
    }

    /// Puts a disk where its load belongs, if it may get or give up slots.
    fn rank(&mut self, disk: DiskId) {
        let (now, next) = self.loads(disk);
        let coming = self.incoming.get(&disk).copied().unwrap_or(0);
        if let Some(known) = self.disks.get(&disk)
            && self.layout.takers.contains(&disk)
            && coming < self.max_incoming
        {
            let takers = self.takers.entry(known.class).or_default();
            takers.insert((next, disk));
        }
        if self.layout.balanced.contains(&disk) {
            self.balanced.insert((now, disk));
        }
    }

    fn unrank(&mut self, disk: DiskId) {
        let (now, next) = self.loads(disk);
        for of_class in self.takers.values_mut() {
            of_class.remove(&(next, disk));
        }
        self.balanced.remove(&(now, disk));
    }

    fn next(&mut self) -> Option<PlannedMove> {
        self.next_drained()
            .or_else(|| self.next_crowded())
            .or_else(|| self.next_balanced())
    }

    fn is_open(&self, (group, _): &HeldSlot<'a>) -> bool {
        !self.closed.contains(&group.id)
    }

    fn plan(&self, (group, slot): HeldSlot<'a>, below: DiskLoad) -> Option<PlannedMove> {
        let to = self.find_target_disk(group, slot, below)?;
        let group = group.id;
        Some(PlannedMove { group, slot, to })
    }

    fn next_drained(&self) -> Option<PlannedMove> {
        let mut drained = self.drained().filter(|held| self.is_open(held));
        drained.find_map(|held| self.plan(held, DiskLoad::MOST))
    }

    /// A slot that finds no place is not looked at again in this plan.
    fn next_crowded(&mut self) -> Option<PlannedMove> {
        while let Some((group, slot)) = self.crowded.pop() {
            if self.is_open(&(group, slot))
                && let Some(to) = self.find_roomy_disk(group, slot)
            {
                let group = group.id;
                return Some(PlannedMove { group, slot, to });
            }
        }
        None
    }

    fn next_balanced(&self) -> Option<PlannedMove> {
        let mut fullest = self.balanced.iter().rev();
        fullest.find_map(|(load, from)| {
            // With one more slot, the target must still be less loaded than this disk is now. Otherwise slots would
            // move for ever.
            let mut held = self.held_by(*from).filter(|held| self.is_open(held));
            held.find_map(|held| self.plan(held, *load))
        })
    }

    fn drained(&self) -> impl Iterator<Item = HeldSlot<'a>> {
        let drained = self.layout.drained.iter();
        drained.flat_map(|disk| self.held_by(*disk))
    }

    fn held_by(&self, disk: DiskId) -> impl Iterator<Item = HeldSlot<'a>> {
        self.held.get(&disk).into_iter().flatten().copied()
    }

    /// The disk with the least load, counting one more slot, that can take a slot over and stays below `below`. Its
    /// server may not have more of the group's other disks than the server that has the slot now. Its rack neither, if
    /// that is more than may be lost.
    fn find_target_disk(&self, group: &Group, slot: Slot, below: DiskLoad) -> Option<DiskId> {
        let takers = self.takers.get(&group.profile.class())?;
        if takers.first().is_none_or(|(least, _)| *least >= below) {
            return None;
        }
        let (others, (on_server, in_rack)) = self.others(group, slot);
        let in_rack = in_rack.max(group.profile.parity_shards() - 1);
        self.find_disk(group, &others, below, (on_server, in_rack))
    }

    /// The same for a disk with so few others of the group beside it that they may be lost together.
    fn find_roomy_disk(&self, group: &Group, slot: Slot) -> Option<DiskId> {
        let may_be_beside = group.profile.parity_shards() - 1;
        let (others, (on_server, in_rack)) = self.others(group, slot);
        // One of both is too many. The other does not grow.
        let most = match on_server > may_be_beside {
            true => (may_be_beside, in_rack),
            false => (on_server, may_be_beside),
        };
        self.find_disk(group, &others, DiskLoad::MOST, most)
    }

    /// The disk with the least load that has at most so many others of the group on its server and in its rack.
    fn find_disk(
        &self,
        group: &Group,
        others: &[DiskSite<'_>],
        below: DiskLoad,
        (most_on_server, most_in_rack): (usize, usize),
    ) -> Option<DiskId> {
        let takers = self.takers.get(&group.profile.class())?;
        let mut few = takers.iter().take_while(|(load, _)| *load < below);
        let found = few.find(|(_, disk)| {
            let (on_server, in_rack) = together(others, self.site(*disk));
            let is_member = others.iter().any(|other| other.disk == *disk);
            !is_member && on_server <= most_on_server && in_rack <= most_in_rack
        });
        found.map(|(_, disk)| *disk)
    }

    /// A disk's load, and its load with one more slot.
    fn loads(&self, disk: DiskId) -> (DiskLoad, DiskLoad) {
        let count = self.counts.get(&disk).copied().unwrap_or(0);
        let load = |count| self.layout.weights.load(disk, count);
        (load(count), load(count + 1))
    }
}

/// How many of these disks are on the server of a disk, and how many in its rack.
fn together(disks: &[DiskSite<'_>], of: Option<DiskSite<'_>>) -> (usize, usize) {
    let on_server = disks
        .iter()
        .filter(|disk| of.is_some_and(|of| disk.node == of.node));
    let in_rack = disks
        .iter()
        .filter(|disk| of.is_some_and(|of| disk.rack == of.rack));
    (on_server.count(), in_rack.count())
}

fn disk_of(group: &Group, slot: Slot) -> DiskId {
    group.members[usize::from(slot.0)].disk
}

#[cfg(test)]
mod tests;
