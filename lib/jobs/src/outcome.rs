//! What a step returns.

use std::fmt::Display;

/// How a step has left its job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    More,
    Idle,
    /// There is work, and this is why it cannot be done now.
    Waiting(String),
    /// The step has tried nothing, so the result of the step before it stands.
    NotDue,
}

/// Why a step has failed. It must not name a bucket, an object or a user.
#[derive(Debug)]
pub struct Failure(pub(crate) String);

impl Outcome {
    pub fn more_if(has_more: bool) -> Self {
        if has_more { Self::More } else { Self::Idle }
    }

    pub fn waiting(reason: impl Display) -> Self {
        Self::Waiting(reason.to_string())
    }
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        // The alternate form has the causes of an `anyhow::Error`.
        Self(format!("{error:#}"))
    }
}
