//! The state of a job, from the steps so far. No I/O.
//!
//! ```text
//! idle, working or waiting --a step fails--> retrying --so do all steps for 30 s--> failing
//!            ^------------------------- a step succeeds --------------------------------'
//! ```

use crate::outcome::Outcome;
use messages::jobs::{JobError, JobRecord, JobState};
use std::time::Duration;
use tokio::time::Instant;

/// Longer than an election, a detour or a restart takes.
const FAILING_AFTER: Duration = Duration::from_secs(30);
/// A step that takes longer does more than look for work.
const WORKING_AFTER: Duration = Duration::from_secs(3);

pub(crate) struct History {
    /// As the last successful step has left the job, and since when it is so. `None`: another server has the job.
    state: Option<(JobState, Instant)>,
    progress: Option<String>,
    reason: Option<String>,
    step_began: Option<Instant>,
    streak: Option<Streak>,
    failures: u64,
    last_error: Option<(String, Instant)>,
}

/// Failures in a row.
#[derive(Clone, Copy)]
struct Streak {
    count: u32,
    first: Instant,
    last: Instant,
    last_took: Duration,
}

impl History {
    pub(crate) fn new() -> Self {
        Self {
            state: None,
            progress: None,
            reason: None,
            step_began: None,
            streak: None,
            failures: 0,
            last_error: None,
        }
    }

    /// This server has the job.
    pub(crate) fn take_up(&mut self, now: Instant) {
        self.state.get_or_insert((JobState::Idle, now));
    }

    /// This server no longer has the job.
    pub(crate) fn give_up(&mut self) {
        (self.state, self.progress, self.step_began, self.streak) = (None, None, None, None);
    }

    pub(crate) fn begin_step(&mut self, now: Instant) {
        self.step_began = Some(now);
    }

    pub(crate) fn note_progress(&mut self, progress: String) {
        self.progress = Some(progress);
    }

    pub(crate) fn succeed(&mut self, outcome: Outcome, now: Instant) {
        let began = self.step_began.take().unwrap_or(now);
        let (state, reason, since) = match outcome {
            Outcome::NotDue => return,
            Outcome::Idle => (JobState::Idle, None, now),
            Outcome::More => (JobState::Working, None, began),
            Outcome::Waiting(reason) => (JobState::Waiting, Some(reason), now),
        };
        let has_worked = state == JobState::Idle && now >= began + WORKING_AFTER;
        let has_failed = self.streak.take().is_some();
        if has_failed || has_worked || self.state.is_none_or(|(before, _)| before != state) {
            self.state = Some((state, since));
        }
        self.reason = reason;
        self.progress.take_if(|_| state != JobState::Working);
    }

    /// Returns for how long the job has failed.
    pub(crate) fn fail(&mut self, error: String, now: Instant) -> Duration {
        let first = self.streak.map_or(now, |streak| streak.first);
        self.streak = Some(Streak {
            count: self.failures_in_a_row().saturating_add(1),
            first,
            last: now,
            last_took: now - self.step_began.take().unwrap_or(now),
        });
        self.failures += 1;
        self.last_error = Some((error, now));
        now - first
    }

    pub(crate) fn failures_in_a_row(&self) -> u32 {
        self.streak.map_or(0, |streak| streak.count)
    }

    /// The state, and since when.
    pub(crate) fn state(&self, now: Instant) -> Option<(JobState, Instant)> {
        let left = self.state?;
        let runs_for = |time| self.step_began.filter(|began| now >= *began + time);
        Some(match self.streak {
            // A repair may take hours after an outage. It has passed the place at which the steps before it failed.
            Some(streak) if runs_for(streak.last_took + FAILING_AFTER).is_none() => {
                match streak.last >= streak.first + FAILING_AFTER {
                    true => (JobState::Failing, streak.first),
                    false => (JobState::Retrying, streak.first),
                }
            }
            _ if left.0 == JobState::Working => left,
            _ => runs_for(WORKING_AFTER).map_or(left, |began| (JobState::Working, began)),
        })
    }

    pub(crate) fn record(&self, name: &str, now: Instant) -> Option<JobRecord> {
        let (state, since) = self.state(now)?;
        let error = |(text, at): (String, Instant)| JobError {
            text,
            seconds_ago: (now - at).as_secs(),
        };
        let record = JobRecord {
            name: name.to_owned(),
            state,
            seconds: (now - since).as_secs(),
            note: match state {
                JobState::Working => self.progress.clone(),
                JobState::Waiting => self.reason.clone(),
                _ => None,
            },
            failures: self.failures,
            last_error: self.last_error.clone().map(error),
        };
        Some(record.bounded())
    }
}
