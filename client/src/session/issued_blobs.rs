//! Issued blobs: ids with data keys, of which a few are kept ready for each bucket in use.
//!
//! So a PUT of a small object does not wait for one call to get a key and another to commit. Unused keys are wiped
//! after a while, and all of them when their session ends.

use crate::lock::lock;
use crate::session::gateway_session::{Session, SessionManager};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use types::BucketId;

use types::wire::metadata::{IssuedBlob, MetadataError};

/// Blobs in one call: the most that the service issues.
const BATCH_SIZE: u32 = 64;
/// With this few left, more are fetched in the background.
const LOW_WATERMARK: usize = 24;

/// The blobs issued under one session.
#[derive(Debug, Default)]
pub(crate) struct IssuedBlobPool {
    buckets: Mutex<HashMap<BucketId, Arc<BucketBlobs>>>,
}

#[derive(Debug, Default)]
struct BucketBlobs {
    blobs: Mutex<VecDeque<(Instant, IssuedBlob)>>,
    fetching: tokio::sync::Mutex<()>,
}

impl BucketBlobs {
    fn take(&self, max_age: Duration) -> Option<(IssuedBlob, usize)> {
        let mut blobs = lock(&self.blobs);
        while blobs
            .front()
            .is_some_and(|(since, _)| since.elapsed() >= max_age)
        {
            blobs.pop_front();
        }
        let (_, blob) = blobs.pop_front()?;
        Some((blob, blobs.len()))
    }

    async fn fetch(
        &self,
        sessions: &SessionManager,
        session: &Session,
        bucket: BucketId,
    ) -> Result<(), MetadataError> {
        let requested = Instant::now();
        let metadata = &sessions.metadata;
        let issue = || metadata.issue_blobs(session.id, bucket, BATCH_SIZE);
        let answer = metadata.call(issue).await;
        sessions.note_expiry(session, &answer);
        let fresh = answer?;
        if fresh.is_empty() {
            return Err(MetadataError::Malformed("no blob was issued".into()));
        }
        lock(&self.blobs).extend(fresh.into_iter().map(|blob| (requested, blob)));
        Ok(())
    }
}

impl IssuedBlobPool {
    /// Takes a blob for a new upload into `bucket`.
    pub(crate) async fn take(
        &self,
        sessions: &SessionManager,
        session: &Session,
        bucket: BucketId,
    ) -> Result<IssuedBlob, MetadataError> {
        let stock = Arc::clone(lock(&self.buckets).entry(bucket).or_default());
        loop {
            if let Some((blob, left)) = stock.take(sessions.issued_keys_last) {
                if left == LOW_WATERMARK {
                    sessions.restock.notify_one();
                }
                return Ok(blob);
            }
            let _one_at_a_time = sessions.metadata.wait_for_turn(&stock.fetching).await?;
            if lock(&stock.blobs).is_empty() {
                stock.fetch(sessions, session, bucket).await?;
            }
        }
    }

    /// Wipes the blobs of a bucket, after the service refused one of them.
    pub(crate) fn forget(&self, bucket: BucketId) {
        lock(&self.buckets).remove(&bucket);
    }

    /// Fetches blobs for buckets that have few left, and forgets buckets that are not in use.
    pub(crate) async fn restock(
        &self,
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<(), MetadataError> {
        let low: Vec<(BucketId, Arc<BucketBlobs>)> = {
            let mut buckets = lock(&self.buckets);
            buckets.retain(|_, stock| {
                let mut blobs = lock(&stock.blobs);
                blobs.retain(|(since, _)| since.elapsed() < sessions.issued_keys_last);
                !blobs.is_empty() || Arc::strong_count(stock) > 1
            });
            buckets
                .iter()
                .filter(|(_, stock)| lock(&stock.blobs).len() <= LOW_WATERMARK)
                .map(|(bucket, stock)| (*bucket, Arc::clone(stock)))
                .collect()
        };
        for (bucket, stock) in low {
            match stock.fetch(sessions, session, bucket).await {
                // Its uploads fail by themselves, and the other buckets still need blobs.
                Err(MetadataError::NoSuchBucket) => self.forget(bucket),
                other => other?,
            }
        }
        Ok(())
    }
}
