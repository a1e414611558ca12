//! Computes the digest of all stored rows, with several threads.
//!
//! A server that was killed does this before it serves anything. A single thread would wait for the disk half of the
//! time. Nobody knows in advance where half of the rows are. So a thread reads its share, cuts the rest of its range in
//! two, and leaves both halves to idle threads:
//!
//! ```text
//! from |---- read ----|-- left for another --|-- left for another --| to
//! ```
//!
//! The order in which rows are added does not change the sum.

use super::digest::RowsDigest;
use super::key_range::KeyRange;
use super::{Store, StoreError};
use parking_lot::{Mutex, MutexGuard};
use rayon::{Scope, ThreadPoolBuilder};

/// More threads than two processors need, because most of them wait for the disk.
const THREADS: usize = 8;
/// Bytes that a thread reads before it cuts the rest. Reading them takes long compared with the seeks of a cut.
pub(super) const BYTES_PER_SHARE: usize = 16 << 20;

/// The digest of all rows of `store`, read in shares of `share` bytes.
///
/// # Errors
/// When a row is damaged.
pub(super) fn digest(store: &Store, share: usize) -> Result<RowsDigest, StoreError> {
    let total = DigestJob {
        store,
        share,
        sum: Mutex::new(Ok(RowsDigest::default())),
    };
    let mut rest = total.take_in(KeyRange::ALL);
    if !rest.is_empty() {
        match ThreadPoolBuilder::new().num_threads(THREADS).build() {
            Ok(threads) => threads.in_place_scope(|scope| total.spread(scope, rest)),
            // Without more threads it takes longer. That does not mean that rows are damaged.
            Err(_) => {
                while let Some(range) = rest.pop() {
                    rest.extend(total.take_in(range));
                }
            }
        }
    }
    total.sum.into_inner()
}

struct DigestJob<'s> {
    store: &'s Store,
    share: usize,
    /// The sum of what was read, or the first error.
    sum: Mutex<Result<RowsDigest, StoreError>>,
}

impl DigestJob<'_> {
    /// Has idle threads read the ranges.
    fn spread<'t>(&'t self, scope: &Scope<'t>, ranges: Vec<KeyRange>) {
        for range in ranges {
            scope.spawn(|scope| self.spread(scope, self.take_in(range)));
        }
    }

    /// Adds a share of a range to the sum, and returns the rest. After an error there is no rest.
    fn take_in(&self, range: KeyRange) -> Vec<KeyRange> {
        if self.sum().is_err() {
            return Vec::new();
        }
        let found = self.read(range);
        let mut sum = self.sum();
        match (&mut *sum, found) {
            (Ok(sum), Ok((part, rest))) => {
                sum.join(part);
                return rest;
            }
            (Ok(_), Err(error)) => *sum = Err(error),
            (Err(_), _) => {}
        }
        Vec::new()
    }

    fn read(&self, range: KeyRange) -> Result<(RowsDigest, Vec<KeyRange>), StoreError> {
        let share = range.read(self.store, self.share)?;
        let rest = share.rest.map(|rest| rest.cut(self.store));
        Ok((share.sum, rest.unwrap_or_default()))
    }

    fn sum(&self) -> MutexGuard<'_, Result<RowsDigest, StoreError>> {
        self.sum.lock()
    }
}
