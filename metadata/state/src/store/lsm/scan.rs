//! A scan of the tree. It leaves out deleted rows, jumps over known gaps, and notes new ones.

use super::files::guarded;
use super::gaps::{Gaps, MIN_DELETED, Stretch, successor};
use super::{MAX_KEY_BYTES, NEWEST};
use crate::store::error::StoreError;
use crate::store::txn::Row;
use lsm_tree::{AbstractTree, AnyTree, Guard, KvPair, UserKey};
use std::ops::Bound;
use std::sync::Arc;

/// After so many deleted rows a scan notes the gap so far, and seeks again. A gap is only noted if no batch came
/// meanwhile, which a long one would never achieve on a busy server.
const DELETED_PER_STRETCH: u64 = 2048;
/// Stored keys begin with a letter, so they lie between these.
const BEFORE_ALL: [u8; 1] = [0];
const AFTER_ALL: [u8; 1] = [0xff];

pub(super) struct LsmScan {
    tree: AnyTree,
    gaps: Arc<Gaps>,
    /// Where the next stretch begins.
    from: Vec<u8>,
    /// The first key after the scan.
    to: Vec<u8>,
    reading: Option<StretchReader>,
    /// Deleted rows that were read.
    #[cfg(test)]
    pub(super) passed: u64,
}

struct StretchReader {
    stretch: Stretch,
    stored: Box<dyn Iterator<Item = lsm_tree::Result<KvPair>>>,
    /// The last row that was returned.
    last: Option<UserKey>,
    /// Since that row.
    deleted: u64,
}

impl LsmScan {
    pub(super) fn new(
        tree: AnyTree,
        gaps: Arc<Gaps>,
        from: Bound<Vec<u8>>,
        to: Bound<Vec<u8>>,
    ) -> Self {
        let mut from = match from {
            Bound::Included(key) => key,
            Bound::Excluded(key) => successor(&key),
            Bound::Unbounded => BEFORE_ALL.to_vec(),
        };
        let mut to = match to {
            Bound::Included(key) => successor(&key),
            Bound::Excluded(key) => key,
            Bound::Unbounded => AFTER_ALL.to_vec(),
        };
        // The same stored keys lie between the shortened ones.
        from.truncate(MAX_KEY_BYTES + 1);
        to.truncate(MAX_KEY_BYTES + 1);
        Self {
            tree,
            gaps,
            from,
            to,
            reading: None,
            #[cfg(test)]
            passed: 0,
        }
    }

    fn next_row(&mut self) -> lsm_tree::Result<Option<Row>> {
        loop {
            if self.reading.is_none() {
                self.reading = self.seek();
            }
            let Some(reader) = &mut self.reading else {
                return Ok(None);
            };
            let read_up_to = match reader.stored.next().transpose()? {
                Some((key, value)) if !value.is_empty() => {
                    reader.note_gap(&self.gaps, &key);
                    let row = (key.to_vec(), value.to_vec());
                    reader.last = Some(key);
                    return Ok(Some(row));
                }
                Some((key, _)) => {
                    reader.deleted += 1;
                    #[cfg(test)]
                    {
                        self.passed += 1;
                    }
                    if reader.deleted < DELETED_PER_STRETCH {
                        continue;
                    }
                    successor(&key)
                }
                None => reader.stretch.to.clone(),
            };
            reader.note_gap(&self.gaps, &read_up_to);
            (self.from, self.reading) = (read_up_to, None);
        }
    }

    fn seek(&self) -> Option<StretchReader> {
        let stretch = self.gaps.next_stretch(&self.from, &self.to)?;
        let range = &stretch.from[..]..&stretch.to[..];
        let stored = self.tree.range(range, NEWEST, None);
        Some(StretchReader {
            stored: Box::new(stored.map(Guard::into_inner)),
            stretch,
            last: None,
            deleted: 0,
        })
    }
}

impl Iterator for LsmScan {
    type Item = Result<Row, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = guarded(|| self.next_row()).transpose();
        if !matches!(next, Some(Ok(_))) {
            (self.to, self.reading) = (Vec::new(), None);
        }
        next
    }
}

impl StretchReader {
    /// Notes the deleted rows between the last row and `end`, if they are enough, or if that makes no further gap. Each
    /// gap costs later scans a seek.
    fn note_gap(&mut self, gaps: &Gaps, end: &[u8]) {
        let deleted = std::mem::take(&mut self.deleted);
        let follows_gap = self.stretch.follows_gap && self.last.is_none();
        let precedes_gap = self.stretch.precedes_gap && end == self.stretch.to;
        let is_worth_it = match (follows_gap, precedes_gap) {
            (true, true) => true,
            (false, false) => deleted >= MIN_DELETED,
            _ => deleted > 0,
        };
        if is_worth_it {
            let start = self.last.as_deref().map(successor);
            let start = start.unwrap_or_else(|| self.stretch.from.clone());
            gaps.note(&self.stretch, start, end.to_vec(), deleted);
        }
    }
}
