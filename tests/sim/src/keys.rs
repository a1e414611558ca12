//! The operator replaces the bucket key, while other faults happen.

use crate::plant::Plant;
use crate::world::{WRAPS_LAST, World};
use messages::metadata::MetadataError;
use messages::usage::BucketUsage;
use metadata::command::{ClusterCommand, Command};
use std::time::Duration;

/// Seconds until an old key is destroyed. The last data key under it must expire first.
const GONE_WITHIN: u32 = 600;

impl World {
    async fn the_bucket(&self) -> Result<BucketUsage, MetadataError> {
        let mut buckets = self.usages.bucket_usages(None).await?;
        buckets.pop().ok_or(MetadataError::NoSuchBucket)
    }

    /// Creates a new bucket key. If this fails, it is unknown whether the bucket uses it.
    pub(crate) async fn replace_key(&self) -> Result<(), MetadataError> {
        let of = self.the_bucket().await?;
        let (bucket, from) = (of.bucket.id, of.key.present);
        self.usages.rotate_key(bucket, from).await?;
        self.faults.note("replaced key");
        if self.plant == Some(Plant::HastyKeys) {
            let destroy = ClusterCommand::DestroyKek {
                bucket,
                version: from,
            };
            let proposed = self.fleet.propose(Command::Cluster(destroy)).await;
            proposed.map_err(MetadataError::Unavailable)?;
        }
        Ok(())
    }

    /// Creates a new bucket key, and waits until it is the only one.
    pub(crate) async fn outlive_a_key(&self) -> Result<(), String> {
        let mut replaced = false;
        let mut last = None;
        for _ in 0..GONE_WITHIN {
            if !replaced && self.replace_key().await.is_ok() {
                replaced = true;
                self.fleet.pass(WRAPS_LAST).await?;
            }
            let now = self.the_bucket().await.map(|of| of.key);
            if replaced && now.as_ref().is_ok_and(|key| key.older.is_empty()) {
                return Ok(());
            }
            last = Some(now);
            self.fleet.revive().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("old keys stay: {last:?}"))
    }
}
