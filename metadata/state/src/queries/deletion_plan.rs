//! Counts what the deletion of an object, a bucket or a data set version would delete, page by page.

use crate::queries::copies::has_copy;
use crate::queries::erasure::key_timeline::KeyTimeline;
use crate::queries::past_states::{end_of_sharers, kept_states};
use crate::queries::transfers::is_needed_by_mirror;
use crate::queries::versions::{self, VersionCursor};
use crate::reply::TransferRefusal;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BLOBS, BUCKETS, CLOCK, DATASETS, DROPPED_DATASETS, Descending, HashedObject, HeadRow, KEPT_BY,
    KEPT_HEADS, KeptVersion, NAMED_REVISIONS, PARTS, TableKey, prefix_end,
};
use messages::destruction::{DeletionPlan, DestructionTarget, PlanPosition};
use messages::metadata::{LegalHold, MetadataError};
use types::id::{BlobId, BucketId, VersionId};
use types::name::ObjectKey;

/// Most versions that a page reads. No log entry is applied meanwhile.
const MAX_READ: usize = 1000;

/// Adds a page to a plan. Its `next` says where to begin, and then where to go on. `after_ms` is how long the deletion
/// waits. The inner error is that of [`refusal`].
///
/// # Errors
/// When the store is broken.
pub fn count_page(
    rows: &impl Rows,
    target: &DestructionTarget,
    after_ms: u64,
    plan: &mut DeletionPlan,
) -> Result<Result<(), MetadataError>, StoreError> {
    if let Some(refusal) = refusal(rows, target)? {
        return Ok(Err(refusal));
    }
    let (bucket, first) = match target {
        DestructionTarget::Dataset { id, .. } => return count_own(rows, target, *id, plan).map(Ok),
        DestructionTarget::Object { bucket, key, .. }
        | DestructionTarget::Record { bucket, key, .. } => {
            (*bucket, (*bucket, key.clone()).bytes())
        }
        DestructionTarget::Bucket { id, .. } => (*id, id.bytes()),
    };
    let from = match plan.next.take() {
        Some(PlanPosition { key, born }) => VersionCursor::before(&(bucket, key), born),
        None => {
            add_datasets(rows, bucket, target, plan)?;
            VersionCursor::at(first.clone())
        }
    };
    let at_deletion = CLOCK.get(rows, &())?.unwrap_or_default().after(after_ms);
    let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
    let mut read = 0;
    for found in versions::walk(rows, &from, &end) {
        let found = found?;
        read += 1;
        if let KeptVersion::Object(head) = &found.version
            && is_meant(target, head.version)
        {
            let retention = head.lock.retention;
            let retention = retention.filter(|retention| retention.left_ms(at_deletion) > 0);
            let is_held = head.lock.legal_hold == Some(LegalHold::On);
            let is_locked = head.lock.holds_at(at_deletion);
            let until = retention.filter(|_| !is_held);
            plan.add(DeletionPlan {
                versions: 1,
                bytes: head.length.get(),
                shared: is_copied(rows, target, &found.key, head)?.into(),
                locked: is_locked.into(),
                locked_key: is_locked.then(|| found.key.1.clone()),
                locked_until: until.map(|retention| retention.until),
                ..DeletionPlan::default()
            });
        }
        if read >= MAX_READ {
            plan.next = Some(PlanPosition {
                key: found.key.1,
                born: found.born,
            });
            break;
        }
    }
    Ok(Ok(()))
}

/// Adds a page of what only a data set version has. What its bucket or later versions have stays with them.
fn count_own(
    rows: &impl Rows,
    target: &DestructionTarget,
    id: BucketId,
    plan: &mut DeletionPlan,
) -> Result<(), StoreError> {
    let dataset = DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?;
    let from = match plan.next.take() {
        Some(PlanPosition { key, born }) => (id, key, born.saturating_add(1)).bytes(),
        None => {
            (plan.versions, plan.bytes) = (dataset.own.objects, dataset.own.bytes);
            let end = end_of_sharers(rows, &dataset)?.unwrap_or(u64::MAX);
            for state in kept_states(rows, dataset.source, 0..end)? {
                plan.past_states += u64::from(state?.0 != dataset.revision);
            }
            id.bytes()
        }
    };
    let end = prefix_end(&id.bytes()).ok_or(StoreError::Damaged)?;
    for (read, row) in KEPT_BY.entries_between(rows, &from, &end).enumerate() {
        let ((_, key, until), ()) = row?;
        let kept = KEPT_HEADS.get(rows, &(dataset.source, key.clone(), until))?;
        let head = kept.ok_or(StoreError::Damaged)?.head;
        let object = (dataset.source, key);
        plan.shared += u64::from(is_copied(rows, target, &object, &head)?);
        if read + 1 >= MAX_READ {
            let (key, born) = (object.1, until);
            plan.next = Some(PlanPosition { key, born });
            break;
        }
    }
    Ok(())
}

/// Why operators cannot name a target. `None`: they can.
///
/// A mirror without the version that it shows has no readable object, though its own rows keep all their bytes.
///
/// # Errors
/// When the store is broken.
pub fn refusal(
    rows: &impl Rows,
    target: &DestructionTarget,
) -> Result<Option<MetadataError>, StoreError> {
    if !exists(rows, target)? {
        return Ok(Some(MetadataError::NoSuchBucket));
    }
    let is_needed = match target {
        DestructionTarget::Dataset { id, .. } => is_needed_by_mirror(rows, *id)?,
        _ => false,
    };
    Ok(is_needed.then(|| TransferRefusal::VersionInUse.into()))
}

/// Whether a target still is what it is called.
///
/// # Errors
/// When the store is broken.
pub fn exists(rows: &impl Rows, target: &DestructionTarget) -> Result<bool, StoreError> {
    let (found, called) = match target {
        DestructionTarget::Dataset { id, name } => {
            let is_dropped = DROPPED_DATASETS.contains(rows, id)?;
            let row = DATASETS.get(rows, id)?.filter(|_| !is_dropped);
            (row.map(|row| row.name), name)
        }
        DestructionTarget::Object {
            bucket: id, name, ..
        }
        | DestructionTarget::Record {
            bucket: id, name, ..
        }
        | DestructionTarget::Bucket { id, name } => {
            (BUCKETS.get(rows, id)?.map(|row| row.bucket.name), name)
        }
    };
    Ok(found.as_ref() == Some(called))
}

/// The data set versions that have the target, the oldest first.
fn add_datasets(
    rows: &impl Rows,
    bucket: BucketId,
    target: &DestructionTarget,
    plan: &mut DeletionPlan,
) -> Result<(), StoreError> {
    let object = match target {
        DestructionTarget::Object { key, .. } | DestructionTarget::Record { key, .. } => {
            Some((bucket, key.clone()))
        }
        _ => None,
    };
    let timeline = object.as_ref().map(|it| KeyTimeline::read(rows, it));
    let timeline = timeline.transpose()?;
    for row in NAMED_REVISIONS.entries(rows, &bucket.bytes()) {
        let ((_, Descending(revision)), named) = row?;
        let mut has_it = true;
        if let (Some((_, key)), Some(timeline)) = (&object, &timeline) {
            let shown = timeline.shown_at(revision).filter(|_| named.covers(key));
            has_it = shown.is_some_and(|version| is_meant(target, version));
            // A mirror's state also keeps the objects of past states.
            if !has_it && target.versions().is_empty() && timeline.has_kept_heads {
                let mut kept = KEPT_BY.scan(rows, &(named.dataset, key.clone()).bytes());
                has_it = kept.next().transpose()?.is_some();
            }
        }
        if has_it {
            let row = DATASETS.get(rows, &named.dataset)?;
            plan.datasets.push(row.ok_or(StoreError::Damaged)?.name);
        }
    }
    plan.datasets.reverse();
    Ok(())
}

/// A record has only the versions that it names.
fn is_meant(target: &DestructionTarget, version: VersionId) -> bool {
    target.versions().is_empty() || target.versions().contains(&version)
}

/// Whether other objects have some of the data of a version.
fn is_copied(
    rows: &impl Rows,
    target: &DestructionTarget,
    (bucket, key): &(BucketId, ObjectKey),
    head: &HeadRow,
) -> Result<bool, StoreError> {
    let object = HashedObject::new(*bucket, key);
    Ok(is_shared(rows, head)? || has_copy(rows, target, object, head.version)?)
}

/// Whether other objects refer to its blobs. This also finds copies from before they were recorded.
fn is_shared(rows: &impl Rows, head: &HeadRow) -> Result<bool, StoreError> {
    let has_others = |blob: BlobId| -> Result<bool, StoreError> {
        Ok(BLOBS
            .get(rows, &blob)?
            .is_some_and(|row| row.references > 1))
    };
    for extent in &head.extents {
        if has_others(extent.blob)? {
            return Ok(true);
        }
    }
    if head.manifest.is_some() {
        for part in PARTS.entries(rows, &head.version.bytes()) {
            for piece in part?.1.pieces {
                if has_others(piece.blob)? {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}
