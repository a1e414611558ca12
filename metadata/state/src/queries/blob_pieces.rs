//! The blob pieces of a version, which a copy refers to again.
//!
//! `apply` makes the references, and the server makes their wraps. Both use this code, so both see the same pieces in
//! the same order.

use crate::queries::manifest::{FoundManifestRow, Manifest, ManifestError};
use crate::store::txn::Rows;
use crate::tables::{HeadRow, PartRow, PieceRow};
use bytes::Bytes;
use messages::metadata::WallTime;
use std::ops::Range;
use types::id::BlobId;
use types::size::{ByteCount, ByteOffset};

/// A piece of a blob in a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobPiece {
    /// Number of its part. 0 for a plain PUT.
    pub part: u32,
    pub blob: BlobId,
    /// Where in the blob it begins.
    pub offset: ByteOffset,
    /// Where in the object it begins.
    pub start: u64,
    /// How long it is.
    pub length: ByteCount,
}

impl BlobPiece {
    /// Where in the object it ends.
    pub fn end(&self) -> u64 {
        self.start + self.length.get()
    }

    /// The part of it that lies in a range of the object. The range must overlap it.
    pub fn within(&self, range: &Range<u64>) -> Self {
        let start = self.start.max(range.start);
        let end = self.end().min(range.end);
        Self {
            offset: ByteOffset::new(self.offset.get() + (start - self.start)),
            start,
            length: ByteCount::new(end - start),
            ..*self
        }
    }
}

/// The pieces of a version in a range.
#[derive(Debug, Default)]
pub struct VisiblePieces {
    /// The whole pieces that overlap the range, in order.
    pub pieces: Vec<BlobPiece>,
    /// The manifest rows that list them. The caller verifies them.
    pub looked_at: Vec<FoundManifestRow>,
}

/// The pieces of a version that overlap a range, and empty pieces on the way, so that no part seems to be missing.
/// Returns at most `most` + 1 pieces.
///
/// # Errors
/// When a manifest is damaged, or the store is broken.
pub fn pieces_in_range(
    rows: &impl Rows,
    head: &HeadRow,
    range: &Range<u64>,
    most: usize,
) -> Result<VisiblePieces, ManifestError> {
    let mut shown = VisiblePieces::default();
    let reaches = |at: &Range<u64>| at.is_empty() || at.start < range.end && range.start < at.end;
    if head.manifest.is_none() {
        let mut start = 0;
        for extent in &head.extents {
            let piece = BlobPiece {
                part: extent.part,
                blob: extent.blob,
                offset: extent.offset,
                start,
                length: extent.length,
            };
            start = piece.end();
            shown.pieces.push(piece);
        }
        shown
            .pieces
            .retain(|piece| reaches(&(piece.start..piece.end())));
    } else {
        let mut manifest = Manifest::new(rows, head.version, head.length);
        let mut next = range.start;
        while next < range.end && shown.pieces.len() <= most {
            let row = manifest.at(next)?;
            for (at, entry) in row.pieces().filter(|(at, _)| reaches(at)) {
                let length = at.end.checked_sub(at.start);
                shown.pieces.push(BlobPiece {
                    part: entry.part,
                    blob: entry.blob,
                    offset: entry.offset,
                    start: at.start,
                    length: ByteCount::new(length.ok_or(ManifestError::Damaged)?),
                });
            }
            // A row that contains the byte ends after it. A manipulated row must not lead backwards.
            next = row.end.get().max(next + 1);
        }
        shown.looked_at = manifest.into_looked_at();
    }
    shown.pieces.truncate(most + 1);
    Ok(shown)
}

/// The pieces, grouped by part.
pub fn by_part(pieces: &[BlobPiece]) -> impl Iterator<Item = &[BlobPiece]> {
    pieces.chunk_by(|one, next| one.part == next.part)
}

/// The row of a part with these pieces, each with its wrap.
pub fn part_row<'w>(
    pieces: &[BlobPiece],
    wraps: impl IntoIterator<Item = &'w Bytes>,
    sealed: &Bytes,
    born: u64,
    modified: WallTime,
) -> PartRow {
    let wrapped = pieces.iter().zip(wraps);
    PartRow {
        born,
        modified,
        length: pieces.iter().map(|piece| piece.length).sum(),
        sealed: sealed.clone(),
        pieces: wrapped
            .map(|(piece, wrap)| PieceRow {
                blob: piece.blob,
                offset: piece.offset,
                length: piece.length,
                wrap: wrap.clone(),
            })
            .collect(),
    }
}
