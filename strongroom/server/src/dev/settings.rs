//! `cluster.toml` in the data folder of `strongroom dev`: the identity and shape of the cluster, which the first start
//! fixes, and settings that an operator may change between two starts.

use crate::role::random_cluster_id;
use crate::role::storage_part::{LOOK_THROUGH_SECONDS, SCRUB_DAYS, UpkeepArgs, check_seconds};
use anyhow::{Context, Result, ensure};
use host::files::{self, FileAccess};
use metadata::Pace;
use metadata::fallback_profile::closest_profile_for_server;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::fmt::Display;
use std::fs;
use std::path::Path;
use types::{ClusterId, NodeId, Profile};

/// The process is server 1 in every role.
pub(super) const DEV_NODE: NodeId = NodeId::new(1);

const DEFAULT_DISKS: u16 = 6;
const DEFAULT_PROFILE: &str = "4+2";
const TRIAL_RECLAIM_SECONDS: u32 = 10;

/// The flags that only the first start may choose.
#[derive(Clone, Copy, Default)]
pub(super) struct FixedFlags {
    pub(super) disks: Option<u16>,
    pub(super) profile: Option<Profile>,
    pub(super) metadata: Option<u16>,
    pub(super) trial: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClusterSettings {
    #[serde(serialize_with = "as_text", deserialize_with = "cluster_id")]
    pub(super) cluster: ClusterId,
    /// Number of folders that are disks. 0: the disks are in storage servers.
    pub(super) disks: u16,
    #[serde(serialize_with = "as_text", deserialize_with = "profile")]
    pub(super) profile: Profile,
    /// Number of metadata servers: one or three. The first clusters had one, and no such key.
    #[serde(default = "number::<u16, 1>")]
    pub(super) metadata: u16,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) trial: bool,
    #[serde(default = "number::<u32, 7>")]
    pub(super) abandoned_uploads_days: u32,
    #[serde(default = "number::<u32, 600>")]
    pub(super) reclaim_after_seconds: u32,
    look_through_seconds: Option<u32>,
    scrub_days: Option<u32>,
}

impl ClusterSettings {
    /// Reads the settings of a data folder, or makes them. Flags that contradict existing settings are refused.
    pub(super) fn load_or_make(data: &Path, flags: FixedFlags) -> Result<Self> {
        let path = data.join("cluster.toml");
        if !path.exists() {
            let made = Self::make(flags)?;
            let text = toml::to_string(&made)?;
            return files::write(&path, text.as_bytes(), FileAccess::Public).map(|()| made);
        }
        let read = || Self::check(toml::from_str(&fs::read_to_string(&path)?)?);
        let settings = read().with_context(|| format!("in {}", path.display()))?;
        let Self {
            disks,
            profile,
            metadata,
            ..
        } = settings;
        ensure!(
            flags.disks.is_none_or(|flag| flag == disks),
            "this cluster has {disks} disks; --disks cannot change that"
        );
        ensure!(
            flags.profile.is_none_or(|flag| flag == profile),
            "this cluster has the profile {profile}; --profile cannot change that"
        );
        ensure!(
            flags.metadata.is_none_or(|flag| flag == metadata),
            "this cluster has {metadata} metadata servers; --metadata cannot change that"
        );
        ensure!(
            settings.trial || !flags.trial,
            "{} was made without --trial, and may hold data that matters; name a new folder with --data",
            data.display()
        );
        Ok(settings)
    }

    fn make(flags: FixedFlags) -> Result<Self> {
        let disks = flags.disks.unwrap_or(DEFAULT_DISKS);
        let default = DEFAULT_PROFILE.parse()?;
        let fitting = closest_profile_for_server(disks.into(), default).unwrap_or(default);
        Self::check(Self {
            cluster: random_cluster_id()?,
            disks,
            profile: flags.profile.unwrap_or(fitting),
            metadata: flags.metadata.unwrap_or(1),
            trial: flags.trial,
            abandoned_uploads_days: 7,
            reclaim_after_seconds: match flags.trial {
                true => TRIAL_RECLAIM_SECONDS,
                false => 600,
            },
            look_through_seconds: Some(LOOK_THROUGH_SECONDS),
            scrub_days: Some(SCRUB_DAYS),
        })
    }

    pub(super) fn pace(&self) -> Pace {
        match self.trial {
            true => Pace::Trial,
            false => Pace::Normal,
        }
    }

    pub(super) fn upkeep(&self) -> UpkeepArgs {
        UpkeepArgs {
            look_through_seconds: self.look_through_seconds,
            scrub_days: self.scrub_days,
        }
    }

    fn check(self) -> Result<Self> {
        let (days, metadata) = (self.abandoned_uploads_days, self.metadata);
        ensure!(
            (1..=3650).contains(&days),
            "abandoned_uploads_days is {days}; it must be 1 to 3650"
        );
        ensure!(
            [1, 3].contains(&metadata),
            "metadata is {metadata}; it must be 1 or 3"
        );
        check_seconds("reclaim_after_seconds", self.reclaim_after_seconds)?;
        UpkeepArgs::default().config(&self.upkeep())?;
        let (disks, profile) = (self.disks, self.profile);
        ensure!(
            disks != 1,
            "one disk has no room for parity; use --disks 2 or more, which may be folders on one drive"
        );
        let shards = profile.total_shards();
        ensure!(
            disks == 0 || usize::from(disks) >= shards,
            "{profile} needs {shards} disks, one for each shard of a chunk, and there are {disks}"
        );
        Ok(self)
    }
}

/// The default of a key, for `serde`, which takes only functions.
fn number<T: From<u16>, const N: u16>() -> T {
    N.into()
}

fn as_text<S: Serializer>(value: &impl Display, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

fn cluster_id<'de, D: Deserializer<'de>>(from: D) -> Result<ClusterId, D::Error> {
    let id = ClusterId::parse(&String::deserialize(from)?);
    id.ok_or_else(|| Error::custom("cluster must be 32 hex digits"))
}

fn profile<'de, D: Deserializer<'de>>(from: D) -> Result<Profile, D::Error> {
    String::deserialize(from)?.parse().map_err(Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(disks: Option<u16>, profile: &str, metadata: Option<u16>, trial: bool) -> FixedFlags {
        FixedFlags {
            disks,
            profile: profile.parse().ok(),
            metadata,
            trial,
        }
    }

    /// The first start takes the profile that fits the disks, or says why none does.
    #[test]
    fn the_profile_fits_the_disks() {
        for (disks, profile, expected) in [
            (0, "", "4+2"),
            (1, "", "use --disks 2 or more"),
            (2, "", "1+1"),
            (3, "", "2+1"),
            (4, "", "2+2"),
            (12, "", "4+2"),
            (6, "8+3", "needs 11 disks"),
        ] {
            let made = ClusterSettings::make(flags(Some(disks), profile, None, false));
            let text = made.map_or_else(|error| error.to_string(), |made| made.profile.to_string());
            assert!(text.contains(expected), "{disks}: {text}");
        }
    }

    /// A trial stays one without the flag. No flag changes what the first start has fixed.
    #[test]
    fn settings_are_fixed_at_first_start() {
        for trial in [false, true] {
            let folder = tempfile::tempdir().unwrap();
            let start = |flags| ClusterSettings::load_or_make(folder.path(), flags).ok();
            let made = start(flags(None, "", None, trial)).unwrap();
            assert_eq!((made.disks, made.trial), (6, trial));
            for (later, is_accepted) in [
                (flags(Some(6), "4+2", Some(1), false), true),
                (flags(None, "", None, true), trial),
                (flags(Some(7), "", None, false), false),
                (flags(None, "2+1", None, false), false),
                (flags(None, "", Some(3), false), false),
            ] {
                assert_eq!(start(later), is_accepted.then_some(made));
            }
        }
    }

    /// The file of the first builds gets the defaults of a new one. Keys that were written by hand are checked.
    #[test]
    fn the_file_is_checked() {
        let folder = tempfile::tempdir().unwrap();
        let start = || ClusterSettings::load_or_make(folder.path(), FixedFlags::default()).ok();
        let made = start().unwrap();
        let first = format!("cluster = '{}'\ndisks = 6\nprofile = '4+2'\n", made.cluster);
        let with = |line: &str| {
            fs::write(folder.path().join("cluster.toml"), first.clone() + line).unwrap();
            start()
        };
        assert_eq!(
            with("look_through_seconds = 3600\nscrub_days = 7"),
            Some(made)
        );
        for (line, is_accepted) in [
            ("", true),
            ("abandoned_uploads_days = 30", true),
            ("abandoned_uploads_days = 0", false),
            ("scrub_days = 0", true),
            ("scrub_days = 366", false),
            ("metadata = 3", true),
            ("metadata = 2", false),
            ("reclaim_after_seconds = 0", false),
        ] {
            assert_eq!(with(line).is_some(), is_accepted, "{line}");
        }
    }
}
