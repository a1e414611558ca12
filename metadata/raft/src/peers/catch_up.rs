//! Whether a member that is far behind its leader makes progress. No I/O.
//!
//! Raft's own figures do not tell: while a member receives and loads a snapshot, it falls further behind, and its Raft
//! answers no heartbeat.

use crate::network::STALLS_AFTER;
use crate::peers::members::MAX_LAG_TO_VOTE;
use tokio::time::Instant;

/// What a member has answered.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// As its condition counts them.
    pub(super) snapshot_steps: u64,
    pub(super) applied: u64,
    /// The entries that the leader has applied beyond that.
    pub(super) lag: u64,
}

/// The progress of one member.
pub(super) struct CatchUp {
    last: Position,
    /// Since its last step with a snapshot. A member that applies entries more slowly than the leader never catches up.
    least_lag: u64,
    advanced: Option<Instant>,
}

impl CatchUp {
    pub(super) fn new(first: Position) -> Self {
        Self {
            last: first,
            least_lag: first.lag,
            advanced: None,
        }
    }

    /// `is_held_up`: the leader makes progress with a snapshot that it may not send yet, so the member is not to blame.
    pub(super) fn note(&mut self, now: Position, is_held_up: bool) {
        let last = std::mem::replace(&mut self.last, now);
        let is_far_behind = now.lag > MAX_LAG_TO_VOTE;
        if now.snapshot_steps != last.snapshot_steps
            || is_far_behind && (now.lag < self.least_lag || is_held_up)
        {
            (self.least_lag, self.advanced) = (now.lag, Some(Instant::now()));
        } else if !is_far_behind && now.applied != last.applied {
            (self.least_lag, self.advanced) = (now.lag, None);
        } else if self.advanced.is_none() {
            self.least_lag = now.lag;
        }
    }

    pub(super) fn is_under_way(&self) -> bool {
        self.advanced.is_some_and(|at| at.elapsed() < STALLS_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: a member answers each minute for an hour. A case gives its steps, entry and lag at each minute.
    #[tokio::test(start_paused = true)]
    async fn only_progress_counts() {
        type Course = fn(u64) -> (u64, u64, u64);
        let cases: [(&str, Course, bool, bool); 9] = [
            ("keeps up", |n| (0, n, n % 2), false, false),
            ("loads", |n| (n, 0, 9000 + n), false, true),
            ("hangs in a load", |n| (n.min(50), 0, 9000), false, false),
            ("is held up", |n| (0, 0, 9000 + n), true, true),
            ("gains", |n| (0, 2 * n, 9000 - n), false, true),
            ("falls back", |n| (1, n, 9000 + n - n % 2 * 2), false, false),
            ("has arrived", |n| (n.min(58), n, 3), false, false),
            (
                "gains after a load",
                |n| (n.min(40), n, 9000 - 10 * n.abs_diff(40)),
                false,
                true,
            ),
            (
                "gains after a pause",
                |n| (0, n, if n < 40 { 0 } else { 9000 - n }),
                false,
                true,
            ),
        ];
        for (name, course, is_held_up, expected) in cases {
            let position = |minute| {
                let (snapshot_steps, applied, lag) = course(minute);
                Position {
                    snapshot_steps,
                    applied,
                    lag,
                }
            };
            let mut catch_up = CatchUp::new(position(0));
            for minute in 1..=60 {
                tokio::time::advance(std::time::Duration::from_mins(1)).await;
                catch_up.note(position(minute), is_held_up);
            }
            assert_eq!(catch_up.is_under_way(), expected, "{name}");
        }
    }
}
