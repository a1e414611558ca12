//! Samples for what a restore has to know about buckets.

use super::Samples;
use messages::metadata::LegalHold;
use strongroom_metadata::command::{Command, NamespaceCommand};
use strongroom_metadata::tables::{
    BUCKET_CHANGES, BucketChangesRow, ChangeMarks, Descending, LOCK_CHANGES, LockChangeRow, LockRow,
};
use types::id::{BucketId, VersionId};

const BUCKET: BucketId = BucketId::new(7);

pub(super) fn release() -> (&'static str, Command) {
    let release = NamespaceCommand::ReleaseBucket { bucket: BUCKET };
    ("release bucket", Command::Namespace(release))
}

pub(super) fn rows(g: &mut Samples) {
    let row = BucketChangesRow {
        marks: ChangeMarks {
            object_access: 11,
            removed_before_sharing: 12,
            forgotten_lock: 13,
            erasure: 0,
        },
        removed: 14,
        last_label: "level 2".parse().ok(),
    };
    g.check_row("bucket changes", &BUCKET_CHANGES, &BUCKET, &row);
    let row = LockChangeRow {
        revision: 15,
        bucket: BUCKET,
        version: VersionId::new([3; 16]),
        lock: LockRow {
            retention: None,
            legal_hold: Some(LegalHold::On),
        },
    };
    g.check_row("lock change", &LOCK_CHANGES, &Descending(4), &row);
}
