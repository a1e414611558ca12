//! Walks through buckets, for the object versions that are as long as a record, may have a listed sum, or are spelled like a
//! record.

use super::{MAX_READ, heads_after, heads_of};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKETS, COPIES, HashedObject, HeadRow, TableKey};
use messages::metadata::Bucket;
use std::collections::{BTreeMap, BTreeSet};
use types::TenantId;
use types::folded_name::fold;
use types::id::{BucketId, VersionId};
use types::name::{BucketName, ObjectKey};

/// Most copies that are listed for a candidate.
const MAX_COPIES: usize = 500;
/// Even the page of an empty bucket takes so many scans. Each counts as a row.
const SCANS_OF_PAGE: usize = 4;

#[derive(Clone, Debug, Default)]
pub struct Wanted {
    pub lengths: BTreeSet<(TenantId, u64)>,
    /// The buckets in which sums are searched. `None` stands for all.
    pub summed: BTreeSet<Option<BucketId>>,
    /// The places of records, by bucket and folded key. That of a folder ends in `/`.
    pub spellings: BTreeMap<BucketId, BTreeMap<String, Vec<u32>>>,
    /// The buckets that the walk enters. `None`: all.
    pub within: Option<BTreeSet<BucketId>>,
}

impl Wanted {
    pub fn has_sums_in(&self, bucket: BucketId) -> bool {
        self.summed.contains(&None) || self.summed.contains(&Some(bucket))
    }

    pub fn spell(&mut self, bucket: BucketId, folded: String, place: u32) {
        let spellings = self.spellings.entry(bucket).or_default();
        spellings.entry(folded).or_default().push(place);
    }

    fn spelled_like(&self, bucket: BucketId, key: &ObjectKey) -> Vec<u32> {
        let Some(spellings) = self.spellings.get(&bucket) else {
            return Vec::new();
        };
        let folded = fold(key.as_str().trim_start());
        let folders = folded.match_indices('/').map(|(at, _)| &folded[..=at]);
        let found = [&*folded].into_iter().chain(folders);
        found
            .filter_map(|it| spellings.get(it))
            .flatten()
            .copied()
            .collect()
    }

    fn enters(&self, bucket: BucketId, tenant: TenantId) -> bool {
        let mut lengths = self.lengths.range((tenant, 0)..=(tenant, u64::MAX));
        self.within.as_ref().is_none_or(|it| it.contains(&bucket))
            && (self.has_sums_in(bucket)
                || self.spellings.contains_key(&bucket)
                || lengths.next().is_some())
    }
}

/// The lowest id of a bucket, and the key after which to go on in that bucket.
pub type WalkPosition = (u64, Option<ObjectKey>);

#[derive(Debug)]
pub struct Candidate {
    pub tenant: TenantId,
    pub bucket: BucketId,
    pub name: BucketName,
    pub key: ObjectKey,
    pub head: HeadRow,
    /// The first versions that were copied from it.
    pub copies: Vec<VersionId>,
    /// Whether it may be equal to a record, or have a listed sum. An empty object never is.
    pub is_compared: bool,
    /// The places of the records whose keys are spelled like its own.
    pub spelled_like: Vec<u32>,
}

/// Those of the next stretch, and where to go on. Small buckets share a stretch.
///
/// # Errors
/// When the store is broken.
pub fn candidates(
    rows: &impl Rows,
    wanted: &Wanted,
    (first, after): WalkPosition,
) -> Result<(Vec<Candidate>, Option<WalkPosition>), StoreError> {
    let (mut all, mut read) = (Vec::new(), 0);
    for row in BUCKETS.entries_between(rows, &BucketId::new(first).bytes(), &[0xff; 9]) {
        let (id, row) = row?;
        let after = after.clone().filter(|_| id.get() == first);
        if read >= MAX_READ {
            return Ok((all, Some((id.get(), after))));
        }
        read += 1;
        if wanted.enters(id, row.bucket.tenant) {
            let (heads, last) = add_page(rows, wanted, &row.bucket, after, &mut all)?;
            if last.is_some() {
                return Ok((all, Some((id.get(), last))));
            }
            read += SCANS_OF_PAGE + heads;
        }
    }
    Ok((all, None))
}

/// Adds those of a bucket's next page. Returns how many rows it has, and the key after which the bucket goes on.
fn add_page(
    rows: &impl Rows,
    wanted: &Wanted,
    within: &Bucket,
    after: Option<ObjectKey>,
    all: &mut Vec<Candidate>,
) -> Result<(usize, Option<ObjectKey>), StoreError> {
    let (bucket, tenant) = (within.id, within.tenant);
    let takes_all = wanted.has_sums_in(bucket);
    let (mut listed, last) = heads_after(rows, bucket, "", after)?;
    // The list may end among the versions of its last key.
    if let Some(last) = &last {
        listed.retain(|(key, _)| key < last);
        for head in heads_of(rows, &(bucket, last.clone())) {
            listed.push((last.clone(), Some(head?)));
        }
    }
    let (count, mut seen) = (listed.len(), BTreeSet::new());
    for (key, head) in listed {
        let Some(head) = head.filter(|it| !it.is_note()) else {
            continue;
        };
        let fits = wanted.lengths.contains(&(tenant, head.length.get()));
        let is_compared = (fits || takes_all) && head.length.get() > 0;
        let spelled_like = wanted.spelled_like(bucket, &key);
        if (is_compared || !spelled_like.is_empty()) && seen.insert(head.version) {
            let mut copies = Vec::new();
            if fits {
                let source = (HashedObject::new(bucket, &key), head.version);
                for record in COPIES.entries(rows, &source.bytes()).take(MAX_COPIES) {
                    copies.push(record?.0.2);
                }
            }
            all.push(Candidate {
                tenant,
                bucket,
                name: within.name.clone(),
                key,
                head,
                copies,
                is_compared,
                spelled_like,
            });
        }
    }
    Ok((count, last))
}
