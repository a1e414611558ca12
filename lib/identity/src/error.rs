//! Why a directory cannot be used, or names nobody.

use messages::sign_in::SignInRefusal;
use std::error::Error;
use std::time::Duration;

/// How long one question to a directory takes at most, with all replicas. A gateway waits 10 seconds for its call.
pub const DEADLINE: Duration = Duration::from_secs(8);

/// The settings of a directory cannot work. The text is for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(pub String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The proof is wrong, or does not count any more. Whoever sent it has to act.
    #[error(transparent)]
    Refused(#[from] SignInRefusal),
    /// The answer is not known. The reason is for operators, and has no secret and no name of a person.
    #[error("{0}")]
    Unreachable(String),
}

impl IdentityError {
    /// Says what was tried, and the error with all its causes.
    pub(crate) fn unreachable(what: &str, error: &dyn Error) -> Self {
        let mut text = format!("{what}: {error}");
        for cause in std::iter::successors(error.source(), |&cause| cause.source()) {
            let cause = cause.to_string();
            if !text.contains(&cause) {
                text = format!("{text}: {cause}");
            }
        }
        Self::Unreachable(text)
    }
}
