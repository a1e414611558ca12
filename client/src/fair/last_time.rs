//! When something happened last, for all threads and without a lock.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

const NEVER: i64 = i64::MIN;

/// In nanoseconds on tokio's clock.
#[derive(Debug)]
pub(super) struct LastTime(AtomicI64);

impl Default for LastTime {
    fn default() -> Self {
        Self(AtomicI64::new(NEVER))
    }
}

impl LastTime {
    pub(super) fn set_now(&self) {
        self.0.store(now(), Relaxed);
    }

    /// Whether it happened less than `time` ago.
    pub(super) fn is_within(&self, time: Duration) -> bool {
        let then = self.0.load(Relaxed);
        then != NEVER && now() - then < nanoseconds(time)
    }
}

/// A paused clock can be behind the origin.
fn now() -> i64 {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (origin, now) = (*ORIGIN, Instant::now());
    nanoseconds(now - origin) - nanoseconds(origin - now)
}

fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
