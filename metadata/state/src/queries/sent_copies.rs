//! Which copies may have left for another site.
//!
//! The ledger says up to which revision a bucket was sent. It does not say which objects that were, so a copy that was
//! made by then counts as sent.

use crate::queries::transfers::exports_of;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{CopyRow, DATASETS, HashedObject};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use types::id::BucketId;

/// What was read of the ledger, by bucket.
#[derive(Debug, Default)]
pub(crate) struct SentRevisions(BTreeMap<BucketId, LastSent>);

/// 0: nothing was sent.
#[derive(Clone, Copy, Debug, Default)]
struct LastSent {
    any: u64,
    exported: u64,
}

impl SentRevisions {
    /// Whether the copy that a record names may be at another site.
    ///
    /// Replication alone does not count for a copy inside a bucket. The mirror follows the copy's deletion, and each rename
    /// would leave a record for good.
    pub(crate) fn include(
        &mut self,
        rows: &impl Rows,
        source: &HashedObject,
        copy: &CopyRow,
    ) -> Result<bool, StoreError> {
        let last = match self.0.entry(copy.to.bucket) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(entry) => *entry.insert(last_sent(rows, copy.to.bucket)?),
        };
        Ok(match source.bucket == copy.to.bucket {
            true => copy.born <= last.exported,
            false => copy.born <= last.any,
        })
    }
}

fn last_sent(rows: &impl Rows, bucket: BucketId) -> Result<LastSent, StoreError> {
    let mut last = LastSent::default();
    for export in exports_of(rows, bucket)? {
        let revision = match export.revision {
            Some(revision) => revision,
            // Only the version of a prefix knows its revision.
            None => (DATASETS.get(rows, &export.dataset)?).map_or(u64::MAX, |row| row.revision),
        };
        last.any = last.any.max(revision);
        if !export.record.is_continuous {
            last.exported = last.exported.max(revision);
        }
    }
    Ok(last)
}
