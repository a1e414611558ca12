//! Which records an object may be, where no hash tells. No I/O.
//!
//! | the two have the same length, other ETags, and | they are |
//! | --- | --- |
//! | an equal CRC | in doubt: among millions of objects, 32 bits are equal by chance, and anyone can forge a CRC |
//! | otherwise, a kind of digest in common | told apart by it |
//! | otherwise | in doubt |
//!
//! Thousands of records and objects may have one length. So records form groups, and an object is held against a few groups.

use crate::objects::fingerprint::Fingerprint;
use std::collections::{BTreeMap, BTreeSet};
use types::TenantId;

/// The places of records, by their first ETags.
pub(super) type Group = BTreeMap<String, BTreeSet<u32>>;

#[derive(Clone, Default)]
pub(super) struct Doubts {
    classes: BTreeMap<(TenantId, u64), BTreeMap<Fingerprint, Class>>,
    groups: Vec<Group>,
}

/// The records with one length and the same kinds of digests. The numbers are places in `groups`.
#[derive(Clone)]
struct Class {
    all: usize,
    by_crc: BTreeMap<(String, String), usize>,
}

impl Doubts {
    pub(super) fn add(
        &mut self,
        length: (TenantId, u64),
        etag: &str,
        own: &Fingerprint,
        place: u32,
    ) {
        let groups = &mut self.groups;
        let mut new_group = || {
            groups.push(Group::new());
            groups.len() - 1
        };
        let class = self.classes.entry(length).or_default().entry(own.kinds());
        let class = class.or_insert_with(|| Class {
            all: new_group(),
            by_crc: BTreeMap::new(),
        });
        let mut joined = vec![class.all];
        for crc in own.crcs.clone() {
            joined.push(*class.by_crc.entry(crc).or_insert_with(&mut new_group));
        }
        for group in joined {
            let places = self.groups[group].entry(etag.to_owned());
            places.or_default().insert(place);
        }
    }

    /// The groups in which an object may be a record with another ETag.
    pub(super) fn about(
        &self,
        length: (TenantId, u64),
        etag: &str,
        own: &Fingerprint,
    ) -> Vec<usize> {
        let mut found = Vec::new();
        for (kinds, class) in self.classes.get(&length).into_iter().flatten() {
            if kinds.can_be_compared(own) {
                let crcs = own.crcs.clone().into_iter();
                found.extend(crcs.filter_map(|it| class.by_crc.get(&it)));
            } else {
                found.push(class.all);
            }
        }
        found.retain(|it| self.records(*it, etag).next().is_some());
        found
    }

    /// Those of a group with another ETag.
    pub(super) fn records(&self, group: usize, etag: &str) -> impl Iterator<Item = u32> {
        let others = self.groups[group].iter().filter(move |it| it.0 != etag);
        others.flat_map(|it| it.1).copied()
    }

    pub(super) fn group(&self, group: usize) -> &Group {
        &self.groups[group]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::attributes::ChecksumAlgorithm::{self, Crc32, Crc32c, Sha1};
    use types::attributes::{Attributes, Checksum, ChecksumKind, Erasure};

    fn object(etag: &str, sum: Option<(ChecksumAlgorithm, u8)>) -> Attributes {
        let checksums = sum.map(|(algorithm, value)| Checksum {
            algorithm,
            kind: ChecksumKind::FullObject,
            value: vec![value],
        });
        Attributes {
            etag: etag.to_owned(),
            checksums: checksums.into_iter().collect(),
            ..Attributes::default()
        }
    }

    fn rewritten(first_etag: &str) -> Attributes {
        let erased = Erasure {
            destruction: 1,
            approved: 1,
            ranges: vec![(0, 512)],
            former_etags: vec![first_etag.to_owned()],
        };
        Attributes {
            erased: Some(erased.into()),
            ..object("new", Some((Crc32, 9)))
        }
    }

    fn is_in_doubt(record: &Attributes, other: &Attributes) -> bool {
        let (mut doubts, length) = (Doubts::default(), (TenantId::new(1), 9));
        let [first, second] = [record, other].map(|it| Fingerprint::of(it, &[]));
        doubts.add(length, record.first_etag(), &first, 0);
        let longer = doubts.about((length.0, 10), other.first_etag(), &second);
        assert!(longer.is_empty());
        !doubts.about(length, other.first_etag(), &second).is_empty()
    }

    #[test]
    fn only_another_digest_of_the_same_kind_ends_a_doubt() {
        let (md5, other_md5) = ("a".repeat(32), "b".repeat(32));
        let in_parts = object("r-2", Some((Crc32, 1)));
        for (record, other, expected) in [
            (&in_parts, object("o-3", Some((Crc32, 1))), true),
            (&in_parts, object("o-3", Some((Crc32, 2))), false),
            (&in_parts, object("o-2", Some((Crc32c, 2))), true),
            (&in_parts, object("o-2", Some((Sha1, 2))), true),
            // As a copy by reference is.
            (&in_parts, object("o-2", None), true),
            (&in_parts, rewritten("o-2"), true),
            // The ETag decides about a record's own shard.
            (&in_parts, rewritten("r-2"), false),
            (&object(&md5, None), object(&other_md5, None), false),
            (&object(&md5, None), rewritten(&other_md5), false),
        ] {
            assert_eq!(is_in_doubt(record, &other), expected, "{}", other.etag);
            assert_eq!(is_in_doubt(&other, record), expected, "{}", other.etag);
        }
    }
}
