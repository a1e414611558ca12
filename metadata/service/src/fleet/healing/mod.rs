//! Healing: the leader moves the slots of a disk that stays away to all other disks.
//!
//! ```text
//! silent for 15 s --> absent (a row) --heal_after_seconds--> due --no brake--> its slots move --> healed
//!                        `--heard again--> back: the row goes, and moves that have not ended are given up
//! ```
//!
//! Healing only decides which moves begin and which go on. They are the moves of `slot_moves.rs`, so the absent disk
//! stays the member until another disk has a verified copy of the whole slot. `docs/design/repair.md` gives the
//! reasons. Besides, a move changes one row for each slot, where swapping the member first would record millions of runs
//! as missing. Targets are spread over servers, because each receives k times the bytes that it writes.
//!
//! | file | job |
//! | --- | --- |
//! | `outages` | reads the rows that healing goes by |
//! | `brakes` | decides which absent disks may be healed |
//! | `plan` | decides which slots move now |
//! | `flapping`, `flap_pattern` | finds parts that go away again and again, and heals such disks |
//! | `status`, `controls` | what operators see, and what they set |

mod brakes;
mod controls;
mod flap_pattern;
mod flapping;
mod outages;
mod plan;
mod status;

use super::Fleet;
use super::disk_reports::{DiskReports, MoveGoals};
use super::placement_index::PlacementIndex;
use messages::healing::HealingState;
use messages::metadata::MetadataError;
use metadata_state::apply::MAX_ABSENCES;
use metadata_state::command::{ClusterCommand, HealingCommand};
use metadata_state::placement::move_planner::SlotLayout;
use outages::Outages;
use plan::{BlockedSlots, HealingPlan, Needs};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use types::cluster_settings::Setting;
use types::id::{DiskId, GroupId};
use types::placement::Group;

pub(crate) use brakes::MAX_FILL_PERCENT;
pub(crate) use outages::Maintenances;

/// A disk that has been silent for this long is absent. It has missed two reports.
pub(super) const ABSENT_AFTER: Duration = Duration::from_secs(15);
/// While healing can begin nothing and no slot moves, it looks again after this time.
const REST: Duration = Duration::from_secs(5);

/// What a leader remembers for healing.
#[derive(Debug, Default)]
pub(crate) struct HealingMemory {
    /// The absent disks, as of the last round.
    pub(super) away: Vec<DiskId>,
    /// Those of them that have no slots left.
    pub(super) healed: BTreeSet<DiskId>,
    /// Lost disks whose slots `disk_replacement.rs` is giving to their successors.
    pub(super) swapping: BTreeSet<DiskId>,
    /// Disks that flap, and give up their slots for it.
    pub(super) flapping: BTreeSet<DiskId>,
    /// Disks whose present absence has fallen into a maintenance, which may have ended since.
    excused: BTreeSet<DiskId>,
    /// As in the last plan.
    spare: BTreeMap<GroupId, i32>,
    blocked: BTreeMap<DiskId, BlockedSlots>,
    rests_until: Option<Instant>,
    /// When this leader first saw the present pause, or an operator last asked for it.
    paused_since: Option<Instant>,
}

impl HealingMemory {
    pub(super) fn has_slots_away(&self) -> bool {
        self.healed.len() < self.away.len()
    }

    /// Sorts the moves of one target: the group with the least redundancy first, and moves that do not heal last.
    pub(super) fn urgency(&self, group: GroupId) -> i32 {
        self.spare.get(&group).copied().unwrap_or(i32::MAX)
    }
}

impl DiskReports {
    /// Whether a disk has shown recently that it can be read.
    fn is_present(&self, disk: DiskId) -> bool {
        self.last_reached(disk)
            .is_some_and(|at| at.elapsed() < ABSENT_AFTER)
    }

    /// How long this server still has to lead before it knows which disks are there.
    fn blind_for(&self) -> Duration {
        let led = self.leads_since.map(|since| since.elapsed());
        ABSENT_AFTER.saturating_sub(led.unwrap_or_default())
    }

    /// Whether this leader knows that a disk is not there.
    fn is_silent(&self, disk: DiskId) -> bool {
        self.blind_for().is_zero() && !self.is_present(disk)
    }

    /// Disks with slots that are not there, whether a row says so or not.
    fn silent_disks(&self, placement: &PlacementIndex) -> BTreeSet<DiskId> {
        let disks = placement.disks_with_slots();
        disks.filter(|disk| self.is_silent(*disk)).collect()
    }
}

impl Fleet {
    /// Records which disks are away, and begins the moves that heal. Returns what healing wants of all moves.
    pub(super) async fn healing_round(&self) -> Result<HealingPlan, MetadataError> {
        let (placement, mut outages) = self.read_with_placement(Outages::read).await?;
        self.end_long_pause(outages.pace.paused).await?;
        let has_changed = self.note_absences(&placement, &mut outages).await?;
        self.flapping_round(&placement, &outages).await?;
        let is_needed = {
            let reports = &mut *self.disk_reports.lock();
            let memory = &mut reports.healing;
            let has_no_slots = |disk: &DiskId| placement.slots_of(*disk).is_empty();
            memory.away = outages.absent.keys().copied().collect();
            memory.healed = memory.away.iter().copied().filter(has_no_slots).collect();
            let has_work = memory.has_slots_away()
                || !outages.replaced.is_empty()
                || reports.space.sole_copies().next().is_some();
            if !has_work {
                (memory.spare, memory.blocked) = Default::default();
            }
            let rests = memory.rests_until.is_some_and(|end| Instant::now() < end);
            has_work && (has_changed || !rests || !placement.moving.is_empty())
        };
        let mut plan = match is_needed {
            true => self.heal(&placement, &outages).await?,
            false => HealingPlan::default(),
        };
        if outages.pace.paused {
            plan.holds_others.extend(types::profile::DiskClass::ALL);
        }
        Ok(plan)
    }

    /// Makes the rows, and `outages`, agree with what this leader hears. Returns whether that has changed anything.
    async fn note_absences(
        &self,
        placement: &PlacementIndex,
        outages: &mut Outages,
    ) -> Result<bool, MetadataError> {
        let (mut away, mut back): (Vec<DiskId>, Vec<DiskId>) = {
            let reports = self.disk_reports.lock();
            let absent = outages.absent.keys().copied();
            let back = absent.filter(|disk| reports.is_present(*disk));
            let away = reports.silent_disks(placement).into_iter().collect();
            (away, back.collect())
        };
        away.retain(|disk| !outages.absent.contains_key(disk));
        // A replaced disk is never served again.
        back.retain(|disk| !outages.replaced.contains(disk));
        for disk in &back {
            tracing::info!(%disk, "the disk is back");
        }
        back.append(&mut outages.removed);
        let now_ms = outages.now_ms;
        for disks in back.chunks(MAX_ABSENCES).map(<[_]>::to_vec) {
            self.propose_healing(HealingCommand::Back { disks }).await?;
        }
        for disks in away.chunks(MAX_ABSENCES).map(<[_]>::to_vec) {
            self.propose_healing(HealingCommand::Away { disks, now_ms })
                .await?;
        }
        for disk in &back {
            outages.absent.remove(disk);
        }
        for disk in &away {
            tracing::warn!(%disk, "the disk is away");
            outages.absent.insert(*disk, now_ms);
        }
        Ok(!away.is_empty() || !back.is_empty())
    }

    async fn heal(
        &self,
        placement: &PlacementIndex,
        outages: &Outages,
    ) -> Result<HealingPlan, MetadataError> {
        let goals = self.move_goals().await?;
        let tally = self.tally().await?;
        let weights = self.weights(&goals.disks);
        let away: BTreeSet<DiskId> = outages.absent.keys().copied().collect();
        let (verdicts, takers, sole_copies) = {
            let reports = self.disk_reports.lock();
            let mut verdicts = self.judge_absences(&reports, placement, outages, &goals);
            let swapping = &reports.healing.swapping;
            verdicts.states.retain(|disk, _| !swapping.contains(disk));
            let mut takers = reports.takers(&goals.takers).ready;
            takers.retain(|disk| !away.contains(disk));
            let sole_copies = reports.space.sole_copies();
            let sole_copies = sole_copies.filter(|copy| takers.contains(&copy.disk));
            let sole_copies: Vec<_> = sole_copies.collect();
            for disk in &goals.disks {
                if outages.maintenance_of(disk.node, &goals.racks).is_some() {
                    takers.remove(&disk.id);
                }
            }
            (verdicts, takers, sole_copies)
        };
        let spare = |group: &Group| {
            let is_used = tally.is_used(group.id);
            is_used.then(|| tally.spare_failures(group, &away))
        };
        let plan = plan::plan(&Needs {
            layout: SlotLayout {
                drained: &(&verdicts.due | &goals.drained),
                ..goals.layout(placement, &takers, &BTreeSet::new(), &weights)
            },
            away: &away,
            verdicts: &verdicts,
            spare: &spare,
            sole_copies: &sole_copies,
            is_paused: outages.pace.paused,
        });
        {
            let memory = &mut self.disk_reports.lock().healing;
            if memory.spare.is_empty() && !plan.begins.is_empty() {
                tracing::info!(slots = plan.begins.len(), "healing moves slots");
            }
            memory.spare.clone_from(&plan.spare);
            memory.blocked.clone_from(&plan.blocked);
            let is_idle = plan.spare.is_empty() && plan.holds_others.is_empty();
            memory.rests_until = is_idle.then(|| Instant::now() + REST);
        }
        self.propose_moves(placement, &plan.begins).await?;
        for lost in &outages.replaced {
            let is_over = match verdicts.states.get(lost) {
                Some(HealingState::Healed) => true,
                Some(HealingState::Healing) => plan.blocked.contains_key(lost),
                _ => false,
            };
            if is_over {
                self.finish_replacement_soon(*lost);
            }
        }
        Ok(plan)
    }

    async fn move_goals(&self) -> Result<MoveGoals, MetadataError> {
        let dying = self.disk_reports.lock().dying();
        self.read_placed(move |store, placement| MoveGoals::read(store, placement, &dying))
            .await
    }

    /// `None` means never.
    fn heal_after(&self) -> Option<Duration> {
        let seconds = self.core.settings.number(Setting::HEAL_AFTER);
        seconds.map(Duration::from_secs)
    }

    fn judge_absences(
        &self,
        reports: &DiskReports,
        placement: &PlacementIndex,
        outages: &Outages,
        goals: &MoveGoals,
    ) -> brakes::Verdicts {
        brakes::judge(&brakes::Situation {
            outages,
            heal_after: self.heal_after(),
            blind_for: reports.blind_for(),
            goals,
            placement,
            space: &reports.space,
        })
    }

    async fn propose_healing(&self, command: HealingCommand) -> Result<(), MetadataError> {
        self.core
            .propose_cluster_change(ClusterCommand::Healing(command))
            .await
    }
}
