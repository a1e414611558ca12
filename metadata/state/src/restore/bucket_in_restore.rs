//! A bucket of a backup, while a restore changes its label, its locks and its settings.

use crate::restore::bucket_report::RestoredBucket;
use crate::store::txn::Txn;
use crate::tables::{BUCKET_SETTINGS, BucketRow};
use messages::metadata::{Bucket, BucketSetting};

/// A bucket of the backup while it is changed.
pub(super) struct BucketInRestore {
    pub(super) row: BucketRow,
    pub(super) report: RestoredBucket,
}

pub(super) fn remove_setting(txn: &mut Txn<'_>, bucket: &mut Bucket, kind: BucketSetting) {
    BUCKET_SETTINGS.delete(txn, &(bucket.id, kind.number()));
    bucket.settings.retain(|setting| setting.kind != kind);
}
