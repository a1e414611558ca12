//! Tags: those of a version live as long as the version, those of a bucket as long as the bucket.
//!
//! They arrive sealed for the version or bucket, and stay sealed. A version without tags has no row.

use super::blobs::writable_bucket;
use super::versions;
use crate::apply::namespace::next_revision;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{SealedTags, SetBucketTags, SetTags};
use crate::queries::versions::{FoundVersion, find_old_with_id};
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{BUCKET_TAGS, HEADS, HeadRow, KeptVersion, TAGS, VERSION_IDS};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::wire::metadata::Versioning;

pub(in crate::apply) fn set(txn: &mut Txn<'_>, set: &SetTags) -> ApplyResult {
    let bucket = writable_bucket(txn, set.bucket, set.kek_version)?;
    let key = (set.bucket, set.key.clone());
    let mut found = find_with_id(txn, &key, set.version)?;
    if found.version.is_marker() {
        return Err(Refusal::HeadMoved.into());
    }
    let revision = next_revision(txn)?;
    versions::keep_unchanged(txn, bucket.named, &mut found, revision)?;
    let KeptVersion::Object(head) = &mut found.version else {
        return Err(Refusal::HeadMoved.into());
    };
    drop(txn, head);
    head.tag_count = put(txn, head.version, set.tags.as_ref());
    let name = head.name();
    versions::update(txn, found);
    super::closings::note_object_access(txn, set.bucket)?;
    Ok(match bucket.bucket.versioning {
        Versioning::Unversioned => Reply::Done,
        _ => Reply::Version(name),
    })
}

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

pub(in crate::apply) fn set_of_bucket(txn: &mut Txn<'_>, set: &SetBucketTags) -> ApplyResult {
    writable_bucket(txn, set.bucket, set.kek_version)?;
    next_revision(txn)?;
    match &set.sealed {
        Some(sealed) => BUCKET_TAGS.put(txn, &set.bucket, sealed),
        None => BUCKET_TAGS.delete(txn, &set.bucket),
    }
    Ok(Reply::Done)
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
