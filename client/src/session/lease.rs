//! Write leases, which provide the ids of new chunks.
//!
//! ```text
//! open --ids run out, or ten minutes pass--> retired --no upload uses it--> returned
//! ```
//!
//! What always holds: an id is handed out once; a lease is returned only when no upload holds ids of it. Leases are not
//! renewed by themselves: their session keeps them alive.

use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{ChunkId, LeaseId};

use messages::metadata::WriteLease;

/// One lease. It is not returned while another reference to it exists.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) id: LeaseId,
    size: u64,
    takes_until: Instant,
    free: Mutex<Range<u64>>,
}

/// Consecutive chunk ids of one lease.
#[derive(Debug)]
pub(crate) struct ChunkIds {
    pub(crate) lease: Arc<Lease>,
    free: Range<u64>,
}

/// The leases of one session.
#[derive(Debug, Default)]
pub(crate) struct LeasePool {
    pub(super) all: Mutex<LeaseStates>,
    pub(super) opening: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
pub(super) struct LeaseStates {
    pub(super) open: Option<Arc<Lease>>,
    pub(super) next: Option<Arc<Lease>>,
    pub(super) retired: Vec<Arc<Lease>>,
}

impl Iterator for ChunkIds {
    type Item = ChunkId;

    fn next(&mut self) -> Option<ChunkId> {
        self.free.next().map(ChunkId::new)
    }
}

impl Lease {
    /// `requested` is when the call was sent. The lease's time runs from then on at the latest.
    pub(super) fn new(lease: WriteLease, requested: Instant) -> Self {
        let first = lease.first.get();
        // The last tenth is not used, because clocks run at different speeds.
        let opens_for = Duration::from_millis(lease.opens_for_ms) * 9 / 10;
        Self {
            id: lease.id,
            size: lease.count,
            takes_until: requested + opens_for,
            free: Mutex::new(first..first + lease.count),
        }
    }

    /// Up to `most` ids. `None` if the lease accepts no more uploads.
    pub(super) fn take(self: &Arc<Self>, most: u32) -> Option<ChunkIds> {
        let mut free = self.free.lock();
        if free.is_empty() || Instant::now() >= self.takes_until {
            return None;
        }
        let end = free.end.min(free.start + u64::from(most));
        let taken = free.start..end;
        free.start = end;
        Some(ChunkIds {
            lease: Arc::clone(self),
            free: taken,
        })
    }

    fn left(&self) -> u64 {
        let free = self.free.lock();
        free.end - free.start
    }

    pub(super) fn is_low(&self) -> bool {
        self.left() < self.size / 4
    }
}

impl LeaseStates {
    /// Retires leases whose time is over. Otherwise an idle gateway would keep them for good, and disks would compare
    /// all later chunks with the metadata every hour.
    pub(super) fn retire_expired(&mut self) {
        let is_over = |lease: &mut Arc<Lease>| Instant::now() >= lease.takes_until;
        while let Some(lease) = self.open.take_if(is_over) {
            self.retired.push(lease);
            self.open = self.next.take();
        }
    }

    pub(super) fn take(&mut self, most: u32) -> Option<ChunkIds> {
        loop {
            let open = self.open.as_ref()?;
            if let Some(ids) = open.take(most) {
                return Some(ids);
            }
            self.retired.extend(self.open.take());
            self.open = self.next.take();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn lease(id: u64) -> Arc<Lease> {
        let lease = WriteLease {
            id: LeaseId::new(id),
            first: ChunkId::new(100),
            count: 10,
            opens_for_ms: 1000,
            ttl_ms: 1000,
        };
        Arc::new(Lease::new(lease, Instant::now()))
    }

    /// Each id is handed out once, and none after the lease has closed for new uploads.
    #[tokio::test(start_paused = true)]
    async fn ids_are_handed_out_once_and_not_too_late() {
        let lease = lease(1);
        let ids = |most| {
            lease
                .take(most)
                .map(|ids| ids.map(ChunkId::get).collect::<Vec<_>>())
        };
        assert_eq!(ids(3), Some(vec![100, 101, 102]));
        assert_eq!(ids(4), Some(vec![103, 104, 105, 106]));
        assert!(!lease.is_low() || lease.left() == 3);
        tokio::time::advance(Duration::from_millis(899)).await;
        assert_eq!(ids(1), Some(vec![107]));
        tokio::time::advance(Duration::from_millis(1)).await;
        assert_eq!(ids(1), None, "nine tenths of its time have passed");
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_ids_may_be_fewer_than_wanted() {
        let lease = lease(1);
        assert_eq!(lease.take(64).unwrap().count(), 10);
        assert!(lease.take(1).is_none());
    }
}
