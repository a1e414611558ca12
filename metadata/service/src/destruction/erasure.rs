//! The steps of an erasure that need the leader: it finds the keys of copies, asks other sites, and seals notes.

use super::Destructions;
use metadata_state::command::{EraseStep, TransferCommand};
use metadata_state::queries::erasure::keys_after;
use metadata_state::queries::erasure::queue::{DueErasure, Queued, due_erasure, ready, unnamed};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{HashedObject, HeadRow};
use std::collections::BTreeSet;
use types::id::BucketId;
use types::name::ObjectKey;
use types::wire::metadata::MetadataError;

/// Most copies whose keys one walk through a bucket looks for.
const MAX_WANTED: usize = 10_000;

/// A walk through a bucket for the keys of copies. Their records have only digests.
pub(super) struct KeyWalk {
    /// The destruction, and the record's place there.
    at: (u64, u32),
    bucket: BucketId,
    wanted: BTreeSet<[u8; 32]>,
    after: Option<ObjectKey>,
}

enum LeaderStep {
    Erase {
        object: (BucketId, ObjectKey),
        head: Box<HeadRow>,
        is_in_bucket: bool,
    },
    Name(Vec<HashedObject>),
}

impl Destructions {
    /// Takes one step. Returns whether there was one.
    pub(super) async fn erasure_step(
        &self,
        walk: &mut Option<KeyWalk>,
    ) -> Result<bool, MetadataError> {
        let Some((due, step)) = self.core.read(next_step).await? else {
            return Ok(false);
        };
        match step {
            LeaderStep::Erase {
                object: (bucket, key),
                head,
                is_in_bucket,
            } => {
                // Afterwards nobody may know any more which object it was.
                self.transfers
                    .ask_sites((bucket, &key), &head, &due, Vec::new())
                    .await?;
                let (object, version) = (HashedObject::new(bucket, &key), head.version);
                match is_in_bucket {
                    true => {
                        self.propose_erasure(EraseStep::Remove { object, version })
                            .await?
                    }
                    false => self.replace_version((bucket, &key), version, None).await?,
                }
            }
            LeaderStep::Name(objects) => {
                let begun = walk.take().filter(|walk| walk.at == due.at);
                let begun = begun.unwrap_or_else(|| KeyWalk {
                    at: due.at,
                    bucket: objects[0].bucket,
                    wanted: objects.iter().map(|object| object.digest).collect(),
                    after: None,
                });
                *walk = self.search_keys(begun).await?;
            }
        }
        Ok(true)
    }

    /// Reads the next keys. `None`: the walk has ended.
    async fn search_keys(&self, mut walk: KeyWalk) -> Result<Option<KeyWalk>, MetadataError> {
        let (bucket, after) = (walk.bucket, walk.after.take());
        let (keys, next) = self
            .core
            .read(move |store| keys_after(store, bucket, after))
            .await?;
        for key in keys {
            let object = HashedObject::new(bucket, &key);
            if walk.wanted.remove(&object.digest) {
                let key = Some(key);
                self.propose_erasure(EraseStep::Name { object, key })
                    .await?;
            }
        }
        if next.is_some() && !walk.wanted.is_empty() {
            return Ok(Some(KeyWalk {
                after: next,
                ..walk
            }));
        }
        for digest in walk.wanted {
            let object = HashedObject { bucket, digest };
            self.propose_erasure(EraseStep::Name { object, key: None })
                .await?;
        }
        Ok(None)
    }

    pub(crate) async fn propose_erasure(&self, step: EraseStep) -> Result<(), MetadataError> {
        self.transfers
            .propose_transfer(TransferCommand::Erase(step))
            .await
            .map(drop)
    }
}

fn next_step(store: &Store) -> Result<Option<(DueErasure, LeaderStep)>, StoreError> {
    let Some(due) = due_erasure(store)? else {
        return Ok(None);
    };
    // A gateway erases members.
    if due.member.is_none() {
        for ((_, object, _), _, key, now) in ready(store, &due, None)? {
            if let Queued::Stored { head, is_in_bucket } = now {
                let step = LeaderStep::Erase {
                    object: (object.bucket, key),
                    head,
                    is_in_bucket,
                };
                return Ok(Some((due, step)));
            }
        }
    }
    let objects = unnamed(store, MAX_WANTED)?;
    Ok((!objects.is_empty()).then_some((due, LeaderStep::Name(objects))))
}
