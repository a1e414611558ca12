//! Destroys what was deleted. An operator asks for it, another one approves it, and the leader does the rest.
//!
//! Deleted data leaves the disks, and the keys for it leave the rows. But old logs, snapshots and backups still have those
//! keys, wrapped under the ring key. So that key has to go:
//!
//! ```text
//! delete    after the waiting time: what the operators have named, if anything (`targets.rs`)
//! begin     a new ring key becomes due (`ring_keys/mod.rs`)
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
use messages::metadata::MetadataError;
use metadata_core::DELETIONS_HELD;
use metadata_core::peer_calls::RingErasure;
use metadata_core::rows::versions;
use metadata_state::command::{
    ClusterCommand, Command, DeleteTarget, DestructionCommand, EraseStep, ListCommand,
};
use metadata_state::queries::datasets::find_dataset;
use metadata_state::queries::erasure::queue::stale_rows;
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

/// What is due.
enum DestructionStep {
    Wait(&'static str),
    /// A cancelled erasure has left rows with names.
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
    /// The sweep has not yet removed all rows of deleted buckets.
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
pub(crate) struct Destruction(TargetSearch);

impl Job<Destructions> for Destruction {
    async fn step(
        &mut self,
        destructions: &Arc<Destructions>,
        turn: &Turn,
    ) -> Result<Outcome, Failure> {
        let step = destructions.core.read(due_step).await?;
        destructions.searches.lock().forget_idle();
        if !destructions
            .note_targets(&mut self.0, turn.deadline())
            .await?
        {
            return Ok(Outcome::More);
        }
        let Some(step) = step else {
            return Ok(Outcome::Idle);
        };
        let deletes = matches!(step, DestructionStep::Delete { .. });
        let _guard = deletes.then_some(destructions.record_deleted().await?);
        match step {
            DestructionStep::Wait(reason) => return Ok(Outcome::waiting(reason)),
            DestructionStep::Delete { number } => {
                turn.report("deletes what the operators have named");
                destructions
                    .delete_targets(number, &mut self.0, turn.deadline())
                    .await?;
            }
            DestructionStep::ForgetQueue => destructions.propose_erasure(EraseStep::Forget).await?,
            DestructionStep::ForgetList => destructions.forget_list(turn.deadline()).await?,
            DestructionStep::SealList { number, places } => {
                turn.report("searches for equal objects");
                destructions
                    .seal_list(number, places, &mut self.0.remains, turn.deadline())
                    .await?;
            }
            DestructionStep::Seal(targets) => {
                turn.report("searches for copies");
                destructions
                    .seal_targets(targets, &mut self.0, turn.deadline())
                    .await?;
            }
            DestructionStep::AwaitSweep => {
                turn.report("the rows of deleted buckets are being removed")
            }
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

    /// Notes that a metadata server has erased ring keys.
    pub(crate) async fn note_erasure(&self, erasure: RingErasure) -> Result<(), MetadataError> {
        let RingErasure { number, by } = erasure;
        let erased = DestructionCommand::Erased { number, by };
        self.propose_destruction(erased).await.map(drop)
    }
}

fn due_step(store: &Store) -> Result<Option<DestructionStep>, StoreError> {
    if !stale_rows(store)?.is_empty() {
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
    } else if has_rows_of_deleted_buckets(store)? {
        DestructionStep::AwaitSweep
    } else {
        DestructionStep::Begin { number }
    })
}

/// Whether uploads or data set versions of a deleted bucket are left. Their rows have names.
fn has_rows_of_deleted_buckets(store: &Store) -> Result<bool, StoreError> {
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
