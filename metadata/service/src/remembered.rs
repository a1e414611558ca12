//! Small things that a server remembers between requests. It may lose each of them at any time.

use metadata_raft::time::millis;
use metadata_state::restore::access_list::AccessHolders;
use metadata_state::restore::noted_buckets::SettingDocuments;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::wire::metadata::WallTime;

/// Cluster time at a moment of the local clock.
#[derive(Clone, Copy)]
pub(crate) struct ClockReading {
    pub(crate) cluster_ms: u64,
    pub(crate) at: Instant,
}

/// When the other servers' clocks have confirmed this server's.
#[derive(Clone, Copy)]
pub(crate) struct ConfirmedClock {
    pub(crate) at: Instant,
    pub(crate) wall: WallTime,
}

impl ConfirmedClock {
    /// The time at another moment, even if the wall clock was set between.
    pub(crate) fn at(self, moment: Instant) -> WallTime {
        let passed = millis(moment.duration_since(self.at));
        WallTime(self.wall.0.saturating_add(passed))
    }
}

/// Most searches that are remembered.
const MAX_SEARCHES: usize = 10_000;

/// A listing of a data set version: its id, the prefix, the delimiter, and where the page begins.
pub(crate) type Listing = ((BucketId, u64), String, Option<String>, Option<String>);

/// Row keys up to which searches have found no object, because all that is there came later. That never changes.
#[derive(Debug, Default)]
pub(crate) struct DatasetSearches(pub(crate) HashMap<Listing, Vec<u8>>);

impl DatasetSearches {
    pub(crate) fn note(&mut self, listing: Listing, reached: Vec<u8>) {
        if self.0.len() >= MAX_SEARCHES {
            self.0.clear();
        }
        self.0.insert(listing, reached);
    }
}

/// The list at the last read.
#[derive(Debug)]
pub(crate) struct CachedAccessList {
    pub(crate) who: AccessHolders,
    /// Kept so that each document is opened once.
    pub(crate) documents: Arc<SettingDocuments>,
    pub(crate) version: u64,
    /// The ring key under which it was sealed. A list under an erased one opens nowhere.
    pub(crate) ring: u32,
    pub(crate) read: Instant,
    pub(crate) took: Duration,
}
