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

use messages::metadata::{BucketFence, Lookup, MetadataError};
use metadata_state::queries::buckets::is_outdated;
use metadata_state::store::{Store, StoreError};
use types::BucketId;

/// Checks the fences of the lookups in one read. Most of them are the same, so the last one that held is kept.
pub(super) struct FenceCheck<'s> {
    store: &'s Store,
    held: Option<(BucketId, BucketFence)>,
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
