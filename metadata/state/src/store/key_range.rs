//! A range of rows that nobody has read yet, and how several threads share it.

use super::digest::RowsDigest;
use super::{Store, StoreError};
use crate::store::txn::{RowIter, Rows};
use serde::{Deserialize, Serialize};
use std::ops::Bound;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyRange {
    pub(super) from: Vec<u8>,
    /// The first key after the range. `None`: it reaches to the last row.
    to: Option<Vec<u8>>,
}

/// The first rows of a range.
pub(super) struct RangeShare {
    pub(super) sum: RowsDigest,
    pub(super) bytes: usize,
    /// `None`: these were all.
    pub(super) rest: Option<KeyRange>,
}

impl KeyRange {
    pub(super) const ALL: Self = Self {
        from: Vec::new(),
        to: None,
    };

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        *self.from <= *key && self.to.as_deref().is_none_or(|to| key < to)
    }

    /// Adds up rows until they have `limit` bytes.
    pub(super) fn read(self, store: &Store, limit: usize) -> Result<RangeShare, StoreError> {
        let (mut sum, mut bytes, mut rest) = (RowsDigest::default(), 0, None);
        for row in self.rows(store) {
            let (mut from, value) = row?;
            sum.add(&from, &value);
            bytes += from.len() + value.len();
            if bytes >= limit {
                // The least key after it.
                from.push(0);
                rest = Some(Self { from, to: self.to });
                break;
            }
        }
        Ok(RangeShare { sum, bytes, rest })
    }

    /// Cuts it in two, so that the second half contains rows, unless there is no such cut. An end without rows is left
    /// out, so it counts as read.
    pub(super) fn cut(self, store: &Store) -> Vec<Self> {
        let Self { from, mut to } = self;
        while let Some(middle) = between(&from, to.as_deref()) {
            let upper = Self {
                from: middle.clone(),
                to,
            };
            to = Some(middle);
            if upper.rows(store).next().is_some() {
                return vec![Self { from, to }, upper];
            }
        }
        vec![Self { from, to }]
    }

    fn rows<'s>(&self, store: &'s Store) -> RowIter<'s> {
        let to = self.to.clone().map_or(Bound::Unbounded, Bound::Excluded);
        store.scan(Bound::Included(self.from.clone()), to)
    }
}

/// A key about half way between two. `None` if they are too close.
fn between(from: &[u8], to: Option<&[u8]>) -> Option<Vec<u8>> {
    let alike = to.map_or(0, |to| {
        from.iter().zip(to).take_while(|(a, b)| a == b).count()
    });
    let low = number(&from[alike..]);
    let high = to.map_or(u64::MAX, |to| number(&to[alike..]));
    let half = high.checked_sub(low)? / 2;
    (half > 0).then(|| [&from[..alike], &(low + half).to_be_bytes()].concat())
}

/// The first eight bytes as a number, padded with zeros.
fn number(bytes: &[u8]) -> u64 {
    let mut first = [0; 8];
    for (to, from) in first.iter_mut().zip(bytes) {
        *to = *from;
    }
    u64::from_be_bytes(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// A middle key lies after the first key and before the second.
        #[test]
        fn a_middle_is_between(a in key(), b in key()) {
            let (from, to) = (a.clone().min(b.clone()), a.max(b));
            if let Some(middle) = between(&from, Some(&to)) {
                prop_assert!(from < middle && middle < to);
            }
            if let Some(middle) = between(&from, None) {
                prop_assert!(from < middle);
            }
        }
    }

    /// Keys that often begin with the same bytes.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(prop_oneof![Just(0), Just(1), Just(0xff)], 0..20)
    }
}
