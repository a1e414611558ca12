//! The panic that ended the process before this one. A supervisor restarts a server within seconds, so without this record
//! an operator would see nothing.

use messages::jobs::{JobRecord, JobState};
use std::time::Duration;
use tokio::time::Instant;

const SHOWN_FOR: Duration = Duration::from_secs(3600);

pub(crate) struct EarlierPanic {
    work: String,
    noted: Instant,
    /// When it was noted. The machine may have started since the panic, so no `Instant` can say that.
    age: Duration,
}

impl EarlierPanic {
    pub(crate) fn new(work: String, age: Duration, noted: Instant) -> Self {
        Self { work, noted, age }
    }

    pub(crate) fn record(&self, now: Instant) -> Option<JobRecord> {
        let age = self.age.saturating_add(now - self.noted);
        let record = JobRecord {
            name: self.work.clone(),
            state: JobState::Panicked,
            seconds: age.as_secs(),
            note: Some("the server has restarted; its log says `panicked at`".to_owned()),
            failures: 0,
            last_error: None,
        };
        (age < SHOWN_FOR).then(|| record.bounded())
    }
}
