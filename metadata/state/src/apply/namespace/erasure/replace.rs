//! Puts a new object version in the place of one that has a record, in every row.
//!
//! The new one has the same length: a note without bytes, or the shard without its member. So usage, and what each data
//! set version counts, stay as they are. The old version's data is released like that of any deleted object, and the
//! destruction then takes away its keys.

use crate::apply::ApplyError;
use crate::apply::namespace::blobs::{self, MAX_COMMIT_ROWS};
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::{next_revision, object_lock, objects, versions};
use crate::command::ReplaceVersion;
use crate::queries::erasure::rows_of_version;
use crate::queries::versions::{find_named, find_object};
use crate::reply::TransferRefusal;
use crate::store::txn::Txn;
use crate::tables::{LAST_GUARDS, SealedRow, TAGS, VERSION_IDS, VersionRow};
use messages::metadata::ObjectVersion;

/// Returns the revision of the change.
pub(super) fn version(
    txn: &mut Txn<'_>,
    replace: &ReplaceVersion,
    is_member: bool,
) -> Result<u64, ApplyError> {
    let ReplaceVersion {
        bucket, old, new, ..
    } = *replace;
    let key = (bucket, replace.key.clone());
    blobs::writable_bucket(txn, bucket, replace.kek_version)?;
    let rows = rows_of_version(txn, &key, old)?;
    let is_unchanged = rows
        .iter()
        .map(SealedRow::digest)
        .eq(replace.was.iter().copied());
    let head = find_object(txn, &key, old)?;
    let head = head.filter(|_| is_unchanged && is_member == replace.shard.is_some());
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
    let released = VersionRow {
        superseded: Some(revision),
        kept: 0,
        ..version
    };
    versions::release(txn, &head, released, revision)?;
    Ok(revision)
}
