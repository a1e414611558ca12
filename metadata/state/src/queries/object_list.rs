//! LIST: one page of the objects of a bucket.

use crate::queries::listing::{ListingScope, RowPage};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{HEADS, HeadRow};
use messages::metadata::ListObjects;
use types::name::ObjectKey;

/// Most entries of a page.
pub const MAX_ENTRIES: u32 = 1000;

/// Reads one page.
///
/// # Errors
/// When the store is broken.
pub fn list_objects(
    rows: &impl Rows,
    list: &ListObjects,
) -> Result<RowPage<(ObjectKey, HeadRow)>, StoreError> {
    let scope = ListingScope::new(list.bucket, &list.prefix, list.delimiter.as_deref());
    let (Some(end), Some(from)) = (scope.end(), scope.start(list.after.as_deref())) else {
        return Ok(RowPage::empty());
    };
    let seek = |from: Vec<u8>| {
        let from = from.as_slice().min(end.as_slice());
        let heads = HEADS.entries_between(rows, from, &end);
        heads.map(|row| row.map(|((_, key), head)| (key, head)))
    };
    scope.page(list.limit, seek(from), seek, |(key, _)| key)
}
