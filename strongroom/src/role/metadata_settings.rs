//! Configuration of a metadata server.

use super::audit_sinks::{ArchiveConfig, SyslogConfig};
use super::process_config::required;
use super::read_config;
use super::shared_settings::SharedSettings;
use crate::backup::s3_backups::S3Place;
use crate::certificates::renewal;
use crate::server_folder::ServerFolder;
use anyhow::{Context, Result, bail, ensure};
use metadata::ServerConfig;
use metadata::raft::NodeConfig;
use metadata::store::SledConfig;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::cluster_settings::{MIN_AUDIT_DAYS, Setting, SettingValue, SettingValues};
use types::size::MIB;
use types::wire::admin::ServerSettings;
use types::{ByteCount, HostAddress, NodeId, Profile};

/// The keys of a metadata server, from its configuration file, the command line or the environment.
#[derive(Clone, Debug, Default, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MetadataArgs {
    /// The folder that `strongroom init` or `strongroom join` made
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    pub(crate) data: Option<PathBuf>,
    /// Address for other servers and for operators
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_LISTEN")]
    pub(crate) listen: Option<HostAddress>,
    /// Address of status, health and metrics, over mutual TLS
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADMIN")]
    pub(crate) admin: Option<HostAddress>,
    /// Address of `/healthz` and `/readyz` for everybody, over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_HEALTH")]
    pub(crate) health: Option<HostAddress>,
    /// How new buckets are coded, unless `strongroom settings` has a value
    #[arg(long, value_name = "K+M", env = "STRONGROOM_PROFILE")]
    #[serde(default, with = "profile_text")]
    pub(crate) profile: Option<Profile>,
    /// Seconds after which unfinished multipart uploads expire, while the cluster runs [default: 604800]
    #[arg(
        long,
        value_name = "SECONDS",
        env = "STRONGROOM_ABANDONED_AFTER_SECONDS"
    )]
    pub(crate) abandoned_after_seconds: Option<u64>,
    /// Seconds after which deleted data leaves the disks, while the cluster runs [default: 600]
    #[arg(long, value_name = "SECONDS", env = "STRONGROOM_RECLAIM_AFTER_SECONDS")]
    pub(crate) reclaim_after_seconds: Option<u64>,
    /// Days before the certificate expires when it is renewed; 0: never [default: 30]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_RENEW_BEFORE_DAYS")]
    pub(crate) renew_before_days: Option<u32>,
    /// The folder in which backups of the metadata are written [default: `backups` in the server's folder]
    #[arg(long, value_name = "DIR", env = "STRONGROOM_BACKUPS")]
    pub(crate) backups: Option<PathBuf>,
    /// Hours after which the leader writes the next backup by itself; 0: never [default: 0; `strongroom init` sets 24]
    #[arg(long, value_name = "HOURS", env = "STRONGROOM_BACKUP_HOURS")]
    pub(crate) backup_hours: Option<u32>,
    /// How many of these backups stay [default: 7]
    #[arg(long, value_name = "N", env = "STRONGROOM_BACKUP_KEEP")]
    pub(crate) backup_keep: Option<u32>,
    /// Where they are copied to, such as s3://backups/site-1, at the endpoint in AWS_ENDPOINT_URL [default: nowhere]
    #[arg(long, value_name = "URL", env = "STRONGROOM_BACKUP_S3")]
    pub(crate) backup_s3: Option<String>,
    /// Memory for rows; other rows are read from disk [default: 1024]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_ROW_CACHE_MIB")]
    pub(crate) row_cache_mib: Option<u64>,
    /// Size of one file of the log; with less than twice as much free space, writes are refused [default: 64]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_LOG_FILE_MIB")]
    pub(crate) log_file_mib: Option<u64>,
    /// A snapshot is written once the log since the last one is longer than this and than that snapshot [default: 64]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_SNAPSHOT_AFTER_MIB")]
    pub(crate) snapshot_after_mib: Option<u64>,
    /// Log entries that are kept after a snapshot, for servers that are behind [default: 100000]
    #[arg(long, value_name = "ENTRIES", env = "STRONGROOM_KEEP_ENTRIES")]
    pub(crate) keep_entries: Option<u64>,
    /// Record who reads and changes what before it is answered (true or false); `strongroom audit` shows it [default:
    /// false]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_AUDIT")]
    pub(crate) audit: Option<bool>,
    /// Days after which these records are removed, at least 30 [default: never]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_AUDIT_DAYS")]
    pub(crate) audit_days: Option<u64>,
    /// Send them to this syslog server over TLS, such as siem.example.org:6514 [default: nowhere]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_AUDIT_SYSLOG")]
    pub(crate) audit_syslog: Option<HostAddress>,
    /// The authority that signed the syslog server's certificate, in PEM
    #[arg(long, value_name = "FILE", env = "STRONGROOM_AUDIT_SYSLOG_CA")]
    pub(crate) audit_syslog_ca: Option<PathBuf>,
    /// The certificate to show to the syslog server, with its key, in PEM [default: none]
    #[arg(long, value_name = "FILE", env = "STRONGROOM_AUDIT_SYSLOG_CERTIFICATE")]
    pub(crate) audit_syslog_certificate: Option<PathBuf>,
    /// Archive them as locked Parquet files in this bucket of the cluster, such as `https://node1:9443/audit` [default:
    /// nowhere]
    #[arg(long, value_name = "URL", env = "STRONGROOM_AUDIT_ARCHIVE")]
    pub(crate) audit_archive: Option<String>,
    /// The user who owns that bucket. The archive gets the label of this user's access key
    #[arg(long, value_name = "NAME", env = "STRONGROOM_AUDIT_ARCHIVE_USER")]
    pub(crate) audit_archive_user: Option<String>,
}

impl MetadataArgs {
    /// The keys that are the same on every server.
    pub(crate) fn from_settings(settings: ServerSettings) -> Self {
        Self {
            profile: Some(settings.profile),
            abandoned_after_seconds: Some(settings.abandoned_after_seconds),
            reclaim_after_seconds: Some(settings.reclaim_after_seconds),
            backup_hours: Some(24),
            ..Self::default()
        }
    }

    /// The values of the keys that are also settings of the cluster.
    pub(crate) fn setting_values(&self) -> Result<SettingValues> {
        let mut values = SettingValues::default();
        // Without its key, a server makes no backups.
        values.set(Setting::BACKUP_HOURS, SettingValue::Never);
        let keys = toml::Table::try_from(self).context("encoding the keys")?;
        for &setting in Setting::ALL {
            let text = keys.get(setting.name).map(|value| match value.as_str() {
                Some(text) => text.to_owned(),
                None => value.to_string(),
            });
            if let Some(value) = text.and_then(|text| setting.parse_unbounded(&text)) {
                values.set(setting, value);
            }
        }
        Ok(values)
    }

    /// These keys, and those of `other` that are not set here.
    pub(crate) fn or(self, other: Self) -> Self {
        macro_rules! each {
            ($($key:ident),*) => {
                Self { $($key: self.$key.or(other.$key)),* }
            };
        }
        each!(
            data,
            listen,
            admin,
            health,
            profile,
            abandoned_after_seconds,
            reclaim_after_seconds,
            renew_before_days,
            backups,
            backup_hours,
            backup_keep,
            backup_s3,
            row_cache_mib,
            log_file_mib,
            snapshot_after_mib,
            keep_entries,
            audit,
            audit_days,
            audit_syslog,
            audit_syslog_ca,
            audit_syslog_certificate,
            audit_archive,
            audit_archive_user
        )
    }
}

/// A profile as people write it: `4+2`.
mod profile_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::Profile;

    pub(super) fn serialize<S: Serializer>(
        profile: &Option<Profile>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        match profile {
            Some(profile) => to.collect_str(profile),
            None => to.serialize_none(),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Profile>, D::Error> {
        let text = Option::<String>::deserialize(from)?;
        let profile = text.map(|text| text.parse()).transpose();
        profile.map_err(D::Error::custom)
    }
}

/// The checked configuration.
pub(crate) struct MetadataSettings {
    pub(crate) home: ServerFolder,
    pub(crate) listen: HostAddress,
    pub(crate) admin: HostAddress,
    pub(crate) health: Option<HostAddress>,
    pub(crate) settings: ServerSettings,
    pub(crate) shared: SharedSettings,
    pub(crate) backups: Option<PathBuf>,
    pub(crate) backup_s3: Option<S3Place>,
    pub(crate) sizes: LogSizes,
    pub(crate) renew_before_days: u32,
    pub(super) syslog: Option<SyslogConfig>,
    pub(super) archive: Option<ArchiveConfig>,
}

impl MetadataSettings {
    /// Reads the configuration file. `keys` take precedence over it.
    pub(crate) fn read(file: Option<&Path>, keys: MetadataArgs) -> Result<Self> {
        Self::check(keys.or(read_config(file)?))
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
        // A server that makes no backups by its file may have 0 here. It must keep some once the cluster asks for them.
        let has_backups = keys.backup_hours > Some(0) || keys.backup_s3.is_some();
        ensure!(
            keys.backup_keep.take_if(|keep| *keep == 0).is_none() || !has_backups,
            "backup_keep is 0; it must be at least 1"
        );
        let shared = SharedSettings::of_server(&keys);
        let s3 = keys.backup_s3.as_deref().map(str::parse).transpose();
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
            )?,
            renew_before_days: keys
                .renew_before_days
                .unwrap_or(renewal::DEFAULT_RENEW_BEFORE_DAYS),
            syslog: syslog.transpose()?,
            archive: archive.transpose()?,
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

/// With fewer, every follower that pauses would have to wait for a snapshot.
const MIN_KEPT_ENTRIES: u64 = 100;

/// Sizes of the log and of the cache of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogSizes {
    file: ByteCount,
    snapshot_after: ByteCount,
    keep_entries: u64,
    cache: SledConfig,
}

impl Default for LogSizes {
    fn default() -> Self {
        let default = NodeConfig::new(NodeId::new(0));
        Self {
            file: default.log_file,
            snapshot_after: default.snapshot_after,
            keep_entries: default.keep_entries,
            cache: SledConfig {
                cache: ByteCount::new(ROW_CACHE_MIB * MIB),
            },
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
        })
    }

    pub(super) fn cache(self) -> SledConfig {
        self.cache
    }

    pub(super) fn raft_config(self, node: NodeId) -> NodeConfig {
        NodeConfig {
            log_file: self.file,
            snapshot_after: self.snapshot_after,
            keep_entries: self.keep_entries,
            ..NodeConfig::new(node)
        }
    }
}

fn row_cache(mib: u64) -> Result<SledConfig> {
    ensure!(
        (16..=1 << 20).contains(&mib),
        "row_cache_mib is {mib}; it must be 16 to 1048576"
    );
    let cache = ByteCount::new(mib * MIB);
    Ok(SledConfig { cache })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each setting of the cluster gets its value from the key of the same name.
    #[test]
    fn keys_are_values_of_settings() {
        let text = "audit = true\naudit_days = 90\nreclaim_after_seconds = 0\nabandoned_after_seconds = 5\n\
                    backup_hours = 0\nbackup_keep = 3\nprofile = '2+1'";
        let keys: MetadataArgs = toml::from_str(text).unwrap();
        let values = keys.setting_values().unwrap();
        let shown = |setting: &Setting| values.get(*setting).unwrap().to_string();
        let shown: Vec<_> = Setting::ALL.iter().map(shown).collect();
        assert_eq!(shown, ["true", "90", "0", "5", "never", "3", "2+1"]);
    }

    /// Every size has a default. A size that is out of bounds is refused by the name of its key.
    #[test]
    fn sizes_are_bounded() {
        let default = LogSizes::new(None, None, None, None).unwrap();
        assert_eq!(default, LogSizes::default());
        let set = LogSizes::new(Some(1), Some(1024), Some(100), Some(16)).unwrap();
        assert_eq!(set.cache().cache, ByteCount::new(16 * MIB));
        let on = set.raft_config(NodeId::new(3));
        assert_eq!(on.node, NodeId::new(3));
        assert_eq!(on.log_file, ByteCount::new(MIB));
        assert_eq!(on.snapshot_after, ByteCount::new(1024 * MIB));
        assert_eq!(on.keep_entries, 100);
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
