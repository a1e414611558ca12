//! Backups for operators. The leader writes one, however long it takes, and reports the progress.
//!
//! ```text
//! begin --> snapshot of everything that is applied now, copy --> written
//!    `------ an error, or another leader ----------------------> failed
//! ```
//!
//! There is one backup at a time. The result of the last one is known until another begins, or this server stops.

use super::{POLL_INTERVAL, Registrar, RegistrarConfig};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use metadata_raft::{RaftNode, newest_backup};
use metadata_state::store::describe;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, SystemTime};
use tokio::task::AbortHandle;
use tokio::time::timeout;
use types::NodeId;
use types::wire::admin::{BackupInfo, BackupProgress};
use types::wire::metadata::MetadataError;

/// How long a call for the progress waits for the backup to end.
const PROGRESS_WAIT: Duration = Duration::from_secs(1);
/// The same for the command of an earlier build, which asks once and gives up after ten seconds.
const LEGACY_WAIT: Duration = Duration::from_secs(8);

/// The backup that is being written, or was written last.
#[derive(Default)]
pub(super) struct LastBackup(Mutex<Option<BackupJob>>);

struct BackupJob {
    name: String,
    task: AbortHandle,
    outcome: BackupOutcome,
}

type BackupOutcome = Shared<BoxFuture<'static, Result<BackupInfo, String>>>;

impl Drop for BackupJob {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LastBackup {
    fn last(&self) -> MutexGuard<'_, Option<BackupJob>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registrar {
    /// Begins a backup, or continues the one with this name.
    pub(super) fn start_backup(&self, name: String) -> Result<BackupOutcome, MetadataError> {
        let config = Arc::clone(self.require_config()?);
        let mut last = self.backups.last();
        if let Some(last) = last.as_ref().filter(|last| !last.task.is_finished()) {
            if last.name == name {
                return Ok(last.outcome.clone());
            }
            let text = format!("another backup is being written: {}", last.name);
            return Err(MetadataError::MembersUnchanged(text));
        }
        let written = tokio::spawn(write(self.this.clone(), config, name.clone()));
        let task = written.abort_handle();
        let outcome = written.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string())));
        let outcome = outcome.boxed().shared();
        *last = Some(BackupJob {
            name,
            task,
            outcome: outcome.clone(),
        });
        Ok(outcome)
    }

    /// The progress of a backup with this name that a server has begun.
    pub(super) async fn follow_backup(
        &self,
        by: NodeId,
        name: String,
    ) -> Result<BackupProgress, MetadataError> {
        let folder = &self.require_config()?.backups;
        let outcome = {
            let last = self.backups.last();
            let this = |last: &&BackupJob| by == self.node().id() && last.name == name;
            last.as_ref().filter(this).map(|last| last.outcome.clone())
        };
        let Some(outcome) = outcome else {
            let why =
                format!("{by} was writing it, but has restarted, or another server leads now");
            return Ok(BackupProgress::Failed(why));
        };
        Ok(match timeout(PROGRESS_WAIT, outcome).await {
            Ok(Ok(written)) => BackupProgress::Written(written),
            Ok(Err(why)) => BackupProgress::Failed(why),
            Err(_) => {
                let (bytes, all_bytes) = self.node().backup_progress(folder, &name).await;
                BackupProgress::Writing { bytes, all_bytes }
            }
        })
    }

    /// Begins a backup, and waits for its end.
    pub(super) async fn write_backup(&self, name: String) -> Result<BackupInfo, MetadataError> {
        let outcome = self.start_backup(name)?;
        match timeout(LEGACY_WAIT, outcome).await {
            Ok(written) => written.map_err(MetadataError::MembersUnchanged),
            Err(_) => {
                let text = "the backup is being written, for longer than this command of an earlier build waits: the \
                            server's log tells of its end";
                Err(MetadataError::Unavailable(text.to_owned()))
            }
        }
    }
}

/// Sets the metric of the last backup to the time of the newest one in a folder.
pub(super) fn record_last_backup(folder: &Path) {
    let newest = newest_backup(folder).unwrap_or_else(|error| {
        tracing::warn!(%error, "the backups in {} cannot be listed", folder.display());
        None
    });
    let written = newest.and_then(|(when, _)| when.duration_since(SystemTime::UNIX_EPOCH).ok());
    metrics::gauge!("strongroom_metadata_backup_timestamp_seconds")
        .set(written.unwrap_or_default().as_secs_f64());
}

async fn write(
    registrar: Weak<Registrar>,
    config: Arc<RegistrarConfig>,
    name: String,
) -> Result<BackupInfo, String> {
    let registrar = registrar.upgrade().ok_or("the server stops")?;
    let ring = &registrar.backup_ring(&config).await?;
    let node = Arc::clone(registrar.node());
    drop(registrar);
    let folder = &config.backups;
    let provider = seal::provider::default();
    let written = tokio::select! {
        written = node.backup(folder, &name, provider, ring, config.cluster) => {
            written.map_err(|error| describe(&error))
        }
        () = until_deposed(&node) => Err("another server has led since it was begun".to_owned()),
    };
    match written {
        Ok(about) => {
            tracing::info!(name, entry = about.entry, "a backup was written");
            record_last_backup(folder);
            Ok(BackupInfo {
                node: node.id(),
                folder: folder.join(name).display().to_string(),
                entry: about.entry,
                ring: (about.ring > 1).then_some(about.ring),
            })
        }
        Err(why) => {
            tracing::error!(name, why, "a backup was not written");
            Err(why)
        }
    }
}

async fn until_deposed(node: &RaftNode) {
    let mut known = node.leadership();
    while known.leader == Some(node.id()) {
        known = node.leadership_after(known, POLL_INTERVAL).await;
    }
}
