//! Reads: lookups, listings, buckets, the group table.

use super::Objects;
use super::fence::FenceCheck;
use messages::metadata::{
    Bucket, ExtentPlace, ListEntry, ListObjects, ListPage, LocatedObject, LocatedVersion, Lookup,
    LookupPurpose, MAX_LOOKUPS, MetadataError, ObjectLock, ObjectVersion, WallTime,
};
use metadata_core::errors::report_damaged;
use metadata_core::keyring::BucketKey;
use metadata_state::queries::buckets::all_buckets;
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::manifest::FoundManifestRow;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::queries::object_lookup::{self, FoundExtent, FoundObject};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::HeadRow;
use seal::row;
use seal::wrap::{self, ReferenceContext};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};
use types::cluster_settings::Setting;
use types::id::{BucketId, VersionId};
use types::manifest::{BlobLocation, LocatedExtent};
use types::name::{BucketName, ObjectKey};
use types::secret::DataKey;
use types::size::{ByteCount, ByteOffset};

/// A lookup, and what the rows have for it.
type LookupRows = (Lookup, Result<FoundObject, MetadataError>);

/// How a lookup says which version it wants. Without one, it wants the current version.
#[derive(Clone, Copy)]
enum Search {
    ById,
    /// As S3 names it. The answer tells a delete marker from a missing object.
    ByName(Option<ObjectVersion>),
}

impl Search {
    fn locate(
        self,
        store: &Store,
        request: &Lookup,
    ) -> Result<Result<FoundObject, MetadataError>, StoreError> {
        match (self, request.version) {
            (Self::ByName(name), None) => object_lookup::locate_version(store, request, name),
            // A request that reads on names the id that it got at first, which may be gone from the bucket by now.
            _ => object_lookup::locate(store, request),
        }
    }
}

/// An earlier lookup of the same version in the same call. Both have seen the rows of one moment, so what was opened for
/// it need not be opened again. A training batch has many ranges of few objects.
#[derive(Clone, Copy)]
struct EarlierLookup<'a> {
    found: &'a FoundObject,
    answer: &'a LocatedObject,
}

impl<'a> EarlierLookup<'a> {
    /// The last one that has succeeded. `answers` are those to the first lookups of `all`.
    fn of(
        request: &Lookup,
        version: VersionId,
        all: &'a [LookupRows],
        answers: &'a [Result<LocatedVersion, MetadataError>],
    ) -> Option<Self> {
        let mut answered = all.iter().zip(answers).rev();
        answered.find_map(|((earlier, found), answer)| {
            let is_same = earlier.key == request.key
                && earlier.bucket == request.bucket
                && earlier.version == request.version;
            match (found, answer) {
                (Ok(found), Ok(answer)) if is_same && found.version == version => Some(Self {
                    found,
                    answer: &answer.object,
                }),
                _ => None,
            }
        })
    }

    /// The data key of an extent, if this lookup had the same reference.
    fn key_of(self, extent: &FoundExtent) -> Option<DataKey> {
        let mut known = self.found.extents.iter().zip(&self.answer.extents);
        let (_, opened) = known.find(|(known, _)| known.extent == extent.extent)?;
        Some(opened.key.clone())
    }
}

impl Objects {
    pub(crate) async fn lookup(&self, request: Lookup) -> Result<LocatedObject, MetadataError> {
        Ok(self.look_up_one(request, Search::ById).await?.object)
    }

    pub(crate) async fn lookup_version(
        &self,
        request: Lookup,
        name: Option<ObjectVersion>,
    ) -> Result<LocatedVersion, MetadataError> {
        self.look_up_one(request, Search::ByName(name)).await
    }

    pub(crate) async fn lookups(
        &self,
        requests: Vec<Lookup>,
    ) -> Result<Vec<Result<LocatedObject, MetadataError>>, MetadataError> {
        let requests = requests.into_iter().zip(std::iter::repeat(Search::ById));
        let answers = self.look_up_all(requests.collect()).await?;
        Ok(answers.into_iter().map(|it| Ok(it?.object)).collect())
    }

    pub(crate) async fn lookup_versions(
        &self,
        requests: Vec<Lookup>,
        names: Vec<Option<ObjectVersion>>,
    ) -> Result<Vec<Result<LocatedVersion, MetadataError>>, MetadataError> {
        if requests.len() != names.len() {
            return Err(MetadataError::Malformed(
                "each lookup has one version".to_owned(),
            ));
        }
        let searches = names.into_iter().map(Search::ByName);
        self.look_up_all(requests.into_iter().zip(searches).collect())
            .await
    }

    async fn look_up_one(
        &self,
        request: Lookup,
        search: Search,
    ) -> Result<LocatedVersion, MetadataError> {
        let _under_way = self.core.load.begin(1);
        let locate = move |store: &Store| {
            let found =
                FenceCheck::new(store).before(&request, || search.locate(store, &request))?;
            Ok((request, found))
        };
        let (request, found) = self.core.read_few(locate).await?;
        self.open_found(&request, &found?, None).await
    }

    /// Many lookups in one round. They all see the rows of the same moment.
    async fn look_up_all(
        &self,
        requests: Vec<(Lookup, Search)>,
    ) -> Result<Vec<Result<LocatedVersion, MetadataError>>, MetadataError> {
        if requests.len() > MAX_LOOKUPS {
            let text = format!("{} lookups; {MAX_LOOKUPS} are allowed", requests.len());
            return Err(MetadataError::Malformed(text));
        }
        let _under_way = self.core.load.begin(requests.len());
        let all: Vec<LookupRows> = self
            .core
            .read_objects(requests.len(), move |store| {
                let mut fences = FenceCheck::new(store);
                let locate = |(request, search): (Lookup, Search)| {
                    let found = fences.before(&request, || search.locate(store, &request))?;
                    Ok((request, found))
                };
                requests
                    .into_iter()
                    .map(locate)
                    .collect::<Result<Vec<_>, _>>()
            })
            .await?;
        let mut answers = Vec::with_capacity(all.len());
        for (request, found) in &all {
            let answer = match found {
                Ok(found) => {
                    let earlier = EarlierLookup::of(request, found.version, &all, &answers);
                    self.open_found(request, found, earlier).await
                }
                Err(error) => Err(error.clone()),
            };
            answers.push(answer);
        }
        Ok(answers)
    }

    async fn open_found(
        &self,
        request: &Lookup,
        found: &FoundObject,
        earlier: Option<EarlierLookup<'_>>,
    ) -> Result<LocatedVersion, MetadataError> {
        let valid_for_ms = self.valid_for_ms(found)?;
        let object = (found.bucket, &request.key);
        self.verify(object, found.version, found.length, &found.looked_at)
            .await?;
        let attributes = match (&found.head, earlier) {
            (Some(_), Some(earlier)) => earlier.answer.attributes.clone(),
            (Some(head), None) => self.attributes(found.bucket, &request.key, head).await?,
            (None, _) => Attributes::default(),
        };
        if let Some(erasure) = attributes
            .erased
            .as_ref()
            .filter(|it| it.covers(&found.wanted) && (it.is_whole() || !request.with_fillers))
        {
            return Err(MetadataError::Erased(erasure.destruction));
        }
        let (mut extents, mut places) = (Vec::with_capacity(found.extents.len()), Vec::new());
        for extent in &found.extents {
            if request.purpose == LookupPurpose::Places {
                places.extend(place_of(extent));
                continue;
            }
            let known = earlier.and_then(|earlier| earlier.key_of(extent));
            let key = match known {
                Some(key) => key,
                None => self.data_key(request, found, extent).await?,
            };
            extents.push(LocatedExtent {
                object_offset: extent.object_offset,
                blob: extent.extent.blob,
                blob_offset: extent.extent.offset,
                length: extent.extent.length,
                blob_length: extent.blob_length,
                key,
                place: extent.place.clone(),
            });
        }
        let parts = found.head.as_ref().and_then(|head| head.manifest);
        let object = LocatedObject {
            version: found.version,
            length: found.length,
            modified: found
                .head
                .as_ref()
                .map_or(WallTime(0), |head| head.modified),
            attributes,
            first: ByteOffset::new(found.wanted.start),
            wanted: request.bytes_read(&found.wanted),
            parts: parts.map_or(0, |manifest| manifest.parts),
            tags: found.head.as_ref().map_or(0, |head| head.tag_count),
            extents,
            places,
            valid_for_ms,
            lock: found
                .head
                .as_ref()
                .map_or_else(ObjectLock::default, |head| head.lock.shown()),
        };
        Ok(LocatedVersion {
            object,
            version: found.name(),
        })
    }

    /// How long the result of a lookup may be used: half of the time until disks may be told to remove the data, since
    /// cluster time moves in steps and the servers' clocks differ.
    fn valid_for_ms(&self, found: &FoundObject) -> Result<u64, MetadataError> {
        let delay_ms = self.core.settings.millis(Setting::RECLAIM_AFTER);
        let left_ms = match found.past_for_ms {
            None => delay_ms,
            Some(past_for_ms) if past_for_ms < delay_ms => delay_ms - past_for_ms,
            Some(_) => return Err(MetadataError::NoSuchObject),
        };
        Ok(left_ms / 2)
    }

    /// Verifies rows of an object's manifest.
    pub(crate) async fn verify(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        version: VersionId,
        total: ByteCount,
        rows: &[FoundManifestRow],
    ) -> Result<(), MetadataError> {
        for found in rows {
            let under = seal::manifest::kek_version(&found.row.mac);
            let under = under.map_err(|_| MetadataError::RowDamaged)?;
            let bucket_key = self.core.bucket_key(bucket, under).await?;
            bucket_key
                .verify(key, version, total, &found.row)
                .map_err(|error| report_damaged("a manifest row", bucket, error))?;
        }
        Ok(())
    }

    async fn data_key(
        &self,
        request: &Lookup,
        found: &FoundObject,
        extent: &FoundExtent,
    ) -> Result<DataKey, MetadataError> {
        let row = &extent.extent;
        let version = wrap::wrapping_version(&row.wrap).map_err(|_| MetadataError::RowDamaged)?;
        let key = self.core.bucket_key(found.bucket, version).await?;
        let context = ReferenceContext {
            blob: row.blob,
            label_digest: found.labels.under(version),
            bucket: found.bucket,
            key: &request.key,
            version: found.version,
            part: row.part,
            length: row.length,
        };
        key.unwrap_reference(&row.wrap, &context)
            .map_err(|error| report_damaged("a reference", found.bucket, error))
    }

    pub(crate) async fn attributes(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        head: &HeadRow,
    ) -> Result<Attributes, MetadataError> {
        let version = sealed_under(head)?;
        let bucket_key = self.core.bucket_key(bucket, version).await?;
        Ok(Attributes {
            storage_class: head.storage_class,
            ..open_attributes(&bucket_key, bucket, key, head)?
        })
    }

    pub(crate) async fn list(&self, request: ListObjects) -> Result<ListPage, MetadataError> {
        if request.limit > MAX_ENTRIES {
            let text = format!("a page of {}; {MAX_ENTRIES} are allowed", request.limit);
            return Err(MetadataError::Malformed(text));
        }
        let _under_way = self.core.load.begin(1);
        let (bucket, page) = self.object_page(request).await?;
        let mut keys: HashMap<u32, Arc<BucketKey>> = HashMap::new();
        let mut entries = Vec::with_capacity(page.entries.len());
        for entry in page.entries {
            entries.push(match entry {
                RowEntry::CommonPrefix(prefix) => ListEntry::CommonPrefix(prefix),
                RowEntry::Row(row) => {
                    let (key, head) = *row;
                    let version = sealed_under(&head)?;
                    let bucket_key = match keys.entry(version) {
                        Entry::Occupied(held) => held.into_mut(),
                        Entry::Vacant(free) => {
                            free.insert(self.core.bucket_key(bucket, version).await?)
                        }
                    };
                    let attributes: ListedAttributes =
                        open_attributes(bucket_key, bucket, &key, &head)?;
                    ListEntry::Object {
                        key,
                        length: head.length,
                        modified: head.modified,
                        etag: attributes.etag,
                        first_etag: (attributes.erased)
                            .and_then(|it| it.former_etags.into_iter().next()),
                        checksums: stored_with(&attributes.checksums),
                        owner: attributes.owner,
                        storage_class: head.storage_class,
                    }
                }
            });
        }
        Ok(ListPage {
            entries,
            truncated: page.truncated,
        })
    }

    pub(crate) async fn bucket(&self, name: BucketName) -> Result<Bucket, MetadataError> {
        let named = self.core.buckets_named(name).await?;
        named.into_iter().next().ok_or(MetadataError::NoSuchBucket)
    }

    pub(crate) async fn buckets(&self) -> Result<Vec<Bucket>, MetadataError> {
        self.core.read(all_buckets).await
    }
}

fn place_of(found: &FoundExtent) -> Option<ExtentPlace> {
    let BlobLocation::Runs { profile, runs } = &found.place else {
        return None;
    };
    Some(ExtentPlace {
        object_offset: found.object_offset,
        blob_offset: found.extent.offset,
        length: found.extent.length,
        blob_length: found.blob_length,
        profile: *profile,
        runs: runs.clone(),
    })
}

/// The [`Attributes`] that a listing shows. It does not decode the others, because a page has up to a thousand objects.
#[derive(Deserialize)]
pub(crate) struct ListedAttributes {
    pub(crate) etag: String,
    #[serde(default)]
    pub(crate) checksums: Vec<Checksum>,
    #[serde(default)]
    pub(crate) owner: Option<String>,
    #[serde(default)]
    erased: Option<messages::metadata::Erasure>,
}

/// What a listing says about checksums.
pub(super) fn stored_with(checksums: &[Checksum]) -> Vec<(ChecksumAlgorithm, ChecksumKind)> {
    let kind = |sum: &Checksum| (sum.algorithm, sum.kind);
    checksums.iter().map(kind).collect()
}

pub(super) fn sealed_under(head: &HeadRow) -> Result<u32, MetadataError> {
    row::kek_version(&head.attributes).map_err(|_| MetadataError::RowDamaged)
}

pub(crate) fn open_attributes<T: DeserializeOwned>(
    bucket_key: &BucketKey,
    bucket: BucketId,
    key: &ObjectKey,
    head: &HeadRow,
) -> Result<T, MetadataError> {
    bucket_key
        .open_attributes(key, head.version, &head.attributes)
        .map_err(|error| report_damaged("an object's attributes", bucket, error))
}
