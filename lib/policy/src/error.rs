//! What is wrong with a document.

use crate::MAX_POLICY_BYTES;
use std::fmt;

/// Why a document is not a policy. The message names the place, but repeats nothing from the document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}{problem}")]
pub struct PolicyError {
    place: Place,
    problem: String,
}

impl PolicyError {
    pub(crate) fn new(problem: impl Into<String>) -> Self {
        let place = Place::default();
        let problem = problem.into();
        Self { place, problem }
    }

    pub(crate) fn too_large() -> Self {
        Self::new(format!(
            "the policy is longer than {MAX_POLICY_BYTES} bytes"
        ))
    }

    /// Adds where the error is. The innermost place comes first.
    pub(crate) fn within(mut self, place: impl Into<String>) -> Self {
        self.place.0.insert(0, place.into());
        self
    }
}

/// Adds places to errors.
pub(crate) trait Within {
    fn within(self, place: impl Into<String>) -> Self;
}

impl<T> Within for Result<T, PolicyError> {
    fn within(self, place: impl Into<String>) -> Self {
        self.map_err(|error| error.within(place))
    }
}

/// From the outermost element to the innermost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Place(Vec<String>);

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.is_empty() {
            true => Ok(()),
            false => write!(f, "{}: ", self.0.join(", ")),
        }
    }
}
