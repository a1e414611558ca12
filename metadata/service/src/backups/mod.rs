//! Backups for operators. The leader writes one, however long it takes, and reports the progress.
//!
//! ```text
//! begin --> snapshot of everything that is applied now, copy --> written
//!    `------ an error, or another leader ----------------------> failed
//! ```
//!
//! There is one backup at a time. The result of the last one is known until another begins, or this server stops.

mod census;

pub(crate) use census::MemberCensus;
pub use census::OffSiteBackups;

use crate::local_member::LocalMember;
use crate::recovery::config::RegistrarConfig;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use messages::admin::{BackupInfo, BackupProgress, SCHEDULED_BACKUP};
use messages::metadata::MetadataError;
use messages::recoding::{BackupSpan, KeptBackup};
use messages::recovery::{BackupCopyStatus, RecoveryStatus, ServerBackups};
use metadata_raft::{BackupAttachments, BackupDescription, BackupError, ClusterHistory, RaftNode};
use metadata_state::command::HoldCommand;
use metadata_state::store::Store;
use metadata_state::tables::{DELETION_HOLD, RECOVERY, REVISION, RING_KEY, RingRow};
use parking_lot::Mutex;
use seal::RingKey;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use types::NodeId;

/// How long a call for the progress waits for the backup to end.
const PROGRESS_WAIT: Duration = Duration::from_secs(1);
/// How long a backup waits for a key that is due.
const RING_KEY_WAIT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Writes and lists the backups of this server.
pub struct Backups {
    member: Arc<LocalMember>,
    /// The backup that is being written, or was written last.
    last: Mutex<Option<BackupJob>>,
    /// Set once it is known where this server copies its backups to, if anywhere.
    off_site: OnceLock<Option<Arc<dyn OffSiteBackups>>>,
    this: Weak<Self>,
}

struct BackupJob {
    name: String,
    /// The revision of the namespace when it was begun.
    revision: u64,
    task: AbortHandle,
    outcome: BackupOutcome,
}

type BackupOutcome = Shared<BoxFuture<'static, Result<BackupInfo, String>>>;

impl Drop for BackupJob {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Backups {
    /// The name of the job that follows the schedule. Each written backup wakes it, so that it no longer counts as failing.
    pub const BACKUP_JOB: &str = "backups";

    pub(crate) fn new(member: &Arc<LocalMember>) -> Arc<Self> {
        let (server, node) = (&member.server, &member.node);
        if let Some(config) = &member.config {
            *server.recovery.own_backups() = Some(ServerBackups {
                server: node.id(),
                newest: None,
                failure: None,
                copies: None,
                unlisted: None,
            });
            server
                .recovery
                .record_newest_backup(&config.backups, node.history(config.cluster));
        }
        Arc::new_cyclic(|this| Self {
            member: Arc::clone(member),
            last: Mutex::default(),
            off_site: OnceLock::new(),
            this: Weak::clone(this),
        })
    }

    /// Begins a backup, or continues the one with this name.
    pub(crate) fn start_backup(&self, name: String) -> Result<BackupOutcome, MetadataError> {
        let config = Arc::clone(self.member.require_config()?);
        let mut last = self.last.lock();
        if let Some(last) = last.as_ref().filter(|last| !last.task.is_finished()) {
            if last.name == name {
                return Ok(last.outcome.clone());
            }
            let text = format!("another backup is being written: {}", last.name);
            return Err(MetadataError::MembersUnchanged(text));
        }
        let revision = self.member.applied(|rows| REVISION.get(rows, &()))?;
        let written = tokio::spawn(write(self.this.clone(), config, name.clone()));
        let task = written.abort_handle();
        let outcome = written.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string())));
        let outcome = outcome.boxed().shared();
        *last = Some(BackupJob {
            name,
            revision: revision.unwrap_or(0),
            task,
            outcome: outcome.clone(),
        });
        Ok(outcome)
    }

    /// Begins a backup for the schedule, whose names operators cannot use.
    ///
    /// # Errors
    /// Another backup is being written, or the name is taken.
    pub fn begin_scheduled_backup(&self, name: String) -> Result<NodeId, MetadataError> {
        self.start_backup(name).map(|_| self.member.node.id())
    }

    /// The progress of a backup with this name that a server has begun.
    pub(crate) async fn backed_up(
        &self,
        by: NodeId,
        name: String,
    ) -> Result<BackupProgress, MetadataError> {
        let folder = &self.member.require_config()?.backups.path;
        let outcome = {
            let last = self.last.lock();
            let this = |last: &&BackupJob| by == self.member.node.id() && last.name == name;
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
                let (bytes, all_bytes) = self.member.node.backup_progress(folder, &name).await;
                BackupProgress::Writing { bytes, all_bytes }
            }
        })
    }

    /// Which backups are this cluster's.
    ///
    /// # Errors
    /// When this server writes none.
    pub fn history(&self) -> Result<ClusterHistory, MetadataError> {
        Ok(self
            .member
            .node
            .history(self.member.require_config()?.cluster))
    }

    /// Looks at the folder of backups again, and returns whether the cluster could be restored.
    ///
    /// # Errors
    /// When this server has no such folder, or cannot read the rows now.
    pub async fn look_at_backups(&self) -> Result<RecoveryStatus, MetadataError> {
        let folder = &self.member.require_config()?.backups;
        self.member
            .server
            .recovery
            .record_newest_backup(folder, self.history()?);
        let status = self.member.server.recovery.recovery().await?;
        status.ok_or_else(metadata_core::errors::unexpected_reply)
    }

    /// Whether deletions are held since a restore, as far as this server has applied the log. True if it cannot tell.
    pub fn may_hold_deletions(&self) -> bool {
        let held = self
            .member
            .applied(|rows| DELETION_HOLD.contains(rows, &()));
        held.unwrap_or(true)
    }

    /// Records why a scheduled backup has failed, for the status. The next backup that succeeds clears it.
    pub fn record_backup_failure(&self, failure: Option<String>) {
        if let Some(backups) = &mut *self.member.server.recovery.own_backups() {
            backups.failure = failure;
        }
    }

    /// Records how far this server is with copying its backups, for the status and the metrics.
    pub fn record_copies(&self, copies: BackupCopyStatus) {
        let newest = copies.newest.unwrap_or_default();
        metrics::gauge!("strongroom_metadata_backup_copy_timestamp_seconds")
            .set(Duration::from_millis(newest.0).as_secs_f64());
        metrics::gauge!("strongroom_metadata_backup_copies_waiting").set(copies.waiting);
        metrics::gauge!("strongroom_metadata_backup_copy_failing")
            .set(u8::from(copies.failure.is_some()));
        if let Some(backups) = &mut *self.member.server.recovery.own_backups() {
            backups.copies = Some(copies);
        }
    }

    /// The key for a backup. No removed server knows it.
    pub(crate) async fn backup_ring(&self, config: &RegistrarConfig) -> Result<RingKey, String> {
        let deadline = Instant::now() + RING_KEY_WAIT;
        loop {
            let row = RING_KEY.get(&*self.member.node.applied_rows(), &());
            let row = row.map_err(|error| error.to_string())?.unwrap_or_default();
            if !row.is_due() {
                return Ok(ring_key_in_use(config, &row));
            }
            if Instant::now() > deadline {
                let text = "a metadata server was removed, and most of the others have not got the new master key yet";
                return Err(text.to_owned());
            }
            tokio::time::sleep(POLL_INTERVAL / 5).await;
        }
    }

    pub(crate) fn is_writing_other_than(&self, name: &str) -> bool {
        self.last
            .lock()
            .as_ref()
            .is_some_and(|last| last.name != name && !last.task.is_finished())
    }

    /// Why the last backup has failed, if it had this name.
    pub(crate) fn failure_of(&self, name: &str) -> Option<String> {
        let outcome = self
            .last
            .lock()
            .as_ref()
            .filter(|last| last.name == name)?
            .outcome
            .clone();
        outcome.now_or_never()?.err()
    }

    /// The backup that this server is writing.
    fn being_written(&self, server: NodeId) -> Option<KeptBackup> {
        let last = self.last.lock();
        let job = last.as_ref().filter(|job| !job.task.is_finished())?;
        Some(KeptBackup {
            name: job.name.clone(),
            server: Some(server),
            span: BackupSpan {
                revision: job.revision,
                ..BackupSpan::EVERYTHING
            },
            expires: None,
        })
    }

    /// What a backup under this ring key has besides the rows.
    fn attachments(
        &self,
        config: &RegistrarConfig,
        ring: &RingKey,
    ) -> Result<BackupAttachments, String> {
        let read = |rows: &Store| Ok((RECOVERY.get(rows, &())?, RING_KEY.get(rows, &())?));
        let read = self.member.applied(read);
        let (recovery, ring_row) = read.map_err(|error| error.to_string())?;
        let recovery = recovery.unwrap_or_default();
        // This server may still hold ring keys that a destruction is about to erase.
        let oldest = (recovery.oldest_ring).max(ring_row.unwrap_or_default().oldest);
        let keys = recovery.key.map(|key| {
            let sealed = config.sealed_keys(&key, oldest, ring);
            sealed.map(|sealed| (key.id(), sealed))
        });
        Ok(BackupAttachments {
            written: self.member.server.core.log.wall_now(),
            is_unreleased: self.may_hold_deletions(),
            settings: config.wrapped_settings(ring).into(),
            keys: keys.transpose()?,
        })
    }
}

/// Only the last few backups with such names are kept. So one operator could push out all real ones.
pub(crate) fn refuse_scheduled_name(name: &str) -> Result<(), MetadataError> {
    match name.starts_with(SCHEDULED_BACKUP) {
        true => Err(MetadataError::Malformed(format!(
            "names that begin with {SCHEDULED_BACKUP} belong to the schedule; choose another name"
        ))),
        false => Ok(()),
    }
}

async fn write(
    backups: Weak<Backups>,
    config: Arc<RegistrarConfig>,
    name: String,
) -> Result<BackupInfo, String> {
    let written = if name.starts_with(SCHEDULED_BACKUP) {
        write_holding(&backups, &config, &name).await
    } else {
        write_under_last_ring(&backups, &config, &name).await
    };
    let backups = backups.upgrade().ok_or("the server stops")?;
    backups
        .member
        .server
        .recovery
        .record_newest_backup(&config.backups, backups.member.node.history(config.cluster));
    let about =
        written.inspect_err(|why| tracing::error!(name, why, "a backup was not written"))?;
    tracing::info!(name, entry = about.entry, "a backup was written");
    backups.record_backup_failure(None);
    backups.member.server.core.jobs.wake(Backups::BACKUP_JOB);
    Ok(BackupInfo {
        node: backups.member.node.id(),
        folder: config.backups.path.join(name).display().to_string(),
        entry: about.entry,
        ring: (about.ring > 1).then_some(about.ring),
    })
}

/// Writes a backup for which the cluster holds the shards of data that is deleted later. The hold begins before the
/// snapshot, because writing may take longer than the reclaim delay.
async fn write_holding(
    backups: &Weak<Backups>,
    config: &RegistrarConfig,
    name: &str,
) -> Result<BackupDescription, String> {
    let (recovery, server) = {
        let member = &backups.upgrade().ok_or("the server stops")?.member;
        (Arc::clone(&member.server.recovery), member.node.id())
    };
    let unrecorded = |error: MetadataError| format!("recording it in the log: {error}");
    let begin = HoldCommand::Begin {
        name: name.to_owned(),
        server,
    };
    recovery.change_hold(begin).await.map_err(unrecorded)?;
    let written = write_under_last_ring(backups, config, name).await;
    let name = name.to_owned();
    let end = match &written {
        Ok(about) => HoldCommand::Complete {
            name,
            ring: about.ring,
            recovery_key: about.recovery_key,
        },
        Err(_) => HoldCommand::Abandon { name },
    };
    // If this fails, the backup stays unfinished in the rows, and the next leader writes another one.
    let recorded = recovery.change_hold(end).await.map_err(unrecorded);
    written.and_then(|about| recorded.map(|()| about))
}

async fn write_under_last_ring(
    backups: &Weak<Backups>,
    config: &RegistrarConfig,
    name: &str,
) -> Result<BackupDescription, String> {
    loop {
        if let Some(about) = write_folder(backups, config, name).await? {
            return Ok(about);
        }
    }
}

/// `None` if the ring key was replaced meanwhile, and nothing was written under the old one.
async fn write_folder(
    backups: &Weak<Backups>,
    config: &RegistrarConfig,
    name: &str,
) -> Result<Option<BackupDescription>, String> {
    let backups = backups.upgrade().ok_or("the server stops")?;
    let ring = &backups.backup_ring(config).await?;
    // Before the snapshot, so that the rows are at least as new as the recovery key.
    let attachments = Some(backups.attachments(config, ring)?);
    let node = Arc::clone(&backups.member.node);
    drop(backups);
    let provider = seal::provider::default();
    tokio::select! {
        written = node.backup(&config.backups.path, name, provider, ring, config.cluster, attachments) => {
            match written {
                Err(BackupError::RingReplaced) => Ok(None),
                written => written.map(Some).map_err(|error| config.backups.explain(&error)),
            }
        }
        () = until_deposed(&node) => Err("another server has led since it was begun".to_owned()),
    }
}

async fn until_deposed(node: &RaftNode) {
    let mut known = node.leadership();
    while known.leader == Some(node.id()) {
        known = node.leadership_after(known, POLL_INTERVAL).await;
    }
}

/// The key in use, or the only one if it was never replaced.
fn ring_key_in_use(config: &RegistrarConfig, row: &RingRow) -> RingKey {
    let rings = config.secrets.rings();
    let used = rings.iter().find(|ring| ring.version() == row.used);
    let used = used.or(rings.first());
    used.expect("a secrets file holds a master key").clone()
}
