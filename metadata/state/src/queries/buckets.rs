//! Buckets by their names.

use crate::queries::datasets::shown_bucket;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKET_NAMES, BUCKETS, TableKey};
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
