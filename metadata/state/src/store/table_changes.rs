//! The changes of a transaction, in a map for each table.
//!
//! A command looks up some thirty rows. Most are in tables with few changes or none, which one common map would hide
//! among the thousand new rows of a transaction.

use super::ChangeSet;
use std::collections::BTreeMap;
use std::ops::Bound;

/// The new value of a row, or `None` if it is deleted.
type Change = Option<Vec<u8>>;

/// By the first byte of the key. The empty key is the first of table 0.
#[derive(Default)]
pub(super) struct TableChanges(BTreeMap<u8, BTreeMap<Vec<u8>, Change>>);

impl TableChanges {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Change> {
        self.0.get(&table_of(key))?.get(key)
    }

    pub(super) fn insert(&mut self, key: Vec<u8>, change: Change) {
        let changes = self.0.entry(table_of(&key)).or_default();
        changes.insert(key, change);
    }

    /// In order of key. The range must not end before it begins.
    pub(super) fn range<'c>(
        &'c self,
        from: Bound<&Vec<u8>>,
        to: Bound<&Vec<u8>>,
    ) -> impl Iterator<Item = (&'c Vec<u8>, &'c Change)> + use<'c> {
        let table = |bound: Bound<&Vec<u8>>, unbounded| match bound {
            Bound::Included(key) | Bound::Excluded(key) => table_of(key),
            Bound::Unbounded => unbounded,
        };
        let tables = self.0.range(table(from, 0)..=table(to, u8::MAX));
        let ranges = tables.map(|(_, changes)| changes.range::<Vec<u8>, _>((from, to)));
        Vec::from_iter(ranges).into_iter().flatten()
    }

    pub(super) fn into_set(self) -> ChangeSet {
        ChangeSet(self.0.into_values().flatten().collect())
    }
}

fn table_of(key: &[u8]) -> u8 {
    key.first().copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::txn::is_empty_range;

    /// Method: all keys of up to two bytes from a few values, and all ranges between them.
    #[test]
    fn it_answers_as_one_map_does() {
        let bytes = [0, 1, 7, u8::MAX];
        let mut keys = vec![Vec::new()];
        keys.extend(bytes.map(|byte| vec![byte]));
        keys.extend(
            bytes
                .iter()
                .flat_map(|first| bytes.map(|second| vec![*first, second])),
        );
        let (mut changes, mut map) = (TableChanges::default(), BTreeMap::new());
        for key in keys.iter().step_by(2) {
            changes.insert(key.clone(), Some(key.clone()));
            map.insert(key.clone(), Some(key.clone()));
        }
        let mut bounds = vec![Bound::Unbounded];
        for key in &keys {
            assert_eq!(changes.get(key), map.get(key));
            bounds.extend([Bound::Included(key.clone()), Bound::Excluded(key.clone())]);
        }
        for from in &bounds {
            for to in bounds.iter().filter(|to| !is_empty_range(from, to)) {
                let expected = map.range((from.clone(), to.clone()));
                let found = changes.range(from.as_ref(), to.as_ref());
                assert!(found.eq(expected), "{from:?}, {to:?}");
            }
        }
        assert_eq!(changes.into_set().0, map);
    }
}
