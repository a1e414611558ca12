//! Which data set versions show each content of a key, without a lookup in each of them.
//!
//! A key's rows say between which revisions it showed each object version ([`datasets`](crate::queries::datasets)). A data
//! set version shows that object version if it was made between those revisions, and covers the key.

use crate::queries::datasets::datasets_between;
use crate::queries::transfers::versions_of_bucket;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{DATASETS, DatasetRow, HEADS, KEPT_HEADS, TableKey};
use std::ops::Range;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// What a key has shown, as far as its bucket still has it or keeps it.
pub struct KeyTimeline<'k> {
    key: &'k (BucketId, ObjectKey),
    /// The revisions of each kept head, and then those of the head. They ascend, and do not overlap.
    spans: Vec<(Range<u64>, VersionId)>,
    pub(crate) has_kept_heads: bool,
}

/// The data set versions of a bucket, by ascending number. They are read once for all keys of a list.
pub struct NumberedDatasets(Vec<(u32, DatasetRow)>);

impl<'k> KeyTimeline<'k> {
    /// # Errors
    /// When the store is broken.
    pub fn read(rows: &impl Rows, key: &'k (BucketId, ObjectKey)) -> Result<Self, StoreError> {
        let mut spans = Vec::new();
        for row in KEPT_HEADS.entries(rows, &key.bytes()) {
            let ((.., until), kept) = row?;
            spans.push((kept.since..until, kept.head.version));
        }
        let has_kept_heads = !spans.is_empty();
        if let Some(head) = HEADS.get(rows, key)? {
            spans.push((head.shown_since()..u64::MAX, head.version));
        }
        Ok(Self {
            key,
            spans,
            has_kept_heads,
        })
    }

    /// The data set versions that show an object version, the newest first. No other one's row is read.
    pub fn datasets(
        &self,
        rows: &impl Rows,
        version: VersionId,
    ) -> impl Iterator<Item = Result<DatasetRow, StoreError>> {
        let spans = self.spans_of(version).rev();
        let ids = spans.flat_map(move |span| datasets_between(rows, self.key, span.clone()));
        ids.map(move |id| DATASETS.get(rows, &id?)?.ok_or(StoreError::Damaged))
    }

    /// The numbers of those data set versions: the first and the last of each run.
    pub fn runs(&self, datasets: &NumberedDatasets, version: VersionId) -> Vec<(u32, u32)> {
        let spans = Vec::from_iter(self.spans_of(version));
        let mut runs: Vec<(u32, u32)> = Vec::new();
        for (number, dataset) in &datasets.0 {
            let is_in_span = spans.iter().any(|it| it.contains(&dataset.revision));
            if is_in_span && dataset.covers(&self.key.1) {
                match runs.last_mut() {
                    Some((_, last)) if *number - *last <= 1 => *last = *number,
                    _ => runs.push((*number, *number)),
                }
            }
        }
        runs
    }

    /// What the key showed at the revision of a data set version.
    pub(crate) fn shown_at(&self, revision: u64) -> Option<VersionId> {
        let ended = self.spans.partition_point(|(span, _)| span.end <= revision);
        let (span, version) = self.spans.get(ended)?;
        span.contains(&revision).then_some(*version)
    }

    pub(crate) fn spans_of(
        &self,
        version: VersionId,
    ) -> impl DoubleEndedIterator<Item = &Range<u64>> {
        let own = self.spans.iter().filter(move |it| it.1 == version);
        own.map(|(span, _)| span)
    }
}

impl NumberedDatasets {
    /// # Errors
    /// When the store is broken.
    pub fn read(rows: &impl Rows, bucket: BucketId) -> Result<Self, StoreError> {
        let all = versions_of_bucket(rows, bucket)?.into_iter();
        let numbered = all.filter_map(|(_, row)| Some((row.name.version_number()?, row)));
        let mut numbered = Vec::from_iter(numbered);
        numbered.sort_by_key(|(number, _)| *number);
        Ok(Self(numbered))
    }
}
