//! Tells gateways which version of a shard an erasure waits for, and takes their verdicts.

use super::Destructions;
use super::findings::waiting_objects;
use messages::metadata::{MetadataError, PendingRewrite, ShardVerdict};
use messages::takedown::WaitingShards;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{EraseStep, TransferCommand};
use metadata_state::queries::erasure::key_timeline::KeyTimeline;
use metadata_state::queries::erasure::queue::{self, Queued, due_erasure, ready};
use metadata_state::queries::past_states::kept_states;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{HashedObject, KEPT_HEADS, TableKey};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Where a gateway can read an object version.
enum Place {
    Bucket,
    Dataset(Option<u32>),
    /// The revision of a mirror's past state, which has to be named first.
    PastState(u64),
    /// Only a removed data set version or an ended state has it, until that is cleared.
    Nowhere,
}

impl Destructions {
    #[expect(clippy::unused_async, reason = "it answers a call")]
    pub(crate) async fn pending_rewrite(
        &self,
        _: BucketId,
        _: ObjectKey,
        _: Option<VersionId>,
    ) -> Result<Option<PendingRewrite>, MetadataError> {
        Err(outdated_gateway())
    }

    pub(crate) async fn waiting_shards(
        &self,
        bucket: BucketId,
    ) -> Result<WaitingShards, MetadataError> {
        let mut shards = WaitingShards::default();
        let read = |store: &Store| Ok((due_erasure(store)?, waiting_objects(store)?));
        if let (Some(_), waiting) = self.core.read(read).await? {
            let own = waiting
                .iter()
                .filter(|it| it.bucket() == bucket)
                .filter_map(|it| it.record());
            shards
                .keys
                .extend(own.filter_map(|(key, member)| member.map(|_| key.clone())));
            shards.has_more = self
                .transfers
                .named_records()
                .await?
                .has_members_left(bucket);
        }
        Ok(shards)
    }

    pub(crate) async fn next_rewrite(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        last: Option<ShardVerdict>,
    ) -> Result<Option<PendingRewrite>, MetadataError> {
        let row_key = (bucket, key);
        if let Some(verdict) = last {
            self.judge(row_key.clone(), verdict).await?;
        }
        let Some((pending, place)) = self
            .core
            .read(move |store| find_pending(store, &row_key))
            .await?
        else {
            return Ok(None);
        };
        let dataset = match place {
            Place::Bucket => None,
            Place::Dataset(number) => number,
            Place::PastState(revision) => {
                let recall = TransferCommand::Recall {
                    bucket,
                    revision,
                    for_erasure: true,
                };
                match self.transfers.propose_transfer(recall).await? {
                    Reply::Dataset(dataset) => dataset.name.version_number(),
                    _ => return Err(unexpected_reply()),
                }
            }
            Place::Nowhere => {
                let text = "a removed data set version still has the shard";
                return Err(MetadataError::Unavailable(text.to_owned()));
            }
        };
        Ok(Some(PendingRewrite { dataset, ..pending }))
    }

    async fn judge(
        &self,
        shard: (BucketId, ObjectKey),
        verdict: ShardVerdict,
    ) -> Result<(), MetadataError> {
        let object = HashedObject::new(shard.0, &shard.1);
        let read = move |store: &Store| {
            Ok((
                due_erasure(store)?,
                queue::is_ready(store, &shard, verdict.version)?,
            ))
        };
        let due = match self.core.read(read).await? {
            (Some(due), true) if due.takes(&verdict) => due,
            (Some(due), true) if due.is_listed && verdict.at.is_none() => {
                return Err(outdated_gateway());
            }
            // The call is a repetition.
            _ => return Ok(()),
        };
        // Another site's shard lacks the member, too.
        if verdict.obstacle.is_none() {
            self.transfers.forget_held(due.at, verdict.version).await?;
        }
        self.propose_erasure(EraseStep::Judge { object, verdict })
            .await
    }
}

fn outdated_gateway() -> MetadataError {
    let text = "this gateway runs an earlier release, which can miss a member; upgrade it";
    MetadataError::TransferRefused(text.to_owned())
}

fn find_pending(
    store: &Store,
    key: &(BucketId, ObjectKey),
) -> Result<Option<(PendingRewrite, Place)>, StoreError> {
    let Some(due) = due_erasure(store)? else {
        return Ok(None);
    };
    let object = HashedObject::new(key.0, &key.1);
    for found in ready(store, &due, Some(object)) {
        let ((.., version), row, _, now) = found?;
        if let (Some(member), Queued::Stored { is_in_bucket, .. }) = (due.member.clone(), now) {
            let pending = PendingRewrite {
                member,
                version,
                dataset: None,
                other_members: queue::other_members(store)?,
                is_rewritten: row.is_rewritten,
                at: Some(due.at),
            };
            return Ok(Some((pending, place(store, key, version, is_in_bucket)?)));
        }
    }
    Ok(None)
}

fn place(
    store: &Store,
    key: &(BucketId, ObjectKey),
    version: VersionId,
    is_in_bucket: bool,
) -> Result<Place, StoreError> {
    // A version's own view needs no permission for old object versions, and works in a mirror.
    if let Some(row) = KeyTimeline::read(store, key)?
        .datasets(store, version)
        .next()
    {
        return Ok(Place::Dataset(row?.name.version_number()));
    }
    if is_in_bucket {
        return Ok(Place::Bucket);
    }
    for row in KEPT_HEADS.entries(store, &key.bytes()) {
        let ((.., until), kept) = row?;
        if kept.head.version == version
            && let Some(state) = kept_states(store, key.0, kept.since..until)?.next()
        {
            return Ok(Place::PastState(state?.0));
        }
    }
    Ok(Place::Nowhere)
}
