//! The pause after each kind of step.

use crate::budget::PERIOD;
use std::time::Duration;
use types::Backoff;

/// A failed step is tried again after this time at the latest, unless the schedule says otherwise. So a job that seldom
/// runs does not count as failing long after the cause has gone.
const RETRY: Duration = Duration::from_secs(10);

/// When a job takes its steps.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Schedule {
    pub(crate) first: Duration,
    pub(crate) idle: Duration,
    pub(crate) busy: Duration,
    pub(crate) retry: Backoff,
    /// Zero unless it is bulk work.
    pub(crate) share: Duration,
    pub(crate) steps_at_shutdown: bool,
}

impl Schedule {
    /// A step at once, and then after each such pause.
    pub fn every(pause: Duration) -> Self {
        let retry = pause.min(RETRY);
        Self {
            first: Duration::ZERO,
            idle: pause,
            busy: pause,
            retry: Backoff::new(retry, retry),
            share: Duration::ZERO,
            steps_at_shutdown: false,
        }
    }

    /// The first step comes after a pause, too.
    pub fn pause_first(self) -> Self {
        self.first_after(self.idle)
    }

    pub fn first_after(self, first: Duration) -> Self {
        Self { first, ..self }
    }

    /// The pause while there is more to do.
    pub fn while_busy(self, busy: Duration) -> Self {
        Self { busy, ..self }
    }

    /// The pause after a failure. It doubles with each further one, up to `longest`.
    pub fn retry_after(self, first: Duration, longest: Duration) -> Self {
        Self {
            retry: Backoff::new(first, longest),
            ..self
        }
    }

    /// While there is more to do, the job works for up to `share` of each second. It gets less while other bulk work
    /// needs the budget. Its pauses count from the beginning of a step.
    pub fn bulk(self, share: Duration) -> Self {
        Self {
            share,
            busy: PERIOD,
            ..self
        }
    }

    /// The shutdown waits for a last step, which therefore needs a timeout.
    pub fn and_at_shutdown(self) -> Self {
        Self {
            steps_at_shutdown: true,
            ..self
        }
    }
}
