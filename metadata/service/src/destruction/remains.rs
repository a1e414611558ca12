//! Searches for what is left once all records of a destruction are erased, and seals a list with what was found.

use super::Destructions;
use super::equals::{Match, Sought};
use crate::transfers::outgoing_requests::Subject;
use messages::metadata::{ErasureObstacle, MetadataError};
use messages::records::{RemainingVersion, TargetOutcome};
use messages::takedown::{ListEntry, ListedSum, PAGE_BYTES, PAGE_ENTRIES, SumFinding};
use metadata_core::keyring::targets::{DestroyedTarget, EqualVersions, NamedTargets};
use metadata_state::command::{DestructionCommand, ListCommand};
use metadata_state::queries::copies::is_alive;
use metadata_state::queries::erasure::equals::WalkPosition;
use metadata_state::queries::erasure::heads_of;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, ERASURE_OUTCOMES, LIST_ENTRIES, SiteSecret, TableKey};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tokio::time::Instant;
use types::codec;
use types::id::{BucketId, VersionId};

/// Most equal versions that a receipt names for one record.
const MAX_NAMED: usize = 20;

/// The leader's search for one destruction. Records are known by their places.
#[derive(Default)]
pub(super) struct Remains {
    number: u64,
    sought: Sought,
    buckets: BTreeMap<u32, BucketId>,
    /// What the erasures have found themselves.
    counted: BTreeMap<u32, Vec<VersionId>>,
    next: Option<WalkPosition>,
    pub(super) equal: BTreeMap<u32, EqualVersions>,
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
                        codec::encode(part.targets.push_mut(DestroyedTarget {
                            is_complete: true,
                            equal: remains.equal.get(&left.start).cloned().unwrap_or_default(),
                            ..target.into()
                        }))
                    }
                }
                .len();
                left.start += 1;
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            self.core.note_level().await?;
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
                    ..Remains::default()
                },
            );
            for (.., it) in noted {
                remains.buckets.insert(it.at.1, it.bucket);
                // A shard that is left has not had the member, or is outstanding itself.
                erased.extend((it.member.is_none() || !is_alive(store, it.version)?).then_some(it));
            }
            for row in ERASURE_OUTCOMES.entries(store, &number.bytes()) {
                let ((_, index), outcome) = row?;
                for it in outcome.first_remaining {
                    remains.counted.entry(index).or_default().push(it.version);
                }
            }
            let list = DESTRUCTIONS
                .get(store, &number)?
                .and_then(|row| row.list)
                .unwrap_or_default();
            Ok((
                remains,
                erased,
                entries_at(store, list.records..list.entries())?,
            ))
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
    fn note(
        &mut self,
        Match {
            object,
            records,
            sums,
        }: Match,
    ) {
        let (bucket, version) = (object.bucket, object.head.version);
        for index in records {
            if self
                .counted
                .get(&index)
                .is_none_or(|it| !it.contains(&version))
            {
                let equal = self.equal.entry(index).or_default();
                let place = if self.buckets.get(&index) == Some(&bucket) {
                    0
                } else {
                    equal.first.len()
                };
                equal.first.insert(
                    place,
                    RemainingVersion {
                        bucket,
                        version,
                        obstacle: ErasureObstacle::NotApproved,
                    },
                );
                equal.first.truncate(MAX_NAMED);
                equal.count += 1;
            }
        }
        self.stored_sums.extend(sums);
    }

    fn finding(&self, target: ListedSum) -> SumFinding {
        let erased = || self.sought.with_mark(&target.sum).map(|it| it.at.1);
        let is_left = |index| self.counted.contains_key(&index) || self.equal.contains_key(&index);
        let outcome = if self.stored_sums.contains(&target) || erased().any(is_left) {
            TargetOutcome::Outstanding
        } else {
            erased()
                .next()
                .map_or(TargetOutcome::NotFound, |_| TargetOutcome::Erased)
        };
        SumFinding { target, outcome }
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
