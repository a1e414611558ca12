//! Recoding: gives stored blobs another profile (`docs/design/placement.md#recoding`).
//!
//! ```text
//! walks.rs, or another command --> queue.rs --a gateway writes new runs--> switch.rs --> retired.rs --> reclaim
//! ```
//!
//! What always holds:
//!
//! - Only a blob's location and generation change. No row of an object does.
//! - A blob is in the queue or among the failures, never in both, and only while some of its chunks lack the wanted profile.
//! - The totals, and the tallies of each recoding, are the sums of their rows.
//!
//! Other commands use [`queue_blob`], [`queue_version`] and [`start`]. Their callers check the feature level first.

pub(super) mod disk_classes;
mod queue;
mod retired;
pub(super) mod shared_blobs;
pub(super) mod staging;
mod switch;
mod walks;

pub use queue::{queue_blob, queue_version};
pub(in crate::apply) use retired::release_retired_of;
pub use walks::start;
pub(in crate::apply) use walks::{catch_copied_blobs, catch_new_blob, rewind_walks};

use crate::apply::{ApplyResult, level_checks};
use crate::command::RecodeCommand;
use crate::feature_level;
use crate::queries::recoding::totals;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{RECODE_TOTALS, RECODINGS, RecodeTotalsRow};
use messages::metadata::WallTime;

/// Most buckets or blobs that one command names.
pub const ITEMS_PER_COMMAND: usize = 200;

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &RecodeCommand) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::RECODING)?;
    match command {
        RecodeCommand::Start { buckets, goal } => {
            let mut has_begun = false;
            for bucket in bounded(buckets)? {
                has_begun |= start(txn, wall, *bucket, *goal)?;
            }
            if !has_begun {
                return Err(Refusal::NoSuchBucket.into());
            }
        }
        RecodeCommand::Stop { buckets } => {
            for bucket in bounded(buckets)? {
                RECODINGS.delete(txn, bucket);
            }
        }
        RecodeCommand::Walk { bucket } => walks::step(txn, *bucket)?,
        RecodeCommand::QueueParts => queue::queue_parts(txn)?,
        RecodeCommand::Prune { blobs } => {
            for blob in bounded(blobs)? {
                queue::prune(txn, *blob)?;
            }
        }
        RecodeCommand::Fail { blobs } => {
            for (blob, failure) in bounded(blobs)? {
                queue::set_aside(txn, *blob, *failure)?;
            }
        }
        RecodeCommand::Switch(recoded) => switch::switch(txn, recoded)?,
        RecodeCommand::Release { retired } => {
            for id in bounded(retired)? {
                retired::release(txn, *id)?;
            }
        }
    }
    Ok(Reply::Done)
}

fn bounded<T>(items: &[T]) -> Result<&[T], Refusal> {
    match items.len() > ITEMS_PER_COMMAND {
        true => Err(Refusal::TooLarge),
        false => Ok(items),
    }
}

fn change_totals(
    txn: &mut Txn<'_>,
    change: impl FnOnce(&mut RecodeTotalsRow),
) -> Result<(), StoreError> {
    let mut row = totals(txn)?;
    change(&mut row);
    match row == RecodeTotalsRow::default() {
        true => RECODE_TOTALS.delete(txn, &()),
        false => RECODE_TOTALS.put(txn, &(), &row),
    }
    Ok(())
}
