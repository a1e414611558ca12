//! Counts for each record the equal object versions that are left, and keeps the first of them for its receipt. No I/O.
//!
//! An object is noted once for each of its [groups](super::equal_groups), not once for each record. Groups overlap, and an
//! object counts once for a record. So its groups are cut into *parts* that do not overlap: the largest group, the records of
//! the second one that the largest lacks, and so on. A record's count is the sum of its parts.

use super::equal_groups::EqualGroups;
use messages::metadata::ErasureObstacle;
use messages::records::RemainingVersion;
use metadata_core::keyring::targets::EqualVersions;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use types::{BucketId, VersionId};

/// Most equal versions that a receipt names for one record.
pub(super) const MAX_NAMED: usize = 20;

/// Records are known by their places.
#[derive(Default)]
pub(super) struct EqualTally {
    buckets: BTreeMap<u32, BucketId>,
    /// What the erasures have found themselves, which does not count again; and the same by version.
    counted: BTreeMap<u32, Vec<VersionId>>,
    counted_by: BTreeMap<VersionId, BTreeSet<u32>>,
    /// How many of those the parts of a record have counted.
    counted_again: BTreeMap<u32, u64>,
    /// So many versions are enough to name [`MAX_NAMED`] that no erasure has counted.
    enough: usize,
    /// The part of the last of these groups that the others lack. `None`: it is empty.
    by_groups: BTreeMap<Vec<usize>, Option<usize>>,
    parts: Vec<Part>,
    parts_of: BTreeMap<u32, Vec<usize>>,
    noted: u64,
}

#[derive(Default)]
struct Part {
    count: u64,
    /// Enough of the first versions, even without those of any one bucket.
    first: Vec<Found>,
    /// Enough of the last versions in each bucket that has one of its records.
    last: BTreeMap<BucketId, VecDeque<Found>>,
}

/// Sorted as they were found.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Found {
    order: u64,
    bucket: BucketId,
    version: VersionId,
}

impl EqualTally {
    /// With the bucket of each record, and the versions that its erasure has counted as remaining.
    pub(super) fn new(
        buckets: BTreeMap<u32, BucketId>,
        counted: BTreeMap<u32, Vec<VersionId>>,
    ) -> Self {
        let mut counted_by = BTreeMap::<_, BTreeSet<_>>::new();
        for (record, versions) in &counted {
            for version in versions {
                counted_by.entry(*version).or_default().insert(*record);
            }
        }
        Self {
            enough: MAX_NAMED + counted.values().map(Vec::len).max().unwrap_or(0),
            buckets,
            counted,
            counted_by,
            ..Self::default()
        }
    }

    /// Notes an object version that equals the records of some groups.
    pub(super) fn note(
        &mut self,
        all: &EqualGroups,
        groups: &[usize],
        (bucket, version): (BucketId, VersionId),
    ) {
        self.noted += 1;
        let found = Found {
            order: self.noted,
            bucket,
            version,
        };
        let mut groups = groups.to_vec();
        groups.sort_by_key(|it| (Reverse(all.group(*it).len()), *it));
        for (at, group) in groups.iter().enumerate() {
            if let Some(part) = self.part(all, *group, &groups[..at]) {
                self.parts[part].add(found, self.enough);
            }
        }
        for record in self.counted_by.get(&version).into_iter().flatten() {
            if groups.iter().any(|it| all.group(*it).contains(record)) {
                *self.counted_again.entry(*record).or_default() += 1;
            }
        }
    }

    /// The last versions in the record's own bucket come first, and then the first ones in other buckets.
    pub(super) fn of(&self, record: u32) -> EqualVersions {
        let home = self.buckets.get(&record);
        let (mut own, mut others) = (Vec::<Found>::new(), Vec::<Found>::new());
        for part in self.parts_of(record) {
            own.extend(home.and_then(|it| part.last.get(it)).into_iter().flatten());
            others.extend(part.first.iter().filter(|it| Some(&it.bucket) != home));
        }
        own.sort();
        others.sort();
        let counted = self.counted.get(&record).map_or(&[][..], Vec::as_slice);
        let all = own.into_iter().rev().chain(others);
        let first = all.filter(|it| !counted.contains(&it.version));
        let first = first.take(MAX_NAMED).map(|it| RemainingVersion {
            bucket: it.bucket,
            version: it.version,
            obstacle: ErasureObstacle::NotApproved,
        });
        let count: u64 = self.parts_of(record).map(|it| it.count).sum();
        EqualVersions {
            count: count - self.counted_again.get(&record).unwrap_or(&0),
            first: first.collect(),
        }
    }

    /// Whether its erasure or the search has found a version that is left.
    pub(super) fn is_left(&self, record: u32) -> bool {
        self.counted.contains_key(&record) || self.parts_of.contains_key(&record)
    }

    fn parts_of(&self, record: u32) -> impl Iterator<Item = &Part> {
        let parts = self.parts_of.get(&record).into_iter().flatten();
        parts.map(|it| &self.parts[*it])
    }

    /// The records of a group that the larger ones lack. Only the first call for these groups looks at the records.
    fn part(&mut self, all: &EqualGroups, group: usize, larger: &[usize]) -> Option<usize> {
        let known = self.by_groups.entry([larger, &[group]].concat());
        *known.or_insert_with(|| {
            let mut records = all.group(group).clone();
            records.retain(|record| !larger.iter().any(|it| all.group(*it).contains(record)));
            if records.is_empty() {
                return None;
            }
            let (place, mut part) = (self.parts.len(), Part::default());
            for record in records {
                self.parts_of.entry(record).or_default().push(place);
                if let Some(bucket) = self.buckets.get(&record) {
                    part.last.entry(*bucket).or_default();
                }
            }
            self.parts.push(part);
            Some(place)
        })
    }
}

impl Part {
    fn add(&mut self, found: Found, enough: usize) {
        self.count += 1;
        let of_its_bucket = self.first.iter().filter(|it| it.bucket == found.bucket);
        if self.first.len() < 2 * enough && of_its_bucket.count() < enough {
            self.first.push(found);
        }
        if let Some(last) = self.last.get_mut(&found.bucket) {
            if last.len() == enough {
                last.pop_front();
            }
            last.push_back(found);
        }
    }
}

#[cfg(test)]
mod tests;
