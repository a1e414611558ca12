//! Reads the source of a copy. It is read only where it may be shared, and its keys stay wrapped.

use crate::command::CopiedVersion;
use crate::queries::blob_pieces::{BlobPiece, VisiblePieces, pieces_in_range};
use crate::queries::disk_classes::home_class;
use crate::queries::manifest::ManifestError;
use crate::queries::reference_rules::{MAX_SHARED_PIECES, may_share};
use crate::queries::versions::find_object;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKETS, BucketRow, HeadRow, PARTS, PartRow};
use bytes::Bytes;
use messages::metadata::MetadataError;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use types::{BucketId, StorageClass};

/// A range of a version of an object.
#[derive(Debug)]
pub struct SourceVersion {
    pub of: CopiedVersion,
    pub bucket: BucketRow,
    /// The object's head.
    pub head: HeadRow,
    /// The range of bytes.
    pub range: Range<u64>,
    /// The pieces in the range.
    pub shown: VisiblePieces,
    /// The rows of the parts that these pieces belong to, if the object has parts.
    pub parts: BTreeMap<u32, PartRow>,
}

impl SourceVersion {
    /// The wrap of a piece. It is in the head, or in the row of the piece's part.
    pub fn wrap_of(&self, piece: &BlobPiece) -> Option<&Bytes> {
        let wanted = (piece.blob, piece.offset, piece.length);
        if self.head.manifest.is_none() {
            let mut extents = self.head.extents.iter();
            let found = extents.find(|row| (row.blob, row.offset, row.length) == wanted);
            return found.map(|row| &row.wrap);
        }
        let mut pieces = self.parts.get(&piece.part)?.pieces.iter();
        let found = pieces.find(|row| (row.blob, row.offset, row.length) == wanted);
        found.map(|row| &row.wrap)
    }
}

/// Reads the source of a copy, if its bytes may be shared under the label with digest `label`, and are on the disks that
/// `class` means in the bucket `target`. Without a range, all of it is copied.
///
/// # Errors
/// When the store is broken. The inner error says why the bytes are not shared.
pub fn read_source(
    rows: &impl Rows,
    of: CopiedVersion,
    range: Option<Range<u64>>,
    label: &[u8; 32],
    (target, class): (BucketId, StorageClass),
) -> Result<Result<SourceVersion, MetadataError>, StoreError> {
    let Some(bucket) = BUCKETS.get(rows, &of.bucket)? else {
        return Ok(Err(MetadataError::SourceChanged));
    };
    let key = (of.bucket, of.key.clone());
    let Some(head) = find_object(rows, &key, of.version)? else {
        return Ok(Err(MetadataError::SourceChanged));
    };
    let whole = 0..head.length.get();
    let range = range.unwrap_or_else(|| whole.clone());
    if range.end > whole.end {
        let length = whole.end;
        return Ok(Err(MetadataError::RangeNotSatisfiable { length }));
    }
    let shown = match pieces_in_range(rows, &head, &range, MAX_SHARED_PIECES) {
        Ok(shown) => shown,
        Err(ManifestError::Damaged) => return Ok(Err(MetadataError::RowDamaged)),
        Err(ManifestError::Store(error)) => return Err(error),
    };
    let lengths = shown.pieces.iter().map(|piece| piece.within(&range).length);
    if !may_share(&bucket.bucket.label.digest(), label, lengths) {
        return Ok(Err(MetadataError::NotShareable));
    }
    let target = BUCKETS.get(rows, &target)?;
    let disks = target.map(|row| class.disks(row.bucket.profile.class()));
    for piece in &shown.pieces {
        if home_class(rows, piece.blob)?
            .zip(disks)
            .is_some_and(|(home, disks)| home != disks)
        {
            return Ok(Err(MetadataError::NotShareable));
        }
    }
    let mut parts = BTreeMap::new();
    if head.manifest.is_some() {
        for number in shown.pieces.iter().map(|piece| piece.part) {
            if let Entry::Vacant(part) = parts.entry(number) {
                let row = PARTS.get(rows, &(head.version, number))?;
                part.insert(row.ok_or(StoreError::Damaged)?);
            }
        }
    }
    Ok(Ok(SourceVersion {
        of,
        bucket,
        head,
        range,
        shown,
        parts,
    }))
}
