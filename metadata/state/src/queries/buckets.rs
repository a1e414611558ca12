//! Buckets by their names.

use crate::id_counters::first_unissued_id;
use crate::queries::datasets::shown_bucket;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKET_IDS, BUCKET_NAMES, BUCKETS, BucketIdRow, NAMESPACE_COUNTERS, NAMESPACE_INCARNATION,
    NamespaceIdKind, TableKey,
};
use messages::metadata::{Bucket, BucketFence};
use types::id::BucketId;
use types::name::BucketName;

/// All buckets, in order of name. Data set versions are not among them, and are not read.
///
/// # Errors
/// When the store is broken.
pub fn all_buckets(rows: &impl Rows) -> Result<Vec<Bucket>, StoreError> {
    let buckets = BUCKETS.scan(rows, &[]).map(|row| Ok(row?.1.bucket));
    let mut buckets = buckets.collect::<Result<Vec<Bucket>, StoreError>>()?;
    buckets.sort_by_cached_key(|bucket| (bucket.name.clone(), bucket.label.digest()));
    Ok(buckets)
}

/// The buckets or data set versions with a name: at most one for each label.
///
/// # Errors
/// When the store is broken.
pub fn buckets_named(rows: &impl Rows, name: &BucketName) -> Result<Vec<Bucket>, StoreError> {
    let mut buckets = Vec::new();
    for row in BUCKET_NAMES.scan(rows, &name.bytes()) {
        let (_, id) = row?;
        let bucket = shown_bucket(rows, id)?.ok_or(StoreError::Damaged)?;
        buckets.push(bucket);
    }
    Ok(buckets)
}

/// The lowest id that a bucket can have if it is created after this call.
///
/// # Errors
/// When the store is broken.
pub fn lowest_future_bucket(rows: &impl Rows) -> Result<BucketId, StoreError> {
    // The counter is read first, so that no id is missed if it is reserved meanwhile.
    let next = NAMESPACE_COUNTERS.get(rows, &NamespaceIdKind::Bucket)?;
    let incarnation = NAMESPACE_INCARNATION.get(rows, &())?.unwrap_or(0);
    let unissued = BucketId::new(first_unissued_id(incarnation, next));
    for row in BUCKET_IDS.entries(rows, &[]) {
        if let (reserved, BucketIdRow::Reserved { .. }) = row? {
            return Ok(reserved.min(unissued));
        }
    }
    Ok(unissued)
}

/// Whether a request has a fence, and its bucket is gone or no longer as the fence says.
///
/// # Errors
/// When the store is broken.
pub fn is_outdated(
    rows: &impl Rows,
    bucket: BucketId,
    fence: Option<&BucketFence>,
) -> Result<bool, StoreError> {
    let Some(fence) = fence else {
        return Ok(false);
    };
    match shown_bucket(rows, bucket)? {
        Some(bucket) => Ok(!fence.holds(&buckets_named(rows, &bucket.name)?)),
        None => Ok(true),
    }
}
