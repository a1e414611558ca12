//! Holds the shards of dead blobs for the newest scheduled backup, so that a restore from it undoes deletions.
//!
//! ```text
//! dead --reclaim delay--> a backup may name it? --no--> condemned
//!   ^                             | yes
//!   `--------- release ---------- held
//! ```
//!
//! The backups are recorded in a row. So the hold survives a change of leader, and does not depend on an answer from the
//! server that has the backup. A held blob is repaired and moved like a living blob. A released blob takes the ordinary
//! way to its condemnation, and is never held again. Nothing here removes a shard.

use super::BLOBS_PER_COMMAND;
use crate::apply::{ApplyResult, level_checks};
use crate::command::HoldCommand;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BACKUP_HOLD, BLOBS, BackupHoldRow, BlobRowLocation, DEAD_BLOBS, DeadBlobRow, HELD_BLOBS,
    HeldBlobRow, HoldingBackup, REVISION, TableKey,
};
use messages::metadata::WallTime;
use messages::recoding::stored_bytes;
use messages::recovery::EarlyRelease;
use types::id::BlobId;

/// Rows that holding a blob changes: its death, and its row among the held blobs.
pub(super) const ROWS_OF_HOLDING: usize = 2;
/// Bounds the row. The oldest backups are kept, because they undo the most.
const MAX_EARLIER_BACKUPS: usize = 8;

pub(in crate::apply) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &HoldCommand,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::HELD_SHARDS)?;
    let mut hold = BACKUP_HOLD.get(txn, &())?.unwrap_or_default();
    let (now_ms, revision) = (cluster_time_ms(txn)?, REVISION.get(txn, &())?.unwrap_or(0));
    match command {
        HoldCommand::Begin { name, server } => {
            let unfinished = hold.writing.replace(HoldingBackup {
                name: name.clone(),
                server: *server,
                began: revision,
                began_ms: now_ms,
                completed: None,
                released_early: None,
            });
            if unfinished.is_some() {
                hold.check_again();
            }
        }
        HoldCommand::Complete {
            name,
            ring,
            recovery_key,
        } => {
            if let Some(mut backup) = hold.writing.take_if(|it| it.name == *name) {
                backup.completed = Some(revision);
                hold.earlier.extend(hold.newest.take());
                hold.earlier.truncate(MAX_EARLIER_BACKUPS);
                (hold.newest, hold.keys) = (Some(backup), (*ring, *recovery_key));
                hold.check_again();
            }
        }
        HoldCommand::Abandon { name } => {
            if hold.writing.take_if(|it| it.name == *name).is_some() {
                hold.check_again();
            }
        }
        HoldCommand::Expire {
            began_before_ms,
            earlier_before_ms,
        } => {
            hold.earlier.retain(|it| it.began_ms >= *earlier_before_ms);
            hold.newest.take_if(|it| it.began_ms < *began_before_ms);
            hold.writing.take_if(|it| it.began_ms < *began_before_ms);
            hold.check_again();
        }
        HoldCommand::Destroy => {
            hold.destruction = Some((now_ms, revision));
            hold.forget_backups();
        }
        HoldCommand::ReleaseUnnamed => release_unnamed(txn, &mut hold)?,
        HoldCommand::ReleaseEarly { disk } => {
            let (disk, at) = (*disk, wall);
            release_early(txn, &mut hold, EarlyRelease { disk, at })?;
        }
    }
    BACKUP_HOLD.put(txn, &(), &hold);
    Ok(Reply::Done)
}

/// Holds a dead blob if a backup may name it. Returns whether it did. The caller stores `hold`.
pub(super) fn hold_if_named(
    txn: &mut Txn<'_>,
    hold: &mut BackupHoldRow,
    (died_ms, id): (u64, BlobId),
    death: DeadBlobRow,
) -> Result<bool, StoreError> {
    if hold.backups().next().is_none() {
        return Ok(false);
    }
    let blob = BLOBS.get(txn, &id)?.ok_or(StoreError::Damaged)?;
    // A backup contains the bytes of inline blobs.
    let BlobRowLocation::Runs { profile, .. } = blob.place else {
        return Ok(false);
    };
    let held = HeldBlobRow {
        born: blob.born,
        died: death.born,
        died_ms,
        bytes: stored_bytes(blob.length, profile),
    };
    let is_named = hold.backups().any(|backup| backup.may_name(&held));
    if !is_named || blob.condemned.is_some() || blob.is_beyond_repair() {
        return Ok(false);
    }
    DEAD_BLOBS.delete(txn, &(died_ms, id));
    HELD_BLOBS.put(txn, &id, &held);
    hold.held.add(held.bytes);
    Ok(true)
}

/// Releases a blob that is beyond repair, if it is held. Its repairs would otherwise stay pending, and block drains.
/// Returns whether it was held.
pub(in crate::apply) fn release_lost(txn: &mut Txn<'_>, id: BlobId) -> Result<bool, StoreError> {
    let Some(blob) = HELD_BLOBS.get(txn, &id)? else {
        return Ok(false);
    };
    let mut hold = BACKUP_HOLD.get(txn, &())?.ok_or(StoreError::Damaged)?;
    release(txn, &mut hold, id, &blob);
    BACKUP_HOLD.put(txn, &(), &hold);
    Ok(true)
}

/// The revision at which the parts of an object count as dead, if the object was deleted before the last destruction
/// began. Parts are swept late, so a backup from after that beginning would otherwise hold them.
pub(super) fn destroyed_at(txn: &Txn<'_>, deleted_ms: u64) -> Result<Option<u64>, StoreError> {
    let destruction = BACKUP_HOLD.get(txn, &())?.and_then(|it| it.destruction);
    Ok(destruction.and_then(|(began_ms, revision)| (deleted_ms <= began_ms).then_some(revision)))
}

fn release_unnamed(txn: &mut Txn<'_>, hold: &mut BackupHoldRow) -> Result<(), StoreError> {
    let Some(from) = hold.unchecked_from else {
        return Ok(());
    };
    let page = held_from(txn, from, BLOBS_PER_COMMAND + 1)?;
    hold.unchecked_from = page.get(BLOBS_PER_COMMAND).map(|(id, _)| *id);
    for (id, blob) in page.iter().take(BLOBS_PER_COMMAND) {
        if !hold.backups().any(|backup| backup.may_name(blob)) {
            release(txn, hold, *id, blob);
        }
    }
    Ok(())
}

fn release_early(
    txn: &mut Txn<'_>,
    hold: &mut BackupHoldRow,
    cause: EarlyRelease,
) -> Result<(), StoreError> {
    for (id, blob) in held_from(txn, BlobId::new(0), BLOBS_PER_COMMAND)? {
        let complete = hold.newest.iter_mut().chain(&mut hold.earlier);
        for backup in complete.chain(&mut hold.writing) {
            if backup.may_name(&blob) {
                backup.released_early = Some(cause);
            }
        }
        release(txn, hold, id, &blob);
    }
    Ok(())
}

fn release(txn: &mut Txn<'_>, hold: &mut BackupHoldRow, id: BlobId, blob: &HeldBlobRow) {
    HELD_BLOBS.delete(txn, &id);
    // No backup names a blob that died at revision 0.
    DEAD_BLOBS.put(txn, &(blob.died_ms, id), &DeadBlobRow { born: 0 });
    hold.held.remove(blob.bytes);
}

fn held_from(
    txn: &Txn<'_>,
    from: BlobId,
    most: usize,
) -> Result<Vec<(BlobId, HeldBlobRow)>, StoreError> {
    let rows = HELD_BLOBS.entries_between(txn, &from.bytes(), &[0xff; 9]);
    rows.take(most).collect()
}
