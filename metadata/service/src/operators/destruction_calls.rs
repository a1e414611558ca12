//! What operators ask about destructions: plans, requests, progress and receipts.

use super::CallingOperator;
use crate::destruction::findings::waiting_objects;
use crate::destruction::receipt_names::keep_within;
use crate::keys::reseal_walk::resealing_walks;
use crate::ring_keys::metadata_nodes;
use crate::side_by_side::side_by_side;
use messages::copies::{CopyHolder, CopyPage, CopyPosition, UNKNOWN_COPIES};
use messages::destruction::{
    DeletionPlan, Destruction, DestructionReceipt, DestructionRequest, DestructionStage,
    DestructionTarget, PlanPosition,
};
use messages::metadata::{Bucket, MetadataError};
use messages::records::{RecordVersion, TargetOutcome};
use messages::resolution::{ResolveStep, ResolvedPage};
use messages::takedown::{ListEntry, ListSummary};
use metadata_core::errors::unexpected_reply;
use metadata_core::keyring::targets::{DestroyedTarget, NamedTargets};
use metadata_state::apply::deletion_obstacle;
use metadata_state::command::{DestructionCommand, ListCommand};
use metadata_state::queries::copies::{CopySearch, source_buckets};
use metadata_state::queries::deletion_plan;
use metadata_state::queries::erasure::targets::next_target;
use metadata_state::queries::ring_seals::{old_accounts, old_bucket_keys, old_named_keys};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::{Reply, TransferRefusal};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, DestructionRow, ERASURE_OUTCOMES, RING_KEY, TableKey};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use types::codec;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// How long one call counts what would be deleted.
const COUNTING: Duration = Duration::from_millis(500);

/// A receipt names no further remaining versions, so that it fits into one response.
const MAX_REMAINING: usize = 50_000;
/// The same for the encoded names of copies, and of what stays.
const MAX_NAME_BYTES: usize = 24 << 20;

messages::destruction_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn destroy(
        &self,
        reason: String,
        after_ms: u64,
        targets: Vec<DestructionTarget>,
    ) -> Result<DestructionRequest, MetadataError> {
        for target in &targets {
            self.server().destructions.check_target(target).await?;
        }
        let ask = DestructionCommand::Ask {
            by: self.number,
            reason: reason.clone(),
            after_ms,
            targets,
        };
        self.ask_to_destroy(ask, &reason, after_ms).await
    }

    async fn add_to_list(
        &self,
        before: ListSummary,
        entries: Vec<ListEntry>,
    ) -> Result<(), MetadataError> {
        let destructions = &self.server().destructions;
        side_by_side(&entries, |entry| async move {
            match entry {
                ListEntry::Record(target) => destructions.check_target(target).await,
                ListEntry::Sum(_) => Ok(()),
            }
        })
        .await?;
        destructions
            .propose_destruction(DestructionCommand::List(ListCommand::Add {
                before,
                entries,
            }))
            .await
            .map(drop)
    }

    async fn destroy_list(
        &self,
        reason: String,
        after_ms: u64,
        list: ListSummary,
    ) -> Result<DestructionRequest, MetadataError> {
        let ask = ListCommand::Ask {
            by: self.number,
            reason: reason.clone(),
            after_ms,
            list,
        };
        self.ask_to_destroy(DestructionCommand::List(ask), &reason, after_ms)
            .await
    }

    async fn ask_to_destroy(
        &self,
        ask: DestructionCommand,
        reason: &str,
        after_ms: u64,
    ) -> Result<DestructionRequest, MetadataError> {
        let by = self.number;
        // Without its key file a server cannot erase anything.
        self.registrar.member.require_config()?;
        match self.server().destructions.propose_destruction(ask).await? {
            Reply::Done => {
                tracing::warn!(
                    operator = by,
                    reason,
                    after_ms,
                    "two operators want what was deleted to be destroyed"
                );
                // The leader's rounds repeat this, and go on with the rest of a list.
                if let Err(error) = self.server().transfers.note_approved(0).await {
                    tracing::warn!(%error, "noting the approved object versions failed");
                }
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

    async fn plan_deletion(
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

    async fn find_copies(
        &self,
        target: DestructionTarget,
        from: Option<CopyPosition>,
    ) -> Result<CopyPage, MetadataError> {
        let search = match from {
            None => CopySearch::new(&target),
            Some(position) => codec::decode(&position.0)
                .map_err(|error| MetadataError::Malformed(error.to_string()))?,
        };
        let deadline = Instant::now() + COUNTING;
        let search = self
            .server()
            .destructions
            .search_copies(&target, search, deadline)
            .await?;
        let derived = match search.is_done() {
            true => self.server().destructions.derived_from(&target).await?,
            false => Vec::new(),
        };
        Ok(CopyPage {
            derived,
            buckets: search.found(),
            sent: search.sent_buckets.iter().copied().collect(),
            next: (!search.is_done()).then(|| CopyPosition(codec::encode(&search).into())),
        })
    }

    async fn copy_sources(&self) -> Result<Vec<Bucket>, MetadataError> {
        self.server().read(source_buckets).await
    }

    async fn resolve_takedown(&self, step: ResolveStep) -> Result<ResolvedPage, MetadataError> {
        self.server().destructions.resolve_takedown(step).await
    }

    async fn record_versions(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        only: Vec<VersionId>,
    ) -> Result<Vec<RecordVersion>, MetadataError> {
        self.server()
            .destructions
            .record_versions(bucket, key, only)
            .await
    }

    async fn destructions(&self) -> Result<Vec<Destruction>, MetadataError> {
        let mut all = self.server().read(read_destructions).await?;
        for one in &mut all {
            let walks = match one.stage {
                DestructionStage::Replacing { .. } => self.server().read(resealing_walks).await?,
                DestructionStage::Erasing => {
                    let members = self.registrar.node().members();
                    let caches = members.into_iter().filter_map(|member| member.row_cache);
                    caches.filter_map(|cache| cache.rewriting).collect()
                }
                _ => continue,
            };
            one.progress =
                (walks.into_iter()).max_by_key(|walk| walk.seconds_left.unwrap_or(u64::MAX));
        }
        for one in all.iter_mut().filter(|one| one.list.is_none()) {
            let named = self.server().core.named_targets(one.number).await?.targets;
            one.targets = named.iter().map(|it| it.target.clone()).collect();
            one.findings = self
                .server()
                .destructions
                .findings(one.number, named)
                .await?
                .into_values()
                .collect();
        }
        Ok(all)
    }

    async fn cancel_destruction(&self, number: u64) -> Result<(), MetadataError> {
        self.server().destructions.cancel(number).await?;
        tracing::warn!(
            operator = self.number,
            number,
            "a destruction was cancelled"
        );
        Ok(())
    }

    async fn destruction_receipt(&self, number: u64) -> Result<String, MetadataError> {
        let read = move |store: &Store| {
            let row = DESTRUCTIONS.get(store, &number)?;
            let outcomes = ERASURE_OUTCOMES.scan(store, &number.bytes());
            let marks = outcomes.map(|it| it.map(|(_, outcome)| outcome.marks));
            let marks = marks.sum::<Result<u64, _>>()?;
            Ok((row, metadata_nodes(store, true)?, marks))
        };
        let (row, removed_servers, marks) = self.server().read(read).await?;
        let Some(row) = row else {
            let text =
                format!("there is no destruction {number}; strongroom destroy status lists them");
            return Err(MetadataError::MembersUnchanged(text));
        };
        let (Some((begun, _)), Some(ended)) = (row.begun, row.ended) else {
            let text = "there is a receipt once the destruction is done".to_owned();
            return Err(MetadataError::MembersUnchanged(text));
        };
        let NamedTargets {
            targets: sealed,
            sums,
            not_checked,
        } = self.server().core.named_targets(number).await?;
        let unknown_copies = match !sealed.is_empty() && sealed.iter().all(|one| one.is_complete) {
            true => format!("{UNKNOWN_COPIES}; copies of what users have deleted themselves"),
            false => {
                "any: copies of the deleted data were not searched, or not all are named".to_owned()
            }
        };
        let mut copies = remaining_copies(&sealed);
        let sent = Vec::from_iter(sealed.iter().flat_map(|one| &one.sent).copied());
        let mut targets: Vec<_> = sealed.iter().map(|one| one.target.clone()).collect();
        let mut findings = self.server().destructions.findings(number, sealed).await?;
        self.server()
            .transfers
            .add_sites(number, &mut findings)
            .await?;
        let mut findings = Vec::from_iter(findings.into_values());
        let (mut had, holders) = self
            .server()
            .destructions
            .buckets_of_records(number, &findings)
            .await?;
        let destructions = &self.server().destructions;
        let derived = destructions
            .derived_from_findings(number, &findings, &had)
            .await?;
        copies.extend(
            holders
                .into_iter()
                .filter(|it| !targets.iter().any(|all| all.is_bucket(it.id))),
        );
        had.extend(targets.iter().map(DestructionTarget::bucket).chain(sent));
        let (exports, received_from) = self
            .server()
            .transfers
            .copies_at_sites(had.into_iter().collect())
            .await?;
        if row.list.is_some() {
            targets.clear();
            let mut room = MAX_REMAINING;
            for finding in &mut findings {
                finding.remaining.truncate(room);
                room -= finding.remaining.len();
            }
        }
        let mut room = MAX_NAME_BYTES;
        for finding in &mut findings {
            finding.has_more_names |= keep_within(&mut finding.names, &mut room);
        }
        // Readers of a receipt take each of these for destroyed.
        targets.retain(|target| {
            let found = findings.iter().find(|it| it.target == *target);
            found.is_none_or(|it| it.outcome == TargetOutcome::Erased)
        });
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
            targets,
            findings,
            list: row.list,
            sums,
            not_checked,
            old_recovery_keys: row.old_recovery_keys,
            uncleared_disks: row.uncleared_disks,
            copies: copies.into_iter().collect(),
            unknown_copies,
            exports,
            received_from,
            marks,
            derived,
            signed: self.server().core.log.wall_now().0 / 1000,
        };
        let text = receipt.to_text();
        let signature = self.server().core.sign(&text)?.to_text();
        Ok(text + &signature)
    }
}

/// The buckets with copies that were not deleted themselves.
fn remaining_copies(targets: &[DestroyedTarget]) -> BTreeSet<CopyHolder> {
    let all: BTreeSet<&CopyHolder> = targets.iter().flat_map(|one| &one.copies).collect();
    let remains = |holder: &&CopyHolder| !targets.iter().any(|one| one.target.is_bucket(holder.id));
    all.into_iter().filter(remains).cloned().collect()
}

fn read_destructions(store: &Store) -> Result<Vec<Destruction>, StoreError> {
    let rows = DESTRUCTIONS.entries(store, &[]);
    rows.map(|row| {
        let (number, row) = row?;
        Ok(Destruction {
            number,
            stage: stage(store, number, &row)?,
            progress: None,
            reason: row.reason,
            operators: row.operators,
            approved: row.approved,
            begun: row.begun.map(|(when, _)| when),
            ended: row.ended,
            below: row.below,
            erased: row.erased,
            targets: row.targets,
            findings: Vec::new(),
            list: row.list,
        })
    })
    .collect()
}

fn stage(store: &Store, number: u64, row: &DestructionRow) -> Result<DestructionStage, StoreError> {
    let Some((_, renewed)) = row.begun else {
        let now_ms = cluster_time_ms(store)?;
        let left_ms = row.begins_ms.saturating_sub(now_ms);
        return Ok(match next_target(store, row)? {
            _ if row.needs_new_approval() => DestructionStage::Deleting {
                gone: row.gone.into(),
                obstacle: TransferRefusal::Inexact.to_string(),
                waiting: Vec::new(),
            },
            Some(target) if left_ms == 0 => DestructionStage::Deleting {
                gone: row.gone.into(),
                obstacle: deletion_obstacle(store, &target)?
                    .map(|refusal| refusal.to_string())
                    .unwrap_or_default(),
                waiting: waiting_objects(store)?,
            },
            None if left_ms == 0 && row.list.is_some() => DestructionStage::Deleting {
                gone: row.gone.into(),
                obstacle: String::new(),
                waiting: Vec::new(),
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
    if crate::recovery::waiting_destruction(store)? == Some(number) {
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
