//! Issued blobs: ids with data keys, of which a few are kept ready for each bucket in use.
//!
//! So a PUT of a small object does not wait for one call to get a key and another to commit. Unused keys are wiped
//! after a while, and all of them when their session ends.

use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{BucketId, Label};

use messages::metadata::IssuedBlob;

/// Blobs in one call: the most that the service issues.
pub(super) const BATCH_SIZE: u32 = 64;
/// With this few left, more are fetched in the background.
pub(super) const LOW_WATERMARK: usize = 24;

/// The blobs issued under one session.
#[derive(Debug, Default)]
pub(crate) struct IssuedBlobPool {
    pub(super) buckets: Mutex<HashMap<BucketId, Arc<BucketBlobs>>>,
}

#[derive(Debug, Default)]
pub(super) struct BucketBlobs {
    /// That of the bucket. Keys are wrapped for it, and are refused under another one.
    pub(super) label: Option<Label>,
    pub(super) blobs: Mutex<VecDeque<(Instant, IssuedBlob)>>,
    pub(super) fetching: tokio::sync::Mutex<()>,
}

impl IssuedBlobPool {
    /// The blobs of a bucket. Those from before a relabelling are wiped.
    pub(super) fn stock(&self, bucket: BucketId, label: &Label) -> Arc<BucketBlobs> {
        let mut buckets = self.buckets.lock();
        let stock = buckets.entry(bucket).or_default();
        if stock.label.as_ref() != Some(label) {
            *stock = Arc::new(BucketBlobs {
                label: Some(label.clone()),
                ..BucketBlobs::default()
            });
        }
        Arc::clone(stock)
    }

    /// Whether a blob for the bucket is ready.
    pub(super) fn has(&self, bucket: BucketId, max_age: Duration) -> bool {
        self.buckets.lock().get(&bucket).is_some_and(|stock| {
            let blobs = stock.blobs.lock();
            blobs
                .back()
                .is_some_and(|(since, _)| since.elapsed() < max_age)
        })
    }
}

impl BucketBlobs {
    pub(super) fn take(&self, max_age: Duration) -> Option<(IssuedBlob, usize)> {
        let mut blobs = self.blobs.lock();
        while blobs
            .front()
            .is_some_and(|(since, _)| since.elapsed() >= max_age)
        {
            blobs.pop_front();
        }
        let (_, blob) = blobs.pop_front()?;
        Some((blob, blobs.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relabelled_bucket_gets_new_blobs() {
        let (pool, bucket) = (IssuedBlobPool::default(), BucketId::new(1));
        let stock = |label: &str| pool.stock(bucket, &label.parse().unwrap());
        let first = stock("level 1");
        assert!(Arc::ptr_eq(&first, &stock("level 1")));
        assert!(!Arc::ptr_eq(&first, &stock("level 2")));
    }
}
