//! Finds the objects that are equal to a record, though they were not copied from it: its source, its former name, a second upload.
//!
//! No index leads to them, so the search walks through all buckets of the record's tenant.

use super::Destructions;
use crate::transfers::held_requests::{ApprovedVersion, approved_versions};
use messages::copies::{CopyPosition, EqualPage};
use messages::destruction::DestructionTarget;
use messages::metadata::{ErasureObstacle, MetadataError, RecordIdentity};
use messages::records::{MAX_RECORD_VERSIONS, RemainingVersion};
use metadata_core::keyring::targets::EqualVersions;
use metadata_state::feature_level;
use metadata_state::queries::copies::is_alive;
use metadata_state::queries::erasure::equals::{Candidate, WalkPosition, candidates};
use metadata_state::queries::erasure::heads_of;
use metadata_state::queries::versions::find_object;
use metadata_state::store::Store;
use metadata_state::tables::{BUCKETS, ERASURE_OUTCOMES, SiteSecret, TableKey};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::{TenantId, codec};

/// Most equal versions that a receipt names for one record.
const MAX_NAMED: usize = 20;

/// An object version with a record. It is sealed until its destruction begins, so fields are only added.
#[derive(Serialize, Deserialize)]
struct Sought {
    /// The record's place in its destruction.
    index: u32,
    tenant: TenantId,
    object: (BucketId, ObjectKey),
    version: VersionId,
    record: RecordIdentity,
}

/// The leader's search after the erasures of one destruction.
#[derive(Default)]
pub(super) struct EqualSearch {
    number: u64,
    next: Option<WalkPosition>,
    pub(super) found: BTreeMap<u32, EqualVersions>,
}

impl Destructions {
    /// As the call with this name.
    pub(crate) async fn find_equal(
        &self,
        records: Vec<DestructionTarget>,
        from: Option<CopyPosition>,
        deadline: Instant,
    ) -> Result<EqualPage, MetadataError> {
        let mut sought = Vec::new();
        for record in records {
            let DestructionTarget::Record {
                bucket,
                key,
                mut versions,
                ..
            } = record
            else {
                continue;
            };
            if versions.is_empty() {
                let object = (bucket, key.clone());
                let all = move |store: &Store| {
                    heads_of(store, &object)
                        .take(MAX_RECORD_VERSIONS)
                        .map(|head| Ok(head?.version))
                        .collect()
                };
                versions = self.core.read(all).await?;
            }
            for version in versions {
                sought.extend(self.sought(0, (bucket, key.clone()), version).await?);
            }
        }
        let from = from.map(|it| codec::decode(&it.0)).transpose();
        let mut next = Some(
            from.map_err(|error| MetadataError::Malformed(error.to_string()))?
                .unwrap_or_default(),
        );
        let mut objects = Vec::new();
        while next.is_some() {
            for (
                Candidate {
                    bucket,
                    name,
                    key,
                    head,
                    ..
                },
                _,
            ) in self.next_equals(&sought, &mut next).await?
            {
                let versions = vec![head.version];
                objects.push(DestructionTarget::Record {
                    bucket,
                    name,
                    key,
                    member: None,
                    versions,
                });
            }
            if Instant::now() >= deadline || objects.len() >= MAX_RECORD_VERSIONS {
                break;
            }
        }
        Ok(EqualPage {
            objects,
            next: next.map(|it| CopyPosition(codec::encode(&it).into())),
        })
    }

    /// Notes what the approved versions are, while they still exist. Returns whether the feature level allows that.
    pub(crate) async fn note_sought(&self) -> Result<bool, MetadataError> {
        if self.core.read_few(feature_level::of_namespace).await? < feature_level::WIDE_ERASURES {
            return Ok(false);
        }
        for ApprovedVersion {
            at,
            object,
            version,
            ..
        } in self.core.read(approved_versions).await?
        {
            if let Some(sought) = self.sought(at.1, object, version).await? {
                let name = format!(
                    "{}{}/{version}",
                    SiteSecret::group(SiteSecret::SOUGHT, at.0),
                    at.1
                );
                self.transfers.add_site_secret(&name, &sought).await?;
            }
        }
        Ok(true)
    }

    /// Goes on for a while. Returns whether the search is done.
    pub(super) async fn search_equals(
        &self,
        number: u64,
        search: &mut EqualSearch,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        if search.number != number {
            *search = EqualSearch {
                number,
                next: Some(WalkPosition::default()),
                found: BTreeMap::new(),
            };
        }
        if search.next.is_none() {
            return Ok(true);
        }
        let noted = self
            .transfers
            .site_secrets::<Sought>(SiteSecret::group(SiteSecret::SOUGHT, number))
            .await?;
        let (mut sought, counted) = self
            .core
            .read(move |store| {
                let (mut sought, mut counted) = (Vec::new(), BTreeSet::new());
                for (.., it) in noted {
                    // One that is left has not had the member, or is outstanding itself.
                    sought.extend((!is_alive(store, it.version)?).then_some(it));
                }
                for row in ERASURE_OUTCOMES.scan(store, &number.bytes()) {
                    counted.extend(row?.1.first_remaining.iter().map(|it| it.version));
                }
                Ok((sought, counted))
            })
            .await?;
        for it in &mut sought {
            it.record.ranges = self.erased_ranges(it, number).await?;
        }
        loop {
            for (Candidate { bucket, head, .. }, records) in
                self.next_equals(&sought, &mut search.next).await?
            {
                for index in records
                    .into_iter()
                    .filter(|_| !counted.contains(&head.version))
                {
                    let equal = search.found.entry(index).or_default();
                    equal.count += 1;
                    equal.first.push(RemainingVersion {
                        bucket,
                        version: head.version,
                        obstacle: ErasureObstacle::NotApproved,
                    });
                    equal.first.truncate(MAX_NAMED);
                }
            }
            if search.next.is_none() || Instant::now() >= deadline {
                return Ok(search.next.is_none());
            }
        }
    }

    /// What the destruction has left out of a shard. Empty: no rewritten one is there.
    async fn erased_ranges(
        &self,
        sought: &Sought,
        number: u64,
    ) -> Result<Vec<(u64, u64)>, MetadataError> {
        let (object, (bucket, key)) = (sought.object.clone(), &sought.object);
        let heads = self
            .core
            .read(move |store| heads_of(store, &object).collect::<Result<Vec<_>, _>>());
        for head in heads
            .await?
            .iter()
            .filter(|it| it.length.get() == sought.record.length && !it.is_note())
        {
            if let Ok(attributes) = self.objects.attributes(*bucket, key, head).await
                && attributes.first_etag() == sought.record.etag
                && let Some(erased) = attributes.erased.filter(|it| it.destruction == number)
            {
                return Ok(erased.ranges);
            }
        }
        Ok(Vec::new())
    }

    /// `None`: it has no bytes, or nothing can be known about them.
    async fn sought(
        &self,
        index: u32,
        object: (BucketId, ObjectKey),
        version: VersionId,
    ) -> Result<Option<Sought>, MetadataError> {
        let (bucket, key) = object.clone();
        let found = self.core.read(move |store| {
            Ok(find_object(store, &object, version)?.zip(BUCKETS.get(store, &bucket)?))
        });
        let Some((head, row)) = found
            .await?
            .filter(|(head, _)| !head.is_note() && head.length.get() > 0)
        else {
            return Ok(None);
        };
        let record = match self.objects.attributes(bucket, &key, &head).await {
            Err(MetadataError::RowDamaged) => return Ok(None),
            attributes => RecordIdentity::of(head.length.get(), &attributes?, Vec::new()),
        };
        Ok(Some(Sought {
            index,
            tenant: row.bucket.tenant,
            object: (bucket, key),
            version,
            record,
        }))
    }

    /// Those of the next stretch, each with the places of its records.
    async fn next_equals(
        &self,
        sought: &[Sought],
        position: &mut Option<WalkPosition>,
    ) -> Result<Vec<(Candidate, BTreeSet<u32>)>, MetadataError> {
        let wanted = sought
            .iter()
            .map(|it| (it.tenant, it.record.length))
            .collect();
        let from = position.clone().unwrap_or_default();
        let (all, next) = self
            .core
            .read(move |store| candidates(store, &wanted, from))
            .await?;
        let mut equal = Vec::new();
        for one in all {
            let attributes = match self
                .objects
                .attributes(one.bucket, &one.key, &one.head)
                .await
            {
                // Nobody can read it.
                Err(MetadataError::RowDamaged | MetadataError::NoSuchBucket) => continue,
                attributes => attributes?,
            };
            let length = one.head.length.get();
            // A copy in parts has another ETag than its source.
            let is_equal = |it: &&Sought| {
                (it.tenant, it.record.length) == (one.tenant, length)
                    && (it.record.is_in(length, &attributes) || one.copies.contains(&it.version))
            };
            let records: BTreeSet<_> = sought.iter().filter(is_equal).map(|it| it.index).collect();
            if !records.is_empty() {
                equal.push((one, records));
            }
        }
        *position = next;
        Ok(equal)
    }
}
