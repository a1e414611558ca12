//! A position in a range of a table, for walks that need only some of its rows.
//!
//! A cursor only moves forward. It decodes no value that it passes, and it passes a long run of rows with one seek.

use super::{Table, TableKey};
use crate::store::StoreError;
use crate::store::txn::{RowIter, Rows};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::iter::Peekable;
use std::ops::Bound;

/// Most rows that a cursor passes before it seeks. A seek asks every level of the tree, and costs about as much.
const MAX_STEPS: usize = 8;

/// All keys are without the table's byte.
pub(crate) struct TableCursor<'r, R, K, V> {
    table: Table<K, V>,
    rows: &'r R,
    end: Vec<u8>,
    ahead: Peekable<RowIter<'r>>,
    /// Rows to pass before the next seek. The number falls while the runs are too long for steps.
    steps: usize,
}

impl<'r, R: Rows, K: TableKey, V: Serialize + DeserializeOwned> TableCursor<'r, R, K, V> {
    /// At the first row from `from` on. `end` is the first key after the range.
    pub(crate) fn new(table: Table<K, V>, rows: &'r R, from: &[u8], end: &[u8]) -> Self {
        Self {
            ahead: scan(rows, table.prefix, from, end),
            table,
            rows,
            end: end.to_vec(),
            steps: MAX_STEPS,
        }
    }

    /// The key of the current row. `None`: the range has ended.
    pub(crate) fn key(&mut self) -> Result<Option<&[u8]>, StoreError> {
        self.ahead.next_if(Result::is_err).transpose()?;
        let row = self.ahead.peek().and_then(|row| row.as_ref().ok());
        Ok(row.map(|(key, _)| &key[1..]))
    }

    /// Returns the value of the current row, and moves to the next row.
    pub(crate) fn take(&mut self) -> Result<Option<V>, StoreError> {
        let row = self.ahead.next().transpose()?;
        row.map(|(_, value)| self.table.decode(&value)).transpose()
    }

    /// Whether the current row comes before a key.
    pub(crate) fn is_before(&mut self, key: &[u8]) -> Result<bool, StoreError> {
        Ok(self.key()?.is_some_and(|current| current < key))
    }

    /// Passes all rows before a key.
    pub(crate) fn skip_to(&mut self, key: &[u8]) -> Result<(), StoreError> {
        let mut passed = 0;
        while self.is_before(key)? {
            if passed == self.steps {
                self.ahead = scan(self.rows, self.table.prefix, key, &self.end);
                self.steps = self.steps.div_ceil(2);
                return Ok(());
            }
            self.ahead.next();
            passed += 1;
        }
        if passed > 0 {
            self.steps = MAX_STEPS.min(self.steps * 2);
        }
        Ok(())
    }
}

fn scan<'r>(rows: &'r impl Rows, table: u8, from: &[u8], end: &[u8]) -> Peekable<RowIter<'r>> {
    let [from, end] = [from.min(end), end].map(|key| [&[table], key].concat());
    rows.scan(Bound::Included(from), Bound::Excluded(end))
        .peekable()
}
