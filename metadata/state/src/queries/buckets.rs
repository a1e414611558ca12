//! Buckets by their names.

use crate::queries::datasets::shown_bucket;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKET_NAMES, TableKey};
use messages::metadata::{Bucket, BucketFence};
use types::id::BucketId;

/// The buckets whose name rows begin with `prefix`, in order of name.
///
/// # Errors
/// When the store is broken.
pub fn buckets_named(rows: &impl Rows, prefix: &[u8]) -> Result<Vec<Bucket>, StoreError> {
    let mut buckets = Vec::new();
    for row in BUCKET_NAMES.scan(rows, prefix) {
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
        Some(bucket) => Ok(!fence.holds(&buckets_named(rows, &bucket.name.bytes())?)),
        None => Ok(true),
    }
}
