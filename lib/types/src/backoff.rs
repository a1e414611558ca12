//! Exponential backoff. The caller sleeps, and adds jitter if it needs any.

use std::time::Duration;

/// Pauses that double, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    pub first: Duration,
    pub longest: Duration,
    failures: u32,
}

impl Backoff {
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            failures: 0,
        }
    }

    /// Counts a failure, and returns the pause after it.
    pub fn next_pause(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.after_failures(self.failures)
    }

    /// For a caller that counts the failures itself.
    pub fn after_failures(&self, in_a_row: u32) -> Duration {
        let factor = 2_u32.saturating_pow(in_a_row.saturating_sub(1));
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// For a caller that remembers the last pause itself.
    pub fn after_pause(&self, last: Option<Duration>) -> Duration {
        last.map_or(self.first, |last| self.longest.min(last.saturating_mul(2)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit() {
        let mut backoff = Backoff::new(Duration::from_secs(3), Duration::from_secs(20));
        let mut last = None;
        for pause in [3, 6, 12, 20, 20].map(Duration::from_secs) {
            assert_eq!(backoff.next_pause(), pause);
            assert_eq!(backoff.after_pause(last.replace(pause)), pause);
        }
        assert_eq!(backoff.after_failures(u32::MAX), backoff.longest);
    }
}
