//! Finds the sealed values that decide who may read an object version: its attributes and its tags.
//!
//! A data set version shows an object as it was, but the last values that the object version had in its bucket decide:
//!
//! ```text
//! the bucket still has the version    the values in the bucket
//! it has a row in `last guards`       that row, written when the bucket lost the version
//! otherwise                           its newest kept head
//! ```

use crate::queries::datasets::{find_kept_or_head, find_view};
use crate::queries::versions::{find_named, resolve};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    GuardsRow, HeadRow, KEPT_HEADS, KeptHeadRow, KeptVersion, LAST_GUARDS, TAGS, TableKey,
    VERSION_IDS,
};
use messages::metadata::{MetadataError, ObjectVersion};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// The guards of an object version, with what they are sealed for.
#[derive(Debug)]
pub struct FoundGuards {
    /// The bucket that stores them. For a data set version, the one that it was made of.
    pub bucket: BucketId,
    /// The object version.
    pub version: VersionId,
    /// The sealed values.
    pub row: GuardsRow,
}

/// The guards of a version, or of the current one. `None`: there is no such version, or it is a delete marker.
///
/// # Errors
/// When the store is broken. The inner error says that there is no such bucket.
pub fn find_guards(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    version: Option<ObjectVersion>,
) -> Result<Result<Option<FoundGuards>, MetadataError>, StoreError> {
    match resolve(rows, key, version)? {
        Ok((_, head)) => Ok(Ok(Some(FoundGuards {
            bucket: key.0,
            version: head.version,
            row: guards_in_bucket(rows, &head)?,
        }))),
        Err(MetadataError::NoSuchBucket) => find_in_dataset(rows, key),
        Err(_) => Ok(Ok(None)),
    }
}

/// The guards of a version that its bucket has.
pub(crate) fn guards_in_bucket(rows: &impl Rows, head: &HeadRow) -> Result<GuardsRow, StoreError> {
    let tags = match head.tag_count {
        0 => None,
        _ => Some(TAGS.get(rows, &head.version)?.ok_or(StoreError::Damaged)?),
    };
    let attributes = head.attributes.clone();
    Ok(GuardsRow { attributes, tags })
}

fn find_in_dataset(
    rows: &impl Rows,
    (id, key): &(BucketId, ObjectKey),
) -> Result<Result<Option<FoundGuards>, MetadataError>, StoreError> {
    let Some(found) = find_view(rows, *id)? else {
        return Ok(Err(MetadataError::NoSuchBucket));
    };
    let Some(shown) = find_kept_or_head(rows, &found.dataset, key)? else {
        return Ok(Ok(None));
    };
    let bucket = found.dataset.source;
    Ok(Ok(Some(FoundGuards {
        bucket,
        version: shown.head.version,
        row: last_guards(rows, &(bucket, key.clone()), shown)?,
    })))
}

fn last_guards(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    shown: KeptHeadRow,
) -> Result<GuardsRow, StoreError> {
    let version = shown.head.version;
    if let Some(found) = find_named(rows, key, ObjectVersion::Id(version))?
        && let KeptVersion::Object(head) = &found.version
    {
        return guards_in_bucket(rows, head);
    }
    if let Some(last) = LAST_GUARDS.get(rows, &version)? {
        return Ok(last);
    }
    let mut newest = shown;
    // Only a version that was lost below feature level 8 has several kept heads and no row.
    if VERSION_IDS.get(rows, &version)?.unwrap_or_default().kept > 1 {
        for row in KEPT_HEADS.scan(rows, &key.bytes()) {
            let (_, kept) = row?;
            if kept.head.version == version {
                newest = kept;
            }
        }
    }
    Ok(GuardsRow {
        attributes: newest.head.attributes,
        tags: newest.tags,
    })
}
