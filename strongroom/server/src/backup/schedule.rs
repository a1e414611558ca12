//! Backups of the metadata by schedule: the settings `backup_hours` and `backup_keep`.
//!
//! ```text
//! a backup is due, and this server leads --> write one --> remove the oldest ones
//! ```
//!
//! Every server looks at its own folder, so a new leader soon has a backup, too. Backups that an operator has made are
//! never removed. They hold no shards, so they count for the age only below feature level 12.

use super::{SCHEDULED, interval, kept_backups};
use anyhow::{Context, Result, bail};
use host::date::now;
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::AdminService;
use messages::admin::BackupProgress;
use messages::metadata::WallTime;
use messages::recovery::RecoveryStatus;
use metadata::raft::{ClusterHistory, stored_backups};
use metadata::{Backups, Registrar};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use time::OffsetDateTime;
use tokio::time::Instant;
use types::cluster_settings::Setting;

/// Between two looks whether a backup is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// After a backup that failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// How long a backup waits for a folder that is away.
const WAIT_FOR_FOLDER: Duration = Duration::from_secs(300);

pub(crate) struct BackupSchedule {
    folder: PathBuf,
    away_since: Option<Instant>,
}

impl Job<Registrar> for BackupSchedule {
    async fn step(&mut self, registrar: &Arc<Registrar>, _: &Turn) -> Result<Outcome, Failure> {
        self.follow(registrar).await.map_err(|error| {
            let error = format!("{error:#}");
            tracing::error!(
                error,
                "the scheduled backup failed, and will be tried again"
            );
            registrar
                .backups()
                .record_backup_failure(Some(error.clone()));
            error.into()
        })
    }
}

impl BackupSchedule {
    /// Starts to follow the schedule.
    pub(crate) fn start(folder: PathBuf, registrar: &Arc<Registrar>) {
        let retry = interval(RETRY_INTERVAL);
        let schedule = Schedule::every(interval(CHECK_INTERVAL))
            .pause_first()
            .retry_after(retry, retry);
        let job = Self {
            folder,
            away_since: None,
        };
        registrar
            .server()
            .jobs()
            .start(Backups::BACKUP_JOB, schedule, registrar, job);
    }

    async fn follow(&mut self, registrar: &Registrar) -> Result<Outcome> {
        // Until older data is raised, its operator may need the backups of the earlier version.
        if !registrar.server().core.is_serving() {
            return Ok(Outcome::Idle);
        }
        // Without a leader there is no answer, and nobody to write a backup.
        let status = registrar.backups().look_at_backups().await;
        let hours = registrar
            .server()
            .core
            .known_settings()
            .number(Setting::BACKUP_HOURS);
        let (Ok(status), Some(hours)) = (status, hours) else {
            return Ok(Outcome::Idle);
        };
        // A backup in a bare mount point would be hidden once the share is back.
        let is_away = status.backups.unlisted.is_some();
        self.away_since = is_away.then(|| self.away_since.unwrap_or_else(Instant::now));
        if self
            .away_since
            .is_some_and(|since| since.elapsed() < interval(WAIT_FOR_FOLDER))
        {
            return Ok(Outcome::waiting("their folder is away"));
        }
        let every = Duration::from_secs(hours * 3600);
        if !registrar.leads() {
            return Ok(Outcome::Idle);
        }
        let hold_needs_backup = registrar.server().recovery.hold_needs_backup().await;
        if hold_needs_backup != Ok(true) && !is_due(&status, every, now()?) {
            return Ok(Outcome::Idle);
        }
        write(registrar, &name_at(OffsetDateTime::now_utc())).await?;
        let Some(keep) = kept_at_removal(registrar).await else {
            return Ok(Outcome::Idle);
        };
        let removed = remove_oldest(&self.folder, registrar.backups().history()?, keep);
        removed.with_context(|| format!("removing old backups in {}", self.folder.display()))?;
        Ok(Outcome::Idle)
    }
}

/// How many backups are kept, if older ones may go now. None go without a quorum, since the setting may have changed,
/// or while deletions are held, since the restore may have to be repeated with another backup.
pub(super) async fn kept_at_removal(registrar: &Registrar) -> Option<usize> {
    let keep = kept_backups(registrar.server().core.current_settings().await.ok()?);
    (!registrar.backups().may_hold_deletions()).then_some(keep)
}

fn is_due(status: &RecoveryStatus, every: Duration, now: WallTime) -> bool {
    let (Some(newest), kept) = (&status.backups.newest, &status.keys) else {
        return true;
    };
    // A backup from the future would put off the next one for ever.
    let age = now
        .0
        .checked_sub(newest.written.0)
        .map(Duration::from_millis);
    // The recovery key has to reach the ring key in use: storage servers note under it who has access.
    let lacks_keys = kept.recovery_key.is_some()
        && (newest.recovery_key, newest.ring) != (kept.recovery_key, kept.ring);
    lacks_keys || age.is_none_or(|age| age >= every)
}

/// `scheduled-2026-01-31-020007`.
fn name_at(now: OffsetDateTime) -> String {
    let (date, hour, minute, second) = (now.date(), now.hour(), now.minute(), now.second());
    format!("{SCHEDULED}{date}-{hour:02}{minute:02}{second:02}")
}

async fn write(registrar: &Registrar, name: &str) -> Result<()> {
    let by = registrar
        .backups()
        .begin_scheduled_backup(name.to_owned())?;
    loop {
        match registrar.backed_up(by, name.to_owned()).await? {
            BackupProgress::Writing { .. } => {}
            BackupProgress::Written(_) => return Ok(()),
            BackupProgress::Failed(why) => bail!("{why}"),
        }
    }
}

/// Removes scheduled backups but for the newest ones.
fn remove_oldest(folder: &Path, history: ClusterHistory, keep: usize) -> io::Result<()> {
    let mut backups = stored_backups(folder)?;
    backups.retain(|backup| backup.name.starts_with(SCHEDULED) && history.includes(&backup.about));
    let surplus = backups.len().saturating_sub(keep);
    for backup in &backups[..surplus] {
        let backup = folder.join(&backup.name);
        fs::remove_dir_all(&backup)?;
        tracing::info!(backup = %backup.display(), "an old scheduled backup was removed");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::recovery::{
        BackupSummary, KeptKeys, KeyFilesState, RecoveryKeyId, ServerBackups,
    };
    use time::macros::datetime;
    use types::{ClusterId, NodeId};

    /// A backup is due by its age, and at once if the recovery key does not reach the ring key in use.
    #[test]
    fn a_backup_is_due_by_age_or_by_its_keys() {
        let (key, other) = (Some(RecoveryKeyId([1; 8])), Some(RecoveryKeyId([2; 8])));
        for (written, sealed, (recovery_key, ring), due) in [
            (9_001, (key, 1), (key, 1), false),
            (9_000, (key, 1), (key, 1), true),
            (10_001, (key, 1), (key, 1), true),
            (9_001, (None, 1), (key, 1), true),
            (9_001, (other, 1), (key, 1), true),
            (9_001, (key, 1), (key, 2), true),
            (9_001, (None, 1), (None, 2), false),
        ] {
            let newest = BackupSummary {
                name: "monday".to_owned(),
                written: WallTime(written),
                ring: sealed.1,
                recovery_key: sealed.0,
            };
            let key_files = KeyFilesState::NotNeeded;
            let status = RecoveryStatus {
                deletions_held: false,
                owner_only_buckets: 0,
                replacements_left: None,
                versions_left: None,
                open_copies: Vec::new(),
                disk_copy: None,
                backup_hold: None,
                lacks_key: false,
                waiting_destruction: None,
                keys: KeptKeys {
                    recovery_key,
                    key_files,
                    ring,
                },
                backups: ServerBackups {
                    server: NodeId::new(1),
                    newest: Some(newest),
                    failure: None,
                    copies: None,
                    unlisted: None,
                },
            };
            let found = is_due(&status, Duration::from_secs(1), WallTime(10_000));
            assert_eq!(found, due, "{status:?}");
        }
    }

    /// The scheduled backups that are earliest in the cluster's history go, whatever their dates. All others stay.
    #[test]
    fn the_newest_stay() {
        let folder = tempfile::tempdir().unwrap();
        let future = name_at(datetime!(2040-01-31 23:59:59 UTC));
        let backups = [
            ("monday", "07", 0, 1, true),
            (&future, "07", 0, 7, false),
            ("scheduled-2026-12-23", "07", 0, 8, false),
            ("scheduled-2026-12-24", "07", 0, 9, true),
            ("scheduled-1970-restored", "07", 1, 2, true),
            ("scheduled-unknown-restore", "07", 2, 3, true),
            ("scheduled-other-cluster", "08", 0, 99, true),
            ("scheduled-unreadable", "?", 0, 0, true),
        ];
        for (name, cluster, restores, entry, _) in backups {
            let (cluster, revision): (_, u64) = (cluster.repeat(16), restores << 56);
            let about = format!(
                "strongroom metadata backup, format 1\ncluster {cluster}\nring 1\nentry {entry}\nrevision {revision}\nchunks 1\n"
            );
            fs::create_dir(folder.path().join(name)).unwrap();
            fs::write(folder.path().join(name).join("about"), about).unwrap();
        }
        let history = ClusterHistory {
            cluster: ClusterId::new([7; 16]),
            incarnation: 1,
        };
        let unfinished = folder.path().join("scheduled-unfinished");
        fs::create_dir(&unfinished).unwrap();
        remove_oldest(folder.path(), history, 2).unwrap();
        assert!(unfinished.exists());
        for (name, .., stays) in backups {
            assert_eq!(folder.path().join(name).exists(), stays, "{name}");
        }
    }
}
