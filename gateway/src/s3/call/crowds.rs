//! Counts how often the same thing was asked for in the last seconds. No I/O.
//!
//! A count depends on nothing that is asked under another label: periods are fixed, and each label has its own room.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use tokio::time::Instant;
use types::Label;

/// A question counts for one or two periods.
const PERIOD_SECONDS: u64 = 5;
/// Of one label in one period. Further questions count as the first of their kind.
const MAX_QUESTIONS: usize = 200_000;

pub(crate) struct Crowds {
    hasher: RandomState,
    start: Instant,
    periods: Mutex<Periods>,
}

/// By the hash of a label, and then of a question.
type Counts = HashMap<u64, HashMap<u64, usize>>;

#[derive(Default)]
struct Periods {
    number: u64,
    current: Counts,
    earlier: Counts,
}

impl Crowds {
    pub(super) fn new() -> Self {
        Self {
            hasher: RandomState::new(),
            start: Instant::now(),
            periods: Mutex::default(),
        }
    }

    /// This question counts, too.
    pub(crate) fn count(&self, label: Option<&Label>, question: impl Hash, now: Instant) -> usize {
        let (label, question) = (self.hasher.hash_one(label), self.hasher.hash_one(question));
        let number = (now - self.start).as_secs() / PERIOD_SECONDS;
        let mut periods = self.periods.lock();
        if number > periods.number {
            periods.earlier = std::mem::take(&mut periods.current);
            if number > periods.number + 1 {
                periods.earlier = Counts::new();
            }
            periods.number = number;
        }
        let own = periods.current.entry(label).or_default();
        let count = 1 + own.get(&question).unwrap_or(&0);
        if count > 1 || own.len() < MAX_QUESTIONS {
            own.insert(question, count);
        }
        let earlier = periods.earlier.get(&label);
        count + earlier.and_then(|it| it.get(&question)).unwrap_or(&0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_equal_and_recent_questions_count() {
        for is_other_label_busy in [false, true] {
            let (crowds, other) = (Crowds::new(), Label::default());
            let at = |seconds| crowds.start + Duration::from_secs(seconds);
            let asked = [(0, 'a'), (1, 'a'), (1, 'b'), (9, 'a'), (10, 'a'), (30, 'a')];
            let counts = asked.map(|(seconds, question)| {
                for number in (0..=MAX_QUESTIONS).filter(|_| is_other_label_busy && seconds < 2) {
                    crowds.count(Some(&other), number, at(seconds));
                }
                crowds.count(None, question, at(seconds))
            });
            assert_eq!(counts, [1, 2, 1, 3, 2, 1]);
        }
    }
}
