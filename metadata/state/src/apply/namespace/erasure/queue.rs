//! Moves the queue of an erasure on, as far as that needs no key: from the named versions to the outcome.

use crate::apply::ApplyError;
use crate::apply::namespace::object_lock;
use crate::apply::namespace::objects::uploads;
use crate::command::CopiedVersion;
use crate::feature_level;
use crate::queries::copies::is_alive;
use crate::queries::erasure::queue::{
    AT_ONCE, DueErasure, Queued, due_erasure, find_row, first_rows, look_at, ready,
};
use crate::queries::versions::find_named;
use crate::reply::{Refusal, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKETS, COPIES, ERASED_NAMES, ERASED_VERSIONS, ERASURE_OUTCOMES, ERASURE_QUEUE, HashedObject,
    OutcomeRow, QueueEnd, QueueKey, QueueStage, QueuedRow, TableKey, prefix_end,
};
use messages::metadata::{ErasureObstacle, ObjectVersion};
use messages::records::RemainingVersion;
use messages::resolution::{Fate, ResolvedName};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most remaining versions, and most buckets, that an outcome names.
const MAX_REMAINING: usize = 20;
const MAX_BUCKETS: usize = 1000;
/// Further versions of a record get no row with their name. Fewer fit into its receipt, which then says so.
const MAX_NAMES: u64 = 3000;

/// Takes the next step. Returns whether the outcome is final. It is refused while others have to act.
pub(in crate::apply) fn advance(
    txn: &mut Txn<'_>,
    (bucket, key): (BucketId, &ObjectKey),
    versions: &[VersionId],
) -> Result<bool, ApplyError> {
    let due = due_erasure(txn)?.ok_or(TransferRefusal::NotDue)?;
    let Some(outcome) = ERASURE_OUTCOMES.get(txn, &due.at)? else {
        // The leader first removes what a cancelled erasure has left.
        if !first_rows(txn, &[])?.is_empty() {
            return Err(TransferRefusal::NotDue.into());
        }
        let object = HashedObject::new(bucket, key);
        let row = QueuedRow {
            at: due.at,
            key: Some(key.clone()),
            is_named: !due.is_listed,
            ..QueuedRow::default()
        };
        for version in versions {
            ERASURE_QUEUE.put(txn, &(QueueStage::Follow, object, *version), &row);
        }
        ERASURE_OUTCOMES.put(txn, &due.at, &OutcomeRow::default());
        return Ok(false);
    };
    if follow(txn)? || end_what_needs_nobody(txn, &due)? {
        return Ok(false);
    }
    if let Some(refusal) = obstacle(txn)? {
        return Err(refusal.into());
    }
    match first_rows(txn, &[])?.first() {
        Some(((QueueStage::Name | QueueStage::Erase, ..), _)) => {
            Err(TransferRefusal::NotDue.into())
        }
        _ => Ok(count(txn, due.at, HashedObject::new(bucket, key), outcome)?),
    }
}

/// What the erasure waits for, if that is not the leader.
pub(in crate::apply) fn obstacle(rows: &impl Rows) -> Result<Option<Refusal>, StoreError> {
    let Some(due) = due_erasure(rows)? else {
        return Ok(None);
    };
    let mut locked = None;
    for found in ready(rows, &due, None) {
        let ((_, object, version), row, key, now) = found?;
        match now {
            Queued::Stored { .. } if due.member.is_some() => {
                return Ok(Some(Refusal::Transfer(TransferRefusal::AwaitsRewrite)));
            }
            Queued::Locked if row.is_named => locked = Some(((object.bucket, key), version)),
            _ => {}
        }
    }
    let found = locked.map(|(key, version)| find_named(rows, &key, ObjectVersion::Id(version)));
    let checked =
        (found.transpose()?.flatten()).map(|it| object_lock::check_removal(rows, it, false));
    match checked {
        Some(Err(ApplyError::Refused(refusal))) => Ok(Some(refusal)),
        Some(Err(ApplyError::Broken(error))) => Err(error),
        _ => Ok(None),
    }
}

/// Refuses a copy whose bytes were read before their erasure.
pub(in crate::apply) fn check_source(
    rows: &impl Rows,
    source: Option<&CopiedVersion>,
) -> Result<(), ApplyError> {
    match source {
        Some(source) if ERASED_VERSIONS.contains(rows, &source.version)? => {
            Err(Refusal::SourceChanged.into())
        }
        _ => Ok(()),
    }
}

/// Adds a new copy to the queue, if its source is there and may have the record.
pub(in crate::apply) fn note_copy(
    txn: &mut Txn<'_>,
    (from, source): (HashedObject, VersionId),
    (bucket, key, version): (BucketId, &ObjectKey, VersionId),
) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::EXACT_ERASURES
        && let Some(row) = find_row(txn, from, source)?
        && row.end != Some(QueueEnd::Clean)
    {
        add(
            txn,
            row.at,
            HashedObject::new(bucket, key),
            version,
            Some(key),
        )?;
    }
    Ok(())
}

pub(super) fn advance_to(txn: &mut Txn<'_>, at: QueueKey, stage: QueueStage, row: &QueuedRow) {
    ERASURE_QUEUE.delete(txn, &at);
    ERASURE_QUEUE.put(txn, &(stage, at.1, at.2), row);
}

pub(super) fn end(
    txn: &mut Txn<'_>,
    at: QueueKey,
    row: QueuedRow,
    end: QueueEnd,
) -> Result<(), StoreError> {
    if matches!(end, QueueEnd::Erased | QueueEnd::Gone) && !is_alive(txn, at.2)? {
        ERASED_VERSIONS.put(txn, &at.2, &());
    }
    let end = Some(end);
    advance_to(txn, at, QueueStage::Done, &QueuedRow { end, ..row });
    Ok(())
}

/// For a version whose key is not known.
pub(super) fn is_gone(
    rows: &impl Rows,
    (_, object, version): QueueKey,
) -> Result<bool, StoreError> {
    Ok(!is_alive(rows, version)? || !BUCKETS.contains(rows, &object.bucket)?)
}

/// Forks keep their keys, so `like` is tried as the key.
fn add(
    txn: &mut Txn<'_>,
    at: (u64, u32),
    object: HashedObject,
    version: VersionId,
    like: Option<&ObjectKey>,
) -> Result<(), StoreError> {
    if find_row(txn, object, version)?.is_none() {
        let key = like.filter(|key| HashedObject::new(object.bucket, key) == object);
        let row = QueuedRow {
            at,
            key: key.cloned(),
            ..QueuedRow::default()
        };
        ERASURE_QUEUE.put(txn, &(QueueStage::Follow, object, version), &row);
    }
    Ok(())
}

/// Adds the next copies. Returns whether there was anything to do.
fn follow(txn: &mut Txn<'_>) -> Result<bool, StoreError> {
    let (waiting, mut room) = (first_rows(txn, &QueueStage::Follow.bytes())?, AT_ONCE);
    let has_work = !waiting.is_empty();
    for (at @ (_, object, version), mut row) in waiting {
        let prefix = (object, version).bytes();
        let end = prefix_end(&prefix).ok_or(StoreError::Damaged)?;
        let after = |last| [(object, version, last).bytes(), vec![0]].concat();
        let copies = COPIES.entries_between(txn, &row.followed.map_or(prefix, after), &end);
        let copies: Vec<_> = copies.take(room).collect::<Result<_, _>>()?;
        room -= copies.len();
        for ((.., copy), record) in copies {
            add(txn, row.at, record.to, copy, row.key.as_ref())?;
            row.followed = Some(copy);
        }
        if room == 0 {
            ERASURE_QUEUE.put(txn, &at, &row);
            break;
        }
        let stage = (row.key.as_ref()).map_or(QueueStage::Name, |_| QueueStage::Erase);
        advance_to(txn, at, stage, &row);
    }
    Ok(has_work)
}

/// Returns whether there was anything to do.
fn end_what_needs_nobody(txn: &mut Txn<'_>, due: &DueErasure) -> Result<bool, ApplyError> {
    let mut has_work = false;
    for (at, row) in first_rows(txn, &QueueStage::Name.bytes())? {
        if is_gone(txn, at)? {
            end(txn, at, row, QueueEnd::Gone)?;
            has_work = true;
        }
    }
    let is_waiting = obstacle(txn)?.is_some();
    let first: Vec<_> = ready(txn, due, None).collect::<Result<_, _>>()?;
    for (at, row, key, now) in first {
        let ended = match now {
            Queued::Gone => QueueEnd::Gone,
            Queued::Note => QueueEnd::Clean,
            // Otherwise anybody who may copy the record could stop its erasure everywhere.
            Queued::Locked if !row.is_named => QueueEnd::Remains(ErasureObstacle::Locked),
            // Its writer may begin again at once. While the erasure waits, that would never end.
            Queued::Upload if is_waiting => continue,
            Queued::Upload => {
                uploads::abort_one(txn, at.1.bucket, &key, at.2)?;
                // Nobody has looked for a member in it.
                (due.member.as_ref()).map_or(QueueEnd::Erased, |_| QueueEnd::Gone)
            }
            Queued::Locked | Queued::Stored { .. } => continue,
        };
        end(txn, at, row, ended)?;
        has_work = true;
    }
    Ok(has_work)
}

/// Looks once more at the next versions that are done, and counts them. Returns whether they were the last.
fn count(
    txn: &mut Txn<'_>,
    at: (u64, u32),
    record: HashedObject,
    mut outcome: OutcomeRow,
) -> Result<bool, StoreError> {
    let done = first_rows(txn, &QueueStage::Done.bytes())?;
    outcome.is_final = done.len() < AT_ONCE;
    for (key @ (_, object, version), row) in done {
        ERASURE_QUEUE.delete(txn, &key);
        let is_stored = match &row.key {
            Some(name) => !matches!(look_at(txn, object, name, version)?, Queued::Gone),
            None => !is_gone(txn, key)?,
        };
        let obstacle = match row.end.ok_or(StoreError::Damaged)? {
            QueueEnd::Clean => continue,
            // Its owner may have deleted it since.
            QueueEnd::Remains(obstacle) => is_stored.then_some(obstacle),
            QueueEnd::Erased | QueueEnd::Gone => is_stored.then_some(ErasureObstacle::StillStored),
        };
        let bucket = object.bucket;
        let is_erased_copy = row.end == Some(QueueEnd::Erased) && object != record;
        if (is_erased_copy || obstacle.is_some()) && outcome.erased + outcome.remaining < MAX_NAMES
        {
            note_name(txn, (at.0, at.1, version), (bucket, row.key), obstacle)?;
        }
        if let Some(obstacle) = obstacle {
            outcome.remaining += 1;
            outcome.first_remaining.push(RemainingVersion {
                bucket,
                version,
                obstacle,
            });
            outcome.first_remaining.truncate(MAX_REMAINING);
        } else {
            outcome.erased += u64::from(row.end == Some(QueueEnd::Erased));
        }
        if let Err(place) = outcome.buckets.binary_search(&bucket)
            && outcome.buckets.len() < MAX_BUCKETS
        {
            outcome.buckets.insert(place, bucket);
        }
    }
    ERASURE_OUTCOMES.put(txn, &at, &outcome);
    Ok(outcome.is_final)
}

/// For the receipt.
fn note_name(
    txn: &mut Txn<'_>,
    at: (u64, u32, VersionId),
    (bucket, key): (BucketId, Option<ObjectKey>),
    obstacle: Option<ErasureObstacle>,
) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::NAMED_TAKEDOWNS {
        let fate = match obstacle {
            None => Fate::Copy,
            Some(ErasureObstacle::Locked) => Fate::Locked,
            Some(_) => Fate::Outstanding,
        };
        let name = ResolvedName {
            bucket: BUCKETS.get(txn, &bucket)?.map(|row| row.bucket.name),
            id: Some(bucket),
            key,
            versions: vec![at.2],
            obstacle,
            ..ResolvedName::new(fate)
        };
        ERASED_NAMES.put(txn, &at, &name);
    }
    Ok(())
}
