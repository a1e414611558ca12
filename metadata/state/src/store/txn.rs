//! A transaction: changes in memory over the stored rows. Whoever reads through it sees them.
//!
//! A batch of log entries is applied in one transaction, so that a compare-and-set sees what earlier entries of the
//! batch have changed. The transaction is dropped or committed as a whole.
//!
//! It reads stored rows through a cache (`read_rows.rs`). The store needs the old value of every changed row for its
//! digest, and finds most of them there.

use crate::store::read_rows::ReadRows;
use crate::store::table_changes::TableChanges;
use crate::store::{ChangeSet, Store, StoreError};
use serde::Serialize;
use std::cell::RefCell;
use std::ops::Bound;
use types::codec;

/// A row: key and value.
pub type Row = (Vec<u8>, Vec<u8>);
/// Rows in order of key.
pub type RowIter<'a> = Box<dyn Iterator<Item = Result<Row, StoreError>> + 'a>;

/// Rows that can be read: those of the store, or of a transaction.
pub trait Rows {
    /// The value of a row, if there is one.
    ///
    /// # Errors
    /// When the store is broken.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// The rows between two keys, in order.
    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_>;
}

/// When rows were probably last used. Old ones are not in the cache.
#[derive(Clone, Copy, Debug)]
pub enum RowAge {
    Recent,
    Old,
}

/// Changes over the rows of a store.
pub struct Txn<'s> {
    store: &'s Store,
    changes: TableChanges,
    read: RefCell<ReadRows>,
    /// Values are encoded here, so that each is allocated once and in its final length.
    encoded: Vec<u8>,
    /// Whether the feature level allows compact rows. It is set anew for each entry of the log.
    pub(crate) is_compact: bool,
}

impl<'s> Txn<'s> {
    pub(crate) fn new(store: &'s Store) -> Self {
        Self {
            store,
            changes: TableChanges::default(),
            read: RefCell::new(ReadRows::take_over(store)),
            encoded: Vec::new(),
            is_compact: false,
        }
    }

    /// Reads rows that will probably be needed, side by side if they are many. It changes no result.
    pub fn fetch_ahead(&mut self, keys: impl IntoIterator<Item = Vec<u8>>, age: RowAge) {
        let keys = keys.into_iter().collect();
        self.read.get_mut().fetch(self.store, keys, age);
    }

    /// Sets a row.
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changes.insert(key, Some(value));
    }

    /// Sets a row to the encoding of a value.
    pub(crate) fn put_encoded(&mut self, key: Vec<u8>, value: &impl Serialize, is_numerous: bool) {
        self.encoded.clear();
        codec::append(&mut self.encoded, value);
        let value = match self.is_compact && is_numerous {
            true => codec::compact(&self.encoded),
            false => self.encoded.clone(),
        };
        self.put(key, value);
    }

    /// Removes a row, if it is there.
    pub fn delete(&mut self, key: Vec<u8>) {
        self.changes.insert(key, None);
    }

    /// Ends the transaction. Its changes go to [`Store::commit`].
    pub fn into_changes(self) -> ChangeSet {
        self.read.into_inner().leave(self.store);
        self.changes.into_set()
    }
}

impl Rows for Txn<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.changes.get(key) {
            Some(changed) => Ok(changed.clone()),
            None => self.read.borrow_mut().get(self.store, key),
        }
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        if is_empty_range(&from, &to) {
            return Box::new(std::iter::empty());
        }
        let changed = self.changes.range(from.as_ref(), to.as_ref());
        let changed = changed.map(|(key, value)| (key.clone(), value.clone()));
        let stored = self.store.scan(from, to).inspect(move |row| {
            if let Ok((key, value)) = row {
                self.read.borrow_mut().keep_scanned(key, value);
            }
        });
        with_changes(Box::new(stored), changed)
    }
}

/// The rows of a transaction, for a query that is frequent and scans only ranges of a few rows. Each range is read
/// whole, and remembered until one of its rows changes.
pub(crate) struct ShortScans<'t, 's>(pub(crate) &'t Txn<'s>);

impl Rows for ShortScans<'_, '_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.0.get(key)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let txn = self.0;
        let is_changed = || {
            txn.changes
                .range(from.as_ref(), to.as_ref())
                .next()
                .is_some()
        };
        if is_empty_range(&from, &to) || is_changed() {
            return txn.scan(from, to);
        }
        let rows = txn.read.borrow_mut().scan_whole(txn.store, (from, to));
        match rows {
            Ok(rows) => Box::new(rows.into_iter().map(Ok)),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }
}

/// Rows as they are after changes. Both are in order of key.
pub(super) fn with_changes<'a>(
    stored: RowIter<'a>,
    changed: impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> + 'a,
) -> RowIter<'a> {
    let (mut stored, mut changed) = (stored.peekable(), changed.peekable());
    Box::new(std::iter::from_fn(move || {
        loop {
            let stored_first = match (stored.peek(), changed.peek()) {
                (None, None) => return None,
                (Some(Err(_)), _) | (Some(_), None) => true,
                (None, Some(_)) => false,
                (Some(Ok((stored_key, _))), Some((key, _))) => stored_key < key,
            };
            if stored_first {
                return stored.next();
            }
            let (key, value) = changed.next()?;
            stored.next_if(|row| matches!(row, Ok((stored_key, _)) if *stored_key == key));
            if let Some(value) = value {
                return Some(Ok((key, value)));
            }
        }
    }))
}

/// Whether a range ends before it begins. `BTreeMap::range` would panic.
pub(super) fn is_empty_range(from: &Bound<Vec<u8>>, to: &Bound<Vec<u8>>) -> bool {
    match (from, to) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (
            Bound::Included(from) | Bound::Excluded(from),
            Bound::Included(to) | Bound::Excluded(to),
        ) => from >= to,
    }
}
