//! What a server keeps in memory of buckets: rows, names with labels, open keys, and an index by owner.
//!
//! What always holds: the cache agrees with the rows that this server has applied. It is filled between two batches, and
//! the store tells it of each batch before anybody can read that batch. So it needs no clock, and no word from the
//! leader.
//!
//! A server may not have applied everything when a call asks the cache. The call's own read catches up, and
//! [`BucketCache::relabellings`] then shows whether a label from the cache may have been outdated.

use super::bucket_index::BucketIndex;
use crate::errors::{missing_key, report_damaged};
use crate::keyring::{BucketKey, Keyring};
use crate::server::Core;
use messages::metadata::{Bucket, DatasetIdentity, ListBuckets, MetadataError};
use metadata_state::queries::buckets::buckets_named;
use metadata_state::queries::datasets::shown_bucket;
use metadata_state::store::{RowChange, RowObserver, Store};
use metadata_state::tables::{BUCKETS, BucketRow, DATASETS, KEKS, ReadKey};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use types::name::BucketName;
use types::{BucketId, Label, TenantId, codec};

/// Buckets whose names are remembered. Then all are forgotten, and read again.
const MAX_NAMES: usize = 10_000;

pub struct BucketCache {
    rows: Mutex<HashMap<BucketId, Arc<BucketRow>>>,
    names: Mutex<HashMap<BucketId, Arc<NamedBucket>>>,
    index: Mutex<BucketIndex>,
    keys: Arc<Keyring>,
    relabellings: AtomicU64,
    following: Once,
}

/// The name and the label of a bucket, or of a data set version.
pub struct NamedBucket {
    pub id: BucketId,
    pub name: String,
    pub label: Label,
    pub dataset_of: Option<BucketId>,
    pub dataset_identity: Option<DatasetIdentity>,
}

impl From<Bucket> for NamedBucket {
    fn from(bucket: Bucket) -> Self {
        Self {
            id: bucket.id,
            dataset_identity: bucket.dataset_identity(),
            name: bucket.name.into(),
            label: bucket.label,
            dataset_of: bucket.dataset.map(|source| source.bucket),
        }
    }
}

impl BucketCache {
    pub fn new(keys: Arc<Keyring>) -> Self {
        Self {
            rows: Mutex::default(),
            names: Mutex::default(),
            index: Mutex::default(),
            keys,
            relabellings: AtomicU64::new(0),
            following: Once::new(),
        }
    }

    /// A number that rises whenever this server applies something that may change a label.
    pub fn relabellings(&self) -> u64 {
        self.relabellings.load(Ordering::SeqCst)
    }

    /// Follows the changes of a store from the first call on.
    pub(super) fn follow(self: &Arc<Self>, store: &Store) {
        self.following.call_once(|| {
            let tables = [BUCKETS.prefix(), DATASETS.prefix(), KEKS.prefix()];
            store.keep_current(&tables, Arc::<Self>::downgrade(self));
        });
    }

    fn bucket_changed(&self, id: BucketId, change: &RowChange) {
        self.rows.lock().remove(&id);
        self.index.lock().follow(id, change);
        let Some(old) = &change.old else { return };
        let label = |row: &[u8]| {
            codec::decode(row)
                .ok()
                .map(|row: BucketRow| row.bucket.label)
        };
        let (old, new) = (label(old), change.new.as_deref().and_then(label));
        if old.is_some() && old == new {
            return;
        }
        self.names
            .lock()
            .retain(|_, named| named.id != id && named.dataset_of != Some(id));
        // A deleted bucket shows nothing, under whichever label.
        if change.new.is_some() {
            self.relabellings.fetch_add(1, Ordering::SeqCst);
        }
    }
}

impl RowObserver for BucketCache {
    fn row_changed(&self, change: &RowChange) {
        let (table, mut key) = (change.key[0], &change.key[1..]);
        let Some(id) = BucketId::read(&mut key) else {
            return self.rows_replaced();
        };
        if table == BUCKETS.prefix() {
            self.bucket_changed(id, change);
        } else if table == KEKS.prefix() {
            match u32::read(&mut key) {
                Some(version) => self.keys.forget(id, version),
                None => self.keys.forget_all(),
            }
        } else if change.new.is_none() {
            self.names.lock().remove(&id);
        }
    }

    fn rows_replaced(&self) {
        self.rows.lock().clear();
        self.names.lock().clear();
        *self.index.lock() = BucketIndex::default();
        self.keys.forget_all();
        self.relabellings.fetch_add(1, Ordering::SeqCst);
    }
}

impl Core {
    /// A bucket, as far as this server has applied the log. Whether a command fits it is up to `apply`.
    pub async fn bucket_row(&self, id: BucketId) -> Result<Arc<BucketRow>, MetadataError> {
        if let Some(row) = self.buckets.rows.lock().get(&id) {
            return Ok(row.clone());
        }
        let cache = Arc::clone(&self.buckets);
        let read = move |store: &Store| {
            let row = BUCKETS.get(store, &id)?.map(Arc::new);
            cache.rows.lock().extend(row.clone().map(|row| (id, row)));
            Ok(row)
        };
        let row = self.read_to_keep(read).await?;
        row.ok_or(MetadataError::NoSuchBucket)
    }

    /// A bucket or a data set version, as far as this server has applied the log. `None` is linearizable.
    pub async fn named_bucket(
        &self,
        id: BucketId,
    ) -> Result<Option<Arc<NamedBucket>>, MetadataError> {
        if let Some(known) = self.buckets.names.lock().get(&id) {
            return Ok(Some(Arc::clone(known)));
        }
        let cache = Arc::clone(&self.buckets);
        let read = move |store: &Store| {
            let named = shown_bucket(store, id)?.map(|bucket| Arc::new(NamedBucket::from(bucket)));
            let mut names = cache.names.lock();
            if names.len() >= MAX_NAMES {
                names.clear();
            }
            names.extend(named.clone().map(|named| (id, named)));
            Ok(named)
        };
        self.read_to_keep(read).await
    }

    /// One version of a bucket's key.
    pub async fn bucket_key(
        &self,
        bucket: BucketId,
        version: u32,
    ) -> Result<Arc<BucketKey>, MetadataError> {
        if let Some(key) = self.keyring.cached_key(bucket, version) {
            return Ok(key);
        }
        let keys = self.keyring.clone();
        let unseal = move |store: &Store| match KEKS.get(store, &(bucket, version))? {
            Some(row) => Ok(Ok(keys.unseal(bucket, version, &row.wrapped))),
            None => Ok(Err(missing_key(store, bucket, version)?)),
        };
        let key = self.read_to_keep(unseal).await??;
        key.map_err(|error| report_damaged("a bucket's key", bucket, error))
    }

    /// Whether a version of a bucket's key is open in this server's memory.
    pub fn holds_bucket_key(&self, bucket: BucketId, version: u32) -> bool {
        self.keyring.cached_key(bucket, version).is_some()
    }

    pub async fn buckets_named(&self, name: BucketName) -> Result<Vec<Bucket>, MetadataError> {
        self.read_few(move |store| buckets_named(store, &name))
            .await
    }

    /// A page of an owner's buckets. Linearizable.
    pub async fn list_buckets(&self, query: ListBuckets) -> Result<Vec<Bucket>, MetadataError> {
        let page = self.read_index(move |index| index.page(&query)).await?;
        Ok(page.into_iter().map(Arc::unwrap_or_clone).collect())
    }

    /// The buckets with this `Bucket::owner`. Linearizable.
    pub async fn owned_buckets(&self, owner: String) -> Result<Vec<BucketId>, MetadataError> {
        self.read_index(move |index| index.owned(&owner)).await
    }

    /// In no particular order. Data set versions are not among them. Linearizable.
    pub async fn all_buckets(&self) -> Result<Vec<Arc<Bucket>>, MetadataError> {
        self.read_index(BucketIndex::all).await
    }

    /// How many buckets each tenant has. Linearizable.
    pub async fn bucket_counts(&self) -> Result<BTreeMap<TenantId, u64>, MetadataError> {
        self.read_index(BucketIndex::counts).await
    }

    /// Completes the index first.
    async fn read_index<T: Send + 'static>(
        &self,
        read: impl Fn(&BucketIndex) -> T + Clone + Send + 'static,
    ) -> Result<T, MetadataError> {
        loop {
            let (cache, read) = (Arc::clone(&self.buckets), read.clone());
            let step = move |store: &Store| {
                let mut index = cache.index.lock();
                index.fill(store)?;
                Ok(index.is_complete().then(|| read(&index)))
            };
            if let Some(found) = self.read_to_keep(step).await? {
                return Ok(found);
            }
        }
    }
}
