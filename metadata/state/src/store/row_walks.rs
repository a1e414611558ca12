//! How far the walks over all rows have come, for operators. Whoever drives a walk estimates it.

use super::Store;
use std::sync::{MutexGuard, PoisonError};
use types::wire::usage::WalkProgress;

#[derive(Default)]
pub(super) struct RowWalks {
    pub(super) verifying: Option<WalkProgress>,
    pub(super) rewriting: Option<WalkProgress>,
}

impl Store {
    /// `None`: the verification has ended.
    pub fn note_verification(&self, progress: Option<WalkProgress>) {
        self.progress().verifying = progress;
    }

    /// `None`: the rows are in new files.
    pub fn note_rewriting(&self, progress: Option<WalkProgress>) {
        self.progress().rewriting = progress;
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, RowWalks> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
