//! The values that rows had when a view began, for the rows that have changed since.

use crate::store::StoreError;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// A view ends when the batches since its beginning have replaced this many bytes.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// Up to this many batches are searched one by one. Most views end before they have more.
const MAX_UNMERGED: usize = 8;

/// `None`: there was no such row.
type OldValue = Option<Vec<u8>>;
type Values = BTreeMap<Vec<u8>, OldValue>;

/// What one batch has replaced. All open views share it.
pub(super) struct OldValues {
    values: Values,
    bytes: usize,
}

impl OldValues {
    pub(super) fn new(values: Values) -> Self {
        let length =
            |(key, old): (&Vec<u8>, &OldValue)| key.len() + old.as_ref().map_or(0, Vec::len);
        let bytes = values.iter().map(length).sum();
        Self { values, bytes }
    }
}

/// Of several old values of a row, the earliest counts.
#[derive(Default)]
pub(super) struct EarlierRows {
    merged: Values,
    /// Later than `merged`, in order.
    batches: Vec<Arc<OldValues>>,
    bytes: usize,
    has_ended: bool,
}

impl EarlierRows {
    pub(super) fn add(&mut self, batch: &Arc<OldValues>) {
        self.bytes += batch.bytes;
        match self.has_ended || self.bytes > MAX_BYTES {
            true => self.end(),
            false => self.batches.push(Arc::clone(batch)),
        }
    }

    pub(super) fn end(&mut self) {
        *self = Self::default();
        self.has_ended = true;
    }

    pub(super) fn check_open(&self) -> Result<(), StoreError> {
        match self.has_ended {
            true => Err(StoreError::ViewEnded),
            false => Ok(()),
        }
    }

    /// `None` if the row has not changed.
    pub(super) fn get(&mut self, key: &[u8]) -> Result<Option<OldValue>, StoreError> {
        self.prepare()?;
        Ok(self.all().find_map(|values| values.get(key)).cloned())
    }

    /// The first row of a range that has changed.
    pub(super) fn first_between(
        &mut self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Result<Option<(Vec<u8>, OldValue)>, StoreError> {
        self.prepare()?;
        // `range` would panic if the range ended before it began.
        let onwards = (from, Bound::Unbounded);
        let firsts = self
            .all()
            .filter_map(|it| it.range::<[u8], _>(onwards).next());
        let first = firsts.min_by_key(|(key, _)| *key);
        let first = first.filter(|(key, _)| match to {
            Bound::Included(last) => key.as_slice() <= last,
            Bound::Excluded(end) => key.as_slice() < end,
            Bound::Unbounded => true,
        });
        Ok(first.map(|(key, old)| (key.clone(), old.clone())))
    }

    pub(super) fn keys(&self) -> Vec<Vec<u8>> {
        self.all().flat_map(Values::keys).cloned().collect()
    }

    fn prepare(&mut self) -> Result<(), StoreError> {
        if self.batches.len() > MAX_UNMERGED {
            for batch in self.batches.drain(..) {
                for (key, old) in &batch.values {
                    self.merged
                        .entry(key.clone())
                        .or_insert_with(|| old.clone());
                }
            }
        }
        self.check_open()
    }

    /// The earliest first.
    fn all(&self) -> impl Iterator<Item = &Values> {
        let batches = self.batches.iter().map(|batch| &batch.values);
        std::iter::once(&self.merged).chain(batches)
    }
}
