//! Takes leases and issued blobs from a session's pools, and asks the metadata service for more.

use crate::session::gateway_session::{Session, SessionManager};
use crate::session::issued_blobs::{BATCH_SIZE, BucketBlobs, IssuedBlobPool, LOW_WATERMARK};
use crate::session::lease::{ChunkIds, Lease, LeasePool};
use messages::metadata::{Bucket, IssuedBlob, MetadataError};
use std::sync::Arc;
use tokio::time::Instant;
use types::BucketId;
use types::id::LeaseId;

impl LeasePool {
    /// Takes 1 to `most` consecutive ids. Opens a lease if none has any left.
    pub(crate) async fn take(
        &self,
        sessions: &SessionManager,
        session: &Session,
        most: u32,
    ) -> Result<ChunkIds, MetadataError> {
        loop {
            if let Some(ids) = self.try_take(sessions, most) {
                return Ok(ids);
            }
            let _one_at_a_time = sessions.metadata.wait_for_turn(&self.opening).await?;
            if let Some(ids) = self.try_take(sessions, most) {
                return Ok(ids);
            }
            let lease = Self::open(sessions, session).await?;
            self.all.lock().open = Some(lease);
        }
    }

    fn try_take(&self, sessions: &SessionManager, most: u32) -> Option<ChunkIds> {
        let mut all = self.all.lock();
        let ids = all.take(most)?;
        if all.next.is_none() && ids.lease.is_low() {
            sessions.restock.notify_one();
        }
        Some(ids)
    }

    async fn open(
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<Arc<Lease>, MetadataError> {
        let requested = Instant::now();
        let metadata = &sessions.metadata;
        let answer = metadata.call(|| metadata.open_lease(session.id)).await;
        sessions.note_expiry(session, &answer);
        let lease = answer?;
        if lease.count == 0 {
            return Err(MetadataError::Malformed("a lease of no chunk ids".into()));
        }
        Ok(Arc::new(Lease::new(lease, requested)))
    }

    /// Opens the next lease before the open one runs out, and returns unused ones.
    pub(crate) async fn restock(
        &self,
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<(), MetadataError> {
        let wanted = {
            let mut all = self.all.lock();
            all.retire_expired();
            all.next.is_none() && all.open.as_ref().is_some_and(|lease| lease.is_low())
        };
        if wanted {
            let lease = Self::open(sessions, session).await?;
            self.all.lock().next = Some(lease);
        }
        self.return_unused(sessions, session).await
    }

    /// Returns every lease that no upload uses.
    pub(crate) async fn close(
        &self,
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<(), MetadataError> {
        {
            let mut all = self.all.lock();
            let last = [all.open.take(), all.next.take()];
            all.retired.extend(last.into_iter().flatten());
        }
        self.return_unused(sessions, session).await
    }

    /// Returns retired leases that no upload uses. If that fails, the next call tries again. A lease that is never
    /// returned lives as long as its session, and keeps abandoned shards from being collected.
    async fn return_unused(
        &self,
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<(), MetadataError> {
        while let Some(id) = self.unused_lease() {
            let metadata = &sessions.metadata;
            metadata
                .call(|| metadata.close_lease(session.id, id))
                .await?;
            self.all.lock().retired.retain(|lease| lease.id != id);
        }
        Ok(())
    }

    fn unused_lease(&self) -> Option<LeaseId> {
        let all = self.all.lock();
        let unused = |lease: &&Arc<Lease>| Arc::strong_count(lease) == 1;
        all.retired.iter().find(unused).map(|lease| lease.id)
    }
}

impl BucketBlobs {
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
        self.blobs
            .lock()
            .extend(fresh.into_iter().map(|blob| (requested, blob)));
        Ok(())
    }
}

impl IssuedBlobPool {
    /// Takes a blob for a new upload into `bucket`.
    pub(crate) async fn take(
        &self,
        sessions: &SessionManager,
        session: &Session,
        bucket: &Bucket,
    ) -> Result<IssuedBlob, MetadataError> {
        let stock = self.stock(bucket.id, &bucket.label);
        loop {
            if let Some((blob, left)) = stock.take(sessions.issued_keys_last) {
                if left == LOW_WATERMARK {
                    sessions.restock.notify_one();
                }
                return Ok(blob);
            }
            let _one_at_a_time = sessions.metadata.wait_for_turn(&stock.fetching).await?;
            if stock.blobs.lock().is_empty() {
                stock.fetch(sessions, session, bucket.id).await?;
            }
        }
    }

    /// Wipes the blobs of a bucket, after the service refused one of them.
    pub(crate) fn forget(&self, bucket: BucketId) {
        self.buckets.lock().remove(&bucket);
    }

    /// Fetches blobs for buckets that have few left, and forgets buckets that are not in use.
    pub(crate) async fn restock(
        &self,
        sessions: &SessionManager,
        session: &Session,
    ) -> Result<(), MetadataError> {
        let low: Vec<(BucketId, Arc<BucketBlobs>)> = {
            let mut buckets = self.buckets.lock();
            buckets.retain(|_, stock| {
                let mut blobs = stock.blobs.lock();
                blobs.retain(|(since, _)| since.elapsed() < sessions.issued_keys_last);
                !blobs.is_empty() || Arc::strong_count(stock) > 1
            });
            buckets
                .iter()
                .filter(|(_, stock)| stock.blobs.lock().len() <= LOW_WATERMARK)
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
