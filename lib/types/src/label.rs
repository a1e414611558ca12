//! Classification labels. A bucket has exactly one.

use crate::sha256::LengthPrefixedHasher;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Level, compartments and releasability, as numeric ids. Their names are in the label catalogue. The sets are sorted,
/// so that equal labels have equal digests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Label {
    /// A higher level is more sensitive. The default is 0.
    pub level: u16,
    /// A reader must be cleared for all of these.
    pub compartments: BTreeSet<u32>,
    /// The nations to which the data may be released. Empty: it is not restricted by nation.
    pub releasability: BTreeSet<u32>,
}

impl Label {
    /// Whether a key with this label may read data with the label `other`. This label must have at least the same
    /// level, all compartments, and no nation to which `other` is not released. A label without nations is released to
    /// all of them, so it does not dominate one with nations.
    pub fn dominates(&self, other: &Self) -> bool {
        let unrestricted = other.releasability.is_empty();
        let narrower =
            !self.releasability.is_empty() && self.releasability.is_subset(&other.releasability);
        self.level >= other.level
            && self.compartments.is_superset(&other.compartments)
            && (unrestricted || narrower)
    }

    /// SHA-256 over length-prefixed big-endian fields:
    /// `4·len ‖ level`, `4·len ‖ compartments…`, `4·len ‖ releasability…`.
    pub fn digest(&self) -> [u8; 32] {
        let mut hash = LengthPrefixedHasher::default();
        hash.field(&self.level.to_be_bytes());
        for set in [&self.compartments, &self.releasability] {
            let ids: Vec<u8> = set.iter().flat_map(|id| id.to_be_bytes()).collect();
            hash.field(&ids);
        }
        hash.finish()
    }
}

/// A text is not a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a label is written like `level 2 compartments 3,5 released to 7`; what it lacks is left out"
)]
pub struct ParseLabelError;

const COMPARTMENTS: &str = " compartments ";
const RELEASED: &str = " released to ";

/// Shows the numbers. [`LabelCatalogue`](crate::LabelCatalogue) shows the names.
impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "level {}", self.level)?;
        for (name, ids) in [
            (COMPARTMENTS, &self.compartments),
            (RELEASED, &self.releasability),
        ] {
            let ids: Vec<String> = ids.iter().map(u32::to_string).collect();
            if !ids.is_empty() {
                write!(f, "{name}{}", ids.join(","))?;
            }
        }
        Ok(())
    }
}

/// Parses what `Display` shows.
impl FromStr for Label {
    type Err = ParseLabelError;

    fn from_str(text: &str) -> Result<Self, ParseLabelError> {
        let (text, releasability) = split_off_ids(text, RELEASED)?;
        let (text, compartments) = split_off_ids(text, COMPARTMENTS)?;
        let level = text.strip_prefix("level ").ok_or(ParseLabelError)?;
        Ok(Self {
            level: level.parse().map_err(|_| ParseLabelError)?,
            compartments,
            releasability,
        })
    }
}

/// Splits a text at `name`, and parses the ids after it. Without `name`, there are none.
fn split_off_ids<'a>(
    text: &'a str,
    name: &str,
) -> Result<(&'a str, BTreeSet<u32>), ParseLabelError> {
    let Some((before, ids)) = text.split_once(name) else {
        return Ok((text, BTreeSet::new()));
    };
    let ids = ids
        .split(',')
        .map(|id| id.parse().map_err(|_| ParseLabelError));
    Ok((before, ids.collect::<Result<_, _>>()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A label may read what it dominates and nothing else, and dominance is a partial order.
    /// Method: a table of pairs; then reflexivity, antisymmetry and transitivity over all small labels.
    #[test]
    fn dominance_is_a_partial_order() {
        let label = |level, compartments: &[u32], releasability: &[u32]| Label {
            level,
            compartments: compartments.iter().copied().collect(),
            releasability: releasability.iter().copied().collect(),
        };
        for (high, low, expected) in [
            (label(1, &[], &[]), label(0, &[], &[]), true),
            (label(0, &[], &[]), label(1, &[], &[]), false),
            (label(0, &[1, 2], &[]), label(0, &[1], &[]), true),
            (label(9, &[1], &[]), label(0, &[2], &[]), false),
            (label(0, &[], &[1]), label(0, &[], &[]), true),
            (label(0, &[], &[]), label(0, &[], &[1]), false),
            (label(0, &[], &[1]), label(0, &[], &[1, 2]), true),
            (label(0, &[], &[1, 2]), label(0, &[], &[1]), false),
            (label(0, &[], &[3]), label(0, &[], &[1, 2]), false),
        ] {
            assert_eq!(high.dominates(&low), expected, "{high:?} {low:?}");
        }
        let sets: [&[u32]; 4] = [&[], &[1], &[2], &[1, 2]];
        let mut all = Vec::new();
        for level in 0..2 {
            for compartments in sets {
                for releasability in sets {
                    all.push(label(level, compartments, releasability));
                }
            }
        }
        for a in &all {
            assert!(a.dominates(a));
            for b in &all {
                assert!(a == b || !(a.dominates(b) && b.dominates(a)));
                for c in &all {
                    assert!(!(a.dominates(b) && b.dominates(c)) || a.dominates(c));
                }
            }
        }
    }

    /// Dominance is what the manual says, for every pair of labels.
    /// Method: 5 levels × 2⁶ sets of compartments × 2⁴ sets of nations, compared with the rule written in bits.
    #[test]
    fn dominance_follows_the_rule_for_all_pairs() {
        let set = |bits: u16| (0..6).filter(|bit| bits >> bit & 1 == 1).collect();
        let all: Vec<(u16, u16, Label)> = (0..5 << 10)
            .map(|number: u16| {
                let (compartments, nations) = (number >> 4 & 63, number & 15);
                let label = Label {
                    level: number >> 10,
                    compartments: set(compartments),
                    releasability: set(nations),
                };
                (compartments, nations, label)
            })
            .collect();
        for (held, own_nations, key) in &all {
            for (needed, nations, data) in &all {
                let is_released =
                    *nations == 0 || (*own_nations != 0 && own_nations & !nations == 0);
                let expected = key.level >= data.level && needed & !held == 0 && is_released;
                assert_eq!(key.dominates(data), expected, "{key} over {data}");
            }
        }
    }

    /// Every displayed label is parsed as the same label. Incomplete labels are refused.
    #[test]
    fn displayed_labels_are_parsed_as_the_same_label() {
        let secret = Label {
            level: 2,
            compartments: [3, 5].into(),
            releasability: [7].into(),
        };
        assert_eq!(secret.to_string(), "level 2 compartments 3,5 released to 7");
        assert_eq!(Label::default().to_string(), "level 0");
        let released = Label {
            compartments: BTreeSet::new(),
            ..secret.clone()
        };
        for label in [secret, released, Label::default()] {
            assert_eq!(label.to_string().parse(), Ok(label));
        }
        for bad in [
            "",
            "2",
            "level",
            "level 65536",
            "level 2 compartments ",
            "level 2 compartments 3,",
            "level 2 released to 7 compartments 3",
            "level 2 secret",
        ] {
            assert_eq!(bad.parse::<Label>(), Err(ParseLabelError), "{bad}");
        }
    }

    /// The digest must never change, because it is in the associated data of every stored key wrap.
    #[test]
    fn digests_are_golden_and_differ_between_labels() {
        assert_eq!(
            hex::encode(Label::default().digest()),
            "918726442c524e40427e012e0b8eaf31b70e0226fb86d06869e91f1d772493fd",
        );
        let level = Label {
            level: 1,
            ..Label::default()
        };
        let compartment = Label {
            compartments: [1].into(),
            ..Label::default()
        };
        let release = Label {
            releasability: [1].into(),
            ..Label::default()
        };
        let all = [Label::default(), level, compartment, release];
        let digests: BTreeSet<_> = all.iter().map(Label::digest).collect();
        assert_eq!(digests.len(), all.len());
    }
}
