//! Tags: those of a version live as long as the version, those of a bucket as long as the bucket.
//!
//! They arrive sealed for the version or bucket, and stay sealed. A version without tags has no row.

pub(super) mod commands;

use crate::apply::ApplyError;
use crate::command::SealedTags;
use crate::queries::versions::{FoundVersion, find_old_with_id};
use crate::reply::Refusal;
use crate::store::txn::Txn;
use crate::tables::{HEADS, HeadRow, TAGS, VERSION_IDS};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// The version to change. It may have been replaced since the caller looked, if the bucket keeps it.
pub(super) fn find_with_id(
    txn: &Txn<'_>,
    key: &(BucketId, ObjectKey),
    id: VersionId,
) -> Result<FoundVersion, ApplyError> {
    let head = HEADS.get(txn, key)?;
    let missing = match head {
        Some(head) if head.version == id => return Ok(FoundVersion::head(key.clone(), head)),
        Some(_) => Refusal::HeadMoved,
        None => Refusal::NoSuchObject,
    };
    let row = VERSION_IDS.get(txn, &id)?.unwrap_or_default();
    Ok(find_old_with_id(txn, key, id, &row)?.ok_or(missing)?)
}

/// Writes the tags of a version that has none yet. Returns how many there are.
pub(in crate::apply) fn put(
    txn: &mut Txn<'_>,
    version: VersionId,
    tags: Option<&SealedTags>,
) -> u32 {
    let Some(tags) = tags.filter(|tags| tags.count > 0) else {
        return 0;
    };
    TAGS.put(txn, &version, &tags.sealed);
    tags.count
}

/// Removes the tags of a version.
pub(in crate::apply) fn drop(txn: &mut Txn<'_>, head: &HeadRow) {
    if head.tag_count > 0 {
        TAGS.delete(txn, &head.version);
    }
}
