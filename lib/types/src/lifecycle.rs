//! Lifecycle rules: when the objects, old versions and unfinished uploads of a bucket are removed, and when they
//! move to another storage class.
//!
//! The gateway reads what a user has written into these types and stores them in a compact form. The metadata servers
//! read that form and carry the rules out. Both use the same functions to select objects and to compute dates, so a
//! date that a client is told is the one that counts.
//!
//! ```text
//! an object of the 1st, 10:30, with `Days` 3    + 3 days = 4th, 10:30    next midnight = 5th, 00:00 UTC
//! ```

use crate::storage_class::StorageClass;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A day in milliseconds.
pub const DAY_MS: u64 = 86_400_000;
/// Most rules of a bucket, as on S3.
pub const MAX_RULES: usize = 1000;
/// As on S3, smaller objects move only by a rule that selects by size.
pub const MIN_TRANSITION_BYTES: u64 = 128 << 10;

/// The rules of a bucket.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LifecycleRules(pub Vec<LifecycleRule>);

/// A rule. It does at least one thing with what its filter selects.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecycleRule {
    /// Its name, unique in the bucket.
    #[serde(rename = "i")]
    pub id: String,
    /// Whether it does nothing for now.
    #[serde(
        rename = "o",
        default,
        skip_serializing_if = "crate::codec::is_default"
    )]
    pub disabled: bool,
    /// What it applies to.
    #[serde(
        rename = "f",
        default,
        skip_serializing_if = "crate::codec::is_default"
    )]
    pub filter: RuleFilter,
    /// When current versions expire.
    #[serde(rename = "e", default, skip_serializing_if = "Option::is_none")]
    pub expiration: Option<Expiration>,
    /// When old versions are deleted.
    #[serde(rename = "n", default, skip_serializing_if = "Option::is_none")]
    pub old_versions: Option<OldVersionExpiration>,
    /// Days after which unfinished uploads are aborted.
    #[serde(rename = "u", default, skip_serializing_if = "Option::is_none")]
    pub abort_uploads: Option<u32>,
    #[serde(rename = "s", default, skip_serializing_if = "Vec::is_empty")]
    pub transitions: Vec<Transition>,
}

/// When versions get a storage class on spinning disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    #[serde(rename = "w")]
    pub when: TransitionTime,
    #[serde(rename = "c")]
    pub to: StorageClass,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransitionTime {
    /// Current versions, so many days after they were written.
    #[serde(rename = "d")]
    Days(u32),
    /// Current versions, from this midnight on, in milliseconds since 1970.
    #[serde(rename = "t")]
    Date(u64),
    /// Old versions, counted as for their expiration.
    #[serde(rename = "n")]
    Old(OldVersionExpiration),
}

/// When current versions expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiration {
    /// So many days after they were written.
    #[serde(rename = "d")]
    Days(u32),
    /// From this midnight on, in milliseconds since 1970.
    #[serde(rename = "t")]
    Date(u64),
    /// Never. `true`: delete markers that hide no version are removed.
    #[serde(rename = "m")]
    DeleteMarkers(bool),
}

/// When old versions are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldVersionExpiration {
    /// So many days after another version or a delete marker took their place.
    #[serde(rename = "d")]
    pub days: u32,
    /// How many old versions of each object stay anyway, the newest ones.
    #[serde(rename = "k", default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<u32>,
}

/// What a rule applies to. All conditions have to hold.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleFilter {
    /// How the document wrote it.
    #[serde(
        rename = "w",
        default,
        skip_serializing_if = "crate::codec::is_default"
    )]
    pub form: FilterForm,
    /// The key begins with this text.
    #[serde(rename = "p", default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The object has these tags.
    #[serde(rename = "t", default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<(String, String)>,
    /// The object has more bytes than this.
    #[serde(rename = "g", default, skip_serializing_if = "Option::is_none")]
    pub larger_than: Option<u64>,
    /// The object has fewer bytes than this.
    #[serde(rename = "l", default, skip_serializing_if = "Option::is_none")]
    pub smaller_than: Option<u64>,
}

/// Where a document has the conditions of a rule. A client gets them back in the same form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilterForm {
    /// In `Filter`, at most one condition.
    #[default]
    #[serde(rename = "f")]
    Filter,
    /// In `And` in `Filter`.
    #[serde(rename = "a")]
    And,
    /// A `Prefix` in the rule itself, the older form.
    #[serde(rename = "r")]
    Rule,
}

impl LifecycleRules {
    /// Reads the stored form.
    ///
    /// # Errors
    /// The text is not a list of rules.
    pub fn decode(stored: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(stored)
    }

    /// Writes the stored form.
    ///
    /// # Panics
    /// Never: the rules contain only text and numbers.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("text and numbers")
    }

    /// The rules that are in force.
    pub fn active(&self) -> impl Iterator<Item = &LifecycleRule> {
        self.0.iter().filter(|rule| !rule.disabled)
    }

    pub fn has_transitions(&self) -> bool {
        self.active().any(|rule| !rule.transitions.is_empty())
    }

    /// Whether tags decide when the current version with this key and length expires.
    pub fn needs_tags(&self, key: &str, length: u64) -> bool {
        self.active().any(|rule| {
            let filter = &rule.filter;
            !filter.tags.is_empty()
                && rule.expiration.is_some()
                && filter.selects(key, Some(length))
        })
    }

    /// When the current version of an object expires, and the rule that says so. `modified` is when it was written, in
    /// milliseconds since 1970, as the result is.
    pub fn expires(
        &self,
        key: &str,
        length: u64,
        tags: &[(String, String)],
        modified: u64,
    ) -> Option<(u64, &str)> {
        let due = |rule: &LifecycleRule| match rule.expiration? {
            Expiration::Days(days) => Some(due_ms(modified, days)),
            Expiration::Date(date) => Some(date),
            Expiration::DeleteMarkers(_) => None,
        };
        let selected = self
            .active()
            .filter(|rule| rule.filter.selects(key, Some(length)) && rule.filter.has_tags(tags));
        let dated = selected.filter_map(|rule| Some((due(rule)?, rule.id.as_str())));
        dated.min_by_key(|(date, _)| *date)
    }

    /// When an upload is aborted if it is not finished, and the rule that says so. `began` is when it began.
    pub fn aborts(&self, key: &str, began: u64) -> Option<(u64, &str)> {
        let selected = self.active().filter(|rule| rule.filter.selects(key, None));
        let dated =
            selected.filter_map(|rule| Some((due_ms(began, rule.abort_uploads?), &*rule.id)));
        dated.min_by_key(|(date, _)| *date)
    }
}

impl RuleFilter {
    /// Whether all conditions but those on tags hold. What has no data (a delete marker, an upload) has neither a
    /// length nor tags, so only a filter without such conditions selects it.
    pub fn selects(&self, key: &str, length: Option<u64>) -> bool {
        let is_within = |length: u64| {
            self.larger_than.is_none_or(|limit| length > limit)
                && self.smaller_than.is_none_or(|limit| length < limit)
        };
        key.starts_with(self.prefix()) && length.map_or_else(|| self.is_plain(), is_within)
    }

    /// As [`Self::selects`], for a transition.
    pub fn selects_to_move(&self, key: &str, length: u64) -> bool {
        let has_sizes = self.larger_than.is_some() || self.smaller_than.is_some();
        self.selects(key, Some(length)) && (has_sizes || length >= MIN_TRANSITION_BYTES)
    }

    /// Whether an object with these tags has all that the filter asks for.
    pub fn has_tags(&self, tags: &[(String, String)]) -> bool {
        self.tags.iter().all(|tag| tags.contains(tag))
    }

    /// The text with which keys begin, perhaps empty.
    pub fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    /// Whether only the key matters.
    fn is_plain(&self) -> bool {
        self.tags.is_empty() && self.larger_than.is_none() && self.smaller_than.is_none()
    }
}

/// When something is due that happened at `since` and lasts for a number of days: at the next midnight UTC after them.
/// Both are milliseconds since 1970.
pub fn due_ms(since: u64, days: u32) -> u64 {
    let over = since.saturating_add(u64::from(days) * DAY_MS);
    (over / DAY_MS + 1).saturating_mul(DAY_MS)
}

/// Rules contain prefixes and tags, so they are never printed.
impl fmt::Debug for LifecycleRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LifecycleRule(..)")
    }
}

impl fmt::Debug for LifecycleRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LifecycleRules({})", self.0.len())
    }
}

impl fmt::Debug for RuleFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RuleFilter(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn rule(id: &str, filter: RuleFilter, expiration: Expiration) -> LifecycleRule {
        LifecycleRule {
            id: id.to_owned(),
            disabled: false,
            filter,
            expiration: Some(expiration),
            old_versions: None,
            abort_uploads: Some(2),
            transitions: Vec::new(),
        }
    }

    /// Days are counted from the moment of writing, and end at the next midnight.
    /// Method: S3's own example, and the milliseconds around midnight.
    #[test]
    fn days_end_at_midnight() {
        for (since, days, due) in [
            (10 * HOUR_MS + HOUR_MS / 2, 3, 4 * DAY_MS),
            (0, 1, 2 * DAY_MS),
            (DAY_MS - 1, 1, 2 * DAY_MS),
            (DAY_MS, 1, 3 * DAY_MS),
            (5, u32::MAX, (u64::from(u32::MAX) + 1) * DAY_MS),
        ] {
            assert_eq!(due_ms(since, days), due, "{since} {days}");
            assert!(due - since >= u64::from(days) * DAY_MS);
        }
    }

    /// A filter selects what meets all of its conditions, and conditions on data never select what has none.
    /// Method: a table of filters and objects.
    #[test]
    fn filters_select() {
        let tag = |name: &str| (name.to_owned(), "v".to_owned());
        let prefix = |prefix: &str| Some(prefix.to_owned());
        let all = RuleFilter::default();
        let logs = RuleFilter {
            prefix: prefix("logs/"),
            ..all.clone()
        };
        let sized = RuleFilter {
            larger_than: Some(10),
            smaller_than: Some(12),
            ..logs.clone()
        };
        let tagged = RuleFilter {
            tags: vec![tag("a"), tag("b")],
            ..all.clone()
        };
        for (filter, key, length, selected) in [
            (&all, "a", Some(0), true),
            (&all, "a", None, true),
            (&logs, "logs/1", Some(5), true),
            (&logs, "log", None, false),
            (&sized, "logs/1", Some(10), false),
            (&sized, "logs/1", Some(11), true),
            (&sized, "logs/1", Some(12), false),
            (&sized, "logs/1", None, false),
            (&tagged, "a", None, false),
            (&tagged, "a", Some(1), true),
        ] {
            assert_eq!(filter.selects(key, length), selected, "{key} {length:?}");
        }
        assert!(tagged.has_tags(&[tag("b"), tag("c"), tag("a")]));
        assert!(!tagged.has_tags(&[tag("b"), tag("c")]));
    }

    /// Of several rules the earliest counts, and a disabled one never does.
    /// Method: three rules for one object.
    #[test]
    fn the_earliest_rule_counts() {
        let mut rules = LifecycleRules(vec![
            rule("late", RuleFilter::default(), Expiration::Days(9)),
            rule("soon", RuleFilter::default(), Expiration::Days(2)),
            rule("date", RuleFilter::default(), Expiration::Date(5 * DAY_MS)),
        ]);
        assert_eq!(rules.expires("k", 1, &[], 1), Some((3 * DAY_MS, "soon")));
        assert_eq!(rules.aborts("k", 1), Some((3 * DAY_MS, "late")));
        rules.0[1].disabled = true;
        assert_eq!(rules.expires("k", 1, &[], 1), Some((5 * DAY_MS, "date")));
        rules.0.clear();
        assert_eq!(rules.expires("k", 1, &[], 1), None);
    }

    /// The stored form never changes, so that rules of earlier builds stay readable. A thousand of them fit.
    /// Method: a rule with every field, as text; a thousand typical ones.
    #[test]
    fn the_stored_form_stays() {
        let mut full = rule("r", RuleFilter::default(), Expiration::Days(3));
        full.disabled = true;
        full.filter = RuleFilter {
            form: FilterForm::And,
            prefix: Some("p/".to_owned()),
            tags: vec![("k".to_owned(), "v".to_owned())],
            larger_than: Some(1),
            smaller_than: Some(9),
        };
        full.old_versions = Some(OldVersionExpiration {
            days: 4,
            keep: Some(5),
        });
        let stored = concat!(
            r#"[{"i":"r","o":true,"f":{"w":"a","p":"p/","t":[["k","v"]],"g":1,"l":9},"#,
            r#""e":{"d":3},"n":{"d":4,"k":5},"u":2}]"#,
        );
        let rules = LifecycleRules(vec![full]);
        assert_eq!(rules.encode(), stored);
        assert!(LifecycleRules::decode(stored).is_ok_and(|read| read == rules));
        let moving = r#"[{"i":"r","s":[{"w":{"d":0},"c":"STANDARD_IA"},{"w":{"t":0},"c":"ONEZONE_IA"},{"w":{"n":{"d":4}},"c":"GLACIER_IR"}]}]"#;
        assert!(LifecycleRules::decode(moving).is_ok_and(|read| read.encode() == moving));
        assert!(LifecycleRules::decode("[{}]").is_err());
        let typical = |number: usize| {
            let mut rule = rule("", RuleFilter::default(), Expiration::Days(365));
            rule.id = format!("expire-data-set-{number:04}");
            rule.filter.prefix = Some(format!("data-sets/archive-{number:04}/"));
            rule
        };
        let many = LifecycleRules((0..MAX_RULES).map(typical).collect());
        assert!(many.encode().len() <= crate::size::MAX_SETTING_BYTES);
    }
}
