//! One page of the versions of a bucket.

use crate::queries::listing::{ListingScope, RowPage};
use crate::queries::versions::{FoundVersion, VersionCursor, walk};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{HEADS, NULL_VERSIONS, VERSION_IDS};
use messages::metadata::{ListVersions, ObjectVersion};
use types::id::BucketId;
use types::name::ObjectKey;

/// Reads one page: by key, and the newest version of a key first.
///
/// # Errors
/// When the store is broken.
pub fn list_versions(
    rows: &impl Rows,
    list: &ListVersions,
) -> Result<RowPage<FoundVersion>, StoreError> {
    let scope = ListingScope::new(list.bucket, &list.prefix, list.delimiter.as_deref());
    let (Some(end), Some(from)) = (scope.end(), start(rows, list, &scope)?) else {
        return Ok(RowPage::empty());
    };
    let seek = |from| walk(rows, &VersionCursor::at(from), &end);
    scope.page(list.limit, walk(rows, &from, &end), seek, |found| {
        &found.key.1
    })
}

/// Where the page begins.
fn start(
    rows: &impl Rows,
    list: &ListVersions,
    scope: &ListingScope<'_>,
) -> Result<Option<VersionCursor>, StoreError> {
    let Some(after) = &list.after else {
        return Ok(scope.start(None).map(VersionCursor::at));
    };
    let key = ObjectKey::try_from(after.key.clone()).ok();
    let within = key.zip(after.version).filter(|(key, _)| {
        key.as_str().starts_with(&list.prefix) && scope.common_prefix(key.as_str()).is_none()
    });
    let Some((key, version)) = within else {
        return Ok(scope.start(Some(&after.key)).map(VersionCursor::at));
    };
    let key = (list.bucket, key);
    let born = born(rows, &key, version)?;
    // Callers delete what a page shows, and then ask for the next page. If nobody knows any more where the last version
    // was, some that are left may not have been shown yet.
    Ok(Some(VersionCursor::before(&key, born.unwrap_or(u64::MAX))))
}

/// The revision that created a version. An id also leads to a version that was deleted lately.
fn born(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    version: ObjectVersion,
) -> Result<Option<u64>, StoreError> {
    match version {
        ObjectVersion::Id(id) => Ok(VERSION_IDS.get(rows, &id)?.map(|row| row.born)),
        ObjectVersion::Null => match HEADS.get(rows, key)? {
            Some(head) if !head.shows_id => Ok(Some(head.born)),
            _ => NULL_VERSIONS.get(rows, key),
        },
    }
}
