//! A text of a request, as patterns see it.

use std::borrow::Cow;
use std::cell::OnceCell;

/// A text that many patterns are compared with.
#[derive(Clone, Debug)]
pub(crate) struct Text<'t> {
    text: Cow<'t, str>,
    pairs: OnceCell<Pairs>,
}

impl<'t> Text<'t> {
    pub(crate) fn new(text: impl Into<Cow<'t, str>>) -> Self {
        Self {
            text: text.into(),
            pairs: OnceCell::new(),
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether all these pairs may occur in the text. It costs far less than to search the text.
    pub(crate) fn may_have(&self, pairs: Pairs) -> bool {
        let own = self.pairs.get_or_init(|| Pairs::default().with(&self.text));
        pairs.0 & !own.0 == 0
    }
}

/// A set of pairs of adjacent bytes. Several pairs share a bit, so that the set may seem to have more than it does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pairs(u128);

impl Pairs {
    /// Adds those of a text.
    pub(crate) fn with(self, text: &str) -> Self {
        let pairs = text.as_bytes().windows(2);
        Self(pairs.fold(self.0, |set, pair| {
            let bit = u32::from(pair[0]) * 37 + u32::from(pair[1]);
            set | 1 << (bit % u128::BITS)
        }))
    }
}
