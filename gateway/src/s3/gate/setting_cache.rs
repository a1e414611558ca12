//! Parsed settings of buckets, so that a request does not fetch and parse them again.
//!
//! A bucket says at which revision its setting was stored, so an entry is either current or replaced. A bucket without
//! the setting costs nothing. Documents may be long and buckets many, so the cache has a bound in bytes.

use crate::s3::protocol::error::ToS3;
use client::Client;
use messages::metadata::{Bucket, BucketSetting};
use parking_lot::Mutex;
use s3s::S3Result;
use std::collections::HashMap;
use std::sync::Arc;
use types::BucketId;

/// The length of all cached documents. Parsed, they take a few times as much.
const MAX_CACHED_BYTES: usize = 8 << 20;
/// Counted for each entry beside its document.
const ENTRY_BYTES: usize = 256;

/// The settings of one kind.
pub(crate) struct SettingCache<T> {
    kind: BucketSetting,
    /// Parses a stored document.
    parse: fn(&str, &Bucket) -> S3Result<T>,
    entries: Mutex<Entries<T>>,
}

struct Entries<T> {
    by_bucket: HashMap<BucketId, Entry<T>>,
    bytes: usize,
}

struct Entry<T> {
    revision: u64,
    bytes: usize,
    parsed: Arc<T>,
}

impl<T> SettingCache<T> {
    /// An empty cache. `parse` reads what the gateway has stored.
    pub(crate) fn new(kind: BucketSetting, parse: fn(&str, &Bucket) -> S3Result<T>) -> Self {
        let entries = Entries {
            by_bucket: HashMap::new(),
            bytes: 0,
        };
        Self {
            kind,
            parse,
            entries: Mutex::new(entries),
        }
    }

    /// The setting of a bucket. `None`: it has none.
    ///
    /// # Errors
    /// The metadata service does not answer, or the stored document cannot be read.
    pub(crate) async fn get(&self, client: &Client, bucket: &Bucket) -> S3Result<Option<Arc<T>>> {
        let Some(revision) = bucket.setting(self.kind) else {
            return Ok(None);
        };
        if let Some(parsed) = self.cached(bucket.id, revision) {
            return Ok(Some(parsed));
        }
        let document = client.bucket_setting(bucket, self.kind).await;
        let Some(document) = document.map_err(ToS3::to_s3)? else {
            return Ok(None);
        };
        let parsed = Arc::new((self.parse)(&document, bucket)?);
        self.insert(bucket.id, revision, document.len(), Arc::clone(&parsed));
        Ok(Some(parsed))
    }

    fn cached(&self, bucket: BucketId, revision: u64) -> Option<Arc<T>> {
        let entries = self.entries.lock();
        let entry = entries.by_bucket.get(&bucket)?;
        (entry.revision == revision).then(|| Arc::clone(&entry.parsed))
    }

    fn insert(&self, bucket: BucketId, revision: u64, length: usize, parsed: Arc<T>) {
        let bytes = length + ENTRY_BYTES;
        let mut entries = self.entries.lock();
        entries.remove(bucket);
        while entries.bytes + bytes > MAX_CACHED_BYTES {
            let Some(any) = entries.by_bucket.keys().next().copied() else {
                break;
            };
            entries.remove(any);
        }
        entries.bytes += bytes;
        let entry = Entry {
            revision,
            bytes,
            parsed,
        };
        entries.by_bucket.insert(bucket, entry);
    }
}

impl<T> Entries<T> {
    fn remove(&mut self, bucket: BucketId) {
        if let Some(entry) = self.by_bucket.remove(&bucket) {
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cache returns a setting only at its revision, and stays within its bound.
    /// Method: replace an entry, then insert more long documents than fit.
    #[test]
    fn settings_are_cached_by_revision_within_a_bound() {
        let cache = SettingCache::new(BucketSetting::Cors, |text, _| Ok(text.len()));
        let bucket = BucketId::new(1);
        cache.insert(bucket, 1, 1, Arc::new(10));
        cache.insert(bucket, 2, 1, Arc::new(20));
        assert_eq!(cache.cached(bucket, 1), None);
        assert_eq!(cache.cached(bucket, 2).as_deref(), Some(&20));
        let long = MAX_CACHED_BYTES / 4;
        for id in 2..20 {
            cache.insert(BucketId::new(id), 1, long, Arc::new(0));
            assert!(cache.cached(BucketId::new(id), 1).is_some());
        }
        let entries = cache.entries.lock();
        assert!(entries.bytes <= MAX_CACHED_BYTES);
        let counted: usize = entries.by_bucket.values().map(|entry| entry.bytes).sum();
        assert_eq!(counted, entries.bytes);
    }
}
