//! Erases a record from a bucket and from all its data set versions, which stay.
//!
//! Each object version that has the record is replaced, in every row, by a new one with the same length: a note without
//! bytes, or the shard without its member. So usage, and what each data set version counts, stay as they are. The old
//! version's data is released like that of any deleted object, and the destruction then takes away its keys.

use super::blobs::{self, MAX_COMMIT_ROWS};
use super::{losses, next_revision, object_lock, objects, versions};
use crate::apply::ApplyResult;
use crate::command::ReplaceVersion;
use crate::queries::erasure::{due_record, rows_of_version, unclean_version, versions_of};
use crate::queries::versions::{find_named, find_object};
use crate::reply::{Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    CLEAN_VERSIONS, COPIES, CopyRow, HashedObject, LAST_GUARDS, SealedRow, TAGS, VERSION_IDS,
    VersionRow,
};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::wire::metadata::ObjectVersion;

/// Whether no version has the record any more. Then the notes about clean versions go.
pub(super) fn finish(txn: &mut Txn<'_>, key: &(BucketId, ObjectKey)) -> Result<bool, StoreError> {
    let is_done = unclean_version(txn, key)?.is_none();
    if is_done {
        CLEAN_VERSIONS.clear(txn)?;
    }
    Ok(is_done)
}

pub(in crate::apply) fn note_clean(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    version: VersionId,
) -> ApplyResult {
    if let Some(due) = due_record(txn, key)?.filter(|due| due.member.is_some())
        && versions_of(txn, key)?.contains(&version)
    {
        CLEAN_VERSIONS.put(txn, &version, &due.at);
    }
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
pub(in crate::apply) fn replace(txn: &mut Txn<'_>, replace: &ReplaceVersion) -> ApplyResult {
    let ReplaceVersion {
        bucket, old, new, ..
    } = *replace;
    if VERSION_IDS.contains(txn, &new)? {
        return Ok(Reply::Done);
    }
    let key = (bucket, replace.key.clone());
    let due = due_record(txn, &key)?.ok_or(TransferRefusal::NotDue)?;
    blobs::writable_bucket(txn, bucket, replace.kek_version)?;
    let rows = rows_of_version(txn, &key, old)?;
    let is_unchanged = rows
        .iter()
        .map(SealedRow::digest)
        .eq(replace.was.iter().copied());
    let head = find_object(txn, &key, old)?;
    let head = head.filter(|_| is_unchanged && due.member.is_some() == replace.shard.is_some());
    let head = head.ok_or(TransferRefusal::NotDue)?;
    if let Some(found) = find_named(txn, &key, ObjectVersion::Id(old))? {
        object_lock::check_removal(txn, found, false)?;
    }
    let blob = replace.shard.as_ref().map(objects::new_blob);
    let place = blob
        .as_ref()
        .map(|blob| blobs::check_new_blob(txn, blob, MAX_COMMIT_ROWS))
        .transpose()?;

    let revision = next_revision(txn)?;
    if let Some((blob, place)) = blob.zip(place) {
        blobs::write_blob(txn, &blob, place, revision)?;
    }
    for row in &replace.now {
        row.put(txn, bucket);
    }
    TAGS.delete(txn, &old);
    LAST_GUARDS.delete(txn, &old);
    losses::note_loss(txn, bucket)?;
    let version = VERSION_IDS.get(txn, &old)?.unwrap_or_default();
    let successor = VersionRow {
        born: head.born,
        superseded: version.superseded,
        kept: version.kept,
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &new, &successor);
    CLEAN_VERSIONS.put(txn, &new, &due.at);
    // The record of a copy names the old version. Without a new one, the next erasure in this shard would miss this copy.
    let to = HashedObject::new(bucket, &key.1);
    for other in due.same_member {
        COPIES.put(txn, &(other, new, new), &CopyRow { to, born: revision });
    }
    let released = VersionRow {
        superseded: Some(revision),
        kept: 0,
        ..version
    };
    versions::release(txn, &head, released, revision)?;
    Ok(Reply::Done)
}
