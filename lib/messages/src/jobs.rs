//! What servers say about their background jobs (`docs/design/repair.md#jobs`).
//!
//! Storage servers and gateways send their records with their [vitals](super::trouble::Vitals). The leader asks the
//! metadata servers for theirs.

use super::admin::ServerRole;
use super::service::service;
use serde::{Deserialize, Serialize};
use types::id::NodeId;

/// A longer name, note or error is cut.
pub const MAX_TEXT_BYTES: usize = 400;
/// The job that fails while a volume of its server is almost full.
pub const FREE_SPACE: &str = "free space";

/// One job of one server. It has no names of buckets, objects or users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    pub name: String,
    pub state: JobState,
    /// For how long it has been in this state. For a failing job: since the first of its failures in a row.
    pub seconds: u64,
    /// How far it is, or what it waits for.
    pub note: Option<String>,
    /// Failed steps since the server started.
    pub failures: u64,
    pub last_error: Option<JobError>,
}

/// Later variants need an operator more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    Idle,
    Working,
    Waiting,
    /// Its last step has failed, as during an election.
    Retrying,
    /// Its steps have failed for so long that the cluster is not good.
    Failing,
    /// Its panic has lately ended the server's process. This record stands beside that of the restarted job.
    Panicked,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobError {
    /// It may name files and addresses, so only operators get it. Empty for others.
    pub text: String,
    pub seconds_ago: u64,
}

/// The jobs of one server in one role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerJobs {
    pub server: NodeId,
    pub role: ServerRole,
    /// `None`: not known, because the server is silent.
    pub jobs: Option<Vec<JobRecord>>,
}

/// What a [checkup](super::checkup::Checkup) says about a job that keeps failing, or has panicked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingJob {
    pub server: NodeId,
    pub name: String,
    pub seconds: u64,
}

service! {
    /// Lists background jobs.
    pub trait JobList at "/members/jobs/" in job_calls {
        /// The jobs of all servers, by server and role.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn jobs() -> Vec<ServerJobs>;
    }
}

impl JobRecord {
    /// Cuts its texts to [`MAX_TEXT_BYTES`].
    #[must_use]
    pub fn bounded(mut self) -> Self {
        let error = self.last_error.as_mut().map(|error| &mut error.text);
        for text in [Some(&mut self.name), self.note.as_mut(), error]
            .into_iter()
            .flatten()
        {
            text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
            text.shrink_to_fit();
        }
        self
    }
}

impl JobState {
    /// As in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Working => "working",
            Self::Waiting => "waiting",
            Self::Retrying => "retrying",
            Self::Failing => "failing",
            Self::Panicked => "panicked",
        }
    }
}

impl ServerJobs {
    pub fn failing(&self) -> impl Iterator<Item = FailingJob> {
        self.in_state(JobState::Failing)
    }

    pub fn panicked(&self) -> impl Iterator<Item = FailingJob> {
        self.in_state(JobState::Panicked)
    }

    fn in_state(&self, state: JobState) -> impl Iterator<Item = FailingJob> {
        let jobs = self.jobs.iter().flatten();
        jobs.filter(move |job| job.state == state)
            .map(|job| FailingJob {
                server: self.server,
                name: job.name.clone(),
                seconds: job.seconds,
            })
    }
}
