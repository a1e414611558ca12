//! Makes the mark of an object, and compares two marks. No I/O.
//!
//! The same bytes arrive with other part sizes, checksums and encryptions. So a mark has every digest that is known:
//!
//! | the two have the same key and length, and | they are |
//! | --- | --- |
//! | any equal digest or ETag | the same |
//! | otherwise, a kind of digest in common | different |
//! | otherwise | not known, which counts as the same |

use crate::objects::fingerprint::comparable_checksums;
use messages::metadata::ContentDigests;
use metadata_core::keyring::sealed_values::PartFacts;
use metadata_state::tables::{HashedObject, MarkRow, MarkedDigest, ShortTag};
use seal::mark::MarkKey;
use types::id::BucketId;
use types::name::ObjectKey;
use types::spelling::composed;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Likeness {
    Different,
    Unknown,
    Same,
}

/// Makes the tags for one key of one bucket.
pub(super) struct Tagger {
    key: MarkKey,
    pub(super) object: HashedObject,
}

impl Tagger {
    /// Both Unicode forms of a name get the same tags, since a copy of a delivery may have the other one.
    pub(super) fn new(key: MarkKey, bucket: BucketId, name: &ObjectKey) -> Self {
        let name = composed(name.as_str());
        let digest = key.tag(&[&bucket.to_be_bytes(), name.as_bytes()]);
        let object = HashedObject { bucket, digest };
        Self { key, object }
    }

    /// `parts` are those of the object, if it has any and they are known. `ranges` are the members that it loses, or has lost.
    pub(super) fn mark(
        &self,
        destruction: u64,
        (content, parts): (&ContentDigests, &[PartFacts]),
        ranges: &[(u64, u64)],
    ) -> MarkRow {
        let of_etag = |etag: &String| MarkedDigest {
            kind: None,
            value: self.tag("etag", &[etag.as_bytes()]),
        };
        let mut digests: Vec<_> = content.etags.iter().map(of_etag).collect();
        for (sum, layout) in comparable_checksums(&content.checksums, parts) {
            let algorithm = types::codec::encode(&sum.algorithm);
            let kind = self.tag("kind", &[&algorithm[..], &layout]);
            let digest = MarkedDigest {
                kind: Some(kind),
                value: self.tag("value", &[&kind.to_be_bytes(), &sum.value]),
            };
            if !digests.contains(&digest) {
                digests.push(digest);
            }
        }
        let of_range = |(first, end): &(u64, u64)| {
            self.tag("range", &[&first.to_be_bytes(), &end.to_be_bytes()])
        };
        MarkRow {
            destruction,
            length: self.tag("length", &[&content.length.to_be_bytes()]),
            digests,
            ranges: ranges.iter().map(of_range).collect(),
        }
    }

    fn tag(&self, purpose: &str, fields: &[&[u8]]) -> ShortTag {
        let first = [&self.object.digest[..], purpose.as_bytes()];
        let tag = self.key.tag(&[&first[..], fields].concat());
        ShortTag::from_be_bytes(*tag.first_chunk().expect("a tag has 32 bytes"))
    }
}

/// Whether an object with the mark `new` has the record with the mark `erased`.
pub(super) fn likeness(erased: &MarkRow, new: &MarkRow) -> Likeness {
    let lacks_member =
        !erased.ranges.is_empty() && erased.ranges.iter().all(|it| new.ranges.contains(it));
    let has_kind = |one: &MarkedDigest| {
        one.kind.is_some() && new.digests.iter().any(|other| other.kind == one.kind)
    };
    if erased.length != new.length || lacks_member {
        Likeness::Different
    } else if erased.digests.iter().any(|it| new.digests.contains(it)) {
        Likeness::Same
    } else if erased.digests.iter().any(has_kind) {
        Likeness::Different
    } else {
        Likeness::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::attributes::ChecksumAlgorithm::{self, Crc32, Sha256};
    use types::attributes::{Checksum, ChecksumKind};

    fn mark(length: u64, etag: &str, sums: &[(ChecksumAlgorithm, u8)], lacks: bool) -> MarkRow {
        let name = "record".to_owned().try_into().unwrap();
        let sum = |&(algorithm, value): &(_, u8)| Checksum {
            algorithm,
            kind: ChecksumKind::FullObject,
            value: vec![value],
        };
        let content = ContentDigests {
            length,
            etags: vec![etag.to_owned()],
            checksums: sums.iter().map(sum).collect(),
            erased_ranges: Vec::new(),
        };
        let ranges: &[_] = if lacks { &[(0, 512)] } else { &[] };
        Tagger::new(MarkKey::new(&[7; 32]), BucketId::new(1), &name).mark(
            1,
            (&content, &[]),
            ranges,
        )
    }

    #[test]
    fn only_a_digest_of_the_same_kind_proves_a_difference() {
        let erased = mark(9, "a", &[(Crc32, 1)], false);
        for (new, expected) in [
            (mark(9, "a", &[], false), Likeness::Same),
            (mark(9, "b", &[(Crc32, 1)], false), Likeness::Same),
            (mark(9, "b", &[(Crc32, 2)], false), Likeness::Different),
            (mark(8, "a", &[(Crc32, 1)], false), Likeness::Different),
            (mark(9, "b", &[(Sha256, 1)], false), Likeness::Unknown),
            (mark(9, "a", &[], true), Likeness::Same),
        ] {
            assert_eq!(likeness(&erased, &new), expected);
        }
        let member = mark(9, "a", &[], true);
        assert_eq!(likeness(&member, &member), Likeness::Different);
        assert_eq!(likeness(&member, &erased), Likeness::Same);
    }

    /// A mark cannot be computed again, so a tag never changes. Method: HMAC-SHA-256 by Python's `hmac`.
    #[test]
    fn tags_stay_as_they_are() {
        let row = mark(9, "a", &[(Crc32, 1)], true);
        let tags = [
            row.length,
            row.digests[0].value,
            row.digests[1].value,
            row.ranges[0],
        ];
        assert_eq!(
            tags,
            [
                0xd851_cd07_5e33_6d1d,
                0x5992_995a_c960_66e8,
                0xb895_e177_b6e0_cc7f,
                0x0a1f_8db0_1c6f_c8ec
            ]
        );
    }
}
