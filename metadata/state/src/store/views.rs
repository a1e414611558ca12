//! Views of the rows as they were after one batch, and caches that follow the batches.
//!
//! A view lets a long read run beside later batches. No engine has to keep old versions for it: before a batch is
//! written, each open view gets the values that the batch replaces.
//!
//! ```text
//! batch   hands the old values to the open views, then writes, then tells the caches
//! view    reads the stored row, then looks for an old value, which counts instead
//! ```
//!
//! Because of this order, a view that has read a changed row also finds its old value. A batch waits for no read of a
//! view, except while a read that has failed is repeated.

mod earlier_rows;

use super::read_rows::ReadRows;
use super::row_counts::RowCounts;
use super::txn::{Row, RowIter, Rows};
use super::{ChangeSet, Store, StoreError, StoreState};
use earlier_rows::{EarlierRows, OldValues};
use parking_lot::{Mutex, MutexGuard};
use std::ops::{Bound, Deref};
use std::sync::{Arc, Weak};

/// What is kept in memory of some tables, and has to change with them.
pub trait RowObserver: Send + Sync {
    /// A batch has changed a row. The batch is not acknowledged yet.
    fn row_changed(&self, change: &RowChange);

    /// Any row may change.
    fn rows_replaced(&self);
}

/// A row before and after a batch. `None`: there is no such row.
pub struct RowChange {
    /// With the byte of its table.
    pub key: Vec<u8>,
    pub old: Option<Vec<u8>>,
    pub new: Option<Vec<u8>>,
}

/// Which rows a [`Store`] reads.
#[derive(Default)]
pub(super) enum Access {
    #[default]
    Present,
    /// The present rows while a batch may be half written. So a failure does not show that the store is broken.
    Tentative,
    View(Box<View>),
}

/// Who has to hear of a batch. Locked while a batch is written.
#[derive(Default)]
pub(super) struct Readers {
    views: Vec<Weak<Mutex<EarlierRows>>>,
    /// Each with the bytes of its tables.
    caches: Vec<(Vec<u8>, Weak<dyn RowObserver>)>,
    pub(super) counts: RowCounts,
}

pub(super) struct View {
    tentative: Store,
    earlier: Arc<Mutex<EarlierRows>>,
}

impl Deref for Store {
    type Target = StoreState;

    fn deref(&self) -> &StoreState {
        &self.state
    }
}

impl Store {
    /// The rows as they are now, whatever is committed later. Only what [`Rows`] reads stands still.
    ///
    /// Its reads fail with [`StoreError::ViewEnded`] once all rows were replaced, or too many have changed.
    pub fn view(&self) -> Self {
        let earlier = Arc::default();
        let mut readers = self.readers();
        readers.views.retain(|view| view.strong_count() > 0);
        readers.views.push(Arc::downgrade(&earlier));
        let tentative = self.with(Access::Tentative);
        self.with(Access::View(Box::new(View { tentative, earlier })))
    }

    /// Tells a cache of every later change in the tables with these bytes, for as long as it exists.
    pub fn keep_current(&self, tables: &[u8], cache: Weak<dyn RowObserver>) {
        self.readers().caches.push((tables.to_vec(), cache));
    }

    /// Has `write` write a batch, so that views do not see it and caches do.
    pub(super) fn beside_readers(
        &self,
        changes: ChangeSet,
        write: impl FnOnce(ChangeSet, ReadRows) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut readers = self.readers();
        let mut read = ReadRows::take_over(self);
        let views: Vec<_> = readers.views.iter().filter_map(Weak::upgrade).collect();
        if !views.is_empty() {
            let keys = changes.0.keys();
            let old = keys.map(|key| Ok((key.clone(), read.get(self, key)?)));
            let old = Arc::new(OldValues::new(old.collect::<Result<_, StoreError>>()?));
            views.iter().for_each(|view| view.lock().add(&old));
        }
        let existed = |key: &[u8]| Ok(read.get(self, key)?.is_some());
        readers.counts.follow(&changes, existed)?;
        let mut cached = Vec::new();
        for (tables, cache) in &readers.caches {
            for (key, new) in tables.iter().flat_map(|table| changes.of_table(*table)) {
                let (key, old) = (key.to_vec(), read.get(self, key)?);
                let new = new.map(<[u8]>::to_vec);
                cached.push((cache, RowChange { key, old, new }));
            }
        }
        write(changes, read)?;
        for (cache, change) in cached {
            if let Some(cache) = cache.upgrade() {
                cache.row_changed(&change);
            }
        }
        Ok(())
    }

    /// Ends all views and empties all caches. To be called before the rows change by other means than a batch.
    pub(super) fn dismiss_readers(&self) {
        let mut readers = self.readers();
        for view in readers.views.drain(..).filter_map(|view| view.upgrade()) {
            view.lock().end();
        }
        for cache in readers.caches.iter().filter_map(|(_, it)| it.upgrade()) {
            cache.rows_replaced();
        }
    }

    /// Puts the keys that have changed since this view began into the journal again. Its reader has just taken the
    /// present position, and has not seen them.
    pub(super) fn note_unseen_changes(&self) {
        if let Access::View(view) = &self.access {
            let keys = view.earlier.lock().keys();
            let mut journal = self.journal();
            keys.iter().for_each(|key| journal.note(key));
        }
    }

    pub(super) fn with(&self, access: Access) -> Self {
        let state = Arc::clone(&self.state);
        Self { state, access }
    }

    pub(super) fn readers(&self) -> MutexGuard<'_, Readers> {
        self.readers.lock()
    }
}

impl View {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let stored = self.tentative.get(key);
        let stored = stored.or_else(|_| self.between_batches(|store| store.get(key)))?;
        Ok(self.earlier.lock().get(key)?.unwrap_or(stored))
    }

    pub(super) fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let mut scan = ViewScan {
            view: self,
            stored: self.tentative.scan(from.clone(), to.clone()),
            ahead: None,
            from,
            to,
        };
        Box::new(std::iter::from_fn(move || scan.next().transpose()))
    }

    /// Repeats a read that has failed. It may have met a row whose pieces were being replaced.
    fn between_batches<T>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _no_batch = self.tentative.readers();
        self.earlier.lock().check_open()?;
        read(&self.tentative.with(Access::Present))
    }
}

/// Merges the stored rows with the old values, which go on arriving meanwhile.
struct ViewScan<'v> {
    view: &'v View,
    stored: RowIter<'v>,
    /// What `stored` has returned last, until the scan passes it. `Some(None)` is its end.
    ahead: Option<Option<Row>>,
    /// What is left of the range.
    from: Bound<Vec<u8>>,
    to: Bound<Vec<u8>>,
}

impl ViewScan<'_> {
    fn next(&mut self) -> Result<Option<Row>, StoreError> {
        loop {
            let stored = match self.ahead.take() {
                Some(stored) => stored,
                None => self.next_stored()?,
            };
            let from = self.from.as_ref().map(Vec::as_slice);
            let to = match &stored {
                Some((key, _)) => Bound::Included(key.as_slice()),
                None => self.to.as_ref().map(Vec::as_slice),
            };
            let changed = self.view.earlier.lock().first_between(from, to)?;
            let Some((key, old)) = changed else {
                match &stored {
                    Some((key, _)) => self.from = Bound::Excluded(key.clone()),
                    None => self.ahead = Some(None),
                }
                return Ok(stored);
            };
            if stored.as_ref().is_none_or(|(later, _)| *later != key) {
                self.ahead = Some(stored);
            }
            self.from = Bound::Excluded(key.clone());
            if let Some(value) = old {
                return Ok(Some((key, value)));
            }
        }
    }

    fn next_stored(&mut self) -> Result<Option<Row>, StoreError> {
        if let Ok(row) = self.stored.next().transpose() {
            return Ok(row);
        }
        let (from, to) = (self.from.clone(), self.to.clone());
        let first = |store: &Store| store.scan(from, to).next().transpose();
        let row = self.view.between_batches(first)?;
        if let Some((key, _)) = &row {
            let after = Bound::Excluded(key.clone());
            self.stored = self.view.tentative.scan(after, self.to.clone());
        }
        Ok(row)
    }
}

#[cfg(test)]
mod tests;
