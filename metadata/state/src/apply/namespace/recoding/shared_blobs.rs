//! A lifecycle rule moves a blob only when every object that refers to it has had its transition.
//!
//! A copy by reference shares its blobs with its source. Without this, whoever may copy an object could send the original
//! to spinning disks by a rule on the copy.

use crate::apply::namespace::recoding;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{BLOBS, SHARED_BLOBS, SharedBlobRow, VERSION_IDS};
use messages::recoding::RecodeGoal;
use types::id::{BlobId, BucketId, VersionId};
use types::profile::DiskClass;

/// Bounds a row. A blob with more references stays where it is.
const MAX_REFERENCES: usize = 1024;

/// Queues a blob for one reference of an object version, once. Returns whether the blob is in the queue now.
pub(in crate::apply::namespace) fn queue_piece(
    txn: &mut Txn<'_>,
    (bucket, version): (BucketId, VersionId),
    blob: BlobId,
    goal: RecodeGoal,
) -> Result<bool, StoreError> {
    let references = BLOBS.get(txn, &blob)?.map_or(0, |row| row.references);
    // The parts of a version are queued later, and it may be gone by then.
    if !has_references(txn, version)? {
        return Ok(false);
    }
    if references <= 1 || goal.wanted_class() != Some(DiskClass::Spinning) {
        return recoding::queue_blob(txn, bucket, blob, goal);
    }
    let earlier = SHARED_BLOBS.get(txn, &blob)?;
    let mut versions = earlier.map(|row| row.versions).unwrap_or_default();
    versions.push(version);
    versions.truncate(MAX_REFERENCES);
    let row = SharedBlobRow {
        versions,
        bucket,
        goal,
    };
    decide(txn, blob, references, row)
}

/// Moves a blob that has lost a reference, if all that are left want that. So only shared blobs have a row.
pub(in crate::apply::namespace) fn reconsider(
    txn: &mut Txn<'_>,
    blob: BlobId,
    references: u32,
) -> Result<(), StoreError> {
    let Some(mut row) = SHARED_BLOBS.get(txn, &blob)? else {
        return Ok(());
    };
    for version in std::mem::take(&mut row.versions) {
        if has_references(txn, version)? {
            row.versions.push(version);
        }
    }
    decide(txn, blob, references, row).map(drop)
}

fn decide(
    txn: &mut Txn<'_>,
    blob: BlobId,
    references: u32,
    row: SharedBlobRow,
) -> Result<bool, StoreError> {
    let is_agreed = row.versions.len() >= references as usize;
    match is_agreed || row.versions.is_empty() {
        true => SHARED_BLOBS.delete(txn, &blob),
        false => SHARED_BLOBS.put(txn, &blob, &row),
    }
    Ok(is_agreed && recoding::queue_blob(txn, row.bucket, blob, row.goal)?)
}

/// Whether its bucket or a data set version still has an object version.
fn has_references(rows: &impl Rows, version: VersionId) -> Result<bool, StoreError> {
    let row = VERSION_IDS.get(rows, &version)?;
    Ok(row.is_some_and(|row| row.superseded.is_none() || row.kept > 0))
}
