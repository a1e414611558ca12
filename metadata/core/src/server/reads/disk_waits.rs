//! Whether lookups wait for a disk so often that they should leave the runtime's threads.
//!
//! No engine says beforehand whether a row is in memory. So the time that slow lookups have taken is weighed against what
//! the quick ones would have paid for another thread.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// All in microseconds. A read from memory takes less than this, and less than [`QUICK_OBJECT`] more for each object.
const QUICK_READ: u64 = 50;
const QUICK_OBJECT: u64 = 25;
/// About the processor time of a change of threads and back.
const THREAD_COST: u64 = 10;
/// One read counts for no more than this, since the system may only have run another thread meanwhile.
const LONGEST_WAIT: u64 = 500;
/// Above this, lookups leave the runtime's threads.
const FREQUENT: u64 = 2 * LONGEST_WAIT;
/// From here, 300 quick lookups in a row bring them back.
const MOST: u64 = 4 * FREQUENT;

/// How much longer recent lookups have waited than other threads would have cost.
pub(super) struct DiskWaits(AtomicU64);

/// A server starts with nothing in memory.
impl Default for DiskWaits {
    fn default() -> Self {
        Self(AtomicU64::new(MOST))
    }
}

impl DiskWaits {
    pub(super) fn are_frequent(&self) -> bool {
        self.0.load(Ordering::Relaxed) > FREQUENT
    }

    /// Learns how long the rows of so many objects took.
    pub(super) fn note(&self, objects: usize, took: Duration) {
        let took = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let waited = took.saturating_sub(QUICK_READ + QUICK_OBJECT * objects as u64);
        let before = self.0.load(Ordering::Relaxed);
        let after = (before + waited.min(LONGEST_WAIT)).saturating_sub(THREAD_COST);
        if after != before {
            // A note that another thread overwrites is not missed.
            self.0.store(after.min(MOST), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lookups stay on the runtime's threads while nearly all come from memory, and leave them when many do not.
    #[test]
    fn frequent_waits_are_told_from_rare_ones() {
        for (objects, quick_us, slow_us, one_slow_of, expected) in [
            (1, 10, 10, 1, false),
            (64, 900, 900, 1, false),
            (1, 10, 20_000, 200, false),
            (1, 10, 20_000, 20, true),
            (1, 10, 150, 3, true),
            (64, 900, 4000, 10, true),
        ] {
            for waits in [DiskWaits::default(), DiskWaits(AtomicU64::new(0))] {
                for read in 1..=2000 {
                    let is_slow = read % one_slow_of == 0;
                    let took = if is_slow { slow_us } else { quick_us };
                    waits.note(objects, Duration::from_micros(took));
                }
                assert_eq!(waits.are_frequent(), expected, "{slow_us}, {one_slow_of}");
            }
        }
    }
}
