//! Decides which slots of absent disks move now, and which moves make way for them. No I/O.
//!
//! The groups with the least redundancy come first. A group moves one slot at a time, and is closed meanwhile.

use super::brakes::Verdicts;
use crate::fleet::disk_space::KeptSlot;
use messages::healing::HealingState;
use metadata_state::placement::move_planner::{PlannedMove, SlotLayout};
use metadata_state::placement::target_disks::choose_targets;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use types::id::{DiskId, GroupId};
use types::placement::{Group, Slot, SlotMove};
use types::profile::{DiskClass, Profile};

/// Slots that healing moves to one disk at the same time. The disk need not wait for the leader between them.
const MAX_INCOMING_PER_DISK: usize = 8;
/// The redundancy of a group without data: it comes after all others, but before moves that do not heal.
const EMPTY: i32 = i32::MAX - 1;

pub(super) struct Needs<'a> {
    /// Its takers are the disks that may get slots from healing.
    pub(super) layout: SlotLayout<'a>,
    pub(super) away: &'a BTreeSet<DiskId>,
    pub(super) verdicts: &'a Verdicts,
    /// How many more disks every run of a group can lose. `None`: it has no data.
    pub(super) spare: &'a (dyn Fn(&Group) -> Option<i32> + Sync),
    pub(super) sole_copies: &'a [KeptSlot],
    pub(super) is_paused: bool,
}

/// What healing wants of all moves.
#[derive(Debug, Default)]
pub(in crate::fleet) struct HealingPlan {
    pub(super) begins: Vec<PlannedMove>,
    /// The groups in which a move heals, also those that begin now, with their redundancy.
    pub(super) spare: BTreeMap<GroupId, i32>,
    /// Groups whose move is in the way.
    gives_up: BTreeSet<GroupId>,
    /// Disks that may be healed, but none of whose slots can move.
    pub(super) blocked: BTreeMap<DiskId, BlockedSlots>,
    /// The classes of disks on which drains and rebalancing should begin no moves.
    pub(in crate::fleet) holds_others: BTreeSet<DiskClass>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BlockedSlots {
    pub(super) unreadable: u64,
    pub(super) no_target: u64,
}

impl HealingPlan {
    /// Whether a group's move goes on. `is_wanted`: a drain or rebalancing wants it.
    pub(in crate::fleet) fn goes_on(&self, group: GroupId, is_wanted: bool) -> bool {
        self.spare.contains_key(&group) || is_wanted && !self.gives_up.contains(&group)
    }

    fn begin(&mut self, group: GroupId, SlotMove { slot, to }: SlotMove, spare: i32) {
        self.begins.push(PlannedMove { group, slot, to });
        self.spare.insert(group, spare);
    }
}

/// A slot of a disk that may be healed.
struct LostSlot<'a> {
    group: &'a Group,
    slot: Slot,
    spare: i32,
    /// How many such slots of the group come before it.
    rank: usize,
}

pub(super) fn plan(needs: &Needs<'_>) -> HealingPlan {
    let mut plan = HealingPlan::default();
    let rescued = rescue(needs, &mut plan);
    let mut limits = Limits::default();
    let mut lost = Vec::new();
    let mut blocked = BTreeMap::<DiskId, BlockedSlots>::new();
    // Disks with a slot that moves, or that only waits for its turn.
    let mut proceeding = BTreeSet::new();
    for group in needs.layout.groups.values() {
        let away = group
            .slots()
            .filter(|(_, it)| needs.away.contains(&it.disk));
        let away: Vec<_> = away.collect();
        limits.count(group, away.len());
        if away.is_empty() {
            continue;
        }
        let spare = (needs.spare)(group).unwrap_or(EMPTY);
        if let Some(moving) = group.moving.filter(|_| !rescued.contains(&group.id)) {
            let due = &needs.verdicts.due;
            if due.contains(&moving.to) {
                plan.gives_up.insert(group.id);
            } else if due.contains(&disk_of(group, moving.slot)) && spare >= 0 {
                plan.spare.insert(group.id, spare);
                *limits.incoming.entry(moving.to).or_default() += 1;
            }
        }
        let may_heal = |disk| needs.verdicts.states.get(disk) == Some(&HealingState::Healing);
        let away = away.into_iter().filter(|(_, it)| may_heal(&it.disk));
        for (rank, (slot, member)) in away.enumerate() {
            if spare < 0 {
                blocked.entry(member.disk).or_default().unreadable += 1;
            } else if plan.spare.contains_key(&group.id) {
                proceeding.insert(member.disk);
            } else {
                lost.push(LostSlot {
                    group,
                    slot,
                    spare,
                    rank,
                });
            }
        }
    }
    lost.sort_by_key(|it| (it.rank, it.spare));
    let targets = choose_targets(&needs.layout, lost.iter().map(|it| (it.group.id, it.slot)));
    // The target of a group's second slot was chosen as if the first had moved.
    let mut decided = BTreeSet::new();
    for (lost, to) in lost.iter().zip(targets) {
        let LostSlot { group, slot, .. } = *lost;
        let Some(to) = to else {
            blocked.entry(disk_of(group, slot)).or_default().no_target += 1;
            continue;
        };
        proceeding.insert(disk_of(group, slot));
        plan.holds_others.insert(group.profile.class());
        if !decided.insert(group.id) {
            continue;
        }
        if group.moving.is_some() {
            plan.gives_up.insert(group.id);
        } else if limits.admit(group, to) {
            plan.begin(group.id, SlotMove { slot, to }, lost.spare);
        }
    }
    blocked.retain(|disk, _| !proceeding.contains(disk));
    plan.blocked = blocked;
    plan
}

/// Gives slots of unreadable groups to disks that have kept their shards: a disk that was healed and is back, or the
/// disk of a slot before a restore. No brake applies, since nothing else makes that data readable. Returns the groups.
fn rescue(needs: &Needs<'_>, plan: &mut HealingPlan) -> BTreeSet<GroupId> {
    let mut best = BTreeMap::<GroupId, (KeptSlot, i32)>::new();
    for kept in needs.sole_copies {
        let group = needs.layout.groups.get(&kept.copy.group);
        let group = group.filter(|group| {
            !group.contains_disk(kept.disk) && usize::from(kept.copy.slot.0) < group.members.len()
        });
        if let Some(spare @ ..0) = group.and_then(needs.spare) {
            // A disk with fewer shards has only the beginning of a move that was given up.
            let known = best.entry(kept.copy.group).or_insert((*kept, spare));
            if kept.copy.shards > known.0.copy.shards {
                known.0 = *kept;
            }
        }
    }
    for (group, (kept, spare)) in &best {
        let (slot, to) = (kept.copy.slot, kept.disk);
        let wanted = SlotMove { slot, to };
        match needs.layout.groups[group].moving {
            None if needs.is_paused => {}
            None => plan.begin(*group, wanted, *spare),
            Some(moving) if moving == wanted => drop(plan.spare.insert(*group, *spare)),
            Some(_) => drop(plan.gives_up.insert(*group)),
        }
    }
    best.into_keys().collect()
}

/// How many more moves may begin.
#[derive(Default)]
struct Limits {
    incoming: HashMap<DiskId, usize>,
    /// The groups that have enough disks for uploads, and how many of them are closed, by profile.
    writable: HashMap<Profile, (usize, usize)>,
    /// Closing these takes nothing from uploads.
    unwritable: BTreeSet<GroupId>,
}

impl Limits {
    fn count(&mut self, group: &Group, away: usize) {
        if away > group.profile.max_disks_away() {
            self.unwritable.insert(group.id);
            return;
        }
        let (all, closed) = self.writable.entry(group.profile).or_default();
        *all += 1;
        *closed += usize::from(group.moving.is_some());
    }

    /// Counts a move if it may begin. Half of the groups that can take uploads stay open.
    fn admit(&mut self, group: &Group, to: DiskId) -> bool {
        let incoming = self.incoming.entry(to).or_default();
        if *incoming >= MAX_INCOMING_PER_DISK {
            return false;
        }
        if !self.unwritable.contains(&group.id) {
            let (all, closed) = self.writable.entry(group.profile).or_default();
            if *closed >= (*all / 2).max(1) {
                return false;
            }
            *closed += 1;
        }
        *incoming += 1;
        true
    }
}

fn disk_of(group: &Group, slot: Slot) -> DiskId {
    group.members[usize::from(slot.0)].disk
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata_state::placement::disk_weights::DiskWeights;
    use metadata_state::placement::group_planner;
    use metadata_state::placement::racks::Racks;
    use types::id::NodeId;
    use types::placement::{Disk, Epoch, GroupMember};

    /// On 100 servers with 10 disks each, all slots of a lost disk or server move at once, and no server gets much more
    /// than its share. At 8+3 a slot of 150 GB takes 8 minutes through a fifth of a link of 100 Gb/s, so 7 slots fit
    /// into an hour.
    #[test]
    fn a_thousand_disks_rebuild_all_slots_at_once() {
        let disk = |id| Disk {
            id: DiskId::new(id),
            node: NodeId::new(id / 10),
            class: DiskClass::Flash,
        };
        let disks: Vec<Disk> = (0..1000).map(disk).collect();
        let group = |id: u64| {
            let members = (0..11).map(|slot| GroupMember {
                disk: DiskId::new((id + slot * 9) % 100 * 10 + (id / 100 + slot) % 10),
                joined: Epoch(1),
            });
            let (id, profile) = (GroupId::new(id), "8+3".parse().unwrap());
            (id, group_planner::group(id, profile, members.collect()))
        };
        let groups: BTreeMap<GroupId, Group> = (0..9000).map(group).collect();
        for (lost, most_on_server) in [(1, 2), (10, 11)] {
            let (away, takers): (BTreeSet<_>, _) =
                disks.iter().map(|it| it.id).partition(|it| it.get() < lost);
            let plan = plan(&Needs {
                layout: SlotLayout {
                    disks: &disks,
                    takers: &takers,
                    drained: &away,
                    balanced: &BTreeSet::new(),
                    weights: &DiskWeights::default(),
                    racks: &Racks::default(),
                    groups: &groups,
                },
                away: &away,
                verdicts: &Verdicts {
                    states: away.iter().map(|it| (*it, HealingState::Healing)).collect(),
                    due: away.clone(),
                },
                spare: &|_| Some(2),
                sole_copies: &[],
                is_paused: false,
            });
            assert_eq!(plan.begins.len() as u64, 99 * lost);
            let mut servers = BTreeMap::<u64, usize>::new();
            for begun in &plan.begins {
                *servers.entry(begun.to.get() / 10).or_default() += 1;
            }
            assert!(
                servers.values().all(|slots| *slots <= most_on_server),
                "{servers:?}"
            );
        }
    }
}
