//! The moments at which the idle jobs of a server look for work.
//!
//! A look reads rows, which takes a round of Raft. Reads that come together share a round, and a wake-up.

use crate::budget::PERIOD;
use std::time::Duration;
use tokio::time::Instant;

/// The pause after a longer look is not shortened, because it limits that job's part of the time.
const SHORT_LOOK: Duration = Duration::from_millis(100);

/// One beat in each second.
#[derive(Clone, Copy)]
pub(crate) struct Beat(Instant);

impl Default for Beat {
    fn default() -> Self {
        Self(Instant::now())
    }
}

impl Beat {
    /// When to look again, if a look that `began` then has found nothing. That is never later than `due`.
    pub(crate) fn next_look(self, began: Instant, due: Instant) -> Instant {
        match began.elapsed() < SHORT_LOOK && due >= began + PERIOD {
            true => self.0 + Duration::from_secs((due - self.0).as_secs()),
            false => due,
        }
    }
}
