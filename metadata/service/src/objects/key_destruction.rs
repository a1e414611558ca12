//! Destroys the keys of buckets that do not exist.
//!
//! A key is installed before its bucket is created, by commands of two halves. If the bucket is refused, or deleted
//! later, its id becomes *retired*, durably. Then its keys are destroyed at once. If that fails, the next leader does
//! it. An id that stays reserved for a long time was abandoned.
//!
//! This destroys the row. The log and snapshots still contain the wrapped key, sealed, until their files are removed.
//! Only replacing the ring key protects against these copies.

use crate::server::MetadataServer;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_IDS, BucketIdRow};
use types::id::BucketId;
use types::wire::metadata::MetadataError;

/// Creating a bucket after its id was reserved never takes this long.
const RESERVED_FOR_MS: u64 = 600_000;
/// Most ids that one round looks at.
const IDS_PER_ROUND: usize = 100;

impl MetadataServer {
    /// Gives up an id that was reserved for a bucket. If that fails, the next round does it.
    pub(crate) async fn give_up(&self, bucket: BucketId) {
        let retire = Command::Namespace(NamespaceCommand::RetireBucketId { bucket });
        match self.propose(retire).await {
            Ok(_) => self.destroy_keys(bucket).await,
            Err(error) => {
                tracing::debug!(%bucket, %error, "retiring its id failed, and will be tried again")
            }
        }
    }

    /// Destroys the keys of a retired id. If that fails, the next round does it.
    pub(crate) async fn destroy_keys(&self, bucket: BucketId) {
        let destroyed = self.try_to_destroy_keys(bucket).await;
        if let Err(error) = destroyed {
            tracing::debug!(%bucket, %error, "destroying its keys failed, and will be tried again");
        }
    }

    async fn try_to_destroy_keys(&self, bucket: BucketId) -> Result<(), MetadataError> {
        if self.read(removals_are_held).await? {
            let text = "deletions are held since a restore or a crash".to_owned();
            return Err(MetadataError::Unavailable(text));
        }
        let destroy = Command::Cluster(ClusterCommand::DestroyKeks { bucket });
        self.propose(destroy).await?;
        let forget = Command::Namespace(NamespaceCommand::ForgetBucketId { bucket });
        self.propose(forget).await.map(drop)
    }

    pub(crate) async fn destroy_leftover_keys(&self) -> Result<(), MetadataError> {
        for (bucket, row) in self.read(leftover_bucket_ids).await? {
            match row {
                BucketIdRow::Retired => self.destroy_keys(bucket).await,
                BucketIdRow::Reserved { .. } => self.give_up(bucket).await,
            }
        }
        Ok(())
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
