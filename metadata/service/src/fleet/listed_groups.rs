//! Which of a disk's groups have rows in a table of tasks.
//!
//! One task of an absent disk makes every other disk ask for its tasks each second. A search in each of their groups
//! would be 100 000 searches a second with 1 000 disks. So a search also rules out all groups before the row it finds.

use metadata_state::store::StoreError;
use types::id::GroupId;

pub(super) struct ListedGroups<F> {
    /// Returns the first group with rows, from a group on.
    search: F,
    /// Its last result. `None` before the first search.
    found: Option<Option<GroupId>>,
}

impl<F: FnMut(GroupId) -> Result<Option<GroupId>, StoreError>> ListedGroups<F> {
    pub(super) fn new(search: F) -> Self {
        let found = None;
        Self { search, found }
    }

    /// Groups have to be asked for in rising order.
    pub(super) fn has_rows(&mut self, group: GroupId) -> Result<bool, StoreError> {
        let is_behind = |found: Option<GroupId>| found.is_some_and(|found| found < group);
        if self.found.is_none_or(is_behind) {
            self.found = Some((self.search)(group)?);
        }
        Ok(self.found == Some(Some(group)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_rows_take_few_searches() {
        let (rows, mut searches) = ([15, 40, 41, 50].map(GroupId::new), 0);
        let mut listed = ListedGroups::new(|from| {
            searches += 1;
            Ok(rows.into_iter().find(|row| *row >= from))
        });
        let groups = (0..200).step_by(2);
        let found = groups.filter(|group| listed.has_rows(GroupId::new(*group)).unwrap());
        assert_eq!(Vec::from_iter(found), [40, 50]);
        assert_eq!(searches, 4);
    }
}
