//! Which of the cluster's own versions can go, and which past states a mirror still keeps.

use super::transfers::{exports_of, needs_version, replication_bases, versions_of_bucket};
use crate::feature_level;
use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    AUTOMATIC, DATASETS, DatasetRow, EXPORT_APPROVALS, HEADS, INHERITED, KEPT_BY, KEPT_HEADS,
    MIRRORS, PAST_STATES, PAST_STATES_ENDED, PastStateRow, Table, TableKey,
};
use messages::destruction::DestructionTarget;
use messages::metadata::DatasetObjects;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::ops::Range;
use types::id::BucketId;
use types::name::ObjectKey;
use types::size::ByteCount;

/// The most states that keep their name. The other half of a bucket's versions is its owner's.
pub const MAX_NAMED_STATES: usize = 500;
/// The most versions that one command removes, and the most rows of past states.
const MAX_PRUNED: usize = 20;
const MAX_FORGOTTEN: usize = 200;
/// The most objects of a state that are searched for one that was deleted.
const MAX_SEARCHED: usize = 8;

/// A state that has objects which no later version has.
struct KeptState {
    id: BucketId,
    own: DatasetObjects,
    until_ms: u64,
}

/// The versions that the cluster has named in a bucket, and that lose their name now. One with a time stays a past
/// state until then.
///
/// # Errors
/// When the store is broken.
pub fn unneeded_versions(
    rows: &impl Rows,
    bucket: BucketId,
) -> Result<Vec<(BucketId, Option<u64>)>, StoreError> {
    let (now_ms, mirror) = (cluster_time_ms(rows)?, MIRRORS.get(rows, &bucket)?);
    let is_guarded = feature_level::of_namespace(rows)? >= feature_level::GUARDED_MIRRORS;
    let (ledger, mut exported) = (exports_of(rows, bucket)?, Vec::new());
    let bases = replication_bases(rows, bucket, &ledger)?;
    for row in ledger {
        if EXPORT_APPROVALS.contains(rows, &(bucket, row.record.site, 0))? {
            exported.push(row.dataset);
        }
    }
    let (mut unneeded, mut kept) = (Vec::new(), Vec::new());
    for row in AUTOMATIC.entries(rows, &bucket.bytes()) {
        let ((_, id), row) = row?;
        let dataset = DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?;
        if now_ms < row.held_until_ms
            || exported.contains(&id)
            || is_guarded && (bases.contains(&dataset.revision) || is_to_be_destroyed(rows, id)?)
            || (mirror.as_ref()).is_some_and(|mirror| needs_version(mirror, id))
        {
            continue;
        }
        let (own, until_ms) = (dataset.own, row.kept_until_ms);
        // A state whose objects a later one has as well protects from nothing.
        match own.objects > 0 && now_ms < until_ms {
            true => kept.push(KeptState { id, own, until_ms }),
            false => unneeded.push((id, None)),
        }
    }
    let surplus = kept.len().saturating_sub(MAX_NAMED_STATES).min(MAX_PRUNED);
    if !is_guarded {
        kept.sort_unstable_by_key(|it| (it.own.objects, it.id));
        unneeded.extend(kept[..surplus].iter().map(|it| (it.id, None)));
    } else if surplus > 0 {
        // The state before a deletion keeps its name longest, then the one before a large change.
        let mut ranked = Vec::new();
        for it in kept {
            ranked.push((
                has_deleted(rows, bucket, it.id)?,
                it.own.bytes,
                it.id,
                it.until_ms,
            ));
        }
        ranked.sort_unstable();
        unneeded.extend(
            ranked[..surplus]
                .iter()
                .map(|&(.., id, until_ms)| (id, Some(until_ms))),
        );
    }
    unneeded.truncate(MAX_PRUNED);
    Ok(unneeded)
}

fn has_deleted(rows: &impl Rows, bucket: BucketId, state: BucketId) -> Result<bool, StoreError> {
    for row in KEPT_BY.entries(rows, &state.bytes()).take(MAX_SEARCHED) {
        if !HEADS.contains(rows, &(bucket, row?.0.1))? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A bucket's past states at these revisions that have not ended, the oldest first.
///
/// # Errors
/// When the store is broken.
pub fn kept_states<'r, R: Rows>(
    rows: &'r R,
    bucket: BucketId,
    revisions: Range<u64>,
) -> Result<impl Iterator<Item = Result<(u64, PastStateRow), StoreError>> + use<'r, R>, StoreError>
{
    let (now_ms, ended) = (
        cluster_time_ms(rows)?,
        PAST_STATES_ENDED.get(rows, &bucket)?,
    );
    let first = revisions
        .start
        .max(ended.map_or(0, |it| it.saturating_add(1)));
    let at = |revision: u64| (bucket, revision).bytes();
    let all = PAST_STATES.entries_between(rows, &at(first.min(revisions.end)), &at(revisions.end));
    let all = all.map(|row| row.map(|((_, revision), row)| (revision, row)));
    Ok(all.filter(move |row| !matches!(row, Ok((_, row)) if row.kept_until_ms <= now_ms)))
}

pub(crate) fn kept_state(
    rows: &impl Rows,
    bucket: BucketId,
    revision: u64,
) -> Result<Option<PastStateRow>, StoreError> {
    let first = kept_states(rows, bucket, revision..revision.saturating_add(1))?.next();
    Ok(first.transpose()?.map(|(_, row)| row))
}

pub(crate) fn is_shown_by_any(
    rows: &impl Rows,
    bucket: BucketId,
    revisions: Range<u64>,
) -> Result<bool, StoreError> {
    Ok(kept_states(rows, bucket, revisions)?
        .next()
        .transpose()?
        .is_some())
}

pub(crate) fn has_any(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    Ok(PAST_STATES
        .scan(rows, &bucket.bytes())
        .next()
        .transpose()?
        .is_some())
}

/// The revisions of a bucket's oldest past states that have ended.
///
/// # Errors
/// When the store is broken.
pub fn ended_states(rows: &impl Rows, bucket: BucketId) -> Result<Vec<u64>, StoreError> {
    let (now_ms, until) = (
        cluster_time_ms(rows)?,
        PAST_STATES_ENDED.get(rows, &bucket)?,
    );
    let mut ended = Vec::new();
    for row in PAST_STATES
        .entries(rows, &bucket.bytes())
        .take(MAX_FORGOTTEN)
    {
        let ((_, revision), row) = row?;
        if row.kept_until_ms <= now_ms || Some(revision) <= until {
            ended.push(revision);
        }
    }
    Ok(ended)
}

/// A head that an heir still keeps, though no past state shows it any more.
#[derive(Debug)]
pub struct EndedHead {
    pub(crate) heir: BucketId,
    pub(crate) key: ObjectKey,
    pub(crate) until: u64,
    pub(crate) length: ByteCount,
}

/// The oldest ones. States end in their order, so the search ends at the first head that one still shows.
///
/// # Errors
/// When the store is broken.
pub fn ended_heads(
    rows: &impl Rows,
    bucket: BucketId,
    most: usize,
) -> Result<Vec<EndedHead>, StoreError> {
    let mut ended = Vec::new();
    for row in INHERITED.entries(rows, &bucket.bytes()).take(most) {
        let ((_, until), (heir, key)) = row?;
        let kept = KEPT_HEADS.get(rows, &(bucket, key.clone(), until))?;
        let kept = kept.ok_or(StoreError::Damaged)?;
        if is_shown_by_any(rows, bucket, kept.since..until)? {
            break;
        }
        let length = kept.head.length;
        ended.push(EndedHead {
            heir,
            key,
            until,
            length,
        });
    }
    Ok(ended)
}

/// The past states before this revision may show what only this version has. `None`: all may.
pub(crate) fn end_of_sharers(
    rows: &impl Rows,
    version: &DatasetRow,
) -> Result<Option<u64>, StoreError> {
    let later = versions_of_bucket(rows, version.source)?.into_iter();
    let later = later.filter(|(_, row)| row.prefix.is_none() && row.revision > version.revision);
    Ok(later.map(|(_, row)| row.revision).min())
}

/// Whether a destruction is going to remove this version. It must find it under its id then.
pub(crate) fn is_to_be_destroyed(rows: &impl Rows, version: BucketId) -> Result<bool, StoreError> {
    let is_it = |it: &DestructionTarget| matches!(it, DestructionTarget::Dataset { id, .. } if *id == version);
    Ok(open_destruction(rows)?.is_some_and(|(_, row)| row.targets.iter().any(is_it)))
}

/// The buckets that have rows of past states, or heads of them.
///
/// # Errors
/// When the store is broken.
pub fn buckets_with_past(rows: &impl Rows) -> Result<Vec<BucketId>, StoreError> {
    Ok([
        buckets_in(rows, &PAST_STATES)?,
        buckets_in(rows, &INHERITED)?,
    ]
    .concat())
}

fn buckets_in<V: Serialize + DeserializeOwned>(
    rows: &impl Rows,
    table: &Table<(BucketId, u64), V>,
) -> Result<Vec<BucketId>, StoreError> {
    let (mut from, mut buckets) = (Vec::new(), Vec::new());
    while let Some(row) = table.entries_between(rows, &from, &[0xff; 17]).next() {
        let ((bucket, _), _) = row?;
        from = (bucket, u64::MAX).bytes();
        buckets.push(bucket);
    }
    Ok(buckets)
}
