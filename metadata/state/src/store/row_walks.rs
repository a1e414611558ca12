//! How far the walks over all rows have come, for operators.

use super::{SLICE_BYTES, Store, StoreError};
use messages::usage::WalkProgress;
use parking_lot::MutexGuard;
use std::time::{Duration, Instant};
use types::ByteCount;

/// Lets a batch in that waits for a slice.
const BETWEEN_SLICES: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct RowWalks {
    pub(super) verifying: Option<WalkProgress>,
    pub(super) rewriting: Option<WalkProgress>,
    /// When the present rewrite began, and how many bytes it has copied.
    rewritten: Option<(Instant, u64)>,
}

impl Store {
    /// `None`: the verification has ended.
    pub fn note_verification(&self, progress: Option<WalkProgress>) {
        self.progress().verifying = progress;
    }

    /// Calls [`Self::rewrite_next_slice`] for about `limit`, and at least once. Returns whether the rewrite is done.
    /// `likely` are the bytes of all rows, from which the time left follows.
    ///
    /// # Errors
    /// Those of [`Self::rewrite_next_slice`].
    pub fn rewrite_for(
        &self,
        limit: Duration,
        likely: Option<ByteCount>,
    ) -> Result<bool, StoreError> {
        let now = Instant::now();
        let (began, mut copied) = self.progress().rewritten.unwrap_or((now, 0));
        let is_done = loop {
            let step = self.rewrite_next_slice();
            copied += SLICE_BYTES as u64;
            if !matches!(step, Ok(false)) || now.elapsed() >= limit {
                break step;
            }
            std::thread::sleep(BETWEEN_SLICES);
        };
        let goes_on = matches!(is_done, Ok(false));
        let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let estimate = |all: ByteCount| WalkProgress::estimate(copied, all.get(), took_ms);
        let mut walks = self.progress();
        walks.rewritten = goes_on.then_some((began, copied));
        walks.rewriting = likely.filter(|_| goes_on).map(estimate);
        is_done
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, RowWalks> {
        self.progress.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::tests::scratch;

    /// Progress rises with each slice and ends with the rewrite. The next rewrite counts from the beginning.
    #[test]
    fn a_rewrite_shows_its_progress() {
        const ROWS: u16 = 1000;
        let folder = scratch();
        let (store, _) = Store::open(folder.path()).unwrap();
        let mut txn = store.begin();
        (0..ROWS).for_each(|row| txn.put(row.to_be_bytes().to_vec(), vec![7; 1000]));
        store.commit(txn.into_changes(), b"mark").unwrap();
        let likely = Some(ByteCount::new(u64::from(ROWS) * 1000));
        for _ in 0..2 {
            let mut shown = Vec::new();
            while !store.rewrite_for(Duration::ZERO, likely).unwrap() {
                shown.push(store.progress().rewriting.unwrap());
                std::thread::sleep(BETWEEN_SLICES);
            }
            assert!(shown.is_sorted_by_key(|walk| walk.percent), "{shown:?}");
            let (first, last) = (shown[0], shown[shown.len() - 1]);
            assert_eq!((first.percent, last.percent), (6, 99));
            assert!(shown[1..].iter().all(|walk| walk.seconds_left.is_some()));
            assert_eq!(store.progress().rewriting, None);
        }
    }
}
