//! All buckets by owner and name, so that a page of ListBuckets costs only what it shows.
//!
//! No table has that order: the table of names also has all data set versions, and the buckets of all other owners. The
//! index is filled at the first request, and then follows the rows as a part of the [cache](super::bucket_cache).

use messages::metadata::{Bucket, ListBuckets};
use metadata_state::store::{RowChange, Store, StoreError};
use metadata_state::tables::{BUCKETS, BucketRow, TableKey};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use types::{BucketId, TenantId, codec};

/// Buckets that are read at a time while the index is filled. Commands wait meanwhile.
const BUCKETS_PER_STEP: usize = 500;

/// Owner, tenant, name, digest of the label, and id. One batch may delete a bucket and give its name to another.
type IndexKey = (String, TenantId, String, [u8; 32], BucketId);

pub(super) struct BucketIndex {
    buckets: BTreeMap<IndexKey, Arc<Bucket>>,
    /// Of the tenants that have buckets.
    counts: BTreeMap<TenantId, u64>,
    /// The buckets from this id on are not read yet. `None`: the index is complete.
    unread: Option<BucketId>,
}

impl Default for BucketIndex {
    fn default() -> Self {
        Self {
            buckets: BTreeMap::new(),
            counts: BTreeMap::new(),
            unread: Some(BucketId::new(0)),
        }
    }
}

impl BucketIndex {
    /// Reads some of the buckets that are missing. No batch may be applied meanwhile.
    pub(super) fn fill(&mut self, store: &Store) -> Result<(), StoreError> {
        let Some(from) = self.unread else {
            return Ok(());
        };
        let rows = BUCKETS.range(store, &from.bytes(), &[u8::MAX; 9]);
        let rows = rows.map(|row| row.map(|(_, row)| row.bucket));
        let mut buckets: Vec<Bucket> = rows.take(BUCKETS_PER_STEP + 1).collect::<Result<_, _>>()?;
        self.unread = buckets.get(BUCKETS_PER_STEP).map(|next| next.id);
        buckets.truncate(BUCKETS_PER_STEP);
        for bucket in buckets {
            self.insert(bucket);
        }
        Ok(())
    }

    /// Follows a change in the row of a bucket.
    pub(super) fn follow(&mut self, id: BucketId, change: &RowChange) {
        if self.unread.is_some_and(|unread| unread <= id) {
            return;
        }
        let decode = |row: &Option<Vec<u8>>| row.as_deref().map(codec::decode::<BucketRow>);
        let (old, new) = (decode(&change.old), decode(&change.new));
        let (Ok(old), Ok(new)) = (old.transpose(), new.transpose()) else {
            // The next request reads the row, and reports the error.
            *self = Self::default();
            return;
        };
        if let Some(old) = old {
            self.remove(&old.bucket);
        }
        if let Some(new) = new {
            self.insert(new.bucket);
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.unread.is_none()
    }

    pub(super) fn all(&self) -> Vec<Arc<Bucket>> {
        self.buckets.values().cloned().collect()
    }

    pub(super) fn counts(&self) -> BTreeMap<TenantId, u64> {
        self.counts.clone()
    }

    pub(super) fn owned(&self, owner: &str) -> Vec<BucketId> {
        let following = self.starting_at(owner, TenantId::new(0), "");
        let owned = following.take_while(|it| it.owner == owner);
        owned.map(|it| it.id).collect()
    }

    pub(super) fn page(&self, query: &ListBuckets) -> Vec<Arc<Bucket>> {
        let after = query.after.as_deref().unwrap_or_default();
        let listed = (self.starting_at(&query.owner, query.tenant, after.max(&query.prefix)))
            .take_while(|it| it.tenant == query.tenant && it.owner == query.owner)
            .take_while(|it| it.name.as_str().starts_with(&query.prefix))
            .filter(|it| it.name.as_str() != after && query.label.dominates(&it.label));
        let (mut page, mut names) = (Vec::<Arc<Bucket>>::new(), 0);
        for bucket in listed {
            if page.last().is_none_or(|last| last.name != bucket.name) {
                if names == query.limit {
                    break;
                }
                names += 1;
            }
            page.push(Arc::clone(bucket));
        }
        page
    }

    fn starting_at(
        &self,
        owner: &str,
        tenant: TenantId,
        name: &str,
    ) -> impl Iterator<Item = &Arc<Bucket>> + use<'_> {
        let (owner, name) = (owner.to_owned(), name.to_owned());
        let from = (owner, tenant, name, [0; 32], BucketId::new(0));
        self.buckets.range(from..).map(|(_, bucket)| bucket)
    }

    fn insert(&mut self, bucket: Bucket) {
        let (key, tenant) = (index_key(&bucket), bucket.tenant);
        if self.buckets.insert(key, Arc::new(bucket)).is_none() {
            *self.counts.entry(tenant).or_default() += 1;
        }
    }

    fn remove(&mut self, bucket: &Bucket) {
        if self.buckets.remove(&index_key(bucket)).is_some()
            && let Entry::Occupied(mut count) = self.counts.entry(bucket.tenant)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

fn index_key(bucket: &Bucket) -> IndexKey {
    let (owner, name) = (bucket.owner.clone(), bucket.name.as_str().to_owned());
    (owner, bucket.tenant, name, bucket.label.digest(), bucket.id)
}
