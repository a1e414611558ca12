//! How fast one disk has answered this gateway lately. Arithmetic only.

use std::time::Duration;
use tokio::time::Instant;

/// The window has room for what a disk carries in this time, in seconds.
const WINDOW_SECONDS: f64 = 0.01;
/// Bytes count towards a disk's rate for about this long, in seconds.
const RATE_SECONDS: f64 = 0.2;
/// The weight of the last request in a mean.
const LAST_WEIGHT: f64 = 0.25;
/// A disk is slow if it takes this many times as long as the median of its group, both for a request and for a byte. A
/// disk with more requests than others is slower only for a request, and an idle one only for a byte.
const SLOW_FACTOR: f64 = 5.0;
/// Its multiples cover the range from 0 to 1 evenly.
const GOLDEN_RATIO: f64 = 0.618_033_988_749_895;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DiskSpeed {
    /// From sending a request to its answer.
    pub(crate) latency: Duration,
    /// While at least one request is in flight.
    pub(crate) seconds_per_byte: f64,
}

#[derive(Debug, Default)]
pub(super) struct DiskTiming {
    in_flight: usize,
    /// Since when requests have been in flight without one ending.
    busy_since: Option<Instant>,
    answered: Option<Instant>,
    /// Since when an answer has been due, and none came. A request that is given up does not end that.
    silent_since: Option<Instant>,
    /// Means over the last requests.
    latency: f64,
    busy: f64,
    bytes: f64,
    /// Bytes that were carried, fading with their age at the last answer.
    carried: f64,
    dither: f64,
}

impl DiskTiming {
    pub(super) fn record_sent(&mut self, now: Instant) {
        self.in_flight += 1;
        self.busy_since.get_or_insert(now);
        self.silent_since.get_or_insert(now);
    }

    /// A request has ended with these bytes, or without an answer.
    pub(super) fn record_end(&mut self, sent: Instant, now: Instant, bytes: Option<usize>) {
        self.in_flight -= 1;
        let busy = now - self.busy_since.unwrap_or(now);
        self.busy_since = (self.in_flight > 0).then_some(now);
        let took = (now - sent).as_secs_f64();
        let Some(bytes) = bytes.map(|bytes| bytes as f64) else {
            // The answer would have taken at least as long.
            self.latency += LAST_WEIGHT * (took - self.latency).max(0.0);
            self.busy += LAST_WEIGHT * busy.as_secs_f64();
            return;
        };
        self.silent_since = self.busy_since;
        let (weight, age) = match self.answered.replace(now) {
            Some(before) => (LAST_WEIGHT, now - before),
            None => (1.0, Duration::ZERO),
        };
        self.latency += weight * (took - self.latency);
        self.busy += weight * (busy.as_secs_f64() - self.busy);
        self.bytes += weight * (bytes - self.bytes);
        self.carried = self.carried * (-age.as_secs_f64() / RATE_SECONDS).exp() + bytes;
    }

    pub(super) fn answered(&self) -> Option<Instant> {
        self.answered
    }

    pub(super) fn silent_since(&self) -> Option<Instant> {
        self.silent_since
    }

    pub(super) fn speed(&self) -> Option<DiskSpeed> {
        self.answered.map(|_| DiskSpeed {
            latency: Duration::from_secs_f64(self.latency),
            seconds_per_byte: self.busy / self.bytes,
        })
    }

    /// The bytes that may be in flight now. Only whole requests are sent, so the window varies by up to a shard: on
    /// average, a window of two and a half shards then has two and a half in flight.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive, and an estimate"
    )]
    pub(super) fn next_window(&mut self, shard: usize, weight: f64) -> usize {
        self.dither = (self.dither + GOLDEN_RATIO).fract();
        let carried = self.carried * WINDOW_SECONDS / RATE_SECONDS;
        (shard as f64 * (2.0 * weight + self.dither) + carried) as usize
    }
}

/// Whether a disk is slow in a group with these speeds, among which is its own.
pub(super) fn is_slower_than(disk: DiskSpeed, mut group: Vec<DiskSpeed>) -> bool {
    let mut exceeds = |of: fn(&DiskSpeed) -> f64| {
        group.sort_by(|a, b| of(a).total_cmp(&of(b)));
        let median = group.get(group.len().saturating_sub(1) / 2);
        median.is_some_and(|median| of(&disk) > SLOW_FACTOR * of(median))
    };
    exceeds(|speed| speed.latency.as_secs_f64()) && exceeds(|speed| speed.seconds_per_byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: usize = 1 << 20;

    /// A disk that ends a request of `bytes` every `micros`, with `depth` of them in flight.
    fn timing(bytes: usize, micros: u64, depth: u32) -> DiskTiming {
        let (mut timing, start) = (DiskTiming::default(), Instant::now());
        let at = |step: u32| start + Duration::from_micros(micros) * step;
        for step in 0..2000 {
            if let Some(sent) = u32::checked_sub(step, depth) {
                timing.record_end(at(sent), at(step), Some(bytes));
            }
            timing.record_sent(at(step));
        }
        timing
    }

    /// Only a disk that carries less is slow: not one with a long queue, and not one with few, small requests.
    #[test]
    fn slow_disks_by_cases() {
        let usual = timing(SHARD, 40_000, 1).speed().unwrap();
        for (disk, slow) in [
            (timing(SHARD, 400_000, 1), true),
            (timing(SHARD, 120_000, 1), false),
            (timing(SHARD, 40_000, 20), false),
            (timing(4096, 30_000, 1), false),
        ] {
            let disk = disk.speed().unwrap();
            assert_eq!(
                is_slower_than(disk, vec![usual, disk, usual]),
                slow,
                "{disk:?}"
            );
            assert!(!is_slower_than(disk, vec![disk; 6]), "all are as slow");
        }
    }

    /// The requests in flight follow the weight on a slow link, and the rate on a fast one.
    #[test]
    fn windows_by_cases() {
        for (micros, weight, expected) in
            [(100_000, 1.5, 3.1), (100_000, 0.5, 1.1), (500, 1.0, 22.0)]
        {
            let mut timing = timing(SHARD, micros, 2);
            let sent: usize = (0..100)
                .map(|_| timing.next_window(SHARD, weight) / SHARD)
                .sum();
            let mean = sent as f64 / 100.0;
            assert!(
                (mean / expected - 1.0).abs() < 0.05,
                "{micros} {weight}: {mean}"
            );
        }
    }
}
