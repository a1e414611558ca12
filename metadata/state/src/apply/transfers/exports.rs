//! The sender's side: approvals, and the ledger.
//!
//! Invariant: a transfer has a key only from its entry in the ledger until its receipt.

use super::name_state;
use crate::apply::cluster::approvals;
use crate::apply::namespace::incarnation;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::NewExport;
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::{exports_of, live_dataset, permission};
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    AUTOMATIC, AutomaticRow, BUCKETS, EXPORT_APPROVALS, EXPORTS, ExportRow, MIRRORS, SITE_SECRETS,
    SITES, SiteSecret,
};
use types::id::BucketId;
use types::wire::approvals::ApprovalSubject;
use types::wire::metadata::{DatasetIdentity, ExportRecord, WallTime};
use types::wire::sites::{ExportApproval, ExportScope};

/// Numbers after a restore begin at a multiple of this, so the receiver takes none for a repeated one.
const NUMBERS_PER_INCARNATION: u64 = 1_000_000_000;

pub(super) fn approve(txn: &mut Txn<'_>, by: u64, scope: &ExportScope) -> ApplyResult {
    let site = SITES
        .get(txn, &scope.site)?
        .ok_or(TransferRefusal::NoSuchSite)?;
    let bucket = BUCKETS
        .get(txn, &scope.bucket)?
        .ok_or(Refusal::NoSuchBucket)?
        .bucket;
    if bucket.label != scope.label {
        return Err(Refusal::LabelChanged.into());
    }
    site.label_there(&bucket.label)
        .ok_or(TransferRefusal::LabelNotPaired)?;
    match scope.version {
        Some((id, number)) => {
            let dataset = live_dataset(txn, scope.bucket, id)?;
            dataset
                .filter(|it| it.name.version_number() == Some(number))
                .ok_or(Refusal::NoSuchBucket)?;
        }
        None => drop(
            bucket
                .name
                .of_version(u32::MAX)
                .ok_or(Refusal::NameReserved)?,
        ),
    }
    let key = (
        scope.bucket,
        scope.site.clone(),
        scope.version.map_or(0, |(_, number)| number),
    );
    if EXPORT_APPROVALS
        .get(txn, &key)?
        .is_some_and(|known| known.scope == *scope)
    {
        return Ok(Reply::Done);
    }
    let subject = ApprovalSubject::Export(scope.clone());
    if let Some(waits) = approvals::decide(txn, by, &subject, "")? {
        return Ok(waits);
    }
    let approval = ExportApproval {
        scope: scope.clone(),
        operators: approvals::both(txn, by, &subject)?,
        since_ms: cluster_time_ms(txn)?,
    };
    EXPORT_APPROVALS.put(txn, &key, &approval);
    Ok(Reply::Done)
}

/// Withdraws the approvals for a site whose keys begin with `prefix`.
pub(super) fn withdraw(txn: &mut Txn<'_>, prefix: &[u8], site: &str) -> ApplyResult {
    let all: Vec<_> = EXPORT_APPROVALS
        .entries(txn, prefix)
        .collect::<Result<_, _>>()?;
    for (key, _) in all.into_iter().filter(|(key, _)| key.1 == site) {
        EXPORT_APPROVALS.delete(txn, &key);
    }
    Ok(Reply::Done)
}

pub(super) fn begin(txn: &mut Txn<'_>, wall: WallTime, new: &NewExport) -> ApplyResult {
    let bucket = new.bucket;
    let allowed = permission(
        txn,
        bucket,
        &new.site,
        new.dataset.filter(|_| !new.is_continuous),
    )?;
    let allowed = allowed.map_err(ApplyError::Refused)?;
    let base = new
        .base
        .map(|id| live_dataset(txn, bucket, id))
        .transpose()?;
    let base = base
        .map(|base| base.ok_or(Refusal::NoSuchBucket))
        .transpose()?;
    let id = match new.dataset {
        Some(id) => id,
        None if MIRRORS.contains(txn, &bucket)? => return Err(TransferRefusal::IsMirror.into()),
        None => {
            let id = name_state(txn, wall, bucket, DatasetIdentity(*new.id.as_bytes()))?;
            AUTOMATIC.put(txn, &(bucket, id), &AutomaticRow::default());
            id
        }
    };
    let dataset = live_dataset(txn, bucket, id)?.ok_or(Refusal::NoSuchBucket)?;
    let last = exports_of(txn, bucket)?
        .last()
        .map_or(0, |row| row.record.number);
    let number = last
        .max(u64::from(incarnation(txn)?) * NUMBERS_PER_INCARNATION)
        .saturating_add(1);
    let record = ExportRecord {
        bucket,
        number,
        id: new.id,
        site: new.site.clone(),
        version: dataset.name.version_number().ok_or(StoreError::Damaged)?,
        identity: dataset.shown(id).shown_identity(),
        since: base.and_then(|base| base.name.version_number()),
        operators: allowed.operators,
        exported: wall,
        confirmed: None,
        is_continuous: new.is_continuous,
    };
    let row = ExportRow {
        record,
        to: allowed.site.identity.cluster,
        dataset: id,
        base: new.base,
        revision: dataset.prefix.is_none().then_some(dataset.revision),
        is_automatic: AUTOMATIC.contains(txn, &(bucket, id))?,
        destructions: new.destructions.clone(),
    };
    EXPORTS.put(txn, &(bucket, number), &row);
    SITE_SECRETS.put(txn, &SiteSecret::export(new.id), &new.key);
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
pub(super) fn confirm(
    txn: &mut Txn<'_>,
    wall: WallTime,
    bucket: BucketId,
    number: u64,
) -> ApplyResult {
    let row = EXPORTS.get(txn, &(bucket, number))?;
    let Some(mut row) = row.filter(|row| row.record.confirmed.is_none()) else {
        return Ok(Reply::Done);
    };
    row.record.confirmed = Some(wall);
    EXPORTS.put(txn, &(bucket, number), &row);
    EXPORT_APPROVALS.delete(txn, &(bucket, row.record.site.clone(), row.record.version));
    // The receiver refuses lower numbers from now on.
    for earlier in exports_of(txn, bucket)? {
        let ExportRecord { id, number: at, .. } = earlier.record;
        if earlier.to == row.to && at <= number {
            SITE_SECRETS.delete(txn, &SiteSecret::export(id));
            // Replication would fill the ledger. The audit keeps every transfer.
            if at < number && earlier.is_automatic && row.is_automatic {
                EXPORTS.delete(txn, &(bucket, at));
            }
        }
    }
    Ok(Reply::Done)
}
