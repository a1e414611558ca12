//! Destroys what was deleted. An operator asks for it, another one approves it, and the leader does the rest.
//!
//! Deleted data leaves the disks, and the keys for it leave the rows. But old logs, snapshots and backups still have those
//! keys, wrapped under the ring key. So that key has to go:
//!
//! ```text
//! delete    after the waiting time: what the operators have named, if anything
//! begin     a new ring key becomes due (`registrar/ring_key_rotation.rs`)
//! replace   each bucket gets a new key under it, and rows of users are sealed again, here
//! confirm   if there is a recovery key, operators confirm a new one: the present one opens the old ring keys
//! back up   since no earlier backup opens any more (`registrar/destruction.rs`, like the rest)
//! erase     every metadata server writes its key file without the old ring keys, and says so
//! ```
//!
//! A bucket's old key is not wrapped again but replaced: it opens the data keys of deleted objects.

use crate::server::MetadataServer;
use metadata_state::command::{ClusterCommand, Command, DeleteTarget, DestructionCommand};
use metadata_state::queries::ring_seals::{
    OldAccount, old_accounts, old_keys_in_use, open_destruction,
};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{CLOCK, DELETION_HOLD, DESTRUCTIONS, RING_KEY};
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::wire::metadata::MetadataError;

/// How long one round deletes.
const DELETING: Duration = Duration::from_millis(250);
/// Most buckets that get a new key in one round.
const BUCKETS_AT_ONCE: usize = 16;
/// Most rows of users that are sealed again in one round.
const ROWS_AT_ONCE: usize = 256;

/// What is due.
enum DestructionStep {
    Delete {
        number: u64,
    },
    Begin {
        number: u64,
    },
    Replace {
        ring: u32,
        buckets: Vec<(BucketId, u32)>,
        rows: Vec<OldAccount>,
    },
}

impl MetadataServer {
    /// Continues the destruction that is under way. Returns whether there is more to delete for it.
    pub(crate) async fn destruction_round(&self) -> Result<bool, MetadataError> {
        let (ring, buckets, rows) = match self.read(due_step).await? {
            None => return Ok(false),
            Some(DestructionStep::Delete { number }) => return self.delete_targets(number).await,
            Some(DestructionStep::Begin { number }) => {
                let begin = DestructionCommand::Begin { number };
                self.propose_destruction(begin).await?;
                tracing::warn!(number, "what was deleted until now is being destroyed");
                return Ok(false);
            }
            Some(DestructionStep::Replace {
                ring,
                buckets,
                rows,
            }) => (ring, buckets, rows),
        };
        if self.keys.used_version() != ring {
            return Ok(false);
        }
        for (bucket, version) in buckets {
            self.rotate_key(bucket, version).await?;
        }
        for old in rows {
            match self.keys.reseal_account(&old) {
                Ok(now) => {
                    let reseal = ClusterCommand::ResealAccount { was: old.row, now };
                    self.propose(Command::Cluster(reseal)).await?;
                }
                Err(error) => {
                    tracing::error!(%error, owner = old.owner, "a key or policy does not open: nothing is destroyed until it is removed");
                }
            }
        }
        Ok(false)
    }

    /// Deletes what the operators have named, for a while. Returns whether there is more.
    async fn delete_targets(&self, number: u64) -> Result<bool, MetadataError> {
        let began = Instant::now();
        let delete = Command::DeleteTarget(DeleteTarget { number });
        let mut deletes = true;
        while deletes && began.elapsed() < DELETING {
            self.propose(delete.clone()).await?;
            let row = self.read(move |store| DESTRUCTIONS.get(store, &number));
            deletes = row.await?.is_some_and(|row| row.next_target().is_some());
        }
        self.forget_buckets();
        if !deletes {
            tracing::warn!(number, "what the operators have named is deleted");
        }
        Ok(deletes)
    }

    pub(crate) async fn propose_destruction(
        &self,
        command: DestructionCommand,
    ) -> Result<Reply, MetadataError> {
        self.propose(Command::Cluster(ClusterCommand::Destruction(command)))
            .await
    }
}

fn due_step(store: &Store) -> Result<Option<DestructionStep>, StoreError> {
    let Some((number, row)) = open_destruction(store)? else {
        return Ok(None);
    };
    let ring = RING_KEY.get(store, &())?.unwrap_or_default();
    Ok(match row.begun {
        None => {
            let now_ms = CLOCK.get(store, &())?.unwrap_or_default().now_ms;
            // By the rows of a backup, data may be deleted that is still needed.
            let is_due = row.begins_ms <= now_ms && !DELETION_HOLD.contains(store, &())?;
            is_due.then(|| match row.next_target() {
                Some(_) => DestructionStep::Delete { number },
                None => DestructionStep::Begin { number },
            })
        }
        Some((_, renewed)) if ring.renewed >= renewed => Some(DestructionStep::Replace {
            ring: ring.used,
            buckets: old_keys_in_use(store, ring.used, BUCKETS_AT_ONCE)?,
            rows: old_accounts(store, ring.used)
                .take(ROWS_AT_ONCE)
                .collect::<Result<_, _>>()?,
        }),
        Some(_) => None,
    })
}
