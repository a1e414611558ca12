//! Keeps copies of a server's backups in S3: `backup_s3` of a metadata server.
//!
//! ```text
//! list the folder and the bucket --> copy what lacks a whole copy, newest first --> remove copies that are surplus
//! ```
//!
//! It remembers nothing, so a round after a failure or a restart does what is left. Every server copies its own
//! backups, whether it leads or not, and all of them share the place. Only whole copies count towards `backup_keep`.

use super::s3_backups::{FileLengths, S3Backups, S3Place, file_lengths};
use super::{SCHEDULED, interval, kept_backups};
use anyhow::{Context, Result, anyhow};
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::metadata::WallTime;
use messages::recovery::BackupCopyStatus;
use metadata::Registrar;
use metadata::raft::{
    BackupDescription, BackupPosition, ClusterHistory, DESCRIPTION_FILE, StoredBackup,
    stored_backups,
};
use s3_endpoint::S3Endpoint;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Between two looks at the folder.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// After a round that failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Between two rounds while the folder stays the same. They find copies that have vanished.
const VERIFY_INTERVAL: Duration = Duration::from_secs(3600);

/// Where backups are, and where they are copied to.
pub(crate) struct BackupCopier {
    pub(crate) folder: PathBuf,
    pub(crate) place: S3Place,
}

/// A backup of this server.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LocalBackup {
    stored: StoredBackup,
    files: FileLengths,
}

/// The copies at the place, by name.
type Copies = BTreeMap<String, FileLengths>;
/// What copies and local backups say about themselves, by the name of the copy. `None`: it cannot be read.
type Descriptions = BTreeMap<String, Option<BackupDescription>>;
/// Orders backups. The name has the date, for those of earlier builds.
type Rank<'a> = (Option<BackupPosition>, &'a str);

struct Copying {
    copier: BackupCopier,
    /// The backups in the folder at the last round.
    seen: Vec<StoredBackup>,
    due: Instant,
    status: BackupCopyStatus,
}

impl Job<Registrar> for Copying {
    async fn step(&mut self, registrar: &Arc<Registrar>, _: &Turn) -> Result<Outcome, Failure> {
        let stored = stored_backups(&self.copier.folder).unwrap_or_default();
        if stored == self.seen && Instant::now() < self.due {
            return Ok(Outcome::NotDue);
        }
        self.seen = stored;
        let failure = self.copier.round(registrar, &mut self.status).await.err();
        self.status.failure = failure.map(|error| format!("{error:#}"));
        registrar.backups().record_copies(self.status.clone());
        if let Some(error) = &self.status.failure {
            tracing::error!(
                error,
                "backups are not copied off site; this is tried again"
            );
            self.due = Instant::now() + interval(RETRY_INTERVAL);
            return Err(error.into());
        }
        self.due = Instant::now() + VERIFY_INTERVAL;
        Ok(Outcome::Idle)
    }
}

impl BackupCopier {
    /// Starts to copy.
    pub(crate) fn start(self, registrar: &Arc<Registrar>) {
        registrar
            .backups()
            .record_copies(BackupCopyStatus::default());
        let job = Copying {
            copier: self,
            seen: Vec::new(),
            due: Instant::now(),
            status: BackupCopyStatus::default(),
        };
        let schedule = Schedule::every(interval(LOOK_INTERVAL));
        registrar
            .server()
            .jobs()
            .start("copies of backups", schedule, registrar, job);
    }

    async fn round(&self, registrar: &Registrar, status: &mut BackupCopyStatus) -> Result<()> {
        let local = self.local_backups();
        let mut local = local.with_context(|| format!("reading {}", self.folder.display()))?;
        let history = registrar.backups().history()?;
        local.retain(|backup| history.includes(&backup.stored.about));
        // All that is known if the endpoint does not answer.
        let is_later = |backup: &&LocalBackup| Some(backup.stored.written) != status.newest;
        status.waiting = count(local.iter().rev().take_while(is_later).count());
        // Each time, so that a new endpoint or authority in the files counts.
        let bucket = S3Backups {
            endpoint: S3Endpoint::from_environment().context("backup_s3 needs an endpoint")?,
            place: self.place.clone(),
        };
        let mut copies = bucket.list().await?;
        let mut about = bucket.descriptions(&copies).await?;
        let foreign = foreign_copies(&about, history);
        about.extend(
            local
                .iter()
                .map(|it| (it.copy_name(), Some(it.stored.about))),
        );
        copies.retain(|name, _| !foreign.contains(name));
        let mut failure = None;
        let keep = kept_backups(registrar.server().core.known_settings());
        let missing = missing(&local, &copies, &about, keep);
        status.waiting = count(missing.len());
        status.newest = newest_copied(&local, &copies);
        for backup in missing {
            registrar.backups().record_copies(status.clone());
            let (folder, name) = (self.folder.join(&backup.stored.name), backup.copy_name());
            if foreign.contains(&name) {
                let place = &self.place;
                failure.get_or_insert(anyhow!(
                    "{place}{name} is no backup of this cluster: move it away"
                ));
                continue;
            }
            // One backup that cannot be read must not hold up the others.
            if let Err(error) = bucket.upload(&folder, &name, &copies).await {
                failure.get_or_insert(error);
                continue;
            }
            tracing::info!(name, place = %self.place, "a backup was copied to S3");
            copies.insert(name, backup.files.clone());
            status.waiting -= 1;
            status.newest = newest_copied(&local, &copies);
        }
        if let Some(error) = failure {
            return Err(error);
        }
        if !surplus(&copies, &about, keep).is_empty()
            && let Some(keep) = super::schedule::kept_at_removal(registrar).await
        {
            for name in surplus(&copies, &about, keep) {
                bucket.remove(name, &copies[name]).await?;
                tracing::info!(name, "an old copy of a backup was removed from S3");
            }
        }
        Ok(())
    }

    fn local_backups(&self) -> std::io::Result<Vec<LocalBackup>> {
        let mut backups = Vec::new();
        for stored in stored_backups(&self.folder)? {
            match file_lengths(&self.folder.join(&stored.name)) {
                // The schedule has just removed it.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                files => backups.push(LocalBackup {
                    stored,
                    files: files?,
                }),
            }
        }
        Ok(backups)
    }
}

fn count(backups: usize) -> u32 {
    u32::try_from(backups).unwrap_or(u32::MAX)
}

impl LocalBackup {
    /// An operator may use a name twice, on two servers or after removing a backup. The log entry tells those apart.
    fn copy_name(&self) -> String {
        let StoredBackup { name, about, .. } = &self.stored;
        match name.starts_with(SCHEDULED) {
            true => name.clone(),
            false => format!("{name}.entry-{}", about.entry),
        }
    }

    fn is_copied(&self, copies: &Copies) -> bool {
        let copy = copies.get(&self.copy_name());
        copy.is_some_and(|copy| {
            self.files
                .iter()
                .all(|(file, length)| copy.get(file) == Some(length))
        })
    }
}

/// The copies that are not known to be of this cluster. A lost cluster's backups may lie at the same place: they are
/// never removed or overwritten, and do not count.
fn foreign_copies(descriptions: &Descriptions, history: ClusterHistory) -> BTreeSet<String> {
    let all = descriptions.iter();
    let foreign = all.filter(|(_, about)| about.is_none_or(|about| !history.includes(&about)));
    foreign.map(|(name, _)| name.clone()).collect()
}

fn newest_copied(local: &[LocalBackup], copies: &Copies) -> Option<WallTime> {
    let copied = local.iter().rfind(|backup| backup.is_copied(copies));
    copied.map(|backup| backup.stored.written)
}

fn whole(copies: &Copies) -> impl Iterator<Item = &str> {
    let whole = copies
        .iter()
        .filter(|(_, files)| files.len() > 1 && files.contains_key(DESCRIPTION_FILE));
    whole.map(|(name, _)| name.as_str())
}

/// The newest scheduled backups among these.
fn kept<'a>(
    names: impl Iterator<Item = &'a str>,
    about: &Descriptions,
    keep: usize,
) -> BTreeSet<&'a str> {
    let position = |name: &str| about.get(name)?.as_ref()?.position();
    let scheduled = names.filter(|name| name.starts_with(SCHEDULED));
    let ranked: BTreeSet<Rank<'a>> = scheduled.map(|name| (position(name), name)).collect();
    ranked
        .into_iter()
        .rev()
        .take(keep)
        .map(|(_, name)| name)
        .collect()
}

/// The backups to copy, the newest first. `local` has the newest last.
fn missing<'a>(
    local: &'a [LocalBackup],
    copies: &Copies,
    about: &Descriptions,
    keep: usize,
) -> Vec<&'a LocalBackup> {
    let names = local.iter().map(|backup| backup.stored.name.as_str());
    let kept = kept(whole(copies).chain(names), about, keep);
    let is_wanted = |name: &str| !name.starts_with(SCHEDULED) || kept.contains(name);
    let wanted = local.iter().rev().filter(|it| is_wanted(&it.stored.name));
    wanted.filter(|backup| !backup.is_copied(copies)).collect()
}

/// The copies to remove. A partial one stays until all kept ones have later dates: a server may be sending it.
fn surplus<'a>(copies: &'a Copies, about: &Descriptions, keep: usize) -> Vec<&'a str> {
    let (kept, whole) = (
        kept(whole(copies), about, keep),
        BTreeSet::from_iter(whole(copies)),
    );
    let is_surplus = |name: &&str| match whole.contains(name) {
        true => !kept.contains(name),
        false => kept.len() == keep && kept.iter().all(|kept| name < kept),
    };
    let names = copies.keys().map(String::as_str);
    names
        .filter(|name| name.starts_with(SCHEDULED))
        .filter(is_surplus)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::ClusterId;

    fn files(snapshot: u64) -> FileLengths {
        FileLengths::from([("about".to_owned(), 80), ("snapshot".to_owned(), snapshot)])
    }

    fn backup(name: &str, entry: u64) -> LocalBackup {
        let about = BackupDescription {
            cluster: ClusterId::new([7; 16]),
            ring: 1,
            entry,
            written: None,
            recovery_key: None,
            is_unreleased: false,
            span: None,
        };
        let (name, written) = (name.to_owned(), WallTime(entry));
        let stored = StoredBackup {
            name,
            about,
            written,
        };
        LocalBackup {
            stored,
            files: files(500),
        }
    }

    /// Copies with these names. Those that end in `?` lack their last file, those with `!` have another length.
    fn copies(names: &[&str]) -> Copies {
        let copy = |name: &&str| {
            let mut files = files(if name.ends_with('!') { 499 } else { 500 });
            files.retain(|file, _| !name.ends_with('?') || file != DESCRIPTION_FILE);
            (name.trim_end_matches(['?', '!']).to_owned(), files)
        };
        names.iter().map(copy).collect()
    }

    /// Every backup that lacks a whole copy is copied, the newest first, unless its copy would be removed at once.
    #[test]
    fn what_lacks_a_whole_copy_is_copied() {
        let local = [
            backup("monday", 1),
            backup("scheduled-2", 2),
            backup("scheduled-3", 3),
        ];
        for (there, expected) in [
            (
                &[][..],
                &["scheduled-3", "scheduled-2", "monday.entry-1"][..],
            ),
            (&["monday.entry-1", "scheduled-2", "scheduled-3"], &[]),
            (
                &["monday.entry-1?", "scheduled-2!", "scheduled-3"],
                &["scheduled-2", "monday.entry-1"],
            ),
            (
                &["monday.entry-9", "scheduled-4"],
                &["scheduled-3", "monday.entry-1"],
            ),
            (&["monday.entry-1", "scheduled-4", "scheduled-5"], &[]),
            (
                &["monday.entry-1", "scheduled-4?", "scheduled-5?"],
                &["scheduled-3", "scheduled-2"],
            ),
        ] {
            let missing = missing(&local, &copies(there), &Descriptions::new(), 2);
            let missing: Vec<String> = missing.iter().map(|backup| backup.copy_name()).collect();
            assert_eq!(missing, expected, "{there:?}");
        }
    }

    #[test]
    fn a_copy_from_the_future_pushes_out_no_later_one() {
        let names = ["scheduled-2040", "scheduled-2026", "scheduled-2027"];
        let mut local = Vec::from_iter(names.iter().zip(1..).map(|(name, at)| backup(name, at)));
        let mut about = Descriptions::new();
        for backup in &mut local {
            backup.stored.about.span = Some(messages::recoding::BackupSpan::EVERYTHING);
            about.insert(backup.copy_name(), Some(backup.stored.about));
        }
        assert_eq!(surplus(&copies(&names), &about, 2), names[..1]);
        assert_eq!(
            missing(&local, &copies(&names[..1]), &about, 1),
            [&local[2]]
        );
    }

    /// The backups of another cluster, and those whose cluster is not known, are left alone.
    #[test]
    fn other_clusters_copies_are_foreign() {
        let own = backup("own", 1).stored.about;
        let cluster = ClusterId::new([8; 16]);
        let lost = BackupDescription { cluster, ..own };
        let all = [("own", Some(own)), ("lost", Some(lost)), ("damaged", None)];
        let all = all.map(|(name, about)| (name.to_owned(), about));
        let history = ClusterHistory {
            cluster: own.cluster,
            incarnation: 0,
        };
        let foreign = foreign_copies(&all.into(), history);
        assert_eq!(Vec::from_iter(foreign), ["damaged", "lost"]);
    }

    /// Only whole copies count towards those that stay. Backups of operators and other folders are never removed.
    #[test]
    fn partial_copies_push_out_no_whole_one() {
        for (there, expected) in [
            (
                &[
                    "scheduled-1",
                    "scheduled-2?",
                    "scheduled-3?",
                    "scheduled-4?",
                ][..],
                &[][..],
            ),
            (
                &["scheduled-1", "scheduled-2", "scheduled-3?", "scheduled-4"],
                &["scheduled-1"],
            ),
            (
                &[
                    "a.entry-1",
                    "other?",
                    "scheduled-1?",
                    "scheduled-2",
                    "scheduled-3",
                ],
                &["scheduled-1"],
            ),
        ] {
            assert_eq!(
                surplus(&copies(there), &Descriptions::new(), 2),
                expected,
                "{there:?}"
            );
        }
    }
}
