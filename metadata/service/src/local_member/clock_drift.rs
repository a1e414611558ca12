//! Compares cluster time with this server's monotonic clock. Every server does so, and raises an alarm if they differ.
//!
//! Cluster time is the leader's monotonic clock, sent as ticks. A follower sees them late, and sees none while nobody
//! leads or while it is cut off. So only periods in which ticks arrived all the time are compared:
//!
//! ```text
//! ticks  . . . . . . . . .            . . . . . . . . . . . . . . . . . . .
//!        |---- period ----|  silence  |- discarded -|------- period ------- at most ten minutes, then the next
//! ```
//!
//! In such a period cluster time cannot advance further than this server's clock plus what was not yet visible at its
//! beginning, which is less than a silence. Elections slow it down a little, since their time is not added. A larger
//! difference is found within ten minutes, and a very large one within seconds. This module reads no clock.

use std::time::Duration;
use tokio::time::Instant;

/// After this long without a tick a new period begins.
const SILENCE: Duration = Duration::from_secs(5);
/// How long after a silence ticks may still arrive all at once.
const SETTLES: Duration = Duration::from_secs(5);
/// Longest period.
const STRETCH: Duration = Duration::from_secs(600);
/// How far cluster time may be ahead: less than a silence, plus two ticks.
const AHEAD: Duration = Duration::from_secs(7);

/// How cluster time passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockDrift {
    /// As fast as this server's clock, as far as can be judged.
    InStep,
    /// Faster. Leases and retention end too early, or this server's clock stands still.
    Faster,
    /// At less than nine tenths of the speed, though there was a leader all the time.
    Slower,
}

/// The observations so far.
#[derive(Debug)]
pub(crate) struct ClockDriftMonitor {
    /// When it last moved, and its value then.
    moved: Option<(Instant, u64)>,
    /// The beginning of the period, if there is one.
    since: Option<(Instant, u64)>,
    /// Nothing before this counts.
    settled: Instant,
    passes: ClockDrift,
}

impl ClockDriftMonitor {
    /// Begins to observe now.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            moved: None,
            since: None,
            settled: now + SETTLES,
            passes: ClockDrift::InStep,
        }
    }

    /// Records the current cluster time. Returns how it passed in the last period.
    pub(crate) fn observe(&mut self, now: Instant, cluster_ms: u64) -> ClockDrift {
        match self.moved {
            Some((_, seen)) if seen == cluster_ms => {}
            Some((at, _)) if now - at > SILENCE => {
                // The result of the last period stays until there is a better one.
                self.since = None;
                self.settled = now + SETTLES;
                self.moved = Some((now, cluster_ms));
            }
            _ => self.moved = Some((now, cluster_ms)),
        }
        let moves = self.moved.is_some_and(|(at, _)| now - at <= SILENCE);
        if !moves || now < self.settled {
            return self.passes;
        }
        let Some((from, from_ms)) = self.since else {
            self.since = Some((now, cluster_ms));
            return self.passes;
        };
        let here = now - from;
        let there = Duration::from_millis(cluster_ms.saturating_sub(from_ms));
        if there > here + AHEAD {
            self.passes = ClockDrift::Faster;
            self.since = Some((now, cluster_ms));
        } else if here >= STRETCH {
            self.passes = if there < here * 9 / 10 {
                ClockDrift::Slower
            } else {
                ClockDrift::InStep
            };
            self.since = Some((now, cluster_ms));
        }
        self.passes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes cluster time every second for `seconds`. It runs at `rate` per mille, and is seen as many seconds late
    /// as `lag` says.
    fn after(seconds: u64, rate: u64, lag: impl Fn(u64) -> u64) -> ClockDrift {
        let began = Instant::now();
        let mut pace = ClockDriftMonitor::new(began);
        let mut passes = ClockDrift::InStep;
        for second in 1..=seconds {
            let seen = second.saturating_sub(lag(second)) * rate;
            passes = pace.observe(began + Duration::from_secs(second), seen);
        }
        passes
    }

    /// A leader's clock that is right, or nearly, raises no alarm. One that is too fast or too slow does, and the
    /// sooner the more it differs.
    #[test]
    fn a_wrong_pace_is_found() {
        let in_time = |_| 0;
        assert_eq!(after(3000, 1000, in_time), ClockDrift::InStep);
        assert_eq!(after(3000, 1005, in_time), ClockDrift::InStep);
        assert_eq!(after(700, 1020, in_time), ClockDrift::Faster);
        assert_eq!(after(12, 3000, in_time), ClockDrift::Faster);
        assert_eq!(after(700, 800, in_time), ClockDrift::Slower);
        assert_eq!(after(3000, 0, in_time), ClockDrift::InStep, "nobody leads");
    }

    /// Ticks that arrive late, or all at once after a silence, raise no alarm. Neither do elections.
    #[test]
    fn what_comes_late_is_no_alarm() {
        // Up to four seconds late, and once two minutes late after a silence.
        assert_eq!(after(3000, 1000, |second| second % 5), ClockDrift::InStep);
        let cut_off = |second| if second % 300 < 120 { second % 300 } else { 0 };
        assert_eq!(after(3000, 1000, cut_off), ClockDrift::InStep);
        // Elections take two seconds of each minute.
        let elections = |second: u64| second / 60 * 2;
        assert_eq!(after(3000, 1000, elections), ClockDrift::InStep);
    }

    /// Once time passes as it should, the alarm ends.
    #[test]
    fn the_alarm_ends() {
        let began = Instant::now();
        let mut pace = ClockDriftMonitor::new(began);
        let mut cluster_ms = 0;
        let mut told = Vec::new();
        for second in 1..=1300 {
            cluster_ms += if second < 60 { 2000 } else { 1000 };
            let passes = pace.observe(began + Duration::from_secs(second), cluster_ms);
            if told.last() != Some(&passes) {
                told.push(passes);
            }
        }
        assert_eq!(
            told,
            [ClockDrift::InStep, ClockDrift::Faster, ClockDrift::InStep]
        );
    }
}
