//! Speed of work during the last seconds.

use super::{POLL_INTERVAL, RETRY_INTERVAL};
use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::time::Instant;

const MAX_SAMPLES: usize = 10;

/// Total shards and bytes at moments about a second apart.
#[derive(Debug, Default)]
pub(super) struct RecentRate(Mutex<VecDeque<(Instant, u64, u64)>>);

impl RecentRate {
    /// Records the totals so far.
    pub(super) fn record(&self, shards: u64, bytes: u64) {
        let mut samples = self.0.lock();
        let now = Instant::now();
        let due = samples
            .back()
            .is_none_or(|(at, ..)| now.duration_since(*at) >= POLL_INTERVAL);
        if due {
            samples.push_back((now, shards, bytes));
        }
        if samples.len() > MAX_SAMPLES {
            samples.pop_front();
        }
    }

    /// Shards and bytes per second since the oldest sample. Zero if the last sample is old.
    pub(super) fn per_second(&self) -> (f64, f64) {
        let samples = self.0.lock();
        let (Some(first), Some(last)) = (samples.front(), samples.back()) else {
            return (0.0, 0.0);
        };
        let seconds = last.0.duration_since(first.0).as_secs_f64();
        if last.0.elapsed() > RETRY_INTERVAL || seconds == 0.0 {
            return (0.0, 0.0);
        }
        let rate = |from: u64, to: u64| (to - from) as f64 / seconds;
        (rate(first.1, last.1), rate(first.2, last.2))
    }

    /// Starts again, because the totals do.
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}
