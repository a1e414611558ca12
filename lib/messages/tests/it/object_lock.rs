//! Compares messages about object lock with their golden files.

use super::*;

const UNTIL: WallTime = WallTime(1_900_000_000_123);
const RETENTION: Retention = Retention {
    mode: RetentionMode::Compliance,
    until: UNTIL,
};

pub(super) fn set_bucket_lock() -> SetBucketLock {
    SetBucketLock {
        request: request(),
        bucket: BucketId::new(1),
        lock: BucketLock {
            default: Some(DefaultRetention {
                mode: RetentionMode::Governance,
                period: RetentionPeriod::Days(30),
            }),
        },
    }
}

pub(super) fn set_object_lock(change: LockChange) -> SetObjectLock {
    SetObjectLock {
        request: request(),
        bucket: BucketId::new(1),
        key: key(),
        change,
        bypass: true,
    }
}

#[test]
fn messages_about_locks() {
    let years = BucketLock {
        default: Some(DefaultRetention {
            mode: RetentionMode::Compliance,
            period: RetentionPeriod::Years(6),
        }),
    };
    let none = BucketLock::default();
    golden("bucket-locks", &vec![none, set_bucket_lock().lock, years]);
    let changes = [
        LockChange::Retention(Some(RETENTION)),
        LockChange::Retention(None),
        LockChange::LegalHold(LegalHold::On),
    ];
    golden("set-object-locks", &changes.map(set_object_lock).to_vec());
    let lock = ObjectLock {
        retention: Some(RETENTION),
        legal_hold: Some(LegalHold::Off),
    };
    let commit: CommitObject = stored("commit-tagged");
    golden("commit-locked", &CommitObject { lock, ..commit });
    let upload: CreateUpload = stored("create-upload");
    golden("create-upload-locked", &CreateUpload { lock, ..upload });
    let located: LocatedObject = stored("located");
    golden("located-locked", &LocatedObject { lock, ..located });
    let errors = [
        MetadataError::BucketNotLockable,
        MetadataError::LockNeedsVersions,
        MetadataError::VersionLocked,
        MetadataError::ClockContradicted,
    ];
    golden("metadata-errors-of-locks", &errors.to_vec());
}
