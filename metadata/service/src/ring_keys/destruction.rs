//! Destroys what was deleted: the part that needs more than rows. `destruction/steps.rs` has all steps.
//!
//! Every metadata server removes the earlier ring keys from its key file and its memory, and writes its rows into new
//! files, since the old ones still have deleted names. So do its snapshot and its log, which it merges and purges. The
//! leader notes which servers have done all of this.
//! A server that is away does it later, since the state says from which version on ring keys are kept.

use super::RingKeys;
use crate::recovery::config::RegistrarConfig;
use messages::admin::ServerRole;
use messages::destruction::ErasedBy;
use messages::events::EventKind;
use messages::metadata::MetadataError;
use messages::recovery::KeptKeys;
use metadata_core::errors::unavailable;
use metadata_core::peer_calls::{KEYS_REMOVED_PATH, RingKeyRemoval};
use metadata_raft::BackupDescription;
use metadata_raft::replicated_log::ReplicatedLog;
use metadata_state::command::DestructionCommand;
use metadata_state::queries::ring_seals::{
    is_clear_before, is_ready_to_remove_keys, open_destruction,
};
use metadata_state::store::{Store, StoreError, describe};
use metadata_state::tables::{DestructionRow, NODES, RECOVERY, RING_KEY, RingRow};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::{NodeId, codec};

/// How long a new ring key is in use before the earlier ones go. What was sealed before is in the log by then, or lost.
const SETTLED: Duration = Duration::from_secs(15);
/// How long the leader may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a backup at a time: meanwhile this server sends no ring keys.
const BACKUP_WAIT: Duration = Duration::from_secs(1);
/// How long the rows are written into new files at a time, for the same reason. With the job's pause, that is three
/// quarters of the time, as for other bulk work.
const REWRITING: Duration = Duration::from_secs(3);

/// Since when this server has used its ring key.
pub(super) struct RingKeyAge {
    version: u32,
    since: Instant,
}

impl Default for RingKeyAge {
    fn default() -> Self {
        let since = Instant::now();
        Self { version: 0, since }
    }
}

impl RingKeyAge {
    fn is_settled(&mut self, version: u32) -> bool {
        if self.version != version {
            *self = Self {
                version,
                ..Self::default()
            };
        }
        !self.is_new()
    }

    pub(super) fn is_new(&self) -> bool {
        self.since.elapsed() < SETTLED
    }
}

/// Whether this server has written its rows into new files.
#[derive(Default)]
pub(super) struct RowRewrite {
    /// The last destruction for which that is done.
    done_for: Option<u64>,
}

impl RingKeys {
    /// Takes the next step that is due on this server.
    pub(super) async fn continue_destruction(
        &self,
        config: &RegistrarConfig,
        age: &mut RingKeyAge,
        rewrite: &mut RowRewrite,
    ) -> Result<(), MetadataError> {
        let (ring, open) = self.member.applied(|rows| {
            let ring = RING_KEY.get(rows, &())?.unwrap_or_default();
            Ok((ring, open_destruction(rows)?))
        })?;
        let rings = config.secrets.rings();
        let has_used = rings.iter().any(|held| held.version() == ring.used);
        if !age.is_settled(ring.used) || !has_used {
            return Ok(());
        }
        let has_old = rings.iter().any(|held| held.version() < ring.oldest);
        if has_old
            && self
                .member
                .applied(|rows| is_clear_before(rows, ring.oldest))?
        {
            self.remove_ring_keys(config, &ring)?;
        }
        let Some((number, row)) = open else {
            return Ok(());
        };
        let own = self.member.node.id();
        if row.below == 0 {
            let recovery = self.member.applied(|rows| RECOVERY.get(rows, &()))?;
            let recovery = recovery.unwrap_or_default();
            if self.member.leads()
                && !recovery.is_stale_for(number)
                && self
                    .member
                    .applied(|rows| is_ready_to_remove_keys(rows, &row, &ring))?
            {
                let kept = recovery.kept_keys(&ring);
                let is_written = self.back_up_for(config, number, kept).await;
                if is_written != Ok(true) {
                    // Tries again after a pause.
                    *age = RingKeyAge::default();
                    return is_written.map(drop);
                }
                let erase = DestructionCommand::Erase { number };
                self.member
                    .server
                    .destructions
                    .propose_destruction(erase)
                    .await?;
            }
        } else if !has_old && !row.erased.iter().any(|by| by.node == own) {
            if rewrite.done_for != Some(number) && !self.rewrite_rows().await? {
                return Ok(());
            }
            rewrite.done_for = Some(number);
            let forgotten = self
                .member
                .node
                .forget_deleted_rows(number, REWRITING)
                .await;
            if !forgotten.map_err(|error| MetadataError::Unavailable(describe(&error)))? {
                return Ok(());
            }
            let new_root = config.secrets.has_own_root();
            let node = own;
            let removal = RingKeyRemoval {
                number,
                by: ErasedBy { node, new_root },
            };
            if self.member.leads() {
                self.member
                    .server
                    .destructions
                    .note_key_removal(removal)
                    .await?;
            } else {
                let sent = codec::encode(&removal);
                let sent = self
                    .member
                    .node
                    .call_leader(KEYS_REMOVED_PATH, sent, TIMEOUT)
                    .await;
                sent.map_err(unavailable)?;
            }
        } else if self.member.leads() && self.missing_removals(&row)?.is_empty() {
            let (copy, settings) = (
                self.member.server.recovery.copy_progress(),
                &self.member.server.core.settings,
            );
            let uncleared = self
                .member
                .applied(|rows| copy.uncleared_disks(rows, settings, row.below))?;
            let Some(uncleared) = uncleared else {
                return Ok(());
            };
            let end = DestructionCommand::End { number, uncleared };
            self.member
                .server
                .destructions
                .propose_destruction(end)
                .await?;
            tracing::warn!(number, "what was deleted is destroyed");
            self.member
                .server
                .core
                .record_event(EventKind::Action, &format!("destruction {number} is done"))
                .await;
        }
        Ok(())
    }

    /// Writes the rows into new files for a while. Returns whether the old files are gone.
    async fn rewrite_rows(&self) -> Result<bool, MetadataError> {
        let (store, likely) = (
            self.member.node.applied_rows(),
            self.member.node.likely_row_bytes().await,
        );
        let written = tokio::task::spawn_blocking(move || store.rewrite_for(REWRITING, likely));
        let written = written
            .await
            .map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        written.map_err(|error| MetadataError::Unavailable(describe(&error)))
    }

    fn remove_ring_keys(
        &self,
        config: &RegistrarConfig,
        ring: &RingRow,
    ) -> Result<(), MetadataError> {
        let removed = config.secrets.remove_keys_before(ring.oldest);
        removed.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        self.member
            .server
            .core
            .keyring
            .forget_rings_before(ring.oldest);
        tracing::warn!(
            before = ring.oldest,
            "this server has erased earlier master keys: the copies of its key files that you keep open only earlier backups"
        );
        Ok(())
    }

    /// Writes a backup under the ring key in use, and for the recovery key. Earlier ones do not open any more soon.
    /// Returns `false` while this or another backup is being written.
    async fn back_up_for(
        &self,
        config: &RegistrarConfig,
        number: u64,
        kept: KeptKeys,
    ) -> Result<bool, MetadataError> {
        let mut name = format!("destruction-{number}");
        // Either key may have been replaced since an earlier attempt.
        for attempt in 2.. {
            let folder = config.backups.path.join(&name);
            if !folder.exists() {
                break;
            }
            if BackupDescription::read(&folder).is_ok_and(|about| {
                (about.ring, about.recovery_key) == (kept.ring, kept.recovery_key)
            }) {
                return Ok(true);
            }
            name = format!("destruction-{number}-{attempt}");
        }
        if self.backups.is_writing_other_than(&name) {
            return Ok(false);
        }
        let earlier_failure = self.backups.failure_of(&name);
        match timeout(BACKUP_WAIT, self.backups.start_backup(name)?).await {
            Ok(written) => written.map(|_| true).map_err(MetadataError::Unavailable),
            Err(_) => earlier_failure.map_or(Ok(false), |why| Err(MetadataError::Unavailable(why))),
        }
    }

    /// The metadata servers that may still have the removed ring keys.
    fn missing_removals(&self, row: &DestructionRow) -> Result<BTreeSet<NodeId>, MetadataError> {
        let mut missing = self.member.applied(|rows| metadata_nodes(rows, false))?;
        missing.extend(self.member.node.members().iter().map(|member| member.node));
        for by in &row.erased {
            missing.remove(&by.node);
        }
        Ok(missing)
    }
}

/// The metadata servers that have joined with a token, and are or are not removed.
pub(crate) fn metadata_nodes(store: &Store, removed: bool) -> Result<BTreeSet<NodeId>, StoreError> {
    let mut nodes = BTreeSet::new();
    for row in NODES.entries(store, &[]) {
        let (node, row) = row?;
        if row.role == Some(ServerRole::Metadata) && row.removed.is_some() == removed {
            nodes.insert(node);
        }
    }
    Ok(nodes)
}
