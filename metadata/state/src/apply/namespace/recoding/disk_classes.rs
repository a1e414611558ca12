//! Chooses the class of disks for stored data. [Recoding](crate::apply::namespace::recoding) moves it.

use super::staging;
use crate::apply::namespace::{next_revision, recoding};
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::ClassCommand;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::BUCKETS;
use messages::metadata::WallTime;
use messages::recoding::RecodeGoal;
use types::Profile;
use types::id::BucketId;

pub(in crate::apply::namespace) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &ClassCommand,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::STORAGE_CLASSES)?;
    match *command {
        ClassCommand::SetBucketClass {
            bucket,
            profile,
            moves,
        } => set_bucket_class(txn, wall, bucket, profile, moves)?,
        ClassCommand::Stage { dataset, profile } => staging::stage(txn, wall, dataset, profile)?,
        ClassCommand::Unstage { dataset } => staging::unstage(txn, dataset)?,
        ClassCommand::Release { dataset } => staging::release(txn, dataset)?,
    }
    Ok(Reply::Done)
}

fn set_bucket_class(
    txn: &mut Txn<'_>,
    wall: WallTime,
    bucket: BucketId,
    profile: Profile,
    moves: bool,
) -> Result<(), ApplyError> {
    let mut row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if moves {
        recoding::start(txn, wall, bucket, RecodeGoal::move_to(profile))?;
    } else if row.bucket.profile.class() != profile.class() {
        row.bucket.profile = profile;
        BUCKETS.put(txn, &bucket, &row);
        next_revision(txn)?;
    }
    Ok(())
}
