//! Remembers which rows of some tables have changed, so that a copy of them is kept up without reading them all.

use std::collections::VecDeque;

/// Older changes are forgotten. A reader that is further behind reads all rows again.
const MAX_KEYS: usize = 1 << 15;

/// A moment in the changes of one [`Store`](super::Store).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalPosition(u64);

#[derive(Default)]
pub(super) struct ChangeJournal {
    /// The first bytes of the keys that are noted.
    tables: Vec<u8>,
    /// The position of the first key.
    first: u64,
    keys: VecDeque<Vec<u8>>,
}

impl ChangeJournal {
    pub(super) fn watch(&mut self, tables: &[u8]) -> JournalPosition {
        for table in tables {
            if !self.tables.contains(table) {
                self.tables.push(*table);
            }
        }
        JournalPosition(self.first + self.keys.len() as u64)
    }

    pub(super) fn note(&mut self, key: &[u8]) {
        if key.first().is_some_and(|table| self.tables.contains(table)) {
            self.keys.push_back(key.to_vec());
        }
        if self.keys.len() > MAX_KEYS {
            self.keys.pop_front();
            self.first += 1;
        }
    }

    /// Any row may have changed.
    pub(super) fn forget(&mut self) {
        self.first += self.keys.len() as u64 + 1;
        self.keys.clear();
    }

    pub(super) fn since(&self, position: JournalPosition) -> Option<Vec<Vec<u8>>> {
        let known = usize::try_from(position.0.checked_sub(self.first)?).ok()?;
        Some(self.keys.iter().skip(known).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader gets the changes of its tables, or learns that some are forgotten.
    #[test]
    fn no_change_is_lost_in_silence() {
        let mut journal = ChangeJournal::default();
        let start = journal.watch(&[4]);
        journal.note(&[4, 1]);
        journal.note(&[5, 1]);
        let later = journal.watch(&[4]);
        assert_eq!(journal.since(start), Some(vec![vec![4, 1]]));
        (0..MAX_KEYS).for_each(|_| journal.note(&[4, 2]));
        assert_eq!(journal.since(start), None);
        assert_eq!(journal.since(later).unwrap().len(), MAX_KEYS);
        let end = journal.watch(&[4]);
        journal.forget();
        assert_eq!(journal.since(end), None);
        let end = journal.watch(&[4]);
        assert_eq!(journal.since(end), Some(Vec::new()));
    }
}
