//! All buckets by owner and name, so that a page of ListBuckets costs only what it shows.
//!
//! No table has that order: the table of names also has all data set versions, and the buckets of all other owners. The
//! index is filled at the first request, and then follows the rows as a part of the [cache](super::bucket_cache).

use messages::metadata::{Bucket, ListBuckets};
use metadata_state::store::{RowChange, Store, StoreError};
use metadata_state::tables::{BUCKETS, BucketRow, TableKey};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::{BucketId, TenantId, codec};

/// Buckets that are read at a time while the index is filled. Commands wait meanwhile.
const BUCKETS_PER_STEP: usize = 500;

/// Tenant, owner, name, digest of the label, and id. One batch may delete a bucket and give its name to another.
type IndexKey = (TenantId, String, String, [u8; 32], BucketId);

pub(super) struct BucketIndex {
    buckets: BTreeMap<IndexKey, Arc<Bucket>>,
    /// The buckets from this id on are not read yet. `None`: the index is complete.
    unread: Option<BucketId>,
}

impl Default for BucketIndex {
    fn default() -> Self {
        Self {
            buckets: BTreeMap::new(),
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
            self.buckets.remove(&index_key(&old.bucket));
        }
        if let Some(new) = new {
            self.insert(new.bucket);
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.unread.is_none()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Bucket> {
        self.buckets.values().map(Arc::as_ref)
    }

    pub(super) fn page(&self, query: &ListBuckets) -> Vec<Arc<Bucket>> {
        let after = query.after.as_deref().unwrap_or_default();
        let first = after.max(&query.prefix).to_owned();
        let owner = query.owner.clone();
        let from = (query.tenant, owner, first, [0; 32], BucketId::new(0));
        let listed = (self.buckets.range(from..).map(|(_, bucket)| bucket))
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

    fn insert(&mut self, bucket: Bucket) {
        self.buckets.insert(index_key(&bucket), Arc::new(bucket));
    }
}

fn index_key(bucket: &Bucket) -> IndexKey {
    let (owner, name) = (bucket.owner.clone(), bucket.name.as_str().to_owned());
    (bucket.tenant, owner, name, bucket.label.digest(), bucket.id)
}
