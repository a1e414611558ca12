//! Destroys what was deleted. An operator asks for it, another one approves it, and the leader does the rest.
//!
//! Deleted data leaves the disks, and the keys for it leave the rows. But old logs, snapshots and backups still have those
//! keys, wrapped under the ring key. So that key has to go:
//!
//! ```text
//! delete    after the waiting time: what the operators have named, if anything (`targets.rs`)
//! sweep     removed data set versions lose what they kept, whatever the reclaim delay is (`reclaim/sweep.rs`)
//! begin     backups stop holding deleted shards; a new ring key becomes due (`ring_keys/mod.rs`)
//! replace   each bucket that has lost something gets a new key under it; other keys and rows of users are sealed again
//! confirm   if there is a recovery key, operators confirm a new one: the present one opens the old ring keys
//! back up   since no earlier backup opens any more (`ring_keys/destruction.rs`, like the rest)
//! erase     every metadata server writes its key file without the old ring keys, and says so
//! ```
//!
//! The key of a bucket that has lost something must be replaced, since it opens the data keys of deleted objects.

use super::Destructions;
use super::targets::{TargetSearch, UnsealedTarget, unsealed_targets};
use crate::side_by_side::side_by_side;
use futures::future::join_all;
use jobs::{Failure, Job, Outcome, Turn};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use metadata_core::peer_calls::RingKeyRemoval;
use metadata_core::rows::versions;
use metadata_core::{Core, DELETIONS_HELD};
use metadata_state::command::{
    ClusterCommand, Command, DeleteTarget, DestructionCommand, EraseStep, HoldCommand, ListCommand,
};
use metadata_state::queries::datasets::{find_dataset, keeps_any};
use metadata_state::queries::erasure::queue::{stale_names, stale_rows};
use metadata_state::queries::erasure::targets::has_stale_list;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::ring_seals::{
    OldAccount, has_lost_nothing, keepable_key, old_accounts, old_keys_in_use, open_destruction,
};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DELETED_BUCKETS, DROPPED_DATASETS, DestructionRow, KekRow, RING_KEY};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;
use types::id::BucketId;

/// Most buckets whose key is replaced or wrapped again in one round.
const BUCKETS_AT_ONCE: usize = 64;
/// Most rows of users that are sealed again in one round.
const ROWS_AT_ONCE: usize = 2048;

const NO_RING_KEY: &str = "the new ring key is not in use yet";
const SWEEPING: &str = "the rows of deleted buckets and data set versions are being removed";

/// What is due.
enum DestructionStep {
    Wait(&'static str),
    /// An erasure has left rows with names.
    ForgetQueue,
    ForgetList,
    Delete {
        number: u64,
    },
    Seal(Vec<UnsealedTarget>),
    SealList {
        number: u64,
        places: Range<u32>,
    },
    /// The sweep has not yet removed all rows of deleted buckets, and of the versions that the operators have named.
    AwaitSweep,
    Begin {
        number: u64,
    },
    Replace {
        ring: u32,
        buckets: Vec<(BucketId, u32)>,
        rows: Vec<OldAccount>,
    },
}

#[derive(Default)]
pub(crate) struct Destruction {
    search: TargetSearch,
    /// By the number of the destruction.
    before_beginning: RemovedVersions,
    /// By the new ring key. Versions may be removed until the very moment at which the destruction begins.
    before_new_keys: RemovedVersions,
}

/// A wait until removed data set versions keep no object. What they keep would be sealed again under the new keys.
///
/// Versions that are removed during the wait do not count, so it ends however many are.
#[derive(Default)]
struct RemovedVersions {
    /// What waits, and the cluster time at which it began to.
    since: Option<(u64, u64)>,
    is_over: bool,
}

impl RemovedVersions {
    async fn are_cleared(&mut self, core: &Core, waiting: u64) -> Result<bool, MetadataError> {
        let since_ms = match self.since {
            Some((known, since_ms)) if known == waiting => since_ms,
            _ => {
                let now_ms = core.read_few(cluster_time_ms).await?;
                (self.since, self.is_over) = (Some((waiting, now_ms)), false);
                now_ms
            }
        };
        if !self.is_over {
            let are_cleared = move |store: &Store| {
                for row in DROPPED_DATASETS.entries(store, &[]) {
                    let (id, dropped_ms) = row?;
                    if dropped_ms <= since_ms && keeps_any(store, id)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            };
            self.is_over = core.read(are_cleared).await?;
        }
        Ok(self.is_over)
    }
}

impl Job<Destructions> for Destruction {
    async fn step(
        &mut self,
        destructions: &Arc<Destructions>,
        turn: &Turn,
    ) -> Result<Outcome, Failure> {
        let step = destructions.core.read(due_step).await?;
        destructions.searches.lock().forget_idle();
        if !destructions
            .note_targets(&mut self.search, turn.deadline())
            .await?
        {
            return Ok(Outcome::More);
        }
        let Some(step) = step else {
            return Ok(Outcome::Idle);
        };
        let core = &destructions.core;
        let is_swept = match step {
            DestructionStep::Begin { number } => {
                self.before_beginning.are_cleared(core, number).await?
            }
            DestructionStep::Replace { ring, .. } => {
                self.before_new_keys.are_cleared(core, ring.into()).await?
            }
            _ => true,
        };
        let step = if is_swept {
            step
        } else {
            DestructionStep::AwaitSweep
        };
        if matches!(
            step,
            DestructionStep::Seal(_) | DestructionStep::SealList { .. }
        ) {
            let TargetSearch { unasked, keys, .. } = &mut self.search;
            if !destructions
                .ask_for_sent_copies(unasked, keys, turn.deadline())
                .await?
            {
                return Ok(Outcome::More);
            }
        }
        // Every step records first: the last deletions are recorded by the step that follows them.
        let guard = destructions.record_deleted().await?;
        if !matches!(step, DestructionStep::Delete { .. }) {
            // Only a deletion makes a cancellation wait.
            drop(guard);
        }
        match step {
            DestructionStep::Wait(reason) => return Ok(Outcome::waiting(reason)),
            DestructionStep::Delete { number } => {
                turn.report("deletes what the operators have named");
                destructions
                    .delete_targets(number, &mut self.search, turn.deadline())
                    .await?;
            }
            DestructionStep::ForgetQueue => destructions.propose_erasure(EraseStep::Forget).await?,
            DestructionStep::ForgetList => destructions.forget_list(turn.deadline()).await?,
            DestructionStep::SealList { number, places } => {
                turn.report("searches for equal objects");
                destructions
                    .seal_list(number, places, &mut self.search.remains, turn.deadline())
                    .await?;
            }
            DestructionStep::Seal(targets) => {
                turn.report("searches for copies");
                destructions
                    .seal_targets(targets, &mut self.search, turn.deadline())
                    .await?;
            }
            DestructionStep::AwaitSweep => turn.report(SWEEPING),
            DestructionStep::Begin { number } => {
                destructions.begin_destruction_of_keys(number).await?;
                return Ok(Outcome::waiting(NO_RING_KEY));
            }
            DestructionStep::Replace { ring, .. }
                if destructions.core.keyring.used_version() != ring =>
            {
                return Ok(Outcome::waiting(NO_RING_KEY));
            }
            DestructionStep::Replace { buckets, rows, .. } => {
                turn.report("replaces keys");
                let has_more = buckets.len() == BUCKETS_AT_ONCE || rows.len() == ROWS_AT_ONCE;
                destructions.replace_keys(buckets, rows, turn).await?;
                if !has_more {
                    return Ok(Outcome::waiting(
                        "old keys still exist: strongroom destroy status",
                    ));
                }
            }
        }
        Ok(Outcome::More)
    }
}

impl Destructions {
    async fn forget_list(&self, deadline: Instant) -> Result<(), MetadataError> {
        loop {
            self.propose_destruction(DestructionCommand::List(ListCommand::Forget))
                .await?;
            if Instant::now() >= deadline || !self.core.read(has_stale_list).await? {
                return Ok(());
            }
        }
    }

    async fn begin_destruction_of_keys(&self, number: u64) -> Result<(), MetadataError> {
        self.transfers.release_requests().await?;
        self.transfers.forget_sought().await?;
        // With nothing left to delete, this takes names out of stored answers.
        self.core
            .propose(Command::DeleteTarget(DeleteTarget { number }))
            .await?;
        self.recovery.change_hold(HoldCommand::Destroy).await?;
        let begin = DestructionCommand::Begin { number };
        self.propose_destruction(begin).await?;
        tracing::warn!(number, "what was deleted until now is being destroyed");
        Ok(())
    }

    async fn replace_keys(
        &self,
        buckets: Vec<(BucketId, u32)>,
        rows: Vec<OldAccount>,
        turn: &Turn,
    ) -> Result<(), MetadataError> {
        let leaving = buckets.into_iter();
        let leaving = leaving.map(|(bucket, version)| self.leave_old_ring(bucket, version));
        for left in join_all(leaving).await {
            left?;
        }
        let mut commands = Vec::new();
        for old in rows {
            match self.core.keyring.reseal_account(&old) {
                Ok(now) => commands.push(ClusterCommand::ResealAccount { was: old.row, now }),
                Err(error) => {
                    tracing::error!(%error, owner = old.owner, "a key or policy does not open: nothing is destroyed until it is removed");
                    turn.fail("a key or policy does not open; the leader's log names its owner");
                }
            }
        }
        side_by_side(&commands, |it| {
            self.core.propose(Command::Cluster(it.clone()))
        })
        .await
        .map(drop)
    }

    /// Puts a bucket under the ring key in use. Its own key stays only if that opens nothing that is gone.
    async fn leave_old_ring(&self, bucket: BucketId, version: u32) -> Result<(), MetadataError> {
        let key = (bucket, version);
        let kept = self.core.read(move |store| {
            let is_last = versions(store, bucket)?.last() == Some(&version);
            match is_last && has_lost_nothing(store, key)? {
                true => keepable_key(store, key),
                false => Ok(None),
            }
        });
        let rewrap = |kek: KekRow| self.core.keyring.rewrap(bucket, version, &kek.wrapped).ok();
        let Some(wrapped) = kept.await?.and_then(rewrap) else {
            return self.keys.rotate_key(bucket, version).await.map(drop);
        };
        let rewrap = ClusterCommand::RewrapKek {
            bucket,
            version,
            wrapped,
        };
        self.core.propose(Command::Cluster(rewrap)).await.map(drop)
    }

    pub(crate) async fn propose_destruction(
        &self,
        command: DestructionCommand,
    ) -> Result<Reply, MetadataError> {
        self.core
            .propose(Command::Cluster(ClusterCommand::Destruction(command)))
            .await
    }

    /// Notes that a metadata server has removed ring keys.
    pub(crate) async fn note_key_removal(
        &self,
        removal: RingKeyRemoval,
    ) -> Result<(), MetadataError> {
        let RingKeyRemoval { number, by } = removal;
        let erased = DestructionCommand::Erased { number, by };
        self.propose_destruction(erased).await.map(drop)
    }
}

fn due_step(store: &Store) -> Result<Option<DestructionStep>, StoreError> {
    if !stale_rows(store)?.is_empty() || !stale_names(store)?.is_empty() {
        return Ok(Some(DestructionStep::ForgetQueue));
    }
    if has_stale_list(store)? {
        return Ok(Some(DestructionStep::ForgetList));
    }
    let Some((number, row)) = open_destruction(store)? else {
        return Ok(None);
    };
    let ring = RING_KEY.get(store, &())?.unwrap_or_default();
    Ok(Some(match row.begun {
        None if row.needs_new_approval() => DestructionStep::Wait("it needs a new approval"),
        None if row.begins_ms > cluster_time_ms(store)? => {
            DestructionStep::Wait("its waiting time is not over")
        }
        // By the rows of a backup, data may be deleted that is still needed.
        None if removals_are_held(store)? => DestructionStep::Wait(DELETIONS_HELD),
        None => step_before_beginning(store, number, &row)?,
        // Rows that are not verified might hide a loss.
        Some(_) if !store.is_verified() => {
            DestructionStep::Wait("this server is verifying its rows")
        }
        Some((_, renewed)) if ring.renewed >= renewed => DestructionStep::Replace {
            ring: ring.used,
            buckets: old_keys_in_use(store, ring.used, BUCKETS_AT_ONCE)?,
            rows: old_accounts(store, ring.used)
                .take(ROWS_AT_ONCE)
                .collect::<Result<_, _>>()?,
        },
        Some(_) => DestructionStep::Wait(NO_RING_KEY),
    }))
}

fn step_before_beginning(
    store: &Store,
    number: u64,
    row: &DestructionRow,
) -> Result<DestructionStep, StoreError> {
    let unsealed = unsealed_targets(store, number, row)?;
    Ok(if !unsealed.is_empty() {
        DestructionStep::Seal(unsealed)
    } else if !row.is_deleted() {
        DestructionStep::Delete { number }
    } else if !row.unsealed().is_empty() {
        DestructionStep::SealList {
            number,
            places: row.unsealed(),
        }
    } else if has_rows_with_names(store, row)? {
        DestructionStep::AwaitSweep
    } else {
        DestructionStep::Begin { number }
    })
}

/// Whether uploads or data set versions of a deleted bucket are left, or versions that the operators have named.
fn has_rows_with_names(store: &Store, destruction: &DestructionRow) -> Result<bool, StoreError> {
    for target in &destruction.targets {
        if let DestructionTarget::Dataset { id, .. } = target
            && DROPPED_DATASETS.contains(store, id)?
        {
            return Ok(true);
        }
    }
    for row in DROPPED_DATASETS.entries(store, &[]) {
        if find_dataset(store, row?.0)?.is_none() {
            return Ok(true);
        }
    }
    Ok(DELETED_BUCKETS
        .scan(store, &[])
        .next()
        .transpose()?
        .is_some())
}
