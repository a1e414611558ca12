//! Backups of the metadata, outside the server's core: when they are written, where copies go, and what opens them.
//!
//! ```text
//! on a server    schedule.rs       writes backups when they are due, and removes old ones
//!                copier.rs         keeps the copies in S3 like the folder
//!                off_site.rs       lists those copies, for recoding
//! for a restore  source.rs         finds a backup in a folder or in S3, and opens it
//!                survivor.rs       makes a backup of a surviving server
//!                shard_check.rs    which of its objects could not be read
//!                kept_keys.rs      what an operator has kept: key files, or a recovery key
//!                recovery_key.rs   a recovery key and its shares as text
//! for both       s3_backups.rs     backups in a bucket
//! ```
//!
//! The format of a backup is in the crate `metadata-raft`.

pub(crate) mod copier;
pub(crate) mod kept_keys;
mod off_site;
pub(crate) mod recovery_key;
pub(crate) mod s3_backups;
pub(crate) mod schedule;
pub(crate) mod shard_check;
pub(crate) mod source;
pub(crate) mod survivor;

use metadata::KnownSettings;
use std::time::Duration;
use types::cluster_settings::Setting;
use types::wire::admin::SCHEDULED_BACKUP as SCHEDULED;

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
