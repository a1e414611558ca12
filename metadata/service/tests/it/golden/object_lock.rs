//! Samples for object lock.

use super::uploads::head_row;
use super::{Samples, bucket, commit, make_bucket, request};
use crate::fixture::key;
use bytes::Bytes;
use messages::metadata::{
    Bucket, BucketLock, DefaultRetention, LegalHold, LockChange, ObjectVersion, Retention,
    RetentionMode, RetentionPeriod, SetBucketLock, Versioning, WallTime,
};
use strongroom_metadata::command::{
    Commit, CommittedLocation, DeleteVersion, MakeBucket, NamespaceCommand, SetObjectLock,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, RequestDigest};
use types::id::{BucketId, VersionId};

const BUCKET: BucketId = BucketId::new(41);
const VERSION: VersionId = VersionId::new([0x54; 16]);
const UNTIL: WallTime = WallTime(1_900_000_000_123);
const MODE: RetentionMode = RetentionMode::Compliance;

fn lock() -> LockRow {
    LockRow {
        retention: Some(RetentionRow {
            mode: MODE,
            until: UNTIL,
            until_ms: 200_000_000_123,
        }),
        legal_hold: Some(LegalHold::On),
    }
}

fn bucket_lock() -> BucketLock {
    BucketLock {
        default: Some(DefaultRetention {
            mode: RetentionMode::Governance,
            period: RetentionPeriod::Days(30),
        }),
    }
}

fn set_bucket() -> SetBucketLock {
    SetBucketLock {
        request: request(),
        bucket: BUCKET,
        lock: bucket_lock(),
    }
}

fn set(change: LockChange) -> SetObjectLock {
    SetObjectLock {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        version: VERSION,
        change,
        until_ms: 200_000_000_123,
        bypass: true,
    }
}

fn retain() -> SetObjectLock {
    let (mode, until) = (MODE, UNTIL);
    set(LockChange::Retention(Some(Retention { mode, until })))
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let sealed = Bytes::from_static(b"sealed");
    let locked = Commit {
        lock: lock(),
        ..commit(CommittedLocation::Inline { sealed })
    };
    let bypass = DeleteVersion {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        version: Some(ObjectVersion::Id(VERSION)),
        marker: VersionId::new([0; 16]),
        expected: None,
        bypass: true,
    };
    let locked_bucket = MakeBucket {
        locked: true,
        ..make_bucket()
    };
    vec![
        ("make locked bucket", N::MakeBucket(locked_bucket)),
        ("lock bucket", N::SetBucketLock(set_bucket())),
        ("commit locked", N::Commit(locked)),
        ("retain version", N::SetObjectLock(retain())),
        (
            "hold version",
            N::SetObjectLock(set(LockChange::LegalHold(LegalHold::On))),
        ),
        ("delete governed version", N::DeleteVersion(bypass)),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    let left_ms = Some(1500);
    vec![
        ("bucket not lockable", Refusal::BucketNotLockable),
        ("lock needs versions", Refusal::LockNeedsVersions),
        ("version locked", Refusal::VersionLocked { left_ms }),
        ("bad retention", Refusal::BadRetention),
    ]
}

pub(super) fn asked() -> Vec<(&'static str, RequestDigest)> {
    vec![
        (
            "set bucket lock",
            RequestDigest::set_bucket_lock(&set_bucket()),
        ),
        ("set object lock", RequestDigest::set_object_lock(&retain())),
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let row = BucketRow {
        bucket: Bucket {
            versioning: Versioning::Enabled,
            lock: Some(bucket_lock()),
            ..bucket()
        },
        kek_version: 1,
        live_keks: vec![1],
        rotated_ms: 0,
        born: 9,
        named: 0,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    golden.check_row("bucket with lock", &BUCKETS, &BUCKET, &row);
    let head = HeadRow {
        shows_id: true,
        lock: lock(),
        ..head_row()
    };
    let object = (BUCKET, key("a\0key/ä"));
    golden.check_row("locked head", &HEADS, &object, &head);
}
