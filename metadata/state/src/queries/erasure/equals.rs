//! Walks through the buckets of some tenants, for the object versions that are as long as a record.

use super::{heads_of, lengths_after};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKETS, COPIES, HashedObject, HeadRow, TableKey};
use std::collections::BTreeSet;
use types::TenantId;
use types::id::{BucketId, VersionId};
use types::name::{BucketName, ObjectKey};

/// Most candidates of one stretch, and most copies that are listed for each.
const AT_ONCE: usize = 500;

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

/// Those of the next stretch that have a wanted tenant and length, and where to go on.
///
/// # Errors
/// When the store is broken.
pub fn candidates(
    rows: &impl Rows,
    wanted: &BTreeSet<(TenantId, u64)>,
    (first, after): WalkPosition,
) -> Result<(Vec<Candidate>, Option<WalkPosition>), StoreError> {
    let found = BUCKETS
        .entries_between(rows, &BucketId::new(first).bytes(), &[0xff; 9])
        .next();
    let Some((bucket, row)) = found.transpose()?.filter(|_| !wanted.is_empty()) else {
        return Ok((Vec::new(), None));
    };
    let (tenant, next_bucket) = (row.bucket.tenant, (bucket.get() + 1, None));
    if wanted.iter().all(|(of, _)| *of != tenant) {
        return Ok((Vec::new(), Some(next_bucket)));
    }
    let (listed, mut last) = lengths_after(rows, bucket, after.filter(|_| bucket.get() == first))?;
    let fitting = listed.into_iter().filter(|(key, length)| {
        wanted.contains(&(tenant, *length)) && last.as_ref().is_none_or(|last| key <= last)
    });
    // The list may end among the versions of its last key.
    let keys: BTreeSet<_> = fitting.map(|(key, _)| key).chain(last.clone()).collect();
    let mut all = Vec::new();
    for key in keys {
        for head in heads_of(rows, &(bucket, key.clone())) {
            let head = head?;
            if wanted.contains(&(tenant, head.length.get())) && !head.is_note() {
                let copies = COPIES.entries(
                    rows,
                    &(HashedObject::new(bucket, &key), head.version).bytes(),
                );
                let copies = copies
                    .take(AT_ONCE)
                    .map(|it| it.map(|((.., copy), _)| copy))
                    .collect::<Result<_, _>>()?;
                all.push(Candidate {
                    tenant,
                    bucket,
                    name: row.bucket.name.clone(),
                    key: key.clone(),
                    head,
                    copies,
                });
            }
        }
        if all.len() >= AT_ONCE {
            last = Some(key);
            break;
        }
    }
    Ok((
        all,
        Some(last.map_or(next_bucket, |key| (bucket.get(), Some(key)))),
    ))
}
