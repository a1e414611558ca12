//! Finds the keys that differ between two data set versions, by the index of changes.
//!
//! A key differs if the later version shows an object that has arrived in between. Or it shows none, and the earlier
//! version shows one that has departed in between. Other rows of the index belong to versions between the two.

use crate::queries::datasets::find_kept_or_head;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::TableKey;
use crate::tables::{ARRIVAL, CHANGES, ChangeRow, DEPARTURE, DatasetRow, KEPT_HEADS, KeptHeadRow};
use messages::metadata::{ChangePosition, ListChanges};
use types::id::BucketId;
use types::name::ObjectKey;

/// The most rows of the index that a page reads.
const MAX_READ: usize = 4000;

/// A key with what each version shows.
#[derive(Debug)]
pub struct FoundChange {
    pub key: ObjectKey,
    pub position: ChangePosition,
    pub before: Option<KeptHeadRow>,
    pub now: Option<KeptHeadRow>,
}

/// Reads a page of what differs in the keys of `to`, and returns where to go on. `from` may be the later one. Changes
/// after the revision `until` do not count.
///
/// # Errors
/// When the store is broken.
pub fn between(
    rows: &impl Rows,
    (from, to): (&DatasetRow, &DatasetRow),
    until: u64,
    request: &ListChanges,
) -> Result<(Vec<FoundChange>, Option<ChangePosition>), StoreError> {
    let is_forward = from.revision <= to.revision;
    let (earlier, later) = if is_forward { (from, to) } else { (to, from) };
    let (first, end) = (earlier.revision, later.revision.min(until));
    let after = match &request.after {
        Some(ChangePosition::Key(key)) => Some(position_of(rows, (earlier, later), key)?),
        other => other.clone(),
    };
    let (arrivals, departures) = match after {
        Some(ChangePosition::Arrival(after)) => (after.max(first), first),
        Some(ChangePosition::Departure(after)) => (end, after.max(first)),
        _ => (first, first),
    };
    let index = |kind: u32, after: u64| {
        let at = |revision: u64| (to.source, kind, revision.saturating_add(1)).bytes();
        CHANGES.entries_between(rows, &at(after.min(end)), &at(end))
    };
    let mut found = Vec::new();
    for (read, row) in index(ARRIVAL, arrivals)
        .chain(index(DEPARTURE, departures))
        .enumerate()
    {
        let ((_, kind, revision), ChangeRow { key, .. }) = row?;
        let (position, difference) = match kind {
            ARRIVAL => (
                ChangePosition::Arrival(revision),
                arrival(rows, (earlier, later), &key, revision)?,
            ),
            _ => (
                ChangePosition::Departure(revision),
                departure(rows, (earlier, later), &key, revision)?,
            ),
        };
        if let Some((old, new)) = difference.filter(|_| to.covers(&key)) {
            let (before, now) = if is_forward { (old, new) } else { (new, old) };
            found.push(FoundChange {
                key,
                position: position.clone(),
                before,
                now,
            });
        }
        if found.len() >= request.limit as usize || read >= MAX_READ {
            return Ok((found, Some(position)));
        }
    }
    Ok((found, None))
}

/// What the earlier and the later version show of a key.
type Difference = (Option<KeptHeadRow>, Option<KeptHeadRow>);

/// `None`: the later version does not show the object that has arrived at this revision.
fn arrival(
    rows: &impl Rows,
    (earlier, later): (&DatasetRow, &DatasetRow),
    key: &ObjectKey,
    revision: u64,
) -> Result<Option<Difference>, StoreError> {
    let new = find_kept_or_head(rows, later, key)?;
    if new.as_ref().is_none_or(|new| new.since != revision) {
        return Ok(None);
    }
    Ok(Some((find_kept_or_head(rows, earlier, key)?, new)))
}

/// `None`: the earlier version does not show the object that has departed at this revision, or the later one has the key.
fn departure(
    rows: &impl Rows,
    (earlier, later): (&DatasetRow, &DatasetRow),
    key: &ObjectKey,
    revision: u64,
) -> Result<Option<Difference>, StoreError> {
    let kept = KEPT_HEADS.get(rows, &(earlier.source, key.clone(), revision))?;
    let old = kept.filter(|kept| kept.since <= earlier.revision && earlier.covers(key));
    if old.is_none() || find_kept_or_head(rows, later, key)?.is_some() {
        return Ok(None);
    }
    Ok(Some((old, None)))
}

/// Where a key that differs is listed.
fn position_of(
    rows: &impl Rows,
    (earlier, later): (&DatasetRow, &DatasetRow),
    key: &ObjectKey,
) -> Result<ChangePosition, StoreError> {
    if let Some(shown) = find_kept_or_head(rows, later, key)? {
        return Ok(ChangePosition::Arrival(shown.since));
    }
    let at = |until: u64| (earlier.source, key.clone(), until).bytes();
    let kept = KEPT_HEADS
        .entries_between(rows, &at(earlier.revision.saturating_add(1)), &at(u64::MAX))
        .next();
    Ok(ChangePosition::Departure(
        kept.transpose()?
            .map_or(u64::MAX, |((_, _, until), _)| until),
    ))
}

/// The rows of a bucket's changes after a revision.
pub fn after<R: Rows>(
    rows: &R,
    bucket: BucketId,
    kind: u32,
    revision: u64,
) -> impl Iterator<Item = Result<ChangeRow, StoreError>> {
    let (from, to) = (
        (bucket, kind, revision.saturating_add(1)),
        (bucket, kind, u64::MAX),
    );
    CHANGES
        .range(rows, &from.bytes(), &to.bytes())
        .map(|row| Ok(row?.1))
}

/// The cluster time of a bucket's first change after a revision. `None`: it shows the same as then.
///
/// # Errors
/// When the store is broken.
pub fn first_after(
    rows: &impl Rows,
    bucket: BucketId,
    revision: u64,
) -> Result<Option<u64>, StoreError> {
    let first = |kind| after(rows, bucket, kind, revision).next().transpose();
    Ok([first(ARRIVAL)?, first(DEPARTURE)?]
        .into_iter()
        .flatten()
        .map(|row| row.at_ms)
        .min())
}
