//! How many rows a table has. It is counted once, a page at a time, and then follows the batches.
//!
//! A queue of dead blobs may have a billion rows, and `status` asks for its length all the time. The counts are kept in
//! memory only, so they need no format and no agreement between servers.

use super::txn::Rows;
use super::views::Access;
use super::{ChangeSet, Store, StoreError};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A batch waits while so many rows are counted.
const PAGE_ROWS: usize = 1024;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowCount {
    pub rows: u64,
    /// Counted rows that were deleted since.
    pub deleted: u64,
}

/// By the byte of the table.
#[derive(Default)]
pub(super) struct RowCounts(BTreeMap<u8, TableCount>);

struct TableCount {
    count: RowCount,
    /// The rows from this key on are not counted yet. `None`: all are.
    rest: Option<Vec<u8>>,
}

impl Store {
    /// The present count of the rows whose keys begin with this byte. `None`: a further page was counted; ask again.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn count_rows(&self, table: u8) -> Result<Option<RowCount>, StoreError> {
        let mut readers = self.readers();
        let counted = readers.counts.0.entry(table).or_insert(TableCount {
            count: RowCount::default(),
            rest: Some(vec![table]),
        });
        if let Some(from) = counted.rest.clone() {
            let to = table.checked_add(1).map(|next| vec![next]);
            let to = to.map_or(Bound::Unbounded, Bound::Excluded);
            let present = self.with(Access::Present);
            let rows = present.scan(Bound::Included(from), to).take(PAGE_ROWS + 1);
            let keys = rows.map(|row| row.map(|(key, _)| key));
            let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
            counted.rest = (keys.len() > PAGE_ROWS).then(|| keys.remove(PAGE_ROWS));
            counted.count.rows += keys.len() as u64;
        }
        Ok(counted.rest.is_none().then_some(counted.count))
    }

    /// To be called after the rows have changed by other means than a batch.
    pub(super) fn forget_counts(&self) {
        self.readers().counts.0.clear();
    }
}

impl RowCounts {
    /// Counts the changes of a batch that is about to be written.
    pub(super) fn follow(
        &mut self,
        changes: &ChangeSet,
        mut existed: impl FnMut(&[u8]) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        for (table, TableCount { count, rest }) in &mut self.0 {
            let is_counted = |key: &[u8]| rest.as_deref().is_none_or(|rest| key < rest);
            for (key, new) in changes
                .of_table(*table)
                .take_while(|(key, _)| is_counted(key))
            {
                match (existed(key)?, new.is_some()) {
                    (false, true) => count.rows += 1,
                    (true, false) => {
                        count.rows = count.rows.saturating_sub(1);
                        count.deleted += 1;
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::tests::{Dice, scratch};

    /// A count is exact whatever changes during it and after it, and once it is complete it reads no row.
    #[test]
    fn a_count_follows_the_batches() {
        let (folder, mut dice) = (scratch(), Dice(1));
        let (store, _) = Store::open(folder.path()).unwrap();
        let mut change = |rows: usize| {
            let mut txn = store.begin();
            for _ in 0..rows {
                let table = 6 + u8::try_from(dice.below(3)).unwrap();
                let key = [&[table][..], &dice.below(6000).to_be_bytes()].concat();
                match dice.below(4) {
                    0 => txn.delete(key),
                    _ => txn.put(key, vec![1]),
                }
            }
            store.commit(txn.into_changes(), b"mark").unwrap();
        };
        change(20_000);
        let mut pages = 0;
        while store.view().count_rows(7).unwrap().is_none() {
            change(500);
            pages += 1;
        }
        assert!(pages >= 2, "{pages}");
        change(500);
        let before = store.rows_read();
        let count = store.count_rows(7).unwrap().unwrap();
        assert_eq!(store.rows_read(), before);
        let rows = store.scan(Bound::Included(vec![7]), Bound::Excluded(vec![8]));
        assert_eq!(count.rows, rows.count() as u64);
        assert!(count.deleted > 0);
        store.replace::<StoreError>([], b"mark").unwrap();
        assert_eq!(store.count_rows(7).unwrap(), Some(RowCount::default()));
    }
}
