//! The targets of a destruction that has not begun: those of its row, or the records of its list.

use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{DestructionRow, LIST, LIST_ENTRIES};
use messages::destruction::DestructionTarget;
use messages::takedown::ListEntry;
use types::id::BucketId;
use types::name::ObjectKey;

/// What is deleted next. `None`: all targets are gone.
///
/// # Errors
/// When the store is broken.
pub fn next_target(
    rows: &impl Rows,
    row: &DestructionRow,
) -> Result<Option<DestructionTarget>, StoreError> {
    Ok(targets_from(rows, row, row.gone)
        .next()
        .transpose()?
        .map(|(_, target)| target))
}

/// Each with its place.
pub fn targets_from(
    rows: &impl Rows,
    row: &DestructionRow,
    first: u32,
) -> impl Iterator<Item = Result<(u32, DestructionTarget), StoreError>> {
    (first..row.count()).map(move |index| Ok((index, target_at(rows, row, index)?)))
}

/// The records of one key, from a place on.
///
/// # Errors
/// When the store is broken.
pub fn records_of(
    rows: &impl Rows,
    row: &DestructionRow,
    mut first: u32,
    object: (BucketId, &ObjectKey),
) -> Result<Vec<(u32, DestructionTarget)>, StoreError> {
    let mut end = row.count();
    while first < end {
        let middle = first.midpoint(end);
        match target_at(rows, row, middle)?.cmp_to_record(object).is_lt() {
            true => first = middle + 1,
            false => end = middle,
        }
    }
    targets_from(rows, row, first)
        .take_while(|found| !matches!(found, Ok((_, it)) if it.cmp_to_record(object).is_gt()))
        .collect()
}

/// Whether entries are stored that nobody is sending, and no destruction needs.
///
/// # Errors
/// When the store is broken.
pub fn has_stale_list(rows: &impl Rows) -> Result<bool, StoreError> {
    if LIST_ENTRIES.scan(rows, &[]).next().transpose()?.is_none() {
        return Ok(false);
    }
    Ok(match (open_destruction(rows)?, LIST.get(rows, &())?) {
        (Some((_, row)), _) => row.unsealed().is_empty(),
        (None, Some(list)) => list.expires_ms <= cluster_time_ms(rows)?,
        (None, None) => true,
    })
}

fn target_at(
    rows: &impl Rows,
    row: &DestructionRow,
    index: u32,
) -> Result<DestructionTarget, StoreError> {
    if let Some(target) = row.targets.get(index as usize) {
        return Ok(target.clone());
    }
    match LIST_ENTRIES.get(rows, &index)? {
        Some(ListEntry::Record(target)) => Ok(target),
        _ => Err(StoreError::Damaged),
    }
}
