//! Finds objects by their bytes: those with a listed sum, and those that are equal to a record without being its copy, such as
//! its source, its former name or a second upload. It also finds the keys that are spelled almost like a record's, and the
//! objects that may be records ([`doubts`](super::doubts)).
//!
//! No index leads to them, so the search walks through buckets. One walk serves any number of records.

use super::Destructions;
use super::doubts::Doubts;
use super::equal_groups::EqualGroups;
use crate::objects::fingerprint::{Fingerprint, sums_of};
use crate::transfers::outgoing_requests::Subject;
use messages::metadata::MetadataError;
use messages::resolution::{Fate, ResolvedName};
use messages::takedown::ListedSum;
use metadata_state::queries::erasure::equals::{Candidate, WalkPosition, Wanted, candidates};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::folded_name::fold;
use types::{Attributes, BucketId, ObjectKey, VersionId};

/// What a search looks for.
#[derive(Clone, Default)]
pub(super) struct Sought {
    wanted: Arc<Wanted>,
    versions: Vec<Subject>,
    /// Places in `versions`, by each ETag and hash.
    by_mark: BTreeMap<String, Vec<usize>>,
    ids: BTreeSet<VersionId>,
    pub(super) equal: EqualGroups,
    pub(super) doubts: Doubts,
    sums: BTreeSet<ListedSum>,
    /// The length tells the algorithm.
    sum_lengths: BTreeSet<usize>,
}

pub(super) struct Match {
    pub(super) object: Candidate,
    /// The groups of records that it equals.
    pub(super) equal: Vec<usize>,
    /// The groups of records that it may be, and its first ETag.
    pub(super) doubts: (Vec<usize>, String),
    pub(super) sums: Vec<ListedSum>,
    is_source: bool,
}

impl Match {
    /// If it equals a record.
    pub(super) fn fate(&self) -> Fate {
        match self.is_source {
            true => Fate::Source,
            false => Fate::Equal,
        }
    }

    /// As a receipt has it.
    pub(super) fn name(&self, fate: Fate) -> ResolvedName {
        let object = &self.object;
        ResolvedName {
            bucket: Some(object.name.clone()),
            id: Some(object.bucket),
            key: Some(object.key.clone()),
            versions: vec![object.head.version],
            ..ResolvedName::new(fate)
        }
    }
}

impl Destructions {
    /// Those of the next stretch. A failure leaves the position and the count as they are.
    pub(super) async fn next_matches(
        &self,
        sought: &Sought,
        position: &mut Option<WalkPosition>,
        not_checked: &mut u64,
    ) -> Result<Vec<Match>, MetadataError> {
        let (wanted, from) = (
            Arc::clone(&sought.wanted),
            position.clone().unwrap_or_default(),
        );
        let (all, next) = self
            .core
            .read(move |store| candidates(store, &wanted, from))
            .await?;
        let (mut matches, mut unknown) = (Vec::new(), 0);
        for object in all {
            tokio::task::coop::consume_budget().await;
            if !object.is_compared {
                matches.push(Match {
                    object,
                    equal: Vec::new(),
                    doubts: Default::default(),
                    sums: Vec::new(),
                    is_source: false,
                });
                continue;
            }
            let attributes = match self
                .objects
                .attributes(object.bucket, &object.key, &object.head)
                .await
            {
                // Nobody can read it.
                Err(MetadataError::RowDamaged | MetadataError::NoSuchBucket) => continue,
                attributes => attributes?,
            };
            let (mut equal, mut doubts) = (Vec::new(), Vec::new());
            let length = (object.tenant, object.head.length.get());
            if sought.wanted.lengths.contains(&length) {
                let name = (object.bucket, &object.key);
                let own = self.objects.fingerprint(name, &object.head, &attributes);
                let own = match own.await {
                    Err(MetadataError::NoSuchBucket) => continue,
                    own => own?,
                };
                let (hashes, copies) = (own.hashes.values(), &object.copies);
                equal = sought.equal.about(length, &attributes, hashes, copies);
                doubts = sought.doubts_about(&object, &attributes, &own);
            }
            let sums = sought.listed(&object, &sums_of(&attributes));
            unknown += u64::from(sums.is_none());
            let sums = sums.unwrap_or_default();
            let is_like_a_record = !equal.is_empty() || !doubts.is_empty();
            if is_like_a_record || !sums.is_empty() || !object.spelled_like.is_empty() {
                matches.push(Match {
                    is_source: object.copies.iter().any(|it| sought.ids.contains(it)),
                    object,
                    equal,
                    doubts: (doubts, attributes.first_etag().to_owned()),
                    sums,
                });
            }
        }
        (*position, *not_checked) = (next, *not_checked + unknown);
        Ok(matches)
    }
}

impl Sought {
    /// A search that enters only these buckets.
    pub(super) fn within(buckets: BTreeSet<BucketId>) -> Self {
        let wanted = Wanted {
            within: Some(buckets),
            ..Wanted::default()
        };
        Self {
            wanted: wanted.into(),
            ..Self::default()
        }
    }

    /// Looks for the keys that are spelled like that of the record at this place, or that are in such a folder. A key that
    /// is absent may have meant a folder.
    pub(super) fn spell(&mut self, bucket: BucketId, key: &ObjectKey, is_absent: bool, place: u32) {
        let (wanted, folded) = (
            Arc::make_mut(&mut self.wanted),
            fold(key.as_str().trim_start()),
        );
        if is_absent || key.is_folder() {
            wanted.spell(bucket, format!("{folded}/"), place);
        }
        wanted.spell(bucket, folded, place);
    }

    pub(super) fn add(
        &mut self,
        versions: Vec<Subject>,
        sums: impl IntoIterator<Item = ListedSum>,
    ) {
        let wanted = Arc::make_mut(&mut self.wanted);
        // Empty objects are all equal, so that says nothing.
        for it in versions.into_iter().filter(|it| it.record.length > 0) {
            wanted
                .lengths
                .extend(it.tenant.map(|tenant| (tenant, it.record.length)));
            // Release 0.5.0 has noted only the sums.
            let own = (it.fingerprint.clone()).unwrap_or_else(|| Fingerprint::of_sums(&it.sums));
            if let Some(tenant) = it.tenant {
                let length = (tenant, it.record.length);
                self.doubts.add(length, &it.record.etag, &own, it.at.1);
                let hashes = own.hashes.values();
                self.equal
                    .add((tenant, it.version), &it.record, hashes, it.at.1);
            }
            let marks = own
                .hashes
                .values()
                .chain(&it.record.later_etags)
                .chain([&it.record.etag]);
            for mark in BTreeSet::from_iter(marks) {
                let places = self.by_mark.entry(mark.clone()).or_default();
                let last = places.last().map(|at| &self.versions[*at]);
                if last.is_none_or(|last| {
                    (last.at, last.tenant, &last.record) != (it.at, it.tenant, &it.record)
                }) {
                    places.push(self.versions.len());
                }
            }
            self.ids.insert(it.version);
            self.versions.push(it);
        }
        for listed in sums {
            wanted.summed.insert(listed.bucket);
            self.sum_lengths.insert(listed.sum.len());
            self.sums.insert(listed);
        }
    }

    pub(super) fn with_mark<'s>(
        &'s self,
        mark: &str,
    ) -> impl Iterator<Item = &'s Subject> + use<'s> {
        self.by_mark
            .get(mark)
            .into_iter()
            .flatten()
            .map(|at| &self.versions[*at])
    }

    fn doubts_about(
        &self,
        object: &Candidate,
        attributes: &Attributes,
        own: &Fingerprint,
    ) -> Vec<usize> {
        let (etag, mut own) = (attributes.first_etag(), own);
        if let Some(erased) = &attributes.erased {
            let before = self.with_mark(etag).find_map(|it| it.fingerprint.as_ref());
            let is_just_rewritten = self
                .versions
                .first()
                .is_some_and(|it| it.at.0 == erased.destruction);
            match before {
                // A record's shard is compared as it was.
                Some(before) => own = before,
                // It is the copy of such a shard.
                None if is_just_rewritten => return Vec::new(),
                None => {}
            }
        }
        self.doubts
            .about((object.tenant, object.head.length.get()), etag, own)
    }

    /// The records that a match may be.
    pub(super) fn in_doubt<'s>(&'s self, found: &'s Match) -> impl Iterator<Item = u32> {
        let (groups, etag) = &found.doubts;
        groups.iter().flat_map(|it| self.doubts.records(*it, etag))
    }

    /// Those of an object's sums that are listed. `None`: one that is not known may be.
    fn listed(&self, object: &Candidate, own: &[String]) -> Option<Vec<ListedSum>> {
        if !self.wanted.has_sums_in(object.bucket) {
            return Some(Vec::new());
        }
        let forms = own.iter().flat_map(|sum| {
            [None, Some(object.bucket)].map(|bucket| ListedSum {
                sum: sum.clone(),
                bucket,
            })
        });
        let listed = Vec::from_iter(forms.filter(|it| self.sums.contains(it)));
        let knows_all = self
            .sum_lengths
            .iter()
            .all(|length| own.iter().any(|it| it.len() == *length));
        (knows_all || !listed.is_empty()).then_some(listed)
    }
}
