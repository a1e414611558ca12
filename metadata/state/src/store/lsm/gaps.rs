//! Remembers ranges of keys in which scans have found only deleted rows, so that later scans jump over them.
//!
//! Several tables are queues: dead blobs, shards to delete, repairs. Each command scans one from its beginning and
//! deletes what it finds. The tree keeps deleted rows until they reach its last level. Without gaps, working off a queue
//! would take time in the square of its length.
//!
//! Invariant: no gap contains a row. A batch splits gaps before it writes, and a scan adds a gap only if no batch was
//! written while it read that range. Forgetting a gap only costs time.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

/// Fewer deleted rows are passed faster than a scan seeks.
pub(super) const MIN_DELETED: u64 = 64;
/// A new row takes so many of the next deleted rows out of its gap. So the rows that follow it split nothing.
pub(super) const CUT_OUT: usize = 16;
/// When there are more, the half with fewer deleted rows is forgotten.
const MAX_GAPS: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Gaps(Mutex<KnownGaps>);

#[derive(Default)]
struct KnownGaps {
    /// By their first key. They neither overlap nor touch.
    gaps: BTreeMap<Vec<u8>, Gap>,
    /// Rises before and after each batch, so it is odd while a batch is written.
    writes: u64,
}

struct Gap {
    /// The first key after it.
    end: Vec<u8>,
    /// An estimate, which only decides what is forgotten first.
    deleted: u64,
}

/// A range of keys that a scan has to read from the tree.
pub(super) struct Stretch {
    pub(super) from: Vec<u8>,
    /// The first key after it.
    pub(super) to: Vec<u8>,
    pub(super) follows_gap: bool,
    pub(super) precedes_gap: bool,
    writes: u64,
}

/// Exists while a batch is written.
pub(super) struct Writing<'g>(&'g Gaps);

impl Gaps {
    /// The first stretch from `from` on, which ends at the next gap or at `to`. `None` if no row can be before `to`.
    pub(super) fn next_stretch(&self, from: &[u8], to: &[u8]) -> Option<Stretch> {
        let known = self.known();
        let before = known.containing(from);
        let from = before.map_or(from, |(_, gap)| &gap.end);
        let later = (Bound::Excluded(from), Bound::Included(to.max(from)));
        let next_gap = known.gaps.range::<[u8], _>(later).next();
        let to = next_gap.map_or(to, |(start, _)| start);
        (from < to).then(|| Stretch {
            from: from.to_vec(),
            to: to.to_vec(),
            follows_gap: before.is_some(),
            precedes_gap: next_gap.is_some(),
            writes: known.writes,
        })
    }

    /// Notes that a scan of `stretch` has passed so many deleted rows between two keys, and no other row.
    pub(super) fn note(&self, stretch: &Stretch, mut start: Vec<u8>, end: Vec<u8>, deleted: u64) {
        let mut known = self.known();
        if known.writes != stretch.writes || known.writes % 2 == 1 {
            return;
        }
        let mut gap = Gap { end, deleted };
        while let Some((first, _)) = known.last_up_to(&gap.end).filter(|(_, it)| it.end >= start) {
            let first = first.clone();
            let joined = known.gaps.remove(&first).expect("it was just found");
            (start, gap.end) = (start.min(first), gap.end.max(joined.end));
            gap.deleted += joined.deleted;
        }
        known.insert(start, gap);
    }

    /// Splits the gaps in which a batch is about to write rows. `resume` returns the key after the first [`CUT_OUT`] deleted
    /// rows of a range, if it has more.
    ///
    /// One gap may cover the queues of all disks, so only the tree knows which of its pieces are worth keeping.
    pub(super) fn begin_batch<'k>(
        &self,
        inserted: impl Iterator<Item = &'k [u8]>,
        resume: impl Fn(Range<&[u8]>) -> Option<Vec<u8>>,
    ) -> Writing<'_> {
        let mut known = self.known();
        known.writes += 1;
        for key in inserted {
            let Some(start) = known.containing(key).map(|(start, _)| start.clone()) else {
                continue;
            };
            let Gap { end, deleted } = known.gaps.remove(&start).expect("it was just found");
            let half = |end| Gap {
                end,
                deleted: deleted / 2,
            };
            known.insert(start, half(key.to_vec()));
            // Scans do not wait for this read.
            drop(known);
            let rest = resume(key..&end);
            known = self.known();
            if let Some(start) = rest {
                known.insert(start, half(end));
            }
        }
        Writing(self)
    }

    fn known(&self) -> MutexGuard<'_, KnownGaps> {
        self.0.lock()
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.known().writes += 1;
    }
}

impl KnownGaps {
    fn containing(&self, key: &[u8]) -> Option<(&Vec<u8>, &Gap)> {
        self.last_up_to(key).filter(|(_, gap)| key < &gap.end[..])
    }

    /// The last gap that begins at or before `key`.
    fn last_up_to(&self, key: &[u8]) -> Option<(&Vec<u8>, &Gap)> {
        let up_to = (Bound::Unbounded, Bound::Included(key));
        self.gaps.range::<[u8], _>(up_to).next_back()
    }

    fn insert(&mut self, start: Vec<u8>, gap: Gap) {
        if start < gap.end {
            self.gaps.insert(start, gap);
        }
        if self.gaps.len() > MAX_GAPS {
            let mut all = Vec::from_iter(std::mem::take(&mut self.gaps));
            all.sort_by_key(|(_, gap)| gap.deleted);
            self.gaps.extend(all.drain(MAX_GAPS / 2..));
        }
    }
}

/// The least key after `key`.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
