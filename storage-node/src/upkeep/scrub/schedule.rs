//! Schedule of a disk's scrub: when a round begins, and when each shard is due. No I/O; the time is an argument.
//!
//! ```text
//! Resting --the period is over, or an operator asks--> Steady, Hurried --every shard was read--> Resting
//! ```
//!
//! A steady round ends one period after the previous one, and its speed is even: after half of the time, half of
//! the bytes are read. If it falls behind, it catches up. A hurried round has no schedule.

use super::bookmark::{FIRST_KEY, ScrubBookmark, ScrubPhase};
use crate::upkeep::recent_rate::RecentRate;
use messages::metadata::WallTime;
use std::time::Duration;
use types::{ChunkId, ShardKey};

/// A disk rests for at most this part of the period. So the result of an operator's round is shown for that
/// long.
const MAX_REST_SHARE: u32 = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ShardAmount {
    pub(super) shards: u64,
    /// Bytes of their records.
    pub(super) bytes: u64,
}

/// What the scrub does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScrubStep {
    /// Rest until this time. `None`: until an operator asks for a round.
    Rest(Option<WallTime>),
    /// Begin a round.
    Begin(ScrubPhase),
    /// Continue the round.
    Visit,
}

/// The work that was left when it was last measured.
#[derive(Clone, Copy, Debug)]
struct RemainingWork {
    /// When the bookmark should have been at its position of that moment.
    at: WallTime,
    amount: ShardAmount,
    /// Bytes that were read since.
    done: u64,
}

/// The schedule of one disk.
#[derive(Debug, Default)]
pub(super) struct ScrubSchedule {
    pub(super) bookmark: ScrubBookmark,
    /// An operator has asked for a round that has not begun yet.
    pub(super) is_requested: bool,
    remaining: Option<RemainingWork>,
    recent_rate: RecentRate,
    /// The bookmark before the first damaged shard that may not be reported yet.
    unreported_bookmark: Option<ScrubBookmark>,
}

/// Progress of a round.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct ScrubProgress {
    /// All shards of the round.
    pub(super) all: ShardAmount,
    pub(super) bytes_a_second: f64,
    pub(super) left: Option<Duration>,
}

impl ScrubSchedule {
    /// Continues from a bookmark. If the clock was set back meanwhile, rounds and rests do not become longer.
    pub(super) fn resume(&mut self, bookmark: ScrubBookmark, now: WallTime) {
        self.bookmark = ScrubBookmark {
            began: bookmark.began.min(now),
            ended: bookmark.ended.min(now),
            ..bookmark
        };
    }

    /// The next step. A disk without shards has no rounds.
    pub(super) fn next_step(
        &self,
        now: WallTime,
        period: Option<Duration>,
        shards: u64,
    ) -> ScrubStep {
        if self.is_requested {
            return ScrubStep::Begin(ScrubPhase::Hurried);
        }
        match self.bookmark.phase {
            ScrubPhase::Resting => {}
            // The round began before periodic scrubs were turned off.
            ScrubPhase::Steady if period.is_none() => return ScrubStep::Rest(None),
            ScrubPhase::Steady | ScrubPhase::Hurried => return ScrubStep::Visit,
        }
        match period {
            None => ScrubStep::Rest(None),
            Some(period) => {
                let due = self.next_round_at(period);
                if now < due || shards == 0 {
                    return ScrubStep::Rest(Some(due));
                }
                ScrubStep::Begin(ScrubPhase::Steady)
            }
        }
    }

    /// When the next round begins: when the period is over, or a short time after a round that ended early.
    fn next_round_at(&self, period: Duration) -> WallTime {
        let ScrubBookmark { began, ended, .. } = self.bookmark;
        match self.bookmark.round {
            0 => WallTime(0),
            _ => add_duration(began, period).min(add_duration(ended, period / MAX_REST_SHARE)),
        }
    }

    /// When a steady round should end. One that begins late still has most of a period.
    fn round_deadline(&self, period: Duration) -> WallTime {
        let ScrubBookmark { began, ended, .. } = self.bookmark;
        let before = if ended.0 == 0 { began } else { ended };
        add_duration(before, period).max(add_duration(began, period - period / MAX_REST_SHARE))
    }

    /// Begins a round. If an operator asks for one while a steady round begins, that request stays.
    pub(super) fn begin_round(&mut self, now: WallTime, phase: ScrubPhase) {
        self.is_requested &= phase != ScrubPhase::Hurried;
        self.remaining = None;
        self.recent_rate.clear();
        self.bookmark = ScrubBookmark {
            phase,
            round: self.bookmark.round + 1,
            began: now,
            next: FIRST_KEY,
            shards: 0,
            bytes: 0,
            damaged: 0,
            ..self.bookmark
        };
    }

    /// Sets how much is left after the bookmark. The schedule continues from its present position.
    pub(super) fn set_remaining(
        &mut self,
        now: WallTime,
        period: Option<Duration>,
        amount: ShardAmount,
    ) {
        let at = self.shard_due_at(0, period).unwrap_or(now);
        self.remaining = Some(RemainingWork {
            at,
            amount,
            done: 0,
        });
    }

    /// Forgets what was left, because the disk was absent. The remaining time is planned again.
    pub(super) fn clear_remaining(&mut self) {
        self.remaining = None;
    }

    /// Whether so much was read since the last measurement that the remaining amount may be wrong.
    pub(super) fn needs_measuring(&self) -> bool {
        self.remaining
            .is_none_or(|remaining| remaining.done > remaining.amount.bytes / 16)
    }

    /// When a shard is due. `bytes` is the distance from the bookmark to its end. `None`: now.
    pub(super) fn shard_due_at(&self, bytes: u64, period: Option<Duration>) -> Option<WallTime> {
        let (ScrubPhase::Steady, Some(period), Some(remaining)) =
            (self.bookmark.phase, period, self.remaining)
        else {
            return None;
        };
        let left = self.round_deadline(period).0.saturating_sub(remaining.at.0);
        let share = (remaining.done + bytes).min(remaining.amount.bytes);
        let passed =
            u128::from(left) * u128::from(share) / u128::from(remaining.amount.bytes.max(1));
        let passed = u64::try_from(passed).unwrap_or(u64::MAX);
        Some(WallTime(remaining.at.0.saturating_add(passed)))
    }

    /// Counts a shard that was read.
    pub(super) fn count_visit(&mut self, key: ShardKey, bytes: u64, found: bool) {
        if found {
            self.unreported_bookmark.get_or_insert(self.bookmark);
        }
        let bookmark = &mut self.bookmark;
        bookmark.next = next_key(key);
        bookmark.shards += 1;
        bookmark.bytes += bytes;
        bookmark.damaged += u64::from(found);
        self.recent_rate.record(bookmark.shards, bookmark.bytes);
        if let Some(remaining) = &mut self.remaining {
            remaining.done += bytes;
            remaining.amount.shards = remaining.amount.shards.saturating_sub(1);
        }
    }

    /// The bookmark to save. `all_reported`: the metadata service knows of all damaged shards that were
    /// found.
    pub(super) fn next_bookmark(&mut self, all_reported: bool) -> ScrubBookmark {
        self.bookmark.sequence += 1;
        if all_reported {
            self.unreported_bookmark = None;
        }
        ScrubBookmark {
            sequence: self.bookmark.sequence,
            ..self.unreported_bookmark.unwrap_or(self.bookmark)
        }
    }

    /// Whether the saved bookmark is behind the real one.
    pub(super) fn is_held_back(&self) -> bool {
        self.unreported_bookmark.is_some()
    }

    /// Ends the round, because every shard was read.
    pub(super) fn end_round(&mut self, now: WallTime) {
        self.remaining = None;
        self.bookmark.phase = ScrubPhase::Resting;
        self.bookmark.ended = now;
        self.bookmark.next = FIRST_KEY;
    }

    /// Size of the round, its speed, and the remaining time.
    pub(super) fn progress(&self, now: WallTime, period: Option<Duration>) -> ScrubProgress {
        let done = ShardAmount {
            shards: self.bookmark.shards,
            bytes: self.bookmark.bytes,
        };
        let Some(remaining) = self.remaining else {
            return ScrubProgress {
                all: done,
                ..ScrubProgress::default()
            };
        };
        let left = remaining.amount.bytes.saturating_sub(remaining.done);
        let (_, recent_rate) = self.recent_rate.per_second();
        let since = now.0.saturating_sub(self.bookmark.began.0).max(1);
        let steady_rate = 1000.0 * done.bytes as f64 / since as f64;
        let planned = match (self.bookmark.phase, period) {
            (ScrubPhase::Steady, Some(period)) => {
                self.round_deadline(period).0.saturating_sub(now.0)
            }
            _ => 0,
        };
        let rate = if planned > 0 {
            steady_rate
        } else {
            recent_rate
        };
        let by_rate = (rate > 0.0).then(|| Duration::from_secs_f64(left as f64 / rate));
        let planned = (planned > 0).then(|| Duration::from_millis(planned));
        ScrubProgress {
            all: ShardAmount {
                shards: done.shards + remaining.amount.shards,
                bytes: done.bytes + left,
            },
            bytes_a_second: rate,
            left: planned.or(by_rate),
        }
    }
}

/// Shards are read in this order.
pub(super) fn visit_order(key: ShardKey) -> impl Ord {
    (key.group, key.index, key.chunk)
}

/// The lowest key that may come next.
fn next_key(key: ShardKey) -> ShardKey {
    ShardKey {
        chunk: ChunkId::new(key.chunk.get().saturating_add(1)),
        ..key
    }
}

fn add_duration(at: WallTime, by: Duration) -> WallTime {
    let by = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
    WallTime(at.0.saturating_add(by))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const PERIOD: Duration = Duration::from_secs(1000);
    const NOW: WallTime = WallTime(1_800_000_000_000);

    fn key(chunk: u64) -> ShardKey {
        ShardKey {
            chunk: ChunkId::new(chunk),
            ..FIRST_KEY
        }
    }

    fn after(seconds: u64) -> WallTime {
        WallTime(NOW.0 + 1000 * seconds)
    }

    fn steady(bytes: u64) -> ScrubSchedule {
        let mut schedule = ScrubSchedule::default();
        schedule.begin_round(NOW, ScrubPhase::Steady);
        schedule.set_remaining(NOW, Some(PERIOD), ShardAmount { shards: 10, bytes });
        schedule
    }

    /// Rounds begin when a period is over and there is something to read, a short time after a round that
    /// ended early, and when an operator asks.
    #[test]
    fn rounds_begin_when_they_are_due() {
        let mut schedule = ScrubSchedule::default();
        assert_eq!(schedule.next_step(NOW, None, 5), ScrubStep::Rest(None));
        let never = ScrubStep::Rest(Some(WallTime(0)));
        assert_eq!(schedule.next_step(NOW, Some(PERIOD), 0), never);
        let begin = ScrubStep::Begin(ScrubPhase::Steady);
        assert_eq!(schedule.next_step(NOW, Some(PERIOD), 5), begin);
        schedule.begin_round(NOW, ScrubPhase::Steady);
        assert_eq!(schedule.next_step(NOW, Some(PERIOD), 5), ScrubStep::Visit);
        schedule.count_visit(key(3), 10, true);
        schedule.end_round(after(300));
        assert_eq!(schedule.bookmark.ended, after(300));
        let rest = ScrubStep::Rest(Some(after(425)));
        assert_eq!(schedule.next_step(after(424), Some(PERIOD), 5), rest);
        assert_eq!(schedule.next_step(after(425), Some(PERIOD), 5), begin);
        schedule.begin_round(after(425), ScrubPhase::Steady);
        assert_eq!(schedule.round_deadline(PERIOD), after(1300));
        schedule.begin_round(after(9000), ScrubPhase::Steady);
        assert_eq!(schedule.round_deadline(PERIOD), after(9875));
        schedule.is_requested = true;
        let hurry = ScrubStep::Begin(ScrubPhase::Hurried);
        assert_eq!(schedule.next_step(after(400), None, 0), hurry);
        schedule.begin_round(after(400), ScrubPhase::Hurried);
        assert_eq!(schedule.next_step(after(400), None, 0), ScrubStep::Visit);
        let ScrubBookmark {
            round,
            damaged: found,
            ..
        } = schedule.bookmark;
        assert_eq!((round, found), (4, 0));
    }

    /// An operator who asks while a steady round begins still gets a round. A steady round stops when
    /// periodic scrubs are turned off.
    #[test]
    fn what_was_asked_for_counts() {
        let mut schedule = ScrubSchedule {
            is_requested: true,
            ..ScrubSchedule::default()
        };
        schedule.begin_round(NOW, ScrubPhase::Steady);
        assert_eq!(
            schedule.next_step(NOW, None, 5),
            ScrubStep::Begin(ScrubPhase::Hurried)
        );
        schedule.begin_round(NOW, ScrubPhase::Hurried);
        assert_eq!(schedule.next_step(NOW, None, 5), ScrubStep::Visit);
        schedule.begin_round(NOW, ScrubPhase::Steady);
        assert_eq!(schedule.next_step(NOW, None, 5), ScrubStep::Rest(None));
        assert_eq!(schedule.next_step(NOW, Some(PERIOD), 5), ScrubStep::Visit);
    }

    /// Shards are due in proportion to the time. Late ones are due at once, and so are all after the end of
    /// the period.
    #[test]
    fn shards_are_due_in_proportion() {
        let mut schedule = steady(1000);
        assert_eq!(schedule.shard_due_at(100, Some(PERIOD)), Some(after(100)));
        assert_eq!(schedule.shard_due_at(200, Some(PERIOD)), Some(after(200)));
        schedule.count_visit(key(1), 100, false);
        assert_eq!(schedule.shard_due_at(100, Some(PERIOD)), Some(after(200)));
        // More than was left: due at the end of the period.
        assert_eq!(schedule.shard_due_at(5000, Some(PERIOD)), Some(after(1000)));
        // There is less by now, and the scrub is late.
        let amount = ShardAmount {
            shards: 9,
            bytes: 400,
        };
        schedule.set_remaining(after(900), Some(PERIOD), amount);
        assert_eq!(schedule.shard_due_at(200, Some(PERIOD)), Some(after(550)));
        for (back, due) in [(900, 950), (2000, 2000)] {
            schedule.clear_remaining();
            schedule.set_remaining(after(back), Some(PERIOD), amount);
            assert_eq!(schedule.shard_due_at(200, Some(PERIOD)), Some(after(due)));
        }
        schedule.bookmark.phase = ScrubPhase::Hurried;
        assert_eq!(schedule.shard_due_at(200, Some(PERIOD)), None);
    }

    /// If the clock is set back, neither a round nor a rest becomes longer.
    #[test]
    fn a_clock_may_be_set_back() {
        let earlier = WallTime(NOW.0 - 1_000_000_000);
        for phase in [ScrubPhase::Steady, ScrubPhase::Resting] {
            let noted = ScrubBookmark {
                phase,
                round: 1,
                began: NOW,
                ended: NOW,
                ..ScrubBookmark::default()
            };
            let mut schedule = ScrubSchedule::default();
            schedule.resume(noted, earlier);
            assert_eq!(
                schedule.round_deadline(PERIOD),
                add_duration(earlier, PERIOD)
            );
            let next = add_duration(earlier, PERIOD / MAX_REST_SHARE);
            assert_eq!(schedule.next_round_at(PERIOD), next);
        }
    }

    /// The saved bookmark stays before damaged shards that are not reported yet.
    #[test]
    fn findings_hold_the_bookmark_back() {
        let mut schedule = steady(1000);
        schedule.count_visit(key(1), 100, false);
        let before = schedule.bookmark;
        schedule.count_visit(key(2), 100, true);
        schedule.count_visit(key(3), 100, true);
        let noted = schedule.next_bookmark(false);
        assert_eq!((noted.next, noted.damaged), (before.next, 0));
        assert!(schedule.is_held_back());
        let noted = schedule.next_bookmark(true);
        assert_eq!((noted.next, noted.damaged, noted.sequence), (key(4), 2, 2));
        assert!(!schedule.is_held_back());
    }

    proptest! {
        /// Whatever the sizes, shards are due in order, the last one at the end of the period, and none
        /// before its time.
        #[test]
        fn a_round_takes_the_period(sizes in prop::collection::vec(1u64..1 << 24, 1..60)) {
            let bytes = sizes.iter().sum();
            let mut schedule = steady(bytes);
            let (mut before, mut done) = (NOW, 0);
            for (at, size) in (1..).zip(&sizes) {
                let due = schedule.shard_due_at(*size, Some(PERIOD)).unwrap();
                prop_assert!(due >= before);
                done += size;
                let share = 1_000_000.0 * done as f64 / bytes as f64;
                prop_assert!(((due.0 - NOW.0) as f64 - share).abs() <= 1.0);
                before = due;
                schedule.count_visit(key(at), *size, false);
            }
            prop_assert_eq!(before, after(1000));
        }
    }
}
