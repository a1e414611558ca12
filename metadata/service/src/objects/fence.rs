//! Refuses lookups and commits that a gateway has decided with an outdated bucket ([`BucketFence`]).
//!
//! ```text
//! lookup              checked in the read that finds the object
//! commit              checked by `apply`, which costs no round of Raft
//! commit, audit on    checked by a read before the record is written, and not again
//! ```
//!
//! What always holds: the answer `BucketChanged` leaves no record and no key. Any other refusal by this service means
//! that the fence has held.

use crate::server::MetadataServer;
use metadata_state::feature_level;
use metadata_state::queries::buckets::is_outdated;
use metadata_state::store::{Store, StoreError};
use serde::Deserialize;
use std::sync::atomic::Ordering;
use types::wire::metadata::{BucketFence, Lookup, MetadataError};
use types::wire::metadata_calls::commit_object;
use types::{BucketId, Label, codec};

/// Checks the fences of the lookups in one read. Most of them are the same, so the last one that held is kept.
pub(super) struct FenceCheck<'s> {
    store: &'s Store,
    held: Option<(BucketId, BucketFence)>,
}

/// As much of the arguments of a commit as its fence needs.
#[derive(Deserialize)]
struct CommitArguments {
    request: FencedCommit,
}

#[derive(Deserialize)]
struct FencedCommit {
    bucket: BucketId,
    #[serde(default)]
    fence: Option<BucketFence>,
}

impl<'s> FenceCheck<'s> {
    pub(super) fn new(store: &'s Store) -> Self {
        Self { store, held: None }
    }

    /// Runs `locate` unless the lookup is outdated.
    pub(super) fn before<T>(
        &mut self,
        lookup: &Lookup,
        locate: impl FnOnce() -> Result<Result<T, MetadataError>, StoreError>,
    ) -> Result<Result<T, MetadataError>, StoreError> {
        let fenced = lookup.fence.clone().map(|fence| (lookup.bucket, fence));
        if fenced.is_some() && fenced != self.held {
            if is_outdated(self.store, lookup.bucket, lookup.fence.as_ref())? {
                return Ok(Err(MetadataError::BucketChanged));
            }
            self.held = fenced;
        }
        locate()
    }
}

impl MetadataServer {
    /// Checks the fence of an encoded call, if it is a commit. `label` is that of the caller.
    pub(crate) async fn check_encoded_fence(
        &self,
        path: &str,
        body: &[u8],
        label: Option<&Label>,
    ) -> Result<(), MetadataError> {
        if path != commit_object::PATH {
            return Ok(());
        }
        let decoded = codec::decode::<CommitArguments>(body);
        let decoded = decoded.map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let FencedCommit { bucket, mut fence } = decoded.request;
        if let Some(fence) = &mut fence {
            fence.up_to = label.cloned().map(Box::new);
        }
        self.check_fence(bucket, fence).await
    }

    /// Checks a fence by a read.
    pub(super) async fn check_fence(
        &self,
        bucket: BucketId,
        fence: Option<BucketFence>,
    ) -> Result<(), MetadataError> {
        if fence.is_none() {
            return Ok(());
        }
        let outdated = self.read_few(move |store| is_outdated(store, bucket, fence.as_ref()));
        match outdated.await? {
            true => Err(MetadataError::BucketChanged),
            false => Ok(()),
        }
    }

    /// Refuses a fence while `apply` would ignore it. The gateway then looks the bucket up, and commits without one.
    pub(super) async fn require_fence_level(&self) -> Result<(), MetadataError> {
        if !self.objects.applies_fences.load(Ordering::Relaxed) {
            if self.feature_level().await? < feature_level::BUCKET_FENCES {
                return Err(MetadataError::BucketChanged);
            }
            self.objects.applies_fences.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}
