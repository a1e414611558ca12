//! Records which disks are away, what is in maintenance, and how fast moves and repairs may go.
//!
//! None of this moves a slot. The leader decides by these rows, and heals with the commands of `slot_moves.rs`.

use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::command::HealingCommand;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    ABSENCES, AbsenceRow, DISKS, INTERRUPTIONS, Interruption, KEPT_INTERRUPTIONS, MAINTENANCE,
    MaintenanceRow, REPAIR_PACE,
};
use messages::checkup::Part;
use messages::healing::{MAX_MAINTENANCES, RepairPace};

/// Most disks that one command records as away or back.
pub const MAX_ABSENCES: usize = 500;

pub(super) fn apply(txn: &mut Txn<'_>, command: &HealingCommand) -> ApplyResult {
    require_cluster_level(txn, feature_level::HEALING)?;
    match command {
        HealingCommand::Away { disks, .. } | HealingCommand::Back { disks }
            if disks.len() > MAX_ABSENCES =>
        {
            return Err(Refusal::TooLarge.into());
        }
        HealingCommand::Away { disks, now_ms } => {
            for disk in disks {
                if DISKS.contains(txn, disk)? && !ABSENCES.contains(txn, disk)? {
                    ABSENCES.put(txn, disk, &AbsenceRow { since_ms: *now_ms });
                }
            }
        }
        HealingCommand::Back { disks } => disks.iter().for_each(|disk| ABSENCES.delete(txn, disk)),
        HealingCommand::Maintenance {
            scope,
            now_ms,
            until_ms,
        } => {
            let mut rows = MAINTENANCE.get(txn, &())?.unwrap_or_default();
            rows.retain(|row| row.scope != *scope);
            rows.push(MaintenanceRow {
                scope: scope.clone(),
                until_ms: *until_ms,
            });
            rows.retain(|row| row.until_ms > *now_ms);
            if rows.len() > MAX_MAINTENANCES {
                return Err(Refusal::TooLarge.into());
            }
            MAINTENANCE.put(txn, &(), &rows);
        }
        HealingCommand::Pause { paused } => change_pace(txn, |pace| pace.paused = *paused)?,
        HealingCommand::Limit { limit } => change_pace(txn, |pace| pace.limit = *limit)?,
        HealingCommand::Interruptions { forgotten, ended } => {
            require_cluster_level(txn, feature_level::INTERRUPTIONS)?;
            if forgotten.len() + ended.len() > MAX_ABSENCES {
                return Err(Refusal::TooLarge.into());
            }
            forgotten
                .iter()
                .for_each(|part| INTERRUPTIONS.delete(txn, part));
            for (part, interruption) in ended {
                add_interruption(txn, part, *interruption)?;
            }
        }
    }
    Ok(Reply::Done)
}

/// No time counts twice, so repeating this changes nothing.
fn add_interruption(txn: &mut Txn<'_>, part: &Part, new: Interruption) -> Result<(), StoreError> {
    let mut history = INTERRUPTIONS.get(txn, part)?.unwrap_or_default();
    let known_until = history.last().map_or(0, |last| last.until_ms);
    if new.until_ms > known_until {
        let from_ms = new.from_ms.clamp(known_until, new.until_ms);
        history.push(Interruption { from_ms, ..new });
        history.drain(..history.len().saturating_sub(KEPT_INTERRUPTIONS));
        INTERRUPTIONS.put(txn, part, &history);
    }
    Ok(())
}

/// For a restore. What was away, in maintenance or paused when the backup was made says nothing about today.
pub(crate) fn forget_outages(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    ABSENCES.clear(txn)?;
    INTERRUPTIONS.clear(txn)?;
    MAINTENANCE.delete(txn, &());
    change_pace(txn, |pace| pace.paused = false)
}

fn change_pace(txn: &mut Txn<'_>, change: impl FnOnce(&mut RepairPace)) -> Result<(), StoreError> {
    let mut pace = REPAIR_PACE.get(txn, &())?.unwrap_or_default();
    change(&mut pace);
    match pace == RepairPace::default() {
        true => REPAIR_PACE.delete(txn, &()),
        false => REPAIR_PACE.put(txn, &(), &pace),
    }
    Ok(())
}
