//! The steps of an erasure that need the leader: it finds the keys of copies, asks other sites, leaves marks, and seals notes.

use super::Destructions;
use super::copy_keys::CopyKeys;
use crate::side_by_side::side_by_side;
use crate::transfers::held_requests::unnoted_record;
use crate::transfers::outgoing_requests::counterparts;
use messages::metadata::MetadataError;
use metadata_state::command::{EraseStep, TransferCommand};
use metadata_state::queries::datasets::find_shown;
use metadata_state::queries::erasure::queue::{DueErasure, Queued, due_erasure, ready, unnamed};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, DATASETS, HashedObject, HeadRow, NAMED_REVISIONS, TableKey};
use tokio::time::Instant;
use types::id::BucketId;
use types::name::ObjectKey;

/// Most copies whose keys one walk through a bucket looks for.
const MAX_WANTED: usize = 10_000;

enum LeaderStep {
    Erase {
        object: (BucketId, ObjectKey),
        head: Box<HeadRow>,
        is_in_bucket: bool,
        /// It is known to need a note. Otherwise the next step finds out.
        is_kept: bool,
        is_at_sites: bool,
        /// As [`unnoted_record`] says.
        unnoted: Option<(BucketId, ObjectKey)>,
    },
    Name(Vec<HashedObject>),
}

impl Destructions {
    /// Takes one step. Returns whether there was one.
    pub(super) async fn erasure_step(
        &self,
        keys: &mut CopyKeys,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        let Some((due, step)) = self.core.read(next_step).await? else {
            return Ok(false);
        };
        match step {
            LeaderStep::Erase {
                object: (bucket, key),
                head,
                is_in_bucket,
                is_kept,
                is_at_sites,
                unnoted,
            } => {
                // Afterwards nobody may know any more which object it was.
                if is_at_sites {
                    self.transfers
                        .ask_sites((bucket, &key), &head, &due, Vec::new())
                        .await?;
                }
                let mark = self.objects.make_mark(due.at, (bucket, &key), &head, &[]);
                self.objects.leave_mark(mark.await?).await?;
                let (object, version) = (HashedObject::new(bucket, &key), head.version);
                if let Some(record) = unnoted {
                    self.transfers
                        .seek_copy(due.at, record, (bucket, &key), version)
                        .await?;
                }
                if is_in_bucket {
                    self.propose_erasure(EraseStep::Remove { object, version })
                        .await?;
                }
                if is_kept {
                    self.replace_version((bucket, &key), version, None).await?;
                }
            }
            LeaderStep::Name(objects) => {
                let found = keys.find(&self.core, due.at, objects, deadline).await?;
                side_by_side(&found, |(object, key)| {
                    let (object, key) = (*object, key.clone());
                    self.propose_erasure(EraseStep::Name { object, key })
                })
                .await?;
            }
        }
        Ok(true)
    }

    pub(crate) async fn erasure_count(
        &self,
        bucket: BucketId,
    ) -> Result<Option<u64>, MetadataError> {
        let read = move |store: &Store| BUCKETS.get(store, &bucket);
        let row = self.core.read_few(read).await?;
        Ok(Some(row.ok_or(MetadataError::NoSuchBucket)?.erasures))
    }

    pub(super) async fn propose_erasure(&self, step: EraseStep) -> Result<(), MetadataError> {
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
        for found in ready(store, &due, None) {
            let ((_, object, _), _, key, now) = found?;
            if let Queued::Stored { head, is_in_bucket } = now {
                let shown = shown_by_newest(store, object.bucket, &key)?;
                let step = LeaderStep::Erase {
                    is_kept: !is_in_bucket || shown.is_some_and(|it| it.version == head.version),
                    is_at_sites: !counterparts(store, object.bucket, Some(&key))?.is_empty(),
                    unnoted: unnoted_record(store, due.at, head.version)?,
                    object: (object.bucket, key),
                    head,
                    is_in_bucket,
                };
                return Ok(Some((due, step)));
            }
        }
    }
    let mut objects = unnamed(store, MAX_WANTED)?;
    // One command names all versions of a key. A second one could meet the next record.
    objects.dedup();
    Ok((!objects.is_empty()).then_some((due, LeaderStep::Name(objects))))
}

/// What a key shows in the newest data set version of its bucket.
fn shown_by_newest(
    store: &Store,
    bucket: BucketId,
    key: &ObjectKey,
) -> Result<Option<HeadRow>, StoreError> {
    let Some(named) = NAMED_REVISIONS.scan(store, &bucket.bytes()).next() else {
        return Ok(None);
    };
    let newest = DATASETS.get(store, &named?.1.dataset)?;
    find_shown(store, &newest.ok_or(StoreError::Damaged)?, key)
}
