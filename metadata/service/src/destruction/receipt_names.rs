//! The names that a receipt has beside its records: the copies that went, and what stays.

use super::equal_groups::EqualGroups;
use messages::resolution::ResolvedName;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASED_NAMES, TableKey};
use std::collections::{BTreeMap, BTreeSet};
use types::codec;

/// Of the encoded names of one record. A command has its sealed row twice when it is sealed again.
const RECORD_BYTES: usize = 32 << 10;

/// What a search has found to stay, by the places of records. Each object version is named once.
#[derive(Default)]
pub(super) struct StayingNames {
    records: BTreeMap<u32, OfRecord>,
    /// By group and length of a name: the records before this one have no room for it. Room never grows.
    cursors: BTreeMap<(usize, usize), u32>,
}

#[derive(Clone, Default)]
pub(super) struct OfRecord {
    pub(super) names: Vec<ResolvedName>,
    pub(super) has_more: bool,
    bytes: usize,
}

impl StayingNames {
    /// Names it with the first of these records that has room.
    pub(super) fn note(&mut self, name: ResolvedName, records: impl IntoIterator<Item = u32>) {
        let (bytes, mut last) = (codec::encode(&name).len(), None);
        for index in records {
            let record = self.records.entry(index).or_default();
            if record.has_room(bytes) {
                record.bytes += bytes;
                return record.names.push(name);
            }
            last = Some(index);
        }
        if let Some(index) = last {
            self.records.entry(index).or_default().has_more = true;
        }
    }

    /// The same for the records of some groups. It does not ask the full ones again.
    pub(super) fn note_equal(&mut self, name: ResolvedName, all: &EqualGroups, groups: &[usize]) {
        let (bytes, mut candidates) = (codec::encode(&name).len(), BTreeSet::new());
        for &group in groups {
            let cursor = self.cursors.entry((group, bytes)).or_default();
            for index in all.group(group).range(*cursor..) {
                *cursor = *index;
                if self.records.get(index).is_none_or(|it| it.has_room(bytes)) {
                    break;
                }
            }
            candidates.insert(*cursor);
        }
        self.note(name, candidates);
    }

    pub(super) fn of(&self, index: u32) -> OfRecord {
        self.records.get(&index).cloned().unwrap_or_default()
    }
}

impl OfRecord {
    /// With the names that the erasure of the record has noted.
    pub(super) fn with_erased(mut self, store: &Store, at: (u64, u32)) -> Result<Self, StoreError> {
        for row in ERASED_NAMES.scan(store, &at.bytes()) {
            self.names.push(row?.1);
        }
        self.names
            .sort_by(|a, b| (a.fate, &a.bucket, &a.key).cmp(&(b.fate, &b.bucket, &b.key)));
        self.has_more |= keep_within(&mut self.names, &mut { RECORD_BYTES });
        Ok(self)
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.bytes + bytes <= RECORD_BYTES
    }
}

/// Keeps the first names, as far as there is room for their encoded bytes. Returns whether any is left out.
pub(crate) fn keep_within(names: &mut Vec<ResolvedName>, room: &mut usize) -> bool {
    let first_left_out = names.iter().position(|name| {
        let left = room.checked_sub(codec::encode(name).len());
        *room = left.unwrap_or_default();
        left.is_none()
    });
    names.truncate(first_left_out.unwrap_or(names.len()));
    first_left_out.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::RecordIdentity;
    use messages::resolution::Fate;
    use types::{Attributes, TenantId, VersionId};

    /// Method: names of many lengths fill the records of two overlapping groups. The model asks all records each time.
    #[test]
    fn an_equal_object_is_named_with_the_first_record_that_has_room() {
        let (tenant, mut all) = (TenantId::new(1), EqualGroups::default());
        for (hash, places) in [("a", [1, 3, 4, 6]), ("b", [2, 3, 5, 7])] {
            for place in places {
                let (record, hash) = (RecordIdentity::default(), hash.to_owned());
                let version = (tenant, VersionId::new([0; 16]));
                all.add(version, &record, [&hash].into_iter(), place);
            }
        }
        let attributes = Attributes {
            etag: "other".to_owned(),
            ..Attributes::default()
        };
        let (mut names, mut model) = (StayingNames::default(), StayingNames::default());
        for number in 0..1000 {
            let hashes = ["a", "b"].map(str::to_owned);
            let hashes = [&hashes[..1], &hashes[1..], &hashes[..]][number % 3].iter();
            let groups = all.about((tenant, 0), &attributes, hashes, &[]);
            let name = ResolvedName {
                member: Some("m".repeat(number * 7 % 11 * 90)),
                ..ResolvedName::new(Fate::Equal)
            };
            model.note(name.clone(), all.records(&groups));
            names.note_equal(name, &all, &groups);
        }
        for place in 0..9 {
            let (found, expected) = (names.of(place), model.of(place));
            assert_eq!(found.names, expected.names);
            assert_eq!(found.has_more, [6, 7].contains(&place));
            assert_eq!(found.has_more, expected.has_more);
        }
        // The next long name asks only the last record of a group.
        let longest = names.cursors.keys().map(|it| it.1).max().unwrap();
        let cursors = names.cursors.iter().filter(|it| it.0.1 == longest);
        assert_eq!(Vec::from_iter(cursors.map(|it| *it.1)), [6, 7]);
    }
}
