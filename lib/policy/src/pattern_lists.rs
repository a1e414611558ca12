//! The elements `Action`, `NotAction`, `Resource` and `NotResource`.
//!
//! Statements of a long policy often have equal ones. Each different list is kept once, and compared with a request at
//! most once.

use crate::lookup::Lookup;
use crate::pattern::Pattern;
use crate::text::Text;
use std::cell::OnceCell;

/// What one element lists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PatternList {
    /// `Not…`
    pub(crate) negated: bool,
    pub(crate) any_of: Vec<Pattern>,
}

/// The different lists that the statements of a policy have for their actions, or for their resources.
#[derive(Debug, Default)]
pub(crate) struct PatternLists(Vec<PatternList>);

/// The position of a list in [`PatternLists`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListIndex(usize);

impl PatternLists {
    pub(crate) fn add(&mut self, list: PatternList) -> ListIndex {
        let known = self.0.iter().position(|known| *known == list);
        ListIndex(known.unwrap_or_else(|| {
            self.0.push(list);
            self.0.len() - 1
        }))
    }

    pub(crate) fn get(&self, list: ListIndex) -> &PatternList {
        &self.0[list.0]
    }
}

/// The action or a name of the resource of a request, and which lists name it, as far as a statement has asked.
pub(crate) struct Compared<'r> {
    text: Text<'r>,
    lists: &'r [PatternList],
    listed: Vec<OnceCell<bool>>,
}

impl<'r> Compared<'r> {
    pub(crate) fn new(text: &'r str, lists: &'r PatternLists) -> Self {
        Self {
            text: Text::new(text),
            lists: &lists.0,
            listed: vec![OnceCell::new(); lists.0.len()],
        }
    }

    /// Whether an element includes it: it is listed, or with `Not…` it is not.
    pub(crate) fn is_in(&self, list: ListIndex, lookup: &Lookup<'_>) -> bool {
        self.is_listed(list, lookup) != self.lists[list.0].negated
    }

    pub(crate) fn is_listed(&self, list: ListIndex, lookup: &Lookup<'_>) -> bool {
        *self.listed[list.0].get_or_init(|| self.is_listed_by(list, lookup, |_| true))
    }

    /// Whether a pattern that `counts` matches it.
    pub(crate) fn is_listed_by(
        &self,
        list: ListIndex,
        lookup: &Lookup<'_>,
        counts: impl Fn(&Pattern) -> bool,
    ) -> bool {
        let mut patterns = self.lists[list.0].any_of.iter();
        patterns.any(|one| one.matches(&self.text, lookup) && counts(one))
    }
}
