//! Settings that are equal on all metadata servers: which there are, and which of two values is stricter.
//!
//! ```text
//! the cluster has no value   a server goes by its file
//! the cluster has a value    a server goes by that value, unless its file is stricter
//! ```
//!
//! So editing a file never weakens what the cluster has set. A default in a file does not count as stricter: `init`
//! writes the defaults into every file, and no command could ever go below them.

use crate::{NodeId, Profile};
use SettingValue::{Flag, Never, Number};
use Stricter::{Higher, Lower, Neither};
use ValueKind::{Coding, Range, RangeOrNever, Switch};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Days for which every record of the audit is kept.
pub const MIN_AUDIT_DAYS: u64 = 30;
const YEAR_SECONDS: u64 = 365 * 24 * 3600;

macro_rules! settings {
    ($($constant:ident: $name:literal, $level:literal, $kind:expr, $default:expr, $stricter:expr, $meaning:literal;)*) => {
        impl Setting {
            $(pub const $constant: Self = Self {
                name: $name,
                level: $level,
                meaning: $meaning,
                kind: $kind,
                default: $default,
                stricter: $stricter,
            };)*
            pub const ALL: &[Self] = &[$(Self::$constant),*];
        }
    };
}

// Name, feature level, values, default, which value is stricter, meaning. The log decides by this table, so in a
// released line only the default and the meaning may change.
settings! {
    AUDIT: "audit", 8, Switch, Some(Flag(false)), Higher, "record every access before it is answered";
    AUDIT_DAYS: "audit_days", 8, RangeOrNever(MIN_AUDIT_DAYS, 36_500), Some(Never), Higher, "days after which audit records are removed";
    RECLAIM_AFTER: "reclaim_after_seconds", 8, Range(1, YEAR_SECONDS), Some(Number(600)), Higher, "how long deleted data stays on the disks";
    ABANDONED_AFTER: "abandoned_after_seconds", 8, Range(1, 10 * YEAR_SECONDS), Some(Number(604_800)), Higher, "how long unfinished uploads are kept";
    BACKUP_HOURS: "backup_hours", 8, RangeOrNever(1, 8760), Some(Number(24)), Lower, "hours between two backups of the metadata";
    BACKUP_KEEP: "backup_keep", 8, Range(1, 100_000), Some(Number(7)), Higher, "how many scheduled backups are kept";
    SPINNING_PROFILE: "spinning_profile", 8, Coding, None, Neither, "how data on spinning disks is coded, if not by profile";
    PROFILE: "profile", 8, Coding, None, Neither, "how new buckets are coded";
    HEAL_AFTER: "heal_after_seconds", 8, RangeOrNever(1, YEAR_SECONDS), Some(Number(900)), Neither, "how long a disk may be offline before others rebuild it";
    ADMIT_EMPTY_DISKS: "admit_empty_disks", 8, Switch, Some(Flag(false)), Neither, "storage servers admit an empty disk in one of their folders by themselves";
    METADATA_ON_DISKS: "metadata_on_disks", 9, Switch, Some(Flag(true)), Higher, "keep a copy of the metadata on the data disks, for the recovery key";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Also its key in `metadata.toml`.
    pub name: &'static str,
    /// The feature level from which the cluster may have a value.
    pub level: u32,
    pub meaning: &'static str,
    pub default: Option<SettingValue>,
    kind: ValueKind,
    stricter: Stricter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValueKind {
    Switch,
    Range(u64, u64),
    RangeOrNever(u64, u64),
    Coding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stricter {
    Higher,
    Lower,
    Neither,
}

/// The order of the variants matters: `Never` is higher than every number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SettingValue {
    Flag(bool),
    Number(u64),
    Never,
    Profile(Profile),
}

/// Values by the name of their setting: those of the cluster, of a server's file, or those that a server runs with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SettingValues(BTreeMap<String, SettingValue>);

/// The cluster's values, and the file of each metadata server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The cluster's feature level.
    pub level: u32,
    pub cluster: SettingValues,
    /// `None`: the server has not confirmed that it has the cluster's values.
    pub files: BTreeMap<NodeId, Option<SettingValues>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingChange {
    Done,
    /// The value is weaker, and a second operator has to ask for the same.
    Waiting {
        request: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingError(String);

impl Setting {
    /// Reads a value as people write it.
    ///
    /// # Errors
    /// When the setting cannot have this value.
    pub fn parse(self, text: &str) -> Result<SettingValue, SettingError> {
        let value = self.parse_unbounded(text);
        value.filter(|value| self.allows(*value)).ok_or_else(|| {
            let allowed = match self.kind {
                Switch => "true or false".to_owned(),
                Range(min, max) => format!("{min} to {max}"),
                RangeOrNever(min, max) => format!("{min} to {max}, or never"),
                Coding => "data and parity shards, such as 4+2".to_owned(),
            };
            SettingError(format!("{self} cannot be {text:?}; it must be {allowed}"))
        })
    }

    /// Reads the value in a server's file, where the ranges do not apply.
    pub fn parse_unbounded(self, text: &str) -> Option<SettingValue> {
        match (self.kind, text) {
            (Switch, _) => text.parse().ok().map(Flag),
            (Coding, _) => text.parse().ok().map(SettingValue::Profile),
            (RangeOrNever(..), "never") => Some(Never),
            // Files say `backup_hours = 0` for no backups.
            (RangeOrNever(..), "0") if self.stricter == Lower => Some(Never),
            _ => text.parse().ok().map(Number),
        }
    }

    pub fn allows(self, value: SettingValue) -> bool {
        match (self.kind, value) {
            (Range(min, max) | RangeOrNever(min, max), Number(number)) => {
                (min..=max).contains(&number)
            }
            (Switch, Flag(_)) | (RangeOrNever(..), Never) | (Coding, SettingValue::Profile(_)) => {
                true
            }
            _ => false,
        }
    }

    /// Whether a change takes two operators.
    pub fn is_weakened(self, from: SettingValue, to: SettingValue) -> bool {
        match self.stricter {
            Higher => to < from,
            Lower => to > from,
            Neither => false,
        }
    }

    /// `value`, unless `other` is stricter.
    pub fn at_least(self, value: SettingValue, other: Option<SettingValue>) -> SettingValue {
        let stricter = other.filter(|other| self.is_weakened(*other, value));
        stricter.unwrap_or(value)
    }

    /// The value that a server with this file runs with.
    pub fn in_force(self, cluster: &SettingValues, file: &SettingValues) -> Option<SettingValue> {
        let own = file.get(self);
        match cluster.get(self) {
            Some(value) => Some(self.at_least(value, own.filter(|_| own != self.default))),
            None => own.or(self.default),
        }
    }
}

impl FromStr for Setting {
    type Err = SettingError;

    fn from_str(name: &str) -> Result<Self, SettingError> {
        let found = Self::ALL.iter().find(|setting| setting.name == name);
        found.copied().ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|setting| setting.name).collect();
            let names = names.join(", ");
            SettingError(format!("there is no setting {name:?}; there are {names}"))
        })
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl fmt::Display for SettingValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Flag(flag) => flag.fmt(f),
            Number(number) => number.fmt(f),
            Never => f.write_str("never"),
            Self::Profile(profile) => profile.fmt(f),
        }
    }
}

impl SettingValues {
    pub fn get(&self, setting: Setting) -> Option<SettingValue> {
        self.0.get(setting.name).copied()
    }

    pub fn set(&mut self, setting: Setting, value: SettingValue) {
        self.0.insert(setting.name.to_owned(), value);
    }
}

impl SettingsReport {
    /// The value that a change is compared with: the cluster's, or else the strictest that a server runs with. A server
    /// that has not answered counts with the default, which is the only value that the change could weaken there.
    pub fn present(&self, setting: Setting) -> Option<SettingValue> {
        let values = self.files.values().filter_map(|file| match file {
            Some(file) => setting.in_force(&self.cluster, file),
            None => setting.default,
        });
        let strictest = values.reduce(|one, other| setting.at_least(one, Some(other)));
        self.cluster.get(setting).or(strictest)
    }

    /// The servers that run with another value than the [present](Self::present) one.
    pub fn differing(&self, setting: Setting) -> BTreeMap<NodeId, SettingValue> {
        let present = self.present(setting);
        let values = self.files.iter().filter_map(|(node, file)| {
            Some((*node, setting.in_force(&self.cluster, file.as_ref()?)?))
        });
        values.filter(|(_, own)| Some(*own) != present).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(setting: Setting, text: &str) -> SettingValues {
        let mut values = SettingValues::default();
        if !text.is_empty() {
            values.set(setting, setting.parse(text).unwrap());
        }
        values
    }

    /// A file counts while the cluster has no value. Afterwards it counts only if it is stricter, and not the default.
    #[test]
    fn a_file_can_only_be_stricter() {
        for (setting, cluster, file, expected) in [
            (Setting::AUDIT, "", "", "false"),
            (Setting::AUDIT, "true", "false", "true"),
            (Setting::AUDIT, "false", "true", "true"),
            (Setting::AUDIT_DAYS, "", "30", "30"),
            (Setting::AUDIT_DAYS, "never", "30", "never"),
            (Setting::AUDIT_DAYS, "90", "", "90"),
            (Setting::RECLAIM_AFTER, "60", "5", "60"),
            (Setting::RECLAIM_AFTER, "60", "600", "60"),
            (Setting::RECLAIM_AFTER, "60", "601", "601"),
            (Setting::BACKUP_HOURS, "12", "0", "12"),
            (Setting::BACKUP_HOURS, "never", "6", "6"),
            (Setting::PROFILE, "2+1", "8+3", "2+1"),
        ] {
            let found = setting.in_force(&values(setting, cluster), &values(setting, file));
            assert_eq!(found.unwrap().to_string(), expected, "{setting} {file}");
        }
    }

    /// One server with a weak file does not let a single operator weaken the others, also while they are away.
    #[test]
    fn the_first_value_is_compared_with_the_strictest_server() {
        let setting = Setting::RECLAIM_AFTER;
        let weak = Some(values(setting, "5"));
        for (other, expected) in [(Some("5"), 5), (Some("900"), 900), (None, 600)] {
            let other = other.map(|text| values(setting, text));
            let report = SettingsReport {
                level: 8,
                cluster: SettingValues::default(),
                files: [(NodeId::new(1), weak.clone()), (NodeId::new(2), other)].into(),
            };
            assert_eq!(report.present(setting), Some(Number(expected)));
            assert_eq!(report.differing(setting).len(), usize::from(expected != 5));
        }
    }

    #[test]
    fn wrong_values_are_refused_with_the_right_ones() {
        for (name, text, expected) in [
            ("audit", "yes", "true or false"),
            ("audit_days", "0", "30 to 36500, or never"),
            ("reclaim_after_seconds", "never", "1 to 31536000"),
            ("backup_keep", "-1", "1 to 100000"),
            ("profile", "4+0", "such as 4+2"),
            ("colour", "red", "there are audit, audit_days"),
        ] {
            let parsed = name.parse().and_then(|it: Setting| it.parse(text));
            let refused = parsed.unwrap_err().to_string();
            assert!(refused.contains(expected), "{refused}");
        }
    }
}
