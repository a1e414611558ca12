//! Decides which absent disks may be healed, and why the others wait. No I/O.
//!
//! A brake keeps moves from beginning. Moves that are under way go on. A disk that an operator has drained or replaced
//! waits for nothing but a pause.

use super::outages::Outages;
use crate::fleet::disk_reports::MoveGoals;
use crate::fleet::disk_space::DiskSpace;
use crate::fleet::placement_index::PlacementIndex;
use messages::healing::HealingState;
use metadata_state::placement::racks::Rack;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::id::{DiskId, NodeId};
use types::placement::Disk;
use types::profile::DiskClass;

/// Nothing is healed while more than one in this many disks is away. Disks do not die together like that: a switch or
/// a power supply has failed, and the disks will be back.
pub(super) const LARGE_SHARE: usize = 4;
/// Healing fills the other disks up to this share on average. Above it, disks have too little room to get slots.
pub(crate) const MAX_FILL_PERCENT: u8 = 85;

pub(super) struct Situation<'a> {
    pub(super) outages: &'a Outages,
    /// `None` means never.
    pub(super) heal_after: Option<Duration>,
    /// How long a new leader still does not know which other disks are away.
    pub(super) blind_for: Duration,
    pub(super) goals: &'a MoveGoals,
    pub(super) placement: &'a PlacementIndex,
    pub(super) space: &'a DiskSpace,
}

#[derive(Debug, Default)]
pub(super) struct Verdicts {
    /// For each absent disk. [`HealingState::Healing`] means that moves may begin.
    pub(super) states: BTreeMap<DiskId, HealingState>,
    /// The disks whose time is over, whether they wait or not.
    pub(super) due: BTreeSet<DiskId>,
}

pub(super) fn judge(situation: &Situation<'_>) -> Verdicts {
    let Situation { outages, goals, .. } = situation;
    let extents = BTreeMap::from(DiskClass::ALL.map(|it| (it, OutageExtent::of(situation, it))));
    let mut room = BTreeMap::<DiskClass, Option<u64>>::new();
    let disks = goals.disks.iter();
    let mut absent: Vec<_> = disks
        .filter_map(|disk| Some((outages.away_for(disk.id)?, disk)))
        .collect();
    // If there is room for only some disks, those that went first get it.
    absent.sort_by_key(|(away_for, _)| std::cmp::Reverse(*away_for));
    let mut verdicts = Verdicts::default();
    for (away_for, disk) in absent {
        let is_ordered = goals.drained.contains(&disk.id) || outages.replaced.contains(&disk.id);
        let left = match is_ordered {
            true => Some(Duration::ZERO),
            false => situation.heal_after.map(|it| it.saturating_sub(away_for)),
        };
        if left == Some(Duration::ZERO) {
            verdicts.due.insert(disk.id);
        }
        let maintenance = outages.maintenance_of(disk.node, &goals.racks);
        let state = match (left.map(|left| left.max(situation.blind_for)), maintenance) {
            _ if situation.placement.slots_of(disk.id).is_empty() => HealingState::Healed,
            (None, _) => HealingState::TurnedOff,
            (_, Some(maintenance)) if !is_ordered => HealingState::Maintenance(maintenance.clone()),
            (Some(left), _) if !left.is_zero() => HealingState::NotDue {
                seconds_left: left.as_secs().max(1),
            },
            _ if outages.pace.paused => HealingState::Paused,
            _ if is_ordered => HealingState::Healing,
            _ => extents[&disk.class].brake(disk, goals).unwrap_or_else(|| {
                let room = room.entry(disk.class);
                let room = room.or_insert_with(|| room_of_others(situation, disk.class));
                take_room(situation, disk.id, room)
            }),
        };
        verdicts.states.insert(disk.id, state);
    }
    verdicts
}

/// How much of a class is away. Only disks with slots count, and none that an operator has given up: their absence is explained.
struct OutageExtent<'a> {
    away: usize,
    all: usize,
    servers: BTreeSet<NodeId>,
    racks: BTreeSet<&'a str>,
}

impl<'a> OutageExtent<'a> {
    fn of(situation: &Situation<'a>, class: DiskClass) -> Self {
        let (goals, placement) = (situation.goals, situation.placement);
        let mut extent = Self {
            away: 0,
            all: 0,
            servers: BTreeSet::new(),
            racks: BTreeSet::new(),
        };
        // For each rack and server: whether all its disks are away.
        let mut racks = BTreeMap::<&str, BTreeMap<NodeId, bool>>::new();
        for disk in goals.disks.iter().filter(|disk| disk.class == class) {
            if !goals.takers.contains(&disk.id) || placement.slots_of(disk.id).is_empty() {
                continue;
            }
            let is_away = situation.outages.absent.contains_key(&disk.id);
            extent.all += 1;
            if is_away {
                extent.away += 1;
                extent.servers.insert(disk.node);
            }
            if let Rack::Named(rack) = goals.racks.of(disk.node) {
                let servers = racks.entry(rack).or_default();
                *servers.entry(disk.node).or_insert(true) &= is_away;
            }
        }
        for (rack, servers) in racks {
            let away = servers.values().filter(|is_away| **is_away).count();
            if away > 1 && 2 * away > servers.len() {
                extent.racks.insert(rack);
            }
        }
        extent
    }

    /// The loss of one server is no reason to wait, however large the server is.
    fn brake(&self, disk: &Disk, goals: &MoveGoals) -> Option<HealingState> {
        if let Rack::Named(rack) = goals.racks.of(disk.node)
            && self.racks.contains(rack)
        {
            let rack = rack.to_owned();
            return Some(HealingState::RackAway { rack });
        }
        let is_large = self.servers.len() > 1 && self.away * LARGE_SHARE > self.all;
        is_large.then_some(HealingState::ManyAway {
            away: self.away as u64,
            of: self.all as u64,
        })
    }
}

/// The bytes that the other disks of a class may still get. `None` if none has reported its space.
fn room_of_others(situation: &Situation<'_>, class: DiskClass) -> Option<u64> {
    let Situation { goals, outages, .. } = situation;
    let others = goals.disks.iter().filter(|disk| {
        disk.class == class
            && goals.takers.contains(&disk.id)
            && !outages.absent.contains_key(&disk.id)
    });
    let reports = others.filter_map(|disk| situation.space.of(disk.id));
    let (used, free) = reports
        .map(|disk| (u128::from(disk.used.get()), u128::from(disk.free.get())))
        .reduce(|sum, disk| (sum.0 + disk.0, sum.1 + disk.1))?;
    let most = (used + free) * u128::from(MAX_FILL_PERCENT) / 100;
    Some(u64::try_from(most.saturating_sub(used)).unwrap_or(u64::MAX))
}

fn take_room(situation: &Situation<'_>, disk: DiskId, room: &mut Option<u64>) -> HealingState {
    let needed = situation.space.bytes_left_on(disk, situation.placement);
    match room {
        Some(room) if *room < needed => {
            let percent = MAX_FILL_PERCENT;
            return HealingState::WouldFill { percent };
        }
        Some(room) => *room -= needed,
        None => {}
    }
    HealingState::Healing
}
