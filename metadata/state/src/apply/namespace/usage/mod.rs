//! Usage: how much a bucket and all buckets of a tenant hold, and how much they may hold.
//!
//! A command that adds or removes something that is counted changes the rows of its bucket and of the bucket's tenant
//! in the same transaction:
//!
//! ```text
//! current rows -> subtract what goes, add what comes -> within the quotas? -> written
//! ```
//!
//! While a bucket is being [counted](counting), a change updates its row only where the count has already
//! been. The count finds the rest later.
//!
//! Invariants: a bucket's row is the sum of its versions, uploads and parts, as far as they are counted. A tenant's row
//! is the sum of its buckets' rows. Once everything is counted, nothing grows beyond its quota. A change that shrinks
//! usage is never refused, even above a quota that was set lower than the usage.

pub(crate) mod counting;

use super::versions::{self, VersionRules};
use crate::apply::{ApplyError, ApplyResult};
use crate::queries::transfers::is_settling;
use crate::queries::upload_queries;
use crate::queries::versions::FoundVersion;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKET_USAGE, BUCKETS, BucketUsageRow, CountPosition, PARTS, TENANT_USAGE, TenantUsageRow,
    UPLOAD_BYTES, USAGE_COUNT, UploadKey, UsageCountRow,
};
use messages::metadata::{DatasetObjects, Versioning};
use messages::usage::{ExceededQuota, Quota, QuotaChange, QuotaCheck, QuotaHolder, Usage};
use types::id::{BucketId, TenantId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;

/// Whether usage is kept. Until then no command changes a usage row, so servers that do not know usage stay equal.
/// `KeepUsage` turns it on for all servers at one entry of the log.
pub(in crate::apply) fn is_usage_kept(rows: &impl Rows) -> Result<bool, StoreError> {
    USAGE_COUNT.contains(rows, &())
}

/// How a command changes usage: decided, and not yet written.
#[must_use]
pub(in crate::apply) struct UsageChange {
    /// The rows of the bucket and its tenant. `None` where the bucket has no usage row.
    kept: Option<UsageRows>,
    /// The new size of an upload's parts. `None` for the size: the upload ends.
    upload: Option<(VersionId, Option<u64>)>,
}

struct UsageRows {
    bucket: BucketId,
    row: BucketUsageRow,
    tenant: TenantUsageRow,
    /// What bucket and tenant used before.
    before: (Usage, Usage),
    /// The new usage does not fit into its numbers.
    too_much: bool,
}

/// A new version becomes the current one of a key.
pub(in crate::apply) fn put_object(
    rows: &impl Rows,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
    length: ByteCount,
) -> Result<UsageChange, ApplyError> {
    let mut change = UsageChange::of(rows, key.0)?;
    change.end_current(rows, rules, key)?;
    change.add(&object(&key.1), &Usage::of_object(length));
    change.within_quotas(rows)
}

/// Refuses if the key could not show any object within the quotas.
pub(in crate::apply) fn check_room_for_object(
    rows: &impl Rows,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
) -> Result<(), ApplyError> {
    put_object(rows, rules, key, ByteCount::ZERO).map(drop)
}

/// An object is deleted. In a bucket that keeps versions, or kept some, a delete marker takes its place.
pub(in crate::apply) fn delete_object(
    rows: &impl Rows,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
) -> Result<UsageChange, StoreError> {
    let mut change = UsageChange::of(rows, key.0)?;
    change.end_current(rows, rules, key)?;
    if rules.versioning != Versioning::Unversioned {
        let marker = Usage {
            delete_markers: 1,
            ..Usage::default()
        };
        change.add(&object(&key.1), &marker);
    }
    Ok(change)
}

/// A version is deleted for good. `next` becomes the current one.
pub(in crate::apply) fn remove_version(
    rows: &impl Rows,
    named: u64,
    found: &FoundVersion,
    next: Option<&FoundVersion>,
) -> Result<UsageChange, StoreError> {
    let shown = |found: &FoundVersion| Usage {
        objects: u64::from(!found.version.is_marker()),
        ..Usage::default()
    };
    let place = object(&found.key.1);
    let mut change = UsageChange::of(rows, found.key.0)?;
    change.take(&place, &found.version.usage())?;
    change.add(&place, &versions::usage_kept(rows, named, found)?);
    if found.is_current() {
        change.take(&place, &shown(found))?;
        change.add(&place, &next.map(shown).unwrap_or_default());
    }
    Ok(change)
}

/// Versions of data sets no longer keep an object that its bucket has lost before.
pub(in crate::apply) fn release_kept(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    length: ByteCount,
) -> Result<(), StoreError> {
    let mut change = UsageChange::of(txn, bucket)?;
    // A bucket with versions of data sets is completely counted.
    change.take(&CountPosition::Start, &Usage::of_kept(length))?;
    change.write(txn);
    Ok(())
}

pub(in crate::apply) fn begin_upload(
    rows: &impl Rows,
    key: &UploadKey,
) -> Result<UsageChange, ApplyError> {
    let mut change = UsageChange::of(rows, key.0)?;
    change.add(&part_of(key, 0), &Usage::of_upload(0));
    change.within_quotas(rows)
}

/// A part replaces the one with the same number, if there is one.
pub(in crate::apply) fn put_part(
    rows: &impl Rows,
    key: &UploadKey,
    (upload, number): (VersionId, u32),
    length: ByteCount,
) -> Result<UsageChange, ApplyError> {
    let place = part_of(key, number);
    let mut change = UsageChange::of(rows, key.0)?;
    if !change.counts(&place) {
        return Ok(change);
    }
    let replaced = PARTS.get(rows, &(upload, number))?;
    let replaced = replaced.map_or(0, |part| part.length.get());
    let bytes = UPLOAD_BYTES.get(rows, &upload)?.unwrap_or(0);
    let rest = bytes.checked_sub(replaced).ok_or(StoreError::Damaged)?;
    change.take(&place, &Usage::of_parts(replaced))?;
    change.add(&place, &Usage::of_parts(length.get()));
    change.upload = Some((upload, rest.checked_add(length.get())));
    change.within_quotas(rows)
}

/// An upload ends, with all of its parts.
pub(in crate::apply) fn end_upload(
    rows: &impl Rows,
    key: &UploadKey,
    upload: VersionId,
) -> Result<UsageChange, StoreError> {
    let bytes = UPLOAD_BYTES.get(rows, &upload)?;
    let mut change = UsageChange::of(rows, key.0)?;
    change.take(&part_of(key, 0), &Usage::of_upload(bytes.unwrap_or(0)))?;
    change.upload = bytes.map(|_| (upload, None));
    Ok(change)
}

/// An upload becomes an object of this length.
pub(in crate::apply) fn complete(
    rows: &impl Rows,
    rules: VersionRules,
    key: &UploadKey,
    upload: VersionId,
    length: ByteCount,
) -> Result<UsageChange, ApplyError> {
    let mut change = end_upload(rows, key, upload)?;
    change.end_current(rows, rules, &(key.0, key.1.clone()))?;
    change.add(&object(&key.1), &Usage::of_object(length));
    change.within_quotas(rows)
}

/// Whether a bucket's usage is kept and complete.
pub(in crate::apply) fn is_counted(rows: &impl Rows, id: BucketId) -> Result<bool, StoreError> {
    let row = BUCKET_USAGE.get(rows, &id)?;
    Ok(row.is_some_and(|row| row.counted.is_none()))
}

/// The objects that a bucket shows. `None`: unknown, because the bytes of old versions are counted with theirs.
pub(in crate::apply) fn current_objects(
    rows: &impl Rows,
    bucket: BucketId,
) -> Result<Option<DatasetObjects>, StoreError> {
    let used = BUCKET_USAGE.get(rows, &bucket)?.map(|row| row.used);
    let used = used.filter(|used| used.versions == used.objects);
    Ok(used.map(|used| DatasetObjects {
        objects: used.objects,
        bytes: used.bytes,
    }))
}

/// A new bucket. It is empty, so nothing has to be counted.
pub(in crate::apply) fn begin_bucket(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    tenant: TenantId,
) -> Result<(), StoreError> {
    if is_usage_kept(txn)? {
        let row = BucketUsageRow {
            tenant,
            used: Usage::default(),
            quota: Quota::default(),
            counted: None,
        };
        BUCKET_USAGE.put(txn, &bucket, &row);
    }
    Ok(())
}

/// A bucket is deleted. Its uploads are aborted later.
pub(in crate::apply) fn end_bucket(txn: &mut Txn<'_>, bucket: BucketId) -> Result<(), StoreError> {
    let Some(row) = BUCKET_USAGE.get(txn, &bucket)? else {
        return Ok(());
    };
    let tenant = TENANT_USAGE.get(txn, &row.tenant)?.unwrap_or_default();
    let used = tenant.used.minus(&row.used).ok_or(StoreError::Damaged)?;
    TENANT_USAGE.put(txn, &row.tenant, &TenantUsageRow { used, ..tenant });
    BUCKET_USAGE.delete(txn, &bucket);
    Ok(())
}

/// Sets a quota. In a bucket that is not counted yet it applies once the count is complete.
pub(in crate::apply) fn set_quota(
    txn: &mut Txn<'_>,
    holder: QuotaHolder,
    change: QuotaChange,
) -> ApplyResult {
    if !is_usage_kept(txn)? {
        return Err(Refusal::UsageNotKept.into());
    }
    let quota = match holder {
        QuotaHolder::Bucket(bucket) => {
            let mut row = bucket_row(txn, bucket)?;
            row.quota = change.apply_to(row.quota);
            BUCKET_USAGE.put(txn, &bucket, &row);
            row.quota
        }
        QuotaHolder::Tenant(tenant) => {
            let mut row = TENANT_USAGE.get(txn, &tenant)?.unwrap_or_default();
            row.quota = change.apply_to(row.quota);
            TENANT_USAGE.put(txn, &tenant, &row);
            row.quota
        }
    };
    Ok(Reply::Quota(quota))
}

/// The bucket's usage row. A bucket that the count has not reached has none, and starts empty.
fn bucket_row(rows: &impl Rows, bucket: BucketId) -> Result<BucketUsageRow, ApplyError> {
    if let Some(row) = BUCKET_USAGE.get(rows, &bucket)? {
        return Ok(row);
    }
    let row = BUCKETS.get(rows, &bucket)?;
    let tenant = row.ok_or(Refusal::NoSuchBucket)?.bucket.tenant;
    Ok(uncounted_row(tenant))
}

/// The row of a bucket of which nothing is counted yet.
pub(in crate::apply) fn uncounted_row(tenant: TenantId) -> BucketUsageRow {
    BucketUsageRow {
        tenant,
        used: Usage::default(),
        quota: Quota::default(),
        counted: Some(CountPosition::Start),
    }
}

/// The quota that would refuse an object of this size now, if any.
///
/// # Errors
/// When the store is broken.
pub fn exceeded_quota(
    rows: &impl Rows,
    asked: &QuotaCheck,
) -> Result<Option<ExceededQuota>, StoreError> {
    let decided = match asked.part {
        None => {
            let bucket = BUCKETS.get(rows, &asked.bucket)?;
            let Some(bucket) = bucket else {
                return Ok(None);
            };
            let key = (asked.bucket, asked.key.clone());
            put_object(rows, VersionRules::from(&bucket), &key, asked.length)
        }
        Some((upload, number)) => {
            let Some((key, _)) =
                upload_queries::find_upload(rows, asked.bucket, &asked.key, upload)?
            else {
                return Ok(None);
            };
            put_part(rows, &key, (upload, number), asked.length)
        }
    };
    match decided {
        Err(ApplyError::Refused(Refusal::QuotaExceeded(exceeded))) => Ok(Some(exceeded)),
        Err(ApplyError::Broken(error)) => Err(error),
        Ok(_) | Err(ApplyError::Refused(_)) => Ok(None),
    }
}

impl UsageRows {
    fn check_quotas(&self, rows: &impl Rows) -> Result<(), ApplyError> {
        let (bucket, tenant) = &self.before;
        if self.row.counted.is_none() {
            let of = [ExceededQuota::BucketBytes, ExceededQuota::BucketObjects];
            within(self.row.quota, bucket, &self.row.used, of)?;
        }
        if self.tenant.quota != Quota::default() && all_counted(rows)? {
            let of = [ExceededQuota::TenantBytes, ExceededQuota::TenantObjects];
            within(self.tenant.quota, tenant, &self.tenant.used, of)?;
        }
        Ok(())
    }
}

impl UsageChange {
    fn of(rows: &impl Rows, bucket: BucketId) -> Result<Self, StoreError> {
        let upload = None;
        let Some(row) = BUCKET_USAGE.get(rows, &bucket)? else {
            return Ok(Self { kept: None, upload });
        };
        let tenant = TENANT_USAGE.get(rows, &row.tenant)?.unwrap_or_default();
        let kept = Some(UsageRows {
            bucket,
            before: (row.used, tenant.used),
            row,
            tenant,
            too_much: false,
        });
        Ok(Self { kept, upload })
    }

    /// Whether the count has already passed this place.
    fn counts(&self, place: &CountPosition) -> bool {
        let counted = self.kept.as_ref().map(|kept| kept.row.counted.as_ref());
        counted.is_some_and(|counted| counted.is_none_or(|counted| place <= counted))
    }

    /// The current version of a key ends.
    fn end_current(
        &mut self,
        rows: &impl Rows,
        rules: VersionRules,
        key: &(BucketId, ObjectKey),
    ) -> Result<(), StoreError> {
        let place = object(&key.1);
        if self.counts(&place) {
            let (lost, kept) = versions::usage_ended(rows, rules, key)?;
            self.take(&place, &lost)?;
            self.add(&place, &kept);
        }
        Ok(())
    }

    /// Subtracts something that was counted at a place.
    fn take(&mut self, place: &CountPosition, less: &Usage) -> Result<(), StoreError> {
        if self.counts(place)
            && let Some(kept) = &mut self.kept
        {
            kept.row.used = kept.row.used.minus(less).ok_or(StoreError::Damaged)?;
            let left = kept.tenant.used.minus(less);
            kept.tenant.used = left.ok_or(StoreError::Damaged)?;
        }
        Ok(())
    }

    /// Adds something at a place.
    fn add(&mut self, place: &CountPosition, more: &Usage) {
        if self.counts(place)
            && let Some(kept) = &mut self.kept
        {
            match (kept.row.used.plus(more), kept.tenant.used.plus(more)) {
                (Some(bucket), Some(tenant)) => {
                    (kept.row.used, kept.tenant.used) = (bucket, tenant);
                }
                _ => kept.too_much = true,
            }
        }
    }

    /// Refuses the change if it exceeds a quota.
    fn within_quotas(self, rows: &impl Rows) -> Result<Self, ApplyError> {
        let Some(kept) = &self.kept else {
            return Ok(self);
        };
        if kept.too_much {
            return Err(Refusal::QuotaExceeded(ExceededQuota::BucketBytes).into());
        }
        match kept.check_quotas(rows) {
            // A mirror that an unfinished transfer has filled must still get back to a whole version.
            Err(ApplyError::Refused(_)) if is_settling(rows, kept.bucket)? => Ok(self),
            checked => checked.map(|()| self),
        }
    }

    /// At most three rows.
    pub(in crate::apply) fn write(self, txn: &mut Txn<'_>) {
        if let Some(kept) = self.kept {
            BUCKET_USAGE.put(txn, &kept.bucket, &kept.row);
            TENANT_USAGE.put(txn, &kept.row.tenant, &kept.tenant);
        }
        match self.upload {
            Some((upload, Some(bytes))) if bytes > 0 => UPLOAD_BYTES.put(txn, &upload, &bytes),
            Some((upload, _)) => UPLOAD_BYTES.delete(txn, &upload),
            None => {}
        }
    }
}

/// Refuses if bytes or objects grow beyond the quota.
fn within(
    quota: Quota,
    before: &Usage,
    after: &Usage,
    [bytes, objects]: [ExceededQuota; 2],
) -> Result<(), Refusal> {
    let beyond = |most: Option<u64>, before: u64, after: u64| {
        most.is_some_and(|most| after > most && after > before)
    };
    if beyond(quota.bytes, before.quota_bytes(), after.quota_bytes()) {
        Err(Refusal::QuotaExceeded(bytes))
    } else if beyond(
        quota.objects,
        before.quota_versions(),
        after.quota_versions(),
    ) {
        Err(Refusal::QuotaExceeded(objects))
    } else {
        Ok(())
    }
}

fn all_counted(rows: &impl Rows) -> Result<bool, StoreError> {
    Ok(USAGE_COUNT.get(rows, &())? == Some(UsageCountRow::Counted))
}

fn object(key: &ObjectKey) -> CountPosition {
    let key = key.clone();
    CountPosition::Object { key }
}

/// The place of a part of an upload. Number 0 stands for the upload itself.
fn part_of((_, key, began): &UploadKey, number: u32) -> CountPosition {
    CountPosition::Part {
        key: key.clone(),
        began: *began,
        number,
    }
}
