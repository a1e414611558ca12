//! The usage of a bucket is what its rows add up to: objects, all versions with their bytes, delete markers, and
//! uploads, and what only versions of data sets have.

use super::{Holds, Invariant, Rows};
use crate::chronicle::Entry;
use messages::usage::Usage;
use metadata::tables::{
    BUCKET_USAGE, HEADS, KEPT_HEADS, OLD_VERSIONS, TableKey, UPLOAD_BYTES, UPLOADS,
};
use std::collections::BTreeSet;
use types::VersionId;

pub(super) struct ExactUsage;

impl Invariant for ExactUsage {
    fn name(&self) -> &'static str {
        "exact usage"
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        if !entry.changed(&BUCKET_USAGE) {
            return Ok(());
        }
        for row in BUCKET_USAGE.entries(entry.before, &[]) {
            let (bucket, row) = row.expect("a row of ours");
            let (kept, counted) = (row.used, count(entry.before, &bucket.bytes()));
            if kept != counted {
                return Err(format!(
                    "before entry {}, the usage of {bucket} is {kept:?}, and the rows add up to {counted:?}",
                    entry.at.index
                ));
            }
        }
        Ok(())
    }
}

fn count(rows: &Rows, bucket: &[u8]) -> Usage {
    let heads = HEADS.scan(rows, bucket);
    let heads = heads.map(|row| Usage::of_object(row.expect("a row of ours").1.length));
    let old = OLD_VERSIONS.scan(rows, bucket);
    let old = old.map(|row| row.expect("a row of ours").1.version.usage());
    let uploads = UPLOADS.scan(rows, bucket).map(|_| Usage::of_upload(0));
    // Only one bucket has uploads in parts.
    let has_uploads = UPLOADS.scan(rows, bucket).next().is_some();
    let parts = UPLOAD_BYTES.scan(rows, &[]).filter(|_| has_uploads);
    let parts = parts.map(|row| Usage::of_parts(row.expect("a row of ours").1));
    let mut had: BTreeSet<VersionId> = BTreeSet::new();
    let heads_again = HEADS.scan(rows, bucket);
    had.extend(heads_again.map(|row| row.expect("a row of ours").1.version));
    let old_again = OLD_VERSIONS.scan(rows, bucket);
    had.extend(old_again.map(|row| row.expect("a row of ours").1.version.id()));
    let kept = KEPT_HEADS.scan(rows, bucket);
    let kept = kept.map(|row| row.expect("a row of ours").1.head);
    let kept = kept.filter(|head| had.insert(head.version));
    let kept = kept.map(|head| Usage::of_kept(head.length));
    let all = heads.chain(old).chain(uploads).chain(parts).chain(kept);
    all.fold(Usage::default(), |sum, one| {
        sum.plus(&one).expect("a sum of few numbers")
    })
}
