//! Finds the keys of the copies of a whole list, in one walk through each bucket. Otherwise each record would take a walk.

use messages::metadata::MetadataError;
use metadata_core::Core;
use metadata_state::queries::copies::CopySearch;
use metadata_state::queries::erasure::keys_after;
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, HashedObject};
use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;
use types::id::BucketId;
use types::name::ObjectKey;

#[derive(Default)]
pub(super) struct CopyKeys {
    /// Of the destruction.
    number: u64,
    keys: BTreeMap<HashedObject, Option<ObjectKey>>,
    positions: BTreeMap<BucketId, ObjectKey>,
    walked: BTreeSet<BucketId>,
}

impl CopyKeys {
    /// Reads at most one page. `None`: the walk has not found the key, as that of a later copy.
    pub(super) async fn find(
        &mut self,
        core: &Core,
        number: u64,
        object: HashedObject,
    ) -> Result<Poll<Option<ObjectKey>>, MetadataError> {
        if self.number != number {
            let keys = core.read(move |store| all_copies(store, number)).await?;
            *self = Self {
                number,
                keys,
                ..Self::default()
            };
        }
        let (bucket, known) = (object.bucket, self.keys.get(&object));
        if known != Some(&None) || self.walked.contains(&bucket) {
            return Ok(Poll::Ready(known.cloned().flatten()));
        }
        let after = self.positions.get(&bucket).cloned();
        let (keys, next) = core
            .read(move |store| keys_after(store, bucket, after))
            .await?;
        for key in keys {
            if let Some(wanted) = self.keys.get_mut(&HashedObject::new(bucket, &key)) {
                *wanted = Some(key);
            }
        }
        self.walked.extend(next.is_none().then_some(bucket));
        self.positions.extend(next.map(|key| (bucket, key)));
        Ok(Poll::Pending)
    }
}

fn all_copies(
    store: &Store,
    number: u64,
) -> Result<BTreeMap<HashedObject, Option<ObjectKey>>, StoreError> {
    let mut all = BTreeMap::new();
    if let Some(row) = DESTRUCTIONS.get(store, &number)? {
        for found in targets_from(store, &row, row.gone) {
            let (_, record) = found?;
            let mut search = CopySearch::new(&record);
            search.step(store, &record)?;
            all.extend(search.objects.iter().map(|(it, _)| {
                (
                    HashedObject {
                        bucket: it.bucket,
                        digest: it.digest,
                    },
                    None,
                )
            }));
        }
    }
    Ok(all)
}
