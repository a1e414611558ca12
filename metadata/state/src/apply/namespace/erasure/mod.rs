//! Erases a record from the object versions that two operators have named, and from their copies.
//!
//! ```text
//! named versions --> follow --> name --> erase --> done --> verified and counted: the outcome
//!                     ^  `--copies--.      |
//!                     `-------------+------'  a copy that is made meanwhile
//! ```
//!
//! Invariants: a version enters the queue only because the operators have named it, or because it was copied from one in
//! the queue. Nothing outside the queue is erased, whatever the leader believes. A copy of a version in the queue enters
//! it with its commit, and a copy of an erased version is refused.

pub(in crate::apply) mod by_key;
pub(in crate::apply) mod marks;
pub(in crate::apply) mod queue;
mod replace;

use super::datasets::lineage;
use super::object_lock;
use super::versions::commands as version_commands;
use crate::apply::{ApplyError, ApplyResult, transfers};
use crate::command::{EraseStep, ReplaceVersion};
use crate::feature_level;
use crate::queries::erasure::queue::{
    DueErasure, due_erasure, first_rows, stale_names, stale_rows,
};
use crate::queries::versions::{self, VersionCursor, find_named, find_object};
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKETS, COPIES, CopyRow, ERASED_NAMES, ERASURE_QUEUE, HashedObject, QueueEnd, QueueKey,
    QueueStage, QueuedRow, TableKey, VERSION_IDS, prefix_end,
};
use messages::metadata::{ErasureObstacle, ObjectVersion};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most delete markers that go with the last object version of their key.
const MAX_MARKERS: usize = 50;

/// Repeating a step changes nothing, or is refused.
pub(in crate::apply) fn step(txn: &mut Txn<'_>, step: &EraseStep) -> ApplyResult {
    match step {
        EraseStep::Name { object, key } => name(txn, *object, key.as_ref())?,
        EraseStep::Remove { object, version } => remove(txn, *object, *version)?,
        EraseStep::Judge { object, verdict } => {
            let (due, at, row) = due_row(txn, *object, verdict.version)?;
            if !due.takes(verdict) {
                return Err(TransferRefusal::NotDue.into());
            }
            let end = verdict.obstacle.map_or(QueueEnd::Clean, QueueEnd::Remains);
            queue::end(txn, at, row, end)?;
        }
        EraseStep::Mark(mark) => marks::add(txn, mark)?,
        EraseStep::Forget => {
            for at in stale_rows(txn)? {
                ERASURE_QUEUE.delete(txn, &at);
            }
            for at in stale_names(txn)? {
                ERASED_NAMES.delete(txn, &at);
            }
        }
    }
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
pub(in crate::apply) fn replace(txn: &mut Txn<'_>, command: &ReplaceVersion) -> ApplyResult {
    if VERSION_IDS.contains(txn, &command.new)? {
        return Ok(Reply::Done);
    }
    if feature_level::of_namespace(txn)? < feature_level::EXACT_ERASURES {
        return by_key::replace(txn, command);
    }
    let object = HashedObject::new(command.bucket, &command.key);
    let (due, at, row) = due_row(txn, object, command.old)?;
    let born = replace::version(txn, command, due.member.is_some())?;
    if feature_level::of_namespace(txn)? >= feature_level::ERASURE_COUNTS {
        let mut bucket = BUCKETS
            .get(txn, &command.bucket)?
            .ok_or(StoreError::Damaged)?;
        bucket.erasures += 1;
        BUCKETS.put(txn, &command.bucket, &bucket);
    }
    if !command.keeps_bytes {
        let key = (command.bucket, command.key.clone());
        lineage::note_erasure(txn, (due.at.0, command.old), &key, command.new)?;
        transfers::exports::outdate(txn, command.bucket, &command.key, command.new)?;
    }
    if due.member.is_some() {
        // Later erasures find the new version from the old one, and its rewritten copies through that.
        let to = object;
        COPIES.put(
            txn,
            &(object, command.old, command.new),
            &CopyRow {
                to,
                born,
                is_whole: true,
            },
        );
        let unverified = QueuedRow {
            is_rewritten: true,
            followed: None,
            ..row.clone()
        };
        ERASURE_QUEUE.put(txn, &(QueueStage::Erase, object, command.new), &unverified);
    }
    let end = match command.keeps_bytes {
        true => QueueEnd::Gone,
        false => QueueEnd::Erased,
    };
    queue::end(txn, at, row, end)?;
    Ok(Reply::Done)
}

/// The row of a version that the erasure which is due is ready to erase.
fn due_row(
    rows: &impl Rows,
    object: HashedObject,
    version: VersionId,
) -> Result<(DueErasure, QueueKey, QueuedRow), ApplyError> {
    let at = (QueueStage::Erase, object, version);
    match (due_erasure(rows)?, ERASURE_QUEUE.get(rows, &at)?) {
        (Some(due), Some(row)) if row.at == due.at => Ok((due, at, row)),
        _ => Err(TransferRefusal::NotDue.into()),
    }
}

fn name(
    txn: &mut Txn<'_>,
    object: HashedObject,
    key: Option<&ObjectKey>,
) -> Result<(), ApplyError> {
    if key.is_some_and(|key| HashedObject::new(object.bucket, key) != object) {
        return Err(TransferRefusal::NotDue.into());
    }
    for (at, row) in first_rows(txn, &(QueueStage::Name, object).bytes())? {
        match key.cloned() {
            key @ Some(_) => {
                queue::advance_to(txn, at, QueueStage::Erase, &QueuedRow { key, ..row })
            }
            None if queue::is_gone(txn, at)? => queue::end(txn, at, row, QueueEnd::Gone)?,
            None => queue::end(
                txn,
                at,
                row,
                QueueEnd::Remains(ErasureObstacle::StillStored),
            )?,
        }
    }
    Ok(())
}

fn remove(txn: &mut Txn<'_>, object: HashedObject, version: VersionId) -> Result<(), ApplyError> {
    let (due, at, row) = due_row(txn, object, version)?;
    let key = (object.bucket, row.key.clone().ok_or(StoreError::Damaged)?);
    let found = find_named(txn, &key, ObjectVersion::Id(version))?;
    let found = found.filter(|_| due.member.is_none());
    let removable = object_lock::check_removal(txn, found.ok_or(TransferRefusal::NotDue)?, false)?;
    let bucket = BUCKETS.get(txn, &key.0)?.ok_or(Refusal::NoSuchBucket)?;

    lineage::note_erasure(txn, (row.at.0, version), &key, version)?;
    version_commands::remove(txn, bucket.named, removable)?;
    remove_lone_markers(txn, bucket.named, &key)?;
    if find_object(txn, &key, version)?.is_none() {
        queue::end(txn, at, row, QueueEnd::Erased)?;
    }
    Ok(())
}

/// Delete markers that hide nothing would keep the record's name.
fn remove_lone_markers(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
) -> Result<(), ApplyError> {
    let end = prefix_end(&key.bytes()).ok_or(StoreError::Damaged)?;
    let left = versions::walk(txn, &VersionCursor::at(key.bytes()), &end);
    let left: Vec<_> = left.take(MAX_MARKERS + 1).collect::<Result<_, _>>()?;
    if left.len() <= MAX_MARKERS && left.iter().all(|found| found.version.is_marker()) {
        // The oldest goes first, so that none becomes current in between.
        for marker in left.into_iter().rev() {
            let removable = object_lock::check_removal(txn, marker, false)?;
            version_commands::remove(txn, named, removable)?;
        }
    }
    Ok(())
}
