//! Compares the stored rows with the digest that was updated as they were written, a slice at a time.
//!
//! ```text
//! rows  | read, and in the sum | not read yet |
//!                              ^ position; a write on the left changes the sum in the same way as the digest
//! ```
//!
//! After the last slice the sum equals the digest, whatever was written meanwhile. They differ only if a stored row was
//! never written, or a written row is missing.

use super::digest::RowsDigest;
use super::{SLICE_BYTES, Store, StoreError, StoreHead};
use crate::store::txn::Rows;
use std::ops::Bound;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use types::wire::usage::WalkProgress;

/// The progress of a verification.
#[derive(Clone, Debug, Default)]
pub(super) struct VerificationScan {
    /// The last key that was read.
    up_to: Option<Vec<u8>>,
    sum: RowsDigest,
}

impl VerificationScan {
    fn has_read(&self, key: &[u8]) -> bool {
        self.up_to.as_deref().is_some_and(|up_to| key <= up_to)
    }

    /// A row is added, removed or changed.
    pub(super) fn change(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if !self.has_read(key) {
            return;
        }
        if let Some(old) = old {
            self.sum.remove(key, old);
        }
        if let Some(new) = new {
            self.sum.add(key, new);
        }
    }
}

/// The result for one slice of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerificationStep {
    /// No error so far, and more rows to read.
    Slice,
    /// All rows are as they were written.
    Equal,
    /// The rows differ from what was written.
    Differs,
    /// All rows were replaced meanwhile.
    Replaced,
}

impl Store {
    /// Begins a verification of all rows.
    pub fn begin_verification(&self) {
        self.head().examination = Some(VerificationScan::default());
    }

    /// Keeps how far a verification has come, for operators. `None`: it has ended.
    pub fn note_verification(&self, progress: Option<WalkProgress>) {
        *self
            .verifying
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = progress;
    }

    pub(super) fn verification_progress(&self) -> Option<WalkProgress> {
        *self
            .verifying
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The position: [`Store::verify_next_slice`] goes on after it.
    pub fn verified_up_to(&self) -> Bound<Vec<u8>> {
        let head = self.head();
        let up_to = head
            .examination
            .as_ref()
            .and_then(|examination| examination.up_to.clone());
        up_to.map_or(Bound::Unbounded, Bound::Excluded)
    }

    /// Verifies the next slice of the rows. The caller makes sure that nothing is committed meanwhile.
    ///
    /// # Errors
    /// When a row is damaged.
    pub fn verify_next_slice(&self) -> Result<VerificationStep, StoreError> {
        let Some(mut examination) = self.head().examination.take() else {
            return Ok(VerificationStep::Replaced);
        };
        let from = examination.up_to.take();
        let mut bytes = 0;
        for row in self.scan(
            from.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        ) {
            let (key, value) = row?;
            bytes += key.len() + value.len();
            examination.sum.add(&key, &value);
            examination.up_to = Some(key);
            if bytes >= SLICE_BYTES {
                self.head().examination = Some(examination);
                return Ok(VerificationStep::Slice);
            }
        }
        if self.head().digest != examination.sum {
            return Ok(VerificationStep::Differs);
        }
        self.verified.store(true, Ordering::SeqCst);
        Ok(VerificationStep::Equal)
    }
}

impl StoreHead {
    /// Called after a batch was written, or all rows were replaced.
    pub(super) fn new(
        mark: &[u8],
        digest: RowsDigest,
        examination: Option<VerificationScan>,
    ) -> Self {
        Self {
            mark: Some(mark.to_vec()),
            digest,
            examination,
        }
    }
}
