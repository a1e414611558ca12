//! What the calls about objects remember between requests. A server may lose it at any time.

use metadata_raft::time::millis;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use tokio::time::Instant;
use types::id::{BucketId, NodeId, SessionId};
use types::wire::metadata::WallTime;

#[derive(Default)]
pub(crate) struct ObjectMemory {
    /// The gateways of sessions that were looked up. They never change.
    pub(super) sessions: Mutex<HashMap<SessionId, NodeId>>,
    /// Whether the feature level is known to allow commits with a fence. A level never falls.
    pub(super) applies_fences: AtomicBool,
    /// Blob ids that are reserved and not issued yet.
    pub(super) blob_ids: Mutex<Range<u64>>,
    /// When the wall clock was last compared with those of the other servers.
    pub(super) confirmed_clock: Mutex<Option<ConfirmedClock>>,
    /// How far listings of data set versions have searched.
    pub(super) dataset_searches: Mutex<DatasetSearches>,
}

/// When the other servers' clocks have confirmed this server's.
#[derive(Clone, Copy)]
pub(super) struct ConfirmedClock {
    pub(super) at: Instant,
    pub(super) wall: WallTime,
}

impl ConfirmedClock {
    /// The time at another moment, even if the wall clock was set between.
    pub(super) fn at(self, moment: Instant) -> WallTime {
        let passed = millis(moment.duration_since(self.at));
        WallTime(self.wall.0.saturating_add(passed))
    }
}

/// Most searches that are remembered.
const MAX_SEARCHES: usize = 10_000;

/// A listing of a data set version: its id, the prefix, the delimiter, and where the page begins.
pub(super) type Listing = ((BucketId, u64), String, Option<String>, Option<String>);

/// Row keys up to which searches have found no object, because all that is there came later. That never changes.
#[derive(Debug, Default)]
pub(super) struct DatasetSearches(pub(super) HashMap<Listing, Vec<u8>>);

impl DatasetSearches {
    pub(super) fn note(&mut self, listing: Listing, reached: Vec<u8>) {
        if self.0.len() >= MAX_SEARCHES {
            self.0.clear();
        }
        self.0.insert(listing, reached);
    }
}
