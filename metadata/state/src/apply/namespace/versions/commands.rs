//! Commands about versions: whether a bucket keeps them, and deletes in buckets that do, or did.

use super::VersionRules;
use crate::apply::namespace::object_lock::{self, RemovableVersion};
use crate::apply::namespace::objects::check_expected_version;
use crate::apply::namespace::{next_revision, usage, versions};
use crate::apply::{ApplyResult, level_checks};
use crate::command::DeleteVersion;
use crate::feature_level;
use crate::queries::versions::{find_named, newest_before};
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{BUCKETS, MarkerRow, VERSION_IDS};
use messages::metadata::{DeletedObject, ObjectVersion, SetVersioning, Versioning, WallTime};
use types::id::BucketId;
use types::name::ObjectKey;

pub(in crate::apply) fn set(txn: &mut Txn<'_>, set: &SetVersioning) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::VERSIONS)?;
    let row = BUCKETS.get(txn, &set.bucket)?;
    let mut row = row.ok_or(Refusal::NoSuchBucket)?;
    if row.bucket.versioning == set.versioning {
        return Ok(Reply::Done);
    }
    if set.versioning == Versioning::Unversioned {
        return Err(Refusal::StaysVersioned.into());
    }
    if row.bucket.lock.is_some() {
        return Err(Refusal::LockNeedsVersions.into());
    }
    // The count of older objects only knows one version of each key.
    if !usage::is_counted(txn, set.bucket)? {
        return Err(Refusal::UsageNotKept.into());
    }
    row.bucket.versioning = set.versioning;
    BUCKETS.put(txn, &set.bucket, &row);
    next_revision(txn)?;
    Ok(Reply::Done)
}

pub(in crate::apply) fn delete(
    txn: &mut Txn<'_>,
    wall: WallTime,
    delete: &DeleteVersion,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::VERSIONS)?;
    let bucket = BUCKETS.get(txn, &delete.bucket)?;
    let rules = VersionRules::from(&bucket.ok_or(Refusal::NoSuchBucket)?);
    let key = (delete.bucket, delete.key.clone());
    check_expected_version(txn, &key, delete.expected)?;
    match delete.version {
        Some(name) => delete_named(txn, rules.named, &key, name, delete.bypass),
        None => delete_current(txn, wall, rules, &key, delete),
    }
}

/// Deletes a version for good.
fn delete_named(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    name: ObjectVersion,
    bypass: bool,
) -> ApplyResult {
    let Some(found) = find_named(txn, key, name)? else {
        return Ok(Reply::Deleted(DeletedObject {
            version: None,
            marker: false,
        }));
    };
    let removable = object_lock::check_removal(txn, found, bypass)?;
    let marker = removable.version().version.is_marker();
    remove(txn, named, removable)?;
    Ok(Reply::Deleted(DeletedObject {
        version: Some(name),
        marker,
    }))
}

/// Removes a version, and counts that.
pub(in crate::apply::namespace) fn remove(
    txn: &mut Txn<'_>,
    named: u64,
    removable: RemovableVersion,
) -> Result<(), StoreError> {
    let found = removable.version();
    let next = match found.is_current() {
        true => newest_before(txn, &found.key, found.born)?,
        false => None,
    };
    usage::remove_version(txn, named, found, next.as_ref())?.write(txn);
    let revision = next_revision(txn)?;
    versions::remove(txn, named, removable, next, revision)
}

/// Deletes an object. In a bucket that keeps versions, or kept some, a delete marker takes its place.
fn delete_current(
    txn: &mut Txn<'_>,
    wall: WallTime,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
    delete: &DeleteVersion,
) -> ApplyResult {
    let with_marker = rules.versioning != Versioning::Unversioned;
    if with_marker && VERSION_IDS.contains(txn, &delete.marker)? {
        return Err(Refusal::VersionExists.into());
    }
    usage::delete_object(txn, rules, key)?.write(txn);
    let revision = next_revision(txn)?;
    versions::end_current(txn, rules, key, revision)?;
    if !with_marker {
        return Ok(Reply::Deleted(DeletedObject {
            version: None,
            marker: false,
        }));
    }
    let marker = MarkerRow {
        version: delete.marker,
        modified: wall,
        shows_id: rules.versioning == Versioning::Enabled,
    };
    versions::put_marker(txn, key, marker, revision);
    Ok(Reply::Deleted(DeletedObject {
        version: Some(marker.name()),
        marker: true,
    }))
}
