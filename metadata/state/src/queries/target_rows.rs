//! Whether the rows still have something of a target that a destruction has deleted. Every receipt asks here.

use crate::queries::datasets::keeps_any;
use crate::queries::deletion_plan::exists;
use crate::queries::erasure::heads_of;
use crate::queries::versions::{self, VersionCursor, find_object};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{DELETED_OBJECTS, KEPT_HEADS, TableKey, UPLOADS, prefix_end};
use messages::destruction::DestructionTarget;
use types::id::{BucketId, VersionId};

/// `at` is the number of the destruction, and the target's place there.
///
/// # Errors
/// When the store is broken.
pub fn is_stored(
    rows: &impl Rows,
    at: (u64, u32),
    target: &DestructionTarget,
) -> Result<bool, StoreError> {
    Ok(match target {
        DestructionTarget::Dataset { id, .. } => exists(rows, target)? || keeps_any(rows, *id)?,
        DestructionTarget::Bucket { id, .. } => exists(rows, target)? || has_objects(rows, *id)?,
        DestructionTarget::Object { bucket, key, .. } => {
            // Its key may be used again. Below feature level 11 nothing tells later writes from remains.
            let Some(deleted) = DELETED_OBJECTS.get(rows, &at)? else {
                return Ok(false);
            };
            let object = (*bucket, key.clone());
            let heads = heads_of(rows, &object).map(|head| head.map(|head| head.born));
            let uploads = UPLOADS.entries(rows, &object.bytes());
            for born in heads.chain(uploads.map(|row| row.map(|((.., began), _)| began))) {
                if born? <= deleted {
                    return Ok(true);
                }
            }
            false
        }
        DestructionTarget::Record { .. } => !stored_versions(rows, target)?.is_empty(),
    })
}

/// The approved versions of a record that still have their bytes. A shard may stay, since it may not have had the member.
///
/// # Errors
/// When the store is broken.
pub fn stored_versions(
    rows: &impl Rows,
    record: &DestructionTarget,
) -> Result<Vec<VersionId>, StoreError> {
    let mut stored = Vec::new();
    if let Some((key, None)) = record.record() {
        let object = (record.bucket(), key.clone());
        for &version in record.versions() {
            if find_object(rows, &object, version)?.is_some_and(|head| !head.is_note()) {
                stored.push(version);
            }
        }
    }
    Ok(stored)
}

/// Whether a bucket has any version or upload, or its data set versions keep any object.
fn has_objects(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    let first = bucket.bytes();
    let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
    let version = versions::walk(rows, &VersionCursor::at(first.clone()), &end).next();
    Ok(version.transpose()?.is_some()
        || KEPT_HEADS.scan(rows, &first).next().transpose()?.is_some()
        || UPLOADS.scan(rows, &first).next().transpose()?.is_some())
}
