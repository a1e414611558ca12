//! Searches for what is left once all records of a destruction are erased, and seals a list with what was found.

use super::Destructions;
use super::doubts::Group;
use super::equal_tally::{EqualTally, MAX_NAMED};
use super::equals::{Match, Sought};
use super::receipt_names::StayingNames;
use crate::transfers::outgoing_requests::Subject;
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::records::{ELSEWHERE, TargetOutcome};
use messages::resolution::Fate;
use messages::takedown::{ListEntry, ListedSum, PAGE_BYTES, PAGE_ENTRIES, SumFinding};
use metadata_core::keyring::targets::{DestroyedTarget, NamedTargets};
use metadata_state::command::{DestructionCommand, ListCommand};
use metadata_state::feature_level;
use metadata_state::queries::copies::is_alive;
use metadata_state::queries::erasure::equals::WalkPosition;
use metadata_state::queries::erasure::heads_of;
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DESTRUCTIONS, ERASED_NAMES, ERASURE_OUTCOMES, LIST_ENTRIES, SiteSecret, TableKey,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tokio::time::Instant;
use types::codec;
use types::{BucketId, BucketName, ObjectKey, VersionId};

/// The leader's search for one destruction. Records are known by their places.
#[derive(Default)]
pub(super) struct Remains {
    number: u64,
    sought: Sought,
    next: Option<WalkPosition>,
    equal: EqualTally,
    /// What is left of the groups that have raised a doubt, and the records that some object may be.
    undoubted: BTreeMap<usize, Group>,
    uncompared: BTreeSet<u32>,
    keys: BTreeSet<(BucketId, ObjectKey)>,
    /// Below that feature level, the erasures note no copies, and some names alone would mislead.
    has_names: bool,
    names: StayingNames,
    /// The records for which the erasures have noted names themselves, and the versions that they have told of.
    with_names: BTreeSet<u32>,
    named: BTreeSet<VersionId>,
    /// Of the buckets of sums.
    bucket_names: BTreeMap<BucketId, BucketName>,
    stored_sums: BTreeSet<ListedSum>,
    not_checked: u64,
}

impl Destructions {
    /// Goes on for a while. Returns whether the search is done.
    pub(super) async fn search_remains(
        &self,
        number: u64,
        remains: &mut Remains,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        if remains.number != number {
            *remains = self.begin_search(number).await?;
        }
        while remains.next.is_some() {
            for found in self
                .next_matches(&remains.sought, &mut remains.next, &mut remains.not_checked)
                .await?
            {
                remains.note(found);
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(remains.next.is_none())
    }

    /// Seals the entries at these places, for a while.
    pub(super) async fn seal_list(
        &self,
        number: u64,
        mut left: Range<u32>,
        remains: &mut Remains,
        deadline: Instant,
    ) -> Result<(), MetadataError> {
        while !left.is_empty() && self.search_remains(number, remains, deadline).await? {
            let (first, places) = (left.start, left.clone().take(PAGE_ENTRIES));
            let mut part = NamedTargets {
                not_checked: remains.not_checked,
                ..NamedTargets::default()
            };
            let mut bytes = 0;
            for entry in self
                .core
                .read(move |store| entries_at(store, places))
                .await?
            {
                bytes += match entry {
                    ListEntry::Sum(sum) => codec::encode(part.sums.push_mut(remains.finding(sum))),
                    ListEntry::Record(target) => {
                        let destroyed = part.targets.push_mut(DestroyedTarget {
                            is_complete: true,
                            ..target.into()
                        });
                        self.add_remains((number, left.start), remains, destroyed)
                            .await?;
                        codec::encode(destroyed)
                    }
                }
                .len();
                left.start += 1;
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            let sealed = self.core.keyring.seal_target((number, first), &part);
            self.propose_destruction(DestructionCommand::List(ListCommand::Seal {
                number,
                places: first..left.start,
                sealed,
            }))
            .await?;
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(())
    }

    /// Adds what the search has found for a record, and the names that its erasure has noted.
    pub(super) async fn add_remains(
        &self,
        at: (u64, u32),
        remains: &Remains,
        record: &mut DestroyedTarget,
    ) -> Result<(), MetadataError> {
        record.equal = remains.equal.of(at.1);
        if !remains.has_names {
            return Ok(());
        }
        record.is_uncompared = remains.uncompared.contains(&at.1);
        let mut all = remains.names.of(at.1);
        if remains.with_names.contains(&at.1) {
            all = self
                .core
                .read(move |store| all.with_erased(store, at))
                .await?;
        }
        (record.names, record.has_more_names) = (all.names, all.has_more);
        Ok(())
    }

    async fn begin_search(&self, number: u64) -> Result<Remains, MetadataError> {
        let noted = self
            .transfers
            .site_secrets::<Subject>(SiteSecret::group(SiteSecret::SOUGHT, number))
            .await?;
        let read = move |store: &Store| {
            let (mut erased, mut remains) = (
                Vec::new(),
                Remains {
                    number,
                    next: Some(WalkPosition::default()),
                    has_names: feature_level::of_namespace(store)?
                        >= feature_level::NAMED_TAKEDOWNS,
                    ..Remains::default()
                },
            );
            let (mut buckets, mut counted) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
            for (.., it) in noted {
                buckets.entry(it.at.1).or_insert(it.bucket);
                // A shard that is left has not had the member, or is outstanding itself.
                if it.member.is_none() || !is_alive(store, it.version)? {
                    erased.push(it);
                }
            }
            for row in ERASURE_OUTCOMES.entries(store, &number.bytes()) {
                let ((_, index), outcome) = row?;
                for it in outcome.first_remaining {
                    counted.entry(index).or_default().push(it.version);
                    remains.named.insert(it.version);
                }
            }
            remains.equal = EqualTally::new(buckets, counted);
            for row in ERASED_NAMES.entries(store, &number.bytes()) {
                let ((_, index, version), _) = row?;
                remains.with_names.insert(index);
                remains.named.insert(version);
            }
            let mut sums = Vec::new();
            if let Some(row) = DESTRUCTIONS.get(store, &number)? {
                for found in targets_from(store, &row, 0) {
                    let (index, target) = found?;
                    remains.spell(index, &target);
                }
                let list = row.list.unwrap_or_default();
                for entry in entries_at(store, list.records..list.entries())? {
                    if let ListEntry::Sum(it) = entry {
                        sums.push(it);
                    }
                }
            }
            for bucket in BTreeSet::from_iter(sums.iter().filter_map(|it| it.bucket)) {
                let name = BUCKETS.get(store, &bucket)?.map(|row| row.bucket.name);
                remains.bucket_names.extend(name.map(|name| (bucket, name)));
            }
            Ok((remains, erased, sums))
        };
        let (mut remains, mut erased, sums) = self.core.read(read).await?;
        for it in &mut erased {
            if it.member.is_some() {
                it.record.ranges = self.erased_ranges(it).await?;
            }
        }
        remains.sought.add(erased, sums);
        Ok(remains)
    }

    /// What the destruction has left out of a shard. Empty: no rewritten one is there.
    async fn erased_ranges(&self, shard: &Subject) -> Result<Vec<(u64, u64)>, MetadataError> {
        let object = (shard.bucket, shard.key.clone());
        for head in self
            .core
            .read(move |store| heads_of(store, &object).collect::<Result<Vec<_>, _>>())
            .await?
        {
            if head.length.get() == shard.record.length
                && !head.is_note()
                && let Ok(attributes) = self
                    .objects
                    .attributes(shard.bucket, &shard.key, &head)
                    .await
                && attributes.first_etag() == shard.record.etag
                && let Some(erased) = attributes.erased.filter(|it| it.destruction == shard.at.0)
            {
                return Ok(erased.ranges);
            }
        }
        Ok(Vec::new())
    }
}

impl Remains {
    fn spell(&mut self, index: u32, target: &DestructionTarget) {
        if let Some((key, _)) = target.record() {
            self.keys.insert((target.bucket(), key.clone()));
            let is_absent = target.versions() == [ELSEWHERE];
            self.sought.spell(target.bucket(), key, is_absent, index);
        }
    }

    fn note(&mut self, found: Match) {
        let (bucket, version) = (found.object.bucket, found.object.head.version);
        // A record's own key has later writes, and rewritten shards.
        let is_listed = self.keys.contains(&(bucket, found.object.key.clone()));
        let is_similar = !is_listed && !found.object.spelled_like.is_empty();
        if !self.named.contains(&version) {
            if !found.equal.is_empty() {
                let name = found.name(found.fate());
                self.names
                    .note_equal(name, &self.sought.equal, &found.equal);
            } else if is_similar {
                let records = found.object.spelled_like.iter().copied();
                self.names.note(found.name(Fate::Similar), records);
            } else {
                // More would cost the records times the objects.
                let records = self.sought.in_doubt(&found).take(MAX_NAMED);
                self.names.note(found.name(Fate::SameLength), records);
            }
            self.note_doubts(&found);
        }
        self.equal
            .note(&self.sought.equal, &found.equal, (bucket, version));
        self.stored_sums.extend(found.sums);
    }

    fn note_doubts(&mut self, found: &Match) {
        let (groups, etag) = &found.doubts;
        for &group in groups.iter().filter(|_| self.has_names) {
            let left = self.undoubted.entry(group);
            let left = left.or_insert_with(|| self.sought.doubts.group(group).clone());
            let doubted = left.extract_if(.., |it, _| it != etag);
            self.uncompared.extend(doubted.flat_map(|it| it.1));
        }
    }

    fn finding(&self, target: ListedSum) -> SumFinding {
        let erased = || self.sought.with_mark(&target.sum).map(|it| it.at.1);
        let is_left = |index| self.equal.is_left(index);
        let outcome = if self.stored_sums.contains(&target) || erased().any(is_left) {
            TargetOutcome::Outstanding
        } else if erased().any(|it| self.uncompared.contains(&it)) {
            TargetOutcome::NotChecked
        } else {
            erased()
                .next()
                .map_or(TargetOutcome::NotFound, |_| TargetOutcome::Erased)
        };
        let name = target
            .bucket
            .and_then(|it| self.bucket_names.get(&it))
            .cloned();
        SumFinding {
            target,
            outcome,
            name,
        }
    }
}

fn entries_at(
    store: &Store,
    places: impl Iterator<Item = u32>,
) -> Result<Vec<ListEntry>, StoreError> {
    places
        .map(|index| LIST_ENTRIES.get(store, &index)?.ok_or(StoreError::Damaged))
        .collect()
}
