//! Compares the stored rows with the digest that was updated as they were written, a slice at a time.
//!
//! ```text
//! rows  | read | not read yet | read | not read yet |
//!        a write to a row that was read changes the sum in the same way as the digest
//! ```
//!
//! Many rows are read in several ranges side by side.
//! After the last slice the sum equals the digest, whatever was written meanwhile. They differ only if a stored row was
//! never written, or a written row is missing.

use super::digest::RowsDigest;
use super::key_range::KeyRange;
use super::row_threads::side_by_side;
use super::{SLICE_BYTES, Store, StoreError, StoreHead};
use std::ops::Bound;
use std::sync::atomic::Ordering;

/// Most ranges that are read side by side. A batch waits for the slices of all of them.
const RANGES: usize = 4;
/// Fewer rows are read in one range.
const SPREAD_AFTER_BYTES: u64 = 1 << 20;

/// The progress of a verification.
#[derive(Clone, Debug)]
pub(super) struct VerificationScan {
    /// They do not overlap.
    pub(super) unread: Vec<KeyRange>,
    pub(super) sum: RowsDigest,
    /// Of the rows that were read.
    pub(super) bytes: u64,
}

impl VerificationScan {
    fn has_read(&self, key: &[u8]) -> bool {
        !self.unread.iter().any(|range| range.contains(key))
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
        self.head().examination = Some(VerificationScan {
            unread: vec![KeyRange::ALL],
            sum: RowsDigest::default(),
            bytes: 0,
        });
    }

    /// How many bytes of rows the verification under way has read, perhaps before the last clean stop.
    pub fn verified_bytes(&self) -> Option<u64> {
        self.head().examination.as_ref().map(|scan| scan.bytes)
    }

    /// The keys at which [`Store::verify_next_slice`] goes on.
    pub fn unverified_from(&self) -> Vec<Vec<u8>> {
        let head = self.head();
        let unread = head.examination.iter().flat_map(|scan| &scan.unread);
        unread.map(|range| range.from.clone()).collect()
    }

    /// [`Store::prefetch`] for several keys, side by side.
    pub fn prefetch_from_each(&self, keys: Vec<Vec<u8>>) {
        side_by_side(keys, 1, |from| self.prefetch(Bound::Included(from)));
    }

    /// Verifies the next slice of each range. The caller makes sure that nothing is committed meanwhile.
    ///
    /// # Errors
    /// When a row is damaged.
    pub fn verify_next_slice(&self) -> Result<VerificationStep, StoreError> {
        let Some(mut examination) = self.head().examination.take() else {
            return Ok(VerificationStep::Replaced);
        };
        let unread = std::mem::take(&mut examination.unread);
        for share in side_by_side(unread, 1, |range| range.read(self, SLICE_BYTES)) {
            let share = share?;
            examination.sum.join(share.sum);
            examination.bytes += share.bytes as u64;
            examination.unread.extend(share.rest);
        }
        if !examination.unread.is_empty() {
            if examination.bytes >= SPREAD_AFTER_BYTES && examination.unread.len() < RANGES {
                let halves = examination.unread.remove(0).cut(self);
                examination.unread.extend(halves);
            }
            self.head().examination = Some(examination);
            return Ok(VerificationStep::Slice);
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
