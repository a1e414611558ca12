//! A *stamp* is a digest of all that decides a read in a data set version, apart from the object's key.
//!
//! Invariant: if two reads get the same stamp, the gateway would allow the first one again at the time of the second. So a mount
//! renews its leases of many files by asking for one. There is no stamp where time, tags or an object's list may decide.

use super::access::{NO_CHANGE, Object, Scope};
use super::conditions::{Conditions, EXISTING_TAGS};
use super::permit::Permit;
use crate::auth::decision::Standing;
use aws_lc_rs::digest::{Digest, SHA256, digest};
use parking_lot::Mutex;
use policy::Context;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;
use types::{BucketId, codec};

const UNSTEADY_KEYS: [&str; 4] = [
    "aws:currenttime",
    "aws:epochtime",
    "s3:signatureage",
    EXISTING_TAGS,
];
/// As long as a gateway remembers an access key.
const COUNT_KEPT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(crate) struct Stamp(Digest);

/// How often records were erased from some buckets, and when that was asked.
#[derive(Default)]
pub(super) struct ErasureCounts(Mutex<HashMap<BucketId, (Option<u64>, Instant)>>);

impl Stamp {
    /// In hex. Objects under a named key have a stamp of their own, since each read checks that key.
    pub(crate) fn with_key(self, named_key: Option<&str>) -> String {
        let all = [self.0.as_ref(), named_key.unwrap_or_default().as_bytes()].concat();
        hex::encode(&digest(&SHA256, &all).as_ref()[..16])
    }
}

impl Permit<Object> {
    /// It must be taken before the object is looked up. Otherwise it could be from after the object's erasure.
    pub(crate) async fn stamp(&self) -> Option<Stamp> {
        *self
            .seen
            .stamp
            .get_or_init(|| Box::pin(self.new_stamp()))
            .await
    }

    async fn new_stamp(&self) -> Option<Stamp> {
        let (asker, bucket, requester) = (&self.asker, self.bucket(), self.requester());
        let (standing, settings) = (requester.standing(bucket), self.seen.settings.as_ref());
        if standing != Standing::Owner && settings.is_none_or(|it| it.has_lists()) {
            return None;
        }
        let conditions = Conditions {
            global: asker.global_keys(bucket.tenant),
            signature: asker.identity.signature.as_ref(),
            scope: Scope::Whole,
            change: &NO_CHANGE,
            upload: None,
            tags: None,
        };
        let mut policies = Vec::new();
        for policy in asker
            .own_policies()
            .chain(settings.and_then(|it| it.policy.as_deref()))
        {
            if UNSTEADY_KEYS
                .iter()
                .any(|key| policy.uses_condition_key(key))
            {
                return None;
            }
            policies.push((
                policy.digest(),
                Vec::from_iter(policy.condition_keys().map(|key| conditions.values(key))),
            ));
        }
        let caller = format!(
            "{:?}",
            (
                requester.principal(),
                standing,
                requester.clearance(bucket),
                requester.policies().len()
            )
        );
        let erasures = self.erasure_count(bucket.dataset.as_ref()?.bucket).await?;
        let all = (
            bucket,
            caller,
            policies,
            asker.house.sharing.public_buckets,
            erasures,
        );
        Some(Stamp(digest(&SHA256, &codec::encode(&all))))
    }

    async fn erasure_count(&self, bucket: BucketId) -> Option<u64> {
        let (counts, asked) = (&self.asker.house.erasures.0, Instant::now());
        if let Some((count, _)) = counts
            .lock()
            .get(&bucket)
            .filter(|it| it.1.elapsed() < COUNT_KEPT)
        {
            return *count;
        }
        let count = self
            .asker
            .client()
            .erasure_count(bucket)
            .await
            .ok()
            .flatten();
        let mut counts = counts.lock();
        counts.retain(|_, (_, at)| at.elapsed() < COUNT_KEPT);
        counts.insert(bucket, (count, asked));
        count
    }
}
