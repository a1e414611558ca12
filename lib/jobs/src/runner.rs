//! The loop of one job. It is compiled once for all of them.

use crate::beat::Beat;
use crate::budget::Budget;
use crate::history::History;
use crate::job::{Job, Turn};
use crate::outcome::{Failure, Outcome};
use crate::schedule::Schedule;
use futures::FutureExt;
use futures::future::BoxFuture;
use metrics::Counter;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout_at};

/// How soon a job notices that its server has begun or ceased to lead.
const LEADERSHIP_POLL: Duration = Duration::from_secs(1);
/// Failures that end sooner, as during an election, are no warning in the log.
const WARN_AFTER: Duration = Duration::from_secs(10);
const WARN_EVERY: Duration = Duration::from_secs(600);

/// A job with its server. Each method returns `None` once the server is gone.
pub(crate) trait Steps: Send {
    fn duty(&mut self) -> Option<Duty>;
    fn step<'a>(&'a mut self, turn: &'a Turn) -> Option<BoxFuture<'a, Result<Outcome, Failure>>>;
}

/// Whether a server has a job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Duty {
    Always,
    /// While it leads, in this term.
    InTerm(u64),
    NotLeading,
}

/// The server is held only during a step, so that a server can own its jobs.
pub(crate) struct BoundJob<S, J, D> {
    pub(crate) server: Weak<S>,
    pub(crate) job: J,
    pub(crate) duty: D,
}

impl<S, J, D> Steps for BoundJob<S, J, D>
where
    S: Send + Sync + 'static,
    J: Job<S>,
    D: FnMut(&S, &mut J) -> Duty + Send,
{
    fn duty(&mut self) -> Option<Duty> {
        Some((self.duty)(&*self.server.upgrade()?, &mut self.job))
    }

    fn step<'a>(&'a mut self, turn: &'a Turn) -> Option<BoxFuture<'a, Result<Outcome, Failure>>> {
        let (server, job) = (self.server.upgrade()?, &mut self.job);
        Some(Box::pin(async move { job.step(&server, turn).await }))
    }
}

/// What the runner of a job shares with those who wake or list it.
#[derive(Clone)]
pub(crate) struct Handle {
    pub(crate) name: &'static str,
    pub(crate) history: Arc<Mutex<History>>,
    pub(crate) wake: Arc<Notify>,
}

pub(crate) struct Runner {
    handle: Handle,
    steps: Box<dyn Steps>,
    schedule: Schedule,
    budget: Arc<Mutex<Budget>>,
    beat: Beat,
    /// After the last step that has tried something.
    pause: Duration,
    warned: Option<Instant>,
    failures: Counter,
}

impl Runner {
    pub(crate) fn new(
        handle: Handle,
        steps: Box<dyn Steps>,
        schedule: Schedule,
        budget: Arc<Mutex<Budget>>,
        beat: Beat,
    ) -> Self {
        Self {
            // Prometheus gives the label `job` a meaning of its own.
            failures: metrics::counter!("strongroom_job_failures_total", "name" => handle.name),
            handle,
            steps,
            schedule,
            budget,
            beat,
            pause: schedule.idle,
            warned: None,
        }
    }

    pub(crate) async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        // A step may wait for a quorum, and a shutdown must not wait for that.
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stop| *stop) => {}
            _ = self.take_steps() => {}
        }
        if self.schedule.steps_at_shutdown {
            self.step().await;
        }
        self.give_up();
    }

    /// Ends when the server is gone.
    async fn take_steps(&mut self) -> Option<()> {
        let first = Instant::now() + self.schedule.first;
        let (mut due, mut known) = (first, Duty::NotLeading);
        loop {
            let (duty, now) = (self.steps.duty()?, Instant::now());
            if std::mem::replace(&mut known, duty) != duty {
                self.give_up();
                due = first;
            }
            if duty != Duty::NotLeading {
                self.handle.history.lock().take_up(now);
            }
            let until = match duty {
                Duty::NotLeading => now + LEADERSHIP_POLL,
                _ if now >= due => {
                    due = self.step().await?;
                    if due <= Instant::now() {
                        // A step need not wait for anything, and other tasks must run.
                        sleep(Duration::from_millis(1)).await;
                    }
                    continue;
                }
                Duty::InTerm(_) => due.min(now + LEADERSHIP_POLL),
                Duty::Always => due,
            };
            if timeout_at(until, self.handle.wake.notified()).await.is_ok() {
                due = first;
            }
        }
    }

    /// Returns when the next step is due.
    async fn step(&mut self) -> Option<Instant> {
        let (name, share, began) = (self.handle.name, self.schedule.share, Instant::now());
        // This step sees whatever an earlier wake-up was about.
        self.handle.wake.notified().now_or_never();
        let deadline = began + self.budget.lock().grant(name, share);
        let turn = Turn::new(deadline, Arc::clone(&self.handle.history));
        self.handle.history.lock().begin_step(began);
        let result = self.steps.step(&turn)?.await;
        match result {
            Ok(Outcome::More) if turn.is_over() => self.budget.lock().claim(name, share),
            _ => self.budget.lock().release(name),
        }
        let earlier_failures = self.handle.history.lock().failures_in_a_row();
        self.pause = match result {
            Ok(Outcome::More) => self.schedule.busy,
            Ok(Outcome::Idle | Outcome::Waiting(_)) => self.schedule.idle,
            Ok(Outcome::NotDue) => self.pause,
            Err(_) => self
                .schedule
                .retry
                .after_failures(earlier_failures.saturating_add(1)),
        };
        let is_idle = matches!(result, Ok(Outcome::Idle));
        match (result, turn.failure.into_inner()) {
            (Err(failure), _) | (_, Some(failure)) => self.note_failure(failure),
            (Ok(outcome), None) => self.note_success(outcome),
        }
        let from = if share.is_zero() {
            Instant::now()
        } else {
            began
        };
        Some(match turn.pause.into_inner() {
            None if is_idle => self.beat.next_look(began, from + self.pause),
            asked => from + asked.unwrap_or(self.pause),
        })
    }

    fn note_success(&mut self, outcome: Outcome) {
        if outcome != Outcome::NotDue && self.warned.take().is_some() {
            tracing::info!(job = self.handle.name, "a background job works again");
        }
        self.handle.history.lock().succeed(outcome, Instant::now());
    }

    fn note_failure(&mut self, Failure(error): Failure) {
        let (job, now) = (self.handle.name, Instant::now());
        self.failures.increment(1);
        let has_lasted = self.handle.history.lock().fail(error.clone(), now);
        if has_lasted >= WARN_AFTER && self.warned.is_none_or(|at| now >= at + WARN_EVERY) {
            self.warned = Some(now);
            tracing::warn!(
                job,
                error,
                "a background job keeps failing; see `strongroom jobs`"
            );
        } else {
            tracing::debug!(job, error, "a step of a background job has failed");
        }
    }

    fn give_up(&mut self) {
        self.handle.history.lock().give_up();
        self.budget.lock().release(self.handle.name);
        (self.pause, self.warned) = (self.schedule.idle, None);
    }
}
