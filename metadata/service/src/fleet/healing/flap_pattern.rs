//! Decides from its history whether a part flaps. No I/O.
//!
//! | it flaps | until |
//! | --- | --- |
//! | if it was away three times or more, for half of the time since the first of these | it has been there for as long as it was away |
//! | if it was away ten times within half an hour, however shortly | it has stayed for twice its usual time |
//!
//! The longest absence counts only as much as the second longest. So one outage with a few restarts after it is no
//! flapping.

use metadata_state::tables::{Interruption, KEPT_INTERRUPTIONS};

const FEW_TIMES: usize = 3;
const MANY_TIMES: usize = 10;
const MANY_WITHIN_MS: u64 = 30 * 60 * 1000;
/// A history is forgotten once the part has been there for this long, and for as long as it had been away.
const REMEMBERED_MS: u64 = 3600 * 1000;

/// The longest row of recent absences that shows flapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FlapPattern {
    pub(super) times: usize,
    pub(super) away_ms: u64,
    pub(super) within_ms: u64,
}

impl FlapPattern {
    /// `away_since`: the part is away now.
    pub(super) fn of(
        history: &[Interruption],
        away_since: Option<u64>,
        now_ms: u64,
    ) -> Option<Self> {
        let back_since = history.last()?.until_ms;
        let present = away_since
            .filter(|since| *since > back_since)
            .map(|from_ms| Interruption {
                from_ms,
                until_ms: now_ms,
            });
        let calm_ms = present.map_or(now_ms.saturating_sub(back_since), |_| 0);
        let (mut found, mut sum, mut longest) = (None, 0, [0, 0]);
        for (times, absence) in (1..).zip(present.iter().chain(history.iter().rev())) {
            let length = absence.until_ms.saturating_sub(absence.from_ms);
            sum += length;
            longest = [
                longest[0].max(length),
                longest[1].max(length.min(longest[0])),
            ];
            let (away_ms, within_ms) = (
                sum - longest[0] + longest[1],
                now_ms.saturating_sub(absence.from_ms),
            );
            let is_much = times >= FEW_TIMES && 2 * away_ms >= within_ms;
            let is_often = times >= MANY_TIMES
                && within_ms <= MANY_WITHIN_MS
                && calm_ms * times as u64 <= 2 * within_ms;
            if is_much || is_often {
                found = Some(Self {
                    times,
                    away_ms,
                    within_ms,
                });
            }
        }
        found
    }

    /// Whether its absences add up to the wait for healing. Those of a full history never would.
    pub(super) fn is_due(self, heal_after_ms: u64) -> bool {
        self.away_ms >= heal_after_ms || self.times >= KEPT_INTERRUPTIONS
    }
}

pub(super) fn is_forgotten(history: &[Interruption], now_ms: u64) -> bool {
    let away_ms: u64 = history
        .iter()
        .map(|it| it.until_ms.saturating_sub(it.from_ms))
        .sum();
    history
        .last()
        .is_none_or(|last| now_ms.saturating_sub(last.until_ms) > REMEMBERED_MS.max(away_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Flapping is flagged and ends by itself. Restarts by an operator, and one long outage, are not flagged.
    /// Method: lists of seconds away and seconds there.
    #[test]
    fn flapping_is_told_from_restarts() {
        let often = [(2, 60); 10];
        let calmed = [&often[..9], &[(2, 200)]].concat();
        type Case<'a> = (&'a [(u64, u64)], Option<usize>);
        let cases: [Case<'_>; 8] = [
            (&[(50, 10), (50, 10)], None),
            (&[(50, 10), (50, 10), (50, 10)], Some(3)),
            (&[(50, 10), (50, 10), (50, 100)], Some(3)),
            (&[(50, 10), (50, 10), (50, 200)], None),
            (&[(5, 120), (5, 120), (5, 120), (5, 0)], None),
            (&[(86_400, 30), (5, 30), (5, 30)], None),
            (&often, Some(10)),
            (&calmed, None),
        ];
        for (life, expected) in cases {
            let (mut now_ms, mut history) = (0, Vec::new());
            for (away, there) in life {
                history.push(Interruption {
                    from_ms: now_ms,
                    until_ms: now_ms + away * 1000,
                });
                now_ms += (away + there) * 1000;
            }
            let found = FlapPattern::of(&history, None, now_ms);
            assert_eq!(found.map(|it| it.times), expected, "{life:?}");
            assert!(
                !is_forgotten(&history, now_ms) && is_forgotten(&history, now_ms + 100_000_000)
            );
        }
    }
}
