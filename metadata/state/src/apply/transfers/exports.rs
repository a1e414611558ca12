//! The sender's side: approvals, and the ledger.
//!
//! Invariant: a transfer has a key only from its entry in the ledger until its receipt.

use super::{name_state, unsent};
use crate::apply::cluster::approvals;
use crate::apply::namespace::incarnation;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::NewExport;
use crate::feature_level;
use crate::queries::datasets::find_shown;
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::{
    NUMBERS_PER_INCARNATION, exports_of, ledger_ends, live_dataset, permission, protection,
};
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    AUTOMATIC, AutomaticRow, BUCKETS, EXPORT_APPROVALS, EXPORTS, ExportRow, MIRRORS, SITE_SECRETS,
    SITES, SiteSecret,
};
use crate::tables::{CONTACTS, ContactRow};
use messages::approvals::ApprovalSubject;
use messages::metadata::{DatasetIdentity, ExportRecord, WallTime};
use messages::sites::{ExportApproval, ExportScope};
use types::id::BucketId;
use types::id::VersionId;
use types::name::ObjectKey;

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
        let contact = (key.0, key.1);
        if CONTACTS.contains(txn, &contact)? {
            CONTACTS.delete(txn, &contact);
        }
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
    let mut ends = ledger_ends(&exports_of(txn, bucket)?);
    let number = (ends.last().map_or(0, |last| *last))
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
        is_outdated: false,
    };
    let is_guarded = feature_level::of_namespace(txn)? >= feature_level::GUARDED_MIRRORS;
    if is_guarded && new.is_continuous {
        forget_attempts(txn, &record)?;
    }
    ends.retain(|end| {
        is_guarded && end / NUMBERS_PER_INCARNATION < number / NUMBERS_PER_INCARNATION
    });
    let row = ExportRow {
        record,
        to: allowed.site.identity.cluster,
        dataset: id,
        base: new.base,
        revision: dataset.prefix.is_none().then_some(dataset.revision),
        is_automatic: AUTOMATIC.contains(txn, &(bucket, id))?,
        destructions: new.destructions.clone(),
        protection: protection(txn, bucket)?.filter(|_| is_guarded),
        earlier_ends: ends,
    };
    EXPORTS.put(txn, &(bucket, number), &row);
    SITE_SECRETS.put(txn, &SiteSecret::export(new.id), &new.key);
    Ok(Reply::Done)
}

/// Replication tries a version that cannot leave in each round. The ledger keeps the last attempt.
fn forget_attempts(txn: &mut Txn<'_>, new: &ExportRecord) -> Result<(), StoreError> {
    for ExportRow { record, .. } in exports_of(txn, new.bucket)? {
        if (record.identity, &record.site) == (new.identity, &new.site)
            && record.is_continuous
            && record.confirmed.is_none()
        {
            EXPORTS.delete(txn, &(new.bucket, record.number));
            SITE_SECRETS.delete(txn, &SiteSecret::export(record.id));
        }
    }
    Ok(())
}

/// Ends the transfers that carry an object from which a record was erased. `version` has taken its place.
pub(in crate::apply) fn outdate(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    version: VersionId,
) -> Result<(), StoreError> {
    for mut row in exports_of(txn, bucket)? {
        let shows = |id: Option<BucketId>| -> Result<bool, StoreError> {
            let dataset = id.map(|id| live_dataset(txn, bucket, id)).transpose()?;
            let shown = dataset.flatten().map(|it| find_shown(txn, &it, key));
            Ok((shown.transpose()?.flatten()).is_some_and(|head| head.version == version))
        };
        let has_no_media = row.record.is_continuous && row.record.confirmed.is_some();
        if !row.record.is_outdated
            && !has_no_media
            && shows(Some(row.dataset))?
            && !shows(row.base)?
        {
            row.record.is_outdated = true;
            EXPORTS.put(txn, &(bucket, row.record.number), &row);
            SITE_SECRETS.delete(txn, &SiteSecret::export(row.record.id));
        }
    }
    Ok(())
}

/// Notes what a carrier has seen at the mirror.
pub(super) fn contact(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    site: &str,
    shown: Option<DatasetIdentity>,
) -> ApplyResult {
    let sent = exports_of(txn, bucket)?.into_iter();
    let mut sent = sent.filter(|row| row.record.site == site && Some(row.record.identity) == shown);
    let revision = sent.find_map(|row| row.revision);
    note_contact(txn, bucket, site, |_| revision)?;
    Ok(Reply::Done)
}

/// `shown` gets the revision that was known before.
fn note_contact(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    site: &str,
    shown: impl FnOnce(Option<u64>) -> Option<u64>,
) -> Result<(), StoreError> {
    let key = (bucket, site.to_owned());
    if EXPORT_APPROVALS.contains(txn, &(bucket, key.1.clone(), 0))? {
        let (before, at_ms) = (CONTACTS.get(txn, &key)?, cluster_time_ms(txn)?);
        let revision = shown(before.and_then(|it| it.revision));
        let same = before.filter(|it| it.revision == revision);
        let row = ContactRow {
            at_ms,
            revision,
            since_ms: same.map_or(at_ms, |it| it.since_ms),
        };
        CONTACTS.put(txn, &key, &row);
    }
    Ok(())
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
    if feature_level::of_namespace(txn)? >= feature_level::GUARDED_MIRRORS && row.revision.is_some()
    {
        // A mirror goes on showing what is newer.
        note_contact(txn, bucket, &row.record.site, |known| {
            known.max(row.revision)
        })?;
        if row.is_automatic && row.record.is_continuous {
            unsent::forget_before(txn, bucket, row.to, number)?;
        }
    }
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
