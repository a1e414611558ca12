//! Finds the keys of copies, whose records have only digests. That takes a walk through their bucket, so one walk also
//! looks for the copies of all later records of the destruction.

use messages::metadata::MetadataError;
use metadata_core::Core;
use metadata_state::queries::copies::CopySearch;
use metadata_state::queries::erasure::keys_after;
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, HashedObject};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use types::id::BucketId;
use types::name::ObjectKey;

type Copies = BTreeMap<BucketId, BTreeSet<HashedObject>>;

/// For one destruction.
#[derive(Default)]
pub(super) struct CopyKeys {
    /// The copies of later records, in the buckets that no walk has entered.
    later: Option<Copies>,
    found: BTreeMap<HashedObject, ObjectKey>,
    walk: Option<KeyWalk>,
}

struct KeyWalk {
    /// The destruction, and the record's place there.
    at: (u64, u32),
    /// They were in the queue before the walk began, so it cannot miss them.
    asked: Vec<HashedObject>,
    wanted: BTreeSet<HashedObject>,
    after: Option<ObjectKey>,
}

impl CopyKeys {
    /// The keys of some of these objects of one bucket, and nothing while the walk goes on. `None`: the bucket has no such key.
    pub(super) async fn find(
        &mut self,
        core: &Core,
        at: (u64, u32),
        objects: Vec<HashedObject>,
        deadline: Instant,
    ) -> Result<Vec<(HashedObject, Option<ObjectKey>)>, MetadataError> {
        let mut walk = match self.walk.take().filter(|it| it.at == at) {
            Some(walk) => walk,
            None => {
                let mut known = self.keys_of(&objects);
                known.retain(|(_, key)| key.is_some());
                if !known.is_empty() {
                    return Ok(known);
                }
                let later = match &mut self.later {
                    Some(later) => later,
                    none => none.insert(core.read(move |store| renamed_copies(store, at)).await?),
                };
                let mut wanted = later.remove(&objects[0].bucket).unwrap_or_default();
                wanted.extend(&objects);
                KeyWalk {
                    at,
                    asked: objects,
                    wanted,
                    after: None,
                }
            }
        };
        loop {
            let (bucket, after) = (walk.asked[0].bucket, walk.after.take());
            let page = core
                .read(move |store| keys_after(store, bucket, after))
                .await;
            // The next walk has to look for the later copies again.
            let (keys, next) = page.inspect_err(|_| self.later = None)?;
            for key in keys {
                let object = walk.wanted.take(&HashedObject::new(bucket, &key));
                self.found.extend(object.map(|it| (it, key)));
            }
            if next.is_none() || walk.wanted.is_empty() {
                return Ok(self.keys_of(&walk.asked));
            }
            walk.after = next;
            if Instant::now() >= deadline {
                self.walk = Some(walk);
                return Ok(Vec::new());
            }
        }
    }

    /// The key of a copy, if a walk has found it.
    pub(super) fn known(&self, object: &HashedObject) -> Option<&ObjectKey> {
        self.found.get(object)
    }

    fn keys_of(&self, objects: &[HashedObject]) -> Vec<(HashedObject, Option<ObjectKey>)> {
        Vec::from_iter(objects.iter().map(|it| (*it, self.found.get(it).cloned())))
    }
}

/// The first copies of each record after this one, unless they have its key.
fn renamed_copies(store: &Store, (number, index): (u64, u32)) -> Result<Copies, StoreError> {
    let mut all = Copies::new();
    let Some(row) = DESTRUCTIONS.get(store, &number)? else {
        return Ok(all);
    };
    for found in targets_from(store, &row, index + 1) {
        let (_, target) = found?;
        let Some((key, _)) = target.record() else {
            continue;
        };
        let mut search = CopySearch::new(&target);
        search.step(store, &target)?;
        for (copy, _) in search.objects {
            let (bucket, digest) = (copy.bucket, copy.digest);
            if digest != HashedObject::new(bucket, key).digest {
                all.entry(bucket)
                    .or_default()
                    .insert(HashedObject { bucket, digest });
            }
        }
    }
    Ok(all)
}
