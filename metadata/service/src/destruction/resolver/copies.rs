//! Names the recorded copies of what is selected.

use super::Resolver;
use crate::side_by_side::side_by_side;
use messages::copies::CopiedObject;
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::resolution::Fate;
use messages::takedown::PAGE_ENTRIES;
use metadata_state::queries::erasure::keys_after;
use metadata_state::tables::HashedObject;
use std::collections::BTreeMap;
use types::{BucketId, ObjectKey, VersionId};

/// Versions of a record whose copies are not named yet.
pub(super) struct Unfollowed {
    origin: usize,
    versions: Vec<VersionId>,
    /// That of the copies.
    fate: Fate,
}

struct FoundCopy {
    origin: usize,
    fate: Fate,
    bucket: BucketId,
    version: VersionId,
}

/// By the digests of their keys, which is all that the record of a copy has.
type Unnamed = BTreeMap<[u8; 32], Vec<FoundCopy>>;

impl Resolver {
    pub(super) fn follow_later(&mut self, origin: usize, versions: Vec<VersionId>, fate: Fate) {
        self.unfollowed.push(Unfollowed {
            origin,
            versions,
            fate,
        });
    }

    /// The copies of some versions, in the buckets that the reader may know of.
    pub(super) async fn copies(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        versions: &[VersionId],
    ) -> Result<Vec<(CopiedObject, VersionId)>, MetadataError> {
        let record = DestructionTarget::Record {
            bucket,
            name: self.buckets.name(bucket).clone(),
            key: key.clone(),
            member: None,
            versions: versions.to_vec(),
        };
        let search = self.destructions.all_copies(&record).await?;
        let found = search.objects.into_iter();
        Ok(found
            .filter(|it| self.buckets.get(it.0.bucket).is_some())
            .collect())
    }

    pub(super) async fn follow_copies(&mut self) -> Result<(), MetadataError> {
        let (mut unnamed, mut count) = (BTreeMap::<BucketId, Unnamed>::new(), 0);
        for some in std::mem::take(&mut self.unfollowed).chunks(PAGE_ENTRIES) {
            let found = side_by_side(some, |it| {
                let record = &self.origins[it.origin].record;
                self.copies(record.bucket, &record.key, &it.versions)
            });
            let mut named = Vec::new();
            for (&Unfollowed { origin, fate, .. }, copies) in some.iter().zip(found.await?) {
                // Forks keep their keys.
                let like = &self.origins[origin].record.key;
                for (CopiedObject { bucket, digest }, version) in copies {
                    let copy = FoundCopy {
                        origin,
                        fate,
                        bucket,
                        version,
                    };
                    if HashedObject::new(bucket, like).digest == digest {
                        named.push((copy, like.clone()));
                    } else if count < super::MAX_NAMES {
                        count += 1;
                        unnamed
                            .entry(bucket)
                            .or_default()
                            .entry(digest)
                            .or_default()
                            .push(copy);
                    } else {
                        self.outcome.is_cut_short = true;
                    }
                }
            }
            self.note_copies(named).await?;
        }
        for (bucket, copies) in unnamed {
            self.name_copies(bucket, copies).await?;
        }
        Ok(())
    }

    /// One walk through a bucket finds the keys of all its copies.
    async fn name_copies(
        &mut self,
        bucket: BucketId,
        mut unnamed: Unnamed,
    ) -> Result<(), MetadataError> {
        let mut after = None;
        while !unnamed.is_empty() && self.has_time() {
            let page = self
                .destructions
                .core
                .read(move |store| keys_after(store, bucket, after));
            let (keys, next) = page.await?;
            let mut named = Vec::new();
            for key in keys {
                let copies = unnamed.remove(&HashedObject::new(bucket, &key).digest);
                named.extend(copies.into_iter().flatten().map(|it| (it, key.clone())));
            }
            self.note_copies(named).await?;
            if next.is_none() {
                // The others were deleted meanwhile.
                return Ok(());
            }
            after = next;
        }
        for copy in unnamed.into_values().flatten() {
            let like = &self.origins[copy.origin].record.key;
            let mut name = self.name(copy.fate, copy.origin, bucket, like);
            name.key = None;
            self.note(copy.version, name);
        }
        Ok(())
    }

    async fn note_copies(
        &mut self,
        named: Vec<(FoundCopy, ObjectKey)>,
    ) -> Result<(), MetadataError> {
        let found = side_by_side(&named, |(copy, key)| {
            self.contents(copy.bucket, key, std::slice::from_ref(&copy.version))
        });
        let found = found.await?;
        for ((copy, key), contents) in named.into_iter().zip(found) {
            if contents.is_note(copy.version) {
                continue;
            }
            let name = self.name(copy.fate, copy.origin, copy.bucket, &key);
            let mut name = contents.describe(copy.version, name);
            if !self.buckets.may_list(copy.bucket) {
                // The steward knows the key of the record, and nothing else of that bucket.
                name.key = Some(key).filter(|it| *it == self.origins[copy.origin].record.key);
                name.stored = None;
            } else if copy.fate == Fate::Copy && self.known_by_copies.contains(&copy.origin) {
                self.unsought
                    .push((copy.origin, copy.bucket, key, copy.version));
            }
            self.note(copy.version, name);
        }
        Ok(())
    }
}
