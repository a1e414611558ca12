//! Lets the layout follow the cluster.
//!
//! | what | begins when |
//! | --- | --- |
//! | fallback groups are added | every server with slots is heard |
//! | groups are added for new disks, and surplus ones removed | the class is calm: every disk with slots is heard, and no disk or rack has changed for a minute |
//! | groups are spread, disks are balanced | the same, unless an operator has stopped it, or deletions are held |
//!
//! Each class of disks is judged on its own. All of it is decided from the rows and from what disks report, so a new leader continues it.

use super::Fleet;
use super::disk_reports::{DiskReports, MoveGoals};
use super::placement_index::PlacementIndex;
use messages::metadata::MetadataError;
use metadata_state::apply::{MAX_GROUPS, is_removable_group};
use metadata_state::command::Command;
use metadata_state::placement::disk_weights::{DiskWeights, is_fallback};
use metadata_state::placement::group_growth::{plan_growth, plan_missing_fallback, plan_surplus};
use metadata_state::placement::move_planner::{self, MoveRules, PlannedMove, SlotLayout};
use metadata_state::placement::racks::Racks;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BALANCING_STOPPED, DELETION_HOLD, LAYOUTS};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use types::id::{DiskId, GroupId, NodeId};
use types::profile::DiskClass;
use types::{ByteCount, Profile};

/// How often the leader looks at a layout in which nothing moves.
const LOOK_INTERVAL: Duration = Duration::from_secs(20);
/// Disks and servers that are added one after the other get their slots together, so that no byte moves twice.
const CALM_AFTER: Duration = Duration::from_secs(60);
/// How long a new leader waits for the sizes of slots, before it balances by their number for an operator.
const SIZES_WITHIN: Duration = Duration::from_secs(15);

/// What the rows allow the layout to do by itself.
#[derive(Default)]
pub(super) struct LayoutRules {
    pub(super) stopped: bool,
    /// Old disks could not give up what has moved.
    deletions_held: bool,
    /// The profiles whose groups were laid out, without fallback profiles.
    pub(super) profiles: Vec<Profile>,
}

impl LayoutRules {
    pub(super) fn read(store: &Store) -> Result<Self, StoreError> {
        let profiles = LAYOUTS.entries(store, &[]).map(|row| Ok(row?.0));
        let mut profiles: Vec<Profile> = profiles.collect::<Result<_, StoreError>>()?;
        profiles.retain(|profile| !is_fallback(*profile));
        Ok(Self {
            stopped: BALANCING_STOPPED.contains(store, &())?,
            deletions_held: DELETION_HOLD.contains(store, &())?,
            profiles,
        })
    }

    fn moves_slots(&self) -> bool {
        !self.stopped && !self.deletions_held
    }
}

/// What a leader remembers for this.
#[derive(Debug, Default)]
pub(super) struct LayoutMemory {
    looked: Option<Instant>,
    /// And since when they are so.
    surroundings: BTreeMap<DiskClass, (Surroundings, Instant)>,
    /// The version of the table and the weights for which there was nothing to move.
    settled: Option<(u64, DiskWeights)>,
    /// The groups with a move that nobody has asked for. `None` before this leader's first look.
    automatic: Option<BTreeSet<GroupId>>,
    calm: BTreeSet<DiskClass>,
}

/// What has to stay the same for a class to be calm.
#[derive(Debug, PartialEq, Eq)]
struct Surroundings {
    heard: BTreeSet<DiskId>,
    drained: BTreeSet<DiskId>,
    racks: Racks,
}

impl LayoutMemory {
    /// Whether the layout should be looked at in this round, even if nothing moves.
    pub(super) fn takes_a_look(&mut self) -> bool {
        let is_due = self.looked.is_none_or(|at| at.elapsed() >= LOOK_INTERVAL);
        if is_due {
            self.looked = Some(Instant::now());
        }
        is_due
    }

    fn note_surroundings(
        &mut self,
        placement: &PlacementIndex,
        wanted: &MoveGoals,
        heard: &BTreeSet<DiskId>,
    ) {
        for class in DiskClass::ALL {
            let own = wanted.disks_of(class);
            let now = Surroundings {
                heard: heard & &own,
                drained: &wanted.drained & &own,
                racks: wanted.racks.clone(),
            };
            let known = self.surroundings.get(&class);
            if known.is_none_or(|(known, _)| *known != now) {
                self.surroundings.insert(class, (now, Instant::now()));
                self.settled = None;
            }
            let mut silent = wanted.takers.difference(heard);
            let is_calm = !own.is_empty()
                && silent.all(|disk| !own.contains(disk) || placement.slots_of(*disk).is_empty())
                && self.surroundings[&class].1.elapsed() >= CALM_AFTER;
            if !is_calm {
                self.calm.remove(&class);
            } else if self.calm.insert(class) {
                self.settled = None;
            }
        }
    }

    /// The automatic moves that go on. A new leader takes over those that neither a drain nor a lost disk explains.
    fn automatic_moves(
        &mut self,
        placement: &PlacementIndex,
        wanted: &MoveGoals,
    ) -> BTreeSet<GroupId> {
        let moving = placement.moving.iter().copied();
        let automatic = self.automatic.get_or_insert_with(|| {
            let from_taker = |id: &GroupId| wanted.takers.contains(&source(placement, *id));
            moving.filter(from_taker).collect()
        });
        let goes_on = |id: &GroupId| placement.moving.binary_search(id).is_ok();
        automatic.retain(|id| wanted.rules.moves_slots() && goes_on(id));
        automatic.clone()
    }
}

/// The disk that a moving slot leaves.
fn source(placement: &PlacementIndex, group: GroupId) -> DiskId {
    let group = &placement.groups[&group];
    let moving = group.moving.expect("the index lists it as moving");
    group.members[usize::from(moving.slot.0)].disk
}

impl MoveGoals {
    fn disks_of(&self, class: DiskClass) -> BTreeSet<DiskId> {
        let disks = self.disks.iter().filter(|disk| disk.class == class);
        disks.map(|disk| disk.id).collect()
    }

    /// Whether every server that keeps disks of a class is heard.
    fn hears_every_server(&self, class: DiskClass, heard: &BTreeSet<DiskId>) -> bool {
        let servers = |has: &dyn Fn(&DiskId) -> bool| -> BTreeSet<NodeId> {
            let disks = self.disks.iter();
            let disks = disks.filter(|disk| disk.class == class && has(&disk.id));
            disks.map(|disk| disk.node).collect()
        };
        let staying = servers(&|disk| !self.drained.contains(disk));
        staying.is_subset(&servers(&|disk| heard.contains(disk)))
    }
}

impl DiskReports {
    /// The capacity of the median disk.
    fn usual_capacity(&self) -> ByteCount {
        let mut capacities: Vec<ByteCount> = self.capacities.values().copied().collect();
        capacities.sort_unstable();
        let median = capacities.get(capacities.len() / 2);
        median.copied().unwrap_or_default()
    }
}

impl Fleet {
    /// Notes what has changed in the cluster, completes `wanted` with that, and adds the groups that are missing.
    pub(super) async fn follow_cluster(&self, placement: &PlacementIndex, wanted: &mut MoveGoals) {
        let (ready, heard, calm) = {
            let mut reports = self.disk_reports.lock();
            let takers = reports.takers(&wanted.takers);
            let heard = &takers.ready | &takers.full;
            // A dead disk that has no slot left is no place for groups to spread to.
            let unheard = wanted.disks.iter().map(|disk| disk.id);
            let gone =
                unheard.filter(|id| !heard.contains(id) && placement.slots_of(*id).is_empty());
            wanted.drained.extend(gone);
            reports.layout.note_surroundings(placement, wanted, &heard);
            wanted.automatic = reports.layout.automatic_moves(placement, wanted);
            (takers.ready, heard, reports.layout.calm.clone())
        };
        let weights = self.weights(&wanted.disks);
        let nobody = BTreeSet::new();
        let missing = wanted.rules.profiles.iter().find_map(|profile| {
            if !wanted.hears_every_server(profile.class(), &heard) {
                return None;
            }
            let growth = || {
                plan_growth(
                    &wanted.layout(placement, &ready, &nobody, &weights),
                    *profile,
                )
            };
            let fallback = || {
                plan_missing_fallback(
                    &wanted.layout(placement, &heard, &nobody, &weights),
                    *profile,
                )
            };
            let is_calm = calm.contains(&profile.class());
            is_calm.then(growth).flatten().or_else(fallback)
        });
        let Some(new) = missing else {
            let mut surplus = plan_surplus(&wanted.layout(placement, &heard, &nobody, &weights));
            surplus.retain(|id| calm.contains(&placement.groups[id].profile.class()));
            if let Err(error) = self.remove_empty(placement, &heard, surplus).await {
                tracing::debug!(%error, "surplus groups are removed later");
            }
            return;
        };
        let (profile, groups) = (new.profile, new.groups.len());
        match self.add_groups(new).await {
            Ok(()) => {
                tracing::info!(%profile, groups, "groups were added, since the disks have changed")
            }
            Err(error) => tracing::warn!(%profile, %error, "missing groups are added later"),
        }
    }

    async fn remove_empty(
        &self,
        placement: &PlacementIndex,
        heard: &BTreeSet<DiskId>,
        mut groups: Vec<GroupId>,
    ) -> Result<(), MetadataError> {
        if groups.is_empty() {
            return Ok(());
        }
        // Disks look for orphans only in the groups of the table.
        let Some(bytes) = self
            .disk_reports
            .lock()
            .space
            .counted_slots(placement, heard)
        else {
            return Ok(());
        };
        groups.retain(|id| bytes.get(id).is_none_or(|it| *it == ByteCount::ZERO));
        let empty = self.core.read(move |store| {
            if removals_are_held(store)? {
                return Ok(Vec::new());
            }
            let empty = |id| {
                is_removable_group(store, id)
                    .map(|is| is.then_some(id))
                    .transpose()
            };
            groups
                .into_iter()
                .filter_map(empty)
                .take(MAX_GROUPS)
                .collect::<Result<Vec<_>, _>>()
        });
        let empty = empty.await?;
        if !empty.is_empty() {
            tracing::info!(groups = empty.len(), "surplus groups are removed");
            self.core.propose(Command::RemoveGroups(empty)).await?;
        }
        Ok(())
    }

    /// The moves to begin now: those of drains, and those that an operator or the cluster's changes ask for. `None` while
    /// a new leader waits for reports.
    pub(super) fn plan_moves(
        &self,
        placement: &PlacementIndex,
        wanted: &MoveGoals,
        ready: &BTreeSet<DiskId>,
        full: &BTreeSet<DiskId>,
    ) -> Option<Vec<PlannedMove>> {
        let (heard, nobody) = (ready | full, BTreeSet::new());
        let mut weights = self.weights(&wanted.disks);
        let reports = self.disk_reports.lock();
        let bytes = reports.space.counted_slots(placement, &heard);
        let calm = reports.layout.calm.iter();
        let calm = calm.flat_map(|class| wanted.disks_of(*class));
        let calm: BTreeSet<DiskId> = calm.filter(|disk| heard.contains(disk)).collect();
        let is_automatic =
            !wanted.balance && wanted.rules.moves_slots() && !calm.is_empty() && bytes.is_some();
        let is_new = reports
            .leads_since
            .is_some_and(|since| since.elapsed() < SIZES_WITHIN);
        match bytes {
            Some(bytes) => weights = weights.with_slot_bytes(bytes, reports.usual_capacity()),
            None if wanted.balance && is_new => return None,
            None => {}
        }
        let settled = reports.layout.settled.as_ref();
        let is_settled = settled
            .is_some_and(|(version, known)| *version == placement.version && *known == weights);
        drop(reports);
        let (balanced, rules) = match is_automatic && !is_settled {
            true => (&calm, MoveRules::AUTOMATIC),
            false if wanted.balance => (&heard, MoveRules::EXACT),
            false => (&nobody, MoveRules::EXACT),
        };
        let has_slots = |disk: &DiskId| !placement.slots_of(*disk).is_empty();
        if balanced.is_empty() && !wanted.drained.iter().any(has_slots) {
            return Some(Vec::new());
        }
        let layout: SlotLayout<'_> = wanted.layout(placement, ready, balanced, &weights);
        let planned = move_planner::plan_moves(&layout, rules);
        let memory = &mut self.disk_reports.lock().layout;
        if is_automatic && planned.is_empty() && placement.moving.is_empty() {
            // A full disk may get room without any other change.
            memory.settled = full.is_empty().then_some((placement.version, weights));
        } else if is_automatic {
            memory.looked = None;
            let unasked = planned.iter().filter(|planned| {
                let members = &placement.groups[&planned.group].members;
                !wanted
                    .drained
                    .contains(&members[usize::from(planned.slot.0)].disk)
            });
            let automatic = memory.automatic.get_or_insert_default();
            automatic.extend(unasked.map(|planned| planned.group));
        }
        Some(planned)
    }
}
