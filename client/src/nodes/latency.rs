//! How long requests to disks usually take, and from when on one is slow.
//!
//! The time counts from sending a request, so it has no wait in this gateway. On a slow link a full shard takes many times
//! as long as a block, so short and long requests are counted apart.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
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
pub(super) struct Latencies([Histogram; 2]);

/// Number of requests, by the logarithm of their duration. It has no lock, so two threads may halve it at the same
/// time. That keeps its shape.
#[derive(Debug, Default)]
struct Histogram([AtomicU32; BUCKETS]);

impl Latencies {
    /// Records a request that a disk answered.
    pub(super) fn record(&self, bytes: usize, took: Duration) {
        let histogram = &self.0[usize::from(bytes > SHORT_BYTES)];
        histogram.0[bucket(took)].fetch_add(1, Relaxed);
        if histogram.counts().iter().sum::<u32>() >= HALVE_COUNTS_AFTER {
            for count in &histogram.0 {
                let _ = count.try_update(Relaxed, Relaxed, |count| Some(count / 2));
            }
        }
    }

    pub(super) fn usual_for_long(&self) -> Duration {
        self.0[1].usual().unwrap_or_default()
    }

    pub(super) fn slow_after(&self, bytes: usize) -> Duration {
        let usual = match (bytes > SHORT_BYTES, self.0.each_ref().map(Histogram::usual)) {
            (_, [None, None]) => return FIRST_SLOW_AFTER,
            (false, [short, _]) => short.unwrap_or_default(),
            (true, [Some(short), None]) => short * u32::try_from(bytes / SHORT_BYTES).unwrap_or(1),
            (true, [_, Some(long)]) => long,
        };
        (usual * SLOW_FACTOR).clamp(MIN_SLOW_AFTER, MAX_SLOW_AFTER)
    }
}

impl Histogram {
    fn counts(&self) -> [u32; BUCKETS] {
        self.0.each_ref().map(|count| count.load(Relaxed))
    }

    /// The third quartile, rounded up. `None` before the first request.
    fn usual(&self) -> Option<Duration> {
        let counts = self.counts();
        let total: u32 = counts.iter().sum();
        let most = (total - total / 4).max(1);
        let mut seen = 0;
        let usual = counts.iter().position(|count| {
            seen += count;
            seen >= most
        });
        Some(Duration::from_micros(1 << usual?))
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
