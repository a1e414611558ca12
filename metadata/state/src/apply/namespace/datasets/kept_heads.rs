//! Keeps what a key has shown, for the [versions of data sets](crate::apply::namespace::datasets) that have it.

use super::changes;
use crate::feature_level;
use crate::queries::datasets::newest_dataset;
use crate::queries::guards::guards_in_bucket;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    DATASETS, HeadRow, KEPT_BY, KEPT_HEADS, KeptHeadRow, LAST_GUARDS, TAGS, VERSION_IDS, VersionRow,
};
use messages::metadata::DatasetObjects;
use types::id::BucketId;
use types::name::ObjectKey;

/// Keeps what a key shows for the data set versions that have it, because the key shows something else from `revision`
/// on. Returns whether there are any.
pub(in crate::apply::namespace) fn keep(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
    revision: u64,
) -> Result<bool, StoreError> {
    let since = head.shown_since();
    if named < since {
        return Ok(false);
    }
    let Some(newest) = newest_dataset(txn, key, since..revision)? else {
        return Ok(false);
    };
    let kept = KeptHeadRow {
        since,
        head: head.clone(),
        tags: match head.tag_count {
            0 => None,
            _ => TAGS.get(txn, &head.version)?,
        },
    };
    KEPT_HEADS.put(txn, &(key.0, key.1.clone(), revision), &kept);
    add_to(txn, newest, &key.1, revision, head)?;
    changes::note_departure(txn, named, key, revision)?;
    let version = VERSION_IDS.get(txn, &head.version)?.unwrap_or_default();
    let count = version.kept.checked_add(1).ok_or(StoreError::Damaged)?;
    let version = VersionRow {
        born: head.born,
        kept: count,
        ..version
    };
    VERSION_IDS.put(txn, &head.version, &version);
    Ok(true)
}

/// Keeps what guards an object that its bucket loses at `revision`, and that has `kept` kept heads. Its access control
/// list or its tags may have changed since those were kept.
pub(in crate::apply::namespace) fn keep_last_guards(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
    kept: u32,
    revision: u64,
) -> Result<(), StoreError> {
    if kept == 0 || feature_level::of_namespace(txn)? < feature_level::LAST_GUARDS {
        return Ok(());
    }
    // Usually the only kept head is from this very moment, and has the same values.
    let kept_now = KEPT_HEADS.get(txn, &(key.0, key.1.clone(), revision))?;
    if kept == 1 && kept_now.is_some_and(|row| row.head.version == head.version) {
        return Ok(());
    }
    let guards = guards_in_bucket(txn, head)?;
    LAST_GUARDS.put(txn, &head.version, &guards);
    Ok(())
}

/// Whether versions of data sets will keep an object that its bucket is about to lose.
pub(in crate::apply::namespace) fn will_be_kept(
    rows: &impl Rows,
    named: u64,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
    is_current: bool,
) -> Result<bool, StoreError> {
    if named < head.born {
        return Ok(false);
    }
    let version = VERSION_IDS.get(rows, &head.version)?.unwrap_or_default();
    Ok(version.kept > 0
        || is_current && newest_dataset(rows, key, head.shown_since()..u64::MAX)?.is_some())
}

/// Counts a kept head to a version.
pub(in crate::apply::namespace) fn add_to(
    txn: &mut Txn<'_>,
    dataset: BucketId,
    key: &ObjectKey,
    until: u64,
    head: &HeadRow,
) -> Result<(), StoreError> {
    KEPT_BY.put(txn, &(dataset, key.clone(), until), &());
    let row = DATASETS.get(txn, &dataset)?;
    let mut row = row.ok_or(StoreError::Damaged)?;
    let own = row.own.plus(DatasetObjects::one(head.length));
    row.own = own.ok_or(StoreError::Damaged)?;
    DATASETS.put(txn, &dataset, &row);
    Ok(())
}
