//! Buckets as this gateway saw them last, so that a request needs no call to find its bucket.
//!
//! ```text
//! recalled --a lookup or commit with its fence is answered, or `confirm_buckets` agrees--> confirmed
//!     `------`BucketChanged`--> the caller looks the bucket up, and decides again
//! ```
//!
//! What always holds: recalled buckets prove nothing until they are confirmed. That happens after the request has
//! begun, so they are then as linearizable as the answer of a call for them. No entry needs to be current, so none is
//! invalidated and none expires.

use crate::Client;
use crate::retry::CallOutcome;
use messages::metadata::{Bucket, BucketFence, MetadataError};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use types::BucketName;

/// Names that are remembered. Any one of them makes room for a further name.
const MAX_NAMES: usize = 4096;

/// The buckets with one name as they were before a request began, and what that request has learnt about them.
#[derive(Debug)]
pub struct RecalledBuckets {
    named: Arc<NamedBuckets>,
    is_confirmed: AtomicBool,
    is_unanswered: AtomicBool,
}

/// A bucket, and whether a lookup in it has to confirm it.
#[derive(Clone, Copy, Debug)]
pub struct KnownBucket<'b> {
    pub bucket: &'b Bucket,
    /// `None`: it was looked up for this request.
    pub recalled: Option<&'b RecalledBuckets>,
}

/// The last answer for each name.
#[derive(Default)]
pub(crate) struct BucketMemory {
    names: Mutex<HashMap<BucketName, Arc<NamedBuckets>>>,
}

#[derive(Debug)]
struct NamedBuckets {
    /// At least one.
    buckets: Vec<Bucket>,
    fence: BucketFence,
}

impl Client {
    /// What [`Self::buckets_named`] returned last. `None`: there was no such bucket, or it was not asked.
    pub fn recall_buckets(&self, name: &BucketName) -> Option<RecalledBuckets> {
        let memory = &self.context.bucket_memory;
        let named = Arc::clone(memory.names.lock().get(name)?);
        Some(RecalledBuckets {
            named,
            is_confirmed: AtomicBool::new(false),
            is_unanswered: AtomicBool::new(false),
        })
    }

    /// Confirms recalled buckets by a call, unless they are confirmed already.
    ///
    /// # Errors
    /// `BucketChanged`, or the metadata service does not answer.
    pub async fn confirm_buckets(&self, recalled: &RecalledBuckets) -> Result<(), MetadataError> {
        if recalled.is_confirmed() {
            return Ok(());
        }
        let seen = recalled.buckets();
        let confirmed = match Box::pin(self.look_up_buckets(&seen[0].name)).await {
            Ok(named) if named == seen => Ok(()),
            Ok(_) => Err(MetadataError::BucketChanged),
            Err(error) => {
                recalled.is_unanswered.store(true, Ordering::Relaxed);
                return Err(error);
            }
        };
        recalled.note(&confirmed);
        confirmed
    }

    /// Whether an upload into the bucket can begin without a call that hands out data keys.
    pub fn has_issued_blob(&self, bucket: &Bucket) -> bool {
        let sessions = &self.context.sessions;
        let session = sessions.live_session();
        session.is_some_and(|session| session.issued.has(bucket.id, sessions.issued_keys_last))
    }
}

impl RecalledBuckets {
    pub fn buckets(&self) -> &[Bucket] {
        &self.named.buckets
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Whether a call that would have confirmed them got no answer. A commit may have taken effect then, so the request
    /// must not be carried out again.
    pub fn is_unanswered(&self) -> bool {
        self.is_unanswered.load(Ordering::Relaxed)
    }

    /// The fence for the next call. `None`: it needs none any more.
    pub(crate) fn fence(&self) -> Option<BucketFence> {
        (!self.is_confirmed()).then(|| self.named.fence.clone())
    }

    /// Learns from the answer to a call with the fence.
    pub(crate) fn note<T>(&self, answer: &Result<T, MetadataError>) {
        match answer {
            Err(MetadataError::BucketChanged) => {}
            Err(MetadataError::Unavailable(_)) => self.is_unanswered.store(true, Ordering::Relaxed),
            _ => self.is_confirmed.store(true, Ordering::Relaxed),
        }
    }

    /// The same for a commit, of which an earlier attempt may have taken effect.
    pub(crate) fn note_commit<T>(&self, outcome: &CallOutcome<T>) {
        self.is_unanswered
            .fetch_or(outcome.maybe_executed_before, Ordering::Relaxed);
        self.note(&outcome.answer);
    }
}

impl KnownBucket<'_> {
    pub(crate) fn fence(self) -> Option<BucketFence> {
        self.recalled?.fence()
    }

    /// Learns from the answer to a lookup with [`Self::fence`].
    pub(crate) fn note<T>(self, answer: &Result<T, MetadataError>) {
        if let Some(recalled) = self.recalled {
            recalled.note(answer);
        }
    }
}

impl<'b> From<&'b Bucket> for KnownBucket<'b> {
    fn from(bucket: &'b Bucket) -> Self {
        let recalled = None;
        Self { bucket, recalled }
    }
}

impl BucketMemory {
    pub(crate) fn remember(&self, name: &BucketName, buckets: &[Bucket]) {
        let mut names = self.names.lock();
        if names
            .get(name)
            .is_some_and(|known| known.buckets == buckets)
        {
            return;
        }
        names.remove(name);
        if buckets.is_empty() {
            return;
        }
        if names.len() >= MAX_NAMES
            && let Some(any) = names.keys().next().cloned()
        {
            names.remove(&any);
        }
        let named = NamedBuckets {
            buckets: buckets.to_vec(),
            fence: BucketFence::around(buckets),
        };
        names.insert(name.clone(), Arc::new(named));
    }
}
