//! Objects that replication has left out. Each later transfer tries them again.
//!
//! A row counts as long as its transfer is the last that has brought a state. So nothing has to be written when an object
//! arrives after all, and old rows are removed a few at a time.

use crate::apply::ApplyResult;
use crate::queries::datasets::find_kept_or_head;
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::live_dataset;
use crate::queries::unsent::MAX_NOTED;
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{EXPORTS, TableKey, UNSENT, UnsentAt, UnsentRow};
use messages::metadata::LeftOutObject;
use types::ClusterId;
use types::id::BucketId;

/// Most rows that a receipt looks at.
const MAX_FORGOTTEN: usize = 500;

/// Repeating this changes nothing.
pub(super) fn note(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    number: u64,
    objects: &[LeftOutObject],
) -> ApplyResult {
    if objects.len() > MAX_NOTED {
        return Err(Refusal::TooLarge.into());
    }
    let export = EXPORTS.get(txn, &(bucket, number))?;
    let export = export.filter(|row| row.record.is_continuous && row.record.confirmed.is_none());
    let export = export.ok_or(TransferRefusal::TurnOver)?;
    let dataset = live_dataset(txn, bucket, export.dataset)?.ok_or(Refusal::NoSuchBucket)?;
    let now_ms = cluster_time_ms(txn)?;
    for LeftOutObject { key, reason } in objects {
        let Some(shown) = find_kept_or_head(txn, &dataset, key)? else {
            continue;
        };
        let at = (bucket, shown.since);
        let mut row = UNSENT.get(txn, &at)?.unwrap_or_else(|| UnsentRow {
            key: key.clone(),
            bytes: shown.head.length.get(),
            at_ms: now_ms,
            sites: Vec::new(),
        });
        // A slow request of an earlier transfer must not hide what a later one has left out.
        if row
            .sites
            .iter()
            .all(|it| it.to != export.to || it.transfer < number)
        {
            row.sites.retain(|it| it.to != export.to);
            row.sites.push(UnsentAt {
                to: export.to,
                transfer: number,
                reason: *reason,
            });
            UNSENT.put(txn, &at, &row);
        }
    }
    Ok(Reply::Done)
}

/// Forgets some of what was left out before a state that has arrived.
pub(super) fn forget_before(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    to: ClusterId,
    number: u64,
) -> Result<(), StoreError> {
    let first = UNSENT.entries(txn, &bucket.bytes()).take(MAX_FORGOTTEN);
    for (at, mut row) in first.collect::<Result<Vec<_>, _>>()? {
        let before = row.sites.len();
        row.sites.retain(|it| it.to != to || it.transfer >= number);
        match row.sites.len() {
            0 => UNSENT.delete(txn, &at),
            left if left < before => UNSENT.put(txn, &at, &row),
            _ => {}
        }
    }
    Ok(())
}
