//! Tells gateways which version of a shard an erasure waits for, and takes their verdicts.

use super::Destructions;
use messages::metadata::{MetadataError, PendingRewrite, ShardVerdict};
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{EraseStep, TransferCommand};
use metadata_state::feature_level;
use metadata_state::queries::datasets::find_shown;
use metadata_state::queries::erasure::queue::{self, Queued, due_erasure, ready};
use metadata_state::queries::past_states::kept_states;
use metadata_state::queries::transfers::versions_of_bucket;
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
        let text = "this gateway runs an earlier release, which can miss a member; upgrade it";
        Err(MetadataError::TransferRefused(text.to_owned()))
    }

    pub(crate) async fn next_rewrite(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        last: Option<ShardVerdict>,
    ) -> Result<Option<PendingRewrite>, MetadataError> {
        self.core
            .require_level(feature_level::EXACT_ERASURES)
            .await?;
        let (object, row_key) = (HashedObject::new(bucket, &key), (bucket, key));
        if let Some(verdict) = last {
            let judged = row_key.clone();
            // The call may be a repetition.
            if self
                .core
                .read(move |store| queue::is_ready(store, &judged, verdict.version))
                .await?
            {
                // Another site's shard lacks the member, too.
                if let (None, Some(due)) = (verdict.obstacle, self.core.read(due_erasure).await?) {
                    self.transfers.forget_held(due.at, verdict.version).await?;
                }
                self.propose_erasure(EraseStep::Judge { object, verdict })
                    .await?;
            }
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
}

fn find_pending(
    store: &Store,
    key: &(BucketId, ObjectKey),
) -> Result<Option<(PendingRewrite, Place)>, StoreError> {
    let Some(due) = due_erasure(store)? else {
        return Ok(None);
    };
    let object = HashedObject::new(key.0, &key.1);
    for ((.., version), row, _, now) in ready(store, &due, Some(object))? {
        if let (Some(member), Queued::Stored { is_in_bucket, .. }) = (due.member.clone(), now) {
            let pending = PendingRewrite {
                member,
                version,
                dataset: None,
                other_members: due.other_members,
                is_rewritten: row.is_rewritten,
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
    for (_, row) in versions_of_bucket(store, key.0)? {
        if find_shown(store, &row, &key.1)?.is_some_and(|head| head.version == version) {
            return Ok(Place::Dataset(row.name.version_number()));
        }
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
