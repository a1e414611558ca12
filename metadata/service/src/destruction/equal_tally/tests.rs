//! The groups and their tally, beside a model that holds each object against each record.

use super::*;
use messages::metadata::RecordIdentity;
use proptest::collection::vec;
use proptest::prelude::*;
use types::attributes::Erasure;
use types::{Attributes, TenantId};

/// Places of records.
const PLACES: u32 = 6;

/// An object version of a record.
#[derive(Debug)]
struct Listed {
    place: u32,
    tenant: TenantId,
    version: VersionId,
    record: RecordIdentity,
    hashes: Vec<String>,
}

#[derive(Debug)]
struct Stored {
    bucket: BucketId,
    length: (TenantId, u64),
    etag: String,
    erased: Option<Vec<(u64, u64)>>,
    hashes: Vec<String>,
    copies: Vec<VersionId>,
}

impl Stored {
    fn attributes(&self) -> Attributes {
        let erasure = |ranges| Erasure {
            destruction: 1,
            approved: 1,
            ranges,
            former_etags: Vec::new(),
        };
        Attributes {
            etag: self.etag.clone(),
            erased: self.erased.clone().map(erasure).map(Box::new),
            ..Attributes::default()
        }
    }

    fn groups(&self, all: &EqualGroups) -> Vec<usize> {
        let hashes = self.hashes.iter();
        all.about(self.length, &self.attributes(), hashes, &self.copies)
    }

    fn equals(&self, listed: &Listed) -> bool {
        let record = &listed.record;
        let mut marks = (listed.hashes.iter())
            .chain(&record.later_etags)
            .chain([&record.etag]);
        self.length == (listed.tenant, record.length)
            && (record.is_in(self.length.1, &self.attributes())
                || marks.any(|it| self.hashes.contains(it))
                || self.copies.contains(&listed.version))
    }
}

fn id(number: u32) -> VersionId {
    VersionId::new(u128::from(number).to_be_bytes())
}

fn groups_of(listed: &[Listed]) -> EqualGroups {
    let mut all = EqualGroups::default();
    for it in listed {
        let hashes = it.hashes.iter();
        all.add((it.tenant, it.version), &it.record, hashes, it.place);
    }
    all
}

fn length() -> impl Strategy<Value = (TenantId, u64)> {
    let cases = prop_oneof![8 => Just((1, 9)), 1 => Just((1, 10)), 1 => Just((2, 9))];
    cases.prop_map(|(tenant, length)| (TenantId::new(tenant), length))
}

/// An ETag or a hash.
fn mark() -> impl Strategy<Value = String> {
    (0..5_u8).prop_map(|it| it.to_string())
}

fn ranges() -> impl Strategy<Value = Vec<(u64, u64)>> {
    vec((0..2_u64).prop_map(|it| (it, it + 1)), 0..3)
}

fn bucket() -> impl Strategy<Value = BucketId> {
    (1..4_u64).prop_map(BucketId::new)
}

fn listed() -> impl Strategy<Value = Listed> {
    let marks = (mark(), vec(mark(), 0..2), vec(mark(), 0..3));
    (0..PLACES, length(), 0..9_u32, ranges(), marks).prop_map(
        |(place, (tenant, length), version, ranges, (etag, later_etags, hashes))| Listed {
            place,
            tenant,
            version: id(version),
            record: RecordIdentity {
                length,
                etag,
                later_etags,
                ranges,
            },
            hashes,
        },
    )
}

fn stored() -> impl Strategy<Value = Stored> {
    let (erased, copies) = (
        prop::option::of(ranges()),
        vec((0..30_u32).prop_map(id), 0..2),
    );
    (
        bucket(),
        length(),
        mark(),
        erased,
        vec(mark(), 0..3),
        copies,
    )
        .prop_map(|(bucket, length, etag, erased, hashes, copies)| Stored {
            bucket,
            length,
            etag,
            erased,
            hashes,
            copies,
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// Each record gets the count and the first versions that a comparison with each object gives.
    #[test]
    fn groups_give_what_each_pair_gives(
        listed in vec(listed(), 1..10),
        mut stored in vec(stored(), 0..400),
        buckets in vec(bucket(), PLACES as usize),
        counted in prop::collection::btree_map(0..PLACES, vec((0..400_u32).prop_map(id), 1..20), 0..3),
    ) {
        stored.sort_by_key(|it| it.bucket);
        let (all, buckets) = (groups_of(&listed), BTreeMap::from_iter((0..).zip(buckets)));
        let mut thinned = all.clone();
        thinned.keep_first_of_each(|place| place % 2);
        let mut tally = EqualTally::new(buckets.clone(), counted.clone());
        let mut model = BTreeMap::<u32, Vec<(BucketId, VersionId)>>::new();
        for (version, object) in (0..).map(id).zip(&stored) {
            let equal = listed.iter().filter(|it| object.equals(it));
            let records = BTreeSet::from_iter(equal.map(|it| it.place));
            let groups = object.groups(&all);
            prop_assert_eq!(&all.records(&groups), &records);
            for kind in 0..2 {
                let first = |all: &BTreeSet<u32>| all.iter().copied().find(|it| it % 2 == kind);
                prop_assert_eq!(first(&thinned.records(&groups)), first(&records));
            }
            tally.note(&all, &groups, (object.bucket, version));
            for record in records {
                if counted.get(&record).is_none_or(|it| !it.contains(&version)) {
                    let found = model.entry(record).or_default();
                    let at = if buckets[&record] == object.bucket { 0 } else { found.len() };
                    found.insert(at, (object.bucket, version));
                }
            }
        }
        for record in 0..PLACES {
            let (found, mut expected) = (tally.of(record), model.remove(&record).unwrap_or_default());
            prop_assert_eq!(found.count, expected.len() as u64);
            let is_left = found.count > 0 || counted.contains_key(&record);
            prop_assert_eq!(tally.is_left(record), is_left);
            expected.truncate(MAX_NAMED);
            prop_assert_eq!(Vec::from_iter(found.first.iter().map(|it| (it.bucket, it.version))), expected);
        }
    }
}

/// Method: 500 records and 500 objects have one hash, and pairs of them one ETag, as encrypted uploads may. Count the
/// groups that the objects lead to, and the records in all parts.
#[test]
fn equal_objects_cost_their_number_plus_that_of_the_records() {
    let (length, bucket) = ((TenantId::new(1), 9), BucketId::new(1));
    let hashes = vec!["hash".to_owned()];
    let listed = Vec::from_iter((0..500).map(|place| Listed {
        place,
        tenant: length.0,
        version: id(place),
        record: RecordIdentity {
            length: length.1,
            etag: place.to_string(),
            ..RecordIdentity::default()
        },
        hashes: hashes.clone(),
    }));
    let mut all = groups_of(&listed);
    let mut tally = EqualTally::new(BTreeMap::new(), BTreeMap::new());
    let mut groups = Vec::new();
    for number in 0..500 {
        let object = Stored {
            bucket,
            length,
            etag: number.to_string(),
            erased: None,
            hashes: hashes.clone(),
            copies: Vec::new(),
        };
        groups = object.groups(&all);
        assert_eq!(groups.len(), 2);
        tally.note(&all, &groups, (bucket, id(number)));
    }
    assert_eq!(tally.parts_of.values().flatten().count(), 500);
    assert_eq!(tally.parts.len(), 1);
    assert_eq!(tally.parts[0].first.len(), MAX_NAMED);
    assert_eq!(tally.of(7).count, 500);

    all.keep_first_of_each(|_| ());
    assert_eq!(all.records(&groups), BTreeSet::from([0, 499]));
}
