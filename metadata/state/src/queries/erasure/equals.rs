//! Walks through buckets, for the object versions that are as long as a record, or may have a listed sum.

use super::{heads_after, heads_of};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKETS, COPIES, HashedObject, HeadRow, TableKey};
use std::collections::BTreeSet;
use types::TenantId;
use types::id::{BucketId, VersionId};
use types::name::{BucketName, ObjectKey};

/// Most copies that are listed for a candidate.
const MAX_COPIES: usize = 500;

#[derive(Clone, Debug, Default)]
pub struct Wanted {
    pub lengths: BTreeSet<(TenantId, u64)>,
    /// The buckets in which sums are searched. `None` stands for all.
    pub summed: BTreeSet<Option<BucketId>>,
}

impl Wanted {
    pub fn has_sums_in(&self, bucket: BucketId) -> bool {
        self.summed.contains(&None) || self.summed.contains(&Some(bucket))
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
}

/// Those of the next stretch, and where to go on.
///
/// # Errors
/// When the store is broken.
pub fn candidates(
    rows: &impl Rows,
    wanted: &Wanted,
    (first, after): WalkPosition,
) -> Result<(Vec<Candidate>, Option<WalkPosition>), StoreError> {
    let found = BUCKETS
        .entries_between(rows, &BucketId::new(first).bytes(), &[0xff; 9])
        .next();
    let Some((bucket, row)) = found.transpose()? else {
        return Ok((Vec::new(), None));
    };
    let (tenant, next_bucket) = (row.bucket.tenant, (bucket.get() + 1, None));
    let takes_all = wanted.has_sums_in(bucket);
    if !takes_all
        && wanted
            .lengths
            .range((tenant, 0)..=(tenant, u64::MAX))
            .next()
            .is_none()
    {
        return Ok((Vec::new(), Some(next_bucket)));
    }
    let (mut listed, last) = heads_after(rows, bucket, after.filter(|_| bucket.get() == first))?;
    // The list may end among the versions of its last key.
    if let Some(last) = &last {
        listed.retain(|(key, _)| key < last);
        for head in heads_of(rows, &(bucket, last.clone())) {
            listed.push((last.clone(), Some(head?)));
        }
    }
    let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
    for (key, head) in listed {
        let Some(head) = head.filter(|it| !it.is_note() && it.length.get() > 0) else {
            continue;
        };
        let fits = wanted.lengths.contains(&(tenant, head.length.get()));
        if (fits || takes_all) && seen.insert(head.version) {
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
                name: row.bucket.name.clone(),
                key,
                head,
                copies,
            });
        }
    }
    Ok((
        all,
        Some(last.map_or(next_bucket, |key| (bucket.get(), Some(key)))),
    ))
}
