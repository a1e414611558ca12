//! Counts the objects that existed before usage was kept.
//!
//! ```text
//! KeepUsage    marks the existing buckets as not counted; new buckets are kept from their first byte
//! CountUsage   counts the next rows of the first bucket that is not counted yet, then of the next bucket
//! ```
//!
//! Commands in the log do the counting, so every server counts the same rows at the same entry. Objects may change
//! meanwhile: a bucket's row says how far it is counted ([`CountPosition`]), and a change before that place updates the
//! row as well.

use super::{is_usage_kept, uncounted_row};
use crate::apply::{ApplyResult, level_checks};
use crate::feature_level;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKET_USAGE, BUCKETS, CountPosition, HEADS, PARTS, TENANT_USAGE, TableKey, TenantUsageRow,
    UPLOAD_BYTES, UPLOADS, USAGE_COUNT, UploadKey, UsageCountRow, prefix_end,
};
use messages::usage::Usage;
use types::id::{BucketId, TenantId};
use types::size::ByteCount;

/// Most rows that one command reads, and so the most that it changes, its own rows aside.
pub const MAX_ROWS_PER_COUNT: u32 = 900;
/// Fewest rows of one command. Below this it cannot make progress, because a bucket's own two rows use it up.
pub const MIN_ROWS_PER_COUNT: u32 = 3;
/// A bucket's own rows: its usage row and its tenant's.
const ROWS_OF_BUCKET: usize = 2;
/// The place after the last part of an upload.
const AFTER_ALL_PARTS: u32 = u32::MAX;

/// Usage is kept from now on.
pub(in crate::apply) fn start_counting(txn: &mut Txn<'_>) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::USAGE)?;
    if !is_usage_kept(txn)? {
        let from = BucketId::new(0);
        let row = match next_bucket(txn, from)? {
            Some(_) => UsageCountRow::Counting { from },
            None => UsageCountRow::Counted,
        };
        USAGE_COUNT.put(txn, &(), &row);
    }
    Ok(Reply::Done)
}

/// Goes on counting, over this many rows.
pub(in crate::apply) fn count(txn: &mut Txn<'_>, rows: u32) -> ApplyResult {
    let Some(UsageCountRow::Counting { mut from }) = USAGE_COUNT.get(txn, &())? else {
        return Ok(Reply::Done);
    };
    let rows = rows.clamp(MIN_ROWS_PER_COUNT, MAX_ROWS_PER_COUNT);
    let mut left = rows as usize;
    let row = loop {
        let Some((bucket, tenant)) = next_bucket(txn, from)? else {
            break UsageCountRow::Counted;
        };
        if left <= ROWS_OF_BUCKET {
            break UsageCountRow::Counting { from };
        }
        left -= ROWS_OF_BUCKET;
        if !count_bucket(txn, bucket, tenant, &mut left)? {
            break UsageCountRow::Counting { from: bucket };
        }
        from = BucketId::new(bucket.get() + 1);
    };
    USAGE_COUNT.put(txn, &(), &row);
    Ok(Reply::Done)
}

/// The first bucket from an id on, and its tenant.
fn next_bucket(txn: &Txn<'_>, from: BucketId) -> Result<Option<(BucketId, TenantId)>, StoreError> {
    let to = BucketId::new(u64::MAX).bytes();
    let row = BUCKETS.range(txn, &from.bytes(), &to).next().transpose()?;
    Ok(row.map(|(_, row)| (row.bucket.id, row.bucket.tenant)))
}

/// Goes on counting in a bucket as far as the remaining rows allow. Returns whether the bucket is complete.
fn count_bucket(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    tenant: TenantId,
    left: &mut usize,
) -> Result<bool, StoreError> {
    let row = BUCKET_USAGE.get(txn, &bucket)?;
    let mut row = row.unwrap_or_else(|| uncounted_row(tenant));
    let Some(place) = row.counted.take() else {
        return Ok(true);
    };
    let mut walk = CountWalk {
        bucket,
        place,
        found: Usage::default(),
    };
    let done = walk.objects(txn, left)? && walk.uploads(txn, left)?;
    row.used = plus(&row.used, &walk.found)?;
    row.counted = (!done).then_some(walk.place);
    let sum = TENANT_USAGE.get(txn, &tenant)?.unwrap_or_default();
    let used = plus(&sum.used, &walk.found)?;
    TENANT_USAGE.put(txn, &tenant, &TenantUsageRow { used, ..sum });
    BUCKET_USAGE.put(txn, &bucket, &row);
    Ok(done)
}

/// How far one command has come in a bucket.
struct CountWalk {
    bucket: BucketId,
    place: CountPosition,
    found: Usage,
}

impl CountWalk {
    /// Goes on over the objects. Returns whether it has reached their end.
    fn objects(&mut self, txn: &Txn<'_>, left: &mut usize) -> Result<bool, StoreError> {
        if self.place >= CountPosition::Objects {
            return Ok(true);
        }
        let prefix = self.bucket.bytes();
        let from = match &self.place {
            CountPosition::Object { key } => behind(&(self.bucket, key.clone())),
            _ => prefix.clone(),
        };
        let to = prefix_end(&prefix).ok_or(StoreError::Damaged)?;
        let mut seen = 0;
        for row in HEADS.entries_between(txn, &from, &to).take(*left) {
            let ((_, key), head) = row?;
            self.found = plus(&self.found, &Usage::of_object(head.length))?;
            self.place = CountPosition::Object { key };
            seen += 1;
        }
        let done = seen < *left;
        *left -= seen;
        if done {
            self.place = CountPosition::Objects;
        }
        Ok(done)
    }

    /// Goes on over the uploads and their parts. Returns whether it has reached their end.
    fn uploads(&mut self, txn: &mut Txn<'_>, left: &mut usize) -> Result<bool, StoreError> {
        while *left > 0 {
            let (key, number) = match &self.place {
                CountPosition::Part { key, began, number } if *number < AFTER_ALL_PARTS => {
                    ((self.bucket, key.clone(), *began), *number)
                }
                _ => match self.next_upload(txn)? {
                    None => return Ok(true),
                    Some(key) => {
                        self.found = plus(&self.found, &Usage::of_upload(0))?;
                        *left -= 1;
                        (key, 0)
                    }
                },
            };
            let number = self.parts(txn, &key, number, left)?;
            let (_, key, began) = key;
            self.place = CountPosition::Part { key, began, number };
        }
        Ok(false)
    }

    /// The first upload after the place.
    fn next_upload(&self, txn: &Txn<'_>) -> Result<Option<UploadKey>, StoreError> {
        let prefix = self.bucket.bytes();
        let from = match &self.place {
            CountPosition::Part { key, began, .. } => behind(&(self.bucket, key.clone(), *began)),
            _ => prefix.clone(),
        };
        let to = prefix_end(&prefix).ok_or(StoreError::Damaged)?;
        let row = UPLOADS.entries_between(txn, &from, &to).next();
        Ok(row.transpose()?.map(|(key, _)| key))
    }

    /// Counts the parts of an upload after a number. Returns the number that it has reached.
    fn parts(
        &mut self,
        txn: &mut Txn<'_>,
        key: &UploadKey,
        behind: u32,
        left: &mut usize,
    ) -> Result<u32, StoreError> {
        // The upload has ended since the count began with it, and was subtracted then.
        let Some(row) = UPLOADS.get(txn, key)? else {
            return Ok(AFTER_ALL_PARTS);
        };
        let (from, to) = (
            (row.upload, behind + 1).bytes(),
            (row.upload, AFTER_ALL_PARTS).bytes(),
        );
        let (mut seen, mut bytes, mut number) = (0, ByteCount::ZERO, behind);
        for row in PARTS.entries_between(txn, &from, &to).take(*left) {
            let ((_, found), part) = row?;
            number = found;
            bytes = bytes + part.length;
            seen += 1;
        }
        let done = seen < *left;
        *left -= seen;
        if bytes > ByteCount::ZERO {
            let bytes = bytes.get();
            self.found = plus(&self.found, &Usage::of_parts(bytes))?;
            let before = UPLOAD_BYTES.get(txn, &row.upload)?.unwrap_or(0);
            let sum = before.checked_add(bytes).ok_or(StoreError::Damaged)?;
            UPLOAD_BYTES.put(txn, &row.upload, &sum);
        }
        Ok(if done { AFTER_ALL_PARTS } else { number })
    }
}

/// The first key after a row's key.
fn behind(key: &impl TableKey) -> Vec<u8> {
    let mut bytes = key.bytes();
    bytes.push(0);
    bytes
}

fn plus(sum: &Usage, more: &Usage) -> Result<Usage, StoreError> {
    sum.plus(more).ok_or(StoreError::Damaged)
}
