//! Which records an object equals. No I/O.
//!
//! | the two have the same tenant and length, and | they are equal |
//! | --- | --- |
//! | a hash of the object is a hash or an ETag of the record | always |
//! | the record was copied from the object | always. A copy in parts has another ETag than its source |
//! | the object's first ETag is an ETag of the record | unless the record's bytes are erased from the object |
//!
//! Thousands of records and objects may be equal. So the records with one such trait form a group, and an object leads to a
//! few groups. Groups may overlap.

use messages::metadata::RecordIdentity;
use std::collections::{BTreeMap, BTreeSet};
use types::{Attributes, TenantId, VersionId};

type Length = (TenantId, u64);

#[derive(Clone, Default)]
pub(super) struct EqualGroups {
    /// The numbers are places in `groups`.
    by_trait: BTreeMap<(Length, Trait), usize>,
    /// The places of records. None is empty.
    groups: Vec<BTreeSet<u32>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Trait {
    HashOrEtag(String),
    Version(VersionId),
    /// With the [ranges](RecordIdentity::ranges) of the records.
    Etag(String, Vec<(u64, u64)>),
}

impl EqualGroups {
    /// Adds an object version of the record at this place.
    pub(super) fn add<'a>(
        &mut self,
        (tenant, version): (TenantId, VersionId),
        record: &'a RecordIdentity,
        hashes: impl Iterator<Item = &'a String>,
        place: u32,
    ) {
        let mut traits = vec![Trait::Version(version)];
        traits.extend(hashes.cloned().map(Trait::HashOrEtag));
        for etag in record.later_etags.iter().chain([&record.etag]) {
            traits.push(Trait::HashOrEtag(etag.clone()));
            traits.push(Trait::Etag(etag.clone(), record.ranges.clone()));
        }
        for it in traits {
            let group = self.by_trait.entry(((tenant, record.length), it));
            let group = *group.or_insert_with(|| {
                self.groups.push(BTreeSet::new());
                self.groups.len() - 1
            });
            self.groups[group].insert(place);
        }
    }

    /// The groups whose records an object equals. `copies` were copied from it.
    pub(super) fn about<'a>(
        &self,
        length: Length,
        attributes: &Attributes,
        hashes: impl Iterator<Item = &'a String>,
        copies: &[VersionId],
    ) -> Vec<usize> {
        let traits = hashes.cloned().map(Trait::HashOrEtag);
        let traits = traits.chain(copies.iter().copied().map(Trait::Version));
        let found = traits.filter_map(|it| self.by_trait.get(&(length, it)).copied());
        let mut found = Vec::from_iter(found);

        let etag = attributes.first_etag();
        let first = (length, Trait::Etag(etag.to_owned(), Vec::new()));
        for (key, group) in self.by_trait.range(first..) {
            let ranges = match key {
                (other, Trait::Etag(it, ranges)) if *other == length && it == etag => ranges,
                _ => break,
            };
            let record = RecordIdentity {
                length: length.1,
                etag: etag.to_owned(),
                later_etags: Vec::new(),
                ranges: ranges.clone(),
            };
            if record.is_in(length.1, attributes) {
                found.push(*group);
            }
        }
        found
    }

    pub(super) fn group(&self, group: usize) -> &BTreeSet<u32> {
        &self.groups[group]
    }

    /// This takes as long as the groups are large.
    pub(super) fn records(&self, groups: &[usize]) -> BTreeSet<u32> {
        let all = groups.iter().flat_map(|it| self.group(*it));
        all.copied().collect()
    }

    /// Leaves in each group only the first record of each kind.
    pub(super) fn keep_first_of_each<K: Ord>(&mut self, kind: impl Fn(u32) -> K) {
        for group in &mut self.groups {
            let mut seen = BTreeSet::new();
            group.retain(|place| seen.insert(kind(*place)));
        }
    }
}
