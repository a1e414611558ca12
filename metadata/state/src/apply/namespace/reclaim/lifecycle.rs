//! Removes what has expired by the lifecycle rules of a bucket, and carries out their transitions.
//!
//! The leader has found it and names each version. Time has passed since, so everything is checked again here: the rules
//! and the tags are still those that it went by, and the version is still what it was. Deletes follow the same path as
//! those of clients, so whatever protects a version from them protects it here.

use crate::apply::namespace::objects::uploads;
use crate::apply::namespace::{recoding, versions};
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::{DeleteVersion, ExpectedVersion, Expire, ExpiredKind, ExpiredVersion};
use crate::feature_level;
use crate::queries::expiry::MAX_EXPIRED;
use crate::queries::versions::{FoundVersion, find_named, newest_before};
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKETS, KeptVersion, LIFECYCLES, LifecyclePosition, MIRRORS, SealedRow, TAGS, UPLOAD_BYTES,
};
use messages::metadata::{AbortUpload, Bucket, BucketSetting, ObjectVersion, WallTime};
use messages::recoding::RecodeGoal;
use types::id::{BucketId, RequestId, SessionId};
use types::{Profile, StorageClass};

/// No gateway asked for it, and nobody asks for the answer again.
pub(in crate::apply) const NO_REQUEST: RequestId = RequestId {
    session: SessionId::new(0),
    sequence: 0,
    answered_below: 0,
};

pub(in crate::apply) fn expire(txn: &mut Txn<'_>, wall: WallTime, expire: &Expire) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::LIFECYCLE)?;
    let row = BUCKETS.get(txn, &expire.bucket)?;
    let bucket = row.ok_or(Refusal::NoSuchBucket)?.bucket;
    if bucket.setting(BucketSetting::Lifecycle) != Some(expire.rules) {
        return Err(Refusal::RulesChanged.into());
    }
    if expire.expired.len() > MAX_EXPIRED {
        return Err(Refusal::TooLarge.into());
    }
    let row = LIFECYCLES.get(txn, &expire.bucket)?;
    let mut row = row.ok_or(StoreError::Damaged)?;
    let is_transition = |it: &ExpiredVersion| matches!(it.kind, ExpiredKind::Transition { .. });
    if expire.expired.iter().any(is_transition) {
        level_checks::require_namespace_level(txn, feature_level::STORAGE_CLASSES)?;
    }
    if expire.walk.counts.is_some() {
        level_checks::require_namespace_level(txn, feature_level::WALK_COUNTS)?;
    }
    for expired in &expire.expired {
        match remove(txn, wall, &bucket, expired) {
            Ok(Some(bytes)) => {
                row.removed += 1;
                row.bytes = row.bytes.saturating_add(bytes);
            }
            // It has changed meanwhile, or it is locked.
            Ok(None) | Err(ApplyError::Refused(_)) => {}
            Err(broken @ ApplyError::Broken(_)) => return Err(broken),
        }
    }
    if expire.walk.next == LifecyclePosition::End {
        row.finished = Some(wall);
    }
    row.walk = Some(expire.walk.clone());
    LIFECYCLES.put(txn, &expire.bucket, &row);
    Ok(Reply::Done)
}

/// Removes one thing. Returns how many bytes were deleted for good, or `None` if it is not what it was any more, or
/// only moves.
fn remove(
    txn: &mut Txn<'_>,
    wall: WallTime,
    bucket: &Bucket,
    expired: &ExpiredVersion,
) -> Result<Option<u64>, ApplyError> {
    if let ExpiredKind::Upload = expired.kind {
        return abort(txn, bucket.id, expired).map(Some);
    }
    let key = (bucket.id, expired.key.clone());
    let name = ObjectVersion::Id(expired.version);
    let Some(found) = find_named(txn, &key, name)? else {
        return Ok(None);
    };
    if !is_as_found(txn, expired, &found)? {
        return Ok(None);
    }
    // What a mirror shows is the sender's to decide.
    if matches!(expired.kind, ExpiredKind::Current { .. }) && MIRRORS.contains(txn, &bucket.id)? {
        return Ok(None);
    }
    if let ExpiredKind::Transition { to, profile, .. } = expired.kind {
        transition(txn, found, to, profile)?;
        return Ok(None);
    }
    let (version, marker, expected) = match expired.kind {
        ExpiredKind::Current { marker } => {
            let expected = ExpectedVersion::Version(expired.version);
            (None, marker, Some(expected))
        }
        _ => (Some(name), expired.version, None),
    };
    let delete = DeleteVersion {
        request: NO_REQUEST,
        bucket: bucket.id,
        key: expired.key.clone(),
        version,
        marker,
        expected,
        bypass: false,
    };
    versions::commands::delete(txn, wall, &delete)?;
    let is_hidden = |head| version.is_none() && versions::is_kept(bucket.versioning, head);
    Ok(Some(match &found.version {
        KeptVersion::Object(head) if !is_hidden(head) => head.length.get(),
        _ => 0,
    }))
}

/// Gives a version its new storage class at once, and queues its data. Nothing else of it changes, so neither a lock nor a
/// data set version is concerned.
fn transition(
    txn: &mut Txn<'_>,
    mut found: FoundVersion,
    to: StorageClass,
    profile: Profile,
) -> Result<(), StoreError> {
    let KeptVersion::Object(head) = &mut found.version else {
        return Ok(());
    };
    if head.storage_class >= to {
        return Ok(());
    }
    if !head.storage_class.is_spinning() {
        recoding::queue_version(txn, found.key.0, head, RecodeGoal::move_to(profile))?;
    }
    head.storage_class = to;
    versions::update(txn, found);
    Ok(())
}

/// Whether a version is still what the leader has found, with the same tags.
fn is_as_found(
    txn: &Txn<'_>,
    expired: &ExpiredVersion,
    found: &FoundVersion,
) -> Result<bool, StoreError> {
    if let Some(digest) = expired.tags {
        let sealed = TAGS.get(txn, &expired.version)?;
        let tags = sealed.map(|sealed| SealedRow::Tags {
            key: expired.key.clone(),
            version: expired.version,
            sealed,
        });
        if tags.is_none_or(|tags| tags.digest() != digest) {
            return Ok(false);
        }
    }
    let is_marker = found.version.is_marker();
    Ok(match expired.kind {
        ExpiredKind::Current { .. } => found.is_current() && !is_marker,
        ExpiredKind::Old => !found.is_current(),
        ExpiredKind::LoneMarker => {
            found.is_current() && is_marker && newest_before(txn, &found.key, found.born)?.is_none()
        }
        ExpiredKind::Transition { old, .. } => found.is_current() != old,
        ExpiredKind::Upload => false,
    })
}

/// Aborts an upload. Returns the bytes of its parts.
fn abort(txn: &mut Txn<'_>, bucket: BucketId, expired: &ExpiredVersion) -> Result<u64, ApplyError> {
    let bytes = UPLOAD_BYTES.get(txn, &expired.version)?.unwrap_or(0);
    let abort = AbortUpload {
        request: NO_REQUEST,
        bucket,
        key: expired.key.clone(),
        upload: expired.version,
    };
    uploads::abort(txn, &abort)?;
    Ok(bytes)
}
