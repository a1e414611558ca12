//! Decides with a bucket as the gateway saw it last, so that a request needs one call to the metadata servers, not two.
//!
//! ```text
//! recalled bucket --allowed--> lookup or commit with a fence --holds--> the answer
//!        |                               `--changed--> look the bucket up, and begin again
//!        `--refused, or any error--> confirm the bucket --the same--> the error, recorded once
//!                                              `--changed--> look the bucket up, and begin again
//! ```
//!
//! What always holds: nothing is answered, recorded or stored on the strength of a recalled bucket until the metadata
//! servers have confirmed it. A permit asserts this for every call that cannot carry a fence.
//!
//! A PUT that needs a named key or new data keys confirms its bucket first: no key may leave under an outdated decision. A
//! commit that may have taken effect is not decided again. The client is told to repeat its request.
//!
//! A PUT that only the changed bucket refuses is refused after its body was read, even with `Expect: 100-continue`.

use super::Gate;
use super::asker::Asker;
use super::decision::SeenBucket;
use crate::s3::protocol::error::{ToS3, is_bucket_changed};
use client::{GetError, KnownBucket, RecalledBuckets};
use messages::metadata::MetadataError;
use parking_lot::MutexGuard;
use s3s::{S3Error, S3Result};
use std::sync::Arc;
use types::BucketName;

/// How a request finds the bucket in its URL.
#[derive(Default)]
pub(super) enum Recall {
    /// By a call.
    #[default]
    Off,
    /// From memory, if it is there.
    Allowed,
    Used(Arc<RecalledBuckets>),
}

impl Gate {
    /// Lets the request decide with a recalled bucket. The operation then gives each error to
    /// [`Self::begin_again_after`], and must be able to begin again.
    pub(crate) fn allow_recall(&self) {
        *self.asker.recall() = Recall::Allowed;
    }

    /// Succeeds if an attempt has failed with a recalled bucket that has changed. The next one looks the bucket up.
    ///
    /// # Errors
    /// What the request fails with.
    pub(crate) async fn begin_again_after(&self, error: S3Error) -> S3Result<()> {
        let Recall::Used(recalled) = std::mem::take(&mut *self.asker.recall()) else {
            return Err(error);
        };
        let error = self.asker.confirmed_error(Some(&recalled), error).await;
        if !is_bucket_changed(&error) {
            return Err(error);
        }
        *self.last() = None;
        Ok(())
    }

    /// The bucket that the caller would have found under this name a while ago. Accesses in it may fail with
    /// [`is_bucket_changed`].
    pub(crate) async fn recall(&self, name: &BucketName) -> Option<Arc<SeenBucket>> {
        let recalled = self.asker.client().recall_buckets(name)?;
        let bucket = self
            .requester()
            .select_bucket(recalled.buckets().to_vec())?;
        // The settings cannot be read if the bucket is gone.
        let mut seen = self.asker.see(bucket).await.ok()?;
        seen.recalled = Some(Arc::new(recalled));
        Some(Arc::new(seen))
    }

    /// The same, if the operation has allowed it.
    pub(super) async fn recall_if_allowed(&self, name: &BucketName) -> Option<Arc<SeenBucket>> {
        if !matches!(*self.asker.recall(), Recall::Allowed) {
            return None;
        }
        let seen = self.recall(name).await?;
        *self.asker.recall() = Recall::Used(seen.recalled.clone()?);
        Some(seen)
    }
}

impl SeenBucket {
    pub(crate) fn is_recalled(&self) -> bool {
        self.recalled.is_some()
    }

    /// Whether the metadata servers have had it like this since the request began.
    pub(super) fn is_confirmed(&self) -> bool {
        self.recalled
            .as_deref()
            .is_none_or(RecalledBuckets::is_confirmed)
    }

    pub(super) fn known(&self) -> KnownBucket<'_> {
        KnownBucket {
            bucket: &self.bucket,
            recalled: self.recalled.as_deref(),
        }
    }
}

impl Asker {
    /// Confirms a bucket by a call, if it is recalled and not confirmed yet.
    pub(super) async fn confirm(&self, seen: &SeenBucket) -> Result<(), MetadataError> {
        match &seen.recalled {
            Some(recalled) => self.client().confirm_buckets(recalled).await,
            None => Ok(()),
        }
    }

    /// `error`, if it does not rest on an outdated bucket. Otherwise the error that says so.
    pub(super) async fn confirmed_error(
        &self,
        recalled: Option<&RecalledBuckets>,
        error: S3Error,
    ) -> S3Error {
        let open = recalled.filter(|it| !it.is_unanswered() && !is_bucket_changed(&error));
        let Some(recalled) = open else {
            return error;
        };
        match self.client().confirm_buckets(recalled).await {
            Ok(()) => error,
            Err(failure) => unconfirmed(failure),
        }
    }

    fn recall(&self) -> MutexGuard<'_, Recall> {
        self.recall.lock()
    }
}

/// The error of a request whose bucket could not be confirmed.
pub(super) fn unconfirmed(failure: MetadataError) -> S3Error {
    GetError::from(failure).to_s3()
}
