//! What a job implements, and what a step gets.

use crate::history::History;
use crate::outcome::{Failure, Outcome};
use parking_lot::Mutex;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Background work on a server of type `S`. The value is what the job remembers between steps.
pub trait Job<S>: Send + 'static {
    /// Does what is due. A shutdown drops the step wherever it waits.
    fn step(
        &mut self,
        server: &Arc<S>,
        turn: &Turn,
    ) -> impl Future<Output = Result<Outcome, Failure>> + Send;

    /// Only for a leader's job that also remembers something in the server: clears that. It is called while the server
    /// does not lead, and between two terms.
    fn forget(_server: &S) {}
}

/// A server that may lead.
pub trait Leader {
    /// `None` while it does not lead. The number differs if another server may have led in between.
    fn term(&self) -> Option<u64>;
}

/// What a step may ask of the engine, and tell it.
pub struct Turn {
    deadline: Instant,
    history: Arc<Mutex<History>>,
    pub(crate) failure: Mutex<Option<Failure>>,
    pub(crate) pause: Mutex<Option<Duration>>,
}

impl Turn {
    pub(crate) fn new(deadline: Instant, history: Arc<Mutex<History>>) -> Self {
        Self {
            deadline,
            history,
            failure: Mutex::default(),
            pause: Mutex::default(),
        }
    }

    /// When [bulk work](crate::Schedule::bulk) has used its share of this second. A step does at least one piece of
    /// work, even if that ends later.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    pub fn is_over(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Whether the last step that tried something has failed.
    pub fn is_retry(&self) -> bool {
        self.history.lock().failures_in_a_row() > 0
    }

    /// Says how far the work is. Operators see it at once, and until the job is idle or waits.
    pub fn report(&self, progress: impl Display) {
        self.history.lock().note_progress(progress.to_string());
    }

    /// Notes that a part has failed, such as one disk. The step counts as failed, but the other parts keep their pace.
    pub fn fail(&self, error: impl Into<Failure>) {
        *self.failure.lock() = Some(error.into());
    }

    /// Replaces the schedule's pause after this step.
    pub fn pause_for(&self, pause: Duration) {
        *self.pause.lock() = Some(pause);
    }
}
