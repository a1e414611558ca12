//! How long requests to disks usually take, and from when on one is slow.
//!
//! The time counts from sending a request, so it has no wait in this gateway. On a slow link a full shard takes many times
//! as long as a block, so short and long requests are counted apart.

use parking_lot::Mutex;
use std::time::Duration;

/// A request is slow if it takes this many times as long as three quarters of all requests. One slow disk among six does
/// not change that limit.
const SLOW_FACTOR: u32 = 4;
/// The lowest limit for a slow request.
pub(crate) const MIN_SLOW_AFTER: Duration = Duration::from_millis(20);
/// The limit before the first answer. The first requests of a gateway often come all at once.
const FIRST_SLOW_AFTER: Duration = Duration::from_millis(100);
/// The highest limit, which is half of the time that a disk has for a shard.
const MAX_SLOW_AFTER: Duration = Duration::from_secs(5);
/// A disk that answers nothing for this long is silent, unless requests usually take as long.
pub(crate) const SILENT_AFTER: Duration = Duration::from_secs(2);
/// Requests for more bytes are long.
const SHORT_BYTES: usize = 192 << 10;
/// One bucket for each power of two of microseconds: 1 µs to over half an hour.
const BUCKETS: usize = 32;
/// All counts are halved after this many requests, so that old ones lose weight.
const HALVE_COUNTS_AFTER: u32 = 256;

/// The latency of recent reads, or of recent writes: of the short ones, and of the long ones.
#[derive(Debug, Default)]
pub(super) struct Latencies(Mutex<[Histogram; 2]>);

#[derive(Debug, Default)]
struct Histogram {
    /// Number of requests, by the logarithm of their duration.
    taken: [u32; BUCKETS],
    total: u32,
}

impl Latencies {
    /// Records a request that a disk answered.
    pub(super) fn record(&self, bytes: usize, took: Duration) {
        let counts = &mut self.0.lock()[usize::from(bytes > SHORT_BYTES)];
        counts.taken[bucket(took)] += 1;
        counts.total += 1;
        if counts.total >= HALVE_COUNTS_AFTER {
            for taken in &mut counts.taken {
                *taken /= 2;
            }
            counts.total = counts.taken.iter().sum();
        }
    }

    pub(super) fn usual_for_long(&self) -> Duration {
        self.0.lock()[1].usual()
    }

    pub(super) fn slow_after(&self, bytes: usize) -> Duration {
        let [short, long] = &*self.0.lock();
        if short.total + long.total == 0 {
            return FIRST_SLOW_AFTER;
        }
        let usual = match (bytes > SHORT_BYTES, long.total) {
            (false, _) => short.usual(),
            (true, 0) => short.usual() * u32::try_from(bytes / SHORT_BYTES).unwrap_or(1),
            (true, _) => long.usual(),
        };
        (usual * SLOW_FACTOR).clamp(MIN_SLOW_AFTER, MAX_SLOW_AFTER)
    }
}

impl Histogram {
    /// The third quartile, rounded up.
    fn usual(&self) -> Duration {
        let most = self.total - self.total / 4;
        let mut seen = 0;
        let usual = self.taken.iter().position(|taken| {
            seen += taken;
            seen >= most
        });
        Duration::from_micros(1 << usual.unwrap_or(0))
    }
}

/// The logarithm of the smallest power of two microseconds that is not shorter.
fn bucket(took: Duration) -> usize {
    let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1);
    let logarithm = 64 - (micros - 1).leading_zeros() as usize;
    logarithm.min(BUCKETS - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const LONG: usize = 1 << 20;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    proptest! {
        /// The limit is between 4 and 8 times the duration of three quarters of the requests of that size.
        #[test]
        fn slow_is_relative_to_recent_requests(taken in prop::collection::vec(1u64..900, 4..200)) {
            let latencies = Latencies::default();
            for took in &taken {
                latencies.record(LONG, ms(*took));
                latencies.record(1, ms(1));
            }
            let mut sorted = taken.clone();
            sorted.sort_unstable();
            let usual = ms(sorted[sorted.len() - sorted.len() / 4 - 1]);
            let slow = latencies.slow_after(LONG);
            prop_assert!(slow >= (usual * SLOW_FACTOR).clamp(MIN_SLOW_AFTER, MAX_SLOW_AFTER), "{slow:?} {usual:?}");
            prop_assert!(slow <= (usual * 2 * SLOW_FACTOR).clamp(MIN_SLOW_AFTER, MAX_SLOW_AFTER), "{slow:?} {usual:?}");
            prop_assert_eq!(latencies.slow_after(1), MIN_SLOW_AFTER);
        }
    }

    /// One stalled disk of six does not change the limit.
    #[test]
    fn one_slow_disk_does_not_change_the_limit() {
        let latencies = Latencies::default();
        for read in 0..10_000 {
            let took = if read % 6 == 0 { ms(5000) } else { ms(1) };
            latencies.record(LONG, took);
        }
        assert_eq!(latencies.slow_after(LONG), MIN_SLOW_AFTER);
        for _ in 0..100 {
            latencies.record(LONG, ms(100));
        }
        assert!(latencies.slow_after(LONG) > ms(400), "all disks are slow");
    }
}
