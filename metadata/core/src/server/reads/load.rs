//! Whether a server has so many lookups and listings that others should take a share of them.
//!
//! A read on another server costs a round trip to the leader. So gateways spread their reads only while the leader says
//! that it is busy. A lone reader never makes it busy, however fast it asks.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A server is busy when so many calls within [`WINDOW`] find enough other reads under way.
const CROWDED_CALLS: u32 = 16;
const WINDOW: Duration = Duration::from_secs(1);
/// It stays busy for so long, since spreading takes most of its load away.
const BUSY_FOR: Duration = Duration::from_secs(10);

/// Counts lookups and listings.
pub struct ReadLoad {
    /// How many other reads make a call a crowded one. With 0, the server is always busy.
    crowd: usize,
    under_way: AtomicUsize,
    begun: AtomicU64,
    crowding: Mutex<Crowding>,
    /// Wakes those who wait when the server becomes busy.
    pub became_busy: Notify,
}

#[derive(Default)]
struct Crowding {
    /// When the window began, and the crowded calls in it.
    window: Option<(Instant, u32)>,
    busy_until: Option<Instant>,
}

/// Reads that count as under way until this is dropped.
pub struct UnderWay<'l>(&'l ReadLoad, usize);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.under_way.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl ReadLoad {
    pub fn new(crowd: usize) -> Self {
        Self {
            crowd,
            under_way: AtomicUsize::new(0),
            begun: AtomicU64::new(0),
            crowding: Mutex::default(),
            became_busy: Notify::new(),
        }
    }

    /// Counts a call with so many reads.
    pub fn begin(&self, reads: usize) -> UnderWay<'_> {
        self.begun.fetch_add(reads as u64, Ordering::Relaxed);
        metrics::counter!("strongroom_metadata_reads_total").increment(reads as u64);
        if self.under_way.fetch_add(reads, Ordering::Relaxed) >= self.crowd.max(1) {
            self.note_crowded();
        }
        UnderWay(self, reads)
    }

    pub fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    pub fn is_busy(&self) -> bool {
        self.crowd == 0 || self.crowding.lock().busy_until > Some(Instant::now())
    }

    fn note_crowded(&self) {
        let (mut crowding, now) = (self.crowding.lock(), Instant::now());
        let open = crowding.window.filter(|(began, _)| now < *began + WINDOW);
        let (began, calls) = open.unwrap_or((now, 0));
        crowding.window = Some((began, calls + 1));
        if calls + 1 == CROWDED_CALLS && crowding.busy_until.replace(now + BUSY_FOR) <= Some(now) {
            self.became_busy.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only reads that meet others make a server busy, and not for ever.
    #[tokio::test(start_paused = true)]
    async fn a_crowd_makes_a_server_busy_for_a_while() {
        let load = ReadLoad::new(8);
        (0..1000).for_each(|_| drop(load.begin(64)));
        assert!(!load.is_busy(), "one call after the other");
        let others = load.begin(8);
        for _ in 0..2 * CROWDED_CALLS {
            drop(load.begin(1));
            tokio::time::advance(WINDOW / 2).await;
        }
        assert!(!load.is_busy(), "few calls");
        (0..CROWDED_CALLS).for_each(|_| drop(load.begin(1)));
        assert!(load.is_busy());
        drop(others);
        tokio::time::advance(BUSY_FOR).await;
        assert!(!load.is_busy());
    }
}
