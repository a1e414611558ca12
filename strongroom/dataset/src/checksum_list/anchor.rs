//! Where the names of a list lie in the delivery.
//!
//! `train/SHA256SUMS` may call one file `a`, `train/a` or `D:\set\train\a`, and `sums/train.md5` may call it `train/a` or
//! `../train/a`. `train.md5` may also call it `a`. Each reading of the names is an [`Anchor`], and the one that finds the
//! most files counts.

use super::names::companion;
use crate::matching::{NameSample, below};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// These two bound the work for each name.
const MAX_UP: usize = 8;
const MAX_DEPTH: usize = 32;

/// The default reads names from the list's own folder.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Anchor {
    /// Names begin in the folder that the list is named after.
    is_inside: bool,
    /// Names begin so many folders above that of the list.
    up: usize,
    /// So many folders at their start are of another machine.
    depth: usize,
}

impl Anchor {
    pub(super) fn candidates(list: &str, sample: &NameSample) -> impl Iterator<Item = Self> {
        let deepest = sample.common_folders().len().min(MAX_DEPTH);
        let above = (0..=list.matches('/').count().min(MAX_UP)).flat_map(move |up| {
            (0..=deepest).map(move |depth| Self {
                is_inside: false,
                up,
                depth,
            })
        });
        let inside = Self {
            is_inside: true,
            ..Self::default()
        };
        above.chain(companion(list).map(|_| inside))
    }

    /// `found` has how many of the `sampled` names each anchor finds. Another folder must have most of them, since a
    /// `README` there may be a namesake.
    pub(super) fn best(found: &BTreeMap<Self, usize>, sampled: usize) -> Option<Self> {
        let likely = found.iter().filter(|it| it.0.up == 0 || 2 * it.1 > sampled);
        let best = likely.min_by_key(|(anchor, count)| (Reverse(**count), **anchor));
        best.map(|(anchor, _)| *anchor)
    }

    /// The path in the delivery of a name in `list`.
    pub(super) fn path(self, list: &str, name: &str) -> String {
        if self.is_inside
            && let Some(folder) = companion(list)
        {
            return Self::default().path(list, &format!("{folder}/{name}"));
        }
        let (mut folder, mut name) = (parent(list), below(name, self.depth));
        for _ in 0..self.up {
            folder = parent(folder);
        }
        while !folder.is_empty()
            && let Some(rest) = name.strip_prefix("../").or(name.strip_prefix("..\\"))
        {
            (folder, name) = (parent(folder), rest);
        }
        if folder.is_empty() {
            name.to_owned()
        } else {
            format!("{folder}/{name}")
        }
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}
