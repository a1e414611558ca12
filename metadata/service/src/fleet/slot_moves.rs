//! Moves slots from disk to disk. The leader and the target disk take the steps.
//!
//! ```text
//! leader    plans (`move_planner.rs`) -> closes groups, each with a slot and its target -> raises the slot's epoch in the namespace
//! the disk  asks what it has to take over -> copies every run -> reports
//! leader    gives it the slot, and opens the group
//! ```
//!
//! The rows say what is under way, so a new leader continues it. If nobody wants a move any more, or its target disk is
//! silent or full, the slot stays where it was. The leader only remembers which disks ask, and what they reported.
//! `docs/design/placement.md`, "Moving a slot", gives the reasons for the order.
//!
//! A disk that refuses writes for ten minutes is dying. Its slots move away as if it were drained, while it can still
//! be read. The slots of a disk that stays away move first (`healing/`).

use super::Fleet;
use super::disk_reports::{DiskReports, MoveGoals, TargetDisks};
use super::placement_index::PlacementIndex;
use futures::future::join_all;
use jobs::{Failure, Job, Outcome, Turn};
use messages::admin::{DiskSlots, SlotDistribution};
use messages::metadata::MetadataError;
use messages::upkeep::{DiskCapacityReport, MoveTask};
use metadata_state::apply::MAX_MOVES;
use metadata_state::command::{
    BeginMove, ClusterCommand, Command, EndMove, GroupSummary, NamespaceCommand,
};
use metadata_state::placement::disk_weights::DiskWeights;
use metadata_state::placement::move_planner::{self, MoveRules, PlannedMove};
use metadata_state::placement::rack_outage::dispensable_racks;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BALANCING, DRAINS, GROUP_EPOCHS, GroupEpochRow};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Epoch, Group, Slot, SlotMove};
use types::profile::DiskClass;

/// A round takes time for each group. So while the table stays the same and no slot has arrived, rounds are a second
/// apart for each so many groups, up to [`LONGEST_REST`].
const GROUPS_PER_ROUND: usize = 250;
const LONGEST_REST: Duration = Duration::from_secs(5);
/// A disk's capacity counts as changed when it differs by this fraction, since others may write to its file system.
const RESIZE_FRACTION: u64 = 8;

/// Carries out the moves while this server leads.
#[derive(Default)]
pub(super) struct SlotMoves {
    last_round: Option<(Instant, u64)>,
}

impl Job<Fleet> for SlotMoves {
    async fn step(&mut self, fleet: &Arc<Fleet>, turn: &Turn) -> Result<Outcome, Failure> {
        let since = *fleet
            .disk_reports
            .lock()
            .leads_since
            .get_or_insert_with(Instant::now);
        if !fleet.is_round_due(&mut self.last_round).await {
            return Ok(Outcome::NotDue);
        }
        fleet.move_round(since).await?;
        let moving = fleet.placement.lock().moving.len();
        turn.report(format!("moving slots: {moving}"));
        Ok(
            match moving == 0 && fleet.disk_reports.lock().healing.has_slots_away() {
                true => Outcome::waiting("disks with slots are away: strongroom repair status"),
                false => Outcome::more_if(moving > 0),
            },
        )
    }

    fn forget(fleet: &Fleet) {
        *fleet.disk_reports.lock() = DiskReports::default();
    }
}

/// A group with a moving slot, and what commits know about it.
type MovingGroup = (GroupId, Option<GroupEpochRow>);

fn read_wanted(
    store: &Store,
    placement: &PlacementIndex,
    dying: &BTreeSet<DiskId>,
    looks: bool,
) -> Result<Option<(MoveGoals, Vec<MovingGroup>)>, StoreError> {
    let mut drains = DRAINS.scan(store, &[]);
    let idle = drains.all(|row| row.is_ok_and(|(_, drain)| drain.removed))
        && !BALANCING.contains(store, &())?
        && placement.moving.is_empty()
        && !looks
        && dying.is_empty();
    if idle {
        return Ok(None);
    }
    let moving = placement.moving.iter();
    let moving = moving.map(|group| Ok((*group, GROUP_EPOCHS.get(store, group)?)));
    let moving = moving.collect::<Result<_, StoreError>>()?;
    Ok(Some((MoveGoals::read(store, placement, dying)?, moving)))
}

impl Fleet {
    /// `last` is when the last round began, and with which version of the table.
    async fn is_round_due(&self, last: &mut Option<(Instant, u64)>) -> bool {
        let table =
            self.read_placed(|_, placement| Ok((placement.version, placement.groups.len())));
        let Ok((version, groups)) = table.await else {
            return true;
        };
        let rest = Duration::from_secs((groups / GROUPS_PER_ROUND) as u64).min(LONGEST_REST);
        let rests = last.is_some_and(|(at, known)| known == version && at.elapsed() < rest)
            && self.disk_reports.lock().arrived.is_empty();
        if !rests {
            *last = Some((Instant::now(), version));
        }
        !rests
    }

    /// Continues the moves under way, ends those that are complete or no longer wanted, and begins new ones.
    async fn move_round(&self, leads_since: Instant) -> Result<(), MetadataError> {
        let healing = self.healing_round().await?;
        let dying = self.disk_reports.lock().dying();
        let looks = self.disk_reports.lock().layout.takes_a_look();
        let read = move |store: &Store, placement: &PlacementIndex| {
            read_wanted(store, placement, &dying, looks)
        };
        let (placement, wanted) = self.read_with_placement(read).await?;
        self.disk_reports
            .lock()
            .arrived
            .retain(|group, _| placement.moving.binary_search(group).is_ok());
        let Some((mut wanted, moving)) = wanted else {
            return Ok(());
        };
        self.follow_cluster(&placement, &mut wanted).await;
        let (mut open, mut ends) = (Vec::new(), Vec::new());
        {
            let movers = self.disk_reports.lock();
            for (id, seen) in &moving {
                let group = &placement.groups[id];
                let Some(moving) = group.moving else { continue };
                match closing_epoch(group, moving.slot, seen.as_ref()) {
                    None => open.push(self.close_slot(group, moving.slot, seen.as_ref())),
                    Some(epoch) => {
                        let waits = healing.goes_on(*id, wanted.has(group, moving))
                            && wanted.takers.contains(&moving.to)
                            && movers.may_still_take(moving.to, leads_since);
                        let taken = waits && movers.has_arrived(group, moving);
                        if taken || !waits {
                            ends.push(EndMove {
                                group: *id,
                                expects: group.epoch,
                                epoch,
                                taken,
                            });
                        }
                    }
                }
            }
        }
        join_all(open)
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        for moves in ends.chunks(MAX_MOVES) {
            let moves = moves.to_vec();
            self.core
                .propose_cluster_change(ClusterCommand::EndMoves { moves })
                .await?;
        }
        let held = &healing.holds_others;
        match wanted.disks.iter().all(|disk| held.contains(&disk.class)) {
            true => Ok(()),
            false => self.begin_moves(&placement, &wanted, held).await,
        }
    }

    async fn begin_moves(
        &self,
        placement: &PlacementIndex,
        wanted: &MoveGoals,
        held: &BTreeSet<DiskClass>,
    ) -> Result<(), MetadataError> {
        let TargetDisks {
            ready,
            full,
            silent,
        } = self.disk_reports.lock().takers(&wanted.takers);
        let Some(mut planned) = self.plan_moves(placement, wanted, &ready, &full) else {
            return Ok(());
        };
        planned.retain(|it| !held.contains(&placement.groups[&it.group].profile.class()));
        self.propose_moves(placement, &planned).await?;
        let all_heard = silent.is_empty() && held.is_empty();
        if wanted.balance && planned.is_empty() && placement.moving.is_empty() && all_heard {
            tracing::info!("the disks have as many slots for their size as they can have");
            self.core
                .propose_cluster_change(ClusterCommand::Balance { on: false })
                .await?;
        }
        Ok(())
    }

    pub(super) async fn propose_moves(
        &self,
        placement: &PlacementIndex,
        planned: &[PlannedMove],
    ) -> Result<(), MetadataError> {
        let begin = |planned: &PlannedMove| BeginMove {
            group: planned.group,
            slot: planned.slot,
            to: planned.to,
            expects: placement.groups[&planned.group].epoch,
        };
        for moves in planned.chunks(MAX_MOVES) {
            let moves = moves.iter().map(begin).collect();
            self.core
                .propose_cluster_change(ClusterCommand::BeginMoves { moves })
                .await?;
        }
        Ok(())
    }

    /// Makes commits record everything that was acknowledged until now as missing on the slot. Its new disk lists the
    /// slot's content after this.
    async fn close_slot(
        &self,
        group: &Group,
        slot: Slot,
        seen: Option<&GroupEpochRow>,
    ) -> Result<(), MetadataError> {
        let close = match seen {
            None => NamespaceCommand::LearnGroups {
                groups: vec![GroupSummary {
                    group: group.id,
                    epoch: group.epoch,
                    profile: group.profile,
                }],
            },
            Some(seen) => NamespaceCommand::RaiseEpoch {
                group: group.id,
                epoch: Epoch(seen.epoch.max(group.epoch).0 + 1),
                slots: vec![slot],
            },
        };
        match self.core.propose_raw(Command::Namespace(close)).await? {
            // Somebody else has raised it. The next round looks again.
            Reply::Refused(Refusal::EpochNotRaised { .. }) => Ok(()),
            reply => reply.into_result().map(drop),
        }
    }

    /// Records what a storage server reports about its disks.
    pub(crate) async fn note_disks(
        &self,
        notes: Vec<DiskCapacityReport>,
    ) -> Result<(), MetadataError> {
        super::tasks::bounded(notes.len())?;
        self.note_sightings(&notes);
        let mut movers = self.disk_reports.lock();
        for note in notes {
            let disk = note.disk;
            if let Some(now) = note.capacity {
                let known = movers.capacities.entry(disk).or_insert(now);
                if known.get().abs_diff(now.get()) > known.get() / RESIZE_FRACTION {
                    *known = now;
                }
            }
            match note.failing_seconds {
                None => drop(movers.failing.remove(&disk)),
                Some(seconds) => {
                    let since = (Instant::now(), Duration::from_secs(seconds));
                    movers.failing.insert(disk, since);
                }
            }
        }
        Ok(())
    }

    /// The weights of disks, by their known capacities.
    pub(crate) fn weights(&self, disks: &[Disk]) -> DiskWeights {
        DiskWeights::by_class(disks, &self.disk_reports.lock().capacities)
    }

    /// The slots that a disk has to take over. The namespace has already closed them.
    pub(crate) async fn moves(
        &self,
        disk: DiskId,
        room: u32,
    ) -> Result<Vec<MoveTask>, MetadataError> {
        self.disk_reports
            .lock()
            .heard
            .insert(disk, (Instant::now(), room));
        let tasks = self.read_placed(move |store, placement| {
            let mut tasks = Vec::new();
            for group in placement.moving_to(disk) {
                let Some(SlotMove { slot, .. }) = group.moving else {
                    continue;
                };
                let seen = GROUP_EPOCHS.get(store, &group.id)?;
                if closing_epoch(group, slot, seen.as_ref()).is_some() {
                    tasks.push(MoveTask {
                        group: group.id,
                        slot,
                        epoch: group.epoch,
                    });
                }
            }
            Ok(tasks)
        });
        let mut tasks = tasks.await?;
        let reports = self.disk_reports.lock();
        tasks.sort_by_key(|task| reports.healing.urgency(task.group));
        Ok(tasks)
    }

    /// Records that a disk has copied a slot completely. It gets the slot in the next round.
    pub(crate) async fn moved(&self, disk: DiskId, done: MoveTask) -> Result<(), MetadataError> {
        let mut movers = self.disk_reports.lock();
        movers.arrived.insert(done.group, (disk, done));
        Ok(())
    }
}

/// The epoch with which the namespace has closed a slot since the group reached its own epoch, if it has.
pub(super) fn closing_epoch(
    group: &Group,
    slot: Slot,
    seen: Option<&GroupEpochRow>,
) -> Option<Epoch> {
    let closed = seen?.changed.get(usize::from(slot.0)).copied();
    closed.filter(|closed| *closed > group.epoch)
}

impl Fleet {
    /// Begins to move all slots of a disk to others, or stops it.
    ///
    /// # Errors
    /// When others have no room for them, the disk is unknown, or the service does not answer.
    pub async fn drain_disk(&self, disk: DiskId, drain: bool) -> Result<(), MetadataError> {
        if drain {
            // Slots that cannot leave a dying disk do not matter here.
            let read = |store: &Store, placement: &PlacementIndex| {
                MoveGoals::read(store, placement, &BTreeSet::new())
            };
            let (placement, mut wanted) = self.read_with_placement(read).await?;
            wanted.takers = &wanted.takers - &self.disk_reports.lock().dying();
            wanted.drained.insert(disk);
            wanted.takers.remove(&disk);
            let (nobody, weights) = (BTreeSet::new(), DiskWeights::default());
            let layout = wanted.layout(&placement, &wanted.takers, &nobody, &weights);
            if move_planner::find_stuck_group(&layout, MoveRules::EXACT).is_some() {
                let text = format!(
                    "the other disks cannot take all slots of {disk}: add a disk to its server, or to a server and a rack that its groups do not use"
                );
                return Err(MetadataError::DisksUnchanged(text));
            }
        }
        self.core
            .propose_cluster_change(ClusterCommand::DrainDisk { disk, drain })
            .await?;
        match drain {
            true => tracing::info!(%disk, "the disk is drained"),
            false => tracing::info!(%disk, "the disk is not drained any more"),
        }
        Ok(())
    }

    /// Forgets a drained or healed disk that has no slot left.
    ///
    /// # Errors
    /// When it has slots, is not drained or is still replacing a disk, or the service does not answer.
    pub async fn remove_disk(&self, disk: DiskId) -> Result<(), MetadataError> {
        self.refuse_while_held().await?;
        self.refuse_successor(disk).await?;
        if self.is_healed(disk).await? {
            self.core
                .propose_cluster_change(ClusterCommand::DrainDisk { disk, drain: true })
                .await?;
        }
        let remove = Command::Cluster(ClusterCommand::RemoveDisk { disk });
        match self.core.propose_raw(remove).await? {
            Reply::Refused(Refusal::DiskInUse) => {
                let text = format!("{disk} is not drained, or still has slots");
                Err(MetadataError::DisksUnchanged(text))
            }
            reply => reply.into_result().map(drop),
        }
    }

    /// Begins to move slots from disks with many for their size to disks with few, until all are equally loaded. Or
    /// stops it, and what the cluster would do by itself, until it is begun again.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn balance(&self, on: bool) -> Result<(), MetadataError> {
        let command = match on {
            true => ClusterCommand::Balance { on },
            false => ClusterCommand::StopBalancing,
        };
        self.core.propose_cluster_change(command).await
    }

    /// How many slots each disk has.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn slots(&self) -> Result<SlotDistribution, MetadataError> {
        let dying = self.disk_reports.lock().dying();
        let read = move |store: &Store, placement: &PlacementIndex| {
            let drains = DRAINS.entries(store, &[]).map(|row| Ok(row?.0));
            let drains: BTreeSet<DiskId> = drains.collect::<Result<_, StoreError>>()?;
            Ok((MoveGoals::read(store, placement, &dying)?, drains))
        };
        let (placement, (wanted, drains)) = self.read_with_placement(read).await?;
        let (nobody, weights) = (BTreeSet::new(), DiskWeights::default());
        let dispensable_racks =
            dispensable_racks(&wanted.layout(&placement, &nobody, &nobody, &weights));
        let movers = self.disk_reports.lock();
        let of_disk = |disk: &Disk| DiskSlots {
            disk: disk.id,
            node: disk.node,
            slots: placement.slots_of(disk.id).len() as u64,
            draining: wanted.drained.contains(&disk.id) && drains.contains(&disk.id),
            capacity: movers.capacities.get(&disk.id).copied(),
            failing: movers.fails_since(disk.id).is_some(),
        };
        Ok(SlotDistribution {
            disks: wanted.disks.iter().map(of_disk).collect(),
            moving: placement.moving.len() as u64,
            balancing: wanted.balance,
            waiting: movers.waiting(&wanted, &placement),
            stopped: wanted.rules.stopped,
            profiles: wanted.rules.profiles,
            dispensable_racks,
        })
    }
}
