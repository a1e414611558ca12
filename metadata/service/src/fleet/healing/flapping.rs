//! Parts that go away again and again: their histories, and the healing of such disks.
//!
//! Each return starts the wait for healing anew, so a disk that flaps would never be due. Here its absences add up.
//! Once they reach `heal_after_seconds`, its slots move as those of a dying disk do, whether it is there or not.
//!
//! Absences that touch a maintenance or span a change of leader are not recorded.

use super::brakes::{LARGE_SHARE, MAX_FILL_PERCENT};
use super::flap_pattern::{FlapPattern, is_forgotten};
use super::outages::{Maintenances, Outages};
use crate::fleet::Fleet;
use crate::fleet::disk_space::DiskSpace;
use crate::fleet::placement_index::PlacementIndex;
use messages::checkup::{Flapping, FlappingRemedy, Part};
use messages::metadata::MetadataError;
use metadata_raft::time::millis;
use metadata_state::apply::MAX_ABSENCES;
use metadata_state::command::HealingCommand;
use metadata_state::store::Store;
use metadata_state::tables::{Interruption, NODES};
use std::collections::BTreeSet;
use tokio::time::Instant;
use types::id::{DiskId, NodeId};
use types::placement::Disk;
use types::profile::DiskClass;

impl Fleet {
    /// The parts that flap, except those in maintenance.
    pub(crate) async fn flapping(&self) -> Result<Vec<Flapping>, MetadataError> {
        let read = |store: &Store, placement: &PlacementIndex| {
            let outages = Outages::read(store, placement)?;
            let mut found = Vec::new();
            for it in patterns(&outages, placement, &Maintenances::read(store)?) {
                if NODES
                    .get(store, &it.1)?
                    .is_none_or(|row| row.removed.is_none())
                {
                    found.push(it);
                }
            }
            Ok(found)
        };
        let (placement, found) = self.read_with_placement(read).await?;
        let reports = self.disk_reports.lock();
        let shown = found.into_iter().map(|(part, node, pattern)| Flapping {
            part,
            node,
            times: u32::try_from(pattern.times).unwrap_or(u32::MAX),
            away_seconds: pattern.away_ms / 1000,
            within_seconds: pattern.within_ms / 1000,
            remedy: match part {
                Part::Disk(disk) if placement.slots_of(disk).is_empty() => FlappingRemedy::Healed,
                Part::Disk(disk) if reports.healing.flapping.contains(&disk) => {
                    FlappingRemedy::Healing
                }
                _ => FlappingRemedy::Nothing,
            },
        });
        Ok(shown.collect())
    }

    /// Records the absences that have ended, and decides which flapping disks give up their slots.
    pub(super) async fn flapping_round(
        &self,
        placement: &PlacementIndex,
        outages: &Outages,
    ) -> Result<(), MetadataError> {
        let (mut absences, now) = (
            std::mem::take(&mut self.sightings.lock().interruptions),
            Instant::now(),
        );
        let may_excuse = !outages.absent.is_empty() && !outages.maintenance.is_empty();
        let is_calm = absences.is_empty() && outages.histories.is_empty() && !may_excuse;
        if is_calm {
            self.disk_reports.lock().healing.flapping.clear();
            return Ok(());
        }
        let maintenances = self.core.read(Maintenances::read).await?;
        let heal_after_ms = self.heal_after().map(millis);
        let due = patterns(outages, placement, &maintenances)
            .into_iter()
            .filter_map(|found| match found {
                (Part::Disk(disk), _, pattern)
                    if heal_after_ms.is_some_and(|after| pattern.is_due(after)) =>
                {
                    Some(disk)
                }
                _ => None,
            });
        let due: BTreeSet<DiskId> = due.collect();
        {
            let reports = &mut *self.disk_reports.lock();
            reports.healing.flapping = unbraked(&due, placement, &reports.space);
            let excused = &mut reports.healing.excused;
            absences.retain(|(part, _)| !matches!(part, Part::Disk(disk) if excused.remove(disk)));
            let absent = placement
                .disks
                .iter()
                .filter(|disk| outages.absent.contains_key(&disk.id));
            excused.extend(
                absent
                    .filter(|disk| maintenances.cover(disk.node))
                    .map(|disk| disk.id),
            );
        }
        let old = outages
            .histories
            .iter()
            .filter(|(_, history)| is_forgotten(history, outages.now_ms));
        let forgotten: Vec<Part> = old.map(|(part, _)| *part).take(MAX_ABSENCES).collect();
        if !forgotten.is_empty() {
            self.propose_healing(HealingCommand::Interruptions {
                forgotten,
                ended: Vec::new(),
            })
            .await?;
        }
        let time_of = |moment: Instant| {
            outages
                .now_ms
                .saturating_sub(millis(now.duration_since(moment)))
        };
        let ended: Vec<(Part, Interruption)> = absences
            .into_iter()
            .filter(|(part, _)| {
                server_of(*part, placement).is_some_and(|node| !maintenances.cover(node))
            })
            .map(|(part, away)| {
                (
                    part,
                    Interruption {
                        from_ms: time_of(away.start),
                        until_ms: time_of(away.end),
                    },
                )
            })
            .collect();
        for ended in ended.chunks(MAX_ABSENCES).map(<[_]>::to_vec) {
            self.propose_healing(HealingCommand::Interruptions {
                forgotten: Vec::new(),
                ended,
            })
            .await?;
        }
        Ok(())
    }
}

fn patterns(
    outages: &Outages,
    placement: &PlacementIndex,
    maintenances: &Maintenances,
) -> Vec<(Part, NodeId, FlapPattern)> {
    let pattern = |(part, history): (&Part, &Vec<Interruption>)| {
        let away_since = match part {
            Part::Disk(disk) => outages.absent.get(disk).copied(),
            Part::Server(_) => None,
        };
        let pattern = FlapPattern::of(history, away_since, outages.now_ms)?;
        let node = server_of(*part, placement).filter(|node| !maintenances.cover(*node))?;
        Some((*part, node, pattern))
    };
    outages.histories.iter().filter_map(pattern).collect()
}

/// `None` for a disk that was removed.
fn server_of(part: Part, placement: &PlacementIndex) -> Option<NodeId> {
    match part {
        Part::Disk(id) => placement
            .disks
            .iter()
            .find(|disk| disk.id == id)
            .map(|disk| disk.node),
        Part::Server(node) => Some(node),
    }
}

/// The due disks to which the brakes of `brakes.rs` do not apply: it is the network if many flap, and the others need room.
fn unbraked(
    due: &BTreeSet<DiskId>,
    placement: &PlacementIndex,
    space: &DiskSpace,
) -> BTreeSet<DiskId> {
    let mut healed = BTreeSet::new();
    for class in DiskClass::ALL {
        let of_class = placement.disks.iter().filter(|disk| disk.class == class);
        let (flapping, others): (Vec<&Disk>, Vec<&Disk>) =
            of_class.partition(|disk| due.contains(&disk.id));
        let servers: BTreeSet<NodeId> = flapping.iter().map(|disk| disk.node).collect();
        let are_many =
            servers.len() > 1 && flapping.len() * LARGE_SHARE > flapping.len() + others.len();
        let mut used: u128 = flapping
            .iter()
            .map(|disk| u128::from(space.bytes_left_on(disk.id, placement)))
            .sum();
        let mut capacity = 0;
        for report in others.iter().filter_map(|disk| space.of(disk.id)) {
            used += u128::from(report.used.get());
            capacity += u128::from(report.used.get()) + u128::from(report.free.get());
        }
        if !are_many && used * 100 <= capacity * u128::from(MAX_FILL_PERCENT) {
            healed.extend(flapping.iter().map(|disk| disk.id));
        }
    }
    healed
}
