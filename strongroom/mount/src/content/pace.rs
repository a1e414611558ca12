//! How fast blocks or leases arrive, and so how far ahead it is worth reading. This module does no I/O.
//!
//! On a slow link or at a ceiling, read-ahead takes its turns from what readers wait for. So it shrinks to about what
//! arrives in a few seconds.

use crate::lease::Moment;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// Read-ahead has up to so many times the arrivals of a period.
const AHEAD: u64 = 4;

#[derive(Default)]
pub(super) struct Pace {
    /// Those of this period, and half of what was here before it.
    arrivals: u64,
    period_end: Moment,
}

impl Pace {
    pub(super) fn note(&mut self, now: Moment) {
        self.advance(now);
        self.arrivals += 1;
    }

    /// The most that all readers together should have read ahead.
    pub(super) fn ahead(&mut self, now: Moment) -> u64 {
        self.advance(now);
        self.arrivals * AHEAD
    }

    fn advance(&mut self, now: Moment) {
        while self.period_end <= now {
            self.arrivals /= 2;
            self.period_end = if self.arrivals == 0 {
                now
            } else {
                self.period_end
            } + PERIOD;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_is_a_few_seconds_of_what_arrives() {
        let at = |tenths| Moment::default() + PERIOD * tenths / 10;
        let mut pace = Pace::default();
        for tenths in 100..300 {
            pace.note(at(tenths));
            let ahead = pace.ahead(at(tenths));
            assert!(tenths < 150 || (36..=80).contains(&ahead), "{ahead}");
        }
        assert_eq!(pace.ahead(at(600)), 0);
    }
}
