//! Keeps the blobs of a staged data set version on flash.
//!
//! ```text
//! stage      a walk over the version queues its blobs for flash, and notes for each where it belongs otherwise: its home
//! meanwhile  whoever asks for other disks for such a blob changes only its home
//! release    each blob is queued for its home, unless another staged version has it too
//! ```
//!
//! So no rule and no move of a bucket undoes a staging, and none of them is lost by it.

use crate::apply::ApplyError;
use crate::apply::namespace::recoding;
use crate::queries::disk_classes::is_held;
use crate::queries::recoding::recodable_bucket;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    RECODINGS, RecodingId, STAGED_BLOBS, STAGINGS, StagedBlobRow, StagingRow, TableKey,
};
use messages::metadata::WallTime;
use messages::recoding::RecodeGoal;
use types::Profile;
use types::id::{BlobId, BucketId};
use types::profile::DiskClass;

/// Staged blobs that one command looks at. Each may take two rows.
const BLOBS_PER_COMMAND: usize = 400;

pub(in crate::apply::namespace) fn stage(
    txn: &mut Txn<'_>,
    wall: WallTime,
    dataset: BucketId,
    profile: Profile,
) -> Result<(), ApplyError> {
    let source = recodable_bucket(txn, dataset)?.filter(|source| *source != dataset);
    let source = source.ok_or(Refusal::NoSuchBucket)?;
    if !is_held(txn, dataset)? {
        // A walk that an operator has begun has passed blobs without noting them.
        RECODINGS.delete(txn, &dataset);
    }
    let released_below = None;
    let row = StagingRow {
        source,
        released_below,
    };
    STAGINGS.put(txn, &dataset, &row);
    recoding::start(txn, wall, dataset, RecodeGoal::move_to(profile))?;
    Ok(())
}

pub(in crate::apply::namespace) fn unstage(
    txn: &mut Txn<'_>,
    dataset: BucketId,
) -> Result<(), StoreError> {
    if let Some(mut row) = STAGINGS.get(txn, &dataset)?
        && row.released_below.is_none()
    {
        row.released_below = Some(BlobId::new(0));
        STAGINGS.put(txn, &dataset, &row);
        RECODINGS.delete(txn, &dataset);
    }
    release(txn, dataset)
}

pub(in crate::apply::namespace) fn release(
    txn: &mut Txn<'_>,
    dataset: BucketId,
) -> Result<(), StoreError> {
    let Some(mut row) = STAGINGS.get(txn, &dataset)? else {
        return Ok(());
    };
    if is_held(txn, dataset)? {
        return Ok(());
    }
    let from = row.released_below.unwrap_or(BlobId::new(0)).bytes();
    let staged = STAGED_BLOBS.entries_between(txn, &from, &[0xff; 9]);
    let mut staged: Vec<_> = staged
        .take(BLOBS_PER_COMMAND + 1)
        .collect::<Result<_, _>>()?;
    row.released_below = staged.get(BLOBS_PER_COMMAND).map(|(next, _)| *next);
    staged.truncate(BLOBS_PER_COMMAND);
    staged.retain(|(_, blob)| blob.datasets.contains(&dataset));
    for (id, mut blob) in staged {
        blob.datasets.retain(|other| *other != dataset);
        if blob.datasets.is_empty() {
            STAGED_BLOBS.delete(txn, &id);
            recoding::queue_blob(txn, row.source, id, RecodeGoal::profile(blob.home))?;
        } else {
            STAGED_BLOBS.put(txn, &id, &blob);
        }
    }
    match row.released_below {
        Some(_) => STAGINGS.put(txn, &dataset, &row),
        None => STAGINGS.delete(txn, &dataset),
    }
    Ok(())
}

/// The profile that a blob is queued for when somebody asks for `goal`. It has the profile `present`, and would get
/// `queued` otherwise. Changes at most one row.
pub(in crate::apply::namespace) fn wanted_profile(
    txn: &mut Txn<'_>,
    id: BlobId,
    (present, queued): (Profile, Profile),
    goal: RecodeGoal,
    asked_by: Option<RecodingId>,
) -> Result<Profile, StoreError> {
    // A blob that has not left its disks yet needs no new profile to stay there.
    let after = |from: Profile| match goal.wanted_class() == Some(present.class()) {
        true if from.class() != present.class() => goal.applied_to(present),
        _ => goal.applied_to(from),
    };
    let staged = STAGED_BLOBS.get(txn, &id)?;
    if let Some(RecodingId { of: dataset, .. }) = asked_by
        && goal.wanted_class() == Some(DiskClass::Flash)
        && is_held(txn, dataset)?
    {
        let (datasets, home) = (Vec::new(), queued);
        let mut row = staged.unwrap_or(StagedBlobRow { datasets, home });
        if !row.datasets.contains(&dataset) {
            row.datasets.push(dataset);
            STAGED_BLOBS.put(txn, &id, &row);
        }
        return Ok(after(queued));
    }
    let Some(mut row) = staged else {
        return Ok(after(queued));
    };
    row.home = after(row.home);
    STAGED_BLOBS.put(txn, &id, &row);
    Ok(goal.without_class().applied_to(queued))
}
