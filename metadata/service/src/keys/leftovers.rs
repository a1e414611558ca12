//! Destroys the keys of buckets that do not exist.
//!
//! A key is installed before its bucket is created, by commands of two halves. If the bucket is refused, or deleted
//! later, its id becomes *retired*, durably. Then its keys are destroyed at once. If that fails, the next leader does
//! it. An id that stays reserved for a long time was abandoned.
//!
//! This destroys the row. The log and snapshots still contain the wrapped key, sealed, until their files are removed.
//! Only replacing the ring key protects against these copies.

use super::Keys;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use metadata_core::DELETIONS_HELD;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_IDS, BucketIdRow};
use std::sync::Arc;
use types::id::BucketId;

/// Creating a bucket after its id was reserved never takes this long.
const RESERVED_FOR_MS: u64 = 600_000;
/// Most ids that one round looks at.
const IDS_PER_ROUND: usize = 100;

impl Keys {
    /// Gives up an id that was reserved for a bucket. If that fails, the next round does it.
    pub(crate) async fn give_up_id(&self, bucket: BucketId) {
        if let Err(error) = self.try_to_give_up(bucket).await {
            tracing::debug!(%bucket, %error, "giving up its id failed, and will be tried again");
        }
    }

    async fn try_to_give_up(&self, bucket: BucketId) -> Result<Outcome, MetadataError> {
        let retire = Command::Namespace(NamespaceCommand::RetireBucketId { bucket });
        self.core.propose(retire).await?;
        self.try_to_destroy_keys(bucket).await
    }

    /// Destroys the keys of a retired id. If that fails, the next round does it.
    pub(crate) async fn destroy_keys(&self, bucket: BucketId) {
        let destroyed = self.try_to_destroy_keys(bucket).await;
        if let Err(error) = destroyed {
            tracing::debug!(%bucket, %error, "destroying its keys failed, and will be tried again");
        }
    }

    async fn try_to_destroy_keys(&self, bucket: BucketId) -> Result<Outcome, MetadataError> {
        if self.core.read(removals_are_held).await? {
            return Ok(Outcome::waiting(DELETIONS_HELD));
        }
        let destroy = Command::Cluster(ClusterCommand::DestroyKeks { bucket });
        self.core.propose(destroy).await?;
        let forget = Command::Namespace(NamespaceCommand::ForgetBucketId { bucket });
        self.core.propose(forget).await?;
        Ok(Outcome::Idle)
    }
}

/// Destroys the keys that requests have left.
#[derive(Default)]
pub(super) struct LeftoverKeys;

impl Job<Keys> for LeftoverKeys {
    async fn step(&mut self, keys: &Arc<Keys>, turn: &Turn) -> Result<Outcome, Failure> {
        let mut outcome = Outcome::Idle;
        for (bucket, row) in keys.core.read(leftover_bucket_ids).await? {
            let done = match row {
                BucketIdRow::Retired => keys.try_to_destroy_keys(bucket).await,
                BucketIdRow::Reserved { .. } => keys.try_to_give_up(bucket).await,
            };
            match done {
                Ok(done) => outcome = done,
                Err(error) => turn.fail(format!("{bucket}: {error}")),
            }
        }
        Ok(outcome)
    }
}

/// Ids that are retired, or were reserved too long ago.
fn leftover_bucket_ids(store: &Store) -> Result<Vec<(BucketId, BucketIdRow)>, StoreError> {
    let now_ms = cluster_time_ms(store)?;
    let mut left = Vec::new();
    for row in BUCKET_IDS.entries(store, &[]).take(IDS_PER_ROUND) {
        let (bucket, row) = row?;
        let lasts = matches!(row, BucketIdRow::Reserved { since_ms }
            if now_ms.saturating_sub(since_ms) < RESERVED_FOR_MS);
        if !lasts {
            left.push((bucket, row));
        }
    }
    Ok(left)
}
