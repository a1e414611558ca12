//! Finds the blobs of a bucket or a data set version, page by page.
//!
//! ```text
//! a bucket              parts of its uploads -> its versions -> what data set versions keep of it
//! a data set version    the objects that it shows
//! ```
//!
//! The order is that of [`stale_rows`](super::stale_rows), and for the same reason: rows only move ahead of the walk.

use crate::queries::dataset_walk;
use crate::queries::versions::{self, VersionCursor};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    DATASETS, DatasetRow, HeadRow, KEPT_HEADS, KeptVersion, PARTS, RecodingPosition, TableKey,
    UPLOADS, escape, prefix_end,
};
use types::StorageClass;
use types::id::{BlobId, BucketId, VersionId};
use types::name::ObjectKey;

/// A page ends after this many rows and blobs. Its last row may add 256 blobs.
const PAGE_ITEMS: usize = 600;

/// Blobs that a walk has come across. One may occur several times.
#[derive(Default)]
pub struct BlobPage {
    pub blobs: Vec<BlobId>,
    /// Of a bucket, the blobs of objects whose storage class names their disks. They are not in `blobs`.
    pub classed: Vec<BlobId>,
    /// The lengths of the pieces that refer to them.
    pub bytes: u64,
    /// The part before which the page has ended, if it has ended inside an object or upload.
    pub part: Option<(VersionId, u32)>,
    resumed: Option<(VersionId, u32)>,
    items: usize,
}

/// The next blobs of a bucket or data set version, and where the walk goes on. `None`: this was the last page.
///
/// # Errors
/// When the store is broken.
pub fn next_blobs(
    rows: &impl Rows,
    id: BucketId,
    from: &RecodingPosition,
    part: Option<(VersionId, u32)>,
) -> Result<(BlobPage, Option<RecodingPosition>), StoreError> {
    let mut page = BlobPage {
        resumed: part,
        ..BlobPage::default()
    };
    if let Some(dataset) = DATASETS.get(rows, &id)? {
        let next = page.dataset(rows, &dataset, from)?;
        return Ok((page, next));
    }
    let end = prefix_end(&id.bytes()).ok_or(StoreError::Damaged)?;
    let mut at = from.clone();
    loop {
        let (stopped, after) = match &at {
            RecodingPosition::Start | RecodingPosition::DatasetKey(_) => {
                (None, Some(RecodingPosition::Upload(id.bytes().into())))
            }
            RecodingPosition::Upload(from) => (
                page.uploads(rows, from, &end)?,
                Some(RecodingPosition::Version(None)),
            ),
            RecodingPosition::Version(from) => (
                page.versions(rows, id, from.as_ref(), &end)?,
                Some(RecodingPosition::KeptHead(id.bytes().into())),
            ),
            RecodingPosition::KeptHead(from) => (page.kept_heads(rows, from, &end)?, None),
        };
        match (stopped, after) {
            (None, Some(after)) => at = after,
            (stopped, _) => return Ok((page, stopped)),
        }
    }
}

/// What each stage of a walk returns: where it has stopped, unless it is through.
type Stopped = Result<Option<RecodingPosition>, StoreError>;

impl BlobPage {
    pub fn is_full(&self) -> bool {
        self.items >= PAGE_ITEMS
    }

    /// Adds the parts of an object or upload from a number on. Returns the number of the first that did not fit.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn add_parts(
        &mut self,
        rows: &impl Rows,
        version: VersionId,
        from: u32,
    ) -> Result<Option<u32>, StoreError> {
        self.items += 1;
        let (from, to) = ((version, from).bytes(), (version, u32::MAX).bytes());
        for row in PARTS.entries_between(rows, &from, &to) {
            let ((_, number), part) = row?;
            if self.is_full() {
                return Ok(Some(number));
            }
            self.add(part.pieces.iter().map(|it| (it.blob, it.length.get())));
        }
        Ok(None)
    }

    fn add(&mut self, pieces: impl Iterator<Item = (BlobId, u64)>) {
        for (blob, length) in pieces {
            self.blobs.push(blob);
            self.bytes = self.bytes.saturating_add(length);
            self.items += 1;
        }
    }

    /// Returns whether all parts have fitted.
    fn parts(&mut self, rows: &impl Rows, version: VersionId) -> Result<bool, StoreError> {
        let resumed = self.resumed.take_if(|(of, _)| *of == version);
        let next = self.add_parts(rows, version, resumed.map_or(0, |(_, part)| part))?;
        self.part = next.map(|number| (version, number));
        Ok(next.is_none())
    }

    /// Returns whether all of the object has fitted.
    fn object(&mut self, rows: &impl Rows, head: Option<&HeadRow>) -> Result<bool, StoreError> {
        match head {
            Some(head) if head.manifest.is_some() => return self.parts(rows, head.version),
            Some(head) if !head.extents.is_empty() => {
                self.add(head.extents.iter().map(|it| (it.blob, it.length.get())));
            }
            _ => self.items += 1,
        }
        Ok(true)
    }

    /// Adds the blobs of an object or upload in a bucket by `add`, and returns what that returns.
    fn of_class(
        &mut self,
        class: StorageClass,
        add: impl FnOnce(&mut Self) -> Result<bool, StoreError>,
    ) -> Result<bool, StoreError> {
        let before = self.blobs.len();
        let has_fitted = add(self)?;
        if class != StorageClass::Standard {
            self.classed.extend(self.blobs.drain(before..));
        }
        Ok(has_fitted)
    }

    fn uploads(&mut self, rows: &impl Rows, from: &[u8], end: &[u8]) -> Stopped {
        for row in UPLOADS.range(rows, from, end) {
            let (row_key, upload) = row?;
            if self.is_full()
                || !self.of_class(upload.storage_class, |it| it.parts(rows, upload.upload))?
            {
                return Ok(Some(RecodingPosition::Upload(row_key.into())));
            }
        }
        Ok(None)
    }

    fn versions(
        &mut self,
        rows: &impl Rows,
        bucket: BucketId,
        from: Option<&(ObjectKey, u64)>,
        end: &[u8],
    ) -> Stopped {
        let from = match from {
            None => VersionCursor::at(bucket.bytes()),
            Some((key, born)) => VersionCursor::before(&(bucket, key.clone()), *born),
        };
        for found in versions::walk(rows, &from, end) {
            let found = found?;
            let head = match &found.version {
                KeptVersion::Object(head) => Some(head),
                KeptVersion::DeleteMarker(_) => None,
            };
            let class = head.map(|head| head.storage_class).unwrap_or_default();
            if self.is_full() || !self.of_class(class, |it| it.object(rows, head))? {
                let at = (found.key.1, found.born.saturating_add(1));
                return Ok(Some(RecodingPosition::Version(Some(at))));
            }
        }
        Ok(None)
    }

    fn kept_heads(&mut self, rows: &impl Rows, from: &[u8], end: &[u8]) -> Stopped {
        for row in KEPT_HEADS.range(rows, from, end) {
            let (row_key, kept) = row?;
            let class = kept.head.storage_class;
            if self.is_full() || !self.of_class(class, |it| it.object(rows, Some(&kept.head)))? {
                return Ok(Some(RecodingPosition::KeptHead(row_key.into())));
            }
        }
        Ok(None)
    }

    fn dataset(
        &mut self,
        rows: &impl Rows,
        dataset: &DatasetRow,
        from: &RecodingPosition,
    ) -> Stopped {
        let mut first = dataset.source.bytes();
        if let Some(prefix) = &dataset.prefix {
            escape(prefix.as_str(), &mut first);
        }
        let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
        if let RecodingPosition::DatasetKey(key) = from {
            first = (dataset.source, key.clone()).bytes();
        }
        for walked in dataset_walk::walk(rows, dataset, &first, &end) {
            let walked = walked?;
            if self.is_full() {
                return Ok(Some(RecodingPosition::DatasetKey(walked.key)));
            }
            // A command stores where its page ends, so every build must count the same items.
            self.items += usize::from(walked.is_first_row_hidden);
            if walked.head.is_some() && !self.object(rows, walked.head.as_ref())? {
                return Ok(Some(RecodingPosition::DatasetKey(walked.key)));
            }
        }
        Ok(None)
    }
}
