//! Deletes what two operators have named for a destruction: an object, a bucket, or a data set version.
//!
//! Each command deletes some of it, so that a bucket of any size goes without holding up others. What comes meanwhile
//! goes as well: a bucket is deleted by the command that finds no more in it.
//!
//! Locks protect from this as from clients. Nor is an object deleted while a data set version keeps it, since its data
//! would stay readable.

pub(super) mod losses;

use super::datasets::{self, past_states};
use super::delete_bucket;
use super::erasure::{by_key, queue};
use super::object_lock::{self, RemovableVersion};
use super::objects::uploads;
use super::versions::commands as version_commands;
use crate::apply::ApplyError;
use crate::apply::transfers::destroyed;
use crate::feature_level;
use crate::queries::datasets::is_in_datasets;
use crate::queries::erasure::by_key::unclean_version;
use crate::queries::expiry::{MAX_ROWS, rows_of_removal};
use crate::queries::past_states::end_of_sharers;
use crate::queries::versions::{self, VersionCursor};
use crate::reply::TransferRefusal;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKETS, DATASETS, DROPPED_DATASETS, KeptVersion, NAMED_REVISIONS, REPLIES, TableKey,
    prefix_end,
};
use messages::destruction::DestructionTarget;
use types::id::BucketId;

/// Most data set versions that one command removes.
const MAX_DATASETS_REMOVED: usize = 50;

/// Deletes some of a target. Returns whether it is gone.
pub(in crate::apply) fn delete(
    txn: &mut Txn<'_>,
    target: &DestructionTarget,
) -> Result<bool, ApplyError> {
    match target {
        DestructionTarget::Dataset { id, .. } => {
            let Some(version) = DATASETS.get(txn, id)? else {
                return Ok(true);
            };
            if !DROPPED_DATASETS.contains(txn, id)? {
                destroyed::note_version(txn, *id, &version)?;
                let end = end_of_sharers(txn, &version)?;
                datasets::drop(txn, *id)?;
                past_states::end_before(txn, version.source, end)?;
            }
            Ok(!datasets::release_inherited(txn, version.source)?)
        }
        DestructionTarget::Object { bucket, key, .. } => {
            let object = (*bucket, key.clone());
            Ok(remove_next(txn, *bucket, target)? && uploads::abort_next(txn, &object.bytes())?)
        }
        DestructionTarget::Record { bucket, key, .. } if !target.is_inexact() => {
            queue::advance(txn, (*bucket, key), target.versions())
        }
        DestructionTarget::Record { bucket, key, .. } => {
            if feature_level::of_namespace(txn)? >= feature_level::EXACT_ERASURES {
                return Err(TransferRefusal::Inexact.into());
            }
            let object = (*bucket, key.clone());
            let is_deleted =
                remove_next(txn, *bucket, target)? && uploads::abort_next(txn, &object.bytes())?;
            Ok(is_deleted && by_key::finish(txn, &object)?)
        }
        DestructionTarget::Bucket { id, .. } => {
            // Also if its owner has deleted it during the waiting time.
            destroyed::note_bucket(txn, *id)?;
            if !BUCKETS.contains(txn, id)? {
                return Ok(true);
            }
            let named = NAMED_REVISIONS.scan(txn, &id.bytes());
            let named = named.take(MAX_DATASETS_REMOVED);
            let named: Vec<_> = named.collect::<Result<_, _>>()?;
            if !named.is_empty() {
                for (_, row) in named {
                    datasets::drop(txn, row.dataset)?;
                }
                return Ok(false);
            }
            let is_empty = remove_next(txn, *id, target)?;
            if is_empty {
                delete_bucket(txn, *id)?;
            }
            Ok(is_empty)
        }
    }
}

/// Replaces the stored answers that name a bucket or a data set version that is gone. The last answer of an idle gateway
/// stays for as long as its session.
pub(in crate::apply) fn forget_answers(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? < feature_level::SEALED_TARGETS {
        return Ok(());
    }
    let answers: Vec<_> = REPLIES.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (key, mut row) in answers {
        let exists = match &row.reply {
            Reply::Bucket(bucket) => BUCKETS.contains(txn, &bucket.id)?,
            Reply::Dataset(dataset) => {
                DATASETS.contains(txn, &dataset.id)?
                    && !DROPPED_DATASETS.contains(txn, &dataset.id)?
            }
            _ => true,
        };
        if !exists {
            row.reply = Reply::Refused(Refusal::NoSuchBucket);
            REPLIES.put(txn, &key, &row);
        }
    }
    Ok(())
}

/// Versions that one command may remove.
struct NextVersions {
    removable: Vec<RemovableVersion>,
    /// Whether the target has no others.
    are_last: bool,
}

/// The next versions of a bucket or an object, in the order of a walk. It is refused if the first one has to stay.
fn next_versions(rows: &impl Rows, target: &DestructionTarget) -> Result<NextVersions, ApplyError> {
    let mut next = NextVersions {
        removable: Vec::new(),
        are_last: true,
    };
    let first = match target {
        DestructionTarget::Bucket { id, .. } => id.bytes(),
        DestructionTarget::Object { bucket, key, .. } => {
            let key = (*bucket, key.clone());
            if is_in_datasets(rows, &key)? {
                return Err(Refusal::BucketHasDatasets.into());
            }
            key.bytes()
        }
        DestructionTarget::Record {
            bucket,
            key,
            member: None,
            ..
        } => (*bucket, key.clone()).bytes(),
        DestructionTarget::Record { bucket, key, .. } => {
            return match unclean_version(rows, &(*bucket, key.clone()))? {
                Some(_) => Err(TransferRefusal::AwaitsRewrite.into()),
                None => Ok(next),
            };
        }
        DestructionTarget::Dataset { .. } => return Ok(next),
    };
    let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
    let mut changes = 0;
    for found in versions::walk(rows, &VersionCursor::at(first), &end) {
        let found = found?;
        changes += rows_of_removal(match &found.version {
            KeptVersion::Object(head) => head.extents.len(),
            KeptVersion::DeleteMarker(_) => 0,
        });
        let is_first = next.removable.is_empty();
        match object_lock::check_removal(rows, found, false) {
            Ok(version) if changes <= MAX_ROWS || is_first => next.removable.push(version),
            Err(error) if is_first || matches!(error, ApplyError::Broken(_)) => return Err(error),
            // The next command goes on here, or is refused.
            _ => {
                next.are_last = false;
                break;
            }
        }
    }
    Ok(next)
}

/// Removes the next versions. Returns whether there are no others.
fn remove_next(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    target: &DestructionTarget,
) -> Result<bool, ApplyError> {
    let next = next_versions(txn, target)?;
    if !next.removable.is_empty() {
        let row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
        // The oldest of a key goes first, so that none becomes current in between.
        for version in next.removable.into_iter().rev() {
            version_commands::remove(txn, row.named, version)?;
        }
    }
    Ok(next.are_last)
}

/// Why the rest of a target cannot be deleted now. `None`: nothing prevents it.
///
/// # Errors
/// When the store is broken.
pub fn deletion_obstacle(
    rows: &impl Rows,
    target: &DestructionTarget,
) -> Result<Option<Refusal>, StoreError> {
    if target.is_record() {
        return queue::obstacle(rows);
    }
    match next_versions(rows, target) {
        Ok(_) => Ok(None),
        Err(ApplyError::Refused(refusal)) => Ok(Some(refusal)),
        Err(ApplyError::Broken(error)) => Err(error),
    }
}
