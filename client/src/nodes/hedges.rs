//! The budget for hedges, which are reads that are sent because another one is overdue.
//!
//! It is counted in bytes, because a hedge of one range reads k others. A cluster that is slow everywhere so gets at
//! most a fiftieth more work.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// This many bytes that were read allow a hedge of one byte.
const READ_PER_HEDGED: usize = 50;
/// How many bytes can be saved up: enough for one hedge of 16 shards of 1 MiB, or for a few narrower ones.
const MAX_SAVED: usize = 20 << 20;

pub(crate) struct HedgeBudget(AtomicUsize);

impl Default for HedgeBudget {
    fn default() -> Self {
        Self(AtomicUsize::new(MAX_SAVED))
    }
}

impl HedgeBudget {
    pub(crate) fn record_read(&self, bytes: usize) {
        let more =
            |saved| (saved < MAX_SAVED).then(|| MAX_SAVED.min(saved + bytes / READ_PER_HEDGED));
        let _ = self.0.try_update(Relaxed, Relaxed, more);
    }

    /// Takes the bytes for a hedge, if they are left.
    pub(crate) fn try_take(&self, bytes: usize) -> bool {
        let less = |saved: usize| saved.checked_sub(bytes.min(MAX_SAVED));
        self.0.try_update(Relaxed, Relaxed, less).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hedges run out, and further reads allow new ones.
    #[test]
    fn hedges_are_a_share_of_the_bytes() {
        let budget = HedgeBudget::default();
        let hedges = || std::iter::from_fn(|| budget.try_take(1 << 20).then_some(())).count();
        assert_eq!(hedges(), 20);
        (0..101).for_each(|_| budget.record_read(1 << 20));
        assert_eq!(hedges(), 2);
    }
}
