//! Destroys what was deleted: removes the ring keys that open its keys in old logs, snapshots and backups.
//!
//! ```text
//! asked --another operator--> approved --waiting time--> begun --nothing left under old ring keys--> erasing --> done
//!                                `--Cancel--> gone
//! ```
//!
//! What the operators have named is deleted between the waiting time and the beginning
//! ([`crate::apply::destruction`]). From the beginning on, only sealed rows have its names.
//!
//! Invariant: a ring key is removed only when no row is sealed under it, and a recovery key that opens it was
//! replaced, whatever the leader believes.

mod list;

use super::{allocate_ids, approvals, ring_key};
use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::DestructionCommand;
use crate::feature_level;
use crate::queries::erasure::targets::has_stale_list;
use crate::queries::ring_seals::{is_ready_to_remove_keys, keepable_key, open_destruction};
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    APPROVALS, ClusterIdKind, DESTRUCTIONS, DestructionRow, KEKS, KekRow, RECOVERY, RING_KEY,
    RingRow, SEALED_TARGETS, SealedAccount, TableKey,
};
use bytes::Bytes;
use messages::approvals::ApprovalSubject;
use messages::destruction::{DestructionTarget, MAX_REASON, MAX_TARGETS, MAX_WAIT_MS};
use messages::metadata::WallTime;
use messages::records::MAX_RECORD_VERSIONS;
use messages::takedown::ListSummary;
use types::id::BucketId;

pub(in crate::apply) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &DestructionCommand,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::DESTRUCTIONS)?;
    match command {
        DestructionCommand::Ask {
            by,
            reason,
            after_ms,
            targets,
        } => ask(txn, wall, (*by, reason), *after_ms, targets, None),
        DestructionCommand::List(command) => list::apply(txn, wall, command),
        DestructionCommand::Cancel { number } => {
            let row = open(txn, *number)?;
            if row.begun.is_some() {
                return Err(Refusal::NoSuchDestruction.into());
            }
            let sealed = SEALED_TARGETS.entries(txn, &number.bytes());
            for (key, _) in sealed.collect::<Result<Vec<_>, _>>()? {
                SEALED_TARGETS.delete(txn, &key);
            }
            DESTRUCTIONS.delete(txn, number);
            Ok(Reply::Done)
        }
        DestructionCommand::SealTarget {
            number,
            index,
            sealed,
        } => seal_target(txn, *number, *index, sealed),
        DestructionCommand::Begin { number } => begin(txn, wall, *number),
        DestructionCommand::Erase { number } => remove_ring_keys(txn, *number),
        DestructionCommand::Erased { number, by } => {
            let mut row = open(txn, *number)?;
            row.erased.retain(|known| known.node != by.node);
            row.erased.push(*by);
            DESTRUCTIONS.put(txn, number, &row);
            Ok(Reply::Done)
        }
        DestructionCommand::End { number, uncleared } => {
            let mut row = open(txn, *number)?;
            if row.below == 0 {
                return Err(Refusal::NoSuchDestruction.into());
            }
            if !row.old_recovery_keys.is_empty() {
                // The replaced recovery key knows the ring key in use.
                ring_key::make_due(txn)?;
            }
            row.ended = Some(wall);
            row.uncleared_disks.clone_from(uncleared);
            DESTRUCTIONS.put(txn, number, &row);
            Ok(Reply::Done)
        }
    }
}

/// A destruction that is not done.
fn open(rows: &impl Rows, number: u64) -> Result<DestructionRow, ApplyError> {
    let row = DESTRUCTIONS.get(rows, &number)?;
    let row = row.filter(|row| row.ended.is_none());
    Ok(row.ok_or(Refusal::NoSuchDestruction)?)
}

pub(super) fn ask(
    txn: &mut Txn<'_>,
    wall: WallTime,
    (by, reason): (u64, &str),
    after_ms: u64,
    targets: &[DestructionTarget],
    list: Option<&ListSummary>,
) -> ApplyResult {
    let is_set = targets.len() <= MAX_TARGETS && targets.is_sorted_by(|one, next| one < next);
    if !approvals::is_reason(reason, MAX_REASON) || after_ms > MAX_WAIT_MS || !is_set {
        return Err(Refusal::BadDestruction.into());
    }
    if targets.iter().any(DestructionTarget::is_record) {
        require_cluster_level(txn, feature_level::TRANSFERS)?;
    }
    check_versions(txn, targets)?;
    if open_destruction(txn)?.is_some() {
        return Err(Refusal::DestructionRuns.into());
    }
    let subject = match list.cloned() {
        Some(list) => ApprovalSubject::EraseList { after_ms, list },
        None => ApprovalSubject::Destroy {
            after_ms,
            targets: targets.to_vec(),
        },
    };
    if let Some(waits) = approvals::decide(txn, by, &subject, reason)? {
        return Ok(waits);
    }
    let reason = match feature_level::of_cluster(txn)? >= feature_level::NAMED_TAKEDOWNS {
        true => approvals::first_reason(txn, by, &subject)?.unwrap_or_else(|| reason.to_owned()),
        false => reason.to_owned(),
    };
    let row = DestructionRow {
        reason,
        operators: approvals::both(txn, by, &subject)?,
        approved: wall,
        begins_ms: cluster_time_ms(txn)?.saturating_add(after_ms),
        begun: None,
        below: 0,
        erased: Vec::new(),
        ended: None,
        targets: targets.to_vec(),
        gone: 0,
        old_recovery_keys: Vec::new(),
        uncleared_disks: Vec::new(),
        list: list.cloned(),
        sealed: 0,
    };
    let number = allocate_ids(txn, ClusterIdKind::Approval, 1)?;
    DESTRUCTIONS.put(txn, &number, &row);
    Ok(Reply::Done)
}

/// From feature level 9 on, and only then, each record names its object versions.
fn check_versions(rows: &impl Rows, targets: &[DestructionTarget]) -> Result<(), ApplyError> {
    let lists = || targets.iter().map(DestructionTarget::versions);
    let count: usize = lists().map(<[_]>::len).sum();
    if count > MAX_RECORD_VERSIONS || !lists().all(|list| list.is_sorted_by(|a, b| a < b)) {
        return Err(Refusal::BadDestruction.into());
    }
    let is_exact = feature_level::of_cluster(rows)? >= feature_level::EXACT_ERASURES;
    match is_exact {
        false if count > 0 => Err(Refusal::LevelTooLow.into()),
        true if targets.iter().any(DestructionTarget::is_inexact) => {
            Err(TransferRefusal::Inexact.into())
        }
        _ => Ok(()),
    }
}

/// A destruction that has not begun, and whose waiting time is over.
pub(in crate::apply) fn due(rows: &impl Rows, number: u64) -> Result<DestructionRow, ApplyError> {
    let row = open(rows, number)?;
    match row.begun.is_none() && cluster_time_ms(rows)? >= row.begins_ms {
        true => Ok(row),
        false => Err(Refusal::NoSuchDestruction.into()),
    }
}

/// Notes that the next target is gone.
pub(in crate::apply) fn target_is_gone(txn: &mut Txn<'_>, number: u64) -> Result<(), ApplyError> {
    let mut row = due(txn, number)?;
    row.gone += 1;
    DESTRUCTIONS.put(txn, &number, &row);
    Ok(())
}

/// Repeating this changes nothing.
fn begin(txn: &mut Txn<'_>, wall: WallTime, number: u64) -> ApplyResult {
    if open(txn, number)?.begun.is_some() {
        return Ok(Reply::Done);
    }
    let mut row = due(txn, number)?;
    if !row.is_deleted() || !row.unsealed().is_empty() || has_stale_list(txn)? {
        return Err(Refusal::NoSuchDestruction.into());
    }
    let ring = RING_KEY.get(txn, &())?.unwrap_or_default();
    // As if a server with the key in use had been removed.
    let removed = ring.removed.saturating_add(1);
    RING_KEY.put(txn, &(), &RingRow { removed, ..ring });
    row.begun = Some((wall, removed));
    DESTRUCTIONS.put(txn, &number, &row);
    if feature_level::of_cluster(txn)? >= feature_level::SEALED_TARGETS {
        remove_plain_names(txn)?;
    }
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
fn seal_target(txn: &mut Txn<'_>, number: u64, index: u32, sealed: &Bytes) -> ApplyResult {
    require_cluster_level(txn, feature_level::SEALED_TARGETS)?;
    let row = DESTRUCTIONS.get(txn, &number)?;
    if row.is_none_or(|row| index as usize >= row.targets.len()) {
        return Err(Refusal::NoSuchDestruction.into());
    }
    if !SEALED_TARGETS.contains(txn, &(number, index))? {
        SEALED_TARGETS.put(txn, &(number, index), sealed);
    }
    Ok(Reply::Done)
}

/// Removes the targets from each destruction that has them all in sealed rows, and the requests for destructions.
fn remove_plain_names(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let all: Vec<_> = DESTRUCTIONS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (number, mut row) in all {
        let sealed = SEALED_TARGETS.scan(txn, &number.bytes());
        if !row.targets.is_empty() && sealed.count() == row.targets.len() {
            (row.targets, row.gone) = (Vec::new(), 0);
            DESTRUCTIONS.put(txn, &number, &row);
        }
    }
    let requests: Vec<_> = APPROVALS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (number, row) in requests {
        if matches!(
            row.subject,
            ApprovalSubject::Destroy { .. } | ApprovalSubject::EraseList { .. }
        ) {
            APPROVALS.delete(txn, &number);
        }
    }
    Ok(())
}

/// Repeating this changes nothing.
fn remove_ring_keys(txn: &mut Txn<'_>, number: u64) -> ApplyResult {
    let mut row = open(txn, number)?;
    if row.below > 0 {
        return Ok(Reply::Done);
    }
    let ring = RING_KEY.get(txn, &())?.unwrap_or_default();
    let recovery = RECOVERY.get(txn, &())?.unwrap_or_default();
    if !is_ready_to_remove_keys(txn, &row, &ring)? || recovery.is_stale_for(number) {
        return Err(Refusal::StillSealed.into());
    }
    row.old_recovery_keys = recovery.retired;
    row.below = ring.used;
    DESTRUCTIONS.put(txn, &number, &row);
    let oldest = ring.used;
    RING_KEY.put(txn, &(), &RingRow { oldest, ..ring });
    Ok(Reply::Done)
}

/// Seals a row of a user again.
pub(in crate::apply) fn reseal(
    txn: &mut Txn<'_>,
    was: &SealedAccount,
    now: &SealedAccount,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::DESTRUCTIONS)?;
    now.replace(txn, was)?;
    Ok(Reply::Done)
}

/// Keeps a bucket's key under another ring key, unless it is gone or a removed server knows it.
pub(in crate::apply) fn rewrap_kek(
    txn: &mut Txn<'_>,
    key: (BucketId, u32),
    wrapped: &Bytes,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::INTACT_KEYS)?;
    keepable_key(txn, key)?.ok_or(Refusal::KekRetired)?;
    let wrapped = wrapped.clone();
    KEKS.put(txn, &key, &KekRow { wrapped });
    Ok(Reply::Done)
}
