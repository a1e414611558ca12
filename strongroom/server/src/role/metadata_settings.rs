//! Configuration of a metadata server.

use super::audit_sinks::{ArchiveConfig, SyslogConfig};
use super::metadata_args::{BACKUP_HOURS, MetadataArgs};
use super::process_config::required;
use super::shared_settings::SharedSettings;
use crate::backup::s3_backups::S3Place;
use crate::certificates::renewal;
use anyhow::{Context, Result, bail, ensure};
use host::config_file::read_config;
use host::server_folder::ServerFolder;
use messages::admin::ServerSettings;
use messages::row_cache::RowEngine;
use metadata::ServerConfig;
use metadata::raft::NodeConfig;
use metadata::store::RowCacheConfig;
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::cluster_settings::MIN_AUDIT_DAYS;
use types::size::MIB;
use types::{ByteCount, HostAddress, NodeId};

/// The checked configuration.
pub struct MetadataSettings {
    pub home: ServerFolder,
    pub listen: HostAddress,
    pub admin: HostAddress,
    pub health: Option<HostAddress>,
    pub settings: ServerSettings,
    pub(crate) shared: SharedSettings,
    pub backups: Option<PathBuf>,
    pub backup_s3: Option<S3Place>,
    pub(crate) sizes: LogSizes,
    pub(crate) renew_before_days: u32,
    pub(super) syslog: Option<SyslogConfig>,
    pub(super) archive: Option<ArchiveConfig>,
    pub(super) audit_s3: Option<S3Place>,
}

impl MetadataSettings {
    /// Reads the configuration file. `keys` take precedence over it.
    pub fn read(file: Option<&Path>, keys: MetadataArgs) -> Result<Self> {
        let mut settings = Self::check(keys.or(read_config(file)?))?;
        // `dev` has no file.
        if file.is_some() {
            let keys = &mut settings.shared.keys;
            keys.backup_hours.get_or_insert(BACKUP_HOURS);
        }
        Ok(settings)
    }

    fn check(mut keys: MetadataArgs) -> Result<Self> {
        let profile = required("profile", keys.profile)?;
        let usual = ServerConfig::new(profile);
        // Backups carry these two, so that a restore need not guess them.
        let (abandoned, reclaim) = (
            &mut keys.abandoned_after_seconds,
            &mut keys.reclaim_after_seconds,
        );
        let settings = ServerSettings {
            profile,
            abandoned_after_seconds: *abandoned.get_or_insert(usual.abandoned_after.as_secs()),
            reclaim_after_seconds: *reclaim.get_or_insert(usual.reclaim_after.as_secs()),
        };
        if let Some(days @ ..MIN_AUDIT_DAYS) = keys.audit_days {
            bail!("audit_days is {days}; it must be at least {MIN_AUDIT_DAYS}");
        }
        ensure!(
            keys.heal_after_seconds != Some(0),
            "heal_after_seconds is 0; it must be at least 1. To turn healing off: strongroom settings set \
             heal_after_seconds never"
        );
        // A server that makes no backups by its file may have 0 here. It must keep some once the cluster asks for them.
        let has_backups = keys.backup_hours > Some(0) || keys.backup_s3.is_some();
        ensure!(
            keys.backup_keep.take_if(|keep| *keep == 0).is_none() || !has_backups,
            "backup_keep is 0; it must be at least 1"
        );
        let shared = SharedSettings::of_server(&keys);
        let s3 = keys.backup_s3.as_deref().map(str::parse).transpose();
        let audit_s3 = keys.audit_s3.as_deref().map(str::parse).transpose();
        let syslog = keys.audit_syslog.map(|address| {
            anyhow::Ok(SyslogConfig {
                address,
                ca: required("audit_syslog_ca", keys.audit_syslog_ca)?,
                certificate: keys.audit_syslog_certificate,
            })
        });
        let archive = keys.audit_archive.map(|url| {
            ArchiveConfig::new(
                &url,
                required("audit_archive_user", keys.audit_archive_user)?,
            )
        });
        Ok(Self {
            shared,
            health: keys.health,
            backups: keys.backups,
            backup_s3: s3.context("in backup_s3")?,
            sizes: LogSizes::new(
                keys.log_file_mib,
                keys.snapshot_after_mib,
                keys.keep_entries,
                keys.row_cache_mib,
            )?
            .with_engine(keys.row_engine),
            renew_before_days: keys
                .renew_before_days
                .unwrap_or(renewal::DEFAULT_RENEW_BEFORE_DAYS),
            syslog: syslog.transpose()?,
            archive: archive.transpose()?,
            audit_s3: audit_s3.context("in audit_s3")?,
            home: ServerFolder::at(&required("data", keys.data)?)?,
            listen: required("listen", keys.listen)?,
            admin: required("admin", keys.admin)?,
            settings,
        })
    }
}

/// The service's configuration from the settings that are the same on every server.
pub(crate) fn server_config(settings: ServerSettings) -> ServerConfig {
    ServerConfig {
        abandoned_after: Duration::from_secs(settings.abandoned_after_seconds),
        reclaim_after: Duration::from_secs(settings.reclaim_after_seconds),
        ..ServerConfig::new(settings.profile)
    }
}

/// The default of `row_cache_mib`: enough for the rows of about a million objects.
const ROW_CACHE_MIB: u64 = 1024;
/// Beside a small row cache, the log's cache has this part of its size, but at least the minimum.
const LOG_CACHE_DIVISOR: u64 = 16;
const MIN_LOG_CACHE: u64 = 8 * MIB;

/// With fewer, every follower that pauses would have to wait for a snapshot.
const MIN_KEPT_ENTRIES: u64 = 100;

/// Sizes of the log and of the cache of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogSizes {
    pub(super) file: ByteCount,
    snapshot_after: ByteCount,
    keep_entries: u64,
    cache: ByteCount,
    engine: Option<RowEngine>,
}

impl Default for LogSizes {
    fn default() -> Self {
        let default = NodeConfig::new(NodeId::new(0));
        Self {
            file: default.log_file,
            snapshot_after: default.snapshot_after,
            keep_entries: default.keep_entries,
            cache: ByteCount::new(ROW_CACHE_MIB * MIB),
            engine: None,
        }
    }
}

impl LogSizes {
    /// From these keys; each has a default.
    pub(super) fn new(
        file_mib: Option<u64>,
        snapshot_after_mib: Option<u64>,
        keep_entries: Option<u64>,
        row_cache_mib: Option<u64>,
    ) -> Result<Self> {
        let default = Self::default();
        let mib = |key: &str, size: Option<u64>, default: ByteCount| match size {
            None => Ok(default),
            Some(size) if (1..=1024).contains(&size) => Ok(ByteCount::new(size * MIB)),
            Some(size) => bail!("{key} is {size}; it must be 1 to 1024"),
        };
        let keep_entries = keep_entries.unwrap_or(default.keep_entries);
        ensure!(
            keep_entries >= MIN_KEPT_ENTRIES,
            "keep_entries is {keep_entries}; it must be at least {MIN_KEPT_ENTRIES}"
        );
        Ok(Self {
            file: mib("log_file_mib", file_mib, default.file)?,
            snapshot_after: mib(
                "snapshot_after_mib",
                snapshot_after_mib,
                default.snapshot_after,
            )?,
            keep_entries,
            cache: row_cache(row_cache_mib.unwrap_or(ROW_CACHE_MIB))?,
            engine: None,
        })
    }

    fn with_engine(self, engine: Option<RowEngine>) -> Self {
        Self { engine, ..self }
    }

    pub(super) fn cache(self, rows: &Path, log: &Path) -> Result<RowCacheConfig> {
        let engine = self
            .engine
            .map_or_else(|| super::row_engine::suitable(rows, log), Ok)?;
        Ok(RowCacheConfig {
            engine,
            cache: self.cache,
        })
    }

    /// Whether an operator has lowered the row cache, which shows that memory is scarce.
    pub(super) fn has_small_cache(self) -> bool {
        self.cache < Self::default().cache
    }

    pub(super) fn raft_config(self, node: NodeId) -> NodeConfig {
        let default = NodeConfig::new(node);
        let log_cache = (self.cache.get() / LOG_CACHE_DIVISOR).max(MIN_LOG_CACHE);
        NodeConfig {
            log_cache: ByteCount::new(log_cache).min(default.log_cache),
            log_file: self.file,
            snapshot_after: self.snapshot_after,
            keep_entries: self.keep_entries,
            ..default
        }
    }
}

fn row_cache(mib: u64) -> Result<ByteCount> {
    ensure!(
        (16..=1 << 20).contains(&mib),
        "row_cache_mib is {mib}; it must be 16 to 1048576"
    );
    Ok(ByteCount::new(mib * MIB))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::cluster_settings::Setting;

    /// Each setting of the cluster gets its value from the key of the same name.
    #[test]
    fn keys_are_values_of_settings() {
        let text = "audit = true\naudit_days = 90\nreclaim_after_seconds = 0\nabandoned_after_seconds = 5\n\
                    backup_hours = 0\nbackup_keep = 3\nprofile = '2+1'\nspinning_profile = '8+3'\n\
                    heal_after_seconds = 7\nadmit_empty_disks = true";
        let keys: MetadataArgs = toml::from_str(text).unwrap();
        let values = keys.setting_values().unwrap();
        let shown = |setting: &Setting| values.get(*setting).unwrap().to_string();
        // This setting has no key: only the cluster has a value.
        assert!(toml::from_str::<MetadataArgs>("metadata_on_disks = true").is_err());
        let with_key = Setting::ALL
            .iter()
            .filter(|it| **it != Setting::METADATA_ON_DISKS);
        let shown: Vec<_> = with_key.map(shown).collect();
        assert_eq!(
            shown,
            [
                "true", "90", "0", "5", "never", "3", "8+3", "2+1", "7", "true"
            ]
        );
    }

    /// Every size has a default. A size that is out of bounds is refused by the name of its key.
    #[test]
    fn sizes_are_bounded() {
        let default = LogSizes::new(None, None, None, None).unwrap();
        assert_eq!(default, LogSizes::default());
        let set = LogSizes::new(Some(1), Some(1024), Some(100), Some(16)).unwrap();
        assert_eq!(set.cache, ByteCount::new(16 * MIB));
        let on = set.raft_config(NodeId::new(3));
        assert_eq!(on.node, NodeId::new(3));
        assert_eq!(on.log_file, ByteCount::new(MIB));
        assert_eq!(on.snapshot_after, ByteCount::new(1024 * MIB));
        assert_eq!(on.keep_entries, 100);
        assert_eq!(on.log_cache, ByteCount::new(8 * MIB));
        assert_eq!(
            default.raft_config(on.node).log_cache,
            ByteCount::new(64 * MIB)
        );
        assert!(set.has_small_cache() && !default.has_small_cache());
        for (file, after, keep, expected) in [
            (
                Some(0),
                None,
                None,
                "log_file_mib is 0; it must be 1 to 1024",
            ),
            (None, Some(1025), None, "snapshot_after_mib is 1025"),
            (
                None,
                None,
                Some(99),
                "keep_entries is 99; it must be at least 100",
            ),
        ] {
            let refused = LogSizes::new(file, after, keep, None)
                .unwrap_err()
                .to_string();
            assert!(refused.contains(expected), "{refused}");
        }
        for wrong in [0, 15, (1 << 20) + 1, u64::MAX] {
            let refused = LogSizes::new(None, None, None, Some(wrong)).unwrap_err();
            let expected = format!("row_cache_mib is {wrong}; it must be 16 to 1048576");
            assert_eq!(refused.to_string(), expected);
        }
    }
}
