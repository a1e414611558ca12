//! Backups of the metadata, outside the server's core: when they are written, and where copies go.
//!
//! ```text
//! schedule.rs     writes backups when they are due, and removes old ones
//! copier.rs       keeps the copies in S3 like the folder
//! off_site.rs     lists those copies, for recoding
//! s3_backups.rs   backups in a bucket
//! ```
//!
//! The format of a backup is in the crate `metadata-raft`. The crate `recovery-commands` opens backups.

pub(crate) mod copier;
mod off_site;
pub mod s3_backups;
pub(crate) mod schedule;

use messages::admin::SCHEDULED_BACKUP as SCHEDULED;
use metadata::KnownSettings;
use std::time::Duration;
use types::cluster_settings::Setting;

/// How many scheduled backups are kept.
fn kept_backups(settings: &KnownSettings) -> usize {
    let keep = settings.number(Setting::BACKUP_KEEP);
    keep.and_then(|keep| keep.try_into().ok())
        .unwrap_or(usize::MAX)
}

/// Tests do not wait for a minute.
fn interval(usual: Duration) -> Duration {
    #[cfg(debug_assertions)]
    if std::env::var_os("STRONGROOM_TEST_BACKUPS").is_some() {
        return Duration::from_secs(1);
    }
    usual
}
