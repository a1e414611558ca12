//! Objects: a commit is checked against every fence, then written as a whole.

pub(super) mod attributes;
pub(super) mod copy;
pub(super) mod copy_records;
pub(super) mod mirror_writes;
pub(crate) mod uploads;

use super::blobs::{self, MAX_COMMIT_ROWS, NewBlob};
use super::versions::{self, VersionRules};
use super::{next_revision, object_lock, recoding, tags, usage};
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{Commit, Delete, ExpectedVersion};
use crate::feature_level;
use crate::queries::buckets::is_outdated;
use crate::reply::{Refusal, Reply};
use crate::store::txn::{Rows, ShortScans, Txn};
use crate::tables::{
    BUCKETS, BlobRowLocation, BucketRow, ExtentRow, HEADS, HeadRow, VERSION_IDS, VersionRow,
};
use messages::metadata::{Versioning, WallTime};
use types::id::BucketId;
use types::name::ObjectKey;
use types::size::ByteOffset;

pub(in crate::apply) fn commit(txn: &mut Txn<'_>, wall: WallTime, commit: &Commit) -> ApplyResult {
    let (bucket, place) = check_commit(txn, commit)?;
    let rules = VersionRules::from(&bucket);
    let lock = object_lock::of_new_version(txn, wall, &bucket.bucket, commit.lock)?;
    let key = (commit.bucket, commit.key.clone());
    usage::put_object(txn, rules, &key, commit.length)?.write(txn);
    let born = next_revision(txn)?;
    versions::end_current(txn, rules, &key, born)?;
    blobs::write_blob(txn, &new_blob(commit), place, born)?;
    recoding::catch_new_blob(
        txn,
        &bucket.bucket,
        commit.storage_class,
        commit.blob,
        &commit.place,
    )?;
    let version = VersionRow {
        born,
        superseded: None,
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &commit.version, &version);
    let extent = ExtentRow {
        blob: commit.blob,
        offset: ByteOffset::ZERO,
        length: commit.length,
        part: 0,
        wrap: commit.wrap.clone(),
    };
    let tag_count = tags::put(txn, commit.version, commit.tags.as_ref());
    let head = HeadRow {
        version: commit.version,
        born,
        modified: wall,
        length: commit.length,
        attributes: commit.attributes.clone(),
        extents: vec![extent],
        manifest: None,
        tag_count,
        shows_id: rules.versioning == Versioning::Enabled,
        lock,
        since: None,
        storage_class: commit.storage_class,
    };
    let to = (commit.bucket, &commit.key, commit.version);
    copy_records::record(
        txn,
        commit.copied_from.as_ref(),
        to,
        born,
        copy_records::Share::All,
    )?;
    versions::show(txn, rules.named, &key, &head)?;
    Ok(Reply::Committed { modified: wall })
}

pub(in crate::apply) fn delete(txn: &mut Txn<'_>, delete: &Delete) -> ApplyResult {
    let bucket = BUCKETS.get(txn, &delete.bucket)?;
    let rules = VersionRules::from(&bucket.ok_or(Refusal::NoSuchBucket)?);
    if rules.versioning != Versioning::Unversioned {
        return Err(Refusal::VersioningChanged.into());
    }
    let key = (delete.bucket, delete.key.clone());
    check_expected_version(txn, &key, delete.expected)?;
    if HEADS.contains(txn, &key)? {
        usage::delete_object(txn, rules, &key)?.write(txn);
        let revision = next_revision(txn)?;
        versions::end_current(txn, rules, &key, revision)?;
    }
    Ok(Reply::Done)
}

/// Refuses when the key no longer shows the version that the proposer saw.
pub(in crate::apply) fn check_expected_version(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    expected: Option<ExpectedVersion>,
) -> Result<(), ApplyError> {
    let Some(expected) = expected else {
        return Ok(());
    };
    let shown = HEADS.get(rows, key)?.map(|head| head.version);
    let found = shown.map_or(ExpectedVersion::Absent, ExpectedVersion::Version);
    if found == expected {
        Ok(())
    } else {
        Err(Refusal::HeadMoved.into())
    }
}

/// Checks a commit against every fence. Returns the bucket, and the blob's location as the row will store it.
fn check_commit(
    txn: &Txn<'_>,
    commit: &Commit,
) -> Result<(BucketRow, BlobRowLocation), ApplyError> {
    if is_outdated(&ShortScans(txn), commit.bucket, commit.fence.as_ref())?
        && feature_level::of_namespace(txn)? >= feature_level::BUCKET_FENCES
    {
        return Err(Refusal::BucketChanged.into());
    }
    let bucket = blobs::writable_bucket(txn, commit.bucket, commit.kek_version)?;
    if VERSION_IDS.contains(txn, &commit.version)? {
        return Err(Refusal::VersionExists.into());
    }
    copy_records::check_source(txn, commit.copied_from.as_ref(), &bucket)?;
    let place = blobs::check_new_blob(txn, &new_blob(commit), MAX_COMMIT_ROWS)?;
    check_expected_version(txn, &(commit.bucket, commit.key.clone()), commit.expected)?;
    Ok((bucket, place))
}

pub(super) fn new_blob(commit: &Commit) -> NewBlob<'_> {
    NewBlob {
        id: commit.blob,
        length: commit.length,
        wrap_expires_ms: commit.wrap_expires_ms,
        session: commit.request.session,
        place: &commit.place,
    }
}
