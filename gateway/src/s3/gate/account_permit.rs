//! The data path where no bucket exists yet: listing and creating buckets.

use super::access::Whole;
use super::asker::Asker;
use super::decision::SeenBucket;
use super::permit::Permit;
use crate::auth::action::CREATE_BUCKET;
use crate::auth::caller::Caller;
use crate::s3::protocol::error::ToS3;
use client::{BucketError, NewBucket};
use messages::metadata::{Bucket, ListBuckets};
use s3s::S3Result;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::BucketName;

/// An access in the caller's account that was allowed.
pub(crate) struct AccountPermit {
    asker: Arc<Asker>,
    pub(crate) caller: Arc<Caller>,
    /// The bucket that may be created.
    name: Option<BucketName>,
}

impl AccountPermit {
    pub(super) fn new(asker: Arc<Asker>, caller: Arc<Caller>, name: Option<BucketName>) -> Self {
        Self {
            asker,
            caller,
            name,
        }
    }

    /// The caller's first `limit` buckets whose names begin with `prefix` and come after `after`, by name. Of several
    /// with one name, the one is shown that a request would reach.
    pub(crate) async fn own_buckets(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> S3Result<Vec<Bucket>> {
        let query = ListBuckets {
            prefix: prefix.to_owned(),
            after: after.map(str::to_owned),
            limit,
            ..self.caller.own_buckets()
        };
        let listed = self.asker.scope(self.asker.client().list_buckets(query));
        let mut listed = listed.await.map_err(ToS3::to_s3)?;
        // A metadata server of 0.5.0 returns all buckets.
        listed.retain(|it| it.name.as_str().starts_with(prefix) && Some(it.name.as_str()) > after);
        let mut named = BTreeMap::<_, Vec<_>>::new();
        for bucket in listed {
            named.entry(bucket.name.clone()).or_default().push(bucket);
        }
        let selected = named
            .into_values()
            .filter_map(|named| self.caller.select_bucket(named));
        let own = selected.filter(|bucket| self.caller.owns(bucket));
        Ok(own.take(limit as usize).collect())
    }

    /// Creates the bucket at the caller's label. The permit that it returns is for the bucket's first settings.
    pub(crate) async fn create(&self, locked: bool) -> Result<Permit<Whole>, BucketError> {
        let new = NewBucket {
            tenant: self.caller.tenant(),
            owner: self.caller.id().to_owned(),
            name: self
                .name
                .clone()
                .expect("a permit to create a bucket names it"),
            label: self.caller.label().clone(),
            profile: None,
        };
        let client = self.asker.client();
        let bucket = match locked {
            true => self.asker.scope(client.create_locked_bucket(new)).await?,
            false => self.asker.scope(client.create_bucket(new)).await?,
        };
        Ok(Permit::new(
            Arc::clone(&self.asker),
            Arc::new(SeenBucket::new(bucket)),
            CREATE_BUCKET,
            Whole,
        ))
    }
}
