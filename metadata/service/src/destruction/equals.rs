//! Finds objects by their bytes: those with a listed sum, and those that are equal to a record without being its copy, such as
//! its source, its former name or a second upload.
//!
//! No index leads to them, so the search walks through buckets. One walk serves any number of records.

use super::Destructions;
use crate::side_by_side::side_by_side;
use crate::transfers::held_requests::{ApprovedVersion, sums_of};
use crate::transfers::outgoing_requests::Subject;
use messages::copies::{CopyPosition, EqualPage};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::records::MAX_RECORD_VERSIONS;
use messages::takedown::{ListEntry, ListedSum};
use metadata_core::random;
use metadata_state::queries::erasure::equals::{Candidate, WalkPosition, Wanted, candidates};
use metadata_state::queries::erasure::heads_of;
use metadata_state::store::Store;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::VersionId;
use types::{Attributes, codec};

/// Most searches of operators that are kept, and for how long after their last call.
const MAX_SEARCHES: usize = 8;
const KEPT: Duration = Duration::from_secs(60);

/// What a search looks for.
#[derive(Clone, Default)]
pub(super) struct Sought {
    wanted: Arc<Wanted>,
    versions: Vec<Subject>,
    /// Places in `versions`, by each ETag and sum.
    by_mark: BTreeMap<String, Vec<usize>>,
    by_id: BTreeMap<VersionId, Vec<usize>>,
    sums: BTreeSet<ListedSum>,
    /// The length tells the algorithm.
    sum_lengths: BTreeSet<usize>,
}

pub(super) struct Match {
    pub(super) object: Candidate,
    /// The places of the records that it equals.
    pub(super) records: BTreeSet<u32>,
    pub(super) sums: Vec<ListedSum>,
}

/// Those of operators, the one that was used last at the end. A list is too long to travel with each call.
#[derive(Default)]
pub(super) struct OpenSearches(VecDeque<(u64, Instant, Arc<Sought>)>);

impl Destructions {
    /// As the call with this name.
    pub(crate) async fn find_equal(
        &self,
        entries: Vec<ListEntry>,
        from: Option<CopyPosition>,
        deadline: Instant,
    ) -> Result<EqualPage, MetadataError> {
        let (id, position): (u64, WalkPosition) = match from {
            Some(from) => codec::decode(&from.0)
                .map_err(|error| MetadataError::Malformed(error.to_string()))?,
            None => (self.searches.lock().begin(), WalkPosition::default()),
        };
        let (mut page, mut next) = (EqualPage::default(), Some(position));
        if entries.is_empty() {
            let sought = Arc::clone(self.searches.lock().get(id)?);
            loop {
                for Match { object, sums, .. } in self
                    .next_matches(&sought, &mut next, &mut page.not_checked)
                    .await?
                {
                    let Candidate {
                        bucket,
                        name,
                        key,
                        head,
                        ..
                    } = object;
                    page.objects.push(DestructionTarget::Record {
                        bucket,
                        name,
                        key,
                        member: None,
                        versions: vec![head.version],
                    });
                    page.sums.extend(sums);
                }
                if next.is_none()
                    || Instant::now() >= deadline
                    || page.objects.len() >= MAX_RECORD_VERSIONS
                {
                    break;
                }
            }
        } else {
            let versions = side_by_side(&entries, |entry| self.versions_of(entry)).await?;
            Arc::make_mut(self.searches.lock().get(id)?).add(versions.concat(), entries);
        }
        page.next = next.map(|it| CopyPosition(codec::encode(&(id, it)).into()));
        Ok(page)
    }

    /// A record without versions stands for all that its key has.
    async fn versions_of(&self, entry: &ListEntry) -> Result<Vec<Subject>, MetadataError> {
        let (mut all, ListEntry::Record(mut record)) = (Vec::new(), entry.clone()) else {
            return Ok(Vec::new());
        };
        if let DestructionTarget::Record {
            bucket,
            key,
            versions,
            ..
        } = &mut record
            && versions.is_empty()
        {
            let object = (*bucket, key.clone());
            let ids = move |store: &Store| {
                heads_of(store, &object)
                    .take(MAX_RECORD_VERSIONS)
                    .map(|head| Ok(head?.version))
                    .collect()
            };
            *versions = self.core.read(ids).await?;
        }
        for version in ApprovedVersion::all_of((0, 0), &record) {
            all.extend(self.transfers.subject(&version).await?);
        }
        Ok(all)
    }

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
            let attributes = match self
                .objects
                .attributes(object.bucket, &object.key, &object.head)
                .await
            {
                // Nobody can read it.
                Err(MetadataError::RowDamaged | MetadataError::NoSuchBucket) => continue,
                attributes => attributes?,
            };
            let own = sums_of(&attributes);
            let (records, sums) = (
                sought.records_in(&object, &attributes, &own),
                sought.listed(&object, &own),
            );
            unknown += u64::from(sums.is_none());
            let sums = sums.unwrap_or_default();
            if !records.is_empty() || !sums.is_empty() {
                matches.push(Match {
                    object,
                    records,
                    sums,
                });
            }
        }
        (*position, *not_checked) = (next, *not_checked + unknown);
        Ok(matches)
    }
}

impl Sought {
    /// Takes only the sums of the entries.
    pub(super) fn add(&mut self, versions: Vec<Subject>, entries: Vec<ListEntry>) {
        let wanted = Arc::make_mut(&mut self.wanted);
        for it in versions {
            wanted
                .lengths
                .extend(it.tenant.map(|tenant| (tenant, it.record.length)));
            let marks = it
                .sums
                .iter()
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
            self.by_id
                .entry(it.version)
                .or_default()
                .push(self.versions.len());
            self.versions.push(it);
        }
        for entry in entries {
            if let ListEntry::Sum(listed) = entry {
                wanted.summed.insert(listed.bucket);
                self.sum_lengths.insert(listed.sum.len());
                self.sums.insert(listed);
            }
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

    fn records_in(
        &self,
        object: &Candidate,
        attributes: &Attributes,
        sums: &[String],
    ) -> BTreeSet<u32> {
        let length = object.head.length.get();
        let by_etag = self
            .with_mark(attributes.first_etag())
            .filter(|it| it.record.is_in(length, attributes));
        let by_sum = sums.iter().flat_map(|sum| self.with_mark(sum));
        // A copy in parts has another ETag than its source.
        let copies = object
            .copies
            .iter()
            .filter_map(|it| self.by_id.get(it))
            .flatten()
            .map(|at| &self.versions[*at]);
        let equal = by_etag.chain(by_sum).chain(copies);
        equal
            .filter(|it| (it.tenant, it.record.length) == (Some(object.tenant), length))
            .map(|it| it.at.1)
            .collect()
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

impl OpenSearches {
    pub(super) fn forget_idle(&mut self) {
        self.0.retain(|(_, used, _)| used.elapsed() < KEPT);
    }

    fn begin(&mut self) -> u64 {
        if self.0.len() == MAX_SEARCHES {
            self.0.pop_front();
        }
        let id = u64::from_le_bytes(random());
        self.0.push_back((id, Instant::now(), Arc::default()));
        id
    }

    fn get(&mut self, id: u64) -> Result<&mut Arc<Sought>, MetadataError> {
        let found = self
            .0
            .iter()
            .position(|it| it.0 == id)
            .and_then(|at| self.0.remove(at));
        let lost = || {
            MetadataError::MembersUnchanged(
                "the search was interrupted; run the command again".to_owned(),
            )
        };
        Ok(&mut self
            .0
            .push_back_mut((id, Instant::now(), found.ok_or_else(lost)?.2))
            .2)
    }
}
