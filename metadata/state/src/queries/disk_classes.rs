//! On which class of disks data belongs, and how far a data set version is staged.

use crate::queries::recoding::{recodable_bucket, still_wanted};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BLOBS, BlobRowLocation, RECODE_QUEUE, RECODINGS, STAGED_BLOBS, STAGINGS};
use messages::metadata::{DatasetStaging, StagingState};
use types::id::{BlobId, BucketId};
use types::profile::DiskClass;

/// The class of disks on which a blob ends up, once it has moved and no data set version keeps it on flash. `None`: it is
/// on no disks.
///
/// # Errors
/// When the store is broken.
pub fn home_class(rows: &impl Rows, blob: BlobId) -> Result<Option<DiskClass>, StoreError> {
    if let Some(staged) = STAGED_BLOBS.get(rows, &blob)? {
        return Ok(Some(staged.home.class()));
    }
    if let Some(queued) = RECODE_QUEUE.get(rows, &blob)?
        && still_wanted(rows, blob, &queued)?.is_some()
    {
        return Ok(Some(queued.wanted.class()));
    }
    Ok(match BLOBS.get(rows, &blob)?.map(|row| row.place) {
        Some(BlobRowLocation::Runs { profile, .. }) => Some(profile.class()),
        _ => None,
    })
}

/// Whether a data set version is to be on flash: it was staged, and neither unstaged nor removed.
///
/// # Errors
/// When the store is broken.
pub fn is_held(rows: &impl Rows, dataset: BucketId) -> Result<bool, StoreError> {
    let row = STAGINGS.get(rows, &dataset)?;
    Ok(row.is_some_and(|row| row.released_below.is_none())
        && recodable_bucket(rows, dataset)?.is_some())
}

/// A data set version whose blobs are still to be released.
///
/// # Errors
/// When the store is broken.
pub fn next_to_release(rows: &impl Rows) -> Result<Option<BucketId>, StoreError> {
    for row in STAGINGS.entries(rows, &[]) {
        let (dataset, _) = row?;
        if !is_held(rows, dataset)? {
            return Ok(Some(dataset));
        }
    }
    Ok(None)
}

/// How far a data set version is staged.
///
/// # Errors
/// When the store is broken.
pub fn staging(rows: &impl Rows, dataset: BucketId) -> Result<DatasetStaging, StoreError> {
    if !is_held(rows, dataset)? {
        return Ok(DatasetStaging::default());
    }
    let recoding = RECODINGS.get(rows, &dataset)?;
    let Some(row) = recoding.filter(|row| row.goal.wanted_class() == Some(DiskClass::Flash)) else {
        return Ok(DatasetStaging {
            state: StagingState::Incomplete,
            ..DatasetStaging::default()
        });
    };
    Ok(DatasetStaging {
        state: match (row.has_ended(), row.failed.blobs) {
            (false, _) => StagingState::Moving,
            (true, 0) => StagingState::Staged,
            (true, _) => StagingState::Incomplete,
        },
        bytes_moved: row.done.bytes.get(),
        bytes_left: row.bytes_left().get(),
        bytes_failed: row.failed.bytes.get(),
    })
}
