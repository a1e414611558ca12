//! Destroys what was deleted: the part that needs more than rows. `leader/destruction.rs` has all steps.
//!
//! Every metadata server erases the earlier ring keys from its key file and its memory, and the leader notes which ones
//! have. A server that is away does it later, since the state says from which version on ring keys are kept.

use super::{DowntimeOperator, Registrar, RegistrarConfig};
use crate::peer_calls::{ERASED_PATH, RingErasure};
use crate::server::{MetadataServer, unavailable, unexpected_reply};
use metadata_raft::BackupDescription;
use metadata_raft::replicated_log::ReplicatedLog;
use metadata_state::apply::deletion_obstacle;
use metadata_state::command::DestructionCommand;
use metadata_state::queries::deletion_plan;
use metadata_state::queries::ring_seals::{
    is_clear_before, is_ready_to_erase, old_accounts, old_bucket_keys, old_named_keys,
    open_destruction,
};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    CLOCK, DESTRUCTIONS, DestructionRow, NODES, RECOVERY, RING_KEY, RingRow,
};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::NodeId;
use types::codec;
use types::wire::admin::ServerRole;
use types::wire::destruction::{
    DeletionPlan, Destruction, DestructionReceipt, DestructionRequest, DestructionStage,
    DestructionTarget, Destructions, ErasedBy, PlanPosition,
};
use types::wire::metadata::{MetadataError, MetadataFuture};
use types::wire::recovery::KeptKeys;

/// How long a new ring key is in use before the earlier ones go. What was sealed before is in the log by then, or lost.
const SETTLED: Duration = Duration::from_secs(15);
/// How long the leader may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a backup at a time: meanwhile this server sends no ring keys.
const BACKUP_WAIT: Duration = Duration::from_secs(1);
/// How long one call counts what would be deleted.
const COUNTING: Duration = Duration::from_millis(500);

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
        self.since.elapsed() >= SETTLED
    }
}

impl Registrar {
    /// Takes the next step that is due on this server.
    pub(super) async fn continue_destruction(
        &self,
        config: &RegistrarConfig,
        age: &mut RingKeyAge,
    ) -> Result<(), MetadataError> {
        let (ring, open) = self.applied(|rows| {
            let ring = RING_KEY.get(rows, &())?.unwrap_or_default();
            Ok((ring, open_destruction(rows)?))
        })?;
        let rings = config.secrets.rings();
        let has_used = rings.iter().any(|held| held.version() == ring.used);
        if !age.is_settled(ring.used) || !has_used {
            return Ok(());
        }
        let has_old = rings.iter().any(|held| held.version() < ring.oldest);
        if has_old && self.applied(|rows| is_clear_before(rows, ring.oldest))? {
            self.erase_rings(config, &ring)?;
        }
        let Some((number, row)) = open else {
            return Ok(());
        };
        let own = self.node().id();
        if row.below == 0 {
            let recovery = self.applied(|rows| RECOVERY.get(rows, &()))?;
            let recovery = recovery.unwrap_or_default();
            if self.leads()
                && !recovery.is_stale_for(number)
                && self.applied(|rows| is_ready_to_erase(rows, &row, &ring))?
            {
                let kept = recovery.kept_keys(&ring);
                if let Err(error) = self.back_up_for(config, number, kept).await {
                    // Tries again after a pause.
                    *age = RingKeyAge::default();
                    return Err(error);
                }
                let erase = DestructionCommand::Erase { number };
                self.server.propose_destruction(erase).await?;
            }
        } else if !has_old && !row.erased.iter().any(|by| by.node == own) {
            let new_root = config.secrets.has_own_root();
            let node = own;
            let erasure = RingErasure {
                number,
                by: ErasedBy { node, new_root },
            };
            if self.leads() {
                self.server.note_erasure(erasure).await?;
            } else {
                let sent = codec::encode(&erasure);
                let sent = self.node().call_leader(ERASED_PATH, sent, TIMEOUT).await;
                sent.map_err(unavailable)?;
            }
        } else if self.leads() && self.missing_erasures(&row)?.is_empty() {
            let end = DestructionCommand::End { number };
            self.server.propose_destruction(end).await?;
            tracing::warn!(number, "what was deleted is destroyed");
        }
        Ok(())
    }

    pub(super) fn applied<T>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError>,
    ) -> Result<T, MetadataError> {
        let read = read(&self.node().applied_rows());
        read.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    fn erase_rings(&self, config: &RegistrarConfig, ring: &RingRow) -> Result<(), MetadataError> {
        let erased = config.secrets.erase_before(ring.oldest);
        erased.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        self.server.keys.forget_rings_before(ring.oldest);
        tracing::warn!(
            before = ring.oldest,
            "this server has erased earlier ring keys: the copies of its key files that you keep open only earlier backups"
        );
        Ok(())
    }

    /// Writes a backup under the ring key in use, and for the recovery key. Earlier ones do not open any more soon.
    async fn back_up_for(
        &self,
        config: &RegistrarConfig,
        number: u64,
        kept: KeptKeys,
    ) -> Result<(), MetadataError> {
        let mut name = format!("destruction-{number}");
        // Either key may have been replaced since an earlier attempt.
        for attempt in 2.. {
            let folder = config.backups.join(&name);
            if !folder.exists() {
                break;
            }
            if BackupDescription::read(&folder).is_ok_and(|about| {
                (about.ring, about.recovery_key) == (kept.ring, kept.recovery_key)
            }) {
                return Ok(());
            }
            name = format!("destruction-{number}-{attempt}");
        }
        match timeout(BACKUP_WAIT, self.start_backup(name)?).await {
            Ok(written) => written.map(drop).map_err(MetadataError::Unavailable),
            Err(_) => {
                let text = "the backup before it is being written".to_owned();
                Err(MetadataError::Unavailable(text))
            }
        }
    }

    /// The metadata servers that may still have the erased ring keys.
    fn missing_erasures(&self, row: &DestructionRow) -> Result<BTreeSet<NodeId>, MetadataError> {
        let mut missing = self.applied(|rows| metadata_nodes(rows, false))?;
        missing.extend(self.node().members().iter().map(|member| member.node));
        for by in &row.erased {
            missing.remove(&by.node);
        }
        Ok(missing)
    }
}

/// The metadata servers that have joined with a token, and are or are not removed.
fn metadata_nodes(store: &Store, removed: bool) -> Result<BTreeSet<NodeId>, StoreError> {
    let mut nodes = BTreeSet::new();
    for row in NODES.entries(store, &[]) {
        let (node, row) = row?;
        if row.role == Some(ServerRole::Metadata) && row.removed.is_some() == removed {
            nodes.insert(node);
        }
    }
    Ok(nodes)
}

impl MetadataServer {
    /// Notes that a metadata server has erased ring keys.
    pub(crate) async fn note_erasure(&self, erasure: RingErasure) -> Result<(), MetadataError> {
        let RingErasure { number, by } = erasure;
        let erased = DestructionCommand::Erased { number, by };
        self.propose_destruction(erased).await.map(drop)
    }
}

impl DowntimeOperator {
    async fn ask(
        &self,
        reason: String,
        after_ms: u64,
        targets: Vec<DestructionTarget>,
    ) -> Result<DestructionRequest, MetadataError> {
        let by = self.number;
        // Without its key file a server cannot erase anything.
        self.registrar.require_config()?;
        let named = targets.clone();
        let check = move |store: &Store| {
            for target in &named {
                if !deletion_plan::exists(store, target)? {
                    return Ok(Err(MetadataError::NoSuchBucket));
                }
            }
            Ok(Ok(()))
        };
        self.server().read(check).await??;
        let ask = DestructionCommand::Ask {
            by,
            reason: reason.clone(),
            after_ms,
            targets,
        };
        match self.server().propose_destruction(ask).await? {
            Reply::Done => {
                tracing::warn!(
                    operator = by,
                    reason,
                    after_ms,
                    "two operators want what was deleted to be destroyed"
                );
                Ok(DestructionRequest::Approved)
            }
            Reply::Ids { first: request, .. } => {
                tracing::warn!(
                    operator = by,
                    request,
                    reason,
                    "an operator wants what was deleted to be destroyed"
                );
                Ok(DestructionRequest::Waiting { request })
            }
            _ => Err(unexpected_reply()),
        }
    }

    async fn plan(
        &self,
        target: DestructionTarget,
        after_ms: u64,
        from: Option<PlanPosition>,
    ) -> Result<DeletionPlan, MetadataError> {
        let began = Instant::now();
        let mut plan = DeletionPlan {
            next: from,
            ..DeletionPlan::default()
        };
        loop {
            let target = target.clone();
            let count = move |store: &Store| {
                let counted = deletion_plan::count_page(store, &target, after_ms, &mut plan)?;
                Ok(counted.map(|()| plan))
            };
            plan = self.server().read(count).await??;
            if plan.next.is_none() || began.elapsed() > COUNTING {
                return Ok(plan);
            }
        }
    }

    async fn cancel(&self, number: u64) -> Result<(), MetadataError> {
        let cancel = DestructionCommand::Cancel { number };
        self.server().propose_destruction(cancel).await?;
        tracing::warn!(
            operator = self.number,
            number,
            "a destruction was cancelled"
        );
        Ok(())
    }

    async fn receipt(&self, number: u64) -> Result<String, MetadataError> {
        let read = move |store: &Store| {
            let row = DESTRUCTIONS.get(store, &number)?;
            Ok((row, metadata_nodes(store, true)?))
        };
        let (row, removed_servers) = self.server().read(read).await?;
        let done = row.and_then(|row| Some((row.begun?.0, row.ended?, row)));
        let Some((begun, ended, row)) = done else {
            let text = "there is a receipt once the destruction is done".to_owned();
            return Err(MetadataError::MembersUnchanged(text));
        };
        let receipt = DestructionReceipt {
            destruction: number,
            reason: row.reason,
            operators: row.operators,
            approved: row.approved.0 / 1000,
            deleted_before: begun.0 / 1000,
            done: ended.0 / 1000,
            ring_keys_below: row.below,
            erased_by: row.erased,
            removed_servers: removed_servers.into_iter().collect(),
            targets: row.targets,
            old_recovery_keys: row.old_recovery_keys,
            signed: self.server().log.wall_now().0 / 1000,
        };
        let text = receipt.to_text();
        let signature = self.server().sign(&text)?.to_text();
        Ok(text + &signature)
    }
}

impl Destructions for DowntimeOperator {
    fn destroy(
        &self,
        reason: String,
        after_ms: u64,
        targets: Vec<DestructionTarget>,
    ) -> MetadataFuture<'_, DestructionRequest> {
        Box::pin(self.ask(reason, after_ms, targets))
    }

    fn plan_deletion(
        &self,
        target: DestructionTarget,
        after_ms: u64,
        from: Option<PlanPosition>,
    ) -> MetadataFuture<'_, DeletionPlan> {
        Box::pin(self.plan(target, after_ms, from))
    }

    fn destructions(&self) -> MetadataFuture<'_, Vec<Destruction>> {
        Box::pin(self.server().read(read_destructions))
    }

    fn cancel_destruction(&self, number: u64) -> MetadataFuture<'_, ()> {
        Box::pin(self.cancel(number))
    }

    fn destruction_receipt(&self, number: u64) -> MetadataFuture<'_, String> {
        Box::pin(self.receipt(number))
    }
}

fn read_destructions(store: &Store) -> Result<Vec<Destruction>, StoreError> {
    let rows = DESTRUCTIONS.entries(store, &[]);
    rows.map(|row| {
        let (number, row) = row?;
        Ok(Destruction {
            number,
            stage: stage(store, number, &row)?,
            reason: row.reason,
            operators: row.operators,
            approved: row.approved,
            begun: row.begun.map(|(when, _)| when),
            ended: row.ended,
            below: row.below,
            erased: row.erased,
            targets: row.targets,
        })
    })
    .collect()
}

fn stage(store: &Store, number: u64, row: &DestructionRow) -> Result<DestructionStage, StoreError> {
    let Some((_, renewed)) = row.begun else {
        let now_ms = CLOCK.get(store, &())?.unwrap_or_default().now_ms;
        let left_ms = row.begins_ms.saturating_sub(now_ms);
        return Ok(match row.next_target() {
            Some(target) if left_ms == 0 => DestructionStage::Deleting {
                gone: row.gone.into(),
                obstacle: deletion_obstacle(store, target)?
                    .map(|refusal| refusal.to_string())
                    .unwrap_or_default(),
            },
            _ => DestructionStage::Waiting { left_ms },
        });
    };
    if row.ended.is_some() {
        return Ok(DestructionStage::Done);
    }
    if row.below > 0 {
        return Ok(DestructionStage::Erasing);
    }
    let ring = RING_KEY.get(store, &())?.unwrap_or_default();
    let recovery = RECOVERY.get(store, &())?.unwrap_or_default();
    if recovery.is_stale_for(number) && is_ready_to_erase(store, row, &ring)? {
        return Ok(DestructionStage::WaitingForRecoveryKey);
    }
    // Until there is a new key, everything is under an old one.
    let next = ring.used + u32::from(ring.renewed < renewed);
    let buckets = old_bucket_keys(store, next).map(|key| key.map(|(bucket, _)| bucket));
    let buckets: BTreeSet<_> = buckets.collect::<Result<_, _>>()?;
    let (accounts, keys) = (old_accounts(store, next), old_named_keys(store, next));
    let rows = accounts
        .map(|row| row.map(drop))
        .chain(keys.map(|row| row.map(drop)));
    let rows = rows.collect::<Result<Vec<()>, _>>()?;
    Ok(DestructionStage::Replacing {
        buckets: buckets.len() as u64,
        rows: rows.len() as u64,
    })
}
