//! The states that a mirror has shown keep their objects for their time, however many they are.
//!
//! ```text
//! shown --next transfer--> kept, with a name --too many--> past state, without one --its time ends--> gone
//!                                  ^---------------recall--------------'
//! ```
//!
//! A past state is one small row. A kept head that only past states show belongs to a later version, its *heir*, until
//! those states end. So the cost follows the changes, and a bucket's versions stay few.

use crate::apply::namespace::datasets;
use crate::apply::transfers::destroyed;
use crate::apply::{ApplyError, ApplyResult};
use crate::feature_level;
use crate::queries::datasets::{storing_bucket, unnamed};
use crate::queries::past_states::{
    ended_states, has_any, is_shown_by_any, is_to_be_destroyed, kept_state,
};
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::{
    is_base_of_replication, live_dataset, newest_versions, next_automatic_number,
    versions_of_bucket,
};
use crate::reply::{MAX_DATASETS, Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    AUTOMATIC, AutomaticRow, BUCKETS, DATASETS, DatasetRow, PAST_STATES, PAST_STATES_ENDED,
    PastStateRow, REVISION, TableKey,
};
use messages::metadata::AUTOMATIC_VERSIONS;
use types::id::BucketId;

/// How long a recalled state keeps its name.
const RECALLED_MS: u64 = 24 * 3_600_000;
/// States that clients recall leave room for this many further versions.
const ROOM_FOR_TRANSFERS: usize = 100;
/// How long a version that takes the place of a removed one stays at least: its kept heads come a few at a time.
const PASSING_MS: u64 = 600_000;

/// Keeps the objects of a version for a time, whatever becomes of its name.
pub(in crate::apply) fn note(
    txn: &mut Txn<'_>,
    id: BucketId,
    kept_until_ms: u64,
) -> Result<(), StoreError> {
    let dataset = DATASETS.get(txn, &id)?.ok_or(StoreError::Damaged)?;
    if dataset.prefix.is_none() {
        let row = PastStateRow {
            number: dataset.name.version_number().ok_or(StoreError::Damaged)?,
            created: dataset.created,
            identity: dataset.identity,
            left_out: dataset.left_out,
            kept_until_ms,
        };
        PAST_STATES.put(txn, &(dataset.source, dataset.revision), &row);
    }
    Ok(())
}

/// Removes a version for a client. What a mirror or a replication still needs of it stays, under a number of the cluster.
pub(in crate::apply::namespace) fn remove_for_client(
    txn: &mut Txn<'_>,
    id: BucketId,
) -> ApplyResult {
    let bucket = storing_bucket(txn, id)?;
    let is_guarded = feature_level::of_namespace(txn)? >= feature_level::GUARDED_MIRRORS;
    let Some(dataset) = live_dataset(txn, bucket, id)?.filter(|_| is_guarded) else {
        return datasets::drop(txn, id);
    };
    let (now_ms, has_own) = (cluster_time_ms(txn)?, dataset.own.objects > 0);
    let is_a_state = kept_state(txn, bucket, dataset.revision)?.is_some();
    let successor = match AUTOMATIC.get(txn, &(bucket, id))? {
        Some(row) if has_own && now_ms < row.kept_until_ms => {
            return Err(TransferRefusal::StateKept.into());
        }
        Some(_) => None,
        None => match kept_state(txn, bucket, dataset.revision)?.filter(|_| has_own) {
            Some(state) => Some(AutomaticRow {
                kept_until_ms: state.kept_until_ms,
                held_until_ms: state.kept_until_ms.min(now_ms.saturating_add(PASSING_MS)),
            }),
            None => is_base_of_replication(txn, &dataset)?.then(AutomaticRow::default),
        },
    };
    if (is_a_state || successor.is_some()) && is_to_be_destroyed(txn, id)? {
        return Err(TransferRefusal::AwaitsDestruction.into());
    }
    if is_to_be_destroyed(txn, id)? {
        // The destruction will no longer find its identity.
        destroyed::note_version(txn, id, &dataset)?;
    }
    let Some(row) = successor else {
        return datasets::drop(txn, id);
    };
    let number = next_automatic_number(txn, bucket)?;
    let renamed = datasets::rename(txn, id, number)?;
    AUTOMATIC.put(txn, &(bucket, renamed), &row);
    Ok(Reply::Done)
}

/// Repeating this lets the name last longer.
pub(in crate::apply) fn recall(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    revision: u64,
    for_erasure: bool,
) -> ApplyResult {
    let source = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    let versions = versions_of_bucket(txn, bucket)?;
    let held_until_ms = cluster_time_ms(txn)?.saturating_add(RECALLED_MS);
    if let Some((id, dataset)) = versions.iter().find(|(_, row)| row.revision == revision) {
        if let Some(row) = AUTOMATIC.get(txn, &(bucket, *id))? {
            let row = AutomaticRow {
                held_until_ms,
                ..row
            };
            AUTOMATIC.put(txn, &(bucket, *id), &row);
        }
        return Ok(Reply::Dataset(dataset.shown(*id)));
    }
    let state = kept_state(txn, bucket, revision)?.ok_or(TransferRefusal::NoSuchState)?;
    let room = if for_erasure { 0 } else { ROOM_FOR_TRANSFERS };
    if versions.len() + room >= MAX_DATASETS as usize {
        return Err(Refusal::TooManyDatasets.into());
    }
    let is_taken = |(_, row): &(_, DatasetRow)| row.name.version_number() == Some(state.number);
    let number = match state.number <= AUTOMATIC_VERSIONS || versions.iter().any(is_taken) {
        true => next_automatic_number(txn, bucket)?,
        false => state.number,
    };
    let dataset = DatasetRow {
        name: (source.bucket.name.of_version(number)).ok_or(Refusal::NameReserved)?,
        created: state.created,
        identity: state.identity,
        left_out: state.left_out,
        ..unnamed(&source, revision, None)
    };
    let id = datasets::insert(txn, &dataset)?;
    let row = AutomaticRow {
        kept_until_ms: state.kept_until_ms,
        held_until_ms,
    };
    AUTOMATIC.put(txn, &(bucket, id), &row);
    Ok(Reply::Dataset(dataset.shown(id)))
}

/// Whether a past state is newer than all versions of the whole bucket. Nothing would keep its objects from now on.
pub(in crate::apply::namespace) fn lack_a_later_version(
    rows: &impl Rows,
    bucket: BucketId,
) -> Result<bool, StoreError> {
    if !has_any(rows, bucket)? {
        return Ok(false);
    }
    let mut versions = newest_versions(rows, bucket);
    let whole = versions.find(|it| !matches!(it, Ok((_, row)) if row.prefix.is_some()));
    let newest = whole.transpose()?.map(|(_, row)| row.revision);
    is_shown_by_any(rows, bucket, newest.map_or(0, |it| it + 1)..u64::MAX)
}

/// Ends a bucket's past states before a revision, or all, since some of their objects are about to go.
pub(in crate::apply::namespace) fn end_before(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    revision: Option<u64>,
) -> Result<(), StoreError> {
    if has_any(txn, bucket)? {
        let last = match revision {
            Some(revision) => revision.saturating_sub(1),
            None => REVISION.get(txn, &())?.unwrap_or(0),
        };
        let ended = PAST_STATES_ENDED.get(txn, &bucket)?.unwrap_or(0);
        PAST_STATES_ENDED.put(txn, &bucket, &last.max(ended));
    }
    Ok(())
}

/// Removes the rows of the oldest states that have ended.
pub(in crate::apply) fn forget_ended(
    txn: &mut Txn<'_>,
    bucket: BucketId,
) -> Result<(), ApplyError> {
    let ended = ended_states(txn, bucket)?;
    for revision in &ended {
        PAST_STATES.delete(txn, &(bucket, *revision));
    }
    if !ended.is_empty() && !has_any(txn, bucket)? {
        PAST_STATES_ENDED.delete(txn, &bucket);
    }
    Ok(())
}

/// The version that keeps what a removed one has of past states: the next state after it, or else the newest version.
pub(in crate::apply::namespace) fn heir(
    rows: &impl Rows,
    removed: &DatasetRow,
) -> Result<Option<BucketId>, StoreError> {
    let mut later = Vec::new();
    for row in AUTOMATIC.entries(rows, &removed.source.bytes()) {
        let ((bucket, id), _) = row?;
        let state = live_dataset(rows, bucket, id)?.filter(|it| it.revision > removed.revision);
        later.extend(state.map(|it| (it.revision, id)));
    }
    if let Some((_, id)) = later.into_iter().min() {
        return Ok(Some(id));
    }
    let newest = newest_versions(rows, removed.source).next().transpose()?;
    Ok(newest.map(|(id, _)| id))
}
