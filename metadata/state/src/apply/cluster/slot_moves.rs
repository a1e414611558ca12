//! Moves slots from disk to disk, with one compare-and-set at the start and one at the end.
//!
//! ```text
//! open --begin--> closed, the slot moves --end--> open: the slot is on the other disk, or still on the same one
//! ```
//!
//! The namespace half and the target disk make the move safe in between (`docs/design/placement.md`, "Moving a slot").

use crate::apply::cluster::{may_hold_slots, raise_table_version};
use crate::apply::{ApplyResult, level_checks};
use crate::command::{BeginMove, EndMove};
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{BALANCING, BALANCING_STOPPED, DISKS, DRAINS, DrainRow, GROUPS, REPLACEMENTS};
use types::id::DiskId;
use types::placement::{Epoch, Group, GroupMember, GroupState, SlotMove};

/// Most moves that one command begins or ends.
pub const MAX_MOVES: usize = 500;

pub(in crate::apply) fn drain(txn: &mut Txn<'_>, disk: DiskId, drain: bool) -> ApplyResult {
    if !DISKS.contains(txn, &disk)? {
        return Err(Refusal::NoSuchDisk.into());
    }
    match drain {
        true => DRAINS.put(txn, &disk, &DrainRow::default()),
        false => DRAINS.delete(txn, &disk),
    }
    Ok(Reply::Done)
}

pub(in crate::apply) fn remove(txn: &mut Txn<'_>, disk: DiskId) -> ApplyResult {
    let row = DRAINS.get(txn, &disk)?.ok_or(Refusal::DiskInUse)?;
    if row.removed {
        return Ok(Reply::Done);
    }
    let has_slot = |group: &Group| {
        group
            .slots()
            .any(|(slot, _)| group.is_assigned_to(slot, disk))
    };
    if any_group(txn, has_slot)? {
        return Err(Refusal::DiskInUse.into());
    }
    DISKS.delete(txn, &disk);
    DRAINS.put(txn, &disk, &DrainRow { removed: true });
    raise_table_version(txn)?;
    Ok(Reply::Done)
}

/// Whether any group matches.
pub(crate) fn any_group(txn: &Txn<'_>, is: impl Fn(&Group) -> bool) -> Result<bool, StoreError> {
    for group in GROUPS.scan(txn, &[]) {
        if is(&group?.1) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(in crate::apply) fn balance(txn: &mut Txn<'_>, on: bool) -> ApplyResult {
    match on {
        true => {
            BALANCING.put(txn, &(), &());
            BALANCING_STOPPED.delete(txn, &());
        }
        false => BALANCING.delete(txn, &()),
    }
    Ok(Reply::Done)
}

pub(in crate::apply) fn stop_balancing(txn: &mut Txn<'_>) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::AUTOMATIC_LAYOUT)?;
    BALANCING_STOPPED.put(txn, &(), &());
    balance(txn, false)
}

/// Carries out those changes that are still possible, under one new version of the group table.
pub(in crate::apply) fn apply_moves<T>(
    txn: &mut Txn<'_>,
    moves: &[T],
    change: fn(&Txn<'_>, &T) -> Result<Option<Group>, StoreError>,
) -> ApplyResult {
    if moves.len() > MAX_MOVES {
        return Err(Refusal::TooLarge.into());
    }
    let mut changed = false;
    for one in moves {
        if let Some(group) = change(&*txn, one)? {
            GROUPS.put(txn, &group.id, &group);
            changed = true;
        }
    }
    if changed {
        raise_table_version(txn)?;
    }
    Ok(Reply::Done)
}

/// The group with the slot marked as moving. `None` when the group has changed, or the target disk takes no slots.
pub(in crate::apply) fn begin(
    txn: &Txn<'_>,
    begin: &BeginMove,
) -> Result<Option<Group>, StoreError> {
    let BeginMove {
        slot, to, expects, ..
    } = *begin;
    let Some(mut group) = GROUPS.get(txn, &begin.group)? else {
        return Ok(None);
    };
    let fits = group.epoch == expects
        && group.moving.is_none()
        && usize::from(slot.0) < group.members.len()
        && !group.contains_disk(to)
        && may_hold_slots(txn, to, group.profile)?
        && !DRAINS.contains(txn, &to)?;
    group.epoch = Epoch(expects.0 + 1);
    group.admission = GroupState::Closed;
    group.moving = Some(SlotMove { slot, to });
    Ok(fits.then_some(group))
}

/// The group, open again. `None` when the group has changed, or the target disk is lost.
pub(in crate::apply) fn end(txn: &Txn<'_>, end: &EndMove) -> Result<Option<Group>, StoreError> {
    let group = GROUPS.get(txn, &end.group)?;
    let rises = |group: &Group| group.epoch == end.expects && end.epoch > group.epoch;
    let Some(mut group) = group.filter(rises) else {
        return Ok(None);
    };
    if end.taken {
        let Some(SlotMove { slot, to }) = group.moving else {
            return Ok(None);
        };
        if REPLACEMENTS.contains(txn, &to)? {
            return Ok(None);
        }
        group.members[usize::from(slot.0)] = GroupMember {
            disk: to,
            joined: end.epoch,
        };
    }
    group.epoch = end.epoch;
    reopen_group(&mut group);
    Ok(Some(group))
}

/// Opens the group: none of its slots moves any more.
pub(crate) fn reopen_group(group: &mut Group) {
    group.admission = GroupState::Open;
    group.moving = None;
}
