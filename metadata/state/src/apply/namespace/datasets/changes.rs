//! The index of changes: which keys may differ between two data set versions.
//!
//! Invariant: from feature level 8 on, in a bucket that has had a version, each new head has an *arrival* at the revision
//! since which it is shown, and each new kept head a *departure* at the revision until which it was. The rows go with the
//! head or the kept head, so the index names no key that is gone. A revision changes one key.

use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{ARRIVAL, CHANGES, ChangeRow, DEPARTURE, HeadRow, UNSENT};
use types::id::BucketId;
use types::name::ObjectKey;

/// `named` is as in [`BucketRow::named`](crate::tables::BucketRow::named).
fn is_indexed(rows: &impl Rows, named: u64) -> Result<bool, StoreError> {
    Ok(named > 0 && feature_level::of_namespace(rows)? >= feature_level::TRANSFERS)
}

pub(in crate::apply::namespace) fn note_arrival(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
) -> Result<(), StoreError> {
    note(
        txn,
        named,
        key,
        (ARRIVAL, head.shown_since()),
        head.length.get(),
    )
}

pub(in crate::apply::namespace) fn note_departure(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    until: u64,
) -> Result<(), StoreError> {
    note(txn, named, key, (DEPARTURE, until), 0)
}

/// A head or a kept head is gone.
pub(in crate::apply::namespace) fn forget(
    txn: &mut Txn<'_>,
    named: u64,
    bucket: BucketId,
    since: u64,
    until: Option<u64>,
) -> Result<(), StoreError> {
    if is_indexed(txn, named)? {
        CHANGES.delete(txn, &(bucket, ARRIVAL, since));
        if UNSENT.contains(txn, &(bucket, since))? {
            UNSENT.delete(txn, &(bucket, since));
        }
        if let Some(until) = until {
            CHANGES.delete(txn, &(bucket, DEPARTURE, until));
        }
    }
    Ok(())
}

fn note(
    txn: &mut Txn<'_>,
    named: u64,
    (bucket, key): &(BucketId, ObjectKey),
    (kind, revision): (u32, u64),
    bytes: u64,
) -> Result<(), StoreError> {
    if is_indexed(txn, named)? {
        let row = ChangeRow {
            key: key.clone(),
            at_ms: cluster_time_ms(txn)?,
            bytes,
        };
        CHANGES.put(txn, &(*bucket, kind, revision), &row);
    }
    Ok(())
}
