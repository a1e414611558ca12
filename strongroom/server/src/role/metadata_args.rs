//! The keys of a metadata server, before they are checked.

use anyhow::{Context, Result};
use messages::admin::ServerSettings;
use messages::row_cache::RowEngine;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::{HostAddress, Profile};

/// The keys of a metadata server, from its configuration file, the command line or the environment.
#[derive(Clone, Debug, Default, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetadataArgs {
    /// The folder that `strongroom init` or `strongroom join` made
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    pub data: Option<PathBuf>,
    /// Address for other servers and for operators
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_LISTEN")]
    pub listen: Option<HostAddress>,
    /// Address of status, health and metrics, over mutual TLS
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADMIN")]
    pub admin: Option<HostAddress>,
    /// Address of `/healthz` and `/readyz` for everybody, over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_HEALTH")]
    pub health: Option<HostAddress>,
    /// How new buckets are coded, unless `strongroom settings` has a value
    #[arg(long, value_name = "K+M", env = "STRONGROOM_PROFILE")]
    #[serde(default, with = "profile_text")]
    pub profile: Option<Profile>,
    /// How data on spinning disks is coded, unless `strongroom settings` has a value [default: as by --profile]
    #[arg(long, value_name = "K+M", env = "STRONGROOM_SPINNING_PROFILE")]
    #[serde(default, with = "profile_text")]
    pub spinning_profile: Option<Profile>,
    /// Seconds after which unfinished multipart uploads expire, while the cluster runs [default: 604800]
    #[arg(
        long,
        value_name = "SECONDS",
        env = "STRONGROOM_ABANDONED_AFTER_SECONDS"
    )]
    pub abandoned_after_seconds: Option<u64>,
    /// Seconds after which deleted data leaves the disks, while the cluster runs [default: 600]
    #[arg(long, value_name = "SECONDS", env = "STRONGROOM_RECLAIM_AFTER_SECONDS")]
    pub reclaim_after_seconds: Option<u64>,
    /// Seconds for which a disk may be offline before other disks rebuild it, while the cluster runs [default: 900]
    #[arg(long, value_name = "SECONDS", env = "STRONGROOM_HEAL_AFTER_SECONDS")]
    pub heal_after_seconds: Option<u64>,
    /// Let storage servers admit an empty disk that is mounted at one of their folders (true or false) [default: false]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_ADMIT_EMPTY_DISKS")]
    pub admit_empty_disks: Option<bool>,
    /// Days before the certificate expires when it is renewed; 0: never [default: 30]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_RENEW_BEFORE_DAYS")]
    pub renew_before_days: Option<u32>,
    /// The folder in which backups of the metadata are written [default: `backups` in the server's folder]
    #[arg(long, value_name = "DIR", env = "STRONGROOM_BACKUPS")]
    pub backups: Option<PathBuf>,
    /// Hours after which the leader writes the next backup by itself; 0: never [default: 24; in `dev` 0]
    #[arg(long, value_name = "HOURS", env = "STRONGROOM_BACKUP_HOURS")]
    pub backup_hours: Option<u32>,
    /// How many of these backups stay [default: 7]
    #[arg(long, value_name = "N", env = "STRONGROOM_BACKUP_KEEP")]
    pub backup_keep: Option<u32>,
    /// Where they are copied to, such as s3://backups/site-1, at the endpoint in AWS_ENDPOINT_URL [default: nowhere]
    #[arg(long, value_name = "URL", env = "STRONGROOM_BACKUP_S3")]
    pub backup_s3: Option<String>,
    /// What stores the rows: sled, or lsm for millions of objects; a start moves them to it [default: the present one, and lsm once they outgrow sled]
    #[arg(long, value_name = "sled|lsm", env = "STRONGROOM_ROW_ENGINE")]
    pub row_engine: Option<RowEngine>,
    /// Memory for rows; other rows are read from disk [default: 1024]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_ROW_CACHE_MIB", value_parser = host::size::parse_mib)]
    pub row_cache_mib: Option<u64>,
    /// Size of one file of the log; with less than twice as much free space, writes are refused [default: 64]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_LOG_FILE_MIB", value_parser = host::size::parse_mib)]
    pub log_file_mib: Option<u64>,
    /// A snapshot is written once the log since the last one is longer than this [default: 64]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_SNAPSHOT_AFTER_MIB", value_parser = host::size::parse_mib)]
    pub snapshot_after_mib: Option<u64>,
    /// Log entries that are kept after a snapshot, for servers that are behind [default: 100000]
    #[arg(long, value_name = "ENTRIES", env = "STRONGROOM_KEEP_ENTRIES")]
    pub keep_entries: Option<u64>,
    /// Record who reads and changes what before it is answered (true or false); `strongroom audit` shows it. Once it
    /// is on, only two operators turn it off [default: true]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_AUDIT")]
    pub audit: Option<bool>,
    /// Days after which these records are removed, at least 30 [default: never]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_AUDIT_DAYS")]
    pub audit_days: Option<u64>,
    /// Send them to this syslog server over TLS, such as siem.example.org:6514 [default: nowhere]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_AUDIT_SYSLOG")]
    pub audit_syslog: Option<HostAddress>,
    /// The authority that signed the syslog server's certificate, in PEM
    #[arg(long, value_name = "FILE", env = "STRONGROOM_AUDIT_SYSLOG_CA")]
    pub audit_syslog_ca: Option<PathBuf>,
    /// The certificate to show to the syslog server, with its key, in PEM [default: none]
    #[arg(long, value_name = "FILE", env = "STRONGROOM_AUDIT_SYSLOG_CERTIFICATE")]
    pub audit_syslog_certificate: Option<PathBuf>,
    /// Archive them as locked Parquet files in this bucket of the cluster, such as `https://node1:9443/audit` [default:
    /// nowhere]
    #[arg(long, value_name = "URL", env = "STRONGROOM_AUDIT_ARCHIVE")]
    pub audit_archive: Option<String>,
    /// The user who owns that bucket. The archive gets the label of this user's access key
    #[arg(long, value_name = "NAME", env = "STRONGROOM_AUDIT_ARCHIVE_USER")]
    pub audit_archive_user: Option<String>,
    /// Copy finished files of the audit trail to this locked bucket of another store, such as `s3://trails/site-1`
    /// [default: nowhere]
    #[arg(long, value_name = "URL", env = "STRONGROOM_AUDIT_S3")]
    pub audit_s3: Option<String>,
}

/// The default of `backup_hours` for a server with a configuration file.
pub(super) const BACKUP_HOURS: u32 = 24;

impl MetadataArgs {
    /// The keys that are the same on every server.
    pub fn from_settings(settings: ServerSettings) -> Self {
        Self {
            profile: Some(settings.profile),
            abandoned_after_seconds: Some(settings.abandoned_after_seconds),
            reclaim_after_seconds: Some(settings.reclaim_after_seconds),
            backup_hours: Some(BACKUP_HOURS),
            ..Self::default()
        }
    }

    /// The values of the keys that are also settings of the cluster.
    pub(crate) fn setting_values(&self) -> Result<SettingValues> {
        let mut values = SettingValues::default();
        // `dev` makes no backups unless it is asked to.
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
    pub fn or(self, other: Self) -> Self {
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
            spinning_profile,
            abandoned_after_seconds,
            reclaim_after_seconds,
            heal_after_seconds,
            admit_empty_disks,
            renew_before_days,
            backups,
            backup_hours,
            backup_keep,
            backup_s3,
            row_engine,
            row_cache_mib,
            log_file_mib,
            snapshot_after_mib,
            keep_entries,
            audit,
            audit_days,
            audit_syslog,
            audit_syslog_ca,
            audit_syslog_certificate,
            audit_s3,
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
