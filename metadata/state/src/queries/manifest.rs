//! Manifests: the pieces of an object that has several, in rows. A row's key says where in the object the row ends.
//!
//! ```text
//! offset     0          8 MiB      16 MiB               2040 MiB          total
//!            | part 1   | part 2   | ...   | part 255   |  part 256  ...  |
//! row        `------------- under 2040 MiB -------------'--- under total -'
//! ```
//!
//! Pieces follow each other without gaps, and part numbers rise. So one seek finds the row for an offset, and a binary
//! search finds the row for a part. There is at least one row, and no two rows end at the same place. Only the last
//! part may be empty, and it shares its row with another piece unless the whole object is empty.
//!
//! Nothing here trusts a row. The caller verifies the MAC of each row that was *read*, including those that only led to
//! others.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{MANIFESTS, ManifestEntry, ManifestRow, PartRow, TableKey};
use seal::manifest::MAX_ROW_PARTS;
use std::ops::Range;
use types::id::VersionId;
use types::size::{ByteCount, ByteOffset};

/// A manifest row that has no MAC yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestRowDraft {
    /// Where in the object the first piece begins.
    pub first: ByteOffset,
    /// Its pieces, at least one.
    pub entries: Vec<ManifestEntry>,
}

impl ManifestRowDraft {
    /// Where in the object it ends.
    pub fn end(&self) -> ByteOffset {
        end_of(&self.entries)
    }
}

fn end_of(entries: &[ManifestEntry]) -> ByteOffset {
    entries.last().map_or(ByteOffset::ZERO, |last| last.end)
}

/// Arranges the pieces of parts, which come in order of their numbers, in rows. `None` when they make no valid object:
/// there are no parts, a part other than the last is empty, or the object is too long.
pub fn draft_manifest<'p>(
    parts: impl IntoIterator<Item = (u32, &'p PartRow)>,
) -> Option<Vec<ManifestRowDraft>> {
    let mut entries: Vec<ManifestEntry> = Vec::new();
    let mut end = 0_u64;
    let mut empty = false;
    for (part, row) in parts {
        for piece in &row.pieces {
            if empty {
                return None;
            }
            empty = piece.length == ByteCount::ZERO;
            end = end.checked_add(piece.length.get())?;
            entries.push(ManifestEntry {
                part,
                blob: piece.blob,
                offset: piece.offset,
                end: ByteOffset::new(end),
            });
        }
    }
    // One place in the row is kept for an empty last part.
    let alone = empty && entries.len() > 1;
    let last = if alone { entries.pop() } else { None };
    let mut first = ByteOffset::ZERO;
    let mut rows: Vec<ManifestRowDraft> = Vec::new();
    for entries in entries.chunks(MAX_ROW_PARTS - 1) {
        let entries = entries.to_vec();
        let end = end_of(&entries);
        rows.push(ManifestRowDraft { first, entries });
        first = end;
    }
    rows.last_mut()?.entries.extend(last);
    Some(rows)
}

/// A stored manifest row, with its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundManifestRow {
    /// Where in the object it ends, according to its key.
    pub end: ByteOffset,
    pub row: ManifestRow,
}

impl FoundManifestRow {
    /// Its pieces, with their ranges in the object. A manipulated row may contain anything.
    pub fn pieces(&self) -> impl Iterator<Item = (Range<u64>, &ManifestEntry)> {
        let mut from = self.row.first.get();
        self.row.entries.iter().map(move |entry| {
            let to = entry.end.get();
            (std::mem::replace(&mut from, to)..to, entry)
        })
    }

    fn last_part(&self) -> Option<u32> {
        self.row.entries.last().map(|entry| entry.part)
    }
}

/// Why a manifest cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// Its rows do not follow each other without gaps.
    #[error("the rows of a manifest do not fit together")]
    Damaged,
    /// The store is broken.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The manifest of a version, and all of its rows that were read so far.
pub struct Manifest<'r, R> {
    rows: &'r R,
    version: VersionId,
    total: u64,
    looked_at: Vec<FoundManifestRow>,
}

impl<'r, R: Rows> Manifest<'r, R> {
    /// The manifest of a version with this length.
    pub fn new(rows: &'r R, version: VersionId, total: ByteCount) -> Self {
        Self {
            rows,
            version,
            total: total.get(),
            looked_at: Vec::new(),
        }
    }

    /// All rows that were read, each once. None of them is verified.
    pub fn into_looked_at(mut self) -> Vec<FoundManifestRow> {
        self.looked_at.sort_unstable_by_key(|row| row.end);
        self.looked_at.dedup_by_key(|row| row.end);
        self.looked_at
    }

    /// The row with the byte at an offset. For an empty object, its only row.
    ///
    /// # Errors
    /// When there is no such row, or the store is broken.
    pub fn at(&mut self, offset: u64) -> Result<FoundManifestRow, ManifestError> {
        let least = offset.saturating_add(1).min(self.total);
        let (from, to) = ((self.version, least), (self.version, u64::MAX));
        let found = MANIFESTS.entries_between(self.rows, &from.bytes(), &to.bytes());
        let found = found.take(1).next().transpose()?;
        let ((_, end), row) = found.ok_or(ManifestError::Damaged)?;
        if offset < row.first.get() || end > self.total || end != end_of(&row.entries).get() {
            return Err(ManifestError::Damaged);
        }
        let end = ByteOffset::new(end);
        let found = FoundManifestRow { end, row };
        self.looked_at.push(found.clone());
        Ok(found)
    }

    /// The first row with a part of this number or a higher one.
    fn first_with(&mut self, number: u32) -> Result<Option<FoundManifestRow>, ManifestError> {
        let (mut low, mut high) = (0, self.total);
        loop {
            let row = self.at(low + (high - low) / 2)?;
            let reaches = row.last_part().is_some_and(|last| last >= number);
            if reaches && row.row.first.get() <= low {
                return Ok(Some(row));
            }
            if reaches {
                high = row.row.first.get();
            } else if row.end.get() >= self.total {
                return Ok(None);
            } else {
                low = row.end.get();
                if low >= high {
                    return self.at(low).map(Some);
                }
            }
        }
    }

    /// The range of a part in the object. `None` when there is no part with this number.
    ///
    /// # Errors
    /// When the manifest is damaged, or the store is broken.
    pub fn part(&mut self, number: u32) -> Result<Option<Range<u64>>, ManifestError> {
        let mut found: Option<Range<u64>> = None;
        self.walk(number, |piece, entry| {
            let is_it = entry.part == number;
            if is_it {
                let start = found.as_ref().map_or(piece.start, |found| found.start);
                found = Some(start..piece.end);
            }
            is_it
        })?;
        Ok(found)
    }

    /// The numbers of the parts after `after`, at most `limit` of them.
    ///
    /// # Errors
    /// When the manifest is damaged, or the store is broken.
    pub fn numbers(&mut self, after: u32, limit: usize) -> Result<Vec<u32>, ManifestError> {
        let mut numbers = Vec::new();
        let Some(from) = after.checked_add(1) else {
            return Ok(numbers);
        };
        self.walk(from, |_, entry| {
            if numbers.last() == Some(&entry.part) {
                return true;
            }
            if numbers.len() == limit {
                return false;
            }
            numbers.push(entry.part);
            true
        })?;
        Ok(numbers)
    }

    /// Visits the pieces from part `number` on, or from the next existing part, until `each` returns false.
    fn walk(
        &mut self,
        number: u32,
        mut each: impl FnMut(Range<u64>, &ManifestEntry) -> bool,
    ) -> Result<(), ManifestError> {
        let mut next = self.first_with(number)?;
        while let Some(row) = next {
            for (piece, entry) in row.pieces().filter(|(_, entry)| entry.part >= number) {
                if !each(piece, entry) {
                    return Ok(());
                }
            }
            let end = row.end.get();
            next = if end < self.total {
                let row = self.at(end)?;
                if row.row.first.get() != end {
                    return Err(ManifestError::Damaged);
                }
                Some(row)
            } else {
                None
            };
        }
        Ok(())
    }
}
