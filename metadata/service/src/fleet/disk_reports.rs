//! What the leader has heard from disks, and which of them may therefore take slots.

use super::disk_space::DiskSpace;
use super::disks_of_servers::removed_servers;
use super::following::{LayoutMemory, LayoutRules};
use super::healing::HealingMemory;
use super::placement_index::PlacementIndex;
use messages::admin::SlotMoveBlocker;
use messages::upkeep::MoveTask;
use metadata_state::placement::disk_weights::DiskWeights;
use metadata_state::placement::move_planner::{self, BlockReason, MoveRules, SlotLayout};
use metadata_state::placement::racks::Racks;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BALANCING, DRAINS, REPLACEMENTS};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;
use types::ByteCount;
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Group, SlotMove};
use types::wording::plural;

/// A disk that has been silent for this long gets no new slots.
const HEARD_WITHIN: Duration = Duration::from_secs(30);

/// A disk with room for fewer slots gets none. Otherwise it would be full before it has them.
const MIN_ROOM: u32 = 16;

/// After this long without a sign of a disk, the slots that are moving to it stay where they are.
const SILENT_AFTER: Duration = Duration::from_secs(600);

/// After this long without accepting writes a disk is dying.
const DYING_AFTER: Duration = Duration::from_secs(600);

/// What a leader remembers about disks.
#[derive(Debug, Default)]
pub(crate) struct DiskReports {
    /// When each disk last asked for slots, and how many it had room for.
    pub(super) heard: HashMap<DiskId, (Instant, u32)>,
    pub(super) layout: LayoutMemory,
    pub(super) space: DiskSpace,
    pub(super) capacities: HashMap<DiskId, ByteCount>,
    /// Disks that refuse writes: when that was last reported, and for how long it had lasted then.
    pub(super) failing: HashMap<DiskId, (Instant, Duration)>,
    /// When a gateway has last reached disks whose servers this leader does not hear.
    readable: HashMap<DiskId, Instant>,
    /// Groups whose moving slot is completely copied to the target disk.
    pub(super) arrived: HashMap<GroupId, (DiskId, MoveTask)>,
    pub(super) leads_since: Option<Instant>,
    pub(super) healing: HealingMemory,
}

/// Which disks should get or give up slots.
#[derive(Default)]
pub(super) struct MoveGoals {
    pub(super) disks: Vec<Disk>,
    pub(super) racks: Racks,
    /// Disks that are neither lost nor drained, and whose server was not removed.
    pub(super) takers: BTreeSet<DiskId>,
    /// Disks that operators drain, or that are dying.
    pub(super) drained: BTreeSet<DiskId>,
    pub(super) balance: bool,
    pub(super) rules: LayoutRules,
    /// Groups with a move that the cluster has begun by itself, to spread them or to balance disks.
    pub(super) automatic: BTreeSet<GroupId>,
}

impl MoveGoals {
    /// Reads no row for a disk that is neither drained nor replaced.
    pub(super) fn read(
        store: &Store,
        placement: &PlacementIndex,
        dying: &BTreeSet<DiskId>,
    ) -> Result<Self, StoreError> {
        let out_of_reach = removed_servers(store)?;
        let replaced = REPLACEMENTS.entries(store, &[]).map(|row| Ok(row?.0));
        let replaced: BTreeSet<DiskId> = replaced.collect::<Result<_, StoreError>>()?;
        let drains = DRAINS.entries(store, &[]).map(|row| Ok(row?.0));
        let drains: BTreeSet<DiskId> = drains.collect::<Result<_, StoreError>>()?;
        let mut wanted = Self {
            disks: placement.disks.clone(),
            racks: Racks::read(store)?,
            balance: BALANCING.contains(store, &())?,
            rules: LayoutRules::read(store)?,
            ..Self::default()
        };
        for disk in &wanted.disks {
            // The slots of a lost disk go to its replacement.
            if replaced.contains(&disk.id) {
                continue;
            }
            if dying.contains(&disk.id) || drains.contains(&disk.id) {
                wanted.drained.insert(disk.id);
            } else if !out_of_reach.contains(&disk.node) {
                wanted.takers.insert(disk.id);
            }
        }
        Ok(wanted)
    }

    /// Whether a moving slot should still go to its target.
    pub(super) fn has(&self, group: &Group, moving: SlotMove) -> bool {
        let from = group.members[usize::from(moving.slot.0)].disk;
        let is_asked_for = self.balance || self.drained.contains(&from);
        self.takers.contains(&moving.to) && (is_asked_for || self.automatic.contains(&group.id))
    }

    pub(super) fn layout<'a>(
        &'a self,
        placement: &'a PlacementIndex,
        takers: &'a BTreeSet<DiskId>,
        balanced: &'a BTreeSet<DiskId>,
        weights: &'a DiskWeights,
    ) -> SlotLayout<'a> {
        SlotLayout {
            disks: &self.disks,
            takers,
            drained: &self.drained,
            balanced,
            weights,
            racks: &self.racks,
            groups: &placement.groups,
        }
    }
}

/// Disks that may get slots, but cannot take any now.
pub(super) struct TargetDisks {
    pub(super) ready: BTreeSet<DiskId>,
    /// They have too little room.
    pub(super) full: BTreeSet<DiskId>,
    /// They have not asked for a long time.
    pub(super) silent: BTreeSet<DiskId>,
}

impl DiskReports {
    /// Disks that have asked for slots, or that a gateway reads. `None` until this server has led for long enough to know.
    pub(crate) fn reached(&self) -> Option<BTreeSet<DiskId>> {
        self.leads_since
            .filter(|since| since.elapsed() > HEARD_WITHIN)?;
        let heard = self
            .heard
            .iter()
            .filter(|(_, (at, _))| at.elapsed() < HEARD_WITHIN);
        let readable = self
            .readable
            .iter()
            .filter(|(_, at)| at.elapsed() < HEARD_WITHIN);
        Some(
            heard
                .map(|(disk, _)| *disk)
                .chain(readable.map(|(disk, _)| *disk))
                .collect(),
        )
    }

    /// When a disk has last shown this leader that it can be read.
    pub(crate) fn last_reported(&self, disk: DiskId) -> Option<Instant> {
        let asked = self.heard.get(&disk).map(|(at, _)| *at);
        asked.max(self.failing.get(&disk).map(|(at, _)| *at))
    }

    /// When it has last shown that to anybody.
    pub(super) fn last_reached(&self, disk: DiskId) -> Option<Instant> {
        self.last_reported(disk)
            .max(self.readable.get(&disk).copied())
    }

    pub(crate) fn note_readable(&mut self, disk: DiskId) {
        self.readable.insert(disk, Instant::now());
    }

    pub(super) fn takers(&self, all: &BTreeSet<DiskId>) -> TargetDisks {
        let heard = |disk| {
            self.heard
                .get(disk)
                .filter(|(at, _)| at.elapsed() < HEARD_WITHIN)
        };
        // Nothing waits for a disk that was healed.
        let all = all.difference(&self.healing.healed);
        let (heard_of, silent): (BTreeSet<DiskId>, _) =
            all.partition(|disk| heard(*disk).is_some());
        let (ready, full) = heard_of
            .iter()
            .partition(|disk| heard(*disk).is_some_and(|(_, room)| *room >= MIN_ROOM));
        TargetDisks {
            ready,
            full,
            silent,
        }
    }

    /// Why slots do not move where they should.
    pub(super) fn waiting(
        &self,
        wanted: &MoveGoals,
        placement: &PlacementIndex,
    ) -> Vec<SlotMoveBlocker> {
        let TargetDisks {
            ready,
            full,
            silent,
        } = self.takers(&wanted.takers);
        let (nobody, weights) = (BTreeSet::new(), DiskWeights::default());
        let layout = wanted.layout(placement, &ready, &nobody, &weights);
        let rules = MoveRules::EXACT;
        let drains = move_planner::count_blocked_slots(&layout, rules, &full, &silent).into_iter();
        let drains = drains.map(|((disk, wait), slots)| {
            let why = match wait {
                BlockReason::Full => format!(
                    "{} almost full: add disks, or delete",
                    names_with_verb(&full)
                ),
                BlockReason::Silent => format!(
                    "{} silent: bring the servers back",
                    names_with_verb(&silent)
                ),
                BlockReason::NoDisk => {
                    "no other disk can take them: add one, on a server that their groups do not use"
                        .to_owned()
                }
            };
            let why = format!(
                "{}: {why}",
                plural(slots as u64, "slot waits", "slots wait")
            );
            SlotMoveBlocker { disk, why }
        });
        let silent = silent.iter().filter(|_| wanted.balance);
        let balance = silent.map(|disk| SlotMoveBlocker {
            disk: *disk,
            why: "balancing does not end before it has been heard of: bring its server back"
                .to_owned(),
        });
        drains.chain(balance).collect()
    }

    /// Disks that have refused writes for a long time but can be read, according to their storage servers, and those
    /// that flap.
    pub(super) fn dying(&self) -> BTreeSet<DiskId> {
        let disks = self.failing.keys().copied();
        let dying = disks.filter(|disk| {
            self.fails_since(*disk)
                .is_some_and(|since| since >= DYING_AFTER)
        });
        dying.chain(self.healing.flapping.iter().copied()).collect()
    }

    /// How long a disk has refused writes, if its storage server still reports it.
    pub(super) fn fails_since(&self, disk: DiskId) -> Option<Duration> {
        let (at, since) = self.failing.get(&disk)?;
        (at.elapsed() < HEARD_WITHIN).then_some(*since)
    }

    /// Whether a disk may still take over the slots that are moving to it.
    pub(super) fn may_still_take(&self, disk: DiskId, leads_since: Instant) -> bool {
        match self.heard.get(&disk) {
            Some((at, room)) => *room > 0 && at.elapsed() < SILENT_AFTER,
            None => leads_since.elapsed() < SILENT_AFTER,
        }
    }

    pub(super) fn has_arrived(&self, group: &Group, moving: SlotMove) -> bool {
        let (slot, epoch) = (moving.slot, group.epoch);
        let group = group.id;
        self.arrived.get(&group) == Some(&(moving.to, MoveTask { group, slot, epoch }))
    }
}

/// "disk4, disk7 are"
fn names_with_verb(disks: &BTreeSet<DiskId>) -> String {
    let names: Vec<String> = disks.iter().map(ToString::to_string).collect();
    let verb = if disks.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", names.join(", "))
}
